//! Finds the new machines that can replace a given set of old ones.
//!
//! 1. [`Finder::cheapest`] packs the old machines' pods tightly onto the remaining nodes, and runs the bin packing of
//!    scale-up for what is left over.
//! 2. [`Finder::first_failure`] simulates the drains as kube-scheduler would handle them, which packs less tightly.
//! 3. If that leaves a pod without a node, [`Finder::with_extra_machine`] adds a machine, and the caller checks again.
//!
//! An *offering* is one kind of machine that a pool can launch. A pod's [mix](crate::kubernetes::mix) is the set of
//! offerings that suit it together with the pods that will share its nodes. *Headroom* is room that is kept free for
//! future pods.

use crate::fleet::MachineIx;
use crate::kubernetes::launch_quote::QuoteInput;
use crate::kubernetes::mix::{Load, NodeSizes, needs_separate_hosts};
use crate::kubernetes::scale_down::candidates::Candidates;
use crate::kubernetes::scale_down::drain_simulator::{
    DrainError, DrainFailure, DrainSimulator, NeededRoom, PendingPods,
};
use crate::kubernetes::scale_down::headroom_tracker::is_worthwhile_after_restoring;
use crate::kubernetes::scale_down::topology_spread;
use crate::kubernetes::scale_up::new_nodes;
use crate::kubernetes::scale_up::pending::PendingGroup;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scheduler::predict::score::ScoreFn;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::Change;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, Price};

/// A [`SearchOptions::search_time`] that runs the bin packer's heuristics, but grants no time for a further search.
/// That is still more thorough than `None`, which runs only one greedy heuristic.
pub(super) const ZERO_SEARCH_TIME: Option<Millis> = Some(Millis(0));

/// A possible replacement, and the options with which it was found.
#[derive(Clone)]
pub(super) struct Replacement {
    pub(super) change: Change,
    pub(super) options: SearchOptions,
    /// Whether the new machines are exactly those that the bin packing chose. Only then can there be a quote for them,
    /// which reports their price with a lower bound.
    pub(super) is_from_search: bool,
}

impl Replacement {
    /// A replacement of the `old` machines to which new ones have yet to be added.
    pub(super) const fn without_launches(old: Vec<MachineIx>, options: SearchOptions) -> Self {
        Self { change: Change::new(old, Vec::new()), options, is_from_search: false }
    }
}

/// How the new machines of a replacement are chosen.
#[derive(Clone, Copy, Default)]
pub(super) struct SearchOptions {
    /// The lowest priority that the new machines' pools may have. `None` allows any.
    pub(super) min_priority: Option<i32>,
    /// Use only one offering. Machines of several types may hold the pods only if each pod lands on the right one,
    /// which the scheduler does not guarantee.
    pub(super) single_offering: bool,
    /// Which sizes of the offerings that suit the pods may be used.
    pub(super) sizes: NodeSizes,
    /// Assume that the old nodes are deleted, and so are no longer domains of topology spread constraints.
    pub(super) remove_old_nodes: bool,
    /// The old machines are removed first, and leave their room under the limits to the new ones.
    pub(super) drain_first: bool,
    /// Pending pods for which the new machines must also have room.
    pub(super) pending: Option<PendingPods>,
    /// How long the bin packing may try to improve its first solution. `None` asks for a quick estimate.
    pub(super) search_time: Option<Millis>,
}

impl SearchOptions {
    /// Options that allow no pool with a lower priority than any of the `old` machines has. With the `priority`
    /// expander, a preferred pool is never given up for another, however cheap that is.
    pub(super) fn keeping_priority(sim: &Simulation<'_>, old: &[MachineIx]) -> Self {
        let min_priority = old.iter().filter_map(|&machine| sim.input.machine_priority(machine)).max();
        Self { min_priority, ..Self::default() }
    }

    /// Whether a replacement may launch a machine of this offering.
    pub(super) fn allows(&self, sim: &Simulation<'_>, offering: OfferingIx) -> bool {
        // `None` compares as less than any `Some`, so without a `min_priority` every pool passes.
        sim.can_launch(offering) && Some(sim.input.priority(offering)) >= self.min_priority
    }
}

