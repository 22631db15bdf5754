//! The machines that the cluster could do without, if their pods were packed tightly onto the others: first those that are
//! outdated, then those above a maximum, then all others in their [`order`]. What was promised to one is gone for the next.

use super::moving::Mover;
use super::{Going, choice, order};
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::pods::keep;
use crate::pods::problem::Keep;
use crate::pods::simulation::{Simulation, empty_supply};
use alloc::vec::Vec;
use ostler_model::EndCause;

pub(super) fn machines<'a>(sim: &mut Simulation<'a>, go: &mut Going<'a, '_>) -> Vec<Removal> {
    let mut search = Search { mover: go.mover(sim, choice::tightest), found: Vec::new(), sim, go };
    search.outdated();
    search.above_a_maximum();
    search.unneeded();
    search.found
}

struct Search<'s, 'a, 'g> {
    sim: &'s mut Simulation<'a>,
    go: &'s mut Going<'a, 'g>,
    mover: Mover,
    found: Vec<Removal>,
}

impl Search<'_, '_, '_> {
    /// Returns whether everything on the machine has a place.
    fn empty(&mut self, machine: MachineIx, pool: usize, cause: EndCause) -> bool {
        // The replacement of a machine was chosen for the scheduler's placement, so only that counts.
        if let Err(stuck) = self.mover.empty(self.sim, machine)
            && !self.sim.machine(machine).replaced
        {
            self.go.stays(self.sim, machine, &stuck);
            return false;
        }
        if !self.sim.lost[machine] {
            self.go.sizes.take(pool);
        }
        self.found.push(Removal { machine, cause });
        true
    }

    /// The empty ones first, so that no pod moves to one of them. A minimum is no reason to stay: the pool is filled up again.
    fn outdated(&mut self) {
        let (problem, mut order) = (self.sim.problem, self.sim.order.clone());
        order.sort_by_key(|&machine| self.sim.movable(machine).next().is_some());
        for machine in order {
            let record = self.sim.machine(machine);
            let Some(pool) = record.pool.filter(|_| record.outdated) else { continue };
            let cause = match () {
                () if problem.pools[pool].gone => EndCause::PoolGone,
                () if problem.is_expired(machine) => EndCause::Expired,
                () => EndCause::Outdated,
            };
            self.go.due.insert(machine, cause);
            if !self.go.kept.contains_key(&machine) && !self.mover.is_target_of_moves(machine) {
                self.empty(machine, pool, cause);
            }
        }
    }

    /// A pool that is at its minimum keeps it, unless all pools together may not have as many as all minimums.
    fn above_a_maximum(&mut self) {
        let problem = self.sim.problem;
        let mut supply = empty_supply(problem);
        self.go.sizes.all.iter().enumerate().for_each(|(pool, &machines)| supply.take(pool, machines));
        if (0..problem.pools.len()).all(|pool| supply.exceeded(pool).is_none()) {
            return;
        }
        let minimums: u64 = problem.pools.iter().map(|pool| u64::from(pool.min.min(pool.max))).sum();
        let minimums_fit = problem.max_machines.is_none_or(|max| minimums <= max);
        for machine in order::candidates(self.sim, self.go, &self.found) {
            let Some(pool) = self.sim.machine(machine).pool else { continue };
            let Some(cause) = supply.exceeded(pool) else { continue };
            if self.mover.is_target_of_moves(machine) || (minimums_fit && self.go.sizes.keep(pool).is_some())
            {
                continue;
            }
            self.go.due.insert(machine, cause);
            if self.empty(machine, pool, cause) {
                supply.give_back(pool, 1);
            }
        }
    }

    fn unneeded(&mut self) {
        for machine in order::in_turn(self.sim, order::candidates(self.sim, self.go, &self.found)) {
            let (sim, record) = (&*self.sim, self.sim.machine(machine));
            let Some(pool) = record.pool else { continue };
            let cause = match () {
                () if !sim.problem.node(machine).is_some_and(|node| node.ready) => EndCause::Unready,
                () if sim.foreign(machine).next().is_none() => EndCause::Idle,
                () if keep::is_little_used(sim, machine) => EndCause::Underused,
                () => EndCause::Consolidated,
            };
            let is_optional = cause != EndCause::Unready && !record.replaced && !record.price.is_zero();
            let moves = sim.problem.policy.cost.of_moves(sim.movable(machine).count());
            let is_used = self.mover.is_target_of_moves(machine)
                || (cause == EndCause::Consolidated && !sim.problem.consolidates(machine));
            let keep = is_used
                .then(|| keep::used::reason(sim, machine))
                .or_else(|| self.go.sizes.keep(pool).filter(|_| !sim.lost[machine]))
                .or_else(|| (is_optional && moves >= record.price).then_some(Keep::MovesCostMore));
            match keep {
                Some(keep) => drop(self.go.kept.insert(machine, keep)),
                None => drop(self.empty(machine, pool, cause)),
            }
        }
    }
}
