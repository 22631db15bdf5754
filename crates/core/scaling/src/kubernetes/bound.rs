//! The pods on each machine. A plan asks about them many times, and in a large cluster they lie scattered over megabytes. So
//! what most questions need of a pod is worked out once, and kept together by machine.

use super::problem::Problem;
use super::simulation::{Simulation, What};
use crate::fleet::MachineIx;
use ostler_model::SpecIx;
use ostler_model::kube::{EvictionBlocker, Pod};

/// A pod that is bound to a machine.
#[derive(Clone, Copy)]
pub(super) struct BoundPod {
    /// Its place in the cluster's pods.
    pub(super) at: u32,
    pub(super) spec: SpecIx,
    pub(super) role: Role,
    /// Why it may not be evicted, budgets aside.
    pub(super) blocker: Option<EvictionBlocker>,
    /// Its successor starts first. That takes no eviction, so no PodDisruptionBudget applies.
    pub(super) surges: bool,
    /// It is not ready, and its PodDisruptionBudget lets such pods be evicted at any time.
    pub(super) is_exempt_from_budget: bool,
}

/// What becomes of a pod if its machine goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It belongs to its node, as mirror pods and those of DaemonSets do.
    OfNode,
    /// It needs no other place: it is being deleted, or its machine is leaving and it has a successor.
    Terminating,
    /// Its priority is so low that it may be lost.
    Expendable,
    /// It needs another place.
    Movable,
}

impl BoundPod {
    /// Does it end by itself, and is it let finish?
    pub(super) fn must_complete(self) -> bool {
        self.blocker == Some(EvictionBlocker::MustComplete)
    }

    /// All that is known of it.
    pub(super) fn whole<'a>(self, problem: &Problem<'a>) -> &'a Pod {
        &problem.cluster.pods[self.at as usize]
    }
}

impl Simulation<'_> {
    /// Fills [`Simulation::pods`].
    pub(super) fn find_pods(&mut self) {
        let problem = self.problem;
        for (at, pod) in (0..).zip(&problem.cluster.pods) {
            let Some(What::Machine(machine)) = self.ledger.home(at).map(|node| self.what(node)) else {
                continue;
            };
            let role = match () {
                () if pod.is_of_node() => Role::OfNode,
                () if pod.terminating => Role::Terminating,
                () if pod.has_successor() && self.machine(machine).stage.is_leaving() => Role::Terminating,
                () if self.is_expendable(pod.spec) => Role::Expendable,
                () => Role::Movable,
            };
            let (blocker, surges) = (problem.blocker_on(machine, pod), pod.eviction.surge.is_some());
            let is_exempt_from_budget = pod.eviction.is_exempt_from_budget;
            self.pods[machine].push(BoundPod {
                at,
                spec: pod.spec,
                role,
                blocker,
                surges,
                is_exempt_from_budget,
            });
        }
        for pods in &mut self.pods {
            pods.sort_by_key(|pod| (&pod.whole(problem).name, &pod.whole(problem).uid));
        }
    }

    /// Pods on a machine that have to go elsewhere if it goes.
    pub(super) fn movable(&self, machine: MachineIx) -> impl Iterator<Item = BoundPod> + '_ {
        self.pods[machine].iter().copied().filter(|pod| pod.role == Role::Movable)
    }

    /// What each of those pods asks for.
    pub(super) fn specs_on(&self, machine: MachineIx) -> impl Iterator<Item = SpecIx> + '_ {
        self.movable(machine).map(|pod| pod.spec)
    }

    /// The same for those whose eviction counts toward a PodDisruptionBudget.
    pub(super) fn budgeted_specs_on(&self, machine: MachineIx) -> impl Iterator<Item = SpecIx> + '_ {
        self.movable(machine).filter(|pod| !pod.is_exempt_from_budget).map(|pod| pod.spec)
    }

    /// Pods on a machine that neither belong to it nor are leaving.
    pub(super) fn foreign(&self, machine: MachineIx) -> impl Iterator<Item = BoundPod> + '_ {
        self.pods[machine].iter().copied().filter(|pod| matches!(pod.role, Role::Movable | Role::Expendable))
    }
}
