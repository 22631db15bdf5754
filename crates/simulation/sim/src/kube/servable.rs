//! Finds the pending pods of the simulated Kubernetes cluster that a new node could run. The simulator's invariant
//! checks use this to detect pods that Ostler leaves pending without a good reason. An [`Offering`] is one kind of
//! machine that Ostler can launch.

use super::SimKube;
use crate::cluster::persistent_node_fault;
use ostler_config::scenario::{MachineBehaviour, OddNodes};
use ostler_kube_sim::nodes::template;
use ostler_model::kube::{KubeNode, Pod};
use ostler_model::{Offering, SpecIx, Timestamp};
use ostler_scaling::kubernetes::scheduler::cluster::SimulatedCluster;
use std::cell::LazyCell;
use std::collections::BTreeMap;

impl SimKube {
    /// Describes each pending pod that fits on a new node of some offering. `has_room(offering, count)` returns whether
    /// the limits allow `count` more machines of the offering.
    pub(super) fn servable_pods(
        &self,
        now: Timestamp,
        has_room: &dyn Fn(&Offering, u64) -> bool,
    ) -> Vec<String> {
        if self.offerings.is_empty() || self.pods.values().all(|pod| pod.node.is_some()) {
            return Vec::new();
        }
        let Some(cluster) = self.current_state(now).cluster else { return Vec::new() };

        // These are lazy because a pool may have hundreds of offerings, and one of the first usually fits.
        let mut candidates = Vec::new();
        for (offering, behaviour) in self.offerings.values() {
            let node = LazyCell::new(move || guaranteed_node(offering, behaviour, &self.odd_nodes));
            let is_within_limits = LazyCell::new(move || has_room(offering, 1));
            candidates.push((node, is_within_limits));
        }

        let pending: Vec<&Pod> = cluster
            .pods
            .iter()
            .filter(|pod| pod.node.is_none() && pod.ignore_reason.is_none())
            // Ostler launches no nodes for pods below the expendable priority cutoff.
            .filter(|pod| !self.policy.is_expendable(&cluster.specs[pod.spec]))
            .collect();

        let mut simulated = SimulatedCluster::new(&cluster, &self.policy);
        let mut fits_by_spec = BTreeMap::new();
        let mut servable = Vec::new();
        for pod in &pending {
            let fits = *fits_by_spec.entry(pod.spec).or_insert_with(|| {
                candidates.iter().any(|(node, is_within_limits)| {
                    fits_new_node(&mut simulated, pod.spec, node) && **is_within_limits
                })
            });
            if !fits {
                continue;
            }

            // A gang may need one new node for each of its pods.
            if cluster.specs[pod.spec].pod_group.is_some() {
                let gang_size = pending.iter().filter(|other| other.spec == pod.spec).count() as u64;
                if !self.offerings.values().any(|(offering, _)| has_room(offering, gang_size)) {
                    continue;
                }
            }
            servable.push(format!("pod {}", pod.name));
        }
        servable
    }
}

/// Whether a pod with this spec could be scheduled on `node` if that were added. Leaves `simulated` unchanged.
fn fits_new_node<'c>(simulated: &mut SimulatedCluster<'c>, spec: SpecIx, node: &'c KubeNode) -> bool {
    let checkpoint = simulated.checkpoint();
    let index = simulated.add_node(node);
    let fits = simulated.fits(spec, index);
    simulated.revert(checkpoint);
    fits
}

/// The node that a launch of the offering is sure to give. Real nodes may differ from what the offering declares,
/// through `behaviour` or a lasting injected fault. So this node has the taints of both, and the smaller amount of each
/// resource. Ostler cannot be expected to serve a pod that does not fit on it.
fn guaranteed_node(offering: &Offering, behaviour: &MachineBehaviour, faults: &[OddNodes]) -> KubeNode {
    let fault = persistent_node_fault(faults, offering);
    let mut node = template(offering);
    node.taints.extend(behaviour.taints.iter().chain(fault.map(|fault| &fault.taints)).flatten().cloned());

    let fault_resources = fault.iter().flat_map(|fault| fault.resources.0.iter());
    for (name, real_amount) in behaviour.allocatable.iter().chain(fault_resources) {
        node.allocatable.0.insert(name.clone(), real_amount.min(offering.resources.get(name)));
    }
    node
}
