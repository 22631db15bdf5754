//! Decides how much a replacement must save.
//!
//! Usually it must save the percentage in the setting `min_saving`. But a machine may waste a little for a long time.
//! Its [overspend](crate::kubernetes::overspend) is what it has cost so far beyond the best new nodes for its pods.
//! Once that has reached its *move cost*, the cost of moving the pods, the machine has *overspent*, and a saving of
//! [`SMALL_SAVING_PERCENT`] can be enough. Either way, new machines that cost more when full must
//! [earn that loss](ReplacementSearch::lasting_saving) first.

use super::ReplacementSearch;
use crate::fleet::MachineIx;
use crate::kubernetes::mix::Load;
use crate::kubernetes::tuning::SMALL_SAVING_PERCENT;
use crate::kubernetes::types::Change;
use alloc::vec::Vec;
use ostler_model::{Millis, OfferingIx, Price};

/// A machine whose overspend has reached this percentage of its move cost is replaced along with one that has reached
/// all of it. Only together can they get large nodes.
const NEARLY_OVERSPENT_PERCENT: u32 = 50;

/// Free room is assumed to last for one night in each day, unless the load has already been unchanged for longer.
const NIGHT: Millis = Millis::secs(8 * 3600);
const DAY: Millis = Millis::secs(24 * 3600);

/// What the pods of a change would cost on machines like its old ones and like its new ones, if those were full.
struct FullCosts {
    old: u128,
    new: u128,
}

impl ReplacementSearch<'_, '_> {
    /// Whether the machine's overspend has reached at least [`NEARLY_OVERSPENT_PERCENT`] of its move cost.
    pub(super) fn has_nearly_overspent(&self, machine: MachineIx) -> bool {
        self.overspend_has_reached(machine, NEARLY_OVERSPENT_PERCENT)
    }

    /// Whether the machine's overspend has reached this percentage of its move cost, and has been accumulating for at
    /// least the `unneeded` time.
    fn overspend_has_reached(&self, machine: MachineIx, percent: u32) -> bool {
        let input = self.sim.input;
        let Some(overspend) = self.candidates.machines[machine].overspend else { return false };
        overspend.has_reached(percent, input.now)
            && input.now.since(overspend.since) >= input.unneeded_time_with_pods(machine)
    }

    /// Whether the machines have overspent as a set: one of them fully, and those that have nearly overspent make up at
    /// least half of the total price. For example, three machines of one price qualify at 100 %, 60 % and 0 % of their
    /// move costs, but not at 100 %, 40 % and 0 %.
    pub(super) fn have_overspent(&self, machines: &[MachineIx]) -> bool {
        if !machines.iter().any(|&machine| self.overspend_has_reached(machine, 100)) {
            return false;
        }

        let mut price_of_overspent = Price::ZERO;
        let mut price_of_others = Price::ZERO;
        for &machine in machines {
            let price = self.sim.machine(machine).price;
            if self.has_nearly_overspent(machine) {
                price_of_overspent += price;
            } else {
                price_of_others += price;
            }
        }
        price_of_overspent >= price_of_others
    }

    /// Selects the machines to replace together for their overspend. Empty unless one has overspent fully. Otherwise,
    /// all that have nearly overspent, and at a steady load some of the others too.
    pub(super) fn select_overspent(&self, machines: &[MachineIx]) -> Vec<MachineIx> {
        let (mut selected, others): (Vec<_>, Vec<_>) =
            machines.iter().partition(|&&machine| self.has_nearly_overspent(machine));
        if !self.have_overspent(&selected) {
            return Vec::new();
        }

        // At a steady load, when no replica has been created for a while, add up to as many other machines, whose pods
        // may help to fill a large node.
        if self.candidates.groups.has_steady_load(self.sim, selected[0]) {
            selected.extend(others.into_iter().take(selected.len()));
        }
        selected
    }

    /// Whether the overspend of `machines` justifies the change even for a small saving. Unless the load is steady, the
    /// change must also bring better instance types, or any dip in the load would move pods.
    pub(super) fn justifies_small_saving(&self, machines: &[MachineIx], change: &Change) -> bool {
        self.have_overspent(machines)
            && (self.candidates.groups.has_steady_load(self.sim, change.remove[0])
                || self.has_better_types(change))
    }

