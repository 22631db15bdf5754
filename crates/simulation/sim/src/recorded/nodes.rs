//! The nodes of a recording, each from the first frame that shows it to the first that does not.

use super::activity::Activity;
use super::boots::between;
use super::history::Moment;
use ostler_model::kube::KubeNode;
use ostler_model::{Millis, NodeId, OfferingId, Quantity, Resources};
use ostler_wire::changes::{Frame, Worker};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Karpenter and Cluster Autoscaler set these before they evict the pods of a node.
const REMOVAL_TAINTS: [&str; 3] =
    ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler"];

/// The cloud controller sets this while a machine is stopped, and so costs nothing.
const SHUTDOWN_TAINT: &str = "node.cloudprovider.kubernetes.io/shutdown";
/// A node that is not ready after this long has failed.
const BOOT_MAX: Millis = Millis::secs(900);

/// Why a node is out of the hands of any autoscaler. Both sides pay for it during that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Hold {
    Cordoned,
    NotReady,
    Protected,
}

/// A node, for as long as its [`Hold`] stays the same.
#[derive(Debug, Clone)]
pub(super) struct NodeLife {
    /// Its name, with a number if an earlier node had the same.
    pub(super) id: NodeId,
    pub(super) body: Body,
    /// The pool in which Ostler had it on record.
    pub(super) pool: Option<OfferingId>,
    /// It existed when the recording began.
    pub(super) is_initial: bool,
    /// It is neither initial, nor the continuation of an earlier life.
    pub(super) is_launched: bool,
    pub(super) hold: Option<Hold>,
    /// The requests of its static pods, by their names.
    pub(super) static_pods: BTreeMap<Arc<str>, Resources>,
    pub(super) activity: Activity,
    pub(super) from: Millis,
    pub(super) ready_at: Option<Millis>,
    /// Since when an autoscaler has marked it for removal.
    pub(super) leaving_since: Option<Millis>,
    /// When a pod last left it.
    pub(super) emptied_at: Millis,
    pub(super) to: Option<Millis>,
}

#[derive(Debug, Clone)]
pub(super) enum Body {
    /// As it last was while it took pods.
    Kube(KubeNode),
    Worker(Worker),
}

impl NodeLife {
    pub(super) const fn kube(&self) -> Option<&KubeNode> {
        if let Body::Kube(node) = &self.body { Some(node) } else { None }
    }

    pub(super) const fn worker(&self) -> Option<&Worker> {
        if let Body::Worker(worker) = &self.body { Some(worker) } else { None }
    }

    /// What its static pods leave for others.
    pub(super) fn allocatable(&self) -> Resources {
        let left = |(name, amount): (&Arc<str>, Quantity)| {
            let taken = self.static_pods.values().map(|requests| requests.get(name)).sum();
            (name.clone(), amount.saturating_sub(taken))
        };
        self.kube().into_iter().flat_map(|node| node.allocatable.iter()).map(left).collect()
    }

    pub(super) fn is_head(&self) -> bool {
        self.worker().is_some_and(|worker| worker.is_head)
    }
}

#[derive(Debug, Default)]
pub(super) struct Nodes {
    pub(super) lives: Vec<NodeLife>,
    /// The nodes that exist, by place in `lives`.
    pub(super) present: BTreeMap<NodeId, usize>,
    /// The nodes that the last frame has added, stopped, or given another hold.
    pub(super) changed: BTreeSet<NodeId>,
    /// The nodes that were ever stopped.
    pub(super) stopped: BTreeSet<NodeId>,
    names: BTreeSet<NodeId>,
}

impl Nodes {
    pub(super) fn read(&mut self, now: Moment, frame: &Frame) {
        self.changed.clear();
        let gone = if frame.nodes.is_empty() {
            frame.workers.gone_from(&self.present, frame.is_whole)
        } else {
            frame.nodes.gone_from(&self.present, frame.is_whole)
        };
        for place in gone.iter().filter_map(|id| self.present.remove(id)) {
            self.lives[place].to = Some(now.at);
        }

        for (id, node) in &frame.nodes.set {
            self.see_kube_node(now, id, node);
        }
        for (id, worker) in &frame.workers.set {
            let life = self.life(now, id, || Body::Worker(worker.clone()));
            life.body = Body::Worker(worker.clone());
            life.ready_at.get_or_insert(now.at);
        }
        for (id, pool) in &frame.members.set {
            if let Some(&place) = self.present.get(id) {
                self.lives[place].pool = Some(pool.clone());
            }
        }
        self.read_activity(now.at, frame);
    }

