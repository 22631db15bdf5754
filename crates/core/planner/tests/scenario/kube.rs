//! Pods of a Kubernetes cluster, for scenarios with `policy kubernetes`.

use super::read::NOW;
use ostler_model::kube::moves::RayWorker;
use ostler_model::kube::{Cluster, Eviction, KubeNode, Owner, PODS, Pod, PodSpec};
use ostler_model::{Millis, Node, NodeId, NodeStatus, Quantity, Resources, SpecIx};
use std::sync::Arc;

/// `pod NAME cpu=1 [on=NODE] [busy_worker]`
pub(super) struct PodLine {
    pub(super) name: String,
    pub(super) requests: Resources,
    pub(super) on: Option<NodeId>,
    pub(super) is_busy_worker: bool,
}

pub(super) fn cluster(nodes: &[Node], pods: Vec<PodLine>) -> Cluster {
    let mut cluster = Cluster { nodes: nodes.iter().map(node).collect(), ..Cluster::default() };
    for line in pods {
        let mut requests = line.requests;
        requests.0.insert(PODS.into(), Quantity::ONE);
        let spec = PodSpec {
            namespace: "shop".into(),
            requests,
            scheduler: "default-scheduler".into(),
            ..PodSpec::default()
        };
        let known = cluster.specs.iter().position(|known| *known == spec);
        let place = known.unwrap_or_else(|| {
            cluster.specs.push(spec);
            cluster.specs.len() - 1
        });
        let worker = line.is_busy_worker.then_some(RayWorker {
            is_busy: true,
            is_draining: false,
            is_stateful: false,
        });
        let eviction = Eviction { ray_worker: worker, ..Eviction::default() };
        cluster.pods.push(Pod { eviction, ..pod(line.name, place, line.on) });
    }
    cluster
}

fn node(node: &Node) -> KubeNode {
    KubeNode {
        id: node.id.clone(),
        labels: node.labels.clone(),
        taints: Vec::new(),
        unschedulable: false,
        allocatable: node.total.clone(),
        attach_limits: Default::default(),
        features: Default::default(),
        ready: true,
        ready_since: NOW - Millis::secs(3600),
        created_at: NOW - Millis::secs(3600),
        draining: node.status == NodeStatus::Draining,
        protection_reason: None,
    }
}

fn pod(name: String, spec: usize, on: Option<NodeId>) -> Pod {
    let owner = Owner { kind: "ReplicaSet".into(), name: "web".into(), uid: "web".into() };
    Pod {
        uid: name.as_str().into(),
        name: name.into(),
        spec: SpecIx::from(spec),
        node: on,
        nominated: None,
        created_at: NOW - Millis::secs(60),
        terminating: false,
        ignore_reason: None,
        owner: Some(Arc::new(owner)),
        eviction: Eviction::default(),
    }
}
