//! Keeps the planner's memory of the cluster's identity up to date.
//!
//! A *session* identifies one life of the workload's control plane: Ray's session name, which changes when the head
//! restarts, or the UID of the `kube-system` namespace. The step remembers the session, where the cluster was reached,
//! and where its machines are. Later plans use these to tell a restart from a different cluster.
//!
//! A cluster is *disputed* while it may be a different one than the one in which Ostler's machines work.

use crate::draft::Draft;
use crate::evidence::cluster::ClusterMatch;
use crate::evidence::ownership;
use crate::memory::PolarsMemory;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use ostler_model::WorkloadState;

/// Accepts the observed session, and warns about the parts of the observation that could not be read. If the session
/// may be that of another cluster, only marks the cluster as disputed, and resets what the dispute invalidates.
pub(crate) fn sync_session(draft: &mut Draft<'_>, state: &WorkloadState, cluster_match: &ClusterMatch) {
    let was_disputed = draft.memory.identity.disputed;
    draft.memory.identity.disputed = matches!(cluster_match, ClusterMatch::Disputed(_));
    if let ClusterMatch::Disputed(dispute) = cluster_match {
        // If a user has copied Ostler's state store, the stored Polars request came from the scheduler of the original.
        if dispute.why == HoldReason::StoreCopied && !was_disputed {
            draft.memory.polars = PolarsMemory::default();
        }
        // Missing nodes cannot reappear in another cluster, so their timeouts start again after the dispute.
        draft.memory.missing_since.clear();
        return;
    }

    if draft.memory.session != state.session {
        begin_session(draft, state);
    }
    remember_cluster_location(draft, state);
    // New machines carry this short hash of the cluster's identity as proof of ownership.
    draft.memory.cluster_mark = ownership::cluster_mark(&draft.snapshot.policy, &draft.memory, Some(state));
    remember_sites(draft);

    for record in &state.skipped {
        let reason = Reason::Unreadable { record: record.clone() };
        draft.note(Subject::Record(record.clone()), Severity::Warning, reason);
    }
}

/// Switches the memory to the observed session.
fn begin_session(draft: &mut Draft<'_>, state: &WorkloadState) {
    let is_first_session = draft.memory.session.is_empty();
    if !is_first_session {
        let reason = Reason::SessionChanged { session: state.session.clone() };
        draft.log_event(Subject::Workload, Severity::Warning, reason);
        // Give the existing nodes their full time to register with the new control plane.
        draft.memory.missing_since.clear();
        // Records are numbered in order, so the newest serial number separates the machines of the two sessions.
        draft.memory.identity.last_serial_of_former_session = draft.memory.serial;
    }
    draft.memory.session = state.session.clone();
    draft.memory.identity.head = None;
}

/// Remembers from where Ostler reaches the cluster, and where its Ray head is.
fn remember_cluster_location(draft: &mut Draft<'_>, state: &WorkloadState) {
    let policy = &draft.snapshot.policy;
    // `ostler down` may run on another host than the daemon that is started after it.
    if policy.shutdown.is_some() {
        return;
    }

    let identity = &mut draft.memory.identity;
    // The observer is the host on which Ostler runs, and the endpoint through which it reaches the cluster.
    identity.observer.clone_from(&policy.ownership.observer);
    if state.head.is_some() {
        identity.head = state.head.clone();
    }
}

/// Remembers each pool's *site*, a description of where its provider looks for machines. Ostler refuses to start with a
/// configuration that looks elsewhere, and so would lose them. The site of a pool that has been removed from the
/// configuration is kept for as long as the pool has machines.
fn remember_sites(draft: &mut Draft<'_>) {
    let configured = &draft.snapshot.policy.ownership.sites;
    if draft.memory.sites == *configured {
        return;
    }

    let mut sites = core::mem::take(&mut draft.memory.sites);
    sites.retain(|pool, _| {
        draft.instances.values().any(|record| {
            record.state().cloud_id().is_some()
                && pool.names_offering_or_pool(record.offering(), &draft.pool_name(record.offering()).into())
        })
    });
    sites.extend(configured.clone());
    draft.memory.sites = sites;
}
