//! New machines: for minimums, and for pods that fit on no existing one.

use super::pending::PendingGroup;
use super::probe::Probes;
use super::{constrained, existing_nodes, preferred, spot};
use crate::binpack::{self, Ask, Bits, Choice, Kind};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::Expander;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// Opens what the offerings lack of their minimums, as far as the bounds allow.
pub(super) fn minimums(sim: &mut Simulation<'_>) {
    for (offering, option) in OfferingIx::enumerate(&sim.problem.offerings) {
        if option.unavailable {
            continue;
        }
        let lacks = u64::from(option.min).saturating_sub(sim.size_of(offering));
        for _ in 0..lacks.min(sim.supply.left(offering)) {
            sim.open(offering, LaunchCause::Min);
        }
    }
}

/// Opens machines for these groups: of the offerings that a group names or that suit its mix, and then of any. What finds no
/// place stays pending.
pub(in crate::kubernetes) fn open(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    pending: &mut [PendingGroup],
    cause: LaunchCause,
    search: Option<Millis>,
) {
    // Pods that arrive a few at a time would each get the smallest machine.
    let is_growing =
        cause == LaunchCause::Demand && sim.problem.is_growing && sim.problem.tuning.expects_growth;
    // The mix knows nothing of constraints. A rehearsal does, but not of the pods that come later.
    let is_constrained = pending.iter().any(|group| group.left() > 0 && !sim.is_plain(group.spec));
    // A few pods in a quiet cluster say nothing of what comes next, so they get the cheapest machines that hold them.
    let are_few = sim.problem.tuning.buys_exactly_for_few_pods
        && cause == LaunchCause::Demand
        && pending.iter().map(PendingGroup::left).sum::<u64>() <= binpack::HANDFUL;
    let uses_mix = is_growing || !(is_constrained || are_few);
    for group in pending.iter_mut().filter(|group| uses_mix && group.among.is_none()) {
        group.among = probes
            .mix(sim, group.spec)
            .map(|mix| if is_growing { &mix.large } else { &mix.offerings })
            .cloned();
    }

    spot::spread(sim, probes, pending, |sim, probes, pending| {
        constrained::open(sim, probes, pending, cause, search);
        open_for_plain(sim, probes, pending, cause, search);
    });
}

/// The pools of one priority are used up before the next, also with sizes that do not suit the mix.
pub(super) fn open_for_plain(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    pending: &mut [PendingGroup],
    cause: LaunchCause,
    search: Option<Millis>,
) {
    if pending.iter().any(|group| group.among.is_some()) {
        let mixes: Vec<Option<Bits>> = pending.iter_mut().map(|group| group.among.take()).collect();
        for preferred in preferred_offerings(sim) {
            for (group, mix) in pending.iter_mut().zip(&mixes) {
                group.among.insert(preferred.clone()).intersect(mix.as_ref().unwrap_or(&preferred));
            }
            pack_plain(sim, probes, pending, cause, search);

            pending.iter_mut().for_each(|group| group.among = Some(preferred.clone()));
            pack_plain(sim, probes, pending, cause, search);
        }

        pending.iter_mut().zip(mixes).for_each(|(group, mix)| group.among = mix);
        pack_plain(sim, probes, pending, cause, search);
        pending.iter_mut().for_each(|group| group.among = None);
    }
    pack_plain(sim, probes, pending, cause, search);
}

/// The open offerings of each priority but the lowest, the highest first.
fn preferred_offerings(sim: &Simulation<'_>) -> Vec<Bits> {
    if sim.problem.policy.expander != Expander::Priority {
        return Vec::new();
    }

    let mut by_priority: BTreeMap<i32, Bits> = BTreeMap::new();
    for offering in sim.problem.each_offering().filter(|&offering| sim.can_launch(offering)) {
        by_priority.entry(sim.problem.priority(offering)).or_default().set(offering);
    }
    by_priority.into_values().skip(1).rev().collect()
}

/// Plain groups go to machines on their way first; new machines are packed with the rest together.
fn pack_plain(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    pending: &mut [PendingGroup],
    cause: LaunchCause,
    search: Option<Millis>,
) {
    let to_be = existing_nodes::to_be(sim);
    existing_nodes::place_plain(sim, pending, &to_be);
    let mut merged = existing_nodes::merge_plain(sim, pending);
    if merged.is_empty() {
        return;
    }
    for merge in &mut merged {
        let group = &pending[merge.members[0]];
        let suits = probes.suits(sim, group.spec).iter();
        merge.group.kinds = suits.filter(|&offering| group.may_launch(sim, offering)).collect();
    }
    let groups: Vec<_> = merged.iter().map(|merge| merge.group.clone()).collect();
    let kinds = kinds(sim, probes);
    let ask = Ask {
        groups: &groups,
        kinds: &kinds,
        supply: &sim.supply,
        choice: Choice::from(sim.problem.policy.expander),
        search,
    };
    let batches = binpack::pack(&ask).batches;
    preferred::open(sim, &batches, &kinds, &merged, pending, cause);
}

/// The offerings as kinds of machines, in their order.
pub(in crate::kubernetes) fn kinds(sim: &Simulation<'_>, probes: &Probes) -> Vec<Kind> {
    let kind = |(n, option): (OfferingIx, &crate::kubernetes::problem::OfferingOption)| Kind {
        has: probes.free[n].clone(),
        price: option.price.0,
        room: if option.unavailable || sim.supply.reached(n).is_some() {
            0
        } else {
            sim.supply.left_in_offering(n)
        },
        priority: option.pool.priority,
        is_last_resort: option.is_last_resort(),
        here: sim.size_of(n),
    };
    OfferingIx::enumerate(&sim.problem.offerings).map(kind).collect()
}
