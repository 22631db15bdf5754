//! The invariant `machines_are_ours`: a machine gets an instance record (Ostler's stored state of a machine that it
//! manages) only with proof that it belongs to this cluster. See `docs/internals/adr/0014-proof-of-ownership.md`.
//!
//! Ostler terminates only machines that have a record, and a stored record later counts as proof. So the proof has to
//! be checked when the machine first gets its record.

use crate::replay::{MachineKey, ReplayedPlan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, ClusterMark, InstanceId, NodeStatus};

/// Reports machines of shared providers that the plan assigns to a record without proof of ownership. A provider is
/// shared if it may also list machines of other clusters with the same tags.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let ownership = &replay.snapshot.policy.ownership;
    if ownership.shared_providers.is_empty() {
        return Vec::new();
    }

    let already_recorded: BTreeSet<_> =
        replay.before.values().filter_map(|record| machine_key(record)).collect();
    let mut newly_recorded = BTreeMap::new();
    for record in &replay.plan.changed {
        if let Some(key) = machine_key(record)
            && !already_recorded.contains(&key)
        {
            newly_recorded.insert(key, record);
        }
    }

    let mut violations = Vec::new();
    for (provider, listing) in &replay.snapshot.listings {
        for machine in listing.result.iter().flatten() {
            if ownership.needs_proof(provider, machine)
                && let Some(record) = newly_recorded.get(&(&machine.id, &machine.offering))
                && !has_proof(replay, machine)
            {
                violations.push(format!(
                    "{} would take machine {}, which may be another cluster's",
                    record.id(),
                    machine.id
                ));
            }
        }
    }
    violations
}

/// The provider's id of the record's machine, and its offering (kind of machine). `None` if there is no machine.
fn machine_key(record: &Instance) -> Option<MachineKey<'_>> {
    Some((record.state().cloud_id()?, record.offering()))
}

/// Whether the machine has a name from this cluster, was claimed with `ostler adopt`, or has joined this cluster.
fn has_proof(replay: &ReplayedPlan<'_>, machine: &CloudInstance) -> bool {
    machine.launched_for.as_ref().is_some_and(|(name, _)| is_own_name(replay, name))
        || replay.snapshot.memory.overrides.adopted.contains(&machine.id)
        || has_joined(replay, machine)
}

/// Whether a live node of a Ray or Kubernetes cluster reports that it runs on the machine.
fn has_joined(replay: &ReplayedPlan<'_>, machine: &CloudInstance) -> bool {
    let mut live_nodes = replay.nodes.values().filter(|node| node.status != NodeStatus::Dead);
    replay.snapshot.policy.polars().is_none()
        && live_nodes.any(|node| node.cloud.as_ref() == Some(&machine.id))
}

/// Whether the name in a machine's tags belongs to this cluster. Names look like `i-SEED-SERIAL-MARK`, and any of the
/// following suffices:
///
/// - `SEED` is the random number that identifies this Ostler's state store.
/// - `MARK` is the hash of this cluster's identity.
/// - The Polars scheduler's latest request names the worker.
/// - An existing record has the name.
pub(super) fn is_own_name(replay: &ReplayedPlan<'_>, name: &InstanceId) -> bool {
    let planner_state = &replay.snapshot.memory;
    // The session identifies the cluster: Ray's session name, or the UID of `kube-system`. Prefer the observed session
    // to the stored one. A workload without sessions has its mark in the policy instead.
    let session = replay.state.map_or(&planner_state.session, |state| &state.session);
    let session_mark = if session.is_empty() { None } else { Some(ClusterMark::from_identity(session)) };
    let mark = replay.snapshot.policy.ownership.mark.or(session_mark);
    let request = planner_state.polars.target.as_ref().map(|target| &target.request);

    name.as_str().starts_with(&format!("i-{:08x}-", planner_state.seed as u32))
        || mark.is_some_and(|mark| name.as_str().ends_with(&format!("-{mark}")))
        || request.is_some_and(|request| request.keep.contains(name) || request.delete.contains(name))
        || replay.before.values().any(|record| record.name() == name)
}
