//! The parts of a Kubernetes cluster that matter for scheduling and drains. `scaling::kubernetes` simulates the
//! scheduler on this model.
//!
//! Pods that the scheduler treats alike share one [`PodSpec`], so planning time grows with the number of distinct
//! specs. Amounts use the scheduler's units: CPU in cores, memory in bytes, and everything else in whole units. A pod's
//! effective request (init and sidecar containers, overhead, pod-level requests) is computed when the pod is read from
//! the API.

mod availability;
mod budget;
mod cost;
mod counts;
pub mod deletion_costs;
pub mod duration;
mod handover;
mod labels;
pub mod moves;
mod node;
mod node_pool;
mod pod;
mod policy;
mod provisioning;
pub mod quantity;
mod repair;
mod selector;
mod zones;

pub use crate::calendar::Window;
pub use crate::headroom::PoolHeadroom;
pub use availability::{
    App, AppReplicas, MovingApp, MovingApps, NodeRoles, PermittedDrains, ReadyMinimum, UNSCHEDULABLE_AFTER,
    apps_without_pdb,
};
pub use budget::{DrainBudget, DrainReason, NodeAllowance, RecentDrain};
pub use cost::{CostPolicy, PricingTerms};
pub use counts::PodCounts;
pub use handover::{
    Adoption, HANDOVER_REQUEST, HANDOVER_RESPONSE, HandoverRequest, HandoverResponse, HandoverVerdict,
    Takeover, TakeoverOutcome, TakeoverPreview,
};
pub use labels::{
    ARCH, CONVERTED_FROM, NODE_POOL, OS, OSTLER_POOL_LABEL, architecture, label_value, node_labels,
};
pub use node::{KubeNode, NodeTemplate, Taint, TaintEffect};
pub use node_pool::{EXCLUDED_RESOURCE, LimitOrigin, NodePoolDifference};
pub use pod::{
    AffinityTerm, Compare, Eviction, EvictionWave, HostPort, Owner, Pod, PodSpec, Preference, Protocol,
    TERMINATION_MARGIN, Toleration, TopologySpread, VolumeConstraint,
};
pub use policy::{DrainRules, EvictionBlocker, Expander, Filter, KubePolicy, PoolRules, WhilePending};
pub use provisioning::{ProvisioningRequest, ProvisioningStatus, RequestStage};
pub use repair::RepairPolicy;
pub use selector::{
    Field, LabelOperator, LabelRequirement, LabelSelector, NodeOperator, NodeRequirement, NodeSelector,
    NodeSelectorTerm,
};
pub use zones::{ZoneLabels, is_zone_label};

use crate::gate::DrainMotive;
use crate::id::NodeId;
use crate::index::SpecIx;
use crate::label::Labels;
use crate::time::{Millis, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The resource that counts pods. As in Kubernetes, a node without it accepts no pods.
pub const PODS: &str = "pods";
/// The label that the kubelet sets to a unique value on each node.
pub const HOSTNAME: &str = "kubernetes.io/hostname";
/// The label of a node's machine type.
pub const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type";
/// The label of a node's capacity type, such as `spot` or `on-demand`.
pub const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";
/// The resource for EC2 branch network interfaces. Nodes have it only in clusters with security groups for pods.
pub const POD_ENI: &str = "vpc.amazonaws.com/pod-eni";
/// The resource for IPv4 addresses. EKS adds a request for one to each Windows pod.
pub const WINDOWS_ADDRESS: &str = "vpc.amazonaws.com/PrivateIPv4Address";
/// The prefix of the implicit extended resource name of a DeviceClass.
pub const DEVICE_CLASS: &str = "deviceclass.resource.kubernetes.io/";
/// The resource for AWS Neuron cores. Older versions of the device plug-in offer only whole Neuron devices.
pub const NEURON_CORE: &str = "aws.amazon.com/neuroncore";
/// The resource for Elastic Fabric Adapters, which a machine has only if its launch request includes them.
pub const EFA: &str = "vpc.amazonaws.com/efa";
/// The label of a node's zone.
pub const ZONE: &str = "topology.kubernetes.io/zone";

/// The taint of a node that Ostler drains, with the effect `NoSchedule`. Its value is the cause.
pub const DRAIN_TAINT: &str = "ostler.dev/drain";

/// The `PreferNoSchedule` taints that steer new pods away from a node that Ostler intends to remove (a closed node).
/// There are several, because the scheduler prefers the node with fewer of them.
pub const CLOSED_TAINTS: [&str; 3] = ["ostler.dev/closed", "ostler.dev/closed-2", "ostler.dev/closed-3"];

/// The key of the taint that a cordon sets. Database operators move their primary off a node that has this taint. With
/// the effect `PreferNoSchedule`, the taint keeps no pod pending.
pub const CORDON_TAINT: &str = "node.kubernetes.io/unschedulable";

/// Maps the resource name of each DeviceClass to the class's `extendedResourceName`.
pub type DeviceClasses = BTreeMap<Arc<str>, Arc<str>>;

/// A snapshot of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Cluster {
    /// All nodes, ready or not.
    pub nodes: Vec<KubeNode>,
    /// The distinct pod specs, indexed by [`SpecIx`].
    pub specs: Vec<PodSpec>,
    /// All pods that have not succeeded or failed.
    pub pods: Vec<Pod>,
    /// The labels of each namespace.
    pub namespaces: BTreeMap<Arc<str>, Labels>,
    #[serde(rename = "daemons")]
    pub daemon_sets: Vec<DaemonSetTemplate>,
    #[serde(rename = "budgets")]
    pub pdbs: Vec<DisruptionBudget>,
    /// CapacityBuffers, which request spare capacity.
    #[serde(rename = "headroom")]
    pub capacity_buffers: Vec<CapacityBuffer>,
    /// ProvisioningRequests, in the order in which they are served.
    #[serde(rename = "requests", default, skip_serializing_if = "Vec::is_empty")]
    pub provisioning_requests: Vec<ProvisioningRequest>,
    /// The PodGroups that could be read.
    #[serde(rename = "groups", default, skip_serializing_if = "Vec::is_empty")]
    pub pod_groups: Vec<PodGroup>,
    /// For each node that has one of [`RepairPolicy::conditions`], the first such condition.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub conditions: BTreeMap<NodeId, Arc<str>>,
    /// The pending requests of `ostler handover`, by the node whose annotation holds each. That command migrates nodes
    /// from Karpenter, and first asks whether their pods would fit elsewhere.
    #[serde(rename = "questions", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub handover_requests: BTreeMap<NodeId, HandoverRequest>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub device_classes: DeviceClasses,
    /// Devices that were subtracted from each node's allocatable, because they are in use without any pod requesting
    /// them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub withheld_devices: BTreeMap<NodeId, crate::Resources>,
}

