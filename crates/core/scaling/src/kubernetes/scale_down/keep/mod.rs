//! The rules that protect machines from scale-down, whatever happens to the other machines.
//!
//! Each rule in [`RULES`] is a function in a file of its own, which returns why a machine must be kept, or `None`. The
//! other modules here hold the limits that scale-down checks later: minimums, drain budgets, the utilization threshold
//! and the cooldown. `docs/internals/recipes/add-a-keep-rule.md` shows how to add a rule.

mod blocked;
pub(in crate::kubernetes) mod drain_budgets;
mod global_delay;
mod minimum;
mod pending;
mod protected;
mod stage;
mod unmanaged;
mod unready;
pub(in crate::kubernetes) mod utilization;

pub(in crate::kubernetes) use blocked::{PdbIndex, all_blockers_are_young};
pub(in crate::kubernetes) use global_delay::global_delay;
pub(in crate::kubernetes) use minimum::MachineCounts;
pub(in crate::kubernetes) use pending::{
    blocking_pending_pods, is_within_pending_hold, machines_awaiting_pods,
};

use crate::fleet::MachineIx;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use alloc::collections::BTreeSet;

/// The input of the keep rules.
pub(in crate::kubernetes) struct RuleContext<'s, 'a> {
    pub(in crate::kubernetes) sim: &'s Simulation<'a>,
    /// The machines on which pending pods are expected to be scheduled soon.
    pub(in crate::kubernetes) awaiting_pods: BTreeSet<MachineIx>,
    pub(in crate::kubernetes) pdbs: PdbIndex,
}

/// Returns why a machine must be kept, or `None` if the rule does not apply.
type Rule = fn(&RuleContext<'_, '_>, MachineIx) -> Option<KeepReason>;

/// The rules in the order in which they are checked. The first that applies gives the reason that users see.
const RULES: &[Rule] = &[
    unmanaged::keep_reason,
    stage::keep_reason,
    unready::keep_reason,
    protected::keep_reason,
    pending::keep_reason,
    blocked::keep_reason,
];

impl<'s, 'a> RuleContext<'s, 'a> {
    pub(in crate::kubernetes) fn new(sim: &'s Simulation<'a>, awaiting_pods: BTreeSet<MachineIx>) -> Self {
        Self { sim, awaiting_pods, pdbs: PdbIndex::new(sim) }
    }

    /// The reason of the first rule that keeps the machine. `None` if scale-down may consider it.
    pub(in crate::kubernetes) fn keep_reason(&self, machine: MachineIx) -> Option<KeepReason> {
        RULES.iter().find_map(|rule| rule(self, machine))
    }

    /// Names the first pod that blocks the machine's drain. If no rule keeps the machine, that pod is likely to finish
    /// or become evictable soon, so the machine can already count as unneeded.
    pub(in crate::kubernetes) fn temporary_blocker(&self, machine: MachineIx) -> Option<KeepReason> {
        blocked::first_blocker(self, machine)
    }
}
