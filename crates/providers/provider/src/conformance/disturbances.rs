//! Conformance tests for a service that misbehaves, or that is shared with a second installation of Ostler (a site).

use super::Suite;
use crate::Listing;
use ostler_model::{CloudPhase, FailureClass};

/// A fault that the real service behind a provider can have, for
/// [`ProviderFixture::disturb`](super::ProviderFixture::disturb) to inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disturbance {
    /// Queries return no machines although there are some, in the way that the real service does this.
    EmptyListing,
    /// Terminations are refused for lack of permission.
    DeniedTermination,
    /// Unrelated text, such as a login banner or a warning, precedes the response on standard output.
    Noise,
}

impl Suite<'_> {
    /// Two sites must not list or terminate each other's machines, even if their workloads and pools have the same
    /// names.
    pub(super) async fn a_second_site_has_its_own_machines(&mut self) {
        let Some(other) = self.fixture.second_site().await else { return };
        let (first_spec, first_token) = self.next_launch();
        let (second_spec, second_token) = self.next_launch();
        self.launch(&first_spec, &first_token).await.expect("a valid launch is accepted");
        let first_id = self.until_running(&first_spec).await.id;

        let first = self.provider.replace(other);
        self.launch(&second_spec, &second_token).await.expect("the second site can launch too");
        let second_id = self.until_running(&second_spec).await.id;
        assert_eq!(
            self.find(&first_spec).await,
            None,
            "the second site does not list the machine of the first"
        );
        self.terminate(&first_id).await.expect("a machine of another site is unknown");

        let other = std::mem::replace(&mut self.provider, first);
        self.terminate(&second_id).await.expect("a machine of another site is unknown");
        self.expect_only_machine(&first_spec).await;
        let phase = self.find(&first_spec).await.map(|machine| machine.phase);
        assert_eq!(
            phase,
            Some(CloudPhase::Running),
            "the second site cannot terminate the machine of the first"
        );
        self.terminate_all().await;

        let first = std::mem::replace(&mut self.provider, other);
        let phase = self.find(&second_spec).await.map(|machine| machine.phase);
        assert_eq!(
            phase,
            Some(CloudPhase::Running),
            "the first site cannot terminate the machine of the second"
        );
        self.terminate(&second_id).await.expect("a termination is accepted");
        self.until_gone(&second_id).await;
        self.provider = first;
    }

    /// A provider cannot always detect that the service's list of machines is wrongly empty, so it must not discard any
    /// state because of such a list.
    pub(super) async fn an_empty_listing_loses_no_machine(&mut self) {
        let (spec, token) = self.next_launch();
        let id = self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let before = self.until_running(&spec).await;
        if self.fixture.disturb(Some(Disturbance::EmptyListing)).await {
            for _ in 0..2 {
                let _failed_or_empty = self.with_timeout("list", self.provider().list()).await;
            }
            self.fixture.disturb(None).await;
            self.restart().await;
            assert_eq!(self.until_running(&spec).await, before, "a machine is back after an empty listing");
            self.expect_same_machine(&spec, &token, &id, "a launch that is repeated after an empty listing")
                .await;
            self.expect_only_machine(&spec).await;
        }
        self.terminate_all().await;
    }

    pub(super) async fn a_denied_termination_is_an_error(&mut self) {
        let (spec, token) = self.next_launch();
        self.launch(&spec, &token).await.expect("a valid launch is accepted");
        let id = self.until_running(&spec).await.id;
        if self.fixture.disturb(Some(Disturbance::DeniedTermination)).await {
            for _ in 0..2 {
                let error = self.terminate(&id).await.expect_err("a denied termination is not accepted");
                assert!(!error.message.is_empty(), "the error says why: {error}");
            }
            self.fixture.disturb(None).await;
            let phase = self.find(&spec).await.map(|machine| machine.phase);
            assert_eq!(
                phase,
                Some(CloudPhase::Running),
                "a machine that was not terminated is listed as running"
            );
        }
        self.terminate_all().await;
    }

    /// A call may fail because of unrelated output, but must not return a wrong result.
    pub(super) async fn noise_hides_no_machine(&mut self) {
        let (old, old_token) = self.next_launch();
        let (new, new_token) = self.next_launch();
        self.launch(&old, &old_token).await.expect("a valid launch is accepted");
        self.until_running(&old).await;
        if self.fixture.disturb(Some(Disturbance::Noise)).await {
            if let Ok(listing) = self.with_timeout("list", self.provider().list()).await {
                assert!(
                    self.find_in(&listing, &old).is_some(),
                    "a listing is complete or fails: {listing:?}"
                );
            }
            let launched = self.launch(&new, &new_token).await;
            self.fixture.disturb(None).await;
            if launched.is_err_and(|error| error.class != FailureClass::Transient) {
                self.expect_only_machine(&old).await;
            }
            self.launch(&new, &new_token).await.expect("a launch can be repeated after the noise");
            self.until_listed(&new).await;
            self.fixture.pause(self.capabilities().appears_within).await;
            let Listing { instances, .. } = self.list().await;
            assert_eq!(instances.len(), 2, "one machine for each token: {instances:?}");
        }
        self.terminate_all().await;
    }
}
