//! Replacements that save money. The least efficient machines are tried together: one, two, four and so on. The set
//! that saves the most wins, if it saves enough and the scheduler would find a place for every pod.

use super::finder::{Replacement, SearchOptions};
use super::{LARGEST_SET, SINGLE_NODES_MAX, Search, same_priority};
use crate::fleet::MachineIx;
use crate::kubernetes::mix::NodeSizes;
use crate::kubernetes::problem::{Change, Keep};
use crate::kubernetes::purchase;
use crate::kubernetes::scale_down::change::{Room, Stuck};
use crate::kubernetes::scale_down::keep;
use crate::kubernetes::scale_down::proposal::Proposal;
use crate::kubernetes::scale_down::{spread, waiting};
use crate::kubernetes::scheduler::predict::score::{self, Score};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{EndCause, Millis, Price};

/// How many replacements are checked pod by pod.
const FINALISTS: usize = 20;

impl Search<'_, '_> {
    /// The replacement that saves the most, once its machines have been unneeded for long enough.
    pub(super) fn for_savings(
        &mut self,
        mut machines: Vec<MachineIx>,
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        machines.retain(|&machine| self.is_candidate(machine) && !self.sim.machine(machine).has_bounced_pods);
        let order: Vec<MachineIx> =
            machines.iter().copied().filter(|&machine| self.is_wasteful(machine)).collect();

        let chosen = self
            .for_pinned_spread(&order, &machines)
            .or_else(|| self.for_wasteful(&order, &machines, proposals))?;
        let ready = self.propose_waits(&chosen.change, proposals);

        let mut found = Vec::from_iter(self.cheaper_than(&ready, Some(purchase::search(self.sim.problem))));
        if ready == chosen.change.remove {
            found.push(chosen);
        }
        self.best(found).map(|best| self.without_equal_exchanges(best))
    }

    /// An old machine stays in place of a new one of its own offering, unless the other pods need its room.
    fn without_equal_exchanges(&mut self, mut replacement: Replacement) -> Replacement {
        for machine in replacement.change.remove.clone().into_iter().rev() {
            let own = self.sim.machine(machine).offering;
            let Some(at) = replacement.change.add.iter().position(|&(new, _)| Some(new) == own) else {
                continue;
            };

            let mut smaller = Replacement { is_searched: false, ..replacement.clone() };
            smaller.change.remove.retain(|&other| other != machine);
            smaller.change.add[at].1 -= 1;
            smaller.change.add.retain(|&(_, count)| count > 0);
            if !smaller.change.add.is_empty() && self.first_stuck(&smaller).is_none() {
                replacement = smaller;
            }
        }
        replacement
    }

    /// The hosts that pin a spread go first, with as few wasteful ones as pay for that. The rest can then simply be removed.
    fn for_pinned_spread(&mut self, wasteful: &[MachineIx], all: &[MachineIx]) -> Option<Replacement> {
        let pinning = spread::pinning(self.sim, wasteful, all);
        if pinning.is_empty() || pinning.len() > LARGEST_SET {
            return None;
        }

        let others: Vec<MachineIx> = wasteful.iter().copied().filter(|one| !pinning.contains(one)).collect();
        doubling_prefixes(&others).find_map(|set| {
            let replacement = self.cheaper_than(&[&pinning, set].concat(), None)?;
            self.best([replacement].into())
        })
    }

    /// Machines that have paid for their moves are tried apart, because others in their set would need a larger saving.
    fn for_wasteful(
        &mut self,
        wasteful: &[MachineIx],
        all: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        let mut found = self.candidates(wasteful, proposals);

        let paid = self.paid_among(all);
        if paid != wasteful {
            found.extend(self.candidates(&paid, proposals));
        }
        self.best(found)
    }

    fn candidates(&mut self, order: &[MachineIx], proposals: &mut Vec<Proposal>) -> Vec<Replacement> {
        let mut found: Vec<Replacement> =
            doubling_prefixes(order).filter_map(|set| self.cheaper_than(set, None)).collect();

        // Of machines with one price, the first that has a replacement stands for the others.
        let mut prices = BTreeSet::new();
        for machine in self.singles(order, proposals) {
            let price = self.sim.machine(machine).price;
            if !prices.contains(&price)
                && let Some(replacement) = self.cheaper_than(&[machine], None)
                && let Some(replacement) = self.best([replacement].into())
            {
                prices.insert(price);
                found.push(replacement);
            }
        }
        found
    }

