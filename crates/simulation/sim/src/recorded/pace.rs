//! How finely a recording is played. Plans take most of the time, so their number must not follow that of the changes.

use super::trial::Trial;
use ostler_model::Millis;
use ostler_wire::changes::Kind;

/// A recording of up to an hour is played in steps of a second. A longer one has this many steps, up to their limit.
const STEPS: u64 = 3600;
const STEP_MIN: Millis = Millis::secs(1);
/// Pods last for minutes, and Ray's tasks often for seconds.
const POD_STEP_MAX: Millis = Millis::secs(30);
const TASK_STEP_MAX: Millis = Millis::secs(5);
/// A plan takes longer the more pods there are, so a step grows by its own length with each so many.
const PODS_FOR_A_STEP: usize = 600;
/// Ostler still looks this often while a node is unneeded.
const LOOKS_WHILE_UNNEEDED: u64 = 6;

/// Ostler looks at least this often in a recording of pods, however little happens.
const QUIET_LOOKS: u64 = 360;
const QUIET_REST_MAX: Millis = Millis::secs(240);

#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// Demand changes at this interval.
    pub(super) step: Millis,
    /// Ostler looks at this one while nothing changes and no node waits for its removal. It is a number of steps.
    pub(super) rest: Millis,
}

impl Pace {
    pub(super) fn of(trials: &[Trial<'_>], length: Millis) -> Self {
        let has_only_pods = trials.iter().all(|trial| trial.history.kind == Kind::Kubernetes);
        let step_max = if has_only_pods { POD_STEP_MAX } else { TASK_STEP_MAX };
        let step = Millis::secs(length.0 / STEPS / 1000).clamp(STEP_MIN, step_max);

        let stretch = trials.iter().map(|trial| stretch(trial, step)).min().unwrap_or(1);
        let step = Millis(stretch * step.0);

        let rest = if has_only_pods { (length.0 / QUIET_LOOKS).min(QUIET_REST_MAX.0) } else { 0 };
        Self { step, rest: Millis((rest / step.0).max(1) * step.0) }
    }
}

fn stretch(trial: &Trial<'_>, step: Millis) -> u64 {
    let Some(policy) = trial.policy.kubernetes() else { return 1 };
    let pods = trial.history.pods.lives.iter().filter(|pod| pod.was_running).count();
    let unneeded = policy.pools.values().filter_map(|rules| rules.unneeded).fold(policy.unneeded, Ord::min);

    let wanted = 1 + (pods / PODS_FOR_A_STEP) as u64;
    wanted.min(unneeded.0 / LOOKS_WHILE_UNNEEDED / step.0).max(1)
}
