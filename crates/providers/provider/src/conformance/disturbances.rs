//! What a provider promises when it shares its place with another site, and when the place misbehaves.

use super::Suite;
use crate::Listing;
use ostler_model::{CloudPhase, FailureClass};

/// Something that real services do, see [`Subject::disturb`](super::Subject::disturb).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disturbance {
    /// Queries return no machines although there are some, in the way that the real service does this.
    EmptyListing,
    /// Terminations are refused for lack of permission.
    DeniedTermination,
    /// Text that is not part of the answer comes before it on standard output, such as a login banner or a warning.
    Noise,
}

impl Suite<'_> {
    /// The workload and the pool have the same names at both sites.
    pub(super) async fn a_second_site_has_its_own_machines(&mut self) {
        let Some(other) = self.subject.second_site().await else { return };
        let ((ours, our_token), (theirs, their_token)) = (self.next(), self.next());
        self.launch(&ours, &our_token).await.expect("a good launch is accepted");
        let our_id = self.until_running(&ours).await.id;

        let first = self.provider.replace(other);
        self.launch(&theirs, &their_token).await.expect("the second site can launch too");
        let their_id = self.until_running(&theirs).await.id;
        assert_eq!(self.find(&ours).await, None, "the second site does not list the machine of the first");
        self.terminate(&our_id).await.expect("a machine of another site is unknown");

        let other = std::mem::replace(&mut self.provider, first);
        self.terminate(&their_id).await.expect("a machine of another site is unknown");
        self.expect_alone(&ours).await;
        let phase = self.find(&ours).await.map(|seen| seen.phase);
        assert_eq!(phase, Some(CloudPhase::Running), "the second site cannot end the machine of the first");
        self.clear().await;

        let first = std::mem::replace(&mut self.provider, other);
        let phase = self.find(&theirs).await.map(|seen| seen.phase);
        assert_eq!(phase, Some(CloudPhase::Running), "the first site cannot end the machine of the second");
        self.terminate(&their_id).await.expect("an end is accepted");
        self.until_gone(&their_id).await;
        self.provider = first;
    }

    /// A provider cannot always tell that a listing is wrong. It must not forget anything because of one.
    pub(super) async fn an_empty_listing_loses_no_machine(&mut self) {
        let (spec, token) = self.next();
        let id = self.launch(&spec, &token).await.expect("a good launch is accepted");
        let before = self.until_running(&spec).await;
        if self.subject.disturb(Some(Disturbance::EmptyListing)).await {
            for _ in 0..2 {
                let _failed_or_empty = self.bounded("list", self.provider().list()).await;
            }
            self.subject.disturb(None).await;
            self.restart().await;
            assert_eq!(self.until_running(&spec).await, before, "a machine is back after an empty listing");
            self.expect_same(&spec, &token, &id, "a launch that is repeated after an empty listing").await;
            self.expect_alone(&spec).await;
        }
        self.clear().await;
    }

    pub(super) async fn a_denied_termination_is_an_error(&mut self) {
        let (spec, token) = self.next();
        self.launch(&spec, &token).await.expect("a good launch is accepted");
        let id = self.until_running(&spec).await.id;
        if self.subject.disturb(Some(Disturbance::DeniedTermination)).await {
            for _ in 0..2 {
                let error = self.terminate(&id).await.expect_err("a denied termination is not accepted");
                assert!(!error.message.is_empty(), "the error says why: {error}");
            }
            self.subject.disturb(None).await;
            let phase = self.find(&spec).await.map(|seen| seen.phase);
            assert_eq!(
                phase,
                Some(CloudPhase::Running),
                "a machine that was not terminated is listed as running"
            );
        }
        self.clear().await;
    }

    /// A call may fail because of the noise, but it must not give a wrong answer.
    pub(super) async fn noise_hides_no_machine(&mut self) {
        let ((old, old_token), (new, new_token)) = (self.next(), self.next());
        self.launch(&old, &old_token).await.expect("a good launch is accepted");
        self.until_running(&old).await;
        if self.subject.disturb(Some(Disturbance::Noise)).await {
            if let Ok(listing) = self.bounded("list", self.provider().list()).await {
                assert!(self.of(&listing, &old).is_some(), "a listing is complete or fails: {listing:?}");
            }
            let launched = self.launch(&new, &new_token).await;
            self.subject.disturb(None).await;
            if launched.is_err_and(|error| error.class != FailureClass::Transient) {
                self.expect_alone(&old).await;
            }
            self.launch(&new, &new_token).await.expect("a launch can be repeated after the noise");
            self.until_listed(&new).await;
            self.subject.pause(self.can().appears_within).await;
            let Listing { instances, .. } = self.list().await;
            assert_eq!(instances.len(), 2, "one machine for each token: {instances:?}");
        }
        self.clear().await;
    }
}