    fn is_wasteful(&self, machine: MachineIx) -> bool {
        let most = u64::from(100 - self.min_saving_percent(false)) * 1_000;
        // Pods have no worth while their pools are full, although `drain_first` can make room there.
        self.review.machines[machine].efficiency <= most
            || self.review.worth.of_machine(self.sim, machine).is_none()
    }

    /// A machine to which a drain moves pods waits until they have come. One that only could take those of an unneeded
    /// machine is a candidate, or each of these would interrupt its wait.
    pub(super) fn is_candidate(&self, machine: MachineIx) -> bool {
        let (sim, state) = (&*self.sim, &self.review.machines[machine]);
        let is_taken = state.due.is_some() || state.expects_pods || sim.machine(machine).is_being_replaced();
        !is_taken && sim.problem.consolidates(machine) && keep::blockers_are_new(sim, machine)
    }

    /// Proposes a wait for each old machine of the change. Returns the machines whose wait is over.
    fn propose_waits(&mut self, change: &Change, proposals: &mut Vec<Proposal>) -> Vec<MachineIx> {
        let price = u128::from(change.price(self.sim).0);
        let saving = u128::from(change.saving(self.sim).0);
        let mut budgets = self.review.drains.clone();

        // Machines that have paid for their moves wait only until the first of them has been unneeded for `unneeded`.
        let mut paid = change.remove.clone();
        paid.retain(|&machine| self.has_nearly_paid(machine));
        let ends = paid.iter().map(|&machine| waiting::earliest_end(self.sim, machine));
        let first_end = ends.min().filter(|_| self.pay_for(&paid, change));

        let mut ready = Vec::new();
        for &machine in &change.remove {
            // The machines share the saving in proportion to their prices.
            let share = u128::from(self.sim.machine(machine).price.0) * saving / price.max(1);
            let per_hour = Price(u64::try_from(share).unwrap_or(u64::MAX));
            let mut waste = waiting::waste(self.sim, self.review, machine, per_hour);
            if let Some(end) = first_end.filter(|_| paid.contains(&machine)) {
                waste.until = waste.until.min(end);
            }

            let reason = if self.sim.problem.now < waste.until {
                self.review.machines[machine].blocker.clone().unwrap_or(Keep::NotLongEnough)
            } else if let Some(reason) = self.reason_to_delay_launch(machine, EndCause::Consolidated) {
                reason
            } else if budgets.count(self.sim, machine, EndCause::Consolidated) {
                // This reason remains only if no replacement begins for the ready machines.
                ready.push(machine);
                Keep::NotLongEnough
            } else {
                Keep::DrainBudget
            };
            proposals.push(Proposal::Wait { machine, reason, waste: Some(waste) });
        }
        ready
    }

    /// The cheapest mix of offerings, if it pays.
    fn cheaper_than(&mut self, old: &[MachineIx], search: Option<Millis>) -> Option<Replacement> {
        let price: u128 = old.iter().map(|&machine| u128::from(self.sim.machine(machine).price.0)).sum();
        let have_paid = self.have_paid(old);
        let most = price * u128::from(100 - self.min_saving_percent(have_paid)) / 100;
        let sizes = self.sizes_in_place_of(old);
        let drain_first = old.len() == 1 && self.may_swap(old[0]);
        let options = SearchOptions { drain_first, search, sizes, ..same_priority(self.sim, old) };
        // Several machines that have paid may get larger nodes than the worth of their pods assumes.
        let worth =
            |&(spec, _): &Room| u128::from(self.review.worth.of_pod(spec, options.priority).unwrap_or(0));
        let is_promising = |rest: &[Room]| {
            price > 0 && (have_paid && old.len() > 1 || rest.iter().map(worth).sum::<u128>() <= most)
        };
        let replacement = self.finder.cheapest(self.sim, old, options, is_promising);
        replacement.filter(|one| self.saves_enough(&one.change))
    }

