//! Retries and cancels launch calls in a simulation, by the same rules as the daemon, which are in [`LaunchRetry`].
//!
//! A launch is *open* while the provider has received it and may still carry it out, but no machine exists yet. A call
//! that failed may have left its launch open, so Ostler cancels an open launch before it gives up on it.

use crate::environment::Environment;
use ostler_effective_config::LatestListing;
use ostler_engine::{LaunchRetry, RetryStep};
use ostler_lifecycle::{Effect, EffectKind};
use ostler_model::{EffectOutcome, ProviderId, Timestamp, WorkloadId};
use ostler_provider::OpenLaunch;

/// The state of a launch between its calls. In the daemon, the async task that runs the effect holds this state.
#[derive(Debug, Clone)]
pub(crate) struct Launch {
    pub(crate) provider: ProviderId,
    /// Identifies the launch among those that the provider reports as open.
    pub(crate) open: OpenLaunch,
    pub(crate) retry: LaunchRetry,
    /// When the first call was made. This is simulated time without Ostler's clock skew, because the daemon uses a
    /// monotonic clock here.
    began_at: Timestamp,
}

impl Launch {
    /// Creates the state for an effect (an action that Ostler has decided on) if that is a launch. Returns `None` for
    /// other effects, and if the launch's kind of machine is no longer configured.
    pub(crate) fn begin(env: &Environment, workload: &WorkloadId, effect: &Effect) -> Option<Self> {
        let EffectKind::Launch { token, .. } = &effect.kind else { return None };
        let workload_env = env.workloads.get(workload)?;
        Some(Self {
            provider: workload_env.offering(&effect.offering)?.pool.provider.clone(),
            open: OpenLaunch {
                workload: workload.clone(),
                offering: effect.offering.clone(),
                token: token.clone(),
            },
            retry: LaunchRetry::new(workload_env.setup.policy.timeouts.request),
            began_at: env.now,
        })
    }

    /// Decides whether to retry, cancel or report the launch after a call. If a failed launch is still open and no
    /// longer needed, `outcome` is changed to `LaunchCancelled`. `listing` is the provider's latest list of machines
    /// and open launches.
    pub(crate) fn next_step(
        &mut self,
        now: Timestamp,
        outcome: &mut EffectOutcome,
        listing: &LatestListing,
        is_unneeded: bool,
    ) -> RetryStep {
        let EffectOutcome::Failed(failure) = outcome else { return RetryStep::Report };
        let step = self.retry.next(failure.class, now.since(self.began_at), listing.may_be_open(&self.open));

        // The daemon also tests this condition during a call, since a real call can take minutes.
        if matches!(step, RetryStep::Wait(_)) && is_unneeded && listing.lists_as_open(&self.open) {
            *outcome = EffectOutcome::LaunchCancelled;
            return RetryStep::Cancel;
        }
        step
    }
}
