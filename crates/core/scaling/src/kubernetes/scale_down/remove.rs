//! Changes that only remove a machine.
//!
//! Packing pods tightly selects the machines that the cluster could do without: first those that are outdated, then
//! those above a maximum, then all others in the order of removal. Then the same pods are placed as kube-scheduler
//! would place them with all of these nodes closed. A machine stays if that leaves a pod over, or takes headroom that
//! costs too much to restore.

use super::change::{Mover, Stuck, Trial};
use super::closing;
use super::proposal::{Obstacle, Proposal};
use super::reserve::can_afford;
use super::review::Review;
use super::targets::Takes;
use super::verdict::Verdict;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::bound::Role;
use crate::kubernetes::problem::{Change, Keep};
use crate::kubernetes::scale_down::keep::{Sizes, used};
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::simulation::{Simulation, empty_supply};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{EndCause, OfferingIx};

/// Returns a removal or an obstacle for the machines that no rule keeps. `mover` commits the removals.
pub(super) fn propose<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    mover: &mut Mover,
    sizes: &mut Sizes,
    review: &Review<'a>,
) -> Vec<Proposal> {
    let start = sim.mark();
    let mut search = Search {
        mover: mover.tight(),
        is_undecided: review.machines.iter().map(|state| state.verdict == Verdict::Undecided).collect(),
        selected: Vec::new(),
        proposals: Vec::new(),
        sim,
        sizes,
        review,
    };
    search.select_outdated();
    search.select_above_a_maximum();
    search.select_unneeded();

    let Search { selected, mut proposals, mover: tight, .. } = search;
    let leaving: BTreeSet<MachineIx> = selected.iter().map(|removal| removal.machine).collect();
    mover.guarded = closing::guarded(sim, review, &tight, &leaving);
    sim.back_to(&start);

    // Some of the nodes that stay will be closed too, and the scheduler will avoid them.
    if !selected.is_empty() || !mover.guarded.is_empty() {
        let closed = closing::while_pods_move(sim, probes, review, mover, &leaving).into_iter();
        mover.targets.closed =
            closed.filter_map(|(machine, why)| Some((sim.nodes[machine]?, why.taints().len()))).collect();
    }

    proposals.extend(confirm(sim, probes, mover, selected));
    proposals
}

/// Moves the pods of the selected machines as kube-scheduler would, while none of these machines takes pods.
fn confirm(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    mover: &mut Mover,
    selected: Vec<Removal>,
) -> Vec<Proposal> {
    let close =
        |one: &Removal| sim.nodes[one.machine].map(|node| (node, mover.targets.set(node, Takes::None)));
    let closed: Vec<_> = selected.iter().map(close).collect();

    let mut proposals = Vec::new();
    for (removal, before) in selected.into_iter().zip(closed) {
        let proposal = match try_removal(sim, probes, mover, removal) {
            Ok(trial) => {
                let moves = mover.commit(sim, trial);
                sim.takes[removal.machine] = false;
                Proposal::Remove { removal, moves }
            }
            Err(_) if is_given_up(sim, removal) => Proposal::Remove { removal, moves: Vec::new() },
            Err((machine, stuck)) => {
                if let Some((node, takes)) = before {
                    mover.targets.reopen(sim, node, takes);
                }
                Proposal::Stay { machine, obstacle: Obstacle::CannotEmpty(stuck) }
            }
        };
        proposals.push(proposal);
    }
    proposals
}

fn try_removal(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    mover: &mut Mover,
    Removal { machine, cause }: Removal,
) -> Result<Trial, (MachineIx, Stuck)> {
    let change = Change::removal(machine);
    let trial = mover.try_change(sim, &change)?;

    // A replacement was judged as a whole before its launch.
    let must_pay = matches!(cause, EndCause::Idle | EndCause::Underused | EndCause::Consolidated)
        && !sim.machine(machine).is_being_replaced();
    if must_pay && !can_afford(sim, probes, &mut mover.targets, &change, &trial.displaced) {
        mover.undo(sim, trial);
        return Err((machine, Stuck::Headroom));
    }
    Ok(trial)
}

/// Selects the machines that could be removed if pods were packed tightly.
struct Search<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    review: &'s Review<'a>,
    sizes: &'s mut Sizes,
    mover: Mover,
    /// For each machine, whether it has yet to be selected or rejected.
    is_undecided: Vec<bool>,
    selected: Vec<Removal>,
    proposals: Vec<Proposal>,
}