    /// An exact fit lasts only at a steady load. And nodes whose only fault is free room show that the load is falling.
    fn sizes_in_place_of(&self, old: &[MachineIx]) -> NodeSizes {
        if old.iter().all(|&machine| self.review.parts.is_steady(self.sim, machine)) {
            return NodeSizes::All;
        }

        let overspending = old.iter().filter(|&&machine| self.review.machines[machine].overspend.is_some());
        if overspending.count() * 2 > old.len() { NodeSizes::Lasting } else { NodeSizes::ForPeaks }
    }

    /// The possible replacement that saves the most.
    fn best(&mut self, mut found: Vec<Replacement>) -> Option<Replacement> {
        found.sort_by_cached_key(|replacement| {
            (Reverse(replacement.change.saving(self.sim)), replacement.change.remove.len())
        });
        let mut best: Option<Replacement> = None;
        for replacement in found.into_iter().take(FINALISTS) {
            let to_beat = best.as_ref().map(|best| best.change.saving(self.sim));
            best = self.enlarged_to_fit(replacement, to_beat).or(best);
        }
        best
    }

    /// Pods move one machine at a time, which packs less tightly than planned. So a machine is added wherever a
    /// pod would be stuck, for as long as the replacement saves enough.
    fn enlarged_to_fit(
        &mut self,
        mut replacement: Replacement,
        to_beat: Option<Price>,
    ) -> Option<Replacement> {
        for _ in 0..=self.sim.problem.tuning.most_added_machines {
            if !self.beats(&replacement, to_beat) {
                return None;
            }
            let Some(stuck) = self.first_stuck(&replacement) else { return Some(replacement) };
            let (machine, Stuck::Pod(pod, _)) = stuck else { return None };
            let spec = self.sim.problem.cluster.pods[pod as usize].spec;
            let may_be_tight = replacement.options.sizes == NodeSizes::All;
            let budget = if may_be_tight { self.spare_saving(&replacement.change) } else { Price(u64::MAX) };
            replacement = self.finder.enlarged(self.sim, &replacement, machine, spec, budget)?;
        }
        None
    }

    fn beats(&self, replacement: &Replacement, saving: Option<Price>) -> bool {
        self.saves_enough(&replacement.change) && Some(replacement.change.saving(self.sim)) > saving
    }

    /// A replacement must not rest on luck, since a failed one has cost a launch too.
    fn first_stuck(&mut self, replacement: &Replacement) -> Option<(MachineIx, Stuck)> {
        let deviations = self.sim.problem.tuning.allows_for_deviations.then_some(score::DEVIATIONS);
        let scores = core::iter::once(score::scheduler as Score).chain(deviations.into_iter().flatten());
        self.finder.first_stuck(self.sim, self.review, replacement, scores)
    }

    /// If there are too many, half are the least efficient, and the others take turns.
    fn singles(&self, order: &[MachineIx], proposals: &mut Vec<Proposal>) -> Vec<MachineIx> {
        let (sim, from) = (&*self.sim, &self.sim.problem.turn.replace);
        let cheapest = sim
            .problem
            .offerings
            .iter()
            .filter(|offering| !offering.gone)
            .map(|offering| offering.price)
            .min();
        let mut singles = order.to_vec();
        singles.retain(|&machine| Some(sim.machine(machine).price) > cheapest);
        if singles.len() > SINGLE_NODES_MAX {
            let others = &mut singles[SINGLE_NODES_MAX / 2..];
            let name = |machine: MachineIx| &sim.machine(machine).name;
            others.sort_by_key(|&machine| {
                (from.as_ref().is_some_and(|from| name(machine) < from), name(machine))
            });
            proposals.push(Proposal::ResumeSearchAt(others[SINGLE_NODES_MAX / 2]));
            singles.truncate(SINGLE_NODES_MAX);
        }
        singles
    }
}

/// The first two machines, the first four, and so on.
fn doubling_prefixes(order: &[MachineIx]) -> impl Iterator<Item = &[MachineIx]> {
    let sizes = core::iter::successors(Some(2), |size| Some(size * 2));
    sizes
        .take_while(|size| size / 2 < order.len().min(LARGEST_SET))
        .map(|size| &order[..size.min(order.len())])
}
