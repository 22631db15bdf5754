//! Continues a replacement that saves money, when the next of its old machines may be drained but finds no room.
//!
//! That is normal, because a replacement launches its machines in [steps](super::steps). It also happens if the load
//! has risen since the last step. An old machine is *stuck* if it cannot be drained, usually because its pods fit on no
//! other node.

use super::ReplacementSearch;
use super::finder::{Replacement, SearchOptions, ZERO_SEARCH_TIME};
use crate::fleet::MachineIx;
use crate::kubernetes::scale_down::proposal::Proposal;
use crate::kubernetes::scale_down::verdict::Verdict;
use crate::kubernetes::types::KeepReason;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{ChangeIx, Price, RemovalCause};

impl ReplacementSearch<'_, '_> {
    /// Returns the next launches of a replacement in progress that has `stuck` old machines, and adds a wait for those
    /// whose turn has not come. A replacement that would no longer save money gets neither, and so ends.
    pub(super) fn find_next_step(
        &mut self,
        stuck: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        let mut stuck_by_change: BTreeMap<ChangeIx, Vec<MachineIx>> = BTreeMap::new();
        for &machine in stuck {
            if let Some(change) = self.sim.machine(machine).replaced_by
                && self.candidates.machines[machine].forced_removal.is_none()
            {
                stuck_by_change.entry(change).or_default().push(machine);
            }
        }

        let mut chosen = None;
        for (change, old) in stuck_by_change {
            let is_changing = chosen.is_some() || self.is_changing(change);
            let mut ready = Vec::new();
            let mut waits = Vec::new();
            for &machine in &old {
                match self.reason_to_delay_step(machine, is_changing) {
                    Some(reason) => waits.push(Proposal::Wait { machine, reason, removal_wait: None }),
                    None => ready.push(machine),
                }
            }

            if ready.is_empty() {
                proposals.append(&mut waits);
            } else if let Some(target) = self.worthwhile_target(change, old) {
                let turns = self.next_turns(&ready);
                chosen = Some(self.first_step_or_all(target, &turns));
            }
        }
        chosen
    }

    /// Why nothing is launched for an old machine now. `is_changing` says whether its replacement
    /// [is changing](Self::is_changing), or another one has its step in this plan.
    fn reason_to_delay_step(&self, machine: MachineIx, is_changing: bool) -> Option<KeepReason> {
        let cause = RemovalCause::Consolidated;
        let group = self.candidates.groups.group_of(self.sim, machine);
        if let Some(blocker) = &self.candidates.machines[machine].temporary_blocker {
            return Some(blocker.clone());
        }
        if let Err(reason) = self.budgets.check(self.sim, machine, cause) {
            return Some(reason);
        }
        let must_wait = is_changing || group.has_drain_in_transition || group.awaits_replacement_launch;
        must_wait.then_some(KeepReason::AwaitsOtherNodes { cause })
    }

    /// Whether a new machine of the replacement is starting, or the drain of an old one begins in this plan. How much
    /// room is missing shows only after that.
    fn is_changing(&self, change: ChangeIx) -> bool {
        self.sim.input.machine_indices().any(|machine| {
            let machine_info = self.sim.machine(machine);
            let begins_drain = self.candidates.machines[machine].verdict == Verdict::Drain;
            (machine_info.launched_by == Some(change) && machine_info.stage.is_starting())
                || (machine_info.replaced_by == Some(change) && begins_drain)
        })
    }

    /// The further machines that all of the `old` ones need. `None` if they need none, or if abandoning the
    /// replacement, and removing its unused new machines, would save more.
    fn worthwhile_target(&mut self, change: ChangeIx, old: Vec<MachineIx>) -> Option<Replacement> {
        // Tight packing may find room for all pods where the scheduler does not. In that case, start with no new
        // machine, and add one for each pod that the scheduler leaves over.
        let options = SearchOptions {
            search_time: ZERO_SEARCH_TIME,
            ..SearchOptions::keeping_priority(self.sim, &old)
        };
        let cheapest = self.finder.cheapest(self.sim, &old, options, |_| true);
        let target = self
            .add_machines_until_feasible(cheapest.unwrap_or(Replacement::without_launches(old, options)))?;

        let saves_money = target.change.saving(self.sim) > self.price_of_unused_machines(change);
        (saves_money && !target.change.add.is_empty()).then_some(target)
    }

    /// The hourly price of the replacement's new machines that have no movable pods, and are not about to get any.
    fn price_of_unused_machines(&self, change: ChangeIx) -> Price {
        let sim = &*self.sim;
        let is_unused = |&machine: &MachineIx| {
            sim.machine(machine).launched_by == Some(change)
                && !sim.has_movable_pods(machine)
                && !self.finder.drains.receivers.contains(&machine)
        };
        sim.input.machine_indices().filter(is_unused).map(|machine| sim.machine(machine).price).sum()
    }
}