    pub(super) fn finish(mut self, end: Millis) -> Vec<NodeLife> {
        for life in self.lives.iter_mut().filter(|life| life.ready_at.is_none()) {
            if between(life.from, life.to.unwrap_or(end)) >= BOOT_MAX {
                life.hold = Some(Hold::NotReady);
            }
        }
        self.lives
    }

    fn read_activity(&mut self, at: Millis, frame: &Frame) {
        for (id, used) in &frame.used.set {
            if let Some(&place) = self.present.get(id) {
                self.lives[place].activity.at(at).uses_resources = !used.0.is_empty();
            }
        }
        for (id, is_busy) in &frame.busy.set {
            if let Some(&place) = self.present.get(id) {
                self.lives[place].activity.at(at).is_called_busy = *is_busy;
            }
        }
    }

    fn see_kube_node(&mut self, now: Moment, id: &NodeId, node: &KubeNode) {
        let has_taint = |key: &str| node.taints.iter().any(|taint| *taint.key == *key);
        if !node.ready && has_taint(SHUTDOWN_TAINT) {
            self.stopped.insert(id.clone());
            self.end(now.at, id);
            return;
        }

        let is_leaving = node.draining || REMOVAL_TAINTS.into_iter().any(has_taint);
        let life = self.life(now, id, || Body::Kube(node.clone()));
        let has_booted = node.ready || node.is_lost() || life.ready_at.is_some();
        if has_booted && !is_leaving {
            self.set_hold(now.at, id, hold_of(node));
        }

        let life = &mut self.lives[self.present[id]];

        if life.ready_at.is_none() || node.ready && !is_leaving {
            life.body = Body::Kube(node.clone());
        }
        if node.ready {
            life.ready_at.get_or_insert(now.at);
        }
        life.leaving_since = is_leaving.then(|| life.leaving_since.unwrap_or(now.at));
    }

    fn end(&mut self, at: Millis, name: &NodeId) {
        if let Some(place) = self.present.remove(name) {
            self.lives[place].to = Some(at);
            self.changed.insert(name.clone());
        }
    }

    fn set_hold(&mut self, at: Millis, name: &NodeId, hold: Option<Hold>) {
        let place = self.lives.len();
        let life = &mut self.lives[self.present[name]];
        if life.hold == hold || life.from == at {
            life.hold = hold;
            return;
        }

        let id = NodeId::new(format!("{name}~{place}"));
        let next = NodeLife { id, is_initial: false, is_launched: false, hold, from: at, ..life.clone() };
        self.end(at, name);
        self.present.insert(name.clone(), place);
        self.lives.push(next);
    }

    fn life(&mut self, now: Moment, name: &NodeId, body: impl FnOnce() -> Body) -> &mut NodeLife {
        if let Some(&place) = self.present.get(name) {
            return &mut self.lives[place];
        }

        let place = self.lives.len();
        let is_new_name = self.names.insert(name.clone());
        self.changed.insert(name.clone());
        self.present.insert(name.clone(), place);
        self.lives.push(NodeLife {
            id: if is_new_name { name.clone() } else { NodeId::new(format!("{name}~{place}")) },
            body: body(),
            pool: None,
            is_initial: now.is_first,
            is_launched: !now.is_first,
            hold: None,
            static_pods: BTreeMap::new(),
            activity: Activity::default(),
            from: now.at,
            ready_at: None,
            leaving_since: None,
            emptied_at: now.at,
            to: None,
        });
        &mut self.lives[place]
    }
}

fn hold_of(node: &KubeNode) -> Option<Hold> {
    match () {
        () if node.unschedulable => Some(Hold::Cordoned),
        () if !node.ready => Some(Hold::NotReady),
        () => node.held.is_some().then_some(Hold::Protected),
    }
}
