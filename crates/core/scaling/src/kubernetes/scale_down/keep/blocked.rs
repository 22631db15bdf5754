//! A pod that may not be moved keeps its node.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{EvictionBlocker, Pod, PodSpec};

/// The PodDisruptionBudgets that cover each spec, by their place in the cluster.
#[derive(Clone)]
pub(in crate::kubernetes) struct Budgets(Vec<Vec<usize>>);

impl Budgets {
    pub(super) fn of(sim: &Simulation<'_>) -> Self {
        let cluster = sim.problem.cluster;
        let mut spaces: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (n, budget) in cluster.budgets.iter().enumerate() {
            spaces.entry(&budget.namespace).or_default().push(n);
        }
        let covering = |spec: &PodSpec| {
            let near = spaces.get(&*spec.namespace).into_iter().flatten().copied();
            near.filter(|&n| cluster.budgets[n].covers(spec)).collect()
        };
        Self(cluster.specs.iter().map(covering).collect())
    }

    pub(in crate::kubernetes) fn covering(&self, spec: SpecIx) -> &[usize] {
        self.0.get(spec.index()).map_or(&[], Vec::as_slice)
    }
}

/// A pod that is likely to stay as it is.
pub(super) fn keep(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    blockers(facts, machine)
        .find(|(pod, keep)| !is_passing(facts.sim, machine, pod, keep))
        .map(|(_, keep)| keep)
}

/// A pod that is likely to end or to be free soon. Until then its node stays, though it may be unneeded for everything else.
pub(super) fn passing_blocker(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    blockers(facts, machine).next().map(|(_, keep)| keep)
}

fn is_passing(sim: &Simulation<'_>, machine: MachineIx, pod: &Pod, keep: &Keep) -> bool {
    match keep {
        Keep::Blocked { by: EvictionBlocker::MustComplete, .. } => true,
        // The other machines of its replacement use the budget up, one after the other.
        Keep::Blocked { by: EvictionBlocker::Budget, .. } if sim.machine(machine).is_being_replaced() => true,
        Keep::Blocked { .. } => sim.problem.is_new(pod),
        _ => false,
    }
}

/// Are all pods on the machine new that may not be evicted, budgets aside?
pub(in crate::kubernetes) fn blockers_are_new(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.movable(machine).all(|pod| pod.blocker.is_none() || sim.problem.is_new(pod.whole(sim.problem)))
}

fn blockers<'f>(facts: &'f Facts<'_, '_>, machine: MachineIx) -> impl Iterator<Item = (&'f Pod, Keep)> {
    let (problem, cluster) = (facts.sim.problem, facts.sim.problem.cluster);
    facts.sim.foreign(machine).filter_map(move |bound| {
        let pod = bound.whole(problem);
        if let Some(what) = cluster.spec(bound.spec).and_then(|spec| spec.unjudged.clone()) {
            return Some((pod, Keep::CannotJudge { what }));
        }
        let by = bound.blocker.or_else(|| match *facts.budgets.covering(bound.spec) {
            // The pods of a lost node are not evicted, and they are the ones that have used their budget up.
            _ if bound.surges || facts.sim.lost[machine] => None,
            [] => None,
            [_] if pod.eviction.is_exempt_from_budget => None,
            [budget] => (cluster.budgets[budget].allowed == 0).then_some(EvictionBlocker::Budget),
            _ => Some(EvictionBlocker::Budgets),
        })?;
        Some((pod, Keep::Blocked { pod: pod.name.clone(), by }))
    })
}
