//! What keeps every machine for now.

use crate::kubernetes::problem::{Keep, Problem};
use ostler_model::kube::WhilePending;

pub(in crate::kubernetes) fn gate(problem: &Problem<'_>) -> Option<Keep> {
    if problem.policy.while_pending == WhilePending::Strict {
        let waiting = problem.cluster.pods.iter().filter(|pod| pod.waits() && !pod.is_of_node());
        if let Some(pod) = waiting.min_by(|a, b| a.name.cmp(&b.name)) {
            return Some(Keep::PendingPod { pod: pod.name.clone() });
        }
    }
    problem.quiet_until.is_some_and(|until| problem.now < until).then_some(Keep::Quiet)
}
