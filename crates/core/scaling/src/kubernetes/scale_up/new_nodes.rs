//! Adds new machines to the simulation, for minimums and for pods that fit on no existing node.
//!
//! Pods with topology spread constraints, affinities, host ports or volumes go to [`constrained`]. The remaining
//! *simple* pods go to [`binpack`]. Both first try the offerings of the pods' [mix](crate::kubernetes::mix), which suit
//! the whole workload, and then any offering. [`spot`] repeats all of that if one spot market gets too many nodes.

use super::pending::PendingGroup;
use super::probe::Probes;
use super::{batches, constrained, existing_nodes, spot};
use crate::binpack::{self, Ask, Bits, Choice, Kind};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::Expander;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// Adds machines until each available offering has its minimum, as far as the limits allow.
pub(super) fn add_for_minimums(sim: &mut Simulation<'_>) {
    for (offering, option) in OfferingIx::enumerate(&sim.problem.offerings) {
        if option.unavailable {
            continue;
        }
        let missing = u64::from(option.min).saturating_sub(sim.size_of(offering));
        for _ in 0..missing.min(sim.supply.left(offering)) {
            sim.open(offering, LaunchCause::Min);
        }
    }
}

/// Adds machines for the groups, and places their pods. Pods that fit nowhere stay in their groups.
///
/// `search_time` limits the search for cheaper machines beyond the first packing. `None` asks only for a quick
/// estimate.
pub(in crate::kubernetes) fn open(
    sim: &mut Simulation<'_>,
    templates: &mut Probes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
    search_time: Option<Millis>,
) {
    let tuning = &sim.problem.tuning;
    // In a growing cluster, pods that arrive a few at a time should not each get the smallest machine.
    let is_growing = cause == LaunchCause::Demand && sim.problem.is_growing && tuning.expects_growth;
    // The mix ignores constraints between pods. The search in `constrained` respects them, but ignores future pods.
    let has_constraints = groups.iter().any(|group| group.left() > 0 && !sim.is_plain(group.spec));
    // A few pods in a stable cluster predict nothing about later pods, so they get the cheapest machines that hold
    // them.
    let has_few_pods = tuning.buys_exactly_for_few_pods
        && cause == LaunchCause::Demand
        && groups.iter().map(PendingGroup::left).sum::<u64>() <= binpack::EXACT_REQUESTS_MAX;

    if is_growing || !(has_constraints || has_few_pods) {
        for group in groups.iter_mut().filter(|group| group.among.is_none()) {
            if let Some(mix) = templates.mix(sim, group.spec) {
                group.among = Some(if is_growing { mix.large.clone() } else { mix.offerings.clone() });
            }
        }
    }

    spot::diversify(sim, templates, groups, |sim, templates, groups| {
        constrained::add_nodes(sim, templates, groups, cause, search_time);
        add_for_simple_pods(sim, templates, groups, cause, search_time);
    });
}

/// Bin-packs the simple pods onto their preferred offerings first, and then onto any. Clears the groups' preferred
/// offerings.
pub(super) fn add_for_simple_pods(
    sim: &mut Simulation<'_>,
    templates: &mut Probes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
    search_time: Option<Millis>,
) {
    if groups.iter().any(|group| group.among.is_some()) {
        let mut preferences: Vec<Option<Bits>> = Vec::with_capacity(groups.len());
        for group in groups.iter_mut() {
            preferences.push(group.among.take());
        }

        // The priority of a pool outranks a group's preference. So each priority is used up, first with preferred
        // offerings and then with the others, before the next one is tried.
        for tier in higher_priority_tiers(sim) {
            for (group, preferred) in groups.iter_mut().zip(&preferences) {
                let mut offerings = tier.clone();
                if let Some(preferred) = preferred {
                    offerings.intersect(preferred);
                }
                group.among = Some(offerings);
            }
            pack_simple_pods(sim, templates, groups, cause, search_time);

            for group in groups.iter_mut() {
                group.among = Some(tier.clone());
            }
            pack_simple_pods(sim, templates, groups, cause, search_time);
        }

        // The preferred offerings of the lowest priority, or of all pools if priorities do not apply.
        for (group, preferred) in groups.iter_mut().zip(preferences) {
            group.among = preferred;
        }
        pack_simple_pods(sim, templates, groups, cause, search_time);

        for group in groups.iter_mut() {
            group.among = None;
        }
    }
    pack_simple_pods(sim, templates, groups, cause, search_time);
}

/// The launchable offerings of each pool priority except the lowest, the highest first. Empty unless the expander is
/// `priority`.
fn higher_priority_tiers(sim: &Simulation<'_>) -> Vec<Bits> {
    if sim.problem.policy.expander != Expander::Priority {
        return Vec::new();
    }

    let mut by_priority: BTreeMap<i32, Bits> = BTreeMap::new();
    for offering in sim.problem.each_offering().filter(|&offering| sim.can_launch(offering)) {
        by_priority.entry(sim.problem.priority(offering)).or_default().set(offering);
    }
    by_priority.into_values().skip(1).rev().collect()
}

/// Fills the starting and new nodes with simple pods, and then bin-packs the rest onto machines that their groups
/// allow.
fn pack_simple_pods(
    sim: &mut Simulation<'_>,
    templates: &mut Probes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
    search_time: Option<Millis>,
) {
    let upcoming = existing_nodes::upcoming(sim);
    existing_nodes::place_simple(sim, groups, &upcoming);

    let mut merged_groups = existing_nodes::merge_simple(sim, groups);
    if merged_groups.is_empty() {
        return;
    }
    for merged in &mut merged_groups {
        let group = &groups[merged.members[0]];
        let matching = templates.suits(sim, group.spec).iter();
        merged.requests.kinds = matching.filter(|&offering| group.allows_offering(sim, offering)).collect();
    }

    let requests: Vec<_> = merged_groups.iter().map(|merged| merged.requests.clone()).collect();
    let types = kinds(sim, templates);
    let packing = binpack::pack(&Ask {
        groups: &requests,
        kinds: &types,
        supply: &sim.supply,
        choice: Choice::from(sim.problem.policy.expander),
        search: search_time,
    });
    batches::add_machines(sim, &packing.batches, &types, &merged_groups, groups, cause);
}

/// Describes every offering for [`binpack`], in the same order.
pub(in crate::kubernetes) fn kinds(sim: &Simulation<'_>, templates: &Probes) -> Vec<Kind> {
    let mut types = Vec::with_capacity(sim.problem.offerings.len());
    for (offering, option) in OfferingIx::enumerate(&sim.problem.offerings) {
        let is_blocked = option.unavailable || sim.supply.reached(offering).is_some();
        types.push(Kind {
            has: templates.free[offering].clone(),
            price: option.price.0,
            room: if is_blocked { 0 } else { sim.supply.left_in_offering(offering) },
            priority: option.pool.priority,
            is_last_resort: option.is_last_resort(),
            here: sim.size_of(offering),
        });
    }
    types
}
