//! Machines that a waiting pod could use stay for a while. If the scheduler has not placed it by then, it has its reasons,
//! and the pod holds nothing any longer.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::{Keep, Place};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::Pod;

/// Kinds of pods that are looked at; with more of them waiting there is little to remove.
const KINDS: usize = 100;

/// Machines on which waiting pods have their place.
pub(in crate::kubernetes) fn awaited(sim: &Simulation<'_>, placed: &[(usize, Place)]) -> BTreeSet<MachineIx> {
    let pods = &sim.problem.cluster.pods;
    let awaited = placed.iter().filter_map(|&(pod, place)| match place {
        Place::Machine(machine) if is_fresh(sim, &pods[pod], machine) => Some(machine),
        _ => None,
    });
    awaited.collect()
}

pub(super) fn keep(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    facts.awaited.contains(&machine).then_some(Keep::NeededByPending)
}

/// Machines that have room for a pod that waits, though its place is on another one.
pub(in crate::kubernetes) fn useful(
    sim: &Simulation<'_>,
    placed: &[(usize, Place)],
) -> BTreeMap<MachineIx, Keep> {
    let pods = &sim.problem.cluster.pods;
    // The youngest of each kind holds the longest.
    let mut kinds: BTreeMap<SpecIx, &Pod> = BTreeMap::new();
    for (pod, _) in placed {
        let pod = &pods[*pod];
        let known = kinds.entry(pod.spec).or_insert(pod);
        if (pod.created_at, &known.name) > (known.created_at, &pod.name) {
            *known = pod;
        }
    }
    let mut kinds: Vec<(SpecIx, &Pod)> = kinds.into_iter().collect();
    kinds.sort_by_key(|(spec, _)| sim.rank[*spec]);
    kinds.truncate(KINDS);
    let holds = |machine: MachineIx| {
        let node = sim.nodes[machine].filter(|_| sim.takes[machine])?;
        let (_, pod) =
            kinds.iter().find(|(spec, pod)| is_fresh(sim, pod, machine) && sim.ledger.fits(*spec, node))?;
        Some((machine, Keep::PendingPod { pod: pod.name.clone() }))
    };
    sim.problem.each_machine().filter_map(holds).collect()
}

/// Has the scheduler had less time than it may take to place the pod on this machine?
pub(in crate::kubernetes) fn is_fresh(sim: &Simulation<'_>, pod: &Pod, machine: MachineIx) -> bool {
    let problem = sim.problem;
    let possible_since =
        problem.node(machine).map_or(problem.now, |node| node.ready_since.max(pod.created_at));
    problem.now.since(possible_since) < problem.policy.pending_hold
}
