//! Kubernetes nodes and their taints, and the template for nodes that have not been launched yet.

use crate::id::NodeId;
use crate::label::Labels;
use crate::quantity::Resources;
use crate::time::{Millis, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// A change of readiness within this time after a node's creation counts as part of its boot. The margin allows for
/// clock skew between the kubelet and the API server.
const BOOT_CLOCK_SKEW: Millis = Millis::secs(60);

/// A node as kube-scheduler sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubeNode {
    /// The name of the node.
    pub id: NodeId,
    pub labels: Labels,
    /// The node's taints, except those that Ostler has set.
    pub taints: Vec<Taint>,
    /// Whether the node is cordoned (`spec.unschedulable`).
    pub unschedulable: bool,
    /// The resources available to pods, including [`super::PODS`]. Empty if the node reports none.
    pub allocatable: Resources,
    /// How many volumes each driver can attach. Drivers that are not listed have no known limit.
    pub attach_limits: BTreeMap<Arc<str>, u32>,
    /// `status.declaredFeatures`.
    pub features: BTreeSet<Arc<str>>,
    /// Whether the `Ready` condition is true. A ready node may still have startup taints.
    pub ready: bool,
    /// When the `Ready` condition last changed, in either direction.
    pub ready_since: Timestamp,
    pub created_at: Timestamp,
    /// Whether the node has Ostler's drain taint.
    pub draining: bool,
    /// Why Ostler must not remove the node: an annotation, another autoscaler's taint, or a pod that cannot be parsed.
    #[serde(rename = "held")]
    pub protection_reason: Option<Arc<str>>,
}

/// A node taint, which repels pods that do not tolerate it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Taint {
    pub key: Arc<str>,
    /// Empty if the taint has no value.
    pub value: Arc<str>,
    pub effect: TaintEffect,
}

/// What a taint does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaintEffect {
    /// Keeps new pods away.
    NoSchedule,
    /// The scheduler avoids the node if possible, but does not exclude it.
    PreferNoSchedule,
    /// Keeps new pods away and evicts existing ones.
    NoExecute,
}

impl TaintEffect {
    /// The effect's name in the Kubernetes API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoSchedule => "NoSchedule",
            Self::PreferNoSchedule => "PreferNoSchedule",
            Self::NoExecute => "NoExecute",
        }
    }

    /// Parses the effect's name in the Kubernetes API.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::NoSchedule, Self::PreferNoSchedule, Self::NoExecute]
            .into_iter()
            .find(|effect| effect.as_str() == name)
    }
}

/// What the nodes of an offering (a kind of machine that a pool can launch) will have, in addition to resources and
/// labels.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeTemplate {
    /// Permanent taints.
    pub taints: Vec<Taint>,
    /// Taints that are removed before the node accepts pods.
    pub startup_taints: Vec<Taint>,
    /// Volumes that can be attached, by the driver's name.
    pub attach_limits: BTreeMap<Arc<str>, u32>,
    /// The terms that affect a node's cost besides its price.
    pub terms: super::PricingTerms,
    /// Labels that the provider adds to those of the offering.
    pub provider_labels: Labels,
}

impl KubeNode {
    /// Whether the node was ready once and no longer is. It counts as having been ready if its `Ready` condition last
    /// changed at least a minute after its creation. A booting node's `Ready` condition has not changed since the node
    /// was created.
    pub fn is_lost(&self) -> bool {
        !self.ready && self.ready_since.since(self.created_at) >= BOOT_CLOCK_SKEW
    }
}

impl Taint {
    /// Whether the taint reflects a node condition. Kubernetes removes such taints a few seconds after the condition
    /// ends.
    pub fn is_node_condition(&self) -> bool {
        self.key.starts_with("node.kubernetes.io/")
    }
}

impl fmt::Display for Taint {
    /// Formats like kubectl: `dedicated=special:NoSchedule`. Launch hashes contain this text, so it must not change.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.key)?;
        if !self.value.is_empty() {
            write!(f, "={}", self.value)?;
        }
        write!(f, ":{}", self.effect.as_str())
    }
}
