//! The keep rule (a rule that protects a machine from scale-down) for machines with a pod that may not be evicted.
//!
//! A lasting blocker, such as an old pod with a do-not-evict annotation, keeps its machine outright. A temporary one
//! only delays the drain, and the machine may count as unneeded in the meantime. A blocker counts as temporary if it is
//! a Job's pod, or is *young*: created within the last `cost.lifetime`.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{EvictionBlocker, Pod, PodSpec};

/// For each pod spec, the PodDisruptionBudgets (PDBs) that cover it, as indices into the cluster's `pdbs`.
#[derive(Clone)]
pub(in crate::kubernetes) struct PdbIndex(Vec<Vec<usize>>);

impl PdbIndex {
    pub(super) fn new(sim: &Simulation<'_>) -> Self {
        let cluster = sim.input.cluster;
        let mut by_namespace: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, pdb) in cluster.pdbs.iter().enumerate() {
            by_namespace.entry(&pdb.namespace).or_default().push(index);
        }

        let covering = |spec: &PodSpec| {
            let in_namespace = by_namespace.get(&*spec.namespace).into_iter().flatten().copied();
            in_namespace.filter(|&pdb| cluster.pdbs[pdb].covers(spec)).collect()
        };
        Self(cluster.specs.iter().map(covering).collect())
    }

    /// The PDBs that cover the pods of a spec.
    pub(in crate::kubernetes) fn covering(&self, spec: SpecIx) -> &[usize] {
        self.0.get(spec.index()).map_or(&[], Vec::as_slice)
    }
}

/// Names the first pod on the machine that is a lasting blocker.
pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let sim = context.sim;
    for pod in sim.workload_pods(machine) {
        if let Some(reason) = blocking_reason(context, machine, pod)
            && !is_temporary(sim, machine, pod.full_pod(sim.input), &reason)
        {
            return Some(reason);
        }
    }
    None
}

/// Names the first pod on the machine that blocks its drain, whether or not that will last.
pub(super) fn first_blocker(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    context.sim.workload_pods(machine).find_map(|pod| blocking_reason(context, machine, pod))
}

/// Whether a pod that blocks the drain for this reason is likely to finish or become evictable soon.
fn is_temporary(sim: &Simulation<'_>, machine: MachineIx, pod: &Pod, reason: &KeepReason) -> bool {
    match reason {
        KeepReason::UnevictablePod { by: EvictionBlocker::MustComplete, .. } => true,
        // When several machines are replaced together, their drains use up the PDB one after the other.
        KeepReason::UnevictablePod { by: EvictionBlocker::PdbExhausted, .. }
            if sim.machine(machine).is_being_replaced() =>
        {
            true
        }
        KeepReason::UnevictablePod { .. } => sim.input.is_young(pod),
        _ => false,
    }
}

/// Whether every movable pod on the machine that may not be evicted is younger than `cost.lifetime`. PDBs are ignored.
pub(in crate::kubernetes) fn all_blockers_are_young(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.movable_pods(machine).all(|pod| pod.blocker.is_none() || sim.input.is_young(pod.full_pod(sim.input)))
}

/// Why the pod blocks a drain of its machine. `None` if it can be moved.
fn blocking_reason(context: &RuleContext<'_, '_>, machine: MachineIx, pod: BoundPod) -> Option<KeepReason> {
    let input = context.sim.input;

    // If Ostler cannot simulate the pod's constraints, it cannot tell whether the pod fits elsewhere.
    if let Some(what) = input.cluster.spec(pod.spec).and_then(|spec| spec.unsupported.clone()) {
        return Some(KeepReason::CannotSimulate { what });
    }

    let blocker = pod.blocker.or_else(|| pdb_blocker(context, machine, pod))?;
    Some(KeepReason::UnevictablePod { pod: pod.full_pod(input).name.clone(), by: blocker })
}

/// Why PDBs forbid evicting the pod now.
fn pdb_blocker(context: &RuleContext<'_, '_>, machine: MachineIx, pod: BoundPod) -> Option<EvictionBlocker> {
    // A pod that is moved by a surge, which starts its replacement first, is not evicted. The pods of a node that has
    // been NotReady for too long are not evicted either. Being unready, they have used up their PDB themselves, which
    // must not keep their node.
    if pod.moves_by_surge || pod.is_terminating || context.sim.is_unready_too_long[machine] {
        return None;
    }

    match *context.pdbs.covering(pod.spec) {
        [] => None,
        [_] if pod.is_exempt_from_budget => None,
        [pdb] => (context.sim.input.cluster.pdbs[pdb].allowed == 0).then_some(EvictionBlocker::PdbExhausted),
        // The Eviction API refuses to evict a pod that more than one PDB covers.
        _ => Some(EvictionBlocker::MultiplePdbs),
    }
}