impl Cluster {
    /// Looks up a pod spec. Returns `None` for an invalid index, which a damaged recording can contain.
    #[inline]
    pub fn spec(&self, spec: SpecIx) -> Option<&PodSpec> {
        self.specs.get(spec.index())
    }

    /// Returns why the pod may not be evicted in a drain with this motive. PodDisruptionBudgets are not checked here.
    /// The motive is why the node is removed, such as to save money.
    #[inline]
    pub fn eviction_blocker(
        &self,
        pod: &Pod,
        policy: &KubePolicy,
        motive: DrainMotive,
        now: Timestamp,
    ) -> Option<EvictionBlocker> {
        let priority = self.spec(pod.spec).map_or(0, |spec| spec.priority);
        let rules = policy.drain.for_motive(motive).for_priority(priority, policy.expendable_below);
        pod.eviction_blocker(&rules, now)
    }

    /// How much of a resource the node has, including the [devices that were subtracted](Self::withheld_devices) from
    /// its allocatable.
    pub fn installed(&self, node: &KubeNode, resource: &str) -> crate::Quantity {
        let withheld = self.withheld_devices.get(&node.id).map(|devices| devices.get(resource));
        node.allocatable.get(resource) + withheld.unwrap_or_default()
    }

    /// The latest time at which a node or a pod was created, or a node's readiness changed.
    pub fn latest_timestamp(&self) -> Timestamp {
        let nodes = self.nodes.iter().map(|node| node.created_at.max(node.ready_since));
        nodes.chain(self.pods.iter().map(|pod| pod.created_at)).max().unwrap_or_default()
    }

    /// The number of nodes that are NotReady after having booted. A node has booted if it was ready once
    /// ([`KubeNode::is_lost`]), or if it has a pod other than a DaemonSet, mirror or terminating pod.
    pub fn lost_node_count(&self) -> usize {
        let mut lost = 0;
        let mut maybe_booting: BTreeSet<&NodeId> = BTreeSet::new();
        for node in self.nodes.iter().filter(|node| !node.ready) {
            if node.is_lost() {
                lost += 1;
            } else {
                maybe_booting.insert(&node.id);
            }
        }
        if maybe_booting.is_empty() {
            return lost;
        }

        // A node with ordinary pods has finished booting, however new it is.
        for pod in self.pods.iter().filter(|pod| pod.is_movable()) {
            if let Some(node) = &pod.node
                && maybe_booting.remove(node)
            {
                lost += 1;
            }
        }
        lost
    }

    /// Subtracts `span` from the timestamps of nodes and pods, to correct for a cluster clock that is ahead of
    /// Ostler's.
    pub fn shift_times_back(&mut self, span: Millis) {
        for node in &mut self.nodes {
            node.created_at = node.created_at - span;
            node.ready_since = node.ready_since - span;
        }
        for pod in &mut self.pods {
            pod.created_at = pod.created_at - span;
            let Eviction { not_before, unready_since, stops_by, .. } = &mut pod.eviction;
            for time in [not_before, unready_since, stops_by].into_iter().flatten() {
                *time = *time - span;
            }
        }
    }
}

/// The pod template of a DaemonSet. One such pod runs on each node whose labels and taints allow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaemonSetTemplate {
    /// The namespace and name, for display.
    pub name: Arc<str>,
    /// The spec of the pods, including the tolerations that the DaemonSet controller adds.
    pub spec: SpecIx,
}

/// A PodGroup, which pods name in [`PodSpec::pod_group`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodGroup {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// The scheduler binds none of the group's pods unless this many can be placed. It is 1 for a group that is not a
    /// gang.
    pub min_count: u32,
}

/// A PodDisruptionBudget, with the numbers from its status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisruptionBudget {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// Selects the pods that the budget covers. `None` selects no pods.
    pub selector: Option<LabelSelector>,
    /// How many pods may be evicted at the moment.
    pub allowed: u32,
    /// Whether `unhealthyPodEvictionPolicy` is `AlwaysAllow`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub always_allows_unhealthy: bool,
}

impl DisruptionBudget {
    /// Whether the budget applies to pods with this spec.
    pub fn covers(&self, spec: &PodSpec) -> bool {
        self.namespace == spec.namespace
            && self.selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels))
    }
}

/// A CapacityBuffer: capacity for `count` pods with this spec is kept free.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapacityBuffer {
    /// The namespace and name, for display.
    pub name: Arc<str>,
    pub spec: SpecIx,
    pub count: u32,
}
