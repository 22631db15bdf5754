//! Pending tasks and placement groups that fit on free nodes and are not started there. Either a node hangs, or the
//! tasks want something that Ray does not report, such as one particular node.
//!
//! First the node is blamed: it no longer counts as capacity, and others take its place. If one of these does not take the
//! tasks either, the tasks are to blame, and nothing more is launched for them.

use crate::draft::Draft;
use crate::memory::{Memory, PassedOver, RayMemory};
use crate::plan::Subject;
use crate::reason::{Reason, Vocabulary};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{Bundle, Millis, Node, NodeId, NodeStatus, RayPolicy, Shape, Timestamp, WorkloadState};

/// Ray tells how long nodes have been idle a little late.
const TOLERANCE: Millis = Millis::secs(10);

/// Forgets nodes that have taken something, and tasks that are no longer pending.
pub(super) fn review(draft: &mut Draft<'_>, policy: &RayPolicy, state: &WorkloadState) {
    let RayMemory { passed_over, task_retries, .. } = &mut draft.memory.ray;
    if passed_over.is_empty() && task_retries.is_empty() {
        return;
    }
    let (now, pending) = (draft.snapshot.now, state.demand.pending(|_| true));
    let up = state.nodes.iter().filter(|node| node.status.is_up());
    let nodes: BTreeMap<&NodeId, &Node> = up.map(|node| (&node.id, node)).collect();

    let mut retried = BTreeSet::new();
    passed_over.retain(|id, one| {
        one.count = one.count.min(count(&pending, &one.shape));
        let (after, is_over) = (now.since(one.since), is_over(policy, one, now));
        let Some(node) = nodes.get(id) else {
            if after >= task_retries.wait(&one.shape) {
                retried.insert(one.shape.clone());
                return false;
            }
            return is_over && one.count > 0;
        };
        let is_free = node.status == NodeStatus::Idle && node.idle.0 + TOLERANCE.0 >= after.0;
        is_free && (is_over || one.count > 0 && fits(&one.shape, node))
    });

    for shape in retried {
        task_retries.count(shape);
    }
    task_retries.retain(|shape| count(&pending, shape) > 0);
}

/// Remembers free nodes that are needed for `startable`: Ray should use them at once.
pub(super) fn notice(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    state: &WorkloadState,
    startable: &[&Bundle],
) {
    let (memory, now) = (&mut draft.memory, draft.snapshot.now);
    // A node is not to blame while a placement group waits for others.
    memory.ray.passed_over.retain(|_, one| is_over(policy, one, now) || count(startable, &one.shape) > 0);
    for node in state.nodes.iter().filter(|node| node.status == NodeStatus::Idle) {
        if !memory.ray.needed.contains(&node.id) || memory.ray.passed_over.contains_key(&node.id) {
            continue;
        }
        // The smallest, so that the order in which Ray lists them means nothing.
        if let Some(shape) = startable.iter().map(|one| &one.shape).filter(|shape| fits(shape, node)).min() {
            let one = PassedOver { shape: shape.clone(), count: count(startable, shape), since: now };
            memory.ray.passed_over.insert(node.id.clone(), one);
        }
    }
}

/// How many of the bundles have this shape.
fn count(bundles: &[&Bundle], shape: &Shape) -> u64 {
    bundles.iter().filter(|one| one.shape == *shape).fold(0, |sum, one| sum.saturating_add(one.count))
}

pub(super) fn fits(shape: &Shape, node: &Node) -> bool {
    let suits = shape.selectors.is_empty() || shape.selectors.iter().any(|one| one.matches(&node.labels));
    suits && shape.resources.iter().all(|(name, amount)| amount <= node.available.get(name))
}

fn is_over(policy: &RayPolicy, one: &PassedOver, now: Timestamp) -> bool {
    now.since(one.since) >= policy.not_taken_after
}

/// What was not taken for long enough.
pub(super) struct NotTaken<'a> {
    /// Nodes that no longer count, each with what it did not take.
    by: BTreeMap<&'a NodeId, &'a Shape>,
    /// Tasks for which nothing is launched: how many of each shape, and two nodes that did not take them.
    tasks: BTreeMap<&'a Shape, (u64, [&'a NodeId; 2])>,
}

impl<'a> NotTaken<'a> {
    pub(super) fn of(memory: &'a Memory, policy: &RayPolicy, now: Timestamp) -> Self {
        let over = memory.ray.passed_over.iter().filter(|(_, one)| is_over(policy, one, now));
        let mut by_shape: BTreeMap<&Shape, Vec<(&NodeId, &PassedOver)>> = BTreeMap::new();
        over.for_each(|(node, one)| by_shape.entry(&one.shape).or_default().push((node, one)));
        let mut found = Self { by: BTreeMap::new(), tasks: BTreeMap::new() };
        for (shape, mut nodes) in by_shape {
            nodes.sort_by_key(|(node, one)| (one.since, *node));
            let (Some((first, before)), Some((last, after))) = (nodes.first(), nodes.last()) else {
                continue;
            };
            // Nodes that hang together say nothing about the tasks. One that was needed in their place does.
            if after.since >= before.since + policy.not_taken_after {
                let count = nodes.iter().map(|(_, one)| one.count).min().unwrap_or(0);
                found.tasks.insert(shape, (count, [*first, *last]));
            } else {
                found.by.extend(nodes.iter().map(|(node, _)| (*node, shape)));
            }
        }
        found
    }

    /// Does this node no longer count?
    pub(super) fn is_by(&self, node: &NodeId) -> bool {
        self.by.contains_key(node)
    }

    /// How many of these requests need a place; `None` if all of them are among those that no node takes.
    pub(super) fn left(&mut self, bundle: &Bundle) -> Option<u64> {
        let Some((blamed, _)) = self.tasks.get_mut(&bundle.shape) else { return Some(bundle.count) };
        let left = bundle.count.saturating_sub(*blamed);
        *blamed = blamed.saturating_sub(bundle.count);
        (left > 0 || bundle.count == 0).then_some(left)
    }
}

/// Warns as long as it matters.
pub(super) fn warn(draft: &mut Draft<'_>, policy: &RayPolicy) {
    let found = NotTaken::of(&draft.memory, policy, draft.snapshot.now);
    let words = |shape: &Shape| Subject::Demand(Vocabulary::Ray.shape(shape));
    let by_node = found.by.iter().map(|(node, shape)| (words(shape), alloc::vec![(*node).clone()]));
    let pending = found.tasks.iter().filter(|(_, (count, _))| *count > 0);
    let by_none = pending.map(|(shape, (_, nodes))| (words(shape), nodes.map(Clone::clone).to_vec()));
    let said: Vec<(Subject, Vec<NodeId>)> = by_node.chain(by_none).collect();
    for (subject, nodes) in said {
        draft.warn(subject, Reason::TasksNotTaken { nodes });
    }
}
