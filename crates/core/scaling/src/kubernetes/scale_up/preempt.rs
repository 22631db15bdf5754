//! Pods of a lower priority make room, as the scheduler would have it.

use super::existing_nodes::has_room;
use super::pending::{Levels, PendingGroup};
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;

/// For each pod without a place, the node where the least important pods would have to leave. Those that
/// leave are demand of their own priority, unless nobody brings nodes for them.
pub(super) fn lower(sim: &mut Simulation<'_>, pending: &mut [PendingGroup], levels: &mut Levels) {
    let Some(least) = least_priority(sim) else { return };
    let of_nodes = of_nodes(sim);
    for group in pending.iter_mut().filter(|group| group.left() > 0 && group.only.is_none()) {
        let Some(spec) = sim.ledger.spec(group.spec) else { continue };
        if spec.never_preempts || spec.priority <= least {
            continue;
        }
        while group.left() > 0 {
            let Some((node, victims)) = best(sim, group.spec, spec.priority, &of_nodes) else { break };
            for &victim in &victims {
                sim.ledger.unplace(victim, node);
                let brings = sim.ledger.spec(victim).is_some_and(|victim| {
                    let policy = sim.problem.policy;
                    !policy.is_expendable(victim) && policy.follows_scheduler(&victim.scheduler)
                });
                if brings {
                    levels.add(sim, victim, 1);
                }
            }
            group.seat(sim, node, 1);
        }
    }
}

/// The lowest priority of a pod on a node, those that belong to their node left out.
fn least_priority(sim: &Simulation<'_>) -> Option<i32> {
    let cluster = sim.problem.cluster;
    let placed = cluster.pods.iter().filter(|pod| pod.node.is_some() && pod.is_movable());
    placed.filter_map(|pod| cluster.spec(pod.spec)).map(|spec| spec.priority).min()
}

/// Specs of pods that belong to their node.
fn of_nodes(sim: &Simulation<'_>) -> BTreeSet<SpecIx> {
    let cluster = sim.problem.cluster;
    let pods = cluster.pods.iter().filter(|pod| pod.is_of_node()).map(|pod| pod.spec);
    pods.chain(cluster.daemons.iter().map(|daemon| daemon.spec)).collect()
}

/// The node whose pods that have to leave are the least important, then the fewest.
fn best(
    sim: &mut Simulation<'_>,
    spec: SpecIx,
    priority: i32,
    of_nodes: &BTreeSet<SpecIx>,
) -> Option<(NodeIx, Vec<SpecIx>)> {
    let mut best: Option<((i32, usize), NodeIx, Vec<SpecIx>)> = None;
    for machine in sim.order.clone() {
        if !sim.takes[machine] || sim.machine(machine).stage.is_coming() {
            continue;
        }
        let Some(node) = sim.nodes[machine] else { continue };
        if !sim.ledger.static_fit(spec, node) {
            continue;
        }
        let Some(victims) = victims(sim, spec, priority, of_nodes, node) else { continue };
        let highest = victims.iter().map(|&victim| priority_of(sim, victim)).max().unwrap_or(i32::MIN);
        let key = (highest, victims.len());
        if best.as_ref().is_none_or(|(least, ..)| key < *least) {
            best = Some((key, node, victims));
        }
    }
    best.map(|(_, node, victims)| (node, victims))
}

fn priority_of(sim: &Simulation<'_>, spec: SpecIx) -> i32 {
    sim.ledger.spec(spec).map_or(0, |spec| spec.priority)
}

/// Who would have to leave this node: all of a lower priority, less those that may stay after all, the most
/// important first.
fn victims(
    sim: &mut Simulation<'_>,
    spec: SpecIx,
    priority: i32,
    of_nodes: &BTreeSet<SpecIx>,
    node: NodeIx,
) -> Option<Vec<SpecIx>> {
    let lower = |&(other, terminating): &(SpecIx, bool)| {
        !terminating && !of_nodes.contains(&other) && priority_of(sim, other) < priority
    };
    let mut lower: Vec<SpecIx> = sim.ledger.pods_on(node).filter(lower).map(|(other, _)| other).collect();
    if lower.is_empty() {
        return None;
    }
    lower.sort_by_key(|&other| (Reverse(priority_of(sim, other)), sim.rank[other]));
    let mut room = sim.ledger.free(node).to_vec();
    for &other in &lower {
        room.iter_mut().zip(sim.ledger.request(other)).for_each(|(room, ask)| *room += ask);
    }
    if !has_room(sim.ledger.request(spec), &room) {
        return None;
    }
    let mark = sim.ledger.mark();
    lower.iter().for_each(|&other| {
        sim.ledger.unplace(other, node);
    });
    if !sim.ledger.fits(spec, node) {
        sim.ledger.back_to(mark);
        return None;
    }
    sim.ledger.place(spec, node);
    let mut victims = Vec::new();
    for other in lower {
        // With the newcomer there, whoever still fits stays, and it must not mind them.
        let before = sim.ledger.mark();
        if sim.ledger.fits(other, node) {
            sim.ledger.place(other, node);
            sim.ledger.unplace(spec, node);
            let minds = !sim.ledger.fits(spec, node);
            if minds {
                sim.ledger.back_to(before);
                victims.push(other);
            } else {
                sim.ledger.place(spec, node);
            }
        } else {
            victims.push(other);
        }
    }
    sim.ledger.back_to(mark);
    (!victims.is_empty()).then_some(victims)
}