    /// The percentage of the old price that a replacement must save.
    pub(super) fn min_saving_percent(&self, have_overspent: bool) -> u32 {
        let policy = self.sim.input.policy;
        // `takes_small_savings` is set unless the user has configured `min_saving`.
        if have_overspent && policy.takes_small_savings {
            SMALL_SAVING_PERCENT
        } else {
            policy.min_saving_percent.min(100)
        }
    }

    /// Whether the change saves the required percentage. It must not merely exchange spot types for slightly cheaper
    /// ones, or put too much of a pool into one spot market (one instance type in one zone).
    pub(super) fn saves_enough(&self, change: &Change) -> bool {
        let percent = self.min_saving_percent(self.justifies_small_saving(&change.remove, change));
        change.is_worthwhile(self.sim, percent)
            && self.lasting_saving(change).times(100) >= change.old_price(self.sim).times(percent.into())
            && !change.only_chases_spot_prices(self.sim, percent)
            && !change.concentrates_spot_nodes(self.sim)
    }

    /// What the change saves per hour beyond the required percentage.
    pub(super) fn saving_above_minimum(&self, change: &Change) -> Price {
        let percent = self.min_saving_percent(self.justifies_small_saving(&change.remove, change));
        change.saving(self.sim) - Price(change.old_price(self.sim).0 / 100).times(percent.into())
    }

    /// What the change saves per hour, after the new machines have earned what they lose when the load returns.
    ///
    /// Say that a large node for 4.00 is a quarter empty at night, and its pods fit on small ones for 3.20. If these
    /// cost 5 % more when full, because each has its own DaemonSet pods, they lose 0.15 in every hour of the day.
    /// Eight hours must earn that, so the saving of 0.80 counts as 0.35.
    pub(super) fn lasting_saving(&self, change: &Change) -> Price {
        let FullCosts { old, new } = self.costs_when_full(change);
        let new_price = u128::from(self.sim.input.total_price(&change.add).0);
        let loss = new_price * new.saturating_sub(old) / new.max(1);
        let quiet_time = self.candidates.groups.time_without_new_pods(self.sim, change.remove[0]);
        let loss_per_quiet_hour = loss * u128::from(DAY.0) / u128::from(quiet_time.clamp(NIGHT, DAY).0);
        change.saving(self.sim) - Price(u64::try_from(loss_per_quiet_hour).unwrap_or(u64::MAX))
    }

    /// Whether the change would save [`SMALL_SAVING_PERCENT`] even if both the old and the new machines were full. The
    /// saving then comes from the instance types, and not just from giving up free room.
    fn has_better_types(&self, change: &Change) -> bool {
        let FullCosts { old, new } = self.costs_when_full(change);
        new * 100 <= old * u128::from(100 - SMALL_SAVING_PERCENT)
    }

    fn costs_when_full(&self, change: &Change) -> FullCosts {
        let sim = &*self.sim;
        let specs = change.remove.iter().flat_map(|&machine| sim.movable_specs(machine));
        let load = Load::from_requests(specs.map(|spec| (sim.cluster.request(spec), 1)));
        let old: Vec<_> = change.old_offerings(sim).map(|offering| (offering, 1)).collect();
        FullCosts { old: self.cost_when_full(&load, &old), new: self.cost_when_full(&load, &change.add) }
    }

    /// [`Load::cost_when_full`] for a list of offerings, each with a number of machines, taken as one large machine.
    fn cost_when_full(&self, load: &Load, machines: &[(OfferingIx, u64)]) -> u128 {
        let mut total_free = alloc::vec![0_i64; self.sim.cluster.resource_names().len()];
        for &(offering, count) in machines {
            for (total, free) in total_free.iter_mut().zip(&self.finder.templates.free[offering]) {
                *total = total.saturating_add(free.saturating_mul(count.cast_signed()));
            }
        }

        load.cost_when_full(&total_free, self.sim.input.total_price(machines))
    }
}
