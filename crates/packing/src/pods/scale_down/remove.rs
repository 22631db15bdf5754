//! Changes that only remove a machine.
//!
//! Packing pods tightly proposes the machines that the cluster could do without: first those that are outdated, then those
//! above a maximum, then all others by their rank. Then the same pods are placed as kube-scheduler would place them with
//! all of these nodes closed, and a machine stays if that leaves a pod over, or takes headroom that costs too much to restore.

use super::change::{Mover, Stuck, Trial};
use super::closing;
use super::reserve::can_afford;
use super::targets::Takes;
use super::verdict::{Review, Verdict};
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::pods::bound::Role;
use crate::pods::keep::used;
use crate::pods::problem::{Change, Keep};
use crate::pods::scale_up::Grown;
use crate::pods::scale_up::probe::Probes;
use crate::pods::simulation::{Simulation, empty_supply};
use alloc::vec::Vec;
use ostler_model::{EndCause, OfferingIx};

/// Gives a verdict on every machine that no rule keeps. The mover that it returns has kept these changes.
pub(super) fn machines<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    grown: &Grown,
    review: &mut Review<'a>,
) -> Mover {
    let (start, mut mover) = (sim.mark(), Mover::of(sim, grown, review));
    let mut search = Search { mover: mover.tight(), proposed: Vec::new(), sim, review };
    search.outdated();
    search.above_a_maximum();
    search.unneeded();
    let Search { proposed, mover: tight, .. } = search;
    review.guarded = closing::guarded(sim, review, &tight);
    sim.back_to(&start);

    if !proposed.is_empty() || !review.guarded.is_empty() {
        let closed = closing::while_pods_move(sim, probes, review).into_iter();
        mover.targets.closed =
            closed.filter_map(|(machine, why)| Some((sim.nodes[machine]?, why.taints().len()))).collect();
    }
    let close =
        |one: &Removal| sim.nodes[one.machine].map(|node| (node, mover.targets.set(node, Takes::None)));
    let closed: Vec<_> = proposed.iter().map(close).collect();
    for (removal, before) in proposed.into_iter().zip(closed) {
        match try_removal(sim, probes, review, &mut mover, removal) {
            Ok(trial) => {
                let moves = mover.keep(sim, trial);
                review.could_go(sim, removal, &moves);
                sim.takes[removal.machine] = false;
            }
            Err(_) if is_given_up(sim, removal) => review.could_go(sim, removal, &[]),
            Err((machine, stuck)) => {
                before.into_iter().for_each(|(node, takes)| mover.targets.reopen(sim, node, takes));
                review.mark_stuck(sim, machine, stuck);
            }
        }
    }
    mover
}

fn try_removal(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    review: &Review<'_>,
    mover: &mut Mover,
    Removal { machine, cause }: Removal,
) -> Result<Trial, (MachineIx, Stuck)> {
    let change = Change::removal(machine);
    let trial = mover.try_change(sim, &change)?;

    // A replacement was judged as a whole before its launch.
    let must_pay = review.machines[machine].due.is_none()
        && cause != EndCause::Unready
        && !sim.machine(machine).is_being_replaced();
    if must_pay && !can_afford(sim, probes, &mut mover.targets, &change, &trial.displaced) {
        mover.undo(sim, trial);
        return Err((machine, Stuck::Headroom));
    }
    Ok(trial)
}

struct Search<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    review: &'s mut Review<'a>,
    mover: Mover,
    proposed: Vec<Removal>,
}

impl Search<'_, '_> {
    /// Returns whether everything on the machine has a place.
    fn propose(&mut self, machine: MachineIx, offering: OfferingIx, cause: EndCause) -> bool {
        match self.mover.try_change(self.sim, &Change::removal(machine)) {
            Ok(trial) => drop(self.mover.keep(self.sim, trial)),
            // Its replacement was chosen for the scheduler's placement, so only that counts.
            Err(_) if self.sim.machine(machine).is_being_replaced() => {}
            Err(_) if is_given_up(self.sim, Removal { machine, cause }) => {}
            Err((_, stuck)) => {
                self.review.mark_stuck(self.sim, machine, stuck);
                return false;
            }
        }
        if !self.sim.lost[machine] {
            self.review.sizes.take(offering);
        }
        self.review.machines[machine].verdict = Verdict::Drain;
        self.proposed.push(Removal { machine, cause });
        true
    }

    /// The machines without a verdict, the first to go first.
    fn candidates(&self) -> Vec<MachineIx> {
        let machines = self.sim.problem.each_machine();
        let mut open: Vec<MachineIx> =
            machines.filter(|&machine| self.review.machines[machine].verdict == Verdict::Open).collect();
        open.sort_by_cached_key(|&machine| self.review.rank(self.sim, machine));
        open
    }

