//! The scheduler of the simulated Ray cluster, which assigns pending tasks and placement groups to nodes. It shares no
//! code with Ostler's planner. A [`Shape`] is the resources and label selectors of one task or bundle.

use super::hybrid::Ranking;
use super::node::SimRayNode;
use super::work::{Work, WorkKind, WorkState};
use ostler_kube_sim::random::Random;
use ostler_model::{NodeId, Shape, Strategy, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

pub(super) type Nodes = BTreeMap<NodeId, SimRayNode>;

/// Starts all pending work that fits, in the order of submission.
pub(super) fn schedule(
    work: &mut [Work],
    nodes: &mut Nodes,
    random: &mut Random,
    previous_step_at: Timestamp,
    now: Timestamp,
) {
    // Free resources only decrease in this loop, so a shape that did not fit need not be tried again.
    let mut without_room: BTreeSet<Shape> = BTreeSet::new();
    // Consecutive tasks of one shape share a ranking.
    let mut ranking: Option<Ranking> = None;

    for work in work.iter_mut().filter(|work| work.is_pending(now)) {
        let hosts = match &work.kind {
            WorkKind::Task(shape) if without_room.contains(shape) => continue,
            WorkKind::Task(shape) => {
                ranking.take_if(|ranking| ranking.shape != *shape);
                let node = ranking.get_or_insert_with(|| Ranking::new(nodes, shape, now)).choose(random);
                if node.is_none() {
                    without_room.insert(shape.clone());
                }
                node.map(|node| vec![node])
            }
            WorkKind::PlacementGroup { strategy, shape, count } => {
                place_bundles(nodes, *strategy, shape, *count, now)
            }
            // A `request_resources` call occupies nothing.
            WorkKind::RequestResources { .. } => continue,
        };
        let Some(hosts) = hosts else { continue };

        for id in &hosts {
            let Some(node) = nodes.get_mut(id) else { continue };
            // The allocation changes the node's rank.
            if let Some(ranking) = &mut ranking {
                ranking.remove(node);
            }
            node.allocate(work.shape());
            if let Some(ranking) = &mut ranking {
                ranking.add(node);
            }
        }

        // Real Ray starts work that fits at once, but the simulator schedules only at its steps. So work that was
        // submitted since the previous step counts as having started on submission.
        work.started_at.get_or_insert(if work.submitted_at >= previous_step_at {
            work.submitted_at
        } else {
            now
        });
        work.state = WorkState::Running { hosts, until: now + work.duration };
    }
}

/// Chooses a node for each of the `count` bundles of a placement group, or returns `None` if they do not all fit.
fn place_bundles(
    nodes: &Nodes,
    strategy: Strategy,
    shape: &Shape,
    count: u64,
    now: Timestamp,
) -> Option<Vec<NodeId>> {
    match strategy {
        Strategy::StrictPack => place_on_one_node(nodes, shape, count, now),
        Strategy::StrictSpread => place_on_distinct_nodes(nodes, shape, count, now),
        Strategy::Pack => {
            place_on_one_node(nodes, shape, count, now).or_else(|| place_first_fit(nodes, shape, count, now))
        }
        Strategy::Spread => place_on_distinct_nodes(nodes, shape, count, now)
            .or_else(|| place_first_fit(nodes, shape, count, now)),
    }
}

/// How many bundles of `shape` still fit on the node, up to `limit`.
fn bundles_that_fit(node: &SimRayNode, shape: &Shape, limit: u64, now: Timestamp) -> u64 {
    if !node.is_up(now) || !node.fits(shape) {
        return 0;
    }
    let mut node = node.clone();
    let mut count = 0;
    while count < limit && node.fits(shape) {
        node.allocate(shape);
        count += 1;
    }
    count
}

/// Fills one node after another with bundles.
fn place_first_fit(nodes: &Nodes, shape: &Shape, count: u64, now: Timestamp) -> Option<Vec<NodeId>> {
    let mut hosts = Vec::new();
    for node in nodes.values() {
        let remaining = count - hosts.len() as u64;
        for _ in 0..bundles_that_fit(node, shape, remaining, now) {
            hosts.push(node.id.clone());
        }
    }
    (hosts.len() as u64 == count).then_some(hosts)
}

fn place_on_one_node(nodes: &Nodes, shape: &Shape, count: u64, now: Timestamp) -> Option<Vec<NodeId>> {
    let node = nodes.values().find(|node| bundles_that_fit(node, shape, count, now) == count)?;
    Some(vec![node.id.clone(); count as usize])
}

fn place_on_distinct_nodes(nodes: &Nodes, shape: &Shape, count: u64, now: Timestamp) -> Option<Vec<NodeId>> {
    let fitting = nodes.values().filter(|node| bundles_that_fit(node, shape, 1, now) == 1);
    let hosts: Vec<NodeId> = fitting.take(count as usize).map(|node| node.id.clone()).collect();
    (hosts.len() as u64 == count).then_some(hosts)
}
