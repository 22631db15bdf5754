//! Steers an evicted pod to a node that also has room for the pods that must run on the same host.
//!
//! A pod with a required affinity is a *dependent*, and the pod that the affinity selects is its *affinity target*.
//! kube-scheduler places the target first, and leaves no room for its dependents. So while a target moves, Ostler
//! closes (taints with `PreferNoSchedule`) the nodes that could hold the target but not its dependents.

use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::PodRole;
use crate::kubernetes::scale_up::has_room;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::HOSTNAME;

/// Tainting and untainting a node takes two API writes, so pods are not steered if Ostler manages more nodes than this.
const NODES_MAX: usize = 500;

/// The affinity targets on the managed machines. Empty if steering is off or not needed.
#[derive(Default)]
pub(super) struct AffinitySteering {
    targets: BTreeMap<MachineIx, Vec<AffinityTarget>>,
    /// The free resources of each managed node, not counting the pods that this plan expects there.
    free: BTreeMap<NodeIx, Vec<i64>>,
}

/// A pod on whose host other pods must run.
struct AffinityTarget {
    spec: SpecIx,
    /// The total requests of the pod, of the dependents on its node, and of one pod of each pending dependent spec.
    requests_with_dependents: Vec<i64>,
}

impl AffinitySteering {
    pub(super) fn new(sim: &Simulation<'_>) -> Self {
        let input = sim.input;
        let dependent_specs: BTreeSet<SpecIx> = SpecIx::enumerate(&input.cluster.specs)
            .filter(|(_, spec)| spec.affinity.iter().any(|term| &*term.topology == HOSTNAME))
            .map(|(index, _)| index)
            .collect();
        let managed_machines =
            || input.machine_indices().filter(|&machine| sim.machine(machine).offering.is_some());
        if dependent_specs.is_empty()
            || !input.policy.close
            || !input.tuning.steers_affinity_targets
            || managed_machines().count() > NODES_MAX
        {
            return Self::default();
        }

        let pending =
            input.cluster.pods.iter().filter(|pod| pod.is_pending() && dependent_specs.contains(&pod.spec));
        let pending_dependents: BTreeSet<SpecIx> = pending.map(|pod| pod.spec).collect();

        let mut steering = Self::default();
        for machine in managed_machines() {
            let Some(node) = sim.nodes[machine] else { continue };
            let used = total_requests(sim, sim.pods[machine].iter().map(|pod| pod.spec));
            let free = sim.cluster.capacity(node).iter().zip(used).map(|(capacity, used)| capacity - used);
            steering.free.insert(node, free.collect());

            let targets = affinity_targets_on(sim, machine, &dependent_specs, &pending_dependents);
            if !targets.is_empty() {
                steering.targets.insert(machine, targets);
            }
        }
        steering
    }

    pub(super) fn has_affinity_targets(&self, machine: MachineIx) -> bool {
        self.targets.contains_key(&machine)
    }

    /// Whether to taint the node: it could hold one of the affinity targets of the `drained` machine, but not together
    /// with the target's dependents.
    pub(super) fn should_taint(&self, sim: &Simulation<'_>, drained: MachineIx, node: NodeIx) -> bool {
        let Some(targets) = self.targets.get(&drained) else { return false };
        let Some(free) = self.free.get(&node) else { return false };
        targets.iter().any(|target| {
            has_room(sim.cluster.request(target.spec), free)
                && !has_room(&target.requests_with_dependents, free)
                && sim.cluster.passes_static_filters(target.spec, node)
        })
    }
}

/// The specs on the machine that have a dependent, either on the same machine or pending.
fn affinity_targets_on(
    sim: &Simulation<'_>,
    machine: MachineIx,
    dependent_specs: &BTreeSet<SpecIx>,
    pending_dependents: &BTreeSet<SpecIx>,
) -> Vec<AffinityTarget> {
    // A terminating pod counts too, because its successor may not have a node yet.
    let specs =
        sim.pods[machine].iter().filter(|pod| pod.role != PodRole::DaemonSetOrMirror).map(|pod| pod.spec);
    let mut all_dependents: Vec<SpecIx> =
        specs.clone().filter(|spec| dependent_specs.contains(spec)).collect();
    all_dependents.extend(pending_dependents);

    let mut targets = Vec::new();
    for spec in specs.collect::<BTreeSet<SpecIx>>() {
        let mut dependents = all_dependents
            .iter()
            .copied()
            .filter(|&dependent| dependent != spec && sim.cluster.has_affinity_to(dependent, spec))
            .peekable();
        if dependents.peek().is_some() {
            let requests_with_dependents = total_requests(sim, dependents.chain([spec]));
            targets.push(AffinityTarget { spec, requests_with_dependents });
        }
    }
    targets
}

/// For each resource, the sum of the requests of one pod for each of `specs`.
fn total_requests(sim: &Simulation<'_>, specs: impl Iterator<Item = SpecIx>) -> Vec<i64> {
    let mut totals = alloc::vec![0_i64; sim.cluster.resource_names().len()];
    for spec in specs {
        for (total, &request) in totals.iter_mut().zip(sim.cluster.request(spec)) {
            *total = total.saturating_add(request);
        }
    }
    totals
}
