//! A Kubernetes cluster, as far as it matters for placement and drains. `scaling::kubernetes` decides what fits where.
//!
//! Pods that are equal to the scheduler share one [`PodSpec`], so only distinct ones cost time. Amounts are as the
//! scheduler counts them: CPU in cores, memory in bytes, everything else in whole units; the effective request of a pod
//! (init and sidecar containers, overhead, pod-level requests) is worked out at the border.

mod budget;
mod cost;
mod counts;
pub mod deletion_costs;
pub mod duration;
mod handover;
mod labels;
pub mod moves;
mod node;
mod pod;
mod policy;
mod provisioning;
pub mod quantity;
mod repair;
mod selector;
mod zones;

pub use crate::calendar::Window;
pub use crate::headroom::PoolHeadroom;
pub use budget::{Disruption, DrainBudget, DrainReason, Share};
pub use cost::{CostPolicy, Terms};
pub use counts::PodCounts;
pub use handover::{
    Adoption, HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverAnswer, HandoverQuestion, HandoverVerdict, Preview,
    Prospect, Takeover,
};
pub use labels::{ARCH, CONVERTED_FROM, NODE_POOL, OS, OWN_POOL, architecture, label_value, node_labels};
pub use node::{KubeNode, NodeTemplate, Taint, TaintEffect};
pub use pod::{
    AffinityTerm, Compare, Eviction, HostPort, Owner, Pod, PodSpec, Preference, Protocol, Spread, Toleration,
    VolumeNeed, Wave,
};
pub use policy::{DrainRules, EvictionBlocker, Expander, Filter, KubePolicy, PoolRules, WhilePending};
pub use provisioning::{Provisioning, ProvisioningRequest, RequestStage};
pub use repair::RepairPolicy;
pub use selector::{
    Field, LabelOperator, LabelRequirement, LabelSelector, NodeOperator, NodeRequirement, NodeSelector,
    NodeSelectorTerm,
};
pub use zones::{ZoneLabels, is_zone_label};

use crate::gate::Motive;
use crate::id::NodeId;
use crate::index::SpecIx;
use crate::label::Labels;
use crate::time::{Millis, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The resource under which pods are counted; a node without it takes none (as in Kubernetes).
pub const PODS: &str = "pods";
/// The label that the kubelet gives each node its own value of.
pub const HOSTNAME: &str = "kubernetes.io/hostname";
/// The label of a node's machine type.
pub const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type";
/// The label that says how a node is paid for.
pub const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";
/// Branch interfaces. A node offers them only in a cluster with security groups for pods.
pub const POD_ENI: &str = "vpc.amazonaws.com/pod-eni";
/// EKS adds a request for one of these addresses to each Windows pod.
pub const WINDOWS_ADDRESS: &str = "vpc.amazonaws.com/PrivateIPv4Address";
/// Kubernetes' own name for the devices of a class as a resource begins with this.
pub const DEVICE_CLASS: &str = "deviceclass.resource.kubernetes.io/";
/// Older versions of the device plug-in offer only whole Neuron devices.
pub const NEURON_CORE: &str = "aws.amazon.com/neuroncore";
/// Elastic Fabric Adapters, which a machine has only if its launch asks for them.
pub const EFA: &str = "vpc.amazonaws.com/efa";
/// The label of a node's zone.
pub const ZONE: &str = "topology.kubernetes.io/zone";

/// The taint of a node that Ostler drains, with the effect `NoSchedule`. Its value is the cause.
pub const DRAIN_TAINT: &str = "ostler.dev/drain";

/// The taints of closed nodes, with the effect `PreferNoSchedule`. The scheduler prefers the node that has fewer of them.
pub const CLOSED_TAINTS: [&str; 3] = ["ostler.dev/closed", "ostler.dev/closed-2", "ostler.dev/closed-3"];

/// The key of the taint that a cordon sets. Database operators move their primary away from a node that has it, and with the
/// effect `PreferNoSchedule` it makes no pod wait.
pub const CORDON_TAINT: &str = "node.kubernetes.io/unschedulable";

/// The resources that stand for DeviceClasses, each with the class's `extendedResourceName`.
pub type DeviceClasses = BTreeMap<Arc<str>, Arc<str>>;

/// One cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Cluster {
    /// All nodes, ready or not.
    pub nodes: Vec<KubeNode>,
    /// The distinct specs. Pods refer to them by their place in this list.
    pub specs: Vec<PodSpec>,
    /// Pods that have not ended.
    pub pods: Vec<Pod>,
    /// Labels of namespaces.
    pub namespaces: BTreeMap<Arc<str>, Labels>,
    /// DaemonSets.
    pub daemons: Vec<Daemon>,
    /// PodDisruptionBudgets.
    pub budgets: Vec<Budget>,
    /// CapacityBuffers: room to keep free.
    pub headroom: Vec<Headroom>,
    /// ProvisioningRequests, in the order in which they are served.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<ProvisioningRequest>,
    /// The PodGroups that could be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<PodGroup>,
    /// The nodes that have one of [`RepairPolicy::conditions`], and the first of those.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub conditions: BTreeMap<NodeId, Arc<str>>,
    /// The open questions of `ostler handover`, by the node that each is written on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub questions: BTreeMap<NodeId, HandoverQuestion>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub device_classes: DeviceClasses,
    /// The devices that each node has beyond its allocatable. They are in use in a way that no pod's requests show.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub withheld_devices: BTreeMap<NodeId, crate::Resources>,
}

