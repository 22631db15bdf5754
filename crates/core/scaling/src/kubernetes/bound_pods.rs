//! An index of the pods that are bound to each machine.
//!
//! A plan reads these pods many times, and in a large cluster they are scattered over megabytes of memory. So the
//! facts that are needed most often are computed once, and stored together for each machine.

use super::app_budgets::AppBudgets;
use super::simulation::{NodeOrigin, Simulation};
use super::types::ScalingInput;
use crate::fleet::MachineIx;
use crate::kubernetes::scheduler::cluster::NodeIx;
use ostler_model::kube::{EvictionBlocker, Pod};
use ostler_model::{RemovalCause, SpecIx};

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
    /// Whether the pod is terminating, or is not ready and has a PodDisruptionBudget that always allows its eviction.
    pub(super) is_exempt_from_budget: bool,
    /// Whether the pod is being deleted. If it is movable all the same, it stands for its successor.
    pub(super) is_terminating: bool,
    /// The index in [`Simulation::app_allowances`] of the app whose limit the pod's eviction would use, if any.
    pub(super) app_budget: Option<u32>,
}

/// What happens to a pod if its machine is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PodRole {
    /// A DaemonSet pod or a mirror pod, which is removed with its node.
    DaemonSetOrMirror,
    /// The pod needs no other node: it is being deleted and its successor exists, or its machine is draining and a
    /// replacement pod has already been requested.
    Terminating,
    /// The pod's priority is so low that no room is needed for it elsewhere.
    Expendable,
    /// The pod needs room on another node. So does a terminating pod whose successor is created only once it is gone.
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
        let AppBudgets { allowed, app_of_pod } = AppBudgets::new(input);
        self.app_allowances = allowed;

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
                is_exempt_from_budget: pod.eviction.is_exempt_from_budget || pod.terminating,
                is_terminating: pod.terminating,
                app_budget: if self.keeps_app_limits(machine) { app_of_pod[index as usize] } else { None },
            };
            self.pods[machine].push(bound);
        }

        // The decision must not depend on the order in which the API server listed the pods.
        for pods in &mut self.pods {
            pods.sort_by_key(|pod| (&pod.full_pod(input).name, &pod.full_pod(input).uid));
        }
    }

    /// Whether a drain of the machine waits for the apps that have no PodDisruptionBudget. Only those that Ostler
    /// chooses do, and not those of a broken node, after a spot notice or at an operator's request.
    fn keeps_app_limits(&self, machine: MachineIx) -> bool {
        let machine = self.machine(machine);
        match machine.forced_replacement {
            Some(cause) => cause != RemovalCause::Broken,
            None => !machine.stage.is_draining() || machine.drain_cause.is_some(),
        }
    }

    fn pod_role(&self, pod: &Pod, machine: MachineIx) -> PodRole {
        let is_expendable = self.is_expendable(pod.spec);
        let keeps_its_place =
            pod.awaits_successor(self.input.now) && !is_expendable && !pod.has_replacement();
        let is_replaced = pod.has_replacement() && self.machine(machine).stage.is_draining();

        if pod.is_daemon_or_mirror() {
            PodRole::DaemonSetOrMirror
        } else if (pod.terminating && !keeps_its_place) || is_replaced {
            PodRole::Terminating
        } else if is_expendable {
            PodRole::Expendable
        } else {
            PodRole::Movable
        }
    }

    /// The movable pods that a drain of the machine still has to evict.
    pub(super) fn pods_to_evict(&self, machine: MachineIx) -> impl Iterator<Item = BoundPod> + '_ {
        self.movable_pods(machine).filter(|pod| !pod.is_terminating)
    }

    /// Takes a pod off its simulated node.
    pub(super) fn unplace(&mut self, pod: BoundPod, node: NodeIx) {
        self.cluster.unplace_pod(pod.spec, node, pod.is_terminating);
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

    /// The pods on the machine, except DaemonSet pods, mirror pods, and terminating pods that need no other node.
    pub(super) fn workload_pods(&self, machine: MachineIx) -> impl Iterator<Item = BoundPod> + '_ {
        self.pods[machine]
            .iter()
            .copied()
            .filter(|pod| matches!(pod.role, PodRole::Movable | PodRole::Expendable))
    }
}
