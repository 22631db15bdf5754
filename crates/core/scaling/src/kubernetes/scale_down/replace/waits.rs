//! Lets the old machines of a replacement that saves money wait until they have been unneeded for long enough.

use super::ReplacementSearch;
use crate::fleet::MachineIx;
use crate::kubernetes::findings::ReplacementShare;
use crate::kubernetes::scale_down::proposal::Proposal;
use crate::kubernetes::scale_down::waiting;
use crate::kubernetes::types::{Change, KeepReason};
use alloc::vec::Vec;
use ostler_model::{Price, RemovalCause};

/// The old machines of a replacement, each with its share.
pub(super) type Shares = Vec<(MachineIx, ReplacementShare)>;

impl ReplacementSearch<'_, '_> {
    /// Divides the saving of a change among its old machines, in proportion to their prices.
    pub(super) fn shares_in(&self, change: &Change) -> Shares {
        let old_price = u128::from(change.old_price(self.sim).0);
        let saving = u128::from(change.saving(self.sim).0);

        let mut overspent = change.remove.clone();
        overspent.retain(|&machine| self.has_nearly_overspent(machine));
        if !self.justifies_small_saving(&overspent, change) {
            overspent.clear();
        }

        let mut shares = Vec::new();
        for &machine in &change.remove {
            let share = u128::from(self.sim.machine(machine).price.0) * saving / old_price.max(1);
            let hourly_saving = Price(u64::try_from(share).unwrap_or(u64::MAX));
            shares.push((
                machine,
                ReplacementShare { hourly_saving, has_overspent: overspent.contains(&machine) },
            ));
        }
        shares
    }

    /// Proposes a wait for each of the machines. Returns those that can be replaced now.
    pub(super) fn propose_waits(&mut self, shares: &Shares, proposals: &mut Vec<Proposal>) -> Vec<MachineIx> {
        // Machines that have overspent share one wait, so that they are replaced together. If `unneeded` is 10 minutes,
        // and two of them have been unneeded for 8 and 3 minutes, both are ready in 2 minutes at the latest.
        let overspent = shares.iter().filter(|(_, share)| share.has_overspent);
        let shared_end =
            overspent.map(|&(machine, _)| waiting::end_of_unneeded_time(self.sim, machine)).min();

        let mut ready = Vec::new();
        for &(machine, share) in shares {
            let mut removal_wait =
                waiting::removal_wait(self.sim, self.candidates, machine, share.hourly_saving);
            if let Some(end) = shared_end
                && share.has_overspent
            {
                removal_wait.ends_at =
                    removal_wait.ends_at.min(end).max(waiting::earliest_removal(self.sim, machine));
            }

            let reason = if self.sim.input.now < removal_wait.ends_at {
                self.candidates.machines[machine]
                    .temporary_blocker
                    .clone()
                    .unwrap_or(KeepReason::AwaitsUnneededTime)
            } else if let Some(reason) = self.reason_to_delay_launch(machine, RemovalCause::Consolidated) {
                reason
            } else {
                // This reason remains only if no replacement begins for the ready machines.
                ready.push(machine);
                KeepReason::AwaitsUnneededTime
            };
            proposals.push(Proposal::Choose { machine, share });
            proposals.push(Proposal::Wait { machine, reason, removal_wait: Some(removal_wait) });
        }
        ready
    }
}
