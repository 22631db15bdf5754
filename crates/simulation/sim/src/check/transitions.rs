//! The simulator's `legal` invariant check: no plan attempts an invalid state transition of a machine's record.
//!
//! The planner skips such a transition, and adds a diagnostic to the plan's `notes`. In production that affects only
//! the one machine, but it is still a bug in the planner.

use super::Check;
use ostler_model::WorkloadId;
use ostler_planner::{Plan, Reason};

/// Fails on the first plan that has a [`Reason::Illegal`] diagnostic. It sees every plan that the engine outputs.
#[derive(Debug)]
pub(super) struct TransitionCheck;

impl Check for TransitionCheck {
    fn name(&self) -> &'static str {
        "legal"
    }

    fn on_publish(&mut self, _: &WorkloadId, plan: &Plan) -> Result<(), String> {
        match plan.notes.iter().find(|note| matches!(note.reason, Reason::Illegal { .. })) {
            Some(note) => Err(format!("{:?}: {:?}", note.subject, note.reason)),
            None => Ok(()),
        }
    }
}
