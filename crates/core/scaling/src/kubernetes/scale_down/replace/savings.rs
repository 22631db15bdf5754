//! Finds the replacement that saves the most money.
//!
//! 1. Like Karpenter's multi-node consolidation, try the least efficient machines together: the first two, the first
//!    four, and so on. Also try each machine alone. A quick estimate gives the new machines for each set.
//! 2. Choose the set that saves the most, if it saves enough and the scheduler would find a node for every pod.
//! 3. Let the machines of that set wait until they have been unneeded for long enough.
//! 4. Run the full search for the machines whose wait is over, and launch the first [step](super::steps) of the result.
//!
//! Steps 1 and 2 are the search. A plan that has the [findings](crate::kubernetes::findings) of one starts from the set
//! that it chose, and repeats step 2 for that set alone once a wait is over.
//!
//! A machine is *wasteful* if its pods could run for at least `min_saving` less than its price. It has
//! [*overspent*](super::payback) if its waste has added up to the cost of moving its pods. An *offering* is one kind of
//! machine that a pool can launch.

use super::finder::{Replacement, SearchOptions};
use super::waits::Shares;
use super::{BATCH_SIZE_MAX, ReplacementSearch, SINGLE_MACHINES_MAX};
use crate::fleet::MachineIx;
use crate::kubernetes::launch_quote;
use crate::kubernetes::mix::NodeSizes;
use crate::kubernetes::scale_down::drain_simulator::{DrainFailure, NeededRoom};
use crate::kubernetes::scale_down::keep;
use crate::kubernetes::scale_down::proposal::Proposal;
use crate::kubernetes::scale_down::topology_spread;
use crate::kubernetes::scheduler::predict::score::{self, ScoreFn};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{Millis, Price};

/// For how many of the most promising replacements the drains are simulated pod by pod.
const FINALISTS_MAX: usize = 20;

impl ReplacementSearch<'_, '_> {
    /// Returns the replacement that saves the most, once its machines have been unneeded for long enough. Adds the
    /// waits to `proposals`. `machines` must be in the order of removal.
    pub(super) fn find_cheaper_replacement(
        &mut self,
        mut machines: Vec<MachineIx>,
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        // A machine is in move backoff if the last move of its pods saved nothing.
        machines
            .retain(|&machine| self.is_replaceable(machine) && !self.sim.machine(machine).in_move_backoff);

        // Choose the set of machines from quick estimates, and find those whose wait is over.
        let estimate = if self.sim.input.findings.is_some() {
            self.resume_chosen_replacement(&machines, proposals)?
        } else {
            self.search_all_machines(&machines, proposals)?
        };
        let ready = self.propose_waits(&self.shares_in(&estimate.change), proposals);

        // If the waits of all its machines are over, the estimate competes with the result of the full search.
        let search_time = Some(launch_quote::search_time(self.sim.input));
        let mut replacements = Vec::from_iter(self.cheaper_machines_for(&ready, search_time));
        if ready == estimate.change.remove {
            replacements.push(estimate);
        }
        let best = self.best_feasible(replacements)?;
        let target = self.without_like_for_like_swaps(best);
        let turns = self.next_turns(&target.change.remove);
        Some(self.first_step_or_all(target, &turns))
    }

    /// The best replacement for any of the machines.
    fn search_all_machines(
        &mut self,
        machines: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        let wasteful: Vec<MachineIx> =
            machines.iter().copied().filter(|&machine| self.is_wasteful(machine)).collect();
        self.replace_skew_limiting_machines(&wasteful, machines)
            .or_else(|| self.replace_wasteful_machines(&wasteful, machines, proposals))
    }

    /// The replacement for those of the machines that the last search has chosen, if it is still feasible and one of
    /// them is ready. Until then, only adds their waits to `proposals`, which needs no simulation.
    fn resume_chosen_replacement(
        &mut self,
        machines: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        // Without any finding, as after a restart, only the stored timers show what was chosen.
        if machines.iter().all(|&machine| self.sim.finding(machine).is_none()) {
            return self.feasible_replacement_for(&self.waiting_among(machines));
        }

        let shares: Shares = machines
            .iter()
            .filter_map(|&machine| Some((machine, self.sim.finding(machine)?.replacement?)))
            .collect();
        let mut waits = Vec::new();
        if self.propose_waits(&shares, &mut waits).is_empty() {
            proposals.append(&mut waits);
            return None;
        }

        let chosen: Vec<MachineIx> = shares.into_iter().map(|(machine, _)| machine).collect();
        self.feasible_replacement_for(&chosen)
    }

