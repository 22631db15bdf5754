//! What a provider promises about launches whose outcome is not known yet.

use super::Suite;
use crate::{LaunchSpec, Listing, OpenLaunch};
use ostler_model::{CloudPhase, LaunchToken};

impl Suite<'_> {
    pub(super) async fn a_stalled_launch_is_listed_until_it_is_cancelled(&mut self) {
        if !self.subject.stall(true).await {
            return;
        }

        let (spec, token) = self.next();
        let open = OpenLaunch::of(&spec, &token);
        let is_open = |listing: &Listing| listing.open_launches.contains(&open);
        tokio::select! {
            _ = self.until("a stalled launch is listed as open", self.can().appears_within, is_open) => {}
            answer = self.launch(&spec, &token) => {
                assert!(answer.is_err(), "a stalled launch has no machine: {answer:?}");
            }
        }
        assert!(is_open(&self.list().await), "a launch stays open when its caller is gone");

        // A service that has nowhere to store the token still knows that it owes a machine.
        self.restart().await;
        let owed = self.list().await.open_launches;
        assert!(
            owed.len() == 1 && owed[0].pool == open.pool,
            "a launch stays open after a restart: {owed:?}"
        );

        for _ in 0..2 {
            self.cancel(&owed[0]).await;
        }
        assert_eq!(self.list().await.open_launches, [], "a cancelled launch is no longer open");
        self.subject.stall(false).await;

        // A later launch shows when the place has caught up.
        let (later, token) = self.next();
        self.launch(&later, &token).await.expect("a good launch is accepted");
        self.until_running(&later).await;
        self.expect_alone(&later).await;
        self.clear().await;
    }

    pub(super) async fn expect_cancelling_ends_no_machine(&self, spec: &LaunchSpec, token: &LaunchToken) {
        assert_eq!(self.list().await.open_launches, [], "a launch with a machine is not open");

        self.cancel(&OpenLaunch::of(spec, token)).await;
        let phase = self.find(spec).await.map(|seen| seen.phase);
        assert_eq!(phase, Some(CloudPhase::Running), "a late cancellation leaves the machine alone");
    }

    async fn cancel(&self, launch: &OpenLaunch) {
        self.bounded("cancel", self.provider().cancel(launch)).await.expect("a launch can be cancelled");
    }
}
