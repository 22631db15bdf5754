//! Finishes a replacement whose new machines have become too few, because the load has risen since their launch.

use super::finder::{Replacement, SearchOptions};
use super::{Search, same_priority};
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Change;
use alloc::vec::Vec;
use ostler_model::{ChangeIx, EndCause, Millis, Price};

impl Search<'_, '_> {
    /// Further machines for the old ones that are stuck, if the replacement still saves money with them.
    pub(super) fn for_unfinished(&mut self, stuck: &[MachineIx]) -> Option<Replacement> {
        let change_of = |machine: MachineIx| {
            self.sim.machine(machine).old_in.filter(|_| self.review.machines[machine].due.is_none())
        };
        let begun = stuck.iter().find_map(|&machine| change_of(machine))?;
        let old: Vec<MachineIx> =
            stuck.iter().copied().filter(|&machine| change_of(machine) == Some(begun)).collect();
        let is_allowed =
            |&machine: &MachineIx| self.review.drains.allow(self.sim, machine, EndCause::Consolidated);
        if self.can_make_progress(begun, &old) || !old.iter().all(is_allowed) {
            return None;
        }

        // If tight packing finds room for all pods, the scheduler still needs a machine for those that it leaves over.
        let options = SearchOptions { search: Some(Millis(0)), ..same_priority(self.sim, &old) };
        let cheapest = self.finder.cheapest(self.sim, &old, options, |_| true).unwrap_or(Replacement {
            change: Change { remove: old, add: Vec::new() },
            options,
            is_searched: false,
        });

        let replacement = self.with_enough_room(cheapest).filter(|one| !one.change.add.is_empty())?;
        (replacement.change.saving(self.sim) > self.price_of_unused(begun)).then_some(replacement)
    }

    /// How much room is missing shows only once the new machines are up, and the other old ones have been drained.
    fn can_make_progress(&self, change: ChangeIx, stuck: &[MachineIx]) -> bool {
        self.sim.problem.each_machine().any(|machine| {
            let record = self.sim.machine(machine);
            record.new_in == Some(change) && record.stage.is_coming()
                || record.old_in == Some(change) && !stuck.contains(&machine)
        })
    }

    /// These machines would be removed if the replacement ended now.
    fn price_of_unused(&self, change: ChangeIx) -> Price {
        let sim = &*self.sim;
        let is_unused = |&machine: &MachineIx| {
            sim.machine(machine).new_in == Some(change) && sim.movable(machine).next().is_none()
        };
        sim.problem.each_machine().filter(is_unused).map(|machine| sim.machine(machine).price).sum()
    }
}
