//! The status document: what the API serves and the command line prints.

use ostler_model::kube::{Cluster, Pod, PodSpec};
use ostler_model::{
    Demand, Failure, InstanceId, Node, NodeId, OfferingId, ProviderId, Resources, SpecIx, Timestamp,
    WorkloadId,
};
use ostler_planner::Report;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Everything about a running Ostler that people ask for.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Status {
    /// The number of this document's format.
    pub format: u32,
    /// The version of Ostler.
    pub ostler: String,
    /// The absolute path of the configuration file, if Ostler runs with one. A backslash, or a byte that is not
    /// UTF-8, is written as `\xNN`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<String>,
    /// When it was started.
    pub started_at: Timestamp,
    /// Now.
    pub at: Timestamp,
    /// What needs attention beyond one workload or provider, as sentences.
    #[serde(default)]
    pub notices: Vec<String>,
    /// Its workloads, by name.
    pub workloads: Vec<WorkloadStatus>,
    /// Its providers, by name.
    pub providers: Vec<ProviderStatus>,
    /// Cost and evictions of the last days, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<Day>,
}

/// What one pool cost on one day, and how many pods Ostler evicted from its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Day {
    /// The midnight in UTC with which it begins.
    pub day: Timestamp,
    /// The workload of the pool.
    pub workload: WorkloadId,
    /// The pool, with all of its offerings.
    pub pool: String,
    /// In millionths, at the prices that Ostler knew.
    pub cost: u64,
    /// Evictions that the API server accepted.
    pub evictions: u64,
}

/// One workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadStatus {
    /// Its name.
    pub workload: WorkloadId,
    /// What kind of workload it is.
    pub kind: String,
    /// When the newest look at it began.
    pub observed_at: Option<Timestamp>,
    /// Why the newest look saw nothing.
    pub failure: Option<Failure>,
    /// Which life of the workload it is.
    pub session: String,
    /// Its nodes at the newest look that saw them.
    pub nodes: Vec<NodeStatusLine>,
    /// Where to find more about machines whose nodes have not joined.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<InstanceId, String>,
    /// What it asked for at that look.
    pub demand: Demand,
    /// Its pods, if it is a Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodStatusLine>,
    /// What its pods ask for; [`PodStatusLine::spec`] is a place in this list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pod_specs: Vec<PodSpecLine>,
    /// The newest plan's picture.
    pub report: Option<Report>,
}

/// A node with where a person finds more about its machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatusLine {
    /// The node as the workload lists it.
    #[serde(flatten)]
    pub node: Node,
    /// What the provider says about where to look, e.g. a log file.
    pub details: Option<String>,
    /// Somebody keeps new pods away from it (`kubectl cordon`).
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub cordoned: bool,
}

/// A pod of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodStatusLine {
    /// Namespace and name.
    pub name: String,
    /// Pods with the same number are the same to the scheduler; [`ostler_planner::DemandReport::index`] names it.
    pub spec: SpecIx,
    /// When it was created.
    pub created_at: Timestamp,
    /// Where it runs; `None` while it is pending.
    pub node: Option<NodeId>,
    /// The pool that gets a new node with room for it.
    pub new_node_in: Option<OfferingId>,
}

/// What equal pods have in common.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodSpecLine {
    /// What each requests.
    pub requests: Resources,
    /// Its priority. Pods with a negative one usually only keep room for others.
    #[serde(default)]
    pub priority: i32,
}

/// One provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderStatus {
    /// Its name.
    pub provider: ProviderId,
    /// When the newest listing began.
    pub listed_at: Option<Timestamp>,
    /// When the newest listing began that did not fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succeeded_at: Option<Timestamp>,
    /// Why the newest listing failed.
    pub failure: Option<Failure>,
    /// Machines of ours that it lists.
    pub machines: usize,
}

impl Status {
    /// The format that this version writes and reads.
    pub const FORMAT: u32 = 1;
}

impl WorkloadStatus {
    /// Takes over the pods of a cluster: each has its node, or the pool that gets one for it by the newest plan.
    pub fn take_over(&mut self, cluster: &Cluster) {
        let plan = self.report.as_ref().and_then(|report| report.pods.as_ref());
        let coming = plan.into_iter().flat_map(|pods| &pods.bring_nodes);
        let pools: BTreeMap<&str, &OfferingId> = coming.map(|(uid, pool)| (uid.as_str(), pool)).collect();
        let line = |pod: &Pod| {
            let namespace = cluster.spec(pod.spec).map_or("", |spec| &*spec.namespace);
            PodStatusLine {
                name: format!("{namespace}/{}", pod.name),
                spec: pod.spec,
                created_at: pod.created_at,
                node: pod.node.clone(),
                new_node_in: pools.get(&*pod.uid).map(|pool| (*pool).clone()),
            }
        };
        let pods = cluster.pods.iter().map(line).collect();
        let spec = |spec: &PodSpec| PodSpecLine { requests: spec.requests.clone(), priority: spec.priority };
        (self.pods, self.pod_specs) = (pods, cluster.specs.iter().map(spec).collect());
        let cordoned = cluster.nodes.iter().filter(|node| node.unschedulable);
        let cordoned: BTreeSet<&NodeId> = cordoned.map(|node| &node.id).collect();
        for line in &mut self.nodes {
            line.cordoned = cordoned.contains(&line.node.id);
        }
    }
}
