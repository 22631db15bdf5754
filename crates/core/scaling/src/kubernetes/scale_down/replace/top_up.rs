//! Adds machines to a replacement in progress whose new machines have become too few, because the load has risen since
//! their launch. The remaining old machines can then be drained, and the replacement can finish.
//!
//! A replacement first launches new machines, and drains the old ones in later plans. An old machine is *stuck* if it
//! cannot be drained, usually because its pods fit on no other node.

use super::ReplacementSearch;
use super::finder::{Replacement, SearchOptions, ZERO_SEARCH_TIME};
use crate::fleet::MachineIx;
use crate::kubernetes::types::Change;
use alloc::vec::Vec;
use ostler_model::{ChangeIx, Price, RemovalCause};

impl ReplacementSearch<'_, '_> {
    /// Finds further machines for the first replacement in progress that has `stuck` old machines, if it still saves
    /// money with them. Returns `None` while that replacement can make progress without them, or a drain budget is used
    /// up. In the result, `change.add` holds only the further machines.
    pub(super) fn find_top_up(&mut self, stuck: &[MachineIx]) -> Option<Replacement> {
        let change = stuck.iter().find_map(|&machine| self.unforced_replacement_of(machine))?;
        let old: Vec<MachineIx> = stuck
            .iter()
            .copied()
            .filter(|&machine| self.unforced_replacement_of(machine) == Some(change))
            .collect();
        let budgets_allow = |&machine: &MachineIx| {
            self.candidates.budgets.allows(self.sim, machine, RemovalCause::Consolidated)
        };
        if self.can_make_progress(change, &old) || !old.iter().all(budgets_allow) {
            return None;
        }

        // Tight packing may find room for all pods where the scheduler does not. In that case, start with no new
        // machine, and add one for each pod that the scheduler leaves over.
        let options = SearchOptions {
            search_time: ZERO_SEARCH_TIME,
            ..SearchOptions::keeping_priority(self.sim, &old)
        };
        let cheapest = self.finder.cheapest(self.sim, &old, options, |_| true).unwrap_or(Replacement {
            change: Change { remove: old, add: Vec::new() },
            options,
            is_from_search: false,
        });
        let top_up = self.add_machines_until_feasible(cheapest)?;
        if top_up.change.add.is_empty() {
            return None;
        }

        // Finishing the replacement must save more than abandoning it, which would remove its unused new machines.
        (top_up.change.saving(self.sim) > self.price_of_unused_machines(change)).then_some(top_up)
    }

    /// The replacement in progress that will remove the machine. `None` if the machine must be removed regardless of
    /// cost.
    fn unforced_replacement_of(&self, machine: MachineIx) -> Option<ChangeIx> {
        if self.candidates.machines[machine].forced_removal.is_some() {
            return None;
        }
        self.sim.machine(machine).replaced_by
    }

    /// Whether the replacement still has new machines that are starting, or old ones that are not `stuck`. How much
    /// room is missing shows only after that.
    fn can_make_progress(&self, change: ChangeIx, stuck: &[MachineIx]) -> bool {
        self.sim.input.machine_indices().any(|machine| {
            let machine_info = self.sim.machine(machine);
            (machine_info.launched_by == Some(change) && machine_info.stage.is_starting())
                || (machine_info.replaced_by == Some(change) && !stuck.contains(&machine))
        })
    }

    /// The hourly price of the replacement's new machines that have no movable pods yet.
    fn price_of_unused_machines(&self, change: ChangeIx) -> Price {
        let sim = &*self.sim;
        let is_unused = |&machine: &MachineIx| {
            sim.machine(machine).launched_by == Some(change) && !sim.has_movable_pods(machine)
        };
        sim.input.machine_indices().filter(is_unused).map(|machine| sim.machine(machine).price).sum()
    }
}