/// Searches for replacements, and checks them. Each search or check leaves the simulation as it found it.
pub(super) struct Finder<'m> {
    pub(super) drains: &'m mut DrainSimulator,
    /// What a new node of each offering would look like, and which pods it could run.
    pub(super) templates: &'m mut TemplateNodes,
}

impl Finder<'_> {
    /// Finds the cheapest machines for the pods and the headroom of `old` that do not fit on the remaining nodes.
    /// Returns `None` if nothing is left over, if no machines can hold it, or if `is_promising` rejects it before the
    /// search.
    pub(super) fn cheapest(
        &mut self,
        sim: &mut Simulation<'_>,
        old: &[MachineIx],
        options: SearchOptions,
        is_promising: impl Fn(&[NeededRoom]) -> bool,
    ) -> Option<Replacement> {
        self.search(sim, old, options, is_promising, |_, _| {})
    }

    /// Repeats the search that found the replacement, and captures what a quote needs to know about the new machines.
    pub(super) fn quote_input(
        &mut self,
        sim: &mut Simulation<'_>,
        replacement: &Replacement,
    ) -> Option<QuoteInput> {
        if !replacement.is_from_search {
            return None;
        }

        let mut quote_input = None;
        self.search(
            sim,
            &replacement.change.remove,
            replacement.options,
            |_| true,
            |sim, templates| quote_input = QuoteInput::from_new_machines(sim, templates),
        );
        quote_input
    }

    /// Implements [`Self::cheapest`]. `inspect` is called while the new machines are still in the simulation.
    fn search(
        &mut self,
        sim: &mut Simulation<'_>,
        old: &[MachineIx],
        options: SearchOptions,
        is_promising: impl Fn(&[NeededRoom]) -> bool,
        inspect: impl FnOnce(&mut Simulation<'_>, &mut TemplateNodes),
    ) -> Option<Replacement> {
        // The old nodes still count as topology domains if a zone must be kept, or if their pods cannot stay pending
        // until the nodes are deleted.
        let must_keep_domains = old.iter().any(|&machine| {
            topology_spread::has_zonal_spread(sim, machine)
                || !topology_spread::pods_may_wait_for_node_deletion(sim, machine)
        });
        let remove_nodes = options.remove_old_nodes || !must_keep_domains;
        let (trial, leftover) = self.drains.leftover_demand(sim, old, remove_nodes, options.pending)?;

        // The bin packing must not count the old machines as remaining. With `drain_first`, it gets their room under
        // the limits.
        let first_new = sim.new_machines.len();
        let previously_accepting: Vec<MachineIx> =
            old.iter().copied().filter(|&machine| sim.accepts_pods[machine]).collect();
        for &machine in old {
            sim.accepts_pods[machine] = false;
            if options.drain_first {
                sim.limits.release(sim.machine(machine).offering, 1);
            }
        }

        let is_placed =
            !leftover.is_empty() && is_promising(&leftover) && self.add_machines(sim, &leftover, options);
        let new_machines = sim.count_new_machines_from(first_new);
        inspect(sim, self.templates);

        // Undoing the trial restores the limits too, but not which machines accept pods.
        self.drains.undo(sim, trial);
        for machine in previously_accepting {
            sim.accepts_pods[machine] = true;
        }

        let change = Change::new(old.to_vec(), new_machines.into_iter().collect());
        (is_placed && !change.add.is_empty()).then_some(Replacement { change, options, is_from_search: true })
    }

    /// Simulates the drains of the old machines once with each scoring function, and returns the first failure. A
    /// replacement that is meant to save money also fails if it cannot pay for the headroom that its pods take.
    pub(super) fn first_failure(
        &mut self,
        sim: &mut Simulation<'_>,
        candidates: &Candidates<'_>,
        replacement: &Replacement,
        scores: impl IntoIterator<Item = ScoreFn>,
    ) -> Option<DrainFailure> {
        let mut change = replacement.change.clone();
        change.remove.sort_by_cached_key(|&machine| candidates.removal_order(sim, machine));

        // A replacement need not save money if it makes room for pending pods, or its machines must be removed anyway.
        let first = *change.remove.first()?;
        let must_save_money =
            replacement.options.pending.is_none() && candidates.machines[first].forced_removal.is_none();
        for score in scores {
            let displaced = match self.drains.dry_run(sim, &change, score) {
                Ok(displaced) => displaced,
                Err(failure) => return Some(failure),
            };
            let destinations = &mut self.drains.destinations;
            if must_save_money
                && !is_worthwhile_after_restoring(sim, self.templates, destinations, &change, &displaced)
            {
                return Some(DrainFailure { machine: first, error: DrainError::NoRoomForHeadroom });
            }
        }
        None
    }

    /// Adds one machine to the replacement, for the pod that found no node in a simulated drain. Returns `None` if the
    /// drain failed for another reason, or if no offering is suitable.
    ///
    /// The new machine is in the same topology domains as the drained one. Its hourly price is as close as possible to
    /// the lowest of these:
    ///
    /// - The price of the largest machine in the replacement.
    /// - The price of the cheapest node that has about the best size for the current load.
    /// - Half of `spare_saving`, if given, which is what the replacement saves beyond the required minimum.
    ///
    /// For example, with 0.80, 0.40 and a spare saving of 0.20, the machine closest to 0.10 is added.
    pub(super) fn with_extra_machine(
        &mut self,
        sim: &mut Simulation<'_>,
        replacement: &Replacement,
        failure: &DrainFailure,
        spare_saving: Option<Price>,
    ) -> Option<Replacement> {
        let pod = match failure.error {
            DrainError::Unschedulable { pod, .. } => pod,
            // A node is worth launching only to keep a topology domain if the old one has to be removed anyway.
            DrainError::CollapsesSpread { pod } if sim.machine(failure.machine).must_be_replaced() => pod,
            _ => return None,
        };
        let spec = sim.input.cluster.pods[pod as usize].spec;
        let old = failure.machine;

        let offerings = &sim.input.offerings;
        let price = |offering: OfferingIx| offerings[offering].price.0;
        let planned = &replacement.change.add;

        // The extra machine must be able to take the pod, in the old machine's zone and within the limits.
        let old_topology = self.templates.topology_class[sim.machine(old).offering?];
        let mix_offerings =
            self.templates.mix(sim, spec).map(|mix| mix.offerings_for(replacement.options.sizes).clone());
        let can_hold_pod = self.templates.fitting_offerings(sim, spec);
        let peak_node_price =
            self.templates.mix(sim, spec).and_then(|mix| mix.near_best_size.iter().map(price).min());
        let is_suitable = |&offering: &OfferingIx| {
            mix_offerings.as_ref().is_none_or(|mix| mix.contains(offering))
                && self.templates.topology_class[offering] == old_topology
                && replacement.options.allows(sim, offering)
                && !offerings[offering].price.is_zero()
                && sim.limits.allows(planned.iter().copied().chain([(offering, 1)]))
        };

        // The price serves as the measure of a machine's size.
        let highest_planned_price = planned.iter().map(|&(offering, _)| price(offering)).max().unwrap_or(0);
        let affordable_price = spare_saving.map_or(u64::MAX, |saving| saving.0) / 2;
        let ideal_price =
            highest_planned_price.min(peak_node_price.unwrap_or(u64::MAX)).min(affordable_price);

        // For a replacement on spot, two things matter more than the size: staying on spot, and keeping each spot
        // market (one instance type in one zone) within its share of the pool. `has_limit` holds for the offerings
        // in such markets.
        let markets = replacement.change.markets_after(sim);
        let is_on_spot = planned.iter().any(|&(offering, _)| markets.has_limit(offering));
        let extra = can_hold_pod.iter().filter(is_suitable).min_by_key(|&offering| {
            let overfills_market = markets.machines_allowed(offering, markets.share(offering)) == 0;
            let leaves_spot = is_on_spot && !markets.has_limit(offering);
            (leaves_spot, is_on_spot && overfills_market, price(offering).abs_diff(ideal_price))
        })?;

        let mut counts: BTreeMap<OfferingIx, u64> = planned.iter().copied().collect();
        *counts.entry(extra).or_default() += 1;
        let change = Change::new(replacement.change.remove.clone(), counts.into_iter().collect());
        Some(Replacement { change, options: replacement.options, is_from_search: false })
    }

    /// Adds machines for the demand to the simulation, as scale-up does for pending pods. Returns whether all of it
    /// fits.
    fn add_machines(
        &mut self,
        sim: &mut Simulation<'_>,
        demand: &[NeededRoom],
        options: SearchOptions,
    ) -> bool {
        let mut groups: Vec<PendingGroup> = demand
            .chunk_by(|a, b| a == b)
            .map(|equal| {
                PendingGroup::from_count(equal[0].spec, equal.len() as u64)
                    .with_required_pool(equal[0].required_pool)
            })
            .collect();

        // Offerings are ruled out by capping their launch limit at zero, which the caller reverts.
        for offering in sim.input.offering_indices() {
            if Some(sim.input.priority(offering)) < options.min_priority {
                sim.limits.cap(offering, 0);
            }
        }
        self.restrict_to_mix_offerings(sim, &mut groups, options.sizes);
        if options.single_offering {
            let chosen = self.cheapest_single_offering(sim, &groups);
            for offering in sim.input.offering_indices().filter(|&offering| Some(offering) != chosen) {
                sim.limits.cap(offering, 0);
            }
        }

        new_nodes::add_for_pods(
            sim,
            self.templates,
            &mut groups,
            LaunchCause::Replacement,
            options.search_time,
        );
        groups.iter().all(|group| group.unplaced_count() == 0)
    }

    /// Makes each group of pods use the offerings of its [mix](crate::kubernetes::mix) that have the given sizes.
    fn restrict_to_mix_offerings(
        &mut self,
        sim: &mut Simulation<'_>,
        groups: &mut [PendingGroup],
        sizes: NodeSizes,
    ) {
        for group in groups.iter_mut() {
            group.preferred_offerings =
                self.templates.mix(sim, group.spec).map(|mix| mix.offerings_for(sizes).clone());
        }

        // Pods that need a host each have no mix. But if they are in the minority, their nodes fill up with the other
        // pods. So they use the mix of the largest group, with smaller sizes allowed too.
        let (with_mix, without_mix): (Vec<_>, Vec<_>) =
            groups.iter_mut().partition(|group| group.preferred_offerings.is_some());
        let count_pods =
            |groups: &[&mut PendingGroup]| groups.iter().map(|group| group.unplaced_count()).sum::<u64>();
        if count_pods(&with_mix) <= count_pods(&without_mix) {
            return;
        }
        let Some(largest) = with_mix.iter().max_by_key(|group| group.unplaced_count()) else { return };
        let Some(mix) = self.templates.mix(sim, largest.spec) else { return };

        // Allow every size up to the largest that the mix may use. The price serves as the measure of the size.
        let price = |offering: OfferingIx| sim.input.offerings[offering].price;
        let highest_price = mix.offerings_for(sizes).iter().map(price).max();
        for group in without_mix {
            if sim.cluster.spec(group.spec).is_some_and(needs_separate_hosts) {
                let offerings =
                    mix.all_sizes.iter().filter(|&offering| Some(price(offering)) <= highest_price);
                group.preferred_offerings = Some(offerings.collect());
            }
        }
    }

    /// The offering whose machines alone hold all groups at the lowest price, estimated from their total requests.
    /// Among equal prices, fewer machines win.
    fn cheapest_single_offering(
        &mut self,
        sim: &mut Simulation<'_>,
        groups: &[PendingGroup],
    ) -> Option<OfferingIx> {
        let preferred: Vec<_> =
            groups.iter().map(|group| self.templates.preferred_offerings(sim, group.spec)).collect();
        let requests =
            groups.iter().map(|group| (sim.cluster.request(group.spec), u128::from(group.unplaced_count())));
        let load = Load::from_requests(requests.clone());

        let mut cheapest = None;
        for offering in sim.input.offering_indices() {
            let offering_info = &sim.input.offerings[offering];
            let free = &self.templates.free[offering];
            let machine_count = load.whole_nodes(free);
            let fits = |request: &[i64]| request.iter().zip(free).all(|(amount, free)| amount <= free);
            let is_suitable = machine_count <= sim.limits.remaining(offering).into()
                && !(offering_info.is_last_resort() || offering_info.unavailable)
                && preferred.iter().all(|offerings| offerings.contains(offering))
                && requests.clone().all(|(request, _)| fits(request));
            if !is_suitable {
                continue;
            }

            let total_price = machine_count * u128::from(offering_info.price.0);
            let rank = (total_price, machine_count, offering);
            if cheapest.is_none_or(|lowest| rank < lowest) {
                cheapest = Some(rank);
            }
        }
        cheapest.map(|(.., offering)| offering)
    }
}
