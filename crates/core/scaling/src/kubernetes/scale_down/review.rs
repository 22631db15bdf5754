//! What the passes know about the machines: facts, the order of removal, and the verdicts so far.

use super::parts::Parts;
use super::steering::Steering;
use super::target_price;
use super::verdict::Verdict;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::overspend::Overspend;
use crate::kubernetes::problem::{Change, Closed, Decision, Keep, Overdue, Problem, Turn, Waste};
use crate::kubernetes::purchase::Purchase;
use crate::kubernetes::scale_down::keep::drains::Drains;
use crate::kubernetes::scale_down::keep::{self, Facts, used};
use crate::kubernetes::scale_up::Grown;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::worth::Worth;
use crate::markets::Markets;
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::kube::EvictionBlocker;
use ostler_model::{EndCause, Timestamp};

/// What is known of one machine.
pub(super) struct MachineState {
    pub(super) verdict: Verdict,
    /// It must be removed, whatever that costs.
    pub(super) due: Option<EndCause>,
    /// It is above this maximum, and is not even tried because of a pod that is likely to stay.
    pub(super) pinned_above: Option<EndCause>,
    /// A pod that may not be evicted now, but is likely to end or to be free soon.
    pub(super) blocker: Option<Keep>,
    /// A pending pod could use it.
    pub(super) wanted: Option<Keep>,
    /// A drain that is under way, or begins now, moves pods to it.
    pub(super) expects_pods: bool,
    /// The worth of its pods for its price, in thousandths of a percent.
    pub(super) efficiency: u64,
    /// It wastes more than spare nodes would cost, so its room is no headroom.
    pub(super) costs_more_than_spares: bool,
    /// Set if a change could remove it.
    pub(super) waste: Option<Waste>,
    pub(super) overspend: Option<Overspend>,
}

impl MachineState {
    /// A node that is to take the pods of others stays open for them, unless it has to go itself.
    pub(super) fn stays_open_as_target(&self) -> bool {
        self.due.is_none()
            && !self.costs_more_than_spares
            && self.verdict != Verdict::Unneeded(Keep::ReplacementComing)
    }

    fn overdue(&self, machine: MachineIx) -> Option<Overdue> {
        let cause = self.due.or(self.pinned_above)?;
        match self.blocker.as_ref().or(self.verdict.reason())? {
            // Each drain uses a budget up for a moment, so that is the normal course of a renewal.
            Keep::Blocked { by: EvictionBlocker::Budget, .. } => None,
            Keep::Blocked { pod, by } => Some(Overdue { machine, cause, pod: pod.clone(), by: *by }),
            _ => None,
        }
    }
}

/// The smallest is removed first. The fields are compared from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RemovalOrder<'a> {
    lacks_replacement: bool,
    /// A pod that has only interrupted the machine's wait does not count.
    has_blocking_pod: bool,
    priority: Option<i32>,
    efficiency: u64,
    unneeded_since: Option<Timestamp>,
    /// What the pods would lose of their preferred affinities and soft topology spread constraints.
    preference_loss: Option<(u64, usize)>,
    name: &'a str,
}

/// The verdicts so far, and the budgets that they leave. Passes only read it, and [`Review::judge`] changes it.
pub(super) struct Review<'a> {
    pub(super) machines: Vec<MachineState>,
    pub(super) worth: Worth,
    markets: Markets,
    /// A reason that delays all replacements, and the removal of all machines that are not due.
    pub(super) global_delay: Option<Keep>,
    pub(super) parts: Parts,
    pub(super) steering: Rc<Steering>,
    pub(super) drains: Drains<'a>,
    pub(super) removals: Vec<Removal>,
    pub(super) replacements: Vec<Change>,
    /// A decision has one quote, which is for the last replacement.
    pub(super) last_purchase: Option<Box<Purchase>>,
    /// Where the next plan continues, if this one cannot examine all machines.
    pub(super) turn: Turn,
    /// The pods of the drained machines, each with the machine that it moves to.
    pub(super) moved: Vec<(usize, MachineIx)>,
}

impl<'a> Review<'a> {
    pub(super) fn of(
        sim: &mut Simulation<'a>,
        probes: &mut Probes,
        grown: &Grown,
        decision: &Decision,
    ) -> Self {
        let worth = Worth::of(sim, probes);
        let parts = Parts::of(sim, probes, decision);
        let accounts = target_price::accounts(sim, probes, &worth, &parts);
        let facts = Facts::of(sim, keep::awaited(sim, &decision.placed));
        let mut wanted = keep::useful(sim, &decision.placed);
        let review_machine = |machine: MachineIx| {
            // A machine that was to leave and stays after all is in use.
            let stays = decision.stays.binary_search(&machine).is_ok().then_some(Keep::NeededByPending);
            let fixed = stays.or_else(|| facts.keep(machine));
            MachineState {
                blocker: fixed.is_none().then(|| facts.passing_blocker(machine)).flatten(),
                verdict: fixed.map_or(Verdict::Undecided, Verdict::Fixed),
                due: sim.machine(machine).renewal,
                pinned_above: None,
                wanted: wanted.remove(&machine),
                expects_pods: grown.promised.contains(&machine),
                efficiency: efficiency(sim, &worth, machine),
                costs_more_than_spares: grown.dearer_than_spares.contains(&machine),
                waste: None,
                overspend: accounts[machine],
            }
        };
        Self {
            machines: sim.problem.each_machine().map(review_machine).collect(),
            global_delay: keep::gate(sim.problem),
            steering: Rc::new(Steering::of(sim)),
            parts,
            drains: Drains::of(sim, facts.budgets),
            removals: Vec::new(),
            replacements: Vec::new(),
            last_purchase: None,
            turn: Turn::default(),
            moved: Vec::new(),
            markets: sim.markets(),
            worth,
        }
    }

