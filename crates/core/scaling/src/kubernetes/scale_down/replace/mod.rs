//! Changes that launch machines in the place of others: of those that are [due](renewal), of small ones in a full offering, of those
//! without room for [followers], and of [expensive ones](savings).

mod finder;
mod finish;
pub(super) mod followers;
mod payback;
mod renewal;
mod savings;
mod spot;
mod unsettled;

use super::change::Mover;
use super::proposal::Proposal;
use super::review::Review;
use super::spread;
use super::verdict::Verdict;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::{Keep, Unplaced};
use crate::kubernetes::scale_up::Grown;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::scheduler::predict::score::{self, Score};
use crate::kubernetes::simulation::Simulation;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use finder::{Finder, Replacement, SearchOptions};
use ostler_model::{EndCause, Millis, OfferingIx};

pub(super) use unsettled::Unsettled;

/// How many machines are tried on their own.
const SINGLE_NODES_MAX: usize = 200;
/// The most machines that are replaced at once. Until they are drained, old and new ones both cost money.
const LARGEST_SET: usize = 128;

/// The stuck machines of each part in which this plan has begun no replacement, in the order of removal.
pub(super) fn candidates_by_part(sim: &Simulation<'_>, review: &Review<'_>) -> Vec<Vec<MachineIx>> {
    let part = |machine: MachineIx| review.parts.number(sim, machine);
    let is_stuck = |&machine: &MachineIx| matches!(review.machines[machine].verdict, Verdict::Stuck(_));

    let mut stuck: Vec<MachineIx> = sim.problem.each_machine().filter(is_stuck).collect();
    for begun in &review.replacements {
        stuck.retain(|&machine| part(machine) != part(begun.remove[0]));
    }
    stuck.sort_by_cached_key(|&machine| review.removal_order(sim, machine));

    let mut parts = Vec::new();
    while let Some(&worst) = stuck.first() {
        parts.push(stuck.extract_if(.., |machine| part(*machine) == part(worst)).collect());
    }
    parts
}

/// Proposes at most one replacement for the stuck machines of one part, and says which of the others wait for one.
pub(super) fn propose<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    mover: &mut Mover,
    unsettled: &mut Unsettled,
    review: &Review<'a>,
    grown: &Grown,
    stuck: &[MachineIx],
) -> Vec<Proposal> {
    let mut search = Search { sim, review, finder: Finder { mover, probes }, unsettled };
    let mut proposals = Vec::new();
    if let Some(replacement) = search.choose(stuck, &grown.unplaced, &mut proposals) {
        proposals.push(search.commit(replacement));
    }
    proposals
}

struct Search<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    review: &'s Review<'a>,
    finder: Finder<'s>,
    unsettled: &'s mut Unsettled,
}

impl Search<'_, '_> {
    /// Returns the replacement that can begin now, and adds the machines that have to wait to `proposals`.
    fn choose(
        &mut self,
        stuck: &[MachineIx],
        pending: &[Unplaced],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        // Machines with a pod that blocks their drain are tried apart, so that they do not hold the others up.
        let is_blocked = |machine: &MachineIx| self.review.machines[*machine].blocker.is_some();
        let (blocked, free): (Vec<_>, Vec<_>) = stuck.iter().copied().partition(is_blocked);

        // Every set is tried even after one is chosen, because that keeps the waits of its machines running.
        let mut chosen = self
            .for_due(stuck, proposals)
            .or_else(|| self.for_unfinished(stuck))
            .or_else(|| self.for_pending(&free, pending));
        for set in [free, blocked].into_iter().filter(|set| !set.is_empty()) {
            chosen = chosen.or(self.for_savings(set, proposals));
        }
        chosen
    }

    /// Counts the new machines against the limits, and returns the proposal that begins the replacement.
    fn commit(&mut self, replacement: Replacement) -> Proposal {
        // The evicted pods will be pending, so scale-up launches their machines in a later plan.
        if replacement.options.drain_first {
            let machine = replacement.change.remove[0];
            let cause = self.review.machines[machine].due.unwrap_or(EndCause::Consolidated);
            return Proposal::MakeRoom { removal: Removal { machine, cause }, moves: Vec::new() };
        }

        let purchase = self.finder.purchase(self.sim, &replacement).map(Box::new);

        // The limits of the whole cluster also count for the other parts.
        for &(offering, count) in &replacement.change.add {
            self.sim.supply.take(offering, count);
            self.unsettled.changing.insert(offering);
        }
        Proposal::Replace { change: replacement.change, purchase }
    }

    /// Why the replacement of a machine cannot be launched yet.
    fn reason_to_delay_launch(&mut self, machine: MachineIx, cause: EndCause) -> Option<Keep> {
        // It would stand idle while a pod blocks the drain. But if Jobs keep arriving, only a new node empties the old one.
        // Jobs come to an open node anyway.
        let state = &self.review.machines[machine];
        let stays_open = self.finder.mover.receivers.contains(&machine) && state.stays_open_as_target();
        if let Some(blocker) = &state.blocker
            && (stays_open || !gets_new_jobs(self.sim, machine))
        {
            return Some(blocker.clone());
        }

        if let Some(global_delay) = &self.review.global_delay {
            return Some(global_delay.clone());
        }
        if !self.review.drains.allow(self.sim, machine, cause) {
            return Some(Keep::DrainBudget);
        }

        // Nodes that start or leave change which replacement is best.
        let part = self.review.parts.around(self.sim, machine);
        if part.awaits_a_launch
            || part.is_about_to_change(cause)
            || self.uses_unsettled_offering(machine, cause)
            || self.awaits_evicted_pods(machine)
        {
            return Some(Keep::AwaitsTurn { cause });
        }
        None
    }

