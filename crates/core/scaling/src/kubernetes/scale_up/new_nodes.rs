//! Adds new machines to the simulation, for minimums and for pods that fit on no existing node.
//!
//! Pods with topology spread constraints, affinities, host ports or volumes go to [`constrained`]. The remaining
//! *simple* pods go to [`binpack`]. Both first try the pods' preferred offerings (kinds of machine), if they have any,
//! and then all offerings. [`spot`] repeats all of that if one instance type in one zone gets too many spot nodes.
//!
//! The preferred offerings come from a pod's [mix](crate::kubernetes::mix). Other pods of the cluster will later share
//! the new nodes, so the mix names the instance types on which all of those pods together would cost the least.

use super::pending::PendingGroup;
use super::template_nodes::TemplateNodes;
use super::{batches, constrained, existing_nodes, spot};
use crate::binpack::{self, BitSet, MachineType, Objective, PackingInput};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::Expander;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// Adds machines until each available offering has its minimum, as far as the limits allow.
pub(super) fn add_for_minimums(sim: &mut Simulation<'_>) {
    for (offering, offering_info) in OfferingIx::enumerate(sim.input.offerings.iter()) {
        if offering_info.unavailable {
            continue;
        }
        let missing = u64::from(offering_info.min).saturating_sub(sim.machine_count(offering));
        for _ in 0..missing.min(sim.limits.remaining(offering)) {
            sim.add_machine(offering, LaunchCause::Min);
        }
    }
}

/// Adds machines for the groups, and places their pods. Pods that fit nowhere stay in their groups. The groups'
/// preferred offerings are tried first, and are cleared afterwards.
///
/// `search_time` limits the search for cheaper machines beyond the first packing. `None` asks only for a quick
/// estimate.
pub(in crate::kubernetes) fn add_for_pods(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
    search_time: Option<Millis>,
) {
    prefer_offerings_for_future_pods(sim, templates, groups, cause);
    spot::diversify(sim, templates, groups, |sim, templates, groups| {
        constrained::add_nodes(sim, templates, groups, cause, search_time);
        add_for_simple_pods(sim, templates, groups, cause, search_time);
    });
}

/// Gives each group without preferred offerings those of its mix, where future pods are likely to fill the new nodes.
///
/// Larger nodes lose less room to DaemonSets, but more of the last one stays empty, so a mix has a best node size. If
/// that is 16 CPUs, a growing cluster gets nodes of about 16 CPUs, and any other gets nodes of up to 16.
fn prefer_offerings_for_future_pods(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
) {
    // If pending pods have needed a new machine recently, more are likely to follow. Pods that arrive a few at a time
    // should then not each get the smallest machine.
    let tuning = &sim.input.tuning;
    let expects_more_pods = cause == LaunchCause::Demand && sim.input.is_growing && tuning.expects_growth;

    // Otherwise no group gets a preference in two cases. A mix does not model constraints between pods, and a few pods
    // predict nothing about later ones.
    let has_constraints =
        groups.iter().any(|group| group.unplaced_count() > 0 && !sim.has_simple_constraints(group.spec));
    let has_few_pods = tuning.launches_exact_fit_for_few_pods
        && cause == LaunchCause::Demand
        && groups.iter().map(PendingGroup::unplaced_count).sum::<u64>() <= binpack::EXACT_REQUESTS_MAX;
    if !expects_more_pods && (has_constraints || has_few_pods) {
        return;
    }

    for group in groups.iter_mut().filter(|group| group.preferred_offerings.is_none()) {
        let Some(mix) = templates.mix(sim, group.spec) else { continue };
        let up_to_best_size = &mix.peak_sizes;
        let preferred = if expects_more_pods { &mix.near_best_size } else { up_to_best_size };
        group.preferred_offerings = Some(preferred.clone());
    }
}

