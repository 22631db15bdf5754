//! The rules that keep machines, one file each. A rule returns why a machine must stay, or `None`.

mod asked;
mod blocked;
pub(in crate::kubernetes) mod drains;
mod gate;
mod minimum;
mod ours;
mod pending;
mod stage;
mod unready;
pub(in crate::kubernetes) mod used;

pub(in crate::kubernetes) use blocked::{Budgets, blockers_are_new};
pub(in crate::kubernetes) use gate::gate;
pub(in crate::kubernetes) use minimum::Sizes;
pub(in crate::kubernetes) use pending::{awaited, is_fresh, useful};

use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;

/// What the rules look at beside the simulation.
pub(in crate::kubernetes) struct Facts<'w, 'a> {
    pub(in crate::kubernetes) sim: &'w Simulation<'a>,
    /// Machines on which waiting pods have their place.
    pub(in crate::kubernetes) awaited: BTreeSet<MachineIx>,
    pub(in crate::kubernetes) budgets: blocked::Budgets,
}

/// A rule.
type Rule = fn(&Facts<'_, '_>, MachineIx) -> Option<Keep>;

/// In the order in which they are asked; the first that holds is the reason that is given.
const RULES: [Rule; 6] = [ours::keep, stage::keep, unready::keep, asked::keep, pending::keep, blocked::keep];

impl<'w, 'a> Facts<'w, 'a> {
    pub(in crate::kubernetes) fn of(sim: &'w Simulation<'a>, awaited: BTreeSet<MachineIx>) -> Self {
        Self { sim, awaited, budgets: blocked::Budgets::of(sim) }
    }

    /// Why the machine is no candidate, whatever the others do.
    pub(in crate::kubernetes) fn keep(&self, machine: MachineIx) -> Option<Keep> {
        RULES.iter().find_map(|rule| rule(self, machine))
    }

    /// What the machine waits for although nothing needs it.
    pub(in crate::kubernetes) fn passing_blocker(&self, machine: MachineIx) -> Option<Keep> {
        blocked::passing_blocker(self, machine)
    }
}
