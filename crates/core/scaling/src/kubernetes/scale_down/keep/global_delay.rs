//! The conditions that delay scale-down in the whole cluster.

use crate::kubernetes::problem::{Keep, Problem};
use ostler_model::kube::WhilePending;

/// Why all replacements, and all removals that are not forced, have to wait. `None` if they may proceed.
pub(in crate::kubernetes) fn global_delay(input: &Problem<'_>) -> Option<Keep> {
    // With `while_pending: strict`, any pending pod stops scale-down, except a DaemonSet pod or a mirror pod.
    if input.policy.while_pending == WhilePending::Strict {
        let pending = input.cluster.pods.iter().filter(|pod| pod.waits() && !pod.is_of_node());
        if let Some(pod) = pending.min_by_key(|pod| &pod.name) {
            return Some(Keep::PendingPod { pod: pod.name.clone() });
        }
    }

    // A cooldown follows a scale-up or a failed drain.
    let is_cooling_down = input.quiet_until.is_some_and(|until| input.now < until);
    is_cooling_down.then_some(Keep::Quiet)
}
