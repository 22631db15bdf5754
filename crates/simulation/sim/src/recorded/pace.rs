//! Chooses the time step for replaying a recording of a real cluster in the simulator. Planning takes most of a
//! replay's time, so the number of plans must depend on the length of the recording, and not on how many changes it
//! has.

use super::case::ReplayCase;
use ostler_model::Millis;
use ostler_wire::changes::Kind;

/// The number of steps to aim for. A recording of up to an hour is replayed in steps of a second.
const STEPS: u64 = 3600;
const STEP_MIN: Millis = Millis::secs(1);
/// The longest step for Kubernetes, whose pods last for minutes.
const POD_STEP_MAX: Millis = Millis::secs(30);
/// The longest step for other workloads. Ray's tasks often last only for seconds.
const TASK_STEP_MAX: Millis = Millis::secs(5);
/// A plan takes longer the more pods there are, so the step doubles at this many pods, triples at twice as many, and
/// so on.
const PODS_PER_STRETCH: usize = 600;
/// However large the cluster, Ostler gets this many observations within `scale_down.unneeded`, the time for which a
/// node must be unneeded before it is removed.
const OBSERVATIONS_WHILE_UNNEEDED: u64 = 6;

/// However little happens in a Kubernetes cluster, Ostler observes it this many times in a replay.
const QUIET_OBSERVATIONS: u64 = 360;
/// The longest time between two observations of a Kubernetes cluster in which nothing happens.
const QUIET_INTERVAL_MAX: Millis = Millis::secs(240);

/// The intervals at which a replay changes the demand and lets Ostler plan.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// The interval at which the demand changes.
    pub(super) step: Millis,
    /// The interval of observations while nothing changes and no node waits for its removal. A multiple of `step`.
    pub(super) quiet_interval: Millis,
}

impl Pace {
    /// The pace for cases (one recorded cluster each) that are replayed side by side, the longest of which has this
    /// `length`.
    pub(super) fn new(cases: &[ReplayCase<'_>], length: Millis) -> Self {
        let has_only_pods = cases.iter().all(|case| case.history.kind == Kind::Kubernetes);
        let step_max = if has_only_pods { POD_STEP_MAX } else { TASK_STEP_MAX };
        // For example, ten hours are replayed in steps of 10 seconds for Kubernetes, and of 5 seconds for Ray.
        let base_step = Millis::secs(length.0 / STEPS / 1000).clamp(STEP_MIN, step_max);

        let stretch = cases.iter().map(|case| stretch_factor(case, base_step)).min().unwrap_or(1);
        let step = Millis(stretch * base_step.0);

        // Only Kubernetes clusters skip observations while they are quiet.
        let mut steps_per_quiet_interval = 1;
        if has_only_pods {
            let wanted_ms = (length.0 / QUIET_OBSERVATIONS).min(QUIET_INTERVAL_MAX.0);
            steps_per_quiet_interval = (wanted_ms / step.0).max(1);
        }
        Self { step, quiet_interval: Millis(steps_per_quiet_interval * step.0) }
    }
}

/// By which factor the step may be lengthened because the cluster had many pods when the recording began.
///
/// For example, 1,800 pods ask for a factor of 4. But with steps of 30 seconds and an `unneeded` time of 6 minutes,
/// only a factor of 2 leaves six observations within that time.
fn stretch_factor(case: &ReplayCase<'_>, step: Millis) -> u64 {
    let Some(policy) = case.policy.kubernetes() else { return 1 };
    let pods = case.history.pods.entries.iter().filter(|pod| pod.was_running).count();
    let shortest_unneeded =
        policy.pools.values().filter_map(|rules| rules.unneeded).fold(policy.unneeded, Ord::min);

    let wanted = 1 + (pods / PODS_PER_STRETCH) as u64;
    let allowed = shortest_unneeded.0 / OBSERVATIONS_WHILE_UNNEEDED / step.0;
    wanted.min(allowed).max(1)
}
