//! How scale-down respects topology spread constraints.
//!
//! A removal never gathers all replicas of a topology spread constraint in one domain, and never gives up a zone that a
//! hard constraint needs. A renewal follows both rules for hard constraints, for as long as a pool offers the domain.
//! Neither rule keeps any other machine that [must be removed](must_be_removed).

use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::{HOSTNAME, KubeNode};
use ostler_model::{OfferingIx, RemovalCause, SpecIx};

/// The hard and soft topology spread constraints whose replicas are in several domains before a drain, and must still
/// be in several afterwards. Each is identified by the index of its replica counter in the simulated cluster.
#[derive(Default)]
pub(super) struct ProtectedSpreads(BTreeSet<u32>);

impl ProtectedSpreads {
    /// Collects the constraints of the pods on `machines`. Call it before those pods are evicted.
    pub(super) fn new(sim: &Simulation<'_>, machines: &[MachineIx]) -> Self {
        let mut spreads = BTreeSet::new();
        for &machine in machines.iter().filter(|&&machine| !may_give_up_domains(sim, machine)) {
            for spec in sim.movable_specs(machine) {
                // A preference is no reason to delay a renewal.
                let is_optional = |spread: &u32| {
                    sim.renewal_keeps_domains[machine]
                        && sim.cluster.soft_spread_counters(spec).any(|soft| soft == *spread)
                };
                spreads.extend(sim.cluster.spread_counters(spec).filter(|spread| !is_optional(spread)));
            }
        }
        spreads.retain(|&spread| sim.cluster.occupied_domains(spread) > 1);
        Self(spreads)
    }

    /// The spec's protected constraints whose replicas are now all in one domain, so that the next pod needs another.
    pub(super) fn at_risk(&self, sim: &Simulation<'_>, spec: SpecIx) -> Vec<u32> {
        let spreads = sim.cluster.spread_counters(spec);
        spreads
            .filter(|spread| self.0.contains(spread) && sim.cluster.occupied_domains(*spread) == 1)
            .collect()
    }
}

/// The stopping pods whose successors have yet to be created and must spread over zones, by their replica counters.
///
/// Stopping pods count in no domain. So while a replica of a StatefulSet stops, a simulated drain finds room for
/// another replica in its zone, where only one of their successors will be allowed. The drain must wait until they
/// exist.
pub(super) struct StoppingReplicas(BTreeMap<u32, BoundPod>);

impl StoppingReplicas {
    pub(super) fn new(sim: &Simulation<'_>) -> Self {
        let pods = sim.input.machine_indices().flat_map(|machine| sim.movable_pods(machine));
        let mut by_counter = BTreeMap::new();
        for pod in pods.filter(|pod| pod.is_terminating && spreads_over_zones(sim, pod.spec)) {
            by_counter.extend(sim.cluster.spread_counters(pod.spec).map(|counter| (counter, pod)));
        }
        Self(by_counter)
    }

    /// Keeps the machine while a replica of one of its pods stops, on this machine or on any other.
    pub(super) fn blocker(&self, sim: &Simulation<'_>, machine: MachineIx) -> Option<KeepReason> {
        if self.0.is_empty() || may_give_up_domains(sim, machine) {
            return None;
        }
        let mut counters = sim.movable_specs(machine).flat_map(|spec| sim.cluster.spread_counters(spec));
        let stopping = counters.find_map(|counter| self.0.get(&counter))?;
        Some(KeepReason::WouldCollapseSpread { pod: stopping.full_pod(sim.input).name.clone() })
    }
}

/// Whether the spec has a hard topology spread constraint on a label other than the hostname, such as the zone.
fn spreads_over_zones(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    let Some(spec) = sim.cluster.spec(spec) else { return false };
    spec.spread.iter().any(|constraint| &*constraint.topology != HOSTNAME)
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

/// Whether the machine is removed even if that takes a topology domain away from its pods.
fn may_give_up_domains(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    must_be_removed(sim, machine) && !sim.renewal_keeps_domains[machine]
}

/// Fills in [`Simulation::renewal_keeps_domains`].
pub(super) fn find_renewals_that_keep_domains(sim: &mut Simulation<'_>, templates: &mut TemplateNodes) {
    for machine in sim.input.machine_indices() {
        let machine_info = sim.machine(machine);
        let is_renewal = machine_info.forced_replacement.is_some_and(|cause| cause != RemovalCause::Broken);
        let Some(node) = sim.input.node(machine) else { continue };
        if is_renewal && node.ready {
            let specs: BTreeSet<SpecIx> = sim.movable_specs(machine).collect();
            sim.renewal_keeps_domains[machine] =
                specs.into_iter().all(|spec| are_domains_offered(sim, templates, spec, node));
        }
    }
}

/// Whether a pool offers nodes for the spec in the same domains as `node`, for all of the spec's hard constraints. An
/// offering that the provider refuses does not count. One at its maximum does, because other renewals may
/// be using the room for a moment.
fn are_domains_offered(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    spec: SpecIx,
    node: &KubeNode,
) -> bool {
    let Some(pod_spec) = sim.cluster.spec(spec).filter(|spec| !spec.spread.is_empty()) else { return true };
    let keys =
        pod_spec.spread.iter().map(|constraint| &constraint.topology).filter(|key| ***key != *HOSTNAME);

    let fitting = templates.fitting_offerings(sim, spec);
    fitting.iter().any(|offering: OfferingIx| {
        let offering = &sim.input.offerings[offering];
        let is_offered = offering.max > 0 && !offering.removed_from_config && !offering.is_refused;
        is_offered && keys.clone().all(|key| offering.template.labels.get(key) == node.labels.get(key))
    })
}

/// Whether a pod on the machine [spreads over zones](spreads_over_zones).
pub(super) fn has_zonal_spread(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.movable_specs(machine).any(|spec| spreads_over_zones(sim, spec))
}

/// Whether the machine's evicted pods may stay pending until its node is deleted. Until then the node is an empty
/// domain, which can keep pods with a topology spread constraint from being scheduled elsewhere.
///
/// The drain must finish while they are pending, so all pods must be evictable at once. Unless the machine may give up
/// its domains, its pods must also stop quickly, and none may spread over zones, because the zone could disappear with
/// the node.
pub(super) fn pods_may_wait_for_node_deletion(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    if may_give_up_domains(sim, machine) {
        return sim.can_evict_all_at_once(machine);
    }
    !has_zonal_spread(sim, machine) && sim.is_drain_brief(machine)
}
