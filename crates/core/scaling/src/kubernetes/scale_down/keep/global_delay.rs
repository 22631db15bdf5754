//! The conditions that delay scale-down in the whole cluster.

use crate::kubernetes::types::{KeepReason, ScalingInput};
use ostler_model::kube::WhilePending;

/// Why all replacements have to wait, and all removals except forced ones, such as that of an expired node. `None` if
/// they may proceed.
pub(in crate::kubernetes) fn global_delay(input: &ScalingInput<'_>) -> Option<KeepReason> {
    // With `while_pending: strict`, any pending pod stops scale-down, except a DaemonSet pod or a mirror pod.
    if input.policy.while_pending == WhilePending::Strict {
        let pending = input.cluster.pods.iter().filter(|pod| pod.is_pending() && !pod.is_daemon_or_mirror());
        // Choose by name, so that the same pod is reported in every plan.
        if let Some(pod) = pending.min_by_key(|pod| &pod.name) {
            return Some(KeepReason::PendingPod { pod: pod.name.clone() });
        }
    }

    // A cooldown follows a scale-up or a failed drain.
    let is_cooling_down = input.cooldown_until.is_some_and(|until| input.now < until);
    is_cooling_down.then_some(KeepReason::Cooldown)
}
