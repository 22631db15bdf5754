//! Handles tasks and placement groups that Ray leaves pending although they fit on an idle node. Either the node hangs,
//! or the tasks need something that Ray does not report, such as one particular node.
//!
//! After the setting `not_taken_after`, the node is suspected first: it no longer counts as capacity, so another node
//! takes its place. If the tasks do not start on that node either, the tasks are the cause, and nothing more is
//! launched for them until a backoff has passed.
//!
//! An *entry* ([`UnscheduledTasks`]) is the timer of one idle node, with the shape (resources and label selectors) and
//! the number of the tasks that should have started on it. It has *timed out* after `not_taken_after`.

use crate::draft::Draft;
use crate::memory::{Memory, RayMemory, UnscheduledTasks};
use crate::plan::Subject;
use crate::reason::{Reason, Vocabulary};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{Bundle, Millis, Node, NodeId, NodeStatus, RayPolicy, Shape, Timestamp, WorkloadState};

/// How far the idle time that Ray reports for a node may lag behind.
const IDLE_TIME_LAG: Millis = Millis::secs(10);

/// Lowers the count of each entry to the tasks that are still pending, and drops the entries that no longer apply:
///
/// - While the node is up, its entry stays only if the node has run nothing since. Before the timeout, the tasks must
///   also still be pending, and fit on the node.
/// - Once the node is gone, its entry stays only if it has timed out and the tasks are still pending. At the end of the
///   backoff it is dropped, and a retry is counted so that the next backoff is longer.
pub(super) fn expire_entries(draft: &mut Draft<'_>, policy: &RayPolicy, state: &WorkloadState) {
    let RayMemory { unscheduled_tasks: entries, task_retries, .. } = &mut draft.memory.ray;
    if entries.is_empty() && task_retries.is_empty() {
        return;
    }

    let now = draft.snapshot.now;
    let pending = state.demand.pending(|_| true);
    let running_nodes: BTreeMap<&NodeId, &Node> =
        state.nodes.iter().filter(|node| node.status.is_up()).map(|node| (&node.id, node)).collect();

    let mut retried_shapes = BTreeSet::new();
    for (id, mut entry) in core::mem::take(entries) {
        entry.count = entry.count.min(count_with_shape(&pending, &entry.shape));
        let age = now.since(entry.since);
        let has_timed_out = has_timed_out(policy, &entry, now);

        let is_still_valid = if let Some(node) = running_nodes.get(&id) {
            let has_stayed_idle = node.status == NodeStatus::Idle && node.idle.0 + IDLE_TIME_LAG.0 >= age.0;
            let tasks_could_start = || entry.count > 0 && fits_on_node(&entry.shape, node);
            has_stayed_idle && (has_timed_out || tasks_could_start())
        } else if age >= task_retries.backoff(&entry.shape) {
            // The node is gone and the backoff is over, so the tasks may get a new node.
            retried_shapes.insert(entry.shape.clone());
            false
        } else {
            // The entry outlives its node, so that the same tasks do not launch another one at once.
            has_timed_out && entry.count > 0
        };
        if is_still_valid {
            entries.insert(id, entry);
        }
    }

    for shape in retried_shapes {
        task_retries.record_retry(shape);
    }
    task_retries.retain(|shape| count_with_shape(&pending, shape) > 0);
}

/// Starts a timer for each idle node that is kept for `startable` demand: demand that needs no further node, so that
/// Ray should schedule it at once. Drops the timers that have not run out if their tasks are no longer startable.
pub(super) fn detect(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    state: &WorkloadState,
    startable: &[&Bundle],
) {
    let memory = &mut draft.memory.ray;
    let now = draft.snapshot.now;

    // An idle node is not suspect while its placement group still waits for other nodes.
    memory.unscheduled_tasks.retain(|_, entry| {
        has_timed_out(policy, entry, now) || count_with_shape(startable, &entry.shape) > 0
    });

    for node in state.nodes.iter().filter(|node| node.status == NodeStatus::Idle) {
        // `needed` has the nodes that this plan keeps for pending demand or headroom.
        if !memory.needed.contains(&node.id) || memory.unscheduled_tasks.contains_key(&node.id) {
            continue;
        }
        // Take the smallest shape, so that the result does not depend on the order in which Ray lists its demand.
        let fitting_shapes =
            startable.iter().map(|bundle| &bundle.shape).filter(|shape| fits_on_node(shape, node));
        if let Some(shape) = fitting_shapes.min() {
            let entry = UnscheduledTasks {
                shape: shape.clone(),
                count: count_with_shape(startable, shape),
                since: now,
            };
            memory.unscheduled_tasks.insert(node.id.clone(), entry);
        }
    }
}

