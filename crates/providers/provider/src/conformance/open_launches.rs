//! Conformance tests for open launches: requests that the service has accepted but not carried out yet.
//!
//! A provider must list an open launch until it has a machine or is cancelled. The tests create one by *stalling* the
//! service, which then accepts requests without creating machines.

use super::Suite;
use crate::{LaunchSpec, Listing, OpenLaunch};
use ostler_model::{CloudPhase, LaunchToken};

impl Suite<'_> {
    pub(super) async fn a_stalled_launch_is_listed_until_it_is_cancelled(&mut self) {
        if !self.fixture.stall(true).await {
            return;
        }

        let (spec, token) = self.next_launch();
        let open = OpenLaunch::new(&spec, &token);
        let is_open = |listing: &Listing| listing.open_launches.contains(&open);
        tokio::select! {
            _ = self.poll_until("a stalled launch is listed as open", self.capabilities().appears_within, is_open) => {}
            result = self.launch(&spec, &token) => {
                assert!(result.is_err(), "a stalled launch has no machine: {result:?}");
            }
        }
        assert!(is_open(&self.list().await), "a launch stays open when its caller is gone");

        // Some services cannot store the launch token, and know after a restart only that a machine is outstanding. So
        // compare only the offering, which is the kind of machine that was requested.
        self.restart().await;
        let open_launches = self.list().await.open_launches;
        assert!(
            open_launches.len() == 1 && open_launches[0].offering == open.offering,
            "a launch stays open after a restart: {open_launches:?}"
        );

        for _ in 0..2 {
            self.cancel(&open_launches[0]).await;
        }
        assert_eq!(self.list().await.open_launches, [], "a cancelled launch is no longer open");
        self.fixture.stall(false).await;

        // Once a later launch is running, the service would also have carried out the cancelled one.
        let (later, token) = self.next_launch();
        self.launch(&later, &token).await.expect("a valid launch is accepted");
        self.until_running(&later).await;
        self.expect_only_machine(&later).await;
        self.terminate_all().await;
    }

    /// Asserts that cancelling a launch that already has its machine leaves the machine running.
    pub(super) async fn expect_cancel_keeps_machine(&self, spec: &LaunchSpec, token: &LaunchToken) {
        assert_eq!(self.list().await.open_launches, [], "a launch with a machine is not open");

        self.cancel(&OpenLaunch::new(spec, token)).await;
        let phase = self.find(spec).await.map(|machine| machine.phase);
        assert_eq!(phase, Some(CloudPhase::Running), "a late cancellation leaves the machine alone");
    }

    async fn cancel(&self, launch: &OpenLaunch) {
        self.with_timeout("cancel", self.provider().cancel(launch)).await.expect("a launch can be cancelled");
    }
}
