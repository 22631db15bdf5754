//! Encodes plans for Ostler's state store, and decodes what the store holds: one instance record for each machine that
//! Ostler tracks, and the planner's state between plans ([`Memory`]). The format is the daemon's, from `ostler_wire`.

use ostler_lifecycle::Instance;
use ostler_model::WorkloadId;
use ostler_planner::{Memory, Plan};
use ostler_store::{Commit, Records, Term};
use ostler_wire::{memory_to_text, record_to_text, restore};

/// Encodes a plan as one commit. The store accepts the commit only if the workload's records are still at
/// `expected_version`, and the fencing token `term` is current. The event journal is left out, because nothing in a
/// simulation reads it.
pub(crate) fn encode_commit(workload: WorkloadId, plan: &Plan, expected_version: u64, term: Term) -> Commit {
    let upsert = |record: &Instance| (record.id().clone(), record_to_text(record));
    Commit {
        workload,
        expected_version,
        term,
        upserts: plan.changed.iter().map(upsert).collect(),
        deletes: plan.forgotten.clone(),
        memory: plan.memory.as_ref().map(memory_to_text),
        journal: Vec::new(),
    }
}

/// Decodes the instance records and the planner state. If the store has no planner state, a new one is created, whose
/// instance ids are derived from `seed`.
///
/// # Errors
/// A record is unreadable. The daemon would skip that record, but in a simulation it indicates a bug.
pub(crate) fn decode_records(records: &Records, seed: u64) -> Result<(Vec<Instance>, Memory), String> {
    let restored = restore(&records.instances, records.memory.as_deref(), seed);
    match restored.unreadable.first() {
        Some((_, error)) => Err(error.to_string()),
        None => Ok((restored.instances, restored.memory)),
    }
}