/// The total count of the bundles that have this shape. A [`Bundle`] is a number of equal tasks or placement group
/// bundles.
fn count_with_shape(bundles: &[&Bundle], shape: &Shape) -> u64 {
    bundles
        .iter()
        .filter(|bundle| bundle.shape == *shape)
        .map(|bundle| bundle.count)
        .fold(0, u64::saturating_add)
}

/// Whether the node matches the shape's label selectors, and has enough free resources for one task.
pub(super) fn fits_on_node(shape: &Shape, node: &Node) -> bool {
    let matches_labels =
        shape.selectors.is_empty() || shape.selectors.iter().any(|selector| selector.matches(&node.labels));
    matches_labels && shape.resources.iter().all(|(name, amount)| amount <= node.available.get(name))
}

fn has_timed_out(policy: &RayPolicy, entry: &UnscheduledTasks, now: Timestamp) -> bool {
    now.since(entry.since) >= policy.not_taken_after
}

/// The nodes and tasks that are left out of the scaling policy's input, because their timers have run out.
pub(super) struct Exclusions<'a> {
    /// The nodes that seem to hang, each with the shape that did not start on it.
    nodes: BTreeMap<&'a NodeId, &'a Shape>,
    /// The tasks for which no node is launched, by shape.
    tasks: BTreeMap<&'a Shape, ExcludedTasks<'a>>,
}

/// Tasks of one shape that have failed to start on several nodes, one after the other.
struct ExcludedTasks<'a> {
    count: u64,
    /// The first and the last node on which the tasks did not start.
    first_node: &'a NodeId,
    last_node: &'a NodeId,
}

impl<'a> Exclusions<'a> {
    pub(super) fn new(memory: &'a Memory, policy: &RayPolicy, now: Timestamp) -> Self {
        let mut entries_by_shape: BTreeMap<&Shape, Vec<(&NodeId, &UnscheduledTasks)>> = BTreeMap::new();
        for (node, entry) in &memory.ray.unscheduled_tasks {
            if has_timed_out(policy, entry, now) {
                entries_by_shape.entry(&entry.shape).or_default().push((node, entry));
            }
        }

        let mut exclusions = Self { nodes: BTreeMap::new(), tasks: BTreeMap::new() };
        for (shape, mut entries) in entries_by_shape {
            entries.sort_by_key(|(node, entry)| (entry.since, *node));
            let (Some(&(first_node, first)), Some(&(last_node, last))) = (entries.first(), entries.last())
            else {
                continue;
            };

            // Nodes that began to hang at about the same time say nothing about the tasks. The tasks are blamed only if
            // the last node's timer started after the first one's had run out. With a timeout of 5 minutes, timers from
            // 12:00 and 12:01 exclude both nodes, and timers from 12:00 and 12:07 exclude the tasks.
            if last.since >= first.since + policy.not_taken_after {
                let count = entries.iter().map(|(_, entry)| entry.count).min().unwrap_or(0);
                exclusions.tasks.insert(shape, ExcludedTasks { count, first_node, last_node });
            } else {
                exclusions.nodes.extend(entries.iter().map(|(node, _)| (*node, shape)));
            }
        }
        exclusions
    }

    pub(super) fn is_node_excluded(&self, node: &NodeId) -> bool {
        self.nodes.contains_key(node)
    }

    /// The bundle's count without the excluded tasks of its shape. `None` if all of them are excluded. Each excluded
    /// task is subtracted only once, even if several bundles have its shape.
    pub(super) fn subtract_excluded(&mut self, bundle: &Bundle) -> Option<u64> {
        let Some(excluded) = self.tasks.get_mut(&bundle.shape) else { return Some(bundle.count) };
        let remaining = bundle.count.saturating_sub(excluded.count);
        excluded.count = excluded.count.saturating_sub(bundle.count);
        (remaining > 0 || bundle.count == 0).then_some(remaining)
    }
}

/// Warns of each excluded node, and of excluded tasks for as long as they are pending.
pub(super) fn warn(draft: &mut Draft<'_>, policy: &RayPolicy) {
    let exclusions = Exclusions::new(&draft.memory, policy, draft.snapshot.now);

    let mut warnings = Vec::new();
    for (node, shape) in exclusions.nodes {
        warnings.push((Vocabulary::Ray.shape(shape), alloc::vec![node.clone()]));
    }
    for (shape, tasks) in exclusions.tasks {
        if tasks.count > 0 {
            warnings.push((
                Vocabulary::Ray.shape(shape),
                alloc::vec![tasks.first_node.clone(), tasks.last_node.clone()],
            ));
        }
    }

    for (demand, nodes) in warnings {
        draft.warn(Subject::Demand(demand), Reason::TasksNotTaken { nodes });
    }
}
