//! Tracks the nodes in a recording of a real cluster, each from the first frame that shows it to the first that does
//! not. A [`Frame`] has the changes since the previous observation. A replay later compares the bill for these nodes
//! with that of a simulation under Ostler.

use super::activity::Activity;
use super::history::FrameTime;
use super::timing::time_between;
use ostler_model::kube::KubeNode;
use ostler_model::{Millis, NodeId, OfferingId, Quantity, Resources};
use ostler_wire::changes::{Frame, Worker};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The taints that Karpenter and Cluster Autoscaler set before they evict the pods of a node.
const REMOVAL_TAINTS: [&str; 3] =
    ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler"];

/// The cloud controller manager sets this taint while a machine is stopped. A stopped machine costs nothing.
const SHUTDOWN_TAINT: &str = "node.cloudprovider.kubernetes.io/shutdown";
/// A node that is not ready after this long has failed to boot.
const BOOT_MAX: Millis = Millis::secs(900);

/// Why a node is *held*, which means that no autoscaler could remove it. Both the recorded and the simulated bill
/// include the node while it is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NodeHold {
    Cordoned,
    NotReady,
    /// An annotation forbids the node's removal.
    Protected,
}

/// A recorded node, for as long as its [`NodeHold`] stays the same. A change of the hold begins a new entry.
#[derive(Debug, Clone)]
pub(super) struct RecordedNode {
    /// The node's name, with a suffix if an earlier entry had the same.
    pub(super) id: NodeId,
    pub(super) observed: ObservedNode,
    /// The node's kind of machine in Ostler's configuration, if Ostler made the recording.
    pub(super) offering: Option<OfferingId>,
    /// Whether the node existed when the recording began.
    pub(super) is_initial: bool,
    /// Whether the node appeared during the recording. False for an entry that continues an earlier one.
    pub(super) is_launched: bool,
    pub(super) hold: Option<NodeHold>,
    /// The requests of the node's static pods, by their names.
    pub(super) static_pods: BTreeMap<Arc<str>, Resources>,
    pub(super) activity: Activity,
    /// When this entry began, as the time since the start of the recording.
    pub(super) from: Millis,
    /// `None` if the node never became ready.
    pub(super) ready_at: Option<Millis>,
    /// Since when an autoscaler has marked the node for removal.
    pub(super) draining_since: Option<Millis>,
    /// When a pod last left the node.
    pub(super) emptied_at: Millis,
    /// When this entry ended. `None` if it outlives the recording.
    pub(super) to: Option<Millis>,
}

/// What the workload reported about a node.
#[derive(Debug, Clone)]
pub(super) enum ObservedNode {
    /// A Kubernetes node, as it last was while it accepted pods.
    Kube(KubeNode),
    /// A node of Ray or Polars.
    Worker(Worker),
}

impl RecordedNode {
    pub(super) const fn kube(&self) -> Option<&KubeNode> {
        if let ObservedNode::Kube(node) = &self.observed { Some(node) } else { None }
    }

    pub(super) const fn worker(&self) -> Option<&Worker> {
        if let ObservedNode::Worker(worker) = &self.observed { Some(worker) } else { None }
    }

    /// The allocatable resources of a Kubernetes node, less the requests of its static pods.
    pub(super) fn allocatable(&self) -> Resources {
        let remaining = |(name, amount): (&Arc<str>, Quantity)| {
            let taken = self.static_pods.values().map(|requests| requests.get(name)).sum();
            (name.clone(), amount.saturating_sub(taken))
        };
        self.kube().into_iter().flat_map(|node| node.allocatable.iter()).map(remaining).collect()
    }

    pub(super) fn is_head(&self) -> bool {
        self.worker().is_some_and(|worker| worker.is_head)
    }
}

/// Follows the nodes from frame to frame.
#[derive(Debug, Default)]
pub(super) struct NodeTracker {
    /// Every node that has existed so far.
    pub(super) entries: Vec<RecordedNode>,
    /// The nodes that exist now, each with its index among all entries.
    pub(super) present: BTreeMap<NodeId, usize>,
    /// The nodes that the latest frame has added, stopped, or given another hold.
    pub(super) changed: BTreeSet<NodeId>,
    /// The nodes that were ever stopped.
    pub(super) stopped: BTreeSet<NodeId>,
    /// Every name that a node has had, to notice when one is reused.
    names: BTreeSet<NodeId>,
}

impl NodeTracker {
    /// Applies the changes of a frame.
    pub(super) fn read(&mut self, now: FrameTime, frame: &Frame) {
        self.changed.clear();
        // Kubernetes frames have `nodes`, and those of Ray and Polars have `workers`.
        let removed = if frame.nodes.is_empty() {
            frame.workers.removed_keys(&self.present, frame.is_whole)
        } else {
            frame.nodes.removed_keys(&self.present, frame.is_whole)
        };
        for id in &removed {
            if let Some(index) = self.present.remove(id) {
                self.entries[index].to = Some(now.at);
            }
        }

        for (id, node) in &frame.nodes.set {
            self.update_kube_node(now, id, node);
        }
        for (id, worker) in &frame.workers.set {
            let entry = self.get_or_insert(now, id, || ObservedNode::Worker(worker.clone()));
            entry.observed = ObservedNode::Worker(worker.clone());
            entry.ready_at.get_or_insert(now.at);
        }
        for (id, offering) in &frame.members.set {
            if let Some(&index) = self.present.get(id) {
                self.entries[index].offering = Some(offering.clone());
            }
        }
        self.read_activity(now.at, frame);
    }