impl Cluster {
    /// The spec at this position. A damaged recording can name one that does not exist.
    #[inline]
    pub fn spec(&self, spec: SpecIx) -> Option<&PodSpec> {
        self.specs.get(spec.index())
    }

    /// Why the pod may not be evicted from a node that is removed for this motive, PodDisruptionBudgets aside.
    #[inline]
    pub fn eviction_blocker(
        &self,
        pod: &Pod,
        policy: &KubePolicy,
        motive: Motive,
        now: Timestamp,
    ) -> Option<EvictionBlocker> {
        let priority = self.spec(pod.spec).map_or(0, |spec| spec.priority);
        let rules = policy.drain.for_motive(motive).for_priority(priority, policy.expendable_below);
        pod.eviction_blocker(&rules, now)
    }

    /// How much of a resource the node has, including withheld devices.
    pub fn installed(&self, node: &KubeNode, resource: &str) -> crate::Quantity {
        let withheld = self.withheld_devices.get(&node.id).map(|devices| devices.get(resource));
        node.allocatable.get(resource) + withheld.unwrap_or_default()
    }

    /// The time of the latest thing that happened in it.
    pub fn latest(&self) -> Timestamp {
        let nodes = self.nodes.iter().map(|node| node.created_at.max(node.ready_since));
        nodes.chain(self.pods.iter().map(|pod| pod.created_at)).max().unwrap_or_default()
    }

    /// The number of nodes that are not ready, without those that are still booting.
    pub fn lost_nodes(&self) -> usize {
        let unready = || self.nodes.iter().filter(|node| !node.ready);
        let lost = unready().filter(|node| node.is_lost()).count();
        let mut young: BTreeSet<&NodeId> =
            unready().filter(|node| !node.is_lost()).map(|node| &node.id).collect();
        if young.is_empty() {
            return lost;
        }

        // However young a node is, it is not booting any more if it has been given pods.
        let hosts = self.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| pod.node.as_ref());
        lost + hosts.filter(|node| young.remove(node)).count()
    }

    /// Takes all times for earlier by `span`, because the cluster's clock is ahead of ours.
    pub fn set_back(&mut self, span: Millis) {
        for node in &mut self.nodes {
            (node.created_at, node.ready_since) = (node.created_at - span, node.ready_since - span);
        }
        for pod in &mut self.pods {
            pod.created_at = pod.created_at - span;
            pod.eviction.not_before = pod.eviction.not_before.map(|at| at - span);
        }
    }
}

/// A DaemonSet: one such pod on each node whose labels and taints allow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Daemon {
    /// Namespace and name, for people.
    pub name: Arc<str>,
    /// Its pods, by place in [`Cluster::specs`]; with the tolerations that the DaemonSet controller adds.
    pub spec: SpecIx,
}

/// A PodGroup, which pods name in [`PodSpec::group`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodGroup {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// The scheduler places none of its pods unless this many have a place. It is 1 for a group that is not a gang.
    pub min_count: u32,
}

/// A PodDisruptionBudget, as its status says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Budget {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// Pods that it covers; `None` covers none.
    pub selector: Option<LabelSelector>,
    /// How many pods may be evicted at the moment.
    pub allowed: u32,
    /// Its `unhealthyPodEvictionPolicy` is `AlwaysAllow`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub always_allows_unhealthy: bool,
}

impl Budget {
    /// Does it cover pods of this spec?
    pub fn covers(&self, spec: &PodSpec) -> bool {
        self.namespace == spec.namespace
            && self.selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels))
    }
}

/// `count` places for pods of this kind are to be kept free.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Headroom {
    /// Namespace and name, for people.
    pub name: Arc<str>,
    /// What would have room, by place in [`Cluster::specs`].
    pub spec: SpecIx,
    pub count: u32,
}
