//! Computes the utilization of a node, which scale-down compares with the configured threshold.
//!
//! The utilization is the largest share that pods request of the node's CPU, its memory, or any extended resource such
//! as GPUs. DaemonSet pods and mirror pods count neither as requests nor as capacity. Every node has them, so they say
//! nothing about whether it is needed, and on a small node they would hide that nothing else runs there. Terminating
//! pods do not count as requests either, nor do expendable pods, whose priority is too low to keep a node.

use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::PodRole;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;

/// Utilization is measured in thousandths of a percent, so that rounding does not affect the comparison with a
/// threshold.
pub(in crate::kubernetes) const HUNDRED_PERCENT: u128 = 100_000;

/// The machine's utilization in thousandths of a percent. Zero if it has no node.
pub(in crate::kubernetes) fn utilization(sim: &Simulation<'_>, machine: MachineIx) -> u32 {
    let Some(node) = sim.nodes[machine] else { return 0 };

    let mut usable = sim.cluster.capacity(node).to_vec();
    let mut requested = alloc::vec![0_i64; usable.len()];
    for pod in &sim.pods[machine] {
        let request = sim.cluster.request(pod.spec);
        match pod.role {
            PodRole::DaemonSetOrMirror => {
                for (total, &amount) in usable.iter_mut().zip(request) {
                    *total = total.saturating_sub(amount);
                }
            }
            PodRole::Movable => {
                for (total, &amount) in requested.iter_mut().zip(request) {
                    *total = total.saturating_add(amount);
                }
            }
            PodRole::Terminating | PodRole::Expendable => {}
        }
    }

    let names = sim.cluster.resource_names();
    let mut highest = 0;
    for (resource, (&requested, &usable)) in requested.iter().zip(&usable).enumerate() {
        // CPU and memory are the first two resources. The name of an extended resource has a slash: `nvidia.com/gpu`.
        if resource < 2 || names.get(resource).is_some_and(|name| name.contains('/')) {
            highest = highest.max(share(requested, usable));
        }
    }
    u32::try_from(highest).unwrap_or(u32::MAX)
}

/// `requested` in thousandths of a percent of `usable`. A request for a resource of which nothing is usable is 100 %.
fn share(requested: i64, usable: i64) -> u128 {
    if requested == 0 {
        0
    } else if usable <= 0 {
        HUNDRED_PERCENT
    } else {
        u128::from(requested.unsigned_abs()) * HUNDRED_PERCENT / u128::from(usable.unsigned_abs())
    }
}

/// The reason for keeping a machine that is not below its threshold, with the utilization rounded up to a whole
/// percent.
pub(in crate::kubernetes) fn above_threshold_reason(sim: &Simulation<'_>, machine: MachineIx) -> KeepReason {
    KeepReason::AboveThreshold { percent: utilization(sim, machine).div_ceil(1000) }
}

/// Whether the machine's utilization is strictly below the threshold of its pool.
pub(in crate::kubernetes) fn is_below_threshold(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    u64::from(utilization(sim, machine)) < u64::from(sim.input.utilization_threshold(machine)) * 1000
}
