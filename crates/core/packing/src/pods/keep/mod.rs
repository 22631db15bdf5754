//! The rules that keep machines, one file each. A rule returns why a machine must stay, or `None`.

mod asked;
mod blocked;
pub(super) mod drains;
mod gate;
mod minimum;
mod ours;
mod pending;
mod stage;
mod unready;
pub(super) mod used;

pub(super) use blocked::{Budgets, blockers_are_new};
pub(super) use gate::gate;
pub(super) use minimum::Sizes;
pub(super) use pending::{awaited, is_fresh, useful};

use super::problem::Keep;
use super::simulation::Simulation;
use crate::fleet::MachineIx;
use alloc::collections::BTreeSet;

/// What the rules look at beside the simulation.
pub(super) struct Facts<'w, 'a> {
    pub(super) sim: &'w Simulation<'a>,
    /// Machines on which waiting pods have their place.
    pub(super) awaited: BTreeSet<MachineIx>,
    pub(super) budgets: blocked::Budgets,
}

/// A rule.
type Rule = fn(&Facts<'_, '_>, MachineIx) -> Option<Keep>;

/// In the order in which they are asked; the first that holds is the reason that is given.
const RULES: [Rule; 6] = [ours::keep, stage::keep, unready::keep, asked::keep, pending::keep, blocked::keep];

impl<'w, 'a> Facts<'w, 'a> {
    pub(super) fn of(sim: &'w Simulation<'a>, awaited: BTreeSet<MachineIx>) -> Self {
        Self { sim, awaited, budgets: blocked::Budgets::of(sim) }
    }

    /// Why the machine is no candidate, whatever the others do.
    pub(super) fn keep(&self, machine: MachineIx) -> Option<Keep> {
        RULES.iter().find_map(|rule| rule(self, machine))
    }

    /// What the machine waits for although nothing needs it.
    pub(super) fn passing_blocker(&self, machine: MachineIx) -> Option<Keep> {
        blocked::passing_blocker(self, machine)
    }
}
