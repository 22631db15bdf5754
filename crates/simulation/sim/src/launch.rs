//! Repeats and cancels launches by the daemon's rules, see [`LaunchRetry`].

use crate::world::World;
use ostler_effective_config::LatestListing;
use ostler_engine::{LaunchRetry, RetryStep};
use ostler_lifecycle::{Act, Effect};
use ostler_model::{EffectOutcome, ProviderId, Timestamp, WorkloadId};
use ostler_provider::OpenLaunch;

/// The state of a launch between its calls. In the daemon, the task of the effect holds it.
#[derive(Debug, Clone)]
pub(crate) struct Launch {
    pub(crate) provider: ProviderId,
    pub(crate) open: OpenLaunch,
    pub(crate) retry: LaunchRetry,
    /// By the world's clock, because the daemon uses a monotonic one for this.
    began_at: Timestamp,
}

impl Launch {
    /// Returns `None` for other effects, and for a pool that is no longer configured.
    pub(crate) fn begin(world: &World, workload: &WorkloadId, effect: &Effect) -> Option<Self> {
        let Act::Launch { token, .. } = &effect.act else { return None };
        let site = world.sites.get(workload)?;
        Some(Self {
            provider: site.pool(&effect.pool)?.pool.provider.clone(),
            open: OpenLaunch { workload: workload.clone(), pool: effect.pool.clone(), token: token.clone() },
            retry: LaunchRetry::new(site.setup.policy.timeouts.request),
            began_at: world.now,
        })
    }

    /// Decides what follows a call. If nothing needs the launch any more, `outcome` becomes a cancellation.
    pub(crate) fn next(
        &mut self,
        now: Timestamp,
        outcome: &mut EffectOutcome,
        listing: &LatestListing,
        is_unneeded: bool,
    ) -> RetryStep {
        let EffectOutcome::Failed(failure) = outcome else { return RetryStep::Report };
        let step = self.retry.next(failure.class, now.since(self.began_at), listing.may_be_open(&self.open));

        // The daemon also tests this during a call, since a real one can take minutes.
        if matches!(step, RetryStep::Wait(_)) && is_unneeded && listing.lists_as_open(&self.open) {
            *outcome = EffectOutcome::LaunchCancelled;
            return RetryStep::Cancel;
        }
        step
    }
}