    /// The empty ones first, so that no pod moves to one of them. A minimum is no reason to stay: the offering is filled up again.
    fn outdated(&mut self) {
        let (problem, mut order) = (self.sim.problem, self.sim.order.clone());
        order.sort_by_key(|&machine| self.sim.movable(machine).next().is_some());
        for machine in order {
            let record = self.sim.machine(machine);
            let Some(offering) = record.offering.filter(|_| record.outdated) else { continue };
            let cause = match () {
                () if problem.offerings[offering].gone => EndCause::PoolGone,
                () if record.broken => EndCause::Broken,
                () if problem.is_expired(machine) => EndCause::Expired,
                () => EndCause::Outdated,
            };
            let standing = &mut self.review.machines[machine];
            standing.due = Some(cause);
            if standing.verdict == Verdict::Open && !self.mover.received.contains(&machine) {
                self.propose(machine, offering, cause);
            }
        }
    }

    /// An offering that is at its minimum keeps it, unless all offerings together may not have as many as all minimums.
    fn above_a_maximum(&mut self) {
        let problem = self.sim.problem;
        let mut supply = empty_supply(problem, &self.sim.pools);
        OfferingIx::enumerate(&self.review.sizes.all)
            .for_each(|(offering, &machines)| supply.take(offering, machines));
        if problem.each_offering().all(|offering| supply.exceeded(offering).is_none()) {
            return;
        }
        let minimums: u64 =
            problem.offerings.iter().map(|offering| u64::from(offering.min.min(offering.max))).sum();
        let minimums_fit = problem.max_machines.is_none_or(|max| minimums <= max);
        for machine in self.candidates() {
            let Some(offering) = self.sim.machine(machine).offering else { continue };
            let Some(cause) = supply.exceeded(offering) else { continue };
            if self.mover.received.contains(&machine)
                || minimums_fit && self.review.sizes.keep(offering).is_some()
            {
                continue;
            }
            self.review.machines[machine].due = Some(cause);
            if self.propose(machine, offering, cause) {
                supply.give_back(offering, 1);
            }
        }

        // Whatever is still too much, a pod keeps it.
        for machine in problem.each_machine() {
            let standing = &mut self.review.machines[machine];
            let is_pinned = matches!(standing.verdict, Verdict::Fixed(Keep::Blocked { .. }));
            let Some(offering) = problem.machines[machine].offering.filter(|_| is_pinned) else { continue };
            let Some(cause) = supply.exceeded(offering) else { continue };
            standing.pinned_above = Some(cause);
            supply.give_back(offering, 1);
        }
    }

    fn unneeded(&mut self) {
        let mut candidates = self.candidates();
        // If the last plan could not examine them all, they take turns after those whose time is already running.
        if let Some(from) = &self.sim.problem.turn.empty {
            let is_known = |machine: MachineIx| {
                self.sim.machine(machine).is_being_replaced()
                    || self.sim.machine(machine).unneeded_since.is_some()
            };
            let in_turn = |machine: MachineIx| {
                (self.sim.machine(machine).name < *from, self.sim.machine(machine).name.clone())
            };
            candidates.sort_by_cached_key(|&machine| (!is_known(machine)).then(|| in_turn(machine)));
        }
        for machine in candidates {
            let Some(offering) = self.sim.machine(machine).offering else { continue };
            let cause = cause(self.sim, machine);
            match self.objection(machine, offering, cause) {
                Some(verdict) => self.review.machines[machine].verdict = verdict,
                None => _ = self.propose(machine, offering, cause),
            }
        }
    }

    /// Why the machine stays although its pods may fit elsewhere.
    fn objection(&self, machine: MachineIx, offering: OfferingIx, cause: EndCause) -> Option<Verdict> {
        let (sim, record) = (&*self.sim, self.sim.machine(machine));
        let blocker = || self.review.machines[machine].blocker.clone();
        if self.mover.received.contains(&machine)
            || cause == EndCause::Consolidated && !sim.problem.consolidates(machine)
        {
            return Some(Verdict::Stuck(blocker().unwrap_or_else(|| used::reason(sim, machine))));
        }
        if let Some(minimum) = self.review.sizes.keep(offering).filter(|_| !sim.lost[machine]) {
            return Some(Verdict::Needed(minimum));
        }
        let is_optional = cause != EndCause::Unready && !record.is_being_replaced();
        let moves = sim.problem.policy.cost.of_moves(sim.movable(machine).count());
        let keep = match () {
            () if is_optional && !record.price.is_zero() && moves >= record.price => Keep::MovesCostMore,
            () if is_optional && record.has_bounced_pods => Keep::Bounced,
            () => return None,
        };
        Some(Verdict::Needed(blocker().unwrap_or(keep)))
    }
}

/// The pods of a lost node need no place. They are created again, and get a new node, only once it is gone.
fn is_given_up(sim: &Simulation<'_>, removal: Removal) -> bool {
    removal.cause == EndCause::Unready && sim.lost[removal.machine]
}

fn cause(sim: &Simulation<'_>, machine: MachineIx) -> EndCause {
    match () {
        () if !sim.problem.node(machine).is_some_and(|node| node.ready) => EndCause::Unready,
        // A pod that is terminating is still at work, and the drain must wait for it.
        () if sim.pods[machine].iter().all(|pod| pod.role == Role::OfNode) => EndCause::Idle,
        () if used::is_little(sim, machine) => EndCause::Underused,
        () => EndCause::Consolidated,
    }
}
