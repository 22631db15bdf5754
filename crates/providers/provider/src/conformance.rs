//! The contract as tests. An implementation gives a [`Subject`], its own provider with a place behind it that
//! machines really come from, and runs [`suite`]; each broken promise is named by the panic.

mod disturbances;
mod open_launches;
mod table;

pub use disturbances::Disturbance;
pub use table::documented;

use crate::{Capabilities, LaunchSpec, Listing, Provider, ProviderError, tags};
use async_trait::async_trait;
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis};
use std::sync::Arc;
use std::time::Duration;

/// No call takes longer beyond what its capabilities say, even on a loaded machine.
const PATIENCE: Millis = Millis(30_000);
/// Between two looks while waiting for something to be seen.
const PAUSE: Millis = Millis(20);
/// Callers at once, where several matter.
const CROWD: usize = 6;
const ATTEMPTS: usize = 3;

/// A provider with a place behind it.
#[async_trait]
pub trait Subject: Send + Sync {
    /// A new provider object over the same place, like after a restart; the one before is dropped.
    async fn connect(&self) -> Arc<dyn Provider>;
    /// A small machine. The suite puts numbers behind `instance`, so that must be new in each run.
    fn spec(&self) -> LaunchSpec;
    /// A machine that is refused; `None` if that cannot be arranged.
    fn refused(&self) -> Option<LaunchSpec>;
    /// Makes machines that are not of this site, as like ours as can be, and gives their ids.
    async fn foreign(&self) -> Vec<CloudId>;
    /// Are all those still there?
    async fn foreign_lives(&self) -> bool;
    /// Has the place announce that it will take this machine away. For providers with [`Capabilities::announces_ends`].
    async fn announce_end(&self, id: &CloudId) {
        panic!("the end of {id} cannot be announced here");
    }
    /// A provider of another site over the same place. `None` if the place belongs to one cluster, as the pods of a RayCluster do.
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        None
    }
    /// Makes the place misbehave in this way until it is called with `None`. Returns `false` if the real service cannot do that.
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let _ = disturbance;
        false
    }
    /// While stalled, the place takes requests but creates no machine, and afterwards it catches up.
    /// Returns `false` if the real service creates a machine within the call or not at all.
    async fn stall(&self, is_stalled: bool) -> bool {
        let _ = is_stalled;
        false
    }
    /// Lets time pass.
    async fn pause(&self, span: Millis) {
        tokio::time::sleep(Duration::from_millis(span.0)).await;
    }
}

/// Every promise of the contract, one after the other. Expects an empty place, and leaves it so.
pub async fn suite(subject: &dyn Subject) {
    let foreign = subject.foreign().await;
    let mut suite = Suite { subject, provider: Some(subject.connect().await), made: 0 };
    suite.an_empty_place_lists_nothing().await;
    suite.a_launch_is_listed_with_its_tags().await;
    suite.a_token_makes_one_machine().await;
    suite.a_restart_finds_machines_and_tokens().await;
    suite.a_machine_is_listed_without_a_gap_while_it_starts().await;
    suite.an_announced_end_is_listed().await;
    suite.a_dropped_launch_is_repeated_harmlessly().await;
    suite.a_stalled_launch_is_listed_until_it_is_cancelled().await;
    suite.a_refused_launch_leaves_nothing().await;
    suite.a_tag_of_ours_is_refused().await;
    suite.an_end_is_seen_and_asking_again_is_fine().await;
    suite.an_ended_token_stays_ended().await;
    suite.an_accepted_end_survives_a_restart().await;
    suite.a_listing_never_shows_half_a_machine().await;
    suite.a_second_site_has_its_own_machines().await;
    suite.an_empty_listing_loses_no_machine().await;
    suite.a_denied_termination_is_an_error().await;
    suite.noise_hides_no_machine().await;
    suite.foreign_machines_are_left_alone(&foreign).await;
}

struct Suite<'a> {
    subject: &'a dyn Subject,
    // `None` only while it is made anew.
    provider: Option<Arc<dyn Provider>>,
    made: u32,
}

