//! An index of the pods that are bound to each machine.
//!
//! A plan reads these pods many times, and in a large cluster they are scattered over megabytes of memory. So the
//! facts that are needed most often are computed once, and stored together for each machine.

use super::simulation::{NodeOrigin, Simulation};
use super::types::ScalingInput;
use crate::fleet::MachineIx;
use ostler_model::SpecIx;
use ostler_model::kube::{EvictionBlocker, Pod};

/// A compact summary of a pod that is bound to a machine.
#[derive(Clone, Copy)]
pub(super) struct BoundPod {
    /// The pod's index in the cluster's pods.
    pub(super) index: u32,
    pub(super) spec: SpecIx,
    pub(super) role: PodRole,
    /// Why the pod may not be evicted. PodDisruptionBudgets are not considered here.
    pub(super) blocker: Option<EvictionBlocker>,
    /// Whether a drain starts a replacement pod first instead of evicting this one. No PodDisruptionBudget applies
    /// then.
    pub(super) moves_by_surge: bool,
    /// Whether the pod is not ready, and its PodDisruptionBudget allows unready pods to be evicted at any time.
    pub(super) is_exempt_from_budget: bool,
}

/// What happens to a pod if its machine is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PodRole {
    /// A DaemonSet pod or a mirror pod, which is removed with its node.
    DaemonSetOrMirror,
    /// The pod needs no other node: it is being deleted, or its machine is draining and a replacement pod has already
    /// been requested.
    Terminating,
    /// The pod's priority is so low that no room is needed for it elsewhere.
    Expendable,
    /// The pod needs room on another node.
    Movable,
}

impl BoundPod {
    /// Whether the pod runs to completion, as a Job's does, and must not be evicted before then.
    pub(super) fn must_complete(self) -> bool {
        self.blocker == Some(EvictionBlocker::MustComplete)
    }

    /// The pod that this value summarizes.
    pub(super) fn full_pod<'a>(self, input: &ScalingInput<'a>) -> &'a Pod {
        &input.cluster.pods[self.index as usize]
    }
}

impl Simulation<'_> {
    /// Fills [`Simulation::pods`].
    pub(super) fn index_bound_pods(&mut self) {
        let input = self.input;
        for (index, pod) in (0..).zip(&input.cluster.pods) {
            let Some(NodeOrigin::Machine(machine)) =
                self.cluster.bound_node(index).map(|node| self.origin(node))
            else {
                continue;
            };
            let bound = BoundPod {
                index,
                spec: pod.spec,
                role: self.pod_role(pod, machine),
                blocker: input.eviction_blocker_on(machine, pod),
                moves_by_surge: pod.eviction.surge.is_some(),
                is_exempt_from_budget: pod.eviction.is_exempt_from_budget,
            };
            self.pods[machine].push(bound);
        }

        // The decision must not depend on the order in which the API server listed the pods.
        for pods in &mut self.pods {
            pods.sort_by_key(|pod| (&pod.full_pod(input).name, &pod.full_pod(input).uid));
        }
    }

    fn pod_role(&self, pod: &Pod, machine: MachineIx) -> PodRole {
        if pod.is_daemon_or_mirror() {
            PodRole::DaemonSetOrMirror
        } else if pod.terminating || (pod.has_replacement() && self.machine(machine).stage.is_draining()) {
            PodRole::Terminating
        } else if self.is_expendable(pod.spec) {
            PodRole::Expendable
        } else {
            PodRole::Movable
        }
    }

    /// The pods that need room on another node if the machine is removed.
    pub(super) fn movable_pods(&self, machine: MachineIx) -> impl Iterator<Item = BoundPod> + '_ {
        self.pods[machine].iter().copied().filter(|pod| pod.role == PodRole::Movable)
    }

    /// Whether any pod needs room on another node if the machine is removed.
    pub(super) fn has_movable_pods(&self, machine: MachineIx) -> bool {
        self.movable_pods(machine).next().is_some()
    }

    /// The spec of each movable pod on the machine. A spec appears once for each of its pods.
    pub(super) fn movable_specs(&self, machine: MachineIx) -> impl Iterator<Item = SpecIx> + '_ {
        self.movable_pods(machine).map(|pod| pod.spec)
    }

    /// The spec of each movable pod on the machine that is not exempt from PodDisruptionBudgets.
    pub(super) fn specs_subject_to_pdbs(&self, machine: MachineIx) -> impl Iterator<Item = SpecIx> + '_ {
        self.movable_pods(machine).filter(|pod| !pod.is_exempt_from_budget).map(|pod| pod.spec)
    }

    /// The pods on the machine, except DaemonSet pods, mirror pods and terminating pods.
    pub(super) fn workload_pods(&self, machine: MachineIx) -> impl Iterator<Item = BoundPod> + '_ {
        self.pods[machine]
            .iter()
            .copied()
            .filter(|pod| matches!(pod.role, PodRole::Movable | PodRole::Expendable))
    }
}
