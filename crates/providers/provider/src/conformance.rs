//! The conformance tests of the [`Provider`] contract. A provider's tests implement [`ProviderFixture`] on top of a
//! real or mock service, and call [`suite`]. A violation panics with a message that names the rule.
//!
//! A *site* is one installation of Ostler, which must see only its own machines. Each launch is made for an *instance
//! record*, Ostler's stored state of one machine, and has a launch token (an idempotency key) that is derived from the
//! record's id and the attempt number.

mod disturbances;
mod open_launches;
mod table;

pub use disturbances::Disturbance;
pub use table::assert_documented;

use crate::{Capabilities, LaunchSpec, Listing, Provider, ProviderError, tags};
use async_trait::async_trait;
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis};
use std::sync::Arc;
use std::time::Duration;

/// The slack that is added to each time limit in a provider's capabilities, for test hosts under load.
const TIMEOUT_SLACK: Millis = Millis(30_000);
/// The time between two listings while a test waits for a change.
const POLL_INTERVAL: Millis = Millis(20);
/// The number of simultaneous launches in the tests of concurrency.
const CONCURRENT_LAUNCHES: usize = 6;
/// How many times a concurrent launch is tried if it fails with transient errors.
const ATTEMPTS: usize = 3;

/// The provider under test, together with control over the service behind it.
#[async_trait]
pub trait ProviderFixture: Send + Sync {
    /// Creates a new provider object for the same service, as after a restart. The suite drops the previous one first.
    async fn connect(&self) -> Arc<dyn Provider>;
    /// The specification of a small machine. Its `instance`, the id of the instance record, must differ between runs.
    /// The suite appends a number to that id for each launch.
    fn spec(&self) -> LaunchSpec;
    /// A specification that the service rejects, or `None` if that cannot be arranged.
    fn refused_spec(&self) -> Option<LaunchSpec>;
    /// Creates machines that resemble this site's as closely as possible without belonging to it. Returns their ids.
    async fn create_foreign_machines(&self) -> Vec<CloudId>;
    /// Whether all machines from [`create_foreign_machines`](Self::create_foreign_machines) still exist.
    async fn foreign_machines_exist(&self) -> bool;
    /// Makes the service issue a termination notice. Required with [`Capabilities::has_termination_notices`].
    async fn announce_termination(&self, id: &CloudId) {
        panic!("this fixture cannot issue a termination notice for {id}");
    }
    /// A provider for another installation of Ostler on the same service. `None` if the service belongs to one cluster,
    /// as the pods of a RayCluster do.
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        None
    }
    /// Injects a fault until the method is called with `None`. Returns `false` if the real service has no such fault.
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let _ = disturbance;
        false
    }
    /// Stalls or resumes the service. A stalled service accepts requests, but creates their machines only once resumed.
    /// Returns `false` if the real service creates a machine either within the call or not at all.
    async fn stall(&self, is_stalled: bool) -> bool {
        let _ = is_stalled;
        false
    }
    /// Waits for `span`. A fixture with a simulated clock advances that clock instead.
    async fn pause(&self, span: Millis) {
        tokio::time::sleep(Duration::from_millis(span.0)).await;
    }
}

/// Runs all conformance tests in sequence. The site must have no machines at the start, and has none at the end.
pub async fn suite(fixture: &dyn ProviderFixture) {
    let foreign = fixture.create_foreign_machines().await;
    let mut suite = Suite { fixture, provider: Some(fixture.connect().await), spec_count: 0 };
    suite.a_new_site_lists_nothing().await;
    suite.a_launch_is_listed_with_its_tags().await;
    suite.a_token_creates_one_machine().await;
    suite.a_restart_finds_machines_and_tokens().await;
    suite.a_machine_is_listed_without_a_gap_while_it_starts().await;
    suite.a_termination_notice_is_listed().await;
    suite.a_dropped_launch_is_repeated_harmlessly().await;
    suite.a_stalled_launch_is_listed_until_it_is_cancelled().await;
    suite.a_refused_launch_leaves_nothing().await;
    suite.a_reserved_tag_is_refused().await;
    suite.termination_is_idempotent().await;
    suite.the_token_of_a_terminated_machine_creates_no_other().await;
    suite.an_accepted_termination_survives_a_restart().await;
    suite.a_listing_never_shows_a_partly_tagged_machine().await;
    suite.a_second_site_has_its_own_machines().await;
    suite.an_empty_listing_loses_no_machine().await;
    suite.a_denied_termination_is_an_error().await;
    suite.noise_hides_no_machine().await;
    suite.foreign_machines_are_left_alone(&foreign).await;
}