impl Suite<'_> {
    async fn an_empty_place_lists_nothing(&self) {
        assert_eq!(self.list().await, Listing::default(), "the suite expects an empty place");
    }

    async fn a_launch_is_listed_with_its_tags(&mut self) {
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let seen = self.until_listed(&spec).await;
        assert_eq!(seen.workload, spec.workload, "workload of a listed machine");
        assert_eq!(seen.pool, spec.pool, "pool of a listed machine");
        assert_eq!(seen.kind, spec.kind, "kind of a listed machine");
        self.clear().await;
    }

    async fn a_token_makes_one_machine(&mut self) {
        let (spec, token) = self.next();
        let ids = self.crowd(vec![(spec.clone(), token.clone()); CROWD]).await;
        let first = ids[0].clone();
        assert!(ids.iter().all(|id| *id == first), "one token, launched at the same time, one id: {ids:?}");
        self.until_listed(&spec).await;
        self.expect_same(&spec, &token, &first, "a repeated launch").await;
        self.expect_alone(&spec).await;

        let next = LaunchSpec { attempt: spec.attempt + 1, ..spec };
        let other = self.launch(&next, &LaunchToken::of(&next.instance, next.attempt)).await;
        let other = other.expect("another attempt is another launch");
        assert_ne!(other, first, "another attempt is another machine");
        self.until_listed(&next).await;
        self.clear().await;
    }

    async fn a_restart_finds_machines_and_tokens(&mut self) {
        let (spec, token) = self.next();
        let id = self.launch(&spec, &token).await.expect("a good launch is accepted");
        let before = self.until_running(&spec).await;
        self.restart().await;
        assert_eq!(self.until_running(&spec).await, before, "a machine looks the same after a restart");
        self.expect_same(&spec, &token, &id, "a launch that is repeated after a restart").await;
        self.expect_cancelling_ends_no_machine(&spec, &token).await;
        self.expect_alone(&spec).await;
        self.clear().await;
    }

    /// Some machines get their final id only while they start.
    async fn a_machine_is_listed_without_a_gap_while_it_starts(&mut self) {
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let mut seen = self.until_listed(&spec).await;
        while seen.phase == CloudPhase::Pending {
            self.subject.pause(PAUSE).await;
            seen = self.find(&spec).await.expect("a machine that starts stays in the listing");
        }
        self.clear().await;
    }

    async fn an_announced_end_is_listed(&mut self) {
        if !self.can().announces_ends {
            return;
        }
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let seen = self.until_running(&spec).await;
        assert_eq!(seen.notice, None, "nothing was announced");
        self.subject.announce_end(&seen.id).await;
        let announced = |listing: &Listing| self.of(listing, &spec).is_some_and(|seen| seen.notice.is_some());
        self.until("the announced end is listed", self.can().appears_within, announced).await;
        self.clear().await;
    }

    async fn a_dropped_launch_is_repeated_harmlessly(&mut self) {
        let (spec, token) = self.next();
        drop(tokio::time::timeout(Duration::ZERO, self.provider().launch(&spec, &token)).await);
        self.launch(&spec, &token).await.expect("a launch is repeated after it was dropped");
        self.until_listed(&spec).await;
        self.expect_alone(&spec).await;
        self.clear().await;
    }

    async fn a_refused_launch_leaves_nothing(&mut self) {
        let Some(refused) = self.subject.refused() else { return };
        let (named, token) = self.next();
        let spec = LaunchSpec { instance: named.instance.clone(), ..refused };
        for _ in 0..2 {
            let error = self.launch(&spec, &token).await.expect_err("what is to be refused is refused");
            assert_ne!(error.class, FailureClass::Transient, "a refusal is no transient trouble: {error}");
            assert!(error.to_string().ends_with(&format!("[{}]", error.code)), "ends with its code: {error}");
        }
        self.subject.pause(self.can().appears_within).await;
        assert_eq!(self.list().await, Listing::default(), "a refused launch leaves nothing");
        self.launch(&named, &token).await.expect("a refused token can be launched when it is right");
        self.until_listed(&named).await;
        self.clear().await;
    }

    async fn a_tag_of_ours_is_refused(&mut self) {
        let (mut spec, token) = self.next();
        spec.tags.insert(tags::POOL.into(), "another".into());
        let error = self.launch(&spec, &token).await.expect_err("a user's tag cannot replace one of ours");
        assert_eq!(error.class, FailureClass::Permanent, "{error}");
        assert_eq!(self.list().await, Listing::default(), "a refused launch leaves nothing");
    }

    async fn an_end_is_seen_and_asking_again_is_fine(&mut self) {
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let id = self.until_running(&spec).await.id;
        for _ in 0..2 {
            self.terminate(&id).await.expect("an end can be asked for twice");
        }
        self.until_gone(&id).await;
        self.terminate(&id).await.expect("an end can be asked for after it came");
        self.terminate(&CloudId::from("no-such-machine")).await.expect("an unknown machine has ended");
        self.terminate(&CloudId::from("")).await.expect("an unknown machine has ended");
    }

    async fn an_ended_token_stays_ended(&mut self) {
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let id = self.until_running(&spec).await.id;
        self.clear().await;
        assert_eq!(self.launch(&spec, &token).await.as_ref(), Ok(&id), "the token of an ended machine");
        self.restart().await;
        assert_eq!(
            self.launch(&spec, &token).await.as_ref(),
            Ok(&id),
            "the token of an ended machine, after a restart"
        );
        self.subject.pause(self.can().appears_within).await;
        assert_eq!(self.list().await, Listing::default(), "the token of an ended machine makes no other");
    }

    async fn an_accepted_end_survives_a_restart(&mut self) {
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let id = self.until_running(&spec).await.id;
        self.terminate(&id).await.expect("an end is accepted");
        self.restart().await;
        self.until_gone(&id).await;
    }

    async fn a_listing_never_shows_half_a_machine(&mut self) {
        let specs: Vec<_> = (0..CROWD).map(|_| self.next()).collect();
        let launches = self.crowd(specs.clone());
        let mut launches = std::pin::pin!(launches);
        loop {
            tokio::select! {
                biased;
                _ = &mut launches => break,
                listing = self.list() => self.expect_whole(&listing, &specs),
            }
            self.subject.pause(Millis(1)).await;
        }
        for (spec, _) in &specs {
            self.until_listed(spec).await;
        }
        let listing = self.list().await;
        self.expect_whole(&listing, &specs);
        assert_eq!(listing.instances.len(), specs.len(), "one machine for each token");
        self.clear().await;
    }

    fn expect_whole(&self, listing: &Listing, specs: &[(LaunchSpec, LaunchToken)]) {
        assert_eq!(listing.skipped, [""; 0], "no half-tagged machine while launching");
        for seen in &listing.instances {
            let asked = |(spec, _): &(LaunchSpec, _)| {
                seen.launched_for == Some((spec.instance.clone(), spec.attempt)) && seen.pool == spec.pool
            };
            assert!(specs.iter().any(asked), "a machine that nobody asked for, while launching: {seen:?}");
        }
    }

    async fn foreign_machines_are_left_alone(&mut self, foreign: &[CloudId]) {
        for id in foreign {
            self.terminate(id).await.expect("a foreign machine is unknown");
        }
        // One of ours, ended later, shows when an end would have been seen.
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        self.until_listed(&spec).await;
        self.clear().await;
        assert_eq!(self.list().await, Listing::default(), "foreign machines are not listed");
        assert!(self.subject.foreign_lives().await, "foreign machines are not ended");
    }
}

