//! In which order machines are looked at, and which of them are worth keeping.

use super::Going;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::pods::binpack;
use crate::pods::keep;
use crate::pods::problem::Machine;
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::Timestamp;

/// What each machine gives for its price.
pub(super) struct Values {
    /// Worth of what a machine has for its price, the more the better; by place of the machine.
    gives: Vec<i64>,
    /// Capacity and price of the machines with pods.
    loaded: BTreeSet<(Vec<i64>, u64)>,
}

impl Values {
    pub(super) fn of(sim: &Simulation<'_>) -> Self {
        let problem = sim.problem;
        let mut rows: BTreeSet<(Vec<i64>, u64)> = BTreeSet::new();
        let mut loaded = BTreeSet::new();
        let mut demand = alloc::vec![0_i128; sim.ledger.resource_names().len()];
        for (n, machine) in problem.machines.iter().enumerate() {
            let (Some(node), Stage::Up) = (sim.nodes[n], machine.stage) else { continue };
            let has = sim.ledger.capacity(node);
            // It has none once it has been taken out.
            if machine.pool.is_none() || has.is_empty() {
                continue;
            }
            rows.insert((has.to_vec(), machine.price.0));
            if sim.movable(MachineIx(n)).next().is_some() {
                loaded.insert((has.to_vec(), machine.price.0));
            }
            let columns = has.iter().zip(sim.ledger.free(node));
            demand.iter_mut().zip(columns).for_each(|(sum, (has, free))| *sum += i128::from(has - free));
        }
        let rows: Vec<(Vec<i64>, u64)> = rows.into_iter().collect();
        let prices = binpack::Prices::of(&rows, &demand);
        let gives = (0..problem.machines.len()).map(|n| match sim.nodes[n] {
            Some(node) => prices.worth_per_price(sim.ledger.capacity(node), problem.machines[n].price.0),
            None => 0,
        });
        Self { gives: gives.collect(), loaded }
    }

    /// Could it take all pods of a machine that costs so much more that the move would be worth it, as a prepaid one can?
    fn is_a_bargain(&self, sim: &Simulation<'_>, machine: MachineIx) -> bool {
        let has = sim.nodes[machine].map_or(&[][..], |node| sim.ledger.capacity(node));
        let percent = u128::from(100 - sim.problem.policy.min_saving_percent.min(100));
        let own = u128::from(sim.machine(machine).price.0) * 100;
        let is_dearer = |price: u64| own > 0 && own < u128::from(price) * percent;
        self.loaded
            .iter()
            .any(|(other, price)| is_dearer(*price) && other.iter().zip(has).all(|(a, b)| a <= b))
    }

    /// The more the better.
    pub(super) fn gives(&self, machine: MachineIx) -> i64 {
        self.gives[machine]
    }
}

/// Machines that nothing keeps: those in whose place others have come; those found unneeded before, the longest first;
/// then the empty ones; then those that give the least for their price, of equals the least used.
pub(super) fn candidates(sim: &Simulation<'_>, go: &Going<'_, '_>, found: &[Removal]) -> Vec<MachineIx> {
    let gone: BTreeSet<MachineIx> = found.iter().map(|removal| removal.machine).collect();
    let free = |machine: &MachineIx| !go.kept.contains_key(machine) && !gone.contains(machine);
    let mut list: Vec<MachineIx> = sim.order.iter().copied().filter(free).collect();
    list.sort_by_cached_key(|&machine| worth_keeping(sim, &go.values, machine));
    list
}

/// If there were more of them than a plan can look at: after those that have been replaced or found unneeded already,
/// whose clocks run, each has its turn.
pub(super) fn in_turn(sim: &Simulation<'_>, mut list: Vec<MachineIx>) -> Vec<MachineIx> {
    let from = &sim.problem.turn.empty;
    if from.is_some() {
        let known = |machine: &Machine| machine.replaced || machine.unneeded_since.is_some();
        let first = list.iter().take_while(|&&machine| known(sim.machine(machine))).count();
        by_name_from(sim, &mut list[first..], from);
    }
    list
}

/// By name, from this one on and around.
pub(super) fn by_name_from(sim: &Simulation<'_>, machines: &mut [MachineIx], from: &Option<Arc<str>>) {
    machines.sort_by_cached_key(|&machine| {
        let name = &sim.machine(machine).name;
        (from.as_ref().is_some_and(|from| name < from), name.clone())
    });
}

/// The greater, the later a machine goes; of equals the first by name.
type Rank = (bool, Timestamp, bool, i64, u32, (u64, usize), Arc<str>);

pub(super) fn worth_keeping(sim: &Simulation<'_>, values: &Values, machine: MachineIx) -> Rank {
    let record = sim.machine(machine);
    let loaded = sim.movable(machine).next().is_some() || values.is_a_bargain(sim, machine);
    let since = record.unneeded_since.unwrap_or(Timestamp(u64::MAX));
    let specs = sim.movable(machine).map(|pod| sim.problem.cluster.pods[pod as usize].spec);
    (
        !record.replaced,
        since,
        loaded,
        values.gives(machine),
        keep::used::share(sim, machine),
        sim.problem.node(machine).map(|node| sim.ledger.loss(specs, node)).unwrap_or_default(),
        record.name.clone(),
    )
}
