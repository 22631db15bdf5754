//! One verdict for each machine, and whether one that could go does go now.

use super::change::Stuck;
use super::parts::Parts;
use super::reserve::Reserve;
use super::steering::Steering;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::fleet::Stage;
use crate::pods::keep::{self, Facts, Sizes, drains::Drains, used};
use crate::pods::problem::Closed;
use crate::pods::problem::{Decision, Keep, Overdue, Turn, Waste};
use crate::pods::scale_up::Grown;
use crate::pods::scale_up::probe::Probes;
use crate::pods::simulation::Simulation;
use crate::pods::worth::Worth;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::kube::EvictionBlocker;
use ostler_model::{EndCause, Millis, Price, Timestamp};

/// What becomes of a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// No rule keeps it, and no change has been tried yet.
    Open,
    /// A rule keeps it, whatever becomes of the others.
    Fixed(Keep),
    /// It stays for the sake of the others, or because its removal would not pay.
    Needed(Keep),
    /// Its pods have no place on the others. New machines may have one.
    Stuck(Keep),
    /// A change could remove it, and waits for this.
    Unneeded(Keep),
    Drain,
}

impl Verdict {
    /// Why the machine stays, if it does.
    pub(super) const fn reason(&self) -> Option<&Keep> {
        match self {
            Self::Fixed(keep) | Self::Needed(keep) | Self::Stuck(keep) | Self::Unneeded(keep) => Some(keep),
            Self::Open | Self::Drain => None,
        }
    }
}

/// What is known of one machine.
pub(super) struct Standing {
    pub(super) verdict: Verdict,
    /// It must go, whatever that costs.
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
    pub(super) yields: u64,
    /// It wastes more than spare nodes would cost, so its room is no headroom.
    pub(super) costs_more_than_spares: bool,
    /// Set if a change could remove it.
    pub(super) waste: Option<Waste>,
}