    /// Such a machine cannot be drained before those pods have come, so its replacement would stand idle.
    fn awaits_evicted_pods(&self, machine: MachineIx) -> bool {
        let sim = &*self.sim;
        let has_pods_to_evict =
            |other: MachineIx| sim.machine(other).stage.is_leaving() && sim.movable(other).next().is_some();
        self.finder.mover.receivers.contains(&machine) && sim.problem.each_machine().any(has_pods_to_evict)
    }

    /// An offering at its maximum swaps a machine for one that also holds a pending pod.
    fn for_pending(&mut self, free: &[MachineIx], pending: &[Unplaced]) -> Option<Replacement> {
        let is_sound = |sim: &Simulation<'_>, replacement: &Replacement| {
            replacement
                .change
                .add
                .iter()
                .all(|&(offering, _)| !sim.problem.offerings[offering].is_last_resort())
        };
        let pairs = pending.iter().flat_map(|left| free.iter().map(|&machine| (machine, left.spec)));
        let mut pairs: Vec<_> = pairs.filter(|&(machine, _)| self.may_swap(machine)).collect();
        pairs.retain(|&(machine, _)| self.reason_to_delay_launch(machine, EndCause::Consolidated).is_none());
        pairs.into_iter().take(SINGLE_NODES_MAX).find_map(|(machine, spec)| {
            let options = SearchOptions {
                drain_first: true,
                pending: Some((spec, 1)),
                search: Some(Millis(0)),
                ..SearchOptions::default()
            };
            self.feasible_for(machine, options).filter(|replacement| is_sound(self.sim, replacement))
        })
    }

    fn feasible_for(&mut self, machine: MachineIx, options: SearchOptions) -> Option<Replacement> {
        let replacement = self.finder.cheapest(self.sim, &[machine], options, |_| true)?;
        self.finder
            .first_stuck(self.sim, self.review, &replacement, [score::scheduler as Score])
            .is_none()
            .then_some(replacement)
    }

    /// May the machine go before its replacement comes? Its pods wait meanwhile, so their PodDisruptionBudgets must allow that.
    fn may_drain_first(&self, machine: MachineIx) -> bool {
        let (sim, supply) = (&*self.sim, &self.sim.supply);
        let is_full = |offering: OfferingIx| {
            supply.left(offering) == 0
                && supply.exceeded(offering).is_none()
                && !supply.is_overdrawn(offering)
        };
        sim.problem.rules(machine).is_some_and(|rules| rules.drain_first)
            && self.review.machines[machine].blocker.is_none()
            && sim.machine(machine).offering.is_some_and(is_full)
            && sim.problem.machines.iter().all(|machine| machine.stage != Stage::Ending)
            && !self.shares_its_part_with_a_drain(machine)
            && spread::leaves_at_once(sim, machine)
    }

    /// The same for a machine that need not go. Its drain would wait for ever for a ready replica of an app that has all
    /// of its several replicas there.
    fn may_swap(&self, machine: MachineIx) -> bool {
        let pods = &self.sim.problem.cluster.pods;
        let holds_an_app = || {
            let mut apps: BTreeMap<_, usize> = BTreeMap::new();
            let owners = self.sim.movable(machine).filter_map(|pod| pods[pod.at as usize].owner.as_ref());
            owners.for_each(|owner| *apps.entry(&owner.uid).or_default() += 1);
            let running = pods.iter().filter(|pod| pod.is_movable() && pod.node.is_some());
            let replicas = |app| {
                running.clone().filter(|pod| pod.owner.as_ref().is_some_and(|one| one.uid == app)).count()
            };
            apps.into_iter().any(|(app, here)| here > 1 && here == replicas(app.clone()))
        };
        self.may_drain_first(machine) && !holds_an_app()
    }

    fn shares_its_part_with_a_drain(&self, machine: MachineIx) -> bool {
        let part = |machine: MachineIx| self.review.parts.number(self.sim, machine);
        let mut others = self.sim.problem.each_machine();
        others.any(|other| self.sim.machine(other).stage.is_leaving() && part(other) == part(machine))
    }
}

/// Have all Jobs on the machine come since it was closed? Then they have no other node, and more will come until there is one.
fn gets_new_jobs(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let (problem, since) = (sim.problem, sim.machine(machine).unneeded_since);
    let mut jobs = sim
        .movable(machine)
        .map(|pod| pod.whole(problem))
        .filter(|pod| problem.must_complete(pod))
        .peekable();
    problem.policy.close
        && jobs.peek().is_some()
        && jobs.all(|job| since.is_some_and(|since| job.created_at > since))
}

/// With the expander `priority`, what was preferred is not given up for what is not, however cheap.
fn same_priority(sim: &Simulation<'_>, old: &[MachineIx]) -> SearchOptions {
    let priority = old.iter().filter_map(|&machine| sim.problem.priority_of(machine)).max();
    SearchOptions { priority, ..SearchOptions::default() }
}
