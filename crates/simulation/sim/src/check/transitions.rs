//! The simulator's `legal` invariant check: no plan attempts a transition that the state machine of an instance record
//! (Ostler's stored state of one machine) does not have. The planner reports such an attempt in a note. In production
//! it affects only that one record, but it is still a bug in the planner.

use super::Check;
use ostler_model::WorkloadId;
use ostler_planner::{Plan, Reason};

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
