//! The nodes of a recording, each from the first frame that shows it to the first that does not.

use super::history::Moment;
use ostler_model::kube::KubeNode;
use ostler_model::{Millis, NodeId, OfferingId};
use ostler_wire::changes::{Frame, Worker};
use std::collections::{BTreeMap, BTreeSet};

/// Karpenter and Cluster Autoscaler set these before they evict the pods of a node.
const REMOVAL_TAINTS: [&str; 3] =
    ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler"];

#[derive(Debug)]
pub(super) struct NodeLife {
    /// Its name, with a number if an earlier node had the same.
    pub(super) id: NodeId,
    pub(super) body: Body,
    /// The pool in which Ostler had it on record.
    pub(super) pool: Option<OfferingId>,
    /// It existed when the recording began.
    pub(super) is_initial: bool,
    pub(super) from: Millis,
    pub(super) ready_at: Option<Millis>,
    /// Since when it has been marked for removal.
    pub(super) leaving_since: Option<Millis>,
    /// When a pod last left it.
    pub(super) emptied_at: Millis,
    pub(super) to: Option<Millis>,
}

#[derive(Debug)]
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

    pub(super) fn is_head(&self) -> bool {
        self.worker().is_some_and(|worker| worker.is_head)
    }
}

#[derive(Debug, Default)]
pub(super) struct Nodes {
    pub(super) lives: Vec<NodeLife>,
    /// The nodes that exist, by place in `lives`.
    pub(super) present: BTreeMap<NodeId, usize>,
    names: BTreeSet<NodeId>,
}

impl Nodes {
    pub(super) fn read(&mut self, now: Moment, frame: &Frame) {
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
    }

    fn see_kube_node(&mut self, now: Moment, id: &NodeId, node: &KubeNode) {
        let has_removal_taint = node.taints.iter().any(|taint| REMOVAL_TAINTS.contains(&&*taint.key));
        let is_leaving = node.draining || node.unschedulable || has_removal_taint;
        let life = self.life(now, id, || Body::Kube(node.clone()));

        if life.ready_at.is_none() || node.ready && !is_leaving {
            life.body = Body::Kube(node.clone());
        }
        if node.ready {
            life.ready_at.get_or_insert(now.at);
        }
        life.leaving_since = is_leaving.then(|| life.leaving_since.unwrap_or(now.at));
    }

    fn life(&mut self, now: Moment, name: &NodeId, body: impl FnOnce() -> Body) -> &mut NodeLife {
        if let Some(&place) = self.present.get(name) {
            return &mut self.lives[place];
        }

        let place = self.lives.len();
        let is_new_name = self.names.insert(name.clone());
        self.present.insert(name.clone(), place);
        self.lives.push(NodeLife {
            id: if is_new_name { name.clone() } else { NodeId::new(format!("{name}~{place}")) },
            body: body(),
            pool: None,
            is_initial: now.is_first,
            from: now.at,
            ready_at: None,
            leaving_since: None,
            emptied_at: now.at,
            to: None,
        });
        &mut self.lives[place]
    }
}