/// The state that the conformance tests share. Each test is a method.
struct Suite<'a> {
    fixture: &'a dyn ProviderFixture,
    /// `None` only during [`restart`](Self::restart).
    provider: Option<Arc<dyn Provider>>,
    /// The number of launch specifications handed out so far, which makes their instance ids unique.
    spec_count: u32,
}

impl Suite<'_> {
    async fn a_new_site_lists_nothing(&self) {
        assert_eq!(self.list().await, Listing::default(), "the site must have no machines at the start");
    }

    async fn a_launch_is_listed_with_its_tags(&mut self) {
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let machine = self.until_listed(&spec).await;
        assert_eq!(machine.workload, spec.workload, "workload of a listed machine");
        assert_eq!(machine.offering, spec.offering, "pool of a listed machine");
        assert_eq!(machine.kind, spec.kind, "kind of a listed machine");
        self.terminate_all().await;
    }

    async fn a_token_creates_one_machine(&mut self) {
        let (spec, token) = self.next_launch();
        let ids = self.launch_concurrently(vec![(spec.clone(), token.clone()); CONCURRENT_LAUNCHES]).await;
        let first = ids[0].clone();
        assert!(ids.iter().all(|id| *id == first), "one token, launched at the same time, one id: {ids:?}");
        self.until_listed(&spec).await;
        self.expect_same_machine(&spec, &token, &first, "a repeated launch").await;
        self.expect_only_machine(&spec).await;

        let retry = LaunchSpec { attempt: spec.attempt + 1, ..spec };
        let other = self.launch(&retry, &LaunchToken::from_attempt(&retry.instance, retry.attempt)).await;
        let other = other.expect("another attempt is another launch");
        assert_ne!(other, first, "another attempt is another machine");
        self.until_listed(&retry).await;
        self.terminate_all().await;
    }

    async fn a_restart_finds_machines_and_tokens(&mut self) {
        let (spec, token) = self.next_launch();
        let id = self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let before = self.until_running(&spec).await;
        self.restart().await;
        assert_eq!(self.until_running(&spec).await, before, "a machine looks the same after a restart");
        self.expect_same_machine(&spec, &token, &id, "a launch that is repeated after a restart").await;
        self.expect_cancel_keeps_machine(&spec, &token).await;
        self.expect_only_machine(&spec).await;
        self.terminate_all().await;
    }

    /// A machine must stay listed even if it gets its final id only while it starts.
    async fn a_machine_is_listed_without_a_gap_while_it_starts(&mut self) {
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let mut machine = self.until_listed(&spec).await;
        while machine.phase == CloudPhase::Pending {
            self.fixture.pause(POLL_INTERVAL).await;
            machine = self.find(&spec).await.expect("a machine that starts stays in the listing");
        }
        self.terminate_all().await;
    }

    async fn a_termination_notice_is_listed(&mut self) {
        if !self.capabilities().has_termination_notices {
            return;
        }
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let machine = self.until_running(&spec).await;
        assert_eq!(machine.notice, None, "a new machine has no termination notice");
        self.fixture.announce_termination(&machine.id).await;
        let announced =
            |listing: &Listing| self.find_in(listing, &spec).is_some_and(|machine| machine.notice.is_some());
        self.poll_until("the termination notice is listed", self.capabilities().appears_within, announced)
            .await;
        self.terminate_all().await;
    }

    async fn a_dropped_launch_is_repeated_harmlessly(&mut self) {
        let (spec, token) = self.next_launch();
        drop(tokio::time::timeout(Duration::ZERO, self.provider().launch(&spec, &token)).await);
        self.launch(&spec, &token).await.expect("a launch is repeated after it was dropped");
        self.until_listed(&spec).await;
        self.expect_only_machine(&spec).await;
        self.terminate_all().await;
    }

    async fn a_refused_launch_leaves_nothing(&mut self) {
        let Some(refused) = self.fixture.refused_spec() else { return };
        let (valid, token) = self.next_launch();
        let spec = LaunchSpec { instance: valid.instance.clone(), ..refused };
        for _ in 0..2 {
            let error = self.launch(&spec, &token).await.expect_err("an invalid launch is refused");
            assert_ne!(error.class, FailureClass::Transient, "a refusal is not a transient error: {error}");
            assert!(error.to_string().ends_with(&format!("[{}]", error.code)), "ends with its code: {error}");
        }
        self.fixture.pause(self.capabilities().appears_within).await;
        assert_eq!(self.list().await, Listing::default(), "a refused launch leaves nothing");
        self.launch(&valid, &token).await.expect("a refused token can be reused with a valid spec");
        self.until_listed(&valid).await;
        self.terminate_all().await;
    }

    async fn a_reserved_tag_is_refused(&mut self) {
        let (mut spec, token) = self.next_launch();
        spec.tags.insert(tags::POOL.into(), "another".into());
        let error = self.launch(&spec, &token).await.expect_err("a user's tag cannot replace a reserved tag");
        assert_eq!(error.class, FailureClass::Permanent, "{error}");
        assert_eq!(self.list().await, Listing::default(), "a refused launch leaves nothing");
    }

    async fn termination_is_idempotent(&mut self) {
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let id = self.until_running(&spec).await.id;
        for _ in 0..2 {
            self.terminate(&id).await.expect("a termination can be repeated");
        }
        self.until_gone(&id).await;
        self.terminate(&id).await.expect("a terminated machine can be terminated again");
        self.terminate(&CloudId::from("no-such-machine"))
            .await
            .expect("an unknown machine counts as terminated");
        self.terminate(&CloudId::from("")).await.expect("an unknown machine counts as terminated");
    }

    async fn the_token_of_a_terminated_machine_creates_no_other(&mut self) {
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let id = self.until_running(&spec).await.id;
        self.terminate_all().await;
        assert_eq!(self.launch(&spec, &token).await.as_ref(), Ok(&id), "the token of a terminated machine");
        self.restart().await;
        assert_eq!(
            self.launch(&spec, &token).await.as_ref(),
            Ok(&id),
            "the token of a terminated machine, after a restart"
        );
        self.fixture.pause(self.capabilities().appears_within).await;
        assert_eq!(self.list().await, Listing::default(), "the token of a terminated machine makes no other");
    }

    async fn an_accepted_termination_survives_a_restart(&mut self) {
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let id = self.until_running(&spec).await.id;
        self.terminate(&id).await.expect("a termination is accepted");
        self.restart().await;
        self.until_gone(&id).await;
    }

    async fn a_listing_never_shows_a_partly_tagged_machine(&mut self) {
        let specs: Vec<_> = (0..CONCURRENT_LAUNCHES).map(|_| self.next_launch()).collect();
        let launches = self.launch_concurrently(specs.clone());
        let mut launches = std::pin::pin!(launches);
        loop {
            tokio::select! {
                biased;
                _ = &mut launches => break,
                listing = self.list() => self.expect_fully_tagged(&listing, &specs),
            }
            self.fixture.pause(Millis(1)).await;
        }
        for (spec, _) in &specs {
            self.until_listed(spec).await;
        }
        let listing = self.list().await;
        self.expect_fully_tagged(&listing, &specs);
        assert_eq!(listing.instances.len(), specs.len(), "one machine for each token");
        self.terminate_all().await;
    }

    /// Asserts that every listed machine has complete tags, and comes from one of the launches in `specs`.
    fn expect_fully_tagged(&self, listing: &Listing, specs: &[(LaunchSpec, LaunchToken)]) {
        assert_eq!(listing.skipped, [""; 0], "no half-tagged machine while launching");
        for machine in &listing.instances {
            let was_requested = |(spec, _): &(LaunchSpec, _)| {
                machine.launched_for == Some((spec.instance.clone(), spec.attempt))
                    && machine.offering == spec.offering
            };
            assert!(specs.iter().any(was_requested), "a listed machine belongs to no launch: {machine:?}");
        }
    }

    async fn foreign_machines_are_left_alone(&mut self, foreign: &[CloudId]) {
        for id in foreign {
            self.terminate(id).await.expect("a foreign machine is unknown");
        }
        // By the time that a later termination has taken effect, the earlier ones would have too.
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        self.until_listed(&spec).await;
        self.terminate_all().await;
        assert_eq!(self.list().await, Listing::default(), "foreign machines are not listed");
        assert!(self.fixture.foreign_machines_exist().await, "foreign machines are not terminated");
    }
}