    /// Those of the machines that were chosen for a change earlier, and still have time on their unneeded timers.
    fn waiting_among(&self, machines: &[MachineIx]) -> Vec<MachineIx> {
        machines.iter().copied().filter(|&machine| self.candidates.machines[machine].is_waiting).collect()
    }

    /// A quick estimate of the new machines for exactly these old ones, if it is feasible and saves enough.
    fn feasible_replacement_for(&mut self, old: &[MachineIx]) -> Option<Replacement> {
        let estimate = self.cheaper_machines_for(old, None)?;
        self.make_feasible(estimate, None)
    }

    /// Keeps each old machine that would be replaced by one of its own offering, unless the other pods need the room on
    /// that new machine. For example, replacing `[large, large]` by `[large, small]` becomes `[large]` by `[small]`.
    fn without_like_for_like_swaps(&mut self, mut replacement: Replacement) -> Replacement {
        for machine in replacement.change.remove.clone().into_iter().rev() {
            let offering = self.sim.machine(machine).offering;
            let Some(index) = replacement.change.add.iter().position(|&(new, _)| Some(new) == offering)
            else {
                continue;
            };

            let mut smaller = Replacement { is_from_search: false, ..replacement.clone() };
            smaller.change.remove.retain(|&other| other != machine);
            smaller.change.add[index].1 -= 1;
            smaller.change.add.retain(|&(_, count)| count > 0);
            if !smaller.change.add.is_empty() && self.first_failure_with_any_scoring(&smaller).is_none() {
                replacement = smaller;
            }
        }
        replacement
    }

    /// Replaces the full hosts among `all` that keep the pods of the `wasteful` machines from being packed. If replicas
    /// spread over hosts with a `maxSkew` of 1, one full host without a replica limits every other host to one.
    ///
    /// Includes only as many wasteful machines as it takes to save enough, since later plans can remove the rest.
    /// Returns `None` if no host limits the skew, if more than [`BATCH_SIZE_MAX`] do, or if no replacement is feasible
    /// and saves enough.
    fn replace_skew_limiting_machines(
        &mut self,
        wasteful: &[MachineIx],
        all: &[MachineIx],
    ) -> Option<Replacement> {
        let limiting = topology_spread::skew_limiting_machines(self.sim, wasteful, all);
        if limiting.is_empty() || limiting.len() > BATCH_SIZE_MAX {
            return None;
        }

        let others: Vec<MachineIx> =
            wasteful.iter().copied().filter(|machine| !limiting.contains(machine)).collect();
        for prefix in doubling_prefixes(&others) {
            if let Some(feasible) = self.feasible_replacement_for(&[&limiting, prefix].concat()) {
                return Some(feasible);
            }
        }
        None
    }

    /// The best replacement for some of the `wasteful` machines, or for some of `all` that have
    /// [overspent](super::payback).
    fn replace_wasteful_machines(
        &mut self,
        wasteful: &[MachineIx],
        all: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        // The machines that are waiting stay chosen while that is possible. Others can only join them.
        let waiting = self.waiting_among(all);
        let kept = self.feasible_replacement_for(&waiting);

        let mut replacements = self.estimate_replacements(wasteful, proposals);

        // Machines that have overspent are tried separately, because a set with other machines needs a larger saving.
        let overspent = self.select_overspent(all);
        if overspent != wasteful {
            replacements.extend(self.estimate_replacements(&overspent, proposals));
        }

        if let Some(kept) = kept {
            replacements.retain(|other| waiting.iter().all(|machine| other.change.remove.contains(machine)));
            replacements.push(kept);
        }
        self.best_feasible(replacements)
    }

