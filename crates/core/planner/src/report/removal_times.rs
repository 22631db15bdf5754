//! Predicts the earliest time at which an unneeded node is removed, for display in the report.

use crate::draft::Explanation;
use crate::memory::Memory;
use crate::memory::former_offerings::idle_timeout_of;
use crate::reason::Reason;
use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use core::cell::OnceCell;
use ostler_lifecycle::Instance;
use ostler_model::{Millis, NodeId, NodeStatus, Timestamp};
use ostler_scaling::kubernetes::types::KeepReason as KubeKeepReason;
use ostler_scaling::ray::types::KeepReason;

/// Predicts the removal times of the nodes in one snapshot.
pub(crate) struct RemovalTimes<'a> {
    snapshot: &'a Snapshot,
    memory: &'a Memory,
    /// How long each Ray node without running tasks has been idle. Built on first use.
    idle_times: OnceCell<BTreeMap<&'a NodeId, Millis>>,
}

impl<'a> RemovalTimes<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, memory: &'a Memory) -> Self {
        Self { snapshot, memory, idle_times: OnceCell::new() }
    }

    /// The earliest removal of the node of Ostler's record `instance`. `None` unless a running timer is the only thing
    /// that keeps it. `explanation` has the reason why this plan keeps the node.
    pub(crate) fn expected_removal(
        &self,
        instance: &Instance,
        explanation: &Explanation,
    ) -> Option<Timestamp> {
        let node = instance.state().node()?;
        if self.memory.overrides.is_paused_in_any_way() {
            return None;
        }

        match (explanation.kept, explanation.reason.as_deref()) {
            (_, Some(Reason::Protected)) => None,
            // For a Kubernetes node, the scaling policy has computed the end of the wait.
            (_, Some(Reason::NodeKept { why: KubeKeepReason::AwaitsUnneededTime })) => {
                Some(explanation.removal_wait?.earliest_end)
            }
            // A Ray node is removed one idle timeout after it became idle, and a closed one after it became underused.
            (Some(KeepReason::NotIdleLongEnough), _) => {
                let (_, observed_at) = self.snapshot.observed_state()?;
                let offering =
                    self.snapshot.offerings.iter().find(|offering| offering.id == *instance.offering());
                let timeout = idle_timeout_of(offering, self.snapshot.policy.ray()?)?;
                let idle_since = observed_at - *self.idle_times().get(node)?;
                Some(idle_since + timeout)
            }
            _ => None,
        }
    }

    fn idle_times(&self) -> &BTreeMap<&'a NodeId, Millis> {
        self.idle_times.get_or_init(|| {
            let nodes = self.snapshot.observed_state().into_iter().flat_map(|(state, _)| state.nodes.iter());
            nodes
                .filter(|node| node.status != NodeStatus::Running)
                .map(|node| (&node.id, node.idle.max(self.memory.ray.spare_time(node, self.snapshot.now))))
                .collect()
        })
    }
}