/// What the promises are made of.
impl Suite<'_> {
    fn next(&mut self) -> (LaunchSpec, LaunchToken) {
        self.made += 1;
        let mut spec = self.subject.spec();
        spec.instance = format!("{}-{}", spec.instance, self.made).into();
        spec.attempt = 1;
        let token = LaunchToken::of(&spec.instance, spec.attempt);
        (spec, token)
    }

    fn provider(&self) -> &Arc<dyn Provider> {
        self.provider.as_ref().expect("connected, except within `restart`")
    }

    fn can(&self) -> Capabilities {
        self.provider().capabilities()
    }

    async fn restart(&mut self) {
        // The old object goes first: it may hold what the new one needs.
        self.provider = None;
        self.provider = Some(self.subject.connect().await);
    }

    async fn bounded<T>(&self, what: &str, call: impl Future<Output = T>) -> T {
        let limit = Duration::from_millis(self.can().answers_within.0 + PATIENCE.0);
        tokio::time::timeout(limit, call).await.unwrap_or_else(|_| panic!("{what}: no answer in {limit:?}"))
    }

    async fn list(&self) -> Listing {
        self.bounded("list", self.provider().list()).await.expect("a listing is given")
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        self.bounded("launch", self.provider().launch(spec, token)).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.bounded("terminate", self.provider().terminate(id)).await
    }

    /// Several launches at once, from tasks of their own.
    fn crowd(&self, specs: Vec<(LaunchSpec, LaunchToken)>) -> impl Future<Output = Vec<CloudId>> + use<> {
        let mut tasks = tokio::task::JoinSet::new();
        for (spec, token) in specs {
            let provider = self.provider().clone();
            tasks.spawn(async move {
                // A slow service may need longer than one call waits. The contract then has the caller repeat it.
                for _ in 1..ATTEMPTS {
                    match provider.launch(&spec, &token).await {
                        Err(error) if error.class == FailureClass::Transient => {}
                        answer => return answer.expect("launches at once are accepted"),
                    }
                }
                provider.launch(&spec, &token).await.expect("launches at once are accepted in the end")
            });
        }
        tasks.join_all()
    }

    /// The machine of this launch, whatever its id is.
    fn of(&self, listing: &Listing, spec: &LaunchSpec) -> Option<CloudInstance> {
        let launch = Some((spec.instance.clone(), spec.attempt));
        listing.instances.iter().find(|seen| seen.launched_for == launch).cloned()
    }

    async fn find(&self, spec: &LaunchSpec) -> Option<CloudInstance> {
        self.of(&self.list().await, spec)
    }

    async fn until(&self, what: &str, within: Millis, seen: impl Fn(&Listing) -> bool) -> Listing {
        let mut waited = Millis(0);
        loop {
            let listing = self.list().await;
            if seen(&listing) {
                return listing;
            }
            assert!(waited.0 <= within.0 + PATIENCE.0, "{what}: not within {within}");
            self.subject.pause(PAUSE).await;
            waited.0 += PAUSE.0;
        }
    }

    async fn until_listed(&self, spec: &LaunchSpec) -> CloudInstance {
        let is_there = |listing: &Listing| self.of(listing, spec).is_some();
        let what = format!("the machine of {} is listed", spec.instance);
        let listing = self.until(&what, self.can().appears_within, is_there).await;
        self.of(&listing, spec).expect("it is there")
    }

    async fn until_running(&self, spec: &LaunchSpec) -> CloudInstance {
        let runs =
            |listing: &Listing| self.of(listing, spec).is_some_and(|seen| seen.phase == CloudPhase::Running);
        let what = format!("the machine of {} runs", spec.instance);
        let listing = self.until(&what, self.can().appears_within, runs).await;
        self.of(&listing, spec).expect("it is there")
    }

    async fn until_gone(&self, id: &CloudId) {
        let gone = |listing: &Listing| listing.instances.iter().all(|seen| seen.id != *id);
        self.until(&format!("{id} is gone"), self.can().gone_within, gone).await;
    }

    async fn expect_alone(&self, spec: &LaunchSpec) {
        self.subject.pause(self.can().appears_within).await;
        let listing = self.list().await;
        assert_eq!(listing.instances.len(), 1, "one token, one machine: {listing:?}");
        assert!(self.of(&listing, spec).is_some(), "one token, one machine: {listing:?}");
    }

    /// Launches once more, which gives the id of the first time, or the one that the machine has by now.
    async fn expect_same(&self, spec: &LaunchSpec, token: &LaunchToken, first: &CloudId, what: &str) {
        let again = self.launch(spec, token).await.expect("a launch can be repeated");
        let is_new_id = self.find(spec).await.is_some_and(|seen| seen.id == again);
        assert!(again == *first || is_new_id, "{what} gives the same machine, not {again} after {first}");
    }

    async fn clear(&self) {
        while let Some(machine) = self.list().await.instances.first() {
            self.terminate(&machine.id).await.expect("an end is accepted");
            self.until_gone(&machine.id).await;
        }
    }
}
