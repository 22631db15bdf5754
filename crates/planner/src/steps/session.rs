//! Notices that the control plane was replaced, and reports what could not be understood.

use crate::draft::Draft;
use crate::ownership;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use ostler_model::WorkloadState;

/// Reports a new control plane, and records that could not be understood.
pub(crate) fn session(draft: &mut Draft<'_>, state: &WorkloadState) {
    if draft.memory.session != state.session {
        if !draft.memory.session.is_empty() {
            let reason = Reason::SessionChanged { session: state.session.clone() };
            draft.announce(Subject::Workload, Severity::Warning, reason);
            // Its nodes have yet to register with the new control plane.
            draft.memory.missing_since.clear();
        }
        draft.memory.session = state.session.clone();
    }
    draft.memory.mark = ownership::mark(&draft.snapshot.policy, &draft.memory, Some(state));
    for record in &state.skipped {
        let reason = Reason::Unreadable { record: record.clone() };
        draft.note(Subject::Record(record.clone()), Severity::Warning, reason);
    }
}
