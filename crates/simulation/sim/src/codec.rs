//! Records and memory as the store keeps them, in the format of `ostler_wire`.

use ostler_lifecycle::Instance;
use ostler_model::WorkloadId;
use ostler_planner::{Memory, Plan};
use ostler_store::{Commit, Records, Term};
use ostler_wire::{memory_to_text, record_to_text, restore};

/// A plan as one commit. The journal is left out: nothing in the loop reads it.
pub(crate) fn commit(workload: WorkloadId, plan: &Plan, expected_version: u64, term: Term) -> Commit {
    let upsert = |i: &Instance| (i.id().clone(), record_to_text(i));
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

/// All records and the memory, as the daemon reads them. A store without memory gives one with this seed.
///
/// # Errors
/// Why one of them cannot be read. The daemon would skip it, but here it is a bug.
pub(crate) fn records(records: &Records, seed: u64) -> Result<(Vec<Instance>, Memory), String> {
    let restored = restore(&records.instances, records.memory.as_deref(), seed);
    match restored.unreadable.first() {
        Some((_, error)) => Err(error.to_string()),
        None => Ok((restored.instances, restored.memory)),
    }
}
