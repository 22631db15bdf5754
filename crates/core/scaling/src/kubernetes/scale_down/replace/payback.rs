//! Machines that have [overspent](crate::kubernetes::overspend) the cost of moving their pods are replaced even for a small saving.

use super::Search;
use crate::fleet::MachineIx;
use crate::kubernetes::mix::Load;
use crate::kubernetes::problem::Change;
use crate::kubernetes::tuning::SMALL_SAVING_PERCENT;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, Price};

/// A machine that has paid this much of its moves goes with one that has paid all. Only together do they get large nodes.
const NEARLY_PAID_PERCENT: u32 = 50;

impl Search<'_, '_> {
    pub(super) fn has_nearly_paid(&self, machine: MachineIx) -> bool {
        self.has_paid(machine, NEARLY_PAID_PERCENT)
    }

    fn has_paid(&self, machine: MachineIx, percent: u32) -> bool {
        let problem = self.sim.problem;
        self.review.machines[machine].overspend.is_some_and(|account| {
            account.has_reached(percent, problem.now)
                && problem.now.since(account.since) >= problem.unneeded_for(machine, false)
        })
    }

    /// One machine has paid, and those that have nearly paid make up most of the price.
    pub(super) fn have_paid(&self, machines: &[MachineIx]) -> bool {
        let price_of = |has_nearly_paid: bool| -> Price {
            let some = machines.iter().filter(|&&machine| self.has_nearly_paid(machine) == has_nearly_paid);
            some.map(|&machine| self.sim.machine(machine).price).sum()
        };
        machines.iter().any(|&machine| self.has_paid(machine, 100)) && price_of(true) >= price_of(false)
    }

    /// The machines that have nearly paid, if one has paid. At a steady load, others follow, which may complete a large node.
    pub(super) fn paid_among(&self, machines: &[MachineIx]) -> Vec<MachineIx> {
        let (mut paid, others): (Vec<_>, Vec<_>) =
            machines.iter().partition(|&&machine| self.has_nearly_paid(machine));
        if !self.have_paid(&paid) {
            return Vec::new();
        }

        if self.review.parts.is_steady(self.sim, paid[0]) {
            paid.extend(others.into_iter().take(paid.len()));
        }
        paid
    }

    /// While pods come and go, machines pay only for better types. Any dip in the load would otherwise move their pods.
    pub(super) fn pay_for(&self, machines: &[MachineIx], change: &Change) -> bool {
        self.have_paid(machines)
            && (self.review.parts.is_steady(self.sim, change.remove[0]) || self.has_better_types(change))
    }

    pub(super) fn min_saving_percent(&self, is_paid_for: bool) -> u32 {
        let policy = self.sim.problem.policy;
        if is_paid_for && policy.takes_small_savings {
            SMALL_SAVING_PERCENT
        } else {
            policy.min_saving_percent.min(100)
        }
    }

    pub(super) fn saves_enough(&self, change: &Change) -> bool {
        let percent = self.min_saving_percent(self.pay_for(&change.remove, change));
        change.pays(self.sim, percent)
            && !change.only_follows_spot_prices(self.sim, percent)
            && !change.gathers_spot_nodes(self.sim)
    }

    /// What the change saves beyond the least that it must.
    pub(super) fn spare_saving(&self, change: &Change) -> Price {
        let percent = self.min_saving_percent(self.pay_for(&change.remove, change));
        change.saving(self.sim) - Price(change.price(self.sim).0 / 100).times(percent.into())
    }

    /// Whether the change would also save money if the old and the new machines were all full.
    fn has_better_types(&self, change: &Change) -> bool {
        let sim = &*self.sim;
        let specs = change.remove.iter().flat_map(|&machine| sim.specs_on(machine));
        let load = Load::of(specs.map(|spec| (sim.ledger.request(spec), 1)));
        let old: Vec<_> =
            change.remove.iter().filter_map(|&machine| Some((sim.machine(machine).offering?, 1))).collect();

        self.cost_when_full(&load, &change.add) * 100
            <= self.cost_when_full(&load, &old) * u128::from(100 - SMALL_SAVING_PERCENT)
    }

    fn cost_when_full(&self, load: &Load, machines: &[(OfferingIx, u64)]) -> u128 {
        let mut room = alloc::vec![0_i64; self.sim.ledger.resource_names().len()];
        for &(offering, count) in machines {
            for (sum, free) in room.iter_mut().zip(&self.finder.probes.free[offering]) {
                *sum = sum.saturating_add(free.saturating_mul(count.cast_signed()));
            }
        }

        load.cost_when_full(&room, self.sim.problem.price_of(machines))
    }
}