impl Standing {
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

/// The verdicts so far, and what they have used up.
pub(super) struct Review<'a> {
    pub(super) machines: Vec<Standing>,
    pub(super) worth: Worth,
    /// Holds all machines that could go.
    pub(super) gate: Option<Keep>,
    pub(super) parts: Parts,
    pub(super) steering: Rc<Steering>,
    /// Where the headroom is before the removals are tried.
    pub(super) reserve: Reserve,
    /// The machines that are closed while pods move, so that these leave the headroom alone.
    pub(super) guarded: BTreeMap<MachineIx, Closed>,
    pub(super) sizes: Sizes,
    pub(super) drains: Drains<'a>,
    pub(super) removals: Vec<Removal>,
    pub(super) turn: Turn,
    /// Pods of machines that go, and the machine that each goes to.
    moved: Vec<(usize, MachineIx)>,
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
        let facts = Facts::of(sim, keep::awaited(sim, &decision.placed));
        let mut wanted = keep::useful(sim, &decision.placed);
        let standing = |machine: MachineIx| {
            // A machine that was to leave and stays after all is in use.
            let stays = decision.stays.binary_search(&machine).is_ok().then_some(Keep::NeededByPending);
            let fixed = stays.or_else(|| facts.keep(machine));
            Standing {
                blocker: fixed.is_none().then(|| facts.passing_blocker(machine)).flatten(),
                verdict: fixed.map_or(Verdict::Open, Verdict::Fixed),
                due: None,
                pinned_above: None,
                wanted: wanted.remove(&machine),
                expects_pods: grown.promised.contains(&machine),
                yields: yields(sim, &worth, machine),
                costs_more_than_spares: grown.dearer_than_spares.contains(&machine),
                waste: None,
            }
        };
        Self {
            machines: sim.problem.each_machine().map(standing).collect(),
            gate: keep::gate(sim.problem),
            steering: Rc::new(Steering::of(sim)),
            reserve: Reserve::of(grown),
            guarded: BTreeMap::new(),
            parts,
            sizes: Sizes::of(sim).make_way(sim, &grown.unplaced),
            drains: Drains::of(sim, facts.budgets),
            removals: Vec::new(),
            turn: Turn::default(),
            moved: Vec::new(),
            worth,
        }
    }

    /// The order in which machines should go: those whose replacement has come, then those that yield the least. Those with
    /// a pod that is let finish come last, unless it has only interrupted their wait.
    pub(super) fn rank<'s>(&self, sim: &Simulation<'s>, machine: MachineIx) -> impl Ord + use<'s> {
        let (record, standing) = (sim.machine(machine), &self.machines[machine]);
        let since = record.unneeded_since.filter(|&since| since < sim.problem.now);
        let is_held = standing.blocker.is_some()
            && !since.is_some_and(|since| is_only_interrupted(sim, machine, since));
        let yields = self.fullness(sim, machine);
        let loss = sim.problem.node(machine).map(|node| sim.ledger.loss(sim.specs_on(machine), node));
        (!record.is_being_replaced(), is_held, yields, since, loss, &*record.name)
    }

    /// Removals, taints and deletion costs all take the machine first that has the least of this.
    pub(super) fn fullness(&self, sim: &Simulation<'_>, machine: MachineIx) -> u64 {
        let fullness = self.machines[machine].yields;

        // Otherwise similar nodes would take turns at being unneeded, and none would be so for long enough.
        let is_waiting = sim.machine(machine).unneeded_since.is_some_and(|since| since < sim.problem.now);
        if is_waiting && sim.problem.tuning.prefers_waiting_nodes { fullness / 2 } else { fullness }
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
        order.sort_by_cached_key(|&machine| (!leaves_soon(machine), self.fullness(sim, machine)));
        order
    }

    /// The machine could go and its pods move like this. It goes now, or its verdict says what it waits for.
    pub(super) fn could_go(
        &mut self,
        sim: &Simulation<'a>,
        Removal { machine, cause }: Removal,
        moves: &[(u32, MachineIx)],
    ) {
        let has_waited = self.starts_waiting(sim, machine, sim.machine(machine).price);
        let verdict = self.waits_for(sim, machine, cause, moves, has_waited).map(Verdict::Unneeded);
        match verdict {
            Some(verdict) => self.machines[machine].verdict = verdict,
            None if self.drain(sim, Removal { machine, cause }) => self.expect_moves(moves),
            None => {}
        }
    }

    pub(super) fn expect_moves(&mut self, moves: &[(u32, MachineIx)]) {
        for &(pod, to) in moves {
            self.moved.push((pod as usize, to));
            self.machines[to].expects_pods = true;
        }
    }

    fn waits_for(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
        moves: &[(u32, MachineIx)],
        is_ripe: bool,
    ) -> Option<Keep> {
        let record = sim.machine(machine);
        let standing = &self.machines[machine];
        let part = self.parts.around(sim, machine);

        let is_early = record.is_being_replaced() && part.is_replacing;
        if is_early || moves.iter().any(|&(_, target)| sim.machine(target).stage.is_coming()) {
            return Some(Keep::ReplacementComing);
        }
        if standing.blocker.is_some() {
            return standing.blocker.clone();
        }
        if standing.due.is_some() {
            // Of the nodes that are renewed together, one may have a place for its pods only once another is leaving.
            return (record.is_being_replaced() && part.is_settling).then_some(Keep::AwaitsTurn { cause });
        }

        // A replaced machine had waited before its replacement was launched, and that is the node which was just added.
        let gate = self.gate.as_ref().filter(|&keep| !(record.is_being_replaced() && *keep == Keep::Quiet));
        if let Some(keep) = gate.or(standing.wanted.as_ref()) {
            return Some(keep.clone());
        }

        // A node that is not ready goes without a drain, so it gets its full time even if it has a replacement.
        let has_waited = is_ripe || record.is_being_replaced() && cause != EndCause::Unready;
        if !has_waited {
            return Some(Keep::NotLongEnough);
        }

        // This change starts from the moves of the replaced machines, which have not begun yet.
        let comes_later = part.is_replacing && !moves.is_empty();
        (comes_later || part.is_about_to_change(cause)).then_some(Keep::AwaitsTurn { cause })
    }

    /// Notes that the machine wastes this much per hour. Returns whether it has done so for long enough.
    pub(super) fn starts_waiting(
        &mut self,
        sim: &Simulation<'_>,
        machine: MachineIx,
        per_hour: Price,
    ) -> bool {
        let (problem, record) = (sim.problem, sim.machine(machine));
        let is_empty = sim.foreign(machine).next().is_none();
        let (since, shortest) =
            (record.unneeded_since.unwrap_or(problem.now), problem.unneeded_for(machine, is_empty));
        let own = since + shortest.max(self.payback(sim, machine, per_hour));
        // The wait is for pods that may come back. While the load stays the same, one wait covers all further changes.
        let steady = record.apps_moved_at.filter(|&at| {
            !is_empty && problem.tuning.waits_once_at_a_steady_load && problem.now < at + shortest
        });
        let until = match problem.node(machine).filter(|node| !node.ready) {
            Some(_) => record.unready_since.unwrap_or(problem.now) + problem.policy.unready,
            None => steady.map_or(own, |steady| steady.min(own)),
        };
        self.machines[machine].waste = Some(Waste { since, until, per_hour });
        until <= problem.now
    }

    /// How long the machine takes to waste what moving its pods would cost. While pods come and go, it often becomes
    /// empty or needed before that. A small saving counts as the worth of the pods, which bounds the wait.
    fn payback(&self, sim: &Simulation<'_>, machine: MachineIx, saving: Price) -> Millis {
        let problem = sim.problem;
        let unneeded = problem.unneeded_for(machine, false);
        let has_new_pods = problem.now.since(self.parts.around(sim, machine).newest_pod) < unneeded;
        if !has_new_pods || !problem.consolidates(machine) {
            return Millis(0);
        }

        let moved = self.worth.of_machine(sim, machine).unwrap_or(0).min(saving.0);
        let percent = moved.saturating_mul(100) / saving.0.max(1);
        Millis(unneeded.0.saturating_mul(problem.tuning.move_cost * percent) / 100)
    }

    /// Drains the machine if all budgets allow it.
    pub(super) fn drain(&mut self, sim: &Simulation<'a>, removal: Removal) -> bool {
        let refusal = self.drains.take(sim, removal.machine, removal.cause).err();
        self.removals.extend(refusal.is_none().then_some(removal));
        self.machines[removal.machine].verdict = refusal.map_or(Verdict::Drain, Verdict::Unneeded);
        self.machines[removal.machine].verdict == Verdict::Drain
    }

    /// Says why a machine stays that could not be emptied.
    pub(super) fn mark_stuck(&mut self, sim: &Simulation<'a>, machine: MachineIx, stuck: Stuck) {
        let name = |pod: u32| sim.problem.cluster.pods[pod as usize].name.clone();
        let standing = &mut self.machines[machine];
        let keep = match (stuck, standing.due) {
            (Stuck::Pod(pod), Some(cause)) => Keep::Due { cause, pod: name(pod) },
            (Stuck::Pod(pod), None) if used::is_little(sim, machine) => Keep::NoPlace { pod: name(pod) },
            (Stuck::Pod(_), None) => used::reason(sim, machine),
            (Stuck::Spread(pod), _) => Keep::Spread { pod: name(pod) },
            (Stuck::Headroom, _) => Keep::Headroom,
            (Stuck::Work, _) => Keep::NotLookedAt,
        };
        standing.verdict = Verdict::Stuck(standing.blocker.clone().unwrap_or(keep));
        // The next plan begins with the first that there was no time for, unless it had its turn and is too much for any.
        let name = Some(&sim.machine(machine).name);
        if stuck == Stuck::Work && self.turn.empty.is_none() && sim.problem.turn.empty.as_ref() != name {
            self.turn.empty = name.cloned();
        }
    }

    pub(super) fn write_to(mut self, decision: &mut Decision) {
        for (machine, standing) in (0..).map(MachineIx).zip(self.machines) {
            let is_unneeded = match standing.verdict {
                Verdict::Unneeded(_) | Verdict::Drain => true,
                // The time tells which Jobs have come since it was closed.
                _ => standing.due.is_some() && standing.blocker.is_some(),
            };
            decision.unneeded.extend(is_unneeded.then_some(machine));
            decision.overdue.extend(standing.overdue(machine));
            decision.waste.extend(standing.waste.map(|waste| (machine, waste)));
            decision.kept.extend(standing.verdict.reason().map(|keep| (machine, keep.clone())));
        }

        self.moved.sort_unstable();
        (decision.turn, decision.removals, decision.moved) = (self.turn, self.removals, self.moved);
    }
}

/// Without a price or a worth, the machine counts by its size.
fn yields(sim: &Simulation<'_>, worth: &Worth, machine: MachineIx) -> u64 {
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
