//! The simulator's `rest` invariant check: a Kubernetes cluster in which nothing changes comes to rest. After a few
//! plans, Ostler must stop changing taints and timers, and stop writing to its store.

use super::idempotence::snapshot_after;
use ostler_model::{InstanceId, Millis, Timestamp};
use ostler_planner::{Plan, Reason, Snapshot, plan};

/// The least simulated time between two checks. A cluster that cannot rest stays like that, so few checks find it.
const INTERVAL: Millis = Millis::secs(300);
/// How many further plans may still change something. Each may add to the nodes that the previous one has chosen.
const PLANS_MAX: usize = 10;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RestCheck {
    next_at: Timestamp,
}

impl RestCheck {
    /// Plans once a second on top of `first`, which is the plan for `snapshot`, with the cluster unchanged.
    ///
    /// # Errors
    /// If each of these plans changes taints or the stored state.
    pub(crate) fn check(&mut self, snapshot: &Snapshot, first: &Plan) -> Result<(), String> {
        let only_changes_memory = first.memory.is_some() && first.steps.is_empty();
        if snapshot.kubernetes().is_none() || !only_changes_memory || snapshot.now < self.next_at {
            return Ok(());
        }
        self.next_at = snapshot.now + INTERVAL;

        let mut next = snapshot_after(snapshot, first);
        let mut closed = closed_nodes(first);
        let mut unneeded_counts = Vec::new();
        for _ in 0..PLANS_MAX {
            next.now = next.now + Millis::secs(1);
            let further = plan(&next);

            // A step would change the cluster. One that is too large for a single plan is examined in turns.
            let is_at_rest = further.memory.is_none() && closed_nodes(&further) == closed;
            if is_at_rest || !further.steps.is_empty() || next.memory.kube.last_scan.is_some() {
                return Ok(());
            }

            closed = closed_nodes(&further);
            unneeded_counts.push(further.report.pods.as_ref().map_or(0, |pods| pods.unneeded_nodes));
            next = snapshot_after(&next, &further);
        }
        Err(format!(
            "{PLANS_MAX} further plans all change taints or the stored state, with {unneeded_counts:?} unneeded nodes"
        ))
    }
}

/// The instances whose nodes are tainted to keep new pods away, each with the reason.
fn closed_nodes(plan: &Plan) -> Vec<(InstanceId, Reason)> {
    let instances = plan.report.instances.iter();
    instances.filter_map(|report| Some((report.instance.clone(), report.closed.clone()?))).collect()
}
