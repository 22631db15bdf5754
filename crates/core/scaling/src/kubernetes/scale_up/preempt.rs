//! Simulates kube-scheduler's preemption, so that no node is launched for a pod that will preempt others.
//!
//! On each running node, all pods of lower priority are taken off, and then as many as possible are put back. The pods
//! that stay off are the victims. The node with the least important victims is chosen, and the victims need new nodes
//! instead.

use super::existing_nodes::has_room;
use super::pending::{PendingGroup, PendingQueue, may_scale_up_for};
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;

/// A node, and the pods that must leave it to make room for one pending pod.
struct Preemption {
    node: NodeIx,
    victims: Vec<SpecIx>,
    highest_victim_priority: i32,
}

impl Preemption {
    /// Like kube-scheduler, prefers victims of lower priority, and then fewer victims.
    fn is_better_than(&self, other: &Self) -> bool {
        (self.highest_victim_priority, self.victims.len())
            < (other.highest_victim_priority, other.victims.len())
    }
}

/// Places the remaining pods of `groups` by preempting pods of lower priority. Adds the victims to `queue`, unless
/// Ostler launches no nodes for them. Groups that are restricted to one pool, or have `preemptionPolicy: Never`, do not
/// preempt.
pub(super) fn place_by_preemption(
    sim: &mut Simulation<'_>,
    groups: &mut [PendingGroup],
    queue: &mut PendingQueue,
) {
    let Some(lowest_priority) = lowest_running_priority(sim) else { return };
    let node_bound = node_bound_specs(sim);

    for group in groups.iter_mut().filter(|group| group.unplaced_count() > 0 && group.required_pool.is_none())
    {
        let Some(spec) = sim.cluster.spec(group.spec) else { continue };
        if spec.never_preempts || spec.priority <= lowest_priority {
            continue;
        }

        while group.unplaced_count() > 0 {
            let Some(preemption) = best_preemption(sim, group.spec, &node_bound) else { break };
            for &victim in &preemption.victims {
                sim.cluster.unplace(victim, preemption.node);
                if sim.cluster.spec(victim).is_some_and(|spec| may_scale_up_for(sim.input, spec)) {
                    queue.add_evicted(sim, victim);
                }
            }
            group.place_on(sim, preemption.node, 1);
        }
    }
}

/// The lowest priority of any bound pod that could move to another node. `None` if there is no such pod.
fn lowest_running_priority(sim: &Simulation<'_>) -> Option<i32> {
    let cluster = sim.input.cluster;
    let movable = cluster.pods.iter().filter(|pod| pod.node.is_some() && pod.is_movable());
    movable.filter_map(|pod| cluster.spec(pod.spec)).map(|spec| spec.priority).min()
}

/// The specs of DaemonSet pods and mirror pods, which are never chosen as victims.
fn node_bound_specs(sim: &Simulation<'_>) -> BTreeSet<SpecIx> {
    let cluster = sim.input.cluster;
    let specs = cluster.pods.iter().filter(|pod| pod.is_daemon_or_mirror()).map(|pod| pod.spec);
    specs.chain(cluster.daemon_sets.iter().map(|daemon_set| daemon_set.spec)).collect()
}

/// The best preemption for one pod among all running nodes. The first node by name wins a tie.
fn best_preemption(
    sim: &mut Simulation<'_>,
    spec: SpecIx,
    node_bound: &BTreeSet<SpecIx>,
) -> Option<Preemption> {
    let mut best: Option<Preemption> = None;
    for machine in sim.machines_by_name.clone() {
        if !sim.accepts_pods[machine] || sim.machine(machine).stage.is_starting() {
            continue;
        }
        let Some(node) = sim.nodes[machine] else { continue };
        if !sim.cluster.passes_static_filters(spec, node) {
            continue;
        }

        let Some(preemption) = preempt_on_node(sim, spec, node, node_bound) else { continue };
        if best.as_ref().is_none_or(|best| preemption.is_better_than(best)) {
            best = Some(preemption);
        }
    }
    best
}

/// Finds the victims on one node, and leaves the simulation unchanged. `None` if preemption does not help or is not
/// needed.
fn preempt_on_node(
    sim: &mut Simulation<'_>,
    preemptor: SpecIx,
    node: NodeIx,
    node_bound: &BTreeSet<SpecIx>,
) -> Option<Preemption> {
    let priority = sim.cluster.priority(preemptor);
    let mut candidates = Vec::new();
    for (spec, terminating) in sim.cluster.pods_on(node) {
        if !terminating && !node_bound.contains(&spec) && sim.cluster.priority(spec) < priority {
            candidates.push(spec);
        }
    }
    if candidates.is_empty() {
        return None;
    }
    candidates.sort_by_key(|&spec| (Reverse(sim.cluster.priority(spec)), sim.spec_rank[spec]));

    // Adding up the requests is much faster than taking the pods off, and rules out most nodes.
    let mut free_without_candidates = sim.cluster.free(node).to_vec();
    for &spec in &candidates {
        for (free, request) in free_without_candidates.iter_mut().zip(sim.cluster.request(spec)) {
            *free += request;
        }
    }
    if !has_room(sim.cluster.request(preemptor), &free_without_candidates) {
        return None;
    }

    let checkpoint = sim.cluster.checkpoint();
    for &spec in &candidates {
        sim.cluster.unplace(spec, node);
    }
    if !sim.cluster.fits(preemptor, node) {
        sim.cluster.revert(checkpoint);
        return None;
    }
    sim.cluster.place(preemptor, node);

    // Put the candidates back, the highest priority first.
    let mut victims = Vec::new();
    for spec in candidates {
        if !try_reprieve(sim, spec, preemptor, node) {
            victims.push(spec);
        }
    }
    sim.cluster.revert(checkpoint);

    let highest_victim_priority = victims.iter().map(|&victim| sim.cluster.priority(victim)).max()?;
    Some(Preemption { node, victims, highest_victim_priority })
}

/// Puts a candidate back on the node if it can run beside the preemptor, which is already there. Returns whether it
/// can.
fn try_reprieve(sim: &mut Simulation<'_>, candidate: SpecIx, preemptor: SpecIx, node: NodeIx) -> bool {
    if !sim.cluster.fits(candidate, node) {
        return false;
    }

    // The preemptor must still fit too. For example, the candidate may count toward its topology spread constraint.
    let checkpoint = sim.cluster.checkpoint();
    sim.cluster.place(candidate, node);
    sim.cluster.unplace(preemptor, node);
    if !sim.cluster.fits(preemptor, node) {
        sim.cluster.revert(checkpoint);
        return false;
    }
    sim.cluster.place(preemptor, node);
    true
}
