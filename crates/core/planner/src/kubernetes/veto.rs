//! Decides whether a voluntary drain of a Kubernetes node (one that Ostler chose, for example to save money) must stop.
//! Whatever would forbid starting the drain also *vetoes* it: a pause, a protected node, disabled scale-down, or a
//! disruption budget of zero nodes.
//!
//! The engine (`ostler_engine`, which runs the plans) checks for a veto after every input, so evictions stop at once.
//! The next plan then puts the node back into service.

use crate::action::Overrides;
use ostler_lifecycle::{Instance, State};
use ostler_model::kube::{DrainBudget, KubeNode, KubePolicy};
use ostler_model::{NodeId, RemovalCause, Timestamp};
use ostler_scaling::kubernetes::types::KeepReason;

/// A drain that has been requested or is in progress, according to Ostler's record of the machine.
#[derive(Debug, Clone, Copy)]
pub struct ActiveDrain<'r> {
    pub instance: &'r Instance,
    pub node: &'r NodeId,
    pub cause: RemovalCause,
}

impl<'r> ActiveDrain<'r> {
    /// Returns `None` unless the record's node is being drained.
    pub fn from_instance(record: &'r Instance) -> Option<Self> {
        match record.state() {
            State::DrainRequested { node, cause, .. } | State::Draining { node: Some(node), cause, .. } => {
                Some(Self { instance: record, node, cause: *cause })
            }
            _ => None,
        }
    }

    /// Why the drain must stop. `None` if it may continue.
    pub fn veto(
        &self,
        policy: &KubePolicy,
        overrides: &Overrides,
        node: &KubeNode,
        now: Timestamp,
    ) -> Option<KeepReason> {
        if !self.cause.is_voluntary() {
            return None;
        }
        if overrides.is_paused_in_any_way() {
            return Some(KeepReason::Paused);
        }
        // `protection_reason` is set for an annotation against removal, another autoscaler's taint, or a pod that
        // cannot be parsed.
        if overrides.protected.contains(self.instance.id()) || node.protection_reason.is_some() {
            return Some(KeepReason::Protected);
        }
        if !policy.scale_down
            || policy.rules(self.instance.offering()).is_some_and(|rules| rules.is_scale_down_disabled)
        {
            return Some(KeepReason::ScaleDownDisabled);
        }

        // Only a budget of zero stops a drain. Any other budget limits how many drains may begin.
        let is_forbidden = policy.forbids_drains(&node.labels, now, |budget| self.is_covered_by(budget));
        is_forbidden.then_some(KeepReason::DrainBudgetExhausted)
    }

    /// Whether the budget applies to the cause of this drain.
    fn is_covered_by(&self, budget: &DrainBudget) -> bool {
        match self.cause {
            // Budgets do not limit the removal of a node that is still starting.
            RemovalCause::UnneededWhileStarting => false,
            // The drain was found in progress and its original cause is unknown, so every budget applies.
            RemovalCause::NodeDraining => true,
            cause => budget.covers(cause.into()),
        }
    }
}
