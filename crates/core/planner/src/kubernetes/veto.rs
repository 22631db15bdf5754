//! Whatever forbids a voluntary drain of a Kubernetes node also stops one that is in progress.
//!
//! The engine asks after every input, so evictions stop at once. The next plan then puts the node back into service.

use crate::action::Overrides;
use ostler_lifecycle::{Instance, State};
use ostler_model::kube::{DrainBudget, KubeNode, KubePolicy};
use ostler_model::{EndCause, NodeId, Timestamp};
use ostler_scaling::kubernetes::problem::Keep;

/// A node that a record says is being drained.
#[derive(Debug, Clone, Copy)]
pub struct ActiveDrain<'r> {
    pub record: &'r Instance,
    pub node: &'r NodeId,
    pub cause: EndCause,
}

impl<'r> ActiveDrain<'r> {
    pub fn of(record: &'r Instance) -> Option<Self> {
        match record.state() {
            State::DrainRequested { node, cause, .. } | State::Draining { node: Some(node), cause, .. } => {
                Some(Self { record, node, cause: *cause })
            }
            _ => None,
        }
    }

    /// Returns why the drain must stop, if it must.
    pub fn veto(
        &self,
        policy: &KubePolicy,
        overrides: &Overrides,
        node: &KubeNode,
        now: Timestamp,
    ) -> Option<Keep> {
        if !self.cause.is_voluntary() {
            return None;
        }
        if overrides.has_a_pause() {
            return Some(Keep::Paused);
        }
        if overrides.protected.contains(self.record.id()) || node.held.is_some() {
            return Some(Keep::Held);
        }
        if !policy.scale_down || policy.rules(self.record.offering()).is_some_and(|rules| rules.keep) {
            return Some(Keep::Off);
        }

        let forbids = |budget: &DrainBudget| {
            budget.nodes.is_zero()
                && budget.applies_at(now)
                && budget.selects(&node.labels)
                && self.is_under(budget)
        };
        policy.budgets.iter().any(forbids).then_some(Keep::DrainBudget)
    }

    fn is_under(&self, budget: &DrainBudget) -> bool {
        match self.cause {
            // A node that is still starting is removed without a budget.
            EndCause::PendingIdle => false,
            // The reason was lost with the record.
            EndCause::NodeDraining => true,
            cause => budget.covers(cause.into()),
        }
    }
}
