//! The status document, which the HTTP API serves and `ostler status` prints.
//!
//! A *workload* is a cluster that Ostler scales, and a *provider* launches its machines. An *offering* is one kind of
//! machine in a pool.

use ostler_model::kube::NodePoolDifference;
use ostler_model::kube::{Cluster, Pod};
use ostler_model::{
    Demand, Failure, InstanceId, Node, NodeId, OfferingId, Price, ProviderId, Resources, SpecIx, Timestamp,
    WorkloadId,
};
use ostler_planner::{Reason, Report};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The current state of a running Ostler, with all its workloads and providers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Status {
    /// The document's format number. See [`Status::FORMAT`].
    pub format: u32,
    /// The version of Ostler.
    pub ostler: String,
    /// The absolute path of the configuration file, if Ostler runs with one. A backslash, or a byte that is not
    /// UTF-8, is written as `\xNN`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<String>,
    /// When the process started.
    pub started_at: Timestamp,
    /// When this document was produced.
    pub at: Timestamp,
    /// Human-readable warnings that do not belong to a single workload or provider.
    #[serde(default)]
    pub notices: Vec<String>,
    /// How Ostler treats the NodePools that it follows differently from Karpenter. The general differences are listed
    /// only for NodePools that have not been handed over yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<NodePoolDifference>,
    /// The workloads, sorted by name.
    pub workloads: Vec<WorkloadStatus>,
    /// The providers, sorted by name.
    pub providers: Vec<ProviderStatus>,
    /// The cost and evictions of each pool on recent days, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<DailyPoolCost>,
}

/// What one pool cost on one day, and how many pods Ostler evicted from its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyPoolCost {
    /// The start of the day, at midnight UTC.
    pub day: Timestamp,
    /// The workload that the pool belongs to.
    pub workload: WorkloadId,
    /// The pool's name. The totals include all of its offerings.
    pub pool: String,
    /// The cost in millionths of the currency unit, at the prices that Ostler knew.
    pub cost: u64,
    /// The number of evictions that the API server accepted.
    pub evictions: u64,
}

/// The status of one workload: its latest observation, and the report of its latest plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadStatus {
    /// The workload's name in the configuration.
    pub workload: WorkloadId,
    /// The workload's kind, such as `ray` or `kubernetes`.
    pub kind: String,
    /// When the latest observation began. `None` before the first one.
    pub observed_at: Option<Timestamp>,
    /// Why the latest observation failed, if it did.
    pub failure: Option<Failure>,
    /// Identifies the cluster's control plane, and changes when that is replaced. For Ray, this is the session name.
    pub session: String,
    /// The nodes in the latest successful observation.
    pub nodes: Vec<NodeStatusLine>,
    /// For machines that have not joined yet, the provider's hint on where to learn more, such as a log file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<InstanceId, String>,
    /// The pending resource requests in the latest successful observation.
    pub demand: Demand,
    /// The pods of a Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodStatusLine>,
    /// The distinct specs of the pods, indexed by [`PodStatusLine::spec`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pod_specs: Vec<PodSpecLine>,
    /// The report of the latest plan. `None` before the first plan.
    pub report: Option<Report>,
}

/// A node in the status document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatusLine {
    /// The node as the workload lists it.
    #[serde(flatten)]
    pub node: Node,
    /// The provider's hint on where to learn more about the node's machine, such as a log file.
    pub details: Option<String>,
    /// Whether the Kubernetes node is marked as unschedulable, as by `kubectl cordon`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub cordoned: bool,
    /// In shadow mode, what Ostler would do with this node of Karpenter after a handover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<NodePreview>,
}

/// What would become of one of Karpenter's nodes if Ostler took over its NodePool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePreview {
    /// The pool that the node would belong to.
    pub pool: String,
    /// The node's price per hour, or zero if that is unknown.
    #[serde(default, skip_serializing_if = "Price::is_zero")]
    pub price: Price,
    /// Whether the node would be kept, removed or refused.
    #[serde(flatten)]
    pub verdict: PreviewVerdict,
}

/// The planner's decision in a [`NodePreview`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum PreviewVerdict {
    /// Ostler would adopt the node and keep it.
    Kept {
        /// Why the node would stay.
        reason: Option<Reason>,
    },
    /// Ostler would adopt the node, and then remove or replace it.
    Removed {
        /// Why the node would be removed, or what its removal would wait for.
        reason: Reason,
    },
    /// Ostler could not adopt the node.
    Refused {
        /// The obstacle, as a sentence.
        why: String,
    },
}

/// A pod of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodStatusLine {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// The index into [`WorkloadStatus::pod_specs`], also used by [`ostler_planner::DemandReport::index`].
    /// Pods with the same spec are interchangeable for scheduling.
    pub spec: SpecIx,
    /// The pod's creation time.
    pub created_at: Timestamp,
    /// The node that the pod is bound to. `None` while the pod is pending.
    pub node: Option<NodeId>,
    /// The offering of the new node on which the latest plan places the pod, if any.
    pub new_node_in: Option<OfferingId>,
}

/// The requests and priority that a group of equivalent pods share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodSpecLine {
    /// The resource requests of each pod.
    pub requests: Resources,
    /// The scheduling priority. Pods with a negative priority are usually placeholders for overprovisioning.
    #[serde(default)]
    pub priority: i32,
}

/// The status of one provider, based on its latest listing of machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderStatus {
    /// The provider's name in the configuration.
    pub provider: ProviderId,
    /// When the latest listing began.
    pub listed_at: Option<Timestamp>,
    /// When the latest successful listing began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succeeded_at: Option<Timestamp>,
    /// Why the latest listing failed, if it did.
    pub failure: Option<Failure>,
    /// The number of listed machines that belong to this Ostler.
    pub machines: usize,
}

impl Status {
    /// The format that this version writes and reads.
    pub const FORMAT: u32 = 1;
}

impl WorkloadStatus {
    /// Fills in the pods, their specs, and which nodes are cordoned. `report` and `nodes` must already be set.
    pub fn fill_from_cluster(&mut self, cluster: &Cluster) {
        // The offering of the new node that the latest plan has for each pending pod, by the pod's UID.
        let mut planned_offerings = BTreeMap::<&str, &OfferingId>::new();
        if let Some(report) = &self.report
            && let Some(pods) = &report.pods
        {
            for (uid, offering) in &pods.triggering_scale_up {
                planned_offerings.insert(uid.as_str(), offering);
            }
        }

        let pod_status = |pod: &Pod| {
            let namespace = cluster.spec(pod.spec).map_or("", |spec| &*spec.namespace);
            PodStatusLine {
                name: format!("{namespace}/{}", pod.name),
                spec: pod.spec,
                created_at: pod.created_at,
                node: pod.node.clone(),
                new_node_in: planned_offerings.get(&*pod.uid).copied().cloned(),
            }
        };
        self.pods = cluster.pods.iter().map(pod_status).collect();
        self.pod_specs = cluster
            .specs
            .iter()
            .map(|spec| PodSpecLine { requests: spec.requests.clone(), priority: spec.priority })
            .collect();

        let cordoned: BTreeSet<&NodeId> =
            cluster.nodes.iter().filter(|node| node.unschedulable).map(|node| &node.id).collect();
        for line in &mut self.nodes {
            line.cordoned = cordoned.contains(&line.node.id);
        }
    }
}
