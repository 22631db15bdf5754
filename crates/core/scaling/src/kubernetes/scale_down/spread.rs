//! Saving money never gathers all replicas with a topology spread in one domain, and never gives up a zone that a hard one
//! needs.

use crate::fleet::MachineIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::HOSTNAME;

/// The ledger's counts of replicas that are in several domains, and are to stay so.
#[derive(Default)]
pub(super) struct SpreadOut(BTreeSet<u32>);

impl SpreadOut {
    /// Before these machines are emptied. No preference holds a machine that must go.
    pub(super) fn of(sim: &Simulation<'_>, machines: &[MachineIx]) -> Self {
        let optional = machines.iter().copied().filter(|&machine| !must_go(sim, machine));
        let groups =
            optional.flat_map(|machine| sim.specs_on(machine)).flat_map(|spec| sim.ledger.spreads(spec));
        Self(groups.filter(|&group| sim.ledger.domains(group) > 1).collect())
    }

    /// Those that need such a pod to go to a second domain.
    pub(super) fn at_risk(&self, sim: &Simulation<'_>, spec: SpecIx) -> Vec<u32> {
        let groups = sim.ledger.spreads(spec);
        groups.filter(|group| self.0.contains(group) && sim.ledger.domains(*group) == 1).collect()
    }
}

pub(super) fn is_over_hosts(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    sim.ledger.spec(spec).is_some_and(|spec| spec.spread.iter().any(|rule| &*rule.topology == HOSTNAME))
}

/// A full host without a replica of a spread over hosts limits all other hosts to `maxSkew`. Returns those of `others` that do
/// this to the pods of `set`.
pub(super) fn pinning(sim: &Simulation<'_>, set: &[MachineIx], others: &[MachineIx]) -> Vec<MachineIx> {
    let specs = set.iter().flat_map(|&machine| sim.specs_on(machine));
    let specs: BTreeSet<SpecIx> = specs.filter(|&spec| is_over_hosts(sim, spec)).collect();
    let pins = |machine: MachineIx, spec: SpecIx| {
        let Some(node) = sim.nodes[machine] else { return false };
        sim.ledger.static_fit(spec, node)
            && !sim.ledger.fits(spec, node)
            && sim.specs_on(machine).all(|other| other != spec)
    };
    others.iter().copied().filter(|other| specs.iter().any(|&spec| pins(*other, spec))).collect()
}

pub(super) fn must_go(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let record = sim.machine(machine);
    let surplus = record.offering.is_some_and(|offering| sim.supply.exceeded(offering).is_some());
    record.needs_renewal() || surplus || !sim.problem.node(machine).is_some_and(|node| node.ready)
}

/// Does a pod on it have a hard spread over something larger than hosts?
pub(super) fn holds_a_zone(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let specs = sim.specs_on(machine).filter_map(|spec| sim.ledger.spec(spec));
    specs.flat_map(|spec| &spec.spread).any(|rule| &*rule.topology != HOSTNAME)
}

/// Until a node is gone it is an empty domain, which keeps spread pods from going elsewhere. May they wait for its end?
pub(super) fn may_vanish(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    (must_go(sim, machine) || !holds_a_zone(sim, machine)) && leaves_at_once(sim, machine)
}

/// May everything on the machine be evicted without waiting for one another, or for a successor?
pub(super) fn leaves_at_once(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    if sim.movable(machine).any(|pod| pod.surges) {
        return false;
    }
    sim.problem.cluster.budgets.iter().all(|budget| {
        let specs = sim.budgeted_specs_on(machine).filter_map(|spec| sim.ledger.spec(spec));
        let covered = specs.filter(|spec| budget.covers(spec));
        covered.count() <= budget.allowed as usize
    })
}