    /// Estimates replacements for growing prefixes of `machines`, and for single machines.
    fn estimate_replacements(
        &mut self,
        machines: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Vec<Replacement> {
        let mut replacements = Vec::new();
        for prefix in doubling_prefixes(machines) {
            if let Some(replacement) = self.cheaper_machines_for(prefix, None) {
                replacements.push(replacement);
            }
        }

        // Among machines with the same price, only the first that has a feasible replacement is considered.
        let mut covered_prices = BTreeSet::new();
        for machine in self.machines_to_try_alone(machines, proposals) {
            let price = self.sim.machine(machine).price;
            if !covered_prices.contains(&price)
                && let Some(replacement) = self.feasible_replacement_for(&[machine])
            {
                covered_prices.insert(price);
                replacements.push(replacement);
            }
        }
        replacements
    }

    /// Whether the machine's pods could run for at least `min_saving` less than its price, or their cost is unknown.
    fn is_wasteful(&self, machine: MachineIx) -> bool {
        // The efficiency is what the pods would cost on the cheapest new nodes, in thousandths of a percent of the
        // machine's price. With a `min_saving` of 10 %, a machine is wasteful up to 90,000.
        let have_overspent = false;
        let max_efficiency = u64::from(100 - self.min_saving_percent(have_overspent)) * 1_000;

        // Pods have no known cost while their pools are at their limits. Such a machine still counts, because a pool
        // with `drain_first` can remove it first, and launch a cheaper one in its place.
        self.candidates.machines[machine].efficiency <= max_efficiency
            || self.candidates.pod_costs.total_on_machine(self.sim, machine).is_none()
    }

    /// Whether the machine may be considered for a replacement that is not forced. All of these must hold:
    ///
    /// - Consolidation is on for its pool, and it is not already being replaced or due for a forced removal.
    /// - Its unevictable pods are younger than `cost.lifetime`, because older ones are unlikely to leave soon.
    /// - No drain is moving pods to it. Drains that have not begun do not count, or each machine that becomes unneeded
    ///   would interrupt the wait of the machines that could take its pods.
    pub(super) fn is_replaceable(&self, machine: MachineIx) -> bool {
        let sim = &*self.sim;
        let candidate = &self.candidates.machines[machine];
        let is_in_another_change = candidate.forced_removal.is_some()
            || candidate.receives_evicted_pods
            || sim.machine(machine).is_being_replaced();
        !is_in_another_change
            && sim.input.may_consolidate(machine)
            && keep::all_blockers_are_young(sim, machine)
    }

    /// The cheapest new machines for `old`, if they save enough. The drains are not simulated yet. Without a
    /// `search_time`, the result is a quick estimate.
    fn cheaper_machines_for(
        &mut self,
        old: &[MachineIx],
        search_time: Option<Millis>,
    ) -> Option<Replacement> {
        let old_price: u128 = old.iter().map(|&machine| u128::from(self.sim.machine(machine).price.0)).sum();
        let have_overspent = self.have_overspent(old);
        let max_new_price = old_price * u128::from(100 - self.min_saving_percent(have_overspent)) / 100;
        let options = SearchOptions {
            sizes: self.node_sizes_for(old),
            drain_first: old.len() == 1 && self.may_swap(old[0]),
            search_time,
            ..SearchOptions::keeping_priority(self.sim, old)
        };

        // Skip the search if the pods that need new machines would cost more than `max_new_price` even at their
        // estimated cost per pod. That test does not apply to several machines that have overspent, since they may get
        // larger nodes than the estimates assume.
        let cost = |demand: &NeededRoom| {
            u128::from(self.candidates.pod_costs.pod_cost(demand.spec, options.min_priority).unwrap_or(0))
        };
        let may_get_larger_nodes = have_overspent && old.len() > 1;
        let is_promising = |leftover: &[NeededRoom]| {
            old_price > 0
                && (may_get_larger_nodes || leftover.iter().map(cost).sum::<u128>() <= max_new_price)
        };

        let replacement = self.finder.cheapest(self.sim, old, options, is_promising)?;
        self.saves_enough(&replacement.change).then_some(replacement)
    }

    /// Which node sizes may replace the `old` machines.
    fn node_sizes_for(&self, old: &[MachineIx]) -> NodeSizes {
        // An exact fit with nodes of any size lasts only at a steady load, when no replica has been created for a
        // while.
        if old.iter().all(|&machine| self.candidates.groups.has_steady_load(self.sim, machine)) {
            NodeSizes::All
        } else {
            // What still runs after the load has fallen is the base load.
            NodeSizes::Base
        }
    }

    /// The replacement with the highest [lasting saving](Self::lasting_saving) after each has been
    /// [made feasible](Self::make_feasible).
    fn best_feasible(&mut self, mut replacements: Vec<Replacement>) -> Option<Replacement> {
        replacements.sort_by_cached_key(|replacement| {
            (Reverse(self.lasting_saving(&replacement.change)), replacement.change.remove.len())
        });

        // Extra machines reduce a saving, so a later replacement can still beat an earlier one.
        let mut best: Option<Replacement> = None;
        for replacement in replacements.into_iter().take(FINALISTS_MAX) {
            let saving_to_beat = best.as_ref().map(|best| self.lasting_saving(&best.change));
            if let Some(better) = self.make_feasible(replacement, saving_to_beat) {
                best = Some(better);
            }
        }
        best
    }

    /// Adds a machine wherever a pod would find no node, because drains pack less tightly than the search. Returns
    /// `None` if the saving becomes too small, if it does not exceed `saving_to_beat`, or if more machines do not help.
    fn make_feasible(
        &mut self,
        mut replacement: Replacement,
        saving_to_beat: Option<Price>,
    ) -> Option<Replacement> {
        for _ in 0..=self.sim.input.tuning.added_machines_max {
            let change = &replacement.change;
            if !self.saves_enough(change)
                || saving_to_beat.is_some_and(|best| self.lasting_saving(change) <= best)
            {
                return None;
            }

            let Some(failure) = self.first_failure_with_any_scoring(&replacement) else {
                return Some(replacement);
            };

            // Only where all sizes are allowed may the extra machine be made smaller to preserve the saving.
            let allows_small_nodes = replacement.options.sizes == NodeSizes::All;
            let spare_saving =
                if allows_small_nodes { Some(self.saving_above_minimum(change)) } else { None };
            replacement = self.finder.with_extra_machine(self.sim, &replacement, &failure, spare_saving)?;
        }
        None
    }

    /// Simulates the drains with kube-scheduler's default scoring, and then with the other scoring functions in
    /// [`score::deviations`], since the real scheduler may choose other nodes. A replacement must work with each of them,
    /// because one that fails has still cost a launch.
    fn first_failure_with_any_scoring(&mut self, replacement: &Replacement) -> Option<DrainFailure> {
        let deviations = score::deviations(self.sim.input.tuning);
        let scores = core::iter::once(score::default_scheduler as ScoreFn).chain(deviations.iter().copied());
        self.finder.first_failure(self.sim, self.candidates, replacement, scores)
    }

    /// The machines for which a replacement of their own is searched. If there are too many, adds a proposal that says
    /// where the next plan resumes.
    fn machines_to_try_alone(&self, machines: &[MachineIx], proposals: &mut Vec<Proposal>) -> Vec<MachineIx> {
        let sim = &*self.sim;

        // A machine that costs no more than the cheapest offering cannot have a cheaper replacement.
        let configured = sim.input.offerings.iter().filter(|offering| !offering.removed_from_config);
        let lowest_price = configured.map(|offering| offering.price).min();
        let mut machines = machines.to_vec();
        machines.retain(|&machine| Some(sim.machine(machine).price) > lowest_price);

        // Half of the attempts go to the least efficient machines. The other machines take turns by name, starting at
        // the cursor and wrapping around.
        if machines.len() > SINGLE_MACHINES_MAX {
            let cursor = sim.input.scan_cursor.replacement.as_ref();
            let others = &mut machines[SINGLE_MACHINES_MAX / 2..];
            others.sort_by_key(|&machine| {
                let name = &sim.machine(machine).name;
                (cursor.is_some_and(|cursor| name < cursor), name)
            });
            proposals.push(Proposal::ResumeSearchAt(others[SINGLE_MACHINES_MAX / 2]));
            machines.truncate(SINGLE_MACHINES_MAX);
        }
        machines
    }
}

/// The first two machines, the first four, and so on, up to all of them or [`BATCH_SIZE_MAX`].
fn doubling_prefixes(machines: &[MachineIx]) -> impl Iterator<Item = &[MachineIx]> {
    // The last size may exceed the length, and is then cut to it: five machines give prefixes of 2, 4 and 5.
    let sizes = core::iter::successors(Some(2), |size| Some(size * 2));
    sizes
        .take_while(|size| size / 2 < machines.len().min(BATCH_SIZE_MAX))
        .map(|size| &machines[..size.min(machines.len())])
}
