//! The answer carried out: drains taken back, new records, drains.

use super::problem::Question;
use super::{bounces, rules, together};
use crate::draft::{Draft, Serial};
use crate::memory::ActiveChange;
use crate::reason::Reason;
use crate::steps::scale::carry_out::{launch, remove};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{EndCause, LaunchCause, NodeId, OfferingIx, Timestamp};
use ostler_scaling::decision::Launch;
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::kubernetes::problem::{Decision, Place};

/// This bounds what the store holds for a very large plan, to about a megabyte.
const SEATS_MAX: usize = 50_000;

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
    let mut launched: BTreeMap<OfferingIx, Vec<Serial>> = BTreeMap::new();
    for one in &decision.launches {
        launched.entry(one.offering).or_default().extend(launch(draft, one));
    }
    let record_at = |place: Place| match place {
        Place::Machine(machine) => question.serials[machine],
        Place::New(offering, nth) => launched.get(&offering)?.get(nth).copied(),
    };
    remember_seats(draft, decision, record_at);
    draft.behind_a_probe = together::behind_a_probe(draft, question, decision, record_at);

    let mut drained = Vec::new();
    for removal in &decision.removals {
        if let Some(serial) = question.serials[removal.machine] {
            let runs = |draft: &Draft<'_>| draft.instances[&serial].state().name() == StateName::Running;
            let ran = runs(draft);
            remove(draft, serial, removal.cause, seen_at);
            if ran && !runs(draft) {
                rules::count_drain(draft, &question.problem, removal);
                let machine = &question.problem.machines[removal.machine];
                if matches!(removal.cause, EndCause::Underused | EndCause::Consolidated) {
                    drained.push(removal.machine);
                }
                draft.memory.kube.nodes.update(&NodeId::new(&*machine.name), |node| node.unneeded = None);
            }
        }
    }
    bounces::remember(draft, &question.problem, decision, &drained);
    for replacement in &decision.replacements {
        let node = |machine: &MachineIx| {
            let node = question.problem.machines[*machine].node?;
            Some(question.problem.cluster.nodes.get(node)?.id.clone())
        };
        let old: BTreeSet<NodeId> = replacement.remove.iter().filter_map(node).collect();
        let mut new = BTreeSet::new();
        for &(offering, count) in &replacement.add {
            let serials = launch(draft, &Launch { offering, count, cause: LaunchCause::Replacement });
            new.extend(serials.iter().map(|serial| draft.instances[serial].id().clone()));
        }

        let changes = &mut draft.memory.kube.changes;
        match changes.iter_mut().find(|begun| begun.is_replacement() && old.is_subset(&begun.old)) {
            Some(begun) => begun.new.extend(new),
            None => changes.push(ActiveChange::begin(old, new, draft.snapshot.now)),
        }
    }

    let problem = &question.problem;
    let moves = decision
        .moved
        .iter()
        .map(|&(pod, to)| (&problem.cluster.pods[pod], problem.machines[to].name.clone()));
    super::changes::expect_moves(draft, moves);
}

/// The next plan starts from the places that this one has found for pods.
fn remember_seats(draft: &mut Draft<'_>, decision: &Decision, record_at: impl Fn(Place) -> Option<Serial>) {
    let record = |place: &Place| Some(draft.instances[&record_at(*place)?].id().clone());
    let seats = decision.seats.iter().filter_map(|(place, seats)| Some((record(place)?, seats.clone())));
    let mut left = SEATS_MAX;
    let has_room = |(_, seats): &(_, Vec<_>)| left.checked_sub(seats.len()).map(|rest| left = rest).is_some();
    draft.memory.kube.seats = seats.take_while(has_room).collect();
}
