//! Applies the limits: outdated machines go, then those above an offering's maximum, then those above the total, and offerings
//! are filled up to their minimum. Machines that are leaving count toward nothing.

use super::victims;
use super::world::World;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::supply::Supply;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{EndCause, NodeKind, OfferingIx};

/// Who stays, who goes, and how much may be launched.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Standing {
    /// By machine: it is there (or coming), and stays.
    pub(super) stays: Vec<bool>,
    /// Those that go for the bounds, in the order of the steps.
    pub(super) removals: Vec<Removal>,
    /// `(offering, count)` to launch for the minimums.
    pub(super) minimum: Vec<(OfferingIx, u64)>,
    /// By offering: what its minimum lacks even then.
    pub(super) lacks: BTreeMap<OfferingIx, u64>,
    /// A minimum could not be met for the bound over all offerings.
    pub(super) short: bool,
    /// What may be launched beside the minimums.
    pub(super) supply: Supply,
}

pub(super) fn standing(world: &World<'_>) -> Standing {
    let problem = world.problem;
    let machines = 0..problem.machines.len();
    let maximum = |offering| limit(world, offering);
    let mut supply = Supply::new(OfferingIx::all(problem.offerings.len()).map(maximum), problem.max_machines);
    world.offering_of.iter().for_each(|&offering| supply.take(offering, 1));
    let mut out = Standing {
        stays: alloc::vec![true; machines.len()],
        removals: Vec::new(),
        minimum: Vec::new(),
        lacks: BTreeMap::new(),
        short: false,
        supply: supply.within(&problem.allowances),
    };
    let released = world.released.iter().map(|removal| removal.machine.0);
    machines.clone().filter(|&n| !is_there(world, n)).chain(released).for_each(|n| out.leave(world, n));
    out.outdated(world);
    for offering in OfferingIx::all(problem.offerings.len()) {
        out.remove(world, Some(offering), out.supply.over_in_offering(offering), EndCause::MaxPerPool);
    }
    out.remove(world, None, out.supply.over_in_total(), EndCause::MaxTotal);
    out.withdraw_overdrawn(world);
    if problem.head_pool.is_some() && !machines.into_iter().any(|n| world.is_head(n)) {
        out.supply.take(None, 1); // room for the head
    }
    for (offering, _) in OfferingIx::enumerate(&problem.offerings).filter(|(_, option)| option.backing_off) {
        out.supply.cap(offering, 0);
    }
    problem.last_resort.iter().for_each(|&offering| out.supply.defer(offering, u64::MAX));
    out.launch_minimum(world);
    out
}

/// A machine that serves or will serve. Leaving ones do not, nor do those that the workload does not see.
fn is_there(world: &World<'_>, n: usize) -> bool {
    let machine = &world.problem.machines[n];
    machine.stage.is_coming() || (machine.stage == Stage::Up && machine.up.is_some())
}

/// Machines that the pool may have; its maximum is one of workers, so the head's pool has room for the head too.
pub(super) fn limit(world: &World<'_>, offering: OfferingIx) -> u64 {
    let head = world.head_pool() == Some(offering);
    u64::from(world.problem.offerings[offering].offering.max) + u64::from(head)
}

/// May this machine be removed at all?
pub(super) fn is_free_to_go(world: &World<'_>, n: usize) -> bool {
    let machine = &world.problem.machines[n];
    machine.kind == NodeKind::Worker && !machine.keep && !machine.up.as_ref().is_some_and(|up| up.stateful)
}

impl Standing {
    /// Machines that stay, of one offering or of all.
    pub(super) fn count(&self, world: &World<'_>, offering: Option<OfferingIx>) -> u64 {
        let of_offering = |n: &usize| offering.is_none() || world.offering_of[*n] == offering;
        (0..self.stays.len()).filter(|n| self.stays[*n]).filter(of_offering).count() as u64
    }

    /// Machines of an older configuration go, and so do those that are on their way for an offering that is gone.
    fn outdated(&mut self, world: &World<'_>) {
        if !world.problem.replace_outdated {
            return;
        }
        for (n, machine) in world.problem.machines.iter().enumerate() {
            let gone = !world.is_configured(n) && machine.stage.is_coming();
            if self.stays[n] && (machine.outdated || gone) && is_free_to_go(world, n) {
                self.drop(world, n, if gone { EndCause::PoolGone } else { EndCause::Outdated });
            }
        }
    }

    /// Weighted limits remove no machine, but a queued launch above one could never be sent. The newest go first.
    fn withdraw_overdrawn(&mut self, world: &World<'_>) {
        for &n in world.canonical.iter().rev().filter(|&&n| world.problem.machines[n].stage == Stage::Queued)
        {
            let is_over = world.offering_of[n].is_some_and(|offering| self.supply.is_overdrawn(offering));
            if is_over && self.stays[n] && is_free_to_go(world, n) {
                self.drop(world, n, EndCause::MaxTotal);
            }
        }
    }

    /// Its room can be planned with, but a launch into it waits until the machine is gone.
    fn leave(&mut self, world: &World<'_>, machine: usize) {
        self.stays[machine] = false;
        self.supply.give_back(world.offering_of[machine], 1);
        let is_waited_for = match world.problem.machines[machine].stage {
            Stage::Queued => false,
            Stage::Ending => world.has_preferences,
            _ => true,
        };
        if let Some(offering) = world.offering_of[machine] {
            self.supply.defer(offering, is_waited_for.into());
        }
    }

    fn drop(&mut self, world: &World<'_>, machine: usize, cause: EndCause) {
        self.leave(world, machine);
        self.removals.push(Removal { machine: MachineIx(machine), cause });
    }

    fn remove(&mut self, world: &World<'_>, offering: Option<OfferingIx>, over: u64, cause: EndCause) {
        if over == 0 {
            return;
        }
        let of_offering =
            |n: &usize| self.stays[*n] && (offering.is_none() || world.offering_of[*n] == offering);
        let candidates: Vec<usize> = world.canonical.iter().copied().filter(of_offering).collect();
        let ranked = victims::ranked(world, &candidates);
        for machine in victims::choose(world, self, &ranked, over) {
            self.drop(world, machine, cause);
        }
    }

    /// What may be launched, the minimums included.
    pub(super) fn whole_supply(&self) -> Supply {
        let mut supply = self.supply.clone();
        self.minimum.iter().for_each(|&(offering, count)| supply.give_back(offering, count));
        supply
    }

    /// The same as if nothing were on its way. `coming`: what is, by offering.
    pub(super) fn without(&self, world: &World<'_>, coming: &[Vec<usize>]) -> Self {
        let mut out = Self { minimum: Vec::new(), supply: self.whole_supply(), ..self.clone() };
        for &n in coming.iter().flatten() {
            out.stays[n] = false;
            out.supply.give_back(world.offering_of[n], 1);
        }
        out.launch_minimum(world);
        Self { lacks: self.lacks.clone(), ..out }
    }

    fn launch_minimum(&mut self, world: &World<'_>) {
        for (offering, option) in
            OfferingIx::enumerate(&world.problem.offerings).filter(|(_, one)| one.offering.min > 0)
        {
            let lacks = u64::from(option.offering.min).saturating_sub(self.count(world, Some(offering)));
            self.short |= self.supply.left_in_total() < lacks.min(self.supply.left_in_offering(offering));
            let count = self.supply.take_up_to(offering, lacks);
            self.minimum.extend((count > 0).then_some((offering, count)));
            self.lacks.extend((count < lacks).then_some((offering, lacks - count)));
        }
    }
}
