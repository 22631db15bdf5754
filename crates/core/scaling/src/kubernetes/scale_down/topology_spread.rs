//! How scale-down respects topology spread constraints.
//!
//! A removal that only saves money never gathers all replicas of a topology spread constraint in one domain, and never
//! gives up a zone that a hard constraint needs. Neither rule keeps a machine that [must be removed](must_be_removed).

use crate::fleet::MachineIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::HOSTNAME;

/// The hard and soft topology spread constraints whose replicas are in several domains before a drain, and must still
/// be in several afterwards. Each is identified by the index of its replica counter in the simulated cluster.
#[derive(Default)]
pub(super) struct ProtectedSpreads(BTreeSet<u32>);

impl ProtectedSpreads {
    /// Collects the constraints of the pods on `machines`. Call it before those pods are evicted.
    pub(super) fn new(sim: &Simulation<'_>, machines: &[MachineIx]) -> Self {
        let spreads = machines
            .iter()
            .filter(|&&machine| !must_be_removed(sim, machine))
            .flat_map(|&machine| sim.movable_specs(machine))
            .flat_map(|spec| sim.cluster.spread_counters(spec));
        Self(spreads.filter(|&spread| sim.cluster.occupied_domains(spread) > 1).collect())
    }

    /// The spec's protected constraints whose replicas are now all in one domain, so that the next pod needs another.
    pub(super) fn at_risk(&self, sim: &Simulation<'_>, spec: SpecIx) -> Vec<u32> {
        let spreads = sim.cluster.spread_counters(spec);
        spreads
            .filter(|spread| self.0.contains(spread) && sim.cluster.occupied_domains(*spread) == 1)
            .collect()
    }
}

/// Whether the spec has a hard topology spread constraint on the hostname label.
pub(super) fn spreads_over_hosts(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    let Some(spec) = sim.cluster.spec(spec) else { return false };
    spec.spread.iter().any(|constraint| &*constraint.topology == HOSTNAME)
}

/// Returns the machines among `others` that keep the pods on `machines` from being packed more tightly.
///
/// If pods spread over hosts, one full host without a replica limits every other host to `maxSkew` replicas.
pub(super) fn skew_limiting_machines(
    sim: &Simulation<'_>,
    machines: &[MachineIx],
    others: &[MachineIx],
) -> Vec<MachineIx> {
    let specs = machines.iter().flat_map(|&machine| sim.movable_specs(machine));
    let specs: BTreeSet<SpecIx> = specs.filter(|&spec| spreads_over_hosts(sim, spec)).collect();
    let limits_skew = |machine: MachineIx, spec: SpecIx| {
        let Some(node) = sim.nodes[machine] else { return false };
        sim.cluster.passes_static_filters(spec, node)
            && !sim.cluster.fits(spec, node)
            && sim.movable_specs(machine).all(|other| other != spec)
    };
    others.iter().copied().filter(|&machine| specs.iter().any(|&spec| limits_skew(machine, spec))).collect()
}

/// Whether the machine is removed for another reason than cost: it must be replaced (it is outdated, expired, broken or
/// no longer configured), counts toward an exceeded maximum, or is not ready.
pub(super) fn must_be_removed(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let machine_info = sim.machine(machine);
    let exceeds_maximum =
        machine_info.offering.is_some_and(|offering| sim.limits.exceeded_maximum(offering).is_some());
    machine_info.must_be_replaced()
        || exceeds_maximum
        || !sim.input.node(machine).is_some_and(|node| node.ready)
}

/// Whether a pod on the machine has a hard topology spread constraint on a label other than the hostname, such as the
/// zone.
pub(super) fn has_zonal_spread(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let specs = sim.movable_specs(machine).filter_map(|spec| sim.cluster.spec(spec));
    specs.flat_map(|spec| &spec.spread).any(|constraint| &*constraint.topology != HOSTNAME)
}

/// Whether the machine's evicted pods may stay pending until its node is deleted. Until then the node is an empty
/// domain, which can keep pods with a topology spread constraint from being scheduled elsewhere.
///
/// The drain must finish while they are pending, so all pods must be evictable at once. Deleting the node may
/// also give up a zone, so pods that spread over zones may wait only if the machine must be removed.
pub(super) fn pods_may_wait_for_node_deletion(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    (must_be_removed(sim, machine) || !has_zonal_spread(sim, machine)) && can_evict_all_at_once(sim, machine)
}

/// Whether all pods on the machine can be evicted without waiting for a PodDisruptionBudget, or for a surge pod, which
/// is a replacement that must start first.
pub(super) fn can_evict_all_at_once(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    if sim.movable_pods(machine).any(|pod| pod.moves_by_surge) {
        return false;
    }
    sim.input.cluster.pdbs.iter().all(|pdb| {
        let specs = sim.specs_subject_to_pdbs(machine).filter_map(|spec| sim.cluster.spec(spec));
        specs.filter(|spec| pdb.covers(spec)).count() <= pdb.allowed as usize
    })
}
