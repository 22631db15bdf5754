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
    remember_sites(draft);
    for record in &state.skipped {
        let reason = Reason::Unreadable { record: record.clone() };
        draft.note(Subject::Record(record.clone()), Severity::Warning, reason);
    }
}

/// The site of a pool that has left the configuration is kept for as long as the pool has machines.
fn remember_sites(draft: &mut Draft<'_>) {
    let configured = &draft.snapshot.policy.ownership.sites;
    if draft.memory.sites == *configured {
        return;
    }
    let records = &draft.instances;
    draft
        .memory
        .sites
        .retain(|pool, _| records.values().any(|one| one.pool() == pool && one.state().cloud().is_some()));
    draft.memory.sites.extend(configured.clone());
}
