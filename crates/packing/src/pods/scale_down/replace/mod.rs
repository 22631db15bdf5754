//! Changes that launch machines in the place of others: of those that are [due](renewal), of small ones in a full offering, of those
//! without room for [followers], and of [dear ones](savings).

mod followers;
mod renewal;
mod savings;
mod unsettled;

use super::change::Mover;
use super::market::{Market, Offer, Terms};
use super::spread;
use super::verdict::{Review, Verdict};
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::pods::predict::score::{self, Score};
use crate::pods::problem::{Decision, Keep};
use crate::pods::scale_up::Grown;
use crate::pods::scale_up::probe::Probes;
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::Expander;
use ostler_model::{EndCause, Millis, OfferingIx};
use unsettled::Unsettled;

/// How many machines are tried on their own.
const SINGLE_NODES_MAX: usize = 200;
/// The most machines that are replaced at once. Until they are drained, old and new ones both cost money.
const LARGEST_SET: usize = 128;

/// Begins at most one replacement for pods that must run beside others. It comes before all removals, since these would
/// count on the same nodes.
pub(super) fn for_followers<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    grown: &Grown,
    review: &mut Review<'a>,
    decision: &mut Decision,
) {
    let stranded: Vec<_> = grown.unplaced.iter().filter(|left| followers::is_stranded(left)).collect();
    if stranded.is_empty() {
        return;
    }

    let mover = &mut Mover::of(sim, grown, review);
    let mut search =
        Search { unsettled: Unsettled::of(sim, review), market: Market { mover, probes }, sim, review };
    match stranded.into_iter().take(SINGLE_NODES_MAX).find_map(|left| search.for_followers(left)) {
        Some(offer) if offer.change.add.is_empty() => search.move_leader(&offer),
        Some(offer) => search.begin(offer, decision),
        None => {}
    }
}

/// Begins at most one replacement in each part of the cluster.
pub(super) fn machines<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    mover: &mut Mover,
    review: &mut Review<'a>,
    decision: &mut Decision,
) {
    let is_stuck = |&machine: &MachineIx| matches!(review.machines[machine].verdict, Verdict::Stuck(_));
    let mut stuck: Vec<MachineIx> = sim.problem.each_machine().filter(is_stuck).collect();
    for begun in decision.replacements.iter().map(|change| review.parts.number(sim, change.remove[0])) {
        stuck.retain(|&machine| review.parts.number(sim, machine) != begun);
    }
    stuck.sort_by_cached_key(|&machine| review.rank(sim, machine));
    let mut search =
        Search { unsettled: Unsettled::of(sim, review), market: Market { mover, probes }, sim, review };

    while let Some(&worst) = stuck.first() {
        let part = |machine: MachineIx| search.review.parts.number(search.sim, machine);
        let related: Vec<MachineIx> = stuck.extract_if(.., |machine| part(*machine) == part(worst)).collect();
        if let Some(offer) = search.choose(&related, decision) {
            search.begin(offer, decision);
        }
    }
}

struct Search<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    review: &'s mut Review<'a>,
    market: Market<'s>,
    unsettled: Unsettled,
}

impl Search<'_, '_> {
    fn choose(&mut self, stuck: &[MachineIx], decision: &Decision) -> Option<Offer> {
        // Machines with a pod that is let finish are tried apart, so that they do not hold the others up.
        let is_blocked = |machine: &MachineIx| self.review.machines[*machine].blocker.is_some();
        let (blocked, free): (Vec<_>, Vec<_>) = stuck.iter().copied().partition(is_blocked);

        // Every set is tried even after one is chosen, because that keeps the waits of its machines running.
        let mut chosen = self.for_due(stuck).or_else(|| self.for_pending(&free, decision));
        for set in [free, blocked].into_iter().filter(|set| !set.is_empty()) {
            chosen = chosen.or(self.for_savings(set));
        }
        chosen
    }

    fn begin(&mut self, offer: Offer, decision: &mut Decision) {
        let old = &offer.change.remove;
        if offer.terms.old_first {
            let cause = self.review.machines[old[0]].due.unwrap_or(EndCause::Consolidated);
            self.review.drain(self.sim, Removal { machine: old[0], cause });
            return;
        }

        for &machine in old {
            self.review.machines[machine].verdict = Verdict::Unneeded(Keep::ReplacementComing);
        }
        if offer.is_searched {
            self.market.offer(self.sim, old, offer.terms, |_| true, Some(decision));
        }

        // The limits of the whole cluster also count for the other parts.
        for &(offering, count) in &offer.change.add {
            self.sim.supply.take(offering, count);
            self.unsettled.changing.insert(offering);
        }
        decision.replacements.push(offer.change);
    }

    /// Why the replacement of a machine cannot be launched yet.
    fn waits_for(&mut self, machine: MachineIx, cause: EndCause) -> Option<Keep> {
        // It would stand idle while a pod blocks the drain. But if Jobs keep arriving, only a new node empties the old one.
        // Jobs come to an open node anyway.
        let standing = &self.review.machines[machine];
        let stays_open = self.market.mover.received.contains(&machine) && standing.stays_open_as_target();
        if let Some(blocker) = &standing.blocker
            && (stays_open || !gets_new_jobs(self.sim, machine))
        {
            return Some(blocker.clone());
        }

        if let Some(gate) = &self.review.gate {
            return Some(gate.clone());
        }
        if !self.review.drains.allow(self.sim, machine, cause) {
            return Some(Keep::DrainBudget);
        }

        // Nodes that start or leave change which replacement is best.
        let part = self.review.parts.around(self.sim, machine);
        if part.awaits_a_launch
            || part.is_about_to_change(cause)
            || self.uses_unsettled_offering(machine, cause)
        {
            return Some(Keep::AwaitsTurn { cause });
        }
        None
    }

    /// An offering at its maximum swaps a machine for one that also holds a pending pod.
    fn for_pending(&mut self, free: &[MachineIx], decision: &Decision) -> Option<Offer> {
        let is_sound = |sim: &Simulation<'_>, offer: &Offer| {
            offer.change.add.iter().all(|&(offering, _)| !sim.problem.offerings[offering].recently_failed)
        };
        let pairs =
            decision.unplaced.iter().flat_map(|left| free.iter().map(|&machine| (machine, left.spec)));
        let mut pairs: Vec<_> = pairs.filter(|&(machine, _)| self.may_swap(machine)).collect();
        pairs.retain(|&(machine, _)| self.waits_for(machine, EndCause::Consolidated).is_none());
        pairs.into_iter().take(SINGLE_NODES_MAX).find_map(|(machine, spec)| {
            let terms = Terms {
                old_first: true,
                pending: Some((spec, 1)),
                search: Some(Millis(0)),
                ..Terms::default()
            };
            self.possible(machine, terms).filter(|offer| is_sound(self.sim, offer))
        })
    }

    fn possible(&mut self, machine: MachineIx, terms: Terms) -> Option<Offer> {
        let offer = self.market.offer(self.sim, &[machine], terms, |_| true, None)?;
        self.market
            .stuck(self.sim, self.review, &offer, [score::scheduler as Score])
            .is_none()
            .then_some(offer)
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
fn preferred(sim: &Simulation<'_>, old: &[MachineIx]) -> Terms {
    let offerings = old.iter().filter_map(|&machine| sim.machine(machine).offering);
    let priority = offerings.map(|offering| sim.problem.offerings[offering].pool.priority).max();
    Terms {
        priority: priority.filter(|_| sim.problem.policy.expander == Expander::Priority),
        ..Terms::default()
    }
}