/// Bin-packs the simple pods onto their preferred offerings first, and then onto any. Clears the groups' preferred
/// offerings.
pub(super) fn add_for_simple_pods(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
    search_time: Option<Millis>,
) {
    if groups.iter().any(|group| group.preferred_offerings.is_some()) {
        let mut preferences: Vec<Option<BitSet>> = Vec::with_capacity(groups.len());
        for group in groups.iter_mut() {
            preferences.push(group.preferred_offerings.take());
        }

        // The priority of a pool outranks a group's preference. So each priority is used up, first with preferred
        // offerings and then with the others, before the next one is tried.
        for tier in higher_priority_tiers(sim) {
            for (group, preferred) in groups.iter_mut().zip(&preferences) {
                let mut offerings = tier.clone();
                if let Some(preferred) = preferred {
                    offerings.intersect(preferred);
                }
                group.preferred_offerings = Some(offerings);
            }
            pack_simple_pods(sim, templates, groups, cause, search_time);

            for group in groups.iter_mut() {
                group.preferred_offerings = Some(tier.clone());
            }
            pack_simple_pods(sim, templates, groups, cause, search_time);
        }

        // The preferred offerings of the lowest priority, or of all pools if priorities do not apply.
        for (group, preferred) in groups.iter_mut().zip(preferences) {
            group.preferred_offerings = preferred;
        }
        pack_simple_pods(sim, templates, groups, cause, search_time);

        for group in groups.iter_mut() {
            group.preferred_offerings = None;
        }
    }

    // Finally, allow any offering.
    pack_simple_pods(sim, templates, groups, cause, search_time);
}

/// The launchable offerings of each pool priority except the lowest, the highest first. Empty unless the expander is
/// `priority`.
fn higher_priority_tiers(sim: &Simulation<'_>) -> Vec<BitSet> {
    if sim.input.policy.expander != Expander::Priority {
        return Vec::new();
    }

    let mut by_priority: BTreeMap<i32, BitSet> = BTreeMap::new();
    for offering in sim.input.offering_indices().filter(|&offering| sim.can_launch(offering)) {
        by_priority.entry(sim.input.priority(offering)).or_default().insert(offering);
    }
    // The map is in ascending order, so its first entry is the lowest priority.
    by_priority.into_values().skip(1).rev().collect()
}

/// Fills the starting and new nodes with simple pods, and then bin-packs the rest onto machines that their groups
/// allow.
fn pack_simple_pods(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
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
        let matching = templates.matching_offerings(sim, group.spec).iter();
        merged.requests.allowed_types =
            matching.filter(|&offering| group.allows_offering(sim, offering)).collect();
    }

    let requests: Vec<_> = merged_groups.iter().map(|merged| merged.requests.clone()).collect();
    let types = machine_types(sim, templates);
    let packing = binpack::pack(&PackingInput {
        groups: &requests,
        machine_types: &types,
        limits: &sim.limits,
        objective: Objective::from(sim.input.policy.expander),
        search_time,
    });
    batches::add_machines(sim, &packing.batches, &types, &merged_groups, groups, cause);
}

/// Describes every offering for [`binpack`], in the same order.
pub(in crate::kubernetes) fn machine_types(
    sim: &Simulation<'_>,
    templates: &TemplateNodes,
) -> Vec<MachineType> {
    let mut types = Vec::with_capacity(sim.input.offerings.len());
    for (offering, offering_info) in OfferingIx::enumerate(sim.input.offerings.iter()) {
        // A weighted limit caps a sum, such as CPUs or the hourly price.
        let is_blocked = offering_info.unavailable || sim.limits.reached_weighted_limit(offering).is_some();
        types.push(MachineType {
            capacity: templates.free[offering].clone(),
            price: offering_info.price.0,
            max_new: if is_blocked { 0 } else { sim.limits.remaining_in_offering(offering) },
            priority: offering_info.pool.priority,
            is_last_resort: offering_info.is_last_resort(),
            existing: sim.machine_count(offering),
        });
    }
    types
}
