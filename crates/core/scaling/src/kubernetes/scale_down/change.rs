//! What a [`Change`] does to the hourly bill, and whether its saving justifies it. A change removes some machines, and
//! may launch others in their place. Machines are launched by offering, which is one kind of machine of a pool.

use crate::fleet::MachineIx;
use crate::kubernetes::max_share;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::Change;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, Price};

impl Change {
    /// A change that launches all of its machines at once.
    pub(super) const fn new(remove: Vec<MachineIx>, add: Vec<(OfferingIx, u64)>) -> Self {
        Self { remove, add, add_later: Vec::new() }
    }

    /// The number of machines of each offering that are launched now or later.
    pub fn all_new_machines(&self) -> BTreeMap<OfferingIx, u64> {
        let mut counts = BTreeMap::new();
        for &(offering, count) in self.add.iter().chain(&self.add_later) {
            *counts.entry(offering).or_default() += count;
        }
        counts
    }

    /// A change that removes one machine and launches none.
    pub(super) fn removal(machine: MachineIx) -> Self {
        Self::new(alloc::vec![machine], Vec::new())
    }

    /// The offering of each machine that the change removes.
    pub(super) fn old_offerings(&self, sim: &Simulation<'_>) -> impl Iterator<Item = OfferingIx> {
        self.remove.iter().filter_map(|&machine| sim.machine(machine).offering)
    }

    /// The hourly price of the machines that the change removes.
    pub(super) fn old_price(&self, sim: &Simulation<'_>) -> Price {
        self.remove.iter().map(|&machine| sim.machine(machine).price).sum()
    }

    /// By how much the change raises the hourly bill, in millionths. Negative if the new machines are cheaper.
    pub(super) fn price_increase(&self, sim: &Simulation<'_>) -> i128 {
        i128::from(sim.input.total_price(&self.add).0) - i128::from(self.old_price(sim).0)
    }

    /// What the change saves per hour after the cost of moving the pods. Zero if it saves nothing.
    pub(super) fn saving(&self, sim: &Simulation<'_>) -> Price {
        let moved_pods = self.remove.iter().map(|&machine| sim.movable_pods(machine).count()).sum();
        self.old_price(sim)
            - sim.input.total_price(&self.add)
            - sim.input.policy.cost.hourly_move_cost(moved_pods)
    }

    /// Whether the change saves at least this percentage of the old price, leaves the minimums met, and does not exceed
    /// `cost.max_share` (the percentage of nodes that may share a label value, such as a zone) by more than before.
    pub(super) fn is_worthwhile(&self, sim: &Simulation<'_>, min_saving_percent: u32) -> bool {
        let saving = u128::from(self.saving(sim).0);
        let old_price = u128::from(self.old_price(sim).0);
        let saves_enough = saving > 0 && saving * 100 >= old_price * u128::from(min_saving_percent);

        // Minimums and shares are checked against the machines of each offering that would remain.
        let counts_before = max_share::machine_counts(sim);
        let mut counts_after = counts_before.clone();
        for &(offering, count) in &self.add {
            counts_after[offering] += count;
        }
        for offering in self.old_offerings(sim) {
            counts_after[offering] = counts_after[offering].saturating_sub(1);
        }

        saves_enough
            && self.old_offerings(sim).all(|old| sim.meets_minimums(old, |offering| counts_after[offering]))
            && max_share::total_excess(sim, &counts_after) <= max_share::total_excess(sim, &counts_before)
    }
}