impl Search<'_, '_> {
    /// Selects the machine if everything on it has a place, and rejects it otherwise. Returns whether it is selected.
    fn try_select(&mut self, machine: MachineIx, offering: OfferingIx, cause: EndCause) -> bool {
        match self.mover.try_change(self.sim, &Change::removal(machine)) {
            Ok(trial) => drop(self.mover.commit(self.sim, trial)),
            // Its replacement was chosen for the scheduler's placement, so only that counts.
            Err(_) if self.sim.machine(machine).is_being_replaced() => {}
            Err(_) if is_given_up(self.sim, Removal { machine, cause }) => {}
            Err((_, stuck)) => {
                self.reject(machine, Obstacle::CannotEmpty(stuck));
                return false;
            }
        }

        if !self.sim.lost[machine] {
            self.sizes.take(offering);
        }
        self.is_undecided[machine] = false;
        self.selected.push(Removal { machine, cause });
        true
    }

    fn reject(&mut self, machine: MachineIx, obstacle: Obstacle) {
        self.is_undecided[machine] = false;
        self.proposals.push(Proposal::Stay { machine, obstacle });
    }

    /// The undecided machines, in the order of removal.
    fn candidates(&self) -> Vec<MachineIx> {
        let machines = self.sim.problem.each_machine();
        let mut candidates: Vec<MachineIx> = machines.filter(|&machine| self.is_undecided[machine]).collect();
        candidates.sort_by_cached_key(|&machine| self.review.removal_order(self.sim, machine));
        candidates
    }

    /// The empty ones first, so that no pod moves to one of them. A minimum is no reason to stay: the offering is filled up again.
    fn select_outdated(&mut self) {
        let mut order = self.sim.order.clone();
        order.sort_by_key(|&machine| self.sim.movable(machine).next().is_some());
        for machine in order {
            let Some(offering) = self.sim.machine(machine).offering else { continue };
            let Some(cause) = self.review.machines[machine].due else { continue };
            if self.is_undecided[machine] && !self.mover.receivers.contains(&machine) {
                self.try_select(machine, offering, cause);
            }
        }
    }

    /// An offering that is at its minimum keeps it, unless all offerings together may not have as many as all minimums.
    fn select_above_a_maximum(&mut self) {
        let problem = self.sim.problem;
        let mut supply = empty_supply(problem, &self.sim.pools);
        OfferingIx::enumerate(&self.sizes.all)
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
            if self.mover.receivers.contains(&machine) || minimums_fit && self.sizes.keep(offering).is_some()
            {
                continue;
            }
            self.proposals.push(Proposal::AboveMaximum { machine, cause });
            if self.try_select(machine, offering, cause) {
                supply.give_back(offering, 1);
            }
        }

        // Any machines that are still above a maximum have a pod that cannot be evicted.
        for machine in problem.each_machine() {
            let state = &self.review.machines[machine];
            let is_pinned = matches!(state.verdict, Verdict::Fixed(Keep::Blocked { .. }));
            let Some(offering) = problem.machines[machine].offering.filter(|_| is_pinned) else { continue };
            let Some(cause) = supply.exceeded(offering) else { continue };
            self.proposals.push(Proposal::AboveMaximum { machine, cause });
            supply.give_back(offering, 1);
        }
    }

    fn select_unneeded(&mut self) {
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
            match self.obstacle(machine, offering, cause) {
                Some(obstacle) => self.reject(machine, obstacle),
                None => _ = self.try_select(machine, offering, cause),
            }
        }
    }

    /// Why the machine stays although its pods may fit elsewhere.
    fn obstacle(&self, machine: MachineIx, offering: OfferingIx, cause: EndCause) -> Option<Obstacle> {
        let sim = &*self.sim;
        let record = sim.machine(machine);

        if cause == EndCause::Consolidated && !sim.problem.consolidates(machine) {
            return Some(Obstacle::AboveThreshold);
        }
        if self.mover.receivers.contains(&machine) {
            return Some(Obstacle::TakesPods);
        }
        if self.sizes.keep(offering).is_some() && !sim.lost[machine] {
            return Some(Obstacle::Minimum);
        }

        // These machines are removed whether or not that pays.
        if cause == EndCause::Unready || record.is_being_replaced() {
            return None;
        }

        let cost_of_moves = sim.problem.policy.cost.of_moves(sim.movable(machine).count());
        if !record.price.is_zero() && cost_of_moves >= record.price {
            return Some(Obstacle::NotWorthMoving(Keep::MovesCostMore));
        }
        record.has_bounced_pods.then_some(Obstacle::NotWorthMoving(Keep::Bounced))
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
