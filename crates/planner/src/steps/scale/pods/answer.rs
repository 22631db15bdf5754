//! The answer carried out: drains taken back, new records, drains.

use super::problem::Question;
use super::rules;
use crate::draft::Draft;
use crate::memory::Replacing;
use crate::reason::Reason;
use crate::steps::scale::carry_out::{launch, remove};
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{LaunchCause, NodeId, Timestamp};
use ostler_packing::decision::Launch;
use ostler_packing::fleet::MachineIx;
use ostler_packing::pods::problem::Decision;

/// Cancels drains, then launches, then removes.
pub(super) fn carry_out(
    draft: &mut Draft<'_>,
    question: &Question<'_>,
    decision: &Decision,
    seen_at: Timestamp,
) {
    for serial in decision.stays.iter().filter_map(|&machine| question.serials[machine]) {
        if matches!(draft.instances[&serial].state().name(), StateName::DrainRequested | StateName::Draining)
        {
            draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
        }
    }
    for one in &decision.launches {
        launch(draft, one);
    }
    for removal in &decision.removals {
        if let Some(serial) = question.serials[removal.machine] {
            let runs = |draft: &Draft<'_>| draft.instances[&serial].state().name() == StateName::Running;
            let ran = runs(draft);
            remove(draft, serial, removal.cause, seen_at);
            if ran && !runs(draft) {
                rules::count_drain(draft, &question.problem, removal);
                let node = NodeId::new(&*question.problem.machines[removal.machine].name);
                draft.memory.kube.unneeded_since.remove(&node);
                draft.memory.kube.used.remove(&node);
            }
        }
    }
    for replacement in &decision.replacements {
        let node = |machine: &MachineIx| {
            let node = question.problem.machines[*machine].node?;
            Some(question.problem.cluster.nodes.get(node)?.id.clone())
        };
        let old: BTreeSet<NodeId> = replacement.old.iter().filter_map(node).collect();
        let mut new = BTreeSet::new();
        for &(pool, count) in &replacement.new {
            new.extend(launch(draft, &Launch { pool, count, cause: LaunchCause::Replacement }));
        }
        draft.memory.kube.replacing.push(Replacing { old, new, since: draft.snapshot.now });
    }
}
