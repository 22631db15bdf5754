//! The scheduler of the simulated Ray cluster, which assigns pending tasks and placement groups to nodes. It shares no
//! code with Ostler's planner. A [`Shape`] is the resources and label selectors of one task or bundle.

use super::bundles;
use super::hybrid::Ranking;
use super::node::SimRayNode;
use super::work::{Work, WorkKind, WorkState};
use ostler_kube_sim::random::Random;
use ostler_model::{NodeId, Shape, Timestamp};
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

    for work in work.iter_mut().filter(|work| work.is_pending(now) && !work.is_parked) {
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
                bundles::place(nodes, *strategy, shape, *count, now)
            }
            // A `request_resources` call occupies nothing.
            WorkKind::RequestResources { .. } => continue,
        };
        let Some(hosts) = hosts else {
            work.is_parked = fits_only_closed_nodes(nodes, work, now);
            continue;
        };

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

/// Whether the work is a placement group that no node is large enough for at the moment, although a closed one would
/// be.
fn fits_only_closed_nodes(nodes: &Nodes, work: &Work, now: Timestamp) -> bool {
    if !matches!(work.kind, WorkKind::PlacementGroup { .. }) || !nodes.values().any(|node| node.is_closed) {
        return false;
    }
    let (shape, _) = work.node_requirements();
    let mut large_enough =
        nodes.values().filter(|node| node.is_up(now) && node.is_large_enough(&shape)).peekable();
    large_enough.peek().is_some() && large_enough.all(|node| node.current_cpus() < shape.resources.get("CPU"))
}