    pub(super) fn removal_order<'s>(&self, sim: &Simulation<'s>, machine: MachineIx) -> RemovalOrder<'s> {
        let record = sim.machine(machine);
        let node = sim.problem.node(machine);
        let unneeded_since = record.unneeded_since.filter(|&since| since < sim.problem.now);

        RemovalOrder {
            lacks_replacement: !record.is_being_replaced(),
            has_blocking_pod: self.machines[machine].blocker.is_some()
                && !unneeded_since.is_some_and(|since| is_only_interrupted(sim, machine, since)),
            priority: sim.problem.priority_of(machine),
            efficiency: self.ranked_efficiency(sim, machine),
            unneeded_since,
            preference_loss: node.map(|node| sim.ledger.loss(sim.specs_on(machine), node)),
            name: &record.name,
        }
    }

    /// Taints and deletion costs empty the machine first that has the least of this. They evict nothing, so they may also
    /// empty a well-used node of a spot market that has grown too large.
    pub(super) fn emptying_rank(&self, sim: &Simulation<'_>, machine: MachineIx) -> (Option<i32>, bool, u64) {
        let is_crowded =
            sim.machine(machine).offering.is_some_and(|offering| self.markets.is_above_share(offering));
        (sim.problem.priority_of(machine), !is_crowded, self.ranked_efficiency(sim, machine))
    }

    fn ranked_efficiency(&self, sim: &Simulation<'_>, machine: MachineIx) -> u64 {
        let efficiency = self.machines[machine].efficiency;

        // Otherwise similar nodes would take turns at being unneeded, and none would be so for long enough.
        let is_waiting = sim.machine(machine).unneeded_since.is_some_and(|since| since < sim.problem.now);
        if is_waiting && sim.problem.tuning.prefers_waiting_nodes { efficiency / 2 } else { efficiency }
    }

    /// Machines that are about to be removed come first, and those that a rule keeps are left out.
    pub(super) fn emptying_order(
        &self,
        sim: &Simulation<'_>,
        closed: &[(MachineIx, Closed)],
    ) -> Vec<MachineIx> {
        let leaves_soon = |machine: MachineIx| {
            let at = closed.binary_search_by_key(&machine, |&(one, _)| one);
            at.is_ok_and(|at| matches!(closed[at].1, Closed::Unneeded | Closed::Due { .. }))
        };

        let mut order = sim.order.clone();
        order.retain(|&machine| match &self.machines[machine].verdict {
            Verdict::Fixed(keep) => {
                matches!(keep, Keep::NeededByPending | Keep::Blocked { by: EvictionBlocker::Budget, .. })
            }
            _ => sim.machine(machine).stage == Stage::Up,
        });
        order.sort_by_cached_key(|&machine| (!leaves_soon(machine), self.emptying_rank(sim, machine)));
        order
    }

    pub(super) fn write_to(mut self, problem: &Problem<'_>, decision: &mut Decision) {
        for (machine, state) in (0..).map(MachineIx).zip(self.machines) {
            let is_unneeded = match state.verdict {
                Verdict::Unneeded(_) | Verdict::Drain => true,
                // The time tells which Jobs have come since it was closed.
                _ => state.due.is_some() && state.blocker.is_some(),
            };
            if is_unneeded {
                decision.unneeded.push(machine);
            }
            decision.overdue.extend(state.overdue(machine));
            decision.waste.extend(state.waste.map(|waste| (machine, waste)));
            decision.overspend.extend(state.overspend.map(|overspend| (machine, overspend)));
            decision.kept.extend(state.verdict.reason().map(|keep| (machine, keep.clone())));
        }

        self.moved.sort_unstable();
        decision.moved = self.moved;
        decision.removals = self.removals;
        decision.replacements = self.replacements;
        decision.turn = self.turn;
        if let Some(purchase) = self.last_purchase {
            purchase.quote(problem, decision);
        }
    }
}

/// Without a price or a worth, the machine counts by its size.
fn efficiency(sim: &Simulation<'_>, worth: &Worth, machine: MachineIx) -> u64 {
    let price = u128::from(sim.machine(machine).price.0);
    match worth.of_machine(sim, machine).filter(|_| price > 0) {
        // The smallest worth is not zero, so that a prepaid machine comes last even when it is empty.
        Some(worth) => {
            u64::try_from((u128::from(worth.max(10)) * used::WHOLE).div_ceil(price)).unwrap_or(u64::MAX)
        }
        None => used::share(sim, machine).into(),
    }
}

/// A protected pod that was there before the wait began is no interruption, unless it ends by itself.
fn is_only_interrupted(sim: &Simulation<'_>, machine: MachineIx, since: Timestamp) -> bool {
    let mut blockers = sim.movable(machine).filter(|pod| pod.blocker.is_some());
    keep::blockers_are_new(sim, machine)
        && blockers.all(|pod| pod.must_complete() || pod.whole(sim.problem).created_at > since)
}
