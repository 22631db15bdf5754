//! The keep rule (a rule that protects a machine from scale-down) for machines that a pending pod could use.
//!
//! A pod *holds* a machine, which means that it delays the machine's removal, only for the time in the setting
//! `pending_hold`. If kube-scheduler has not bound the pod by then, it has a reason that Ostler does not know, and the
//! machine may be removed.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::{KeepReason, PlannedNode};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::Pod;

/// How many specs of pending pods are checked against each machine. A cluster with more has little to scale down.
const SPECS_MAX: usize = 100;

/// The machines on which scale-up has placed a pending pod that is still within its hold time. `placed` lists pod
/// indices with their planned nodes.
pub(in crate::kubernetes) fn machines_awaiting_pods(
    sim: &Simulation<'_>,
    placed: &[(usize, PlannedNode)],
) -> BTreeSet<MachineIx> {
    let mut machines = BTreeSet::new();
    for &(pod, planned_node) in placed {
        if let PlannedNode::Machine(machine) = planned_node
            && is_within_pending_hold(sim, &sim.input.cluster.pods[pod], machine)
        {
            machines.insert(machine);
        }
    }
    machines
}

/// Keeps a machine that is among the [`machines_awaiting_pods`].
pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    context.awaiting_pods.contains(&machine).then_some(KeepReason::NeededByPending)
}

/// The machines that have room for one of the `placed` pending pods, even if it is planned for another machine, since
/// the scheduler may choose differently. Each comes with a reason that names the pod. A pod counts only within its
/// `pending_hold` time, and only [`SPECS_MAX`] specs are checked.
pub(in crate::kubernetes) fn blocking_pending_pods(
    sim: &Simulation<'_>,
    placed: &[(usize, PlannedNode)],
) -> BTreeMap<MachineIx, KeepReason> {
    // Of the pods of one spec, the youngest holds a machine the longest. Among equally young ones, take the first name.
    let mut youngest_by_spec: BTreeMap<SpecIx, &Pod> = BTreeMap::new();
    for &(pod, _) in placed {
        let pod = &sim.input.cluster.pods[pod];
        let youngest = youngest_by_spec.entry(pod.spec).or_insert(pod);
        if pod.created_at > youngest.created_at
            || (pod.created_at == youngest.created_at && pod.name < youngest.name)
        {
            *youngest = pod;
        }
    }
    let mut pods: Vec<&Pod> = youngest_by_spec.into_values().collect();
    pods.sort_by_key(|pod| sim.spec_rank[pod.spec]);
    pods.truncate(SPECS_MAX);

    let mut holds = BTreeMap::new();
    for machine in sim.input.machine_indices().filter(|&machine| sim.accepts_pods[machine]) {
        let Some(node) = sim.nodes[machine] else { continue };
        let pod = pods
            .iter()
            .find(|pod| is_within_pending_hold(sim, pod, machine) && sim.cluster.fits(pod.spec, node));
        if let Some(pod) = pod {
            holds.insert(machine, KeepReason::PendingPod { pod: pod.name.clone() });
        }
    }
    holds
}

/// Whether the scheduler has had less than `pending_hold` to bind the pod to this machine. The time counts from when
/// the pod existed and the node was ready.
pub(in crate::kubernetes) fn is_within_pending_hold(
    sim: &Simulation<'_>,
    pod: &Pod,
    machine: MachineIx,
) -> bool {
    let input = sim.input;
    let schedulable_since =
        input.node(machine).map_or(input.now, |node| node.ready_since.max(pod.created_at));
    input.now.since(schedulable_since) < input.policy.pending_hold
}
