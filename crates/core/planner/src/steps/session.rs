//! Notices that the control plane was replaced, and reports what could not be understood.

use crate::draft::Draft;
use crate::evidence::cluster::View;
use crate::evidence::ownership;
use crate::memory::PolarsMemory;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use ostler_model::WorkloadState;

/// Follows the workload to a new control plane, unless that may be another cluster's. Reports records that could not be
/// understood.
pub(crate) fn session(draft: &mut Draft<'_>, state: &WorkloadState, view: &View) {
    let was_disputed =
        core::mem::replace(&mut draft.memory.identity.disputed, matches!(view, View::Disputed(_)));
    if let View::Disputed(dispute) = view {
        if dispute.why == HoldReason::StoreCopied && !was_disputed {
            draft.memory.polars = PolarsMemory::default();
        }
        // The nodes have had no chance to be listed.
        draft.memory.missing_since.clear();
        return;
    }
    if draft.memory.session != state.session {
        if !draft.memory.session.is_empty() {
            let reason = Reason::SessionChanged { session: state.session.clone() };
            draft.announce(Subject::Workload, Severity::Warning, reason);
            // Its nodes have yet to register with the new control plane.
            draft.memory.missing_since.clear();
            draft.memory.identity.session_since = draft.memory.serial;
        }
        draft.memory.session = state.session.clone();
        draft.memory.identity.head = None;
    }
    remember_whereabouts(draft, state);
    draft.memory.mark = ownership::mark(&draft.snapshot.policy, &draft.memory, Some(state));
    remember_sites(draft);
    for record in &state.skipped {
        let reason = Reason::Unreadable { record: record.clone() };
        draft.note(Subject::Record(record.clone()), Severity::Warning, reason);
    }
}

/// `ostler down` may run on another host than the Ostler that comes after it.
fn remember_whereabouts(draft: &mut Draft<'_>, state: &WorkloadState) {
    let (policy, identity) = (&draft.snapshot.policy, &mut draft.memory.identity);
    if policy.shutdown.is_none() {
        identity.vantage.clone_from(&policy.ownership.vantage);
        identity.head = state.head.clone().or(identity.head.take());
    }
}

/// The site of an offering that has left the configuration is kept for as long as the offering has machines.
fn remember_sites(draft: &mut Draft<'_>) {
    let configured = &draft.snapshot.policy.ownership.sites;
    if draft.memory.sites == *configured {
        return;
    }

    let mut sites = core::mem::take(&mut draft.memory.sites);
    let with_machines = draft.instances.values().filter(|one| one.state().cloud().is_some());
    sites.retain(|name, _| {
        with_machines
            .clone()
            .any(|one| name.is_either(one.offering(), &draft.pool_name(one.offering()).into()))
    });
    sites.extend(configured.clone());
    draft.memory.sites = sites;
}