/// Helpers for the tests.
impl Suite<'_> {
    /// The arguments for a launch with a new instance id.
    fn next_launch(&mut self) -> (LaunchSpec, LaunchToken) {
        self.spec_count += 1;
        let mut spec = self.fixture.spec();
        spec.instance = format!("{}-{}", spec.instance, self.spec_count).into();
        spec.attempt = 1;
        let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
        (spec, token)
    }

    fn provider(&self) -> &Arc<dyn Provider> {
        self.provider.as_ref().expect("connected, except within `restart`")
    }

    fn capabilities(&self) -> Capabilities {
        self.provider().capabilities()
    }

    async fn restart(&mut self) {
        // Drop the old provider first, because it may hold resources that the new one needs.
        self.provider = None;
        self.provider = Some(self.fixture.connect().await);
    }

    async fn with_timeout<T>(&self, what: &str, call: impl Future<Output = T>) -> T {
        let limit = Duration::from_millis(self.capabilities().responds_within.0 + TIMEOUT_SLACK.0);
        tokio::time::timeout(limit, call).await.unwrap_or_else(|_| panic!("{what}: no answer in {limit:?}"))
    }

    async fn list(&self) -> Listing {
        self.with_timeout("list", self.provider().list()).await.expect("the listing succeeds")
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        self.with_timeout("launch", self.provider().launch(spec, token)).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.with_timeout("terminate", self.provider().terminate(id)).await
    }

    /// Starts the launches concurrently, each in its own task. The future returns their ids.
    fn launch_concurrently(
        &self,
        specs: Vec<(LaunchSpec, LaunchToken)>,
    ) -> impl Future<Output = Vec<CloudId>> + use<> {
        let mut tasks = tokio::task::JoinSet::new();
        for (spec, token) in specs {
            let provider = self.provider().clone();
            tasks.spawn(async move {
                // A slow service may outlast one call. The contract then requires the caller to retry.
                for _ in 1..ATTEMPTS {
                    match provider.launch(&spec, &token).await {
                        Err(error) if error.class == FailureClass::Transient => {}
                        result => return result.expect("concurrent launches are accepted"),
                    }
                }
                provider.launch(&spec, &token).await.expect("concurrent launches are accepted in the end")
            });
        }
        tasks.join_all()
    }

    /// Finds the machine of a launch by its instance record and attempt, since its id may change.
    fn find_in(&self, listing: &Listing, spec: &LaunchSpec) -> Option<CloudInstance> {
        let launch = Some((spec.instance.clone(), spec.attempt));
        listing.instances.iter().find(|machine| machine.launched_for == launch).cloned()
    }

    async fn find(&self, spec: &LaunchSpec) -> Option<CloudInstance> {
        self.find_in(&self.list().await, spec)
    }

    /// Polls until a listing satisfies `condition`, and returns that listing. Panics with `what` on a timeout.
    async fn poll_until(&self, what: &str, within: Millis, condition: impl Fn(&Listing) -> bool) -> Listing {
        let mut waited = Millis(0);
        loop {
            let listing = self.list().await;
            if condition(&listing) {
                return listing;
            }
            assert!(waited.0 <= within.0 + TIMEOUT_SLACK.0, "{what}: not within {within}");
            self.fixture.pause(POLL_INTERVAL).await;
            waited.0 += POLL_INTERVAL.0;
        }
    }

    async fn until_listed(&self, spec: &LaunchSpec) -> CloudInstance {
        let is_there = |listing: &Listing| self.find_in(listing, spec).is_some();
        let what = format!("the machine of {} is listed", spec.instance);
        let listing = self.poll_until(&what, self.capabilities().appears_within, is_there).await;
        self.find_in(&listing, spec).expect("the listing has the machine")
    }

    async fn until_running(&self, spec: &LaunchSpec) -> CloudInstance {
        let runs = |listing: &Listing| {
            self.find_in(listing, spec).is_some_and(|machine| machine.phase == CloudPhase::Running)
        };
        let what = format!("the machine of {} runs", spec.instance);
        let listing = self.poll_until(&what, self.capabilities().appears_within, runs).await;
        self.find_in(&listing, spec).expect("the listing has the machine")
    }

    async fn until_gone(&self, id: &CloudId) {
        let gone = |listing: &Listing| listing.instances.iter().all(|machine| machine.id != *id);
        self.poll_until(&format!("{id} is gone"), self.capabilities().gone_within, gone).await;
    }

    /// Asserts that the machine of `spec` is the only one, after waiting long enough for a duplicate to appear.
    async fn expect_only_machine(&self, spec: &LaunchSpec) {
        self.fixture.pause(self.capabilities().appears_within).await;
        let listing = self.list().await;
        assert_eq!(listing.instances.len(), 1, "one token, one machine: {listing:?}");
        assert!(self.find_in(&listing, spec).is_some(), "one token, one machine: {listing:?}");
    }

    /// Repeats a launch, and asserts that it returns the `first` id or the machine's current id.
    async fn expect_same_machine(&self, spec: &LaunchSpec, token: &LaunchToken, first: &CloudId, what: &str) {
        let again = self.launch(spec, token).await.expect("a launch can be repeated");
        let is_new_id = self.find(spec).await.is_some_and(|machine| machine.id == again);
        assert!(again == *first || is_new_id, "{what} gives the same machine, not {again} after {first}");
    }

    /// Terminates all machines of the site, and waits until they are gone.
    async fn terminate_all(&self) {
        while let Some(machine) = self.list().await.instances.first() {
            self.terminate(&machine.id).await.expect("a termination is accepted");
            self.until_gone(&machine.id).await;
        }
    }
}