    /// Returns all entries. A node that failed to boot counts as held for its whole life.
    pub(super) fn finish(mut self, end: Millis) -> Vec<RecordedNode> {
        for entry in self.entries.iter_mut().filter(|entry| entry.ready_at.is_none()) {
            if time_between(entry.from, entry.to.unwrap_or(end)) >= BOOT_MAX {
                entry.hold = Some(NodeHold::NotReady);
            }
        }
        self.entries
    }

    /// Notes which Ray nodes have become busy or idle.
    fn read_activity(&mut self, at: Millis, frame: &Frame) {
        for (id, used) in &frame.used.set {
            if let Some(&index) = self.present.get(id) {
                self.entries[index].activity.state_from(at).uses_resources = !used.0.is_empty();
            }
        }
        for (id, is_busy) in &frame.busy.set {
            if let Some(&index) = self.present.get(id) {
                self.entries[index].activity.state_from(at).is_reported_busy = *is_busy;
            }
        }
    }

    /// Applies a new version of a Kubernetes node. Ends the node's entry if its machine is stopped, and begins a new
    /// entry if its hold has changed.
    fn update_kube_node(&mut self, now: FrameTime, id: &NodeId, node: &KubeNode) {
        // A stopped machine is on neither bill, so it counts as removed until it runs again.
        let has_taint = |key: &str| node.taints.iter().any(|taint| *taint.key == *key);
        if !node.ready && has_taint(SHUTDOWN_TAINT) {
            self.stopped.insert(id.clone());
            self.end_entry(now.at, id);
            return;
        }

        // A node is not ready while it boots, and may be cordoned while an autoscaler drains it. Neither is a hold.
        let is_draining = node.draining || REMOVAL_TAINTS.into_iter().any(has_taint);
        let entry = self.get_or_insert(now, id, || ObservedNode::Kube(node.clone()));
        let has_booted = node.ready || node.is_lost() || entry.ready_at.is_some();
        if has_booted && !is_draining {
            self.set_hold(now.at, id, current_hold(node));
        }

        // `set_hold` may have begun a new entry.
        let entry = &mut self.entries[self.present[id]];
        // Once the node has been ready, keep its last version that accepted pods, without the taints of a drain.
        let accepts_pods = node.ready && !is_draining;
        if entry.ready_at.is_none() || accepts_pods {
            entry.observed = ObservedNode::Kube(node.clone());
        }
        if node.ready {
            entry.ready_at.get_or_insert(now.at);
        }
        if is_draining {
            entry.draining_since.get_or_insert(now.at);
        } else {
            entry.draining_since = None;
        }
    }

    fn end_entry(&mut self, at: Millis, name: &NodeId) {
        if let Some(index) = self.present.remove(name) {
            self.entries[index].to = Some(at);
            self.changed.insert(name.clone());
        }
    }

    /// If the hold differs, ends the node's entry and continues with a new one. An entry that has only just begun is
    /// changed in place.
    fn set_hold(&mut self, at: Millis, name: &NodeId, hold: Option<NodeHold>) {
        let next_index = self.entries.len();
        let entry = &mut self.entries[self.present[name]];
        if entry.hold == hold || entry.from == at {
            entry.hold = hold;
            return;
        }

        let id = NodeId::new(format!("{name}~{next_index}"));
        let next =
            RecordedNode { id, is_initial: false, is_launched: false, hold, from: at, ..entry.clone() };
        self.end_entry(at, name);
        self.present.insert(name.clone(), next_index);
        self.entries.push(next);
    }

    /// The current entry of the named node, which is created if the node is new.
    fn get_or_insert(
        &mut self,
        now: FrameTime,
        name: &NodeId,
        observed: impl FnOnce() -> ObservedNode,
    ) -> &mut RecordedNode {
        if let Some(&index) = self.present.get(name) {
            return &mut self.entries[index];
        }

        let index = self.entries.len();
        let is_new_name = self.names.insert(name.clone());
        self.changed.insert(name.clone());
        self.present.insert(name.clone(), index);
        self.entries.push(RecordedNode {
            id: if is_new_name { name.clone() } else { NodeId::new(format!("{name}~{index}")) },
            observed: observed(),
            offering: None,
            is_initial: now.is_first,
            is_launched: !now.is_first,
            hold: None,
            static_pods: BTreeMap::new(),
            activity: Activity::default(),
            from: now.at,
            ready_at: None,
            draining_since: None,
            emptied_at: now.at,
            to: None,
        });
        &mut self.entries[index]
    }
}

/// Why no autoscaler could remove the node now, if there is a reason. `held` is set by a protecting annotation.
fn current_hold(node: &KubeNode) -> Option<NodeHold> {
    if node.unschedulable {
        Some(NodeHold::Cordoned)
    } else if !node.ready {
        Some(NodeHold::NotReady)
    } else if node.protection_reason.is_some() {
        Some(NodeHold::Protected)
    } else {
        None
    }
}
