//! Nodes, and what a node of a pool will be like.

use crate::id::NodeId;
use crate::label::Labels;
use crate::quantity::Resources;
use crate::time::{Millis, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The clocks of a kubelet and of the API server may differ by this much.
const STILL_BOOTING: Millis = Millis::secs(60);

/// A node as the scheduler sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubeNode {
    /// Its name.
    pub id: NodeId,
    pub labels: Labels,
    /// Its taints, without Ostler's own.
    pub taints: Vec<Taint>,
    /// It is cordoned (`spec.unschedulable`).
    pub unschedulable: bool,
    /// What pods may use, including [`super::PODS`]; empty if the node does not report it.
    pub allocatable: Resources,
    /// How many volumes can be attached, by driver. Absent drivers have no known limit.
    pub attach_limits: BTreeMap<Arc<str>, u32>,
    /// Its declared features (`status.declaredFeatures`).
    pub features: BTreeSet<Arc<str>>,
    /// Does its kubelet report it as ready? It may still have startup taints.
    pub ready: bool,
    /// When it became or ceased to be ready.
    pub ready_since: Timestamp,
    /// When it was made.
    pub created_at: Timestamp,
    /// Tainted by us for a drain.
    pub draining: bool,
    /// Why Ostler must not remove it: an annotation, the taint of another autoscaler, or a pod that cannot be read.
    pub held: Option<Arc<str>>,
}

/// Keeps pods away that do not tolerate it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Taint {
    pub key: Arc<str>,
    /// Value, empty if none.
    pub value: Arc<str>,
    /// What it does.
    pub effect: TaintEffect,
}

/// What a taint does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaintEffect {
    /// Keeps new pods away.
    NoSchedule,
    /// The scheduler avoids the node if possible. This filters nothing.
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

    /// The effect with this name in the Kubernetes API.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::NoSchedule, Self::PreferNoSchedule, Self::NoExecute]
            .into_iter()
            .find(|effect| effect.as_str() == name)
    }
}

/// What the nodes of an offering have in addition to resources and labels.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeTemplate {
    /// Permanent taints.
    pub taints: Vec<Taint>,
    /// Taints that are removed before the node accepts pods.
    pub startup_taints: Vec<Taint>,
    /// Volumes that can be attached, by the driver's name.
    pub attach_limits: BTreeMap<Arc<str>, u32>,
    /// What makes a node cost more or less than its price.
    pub terms: super::Terms,
    /// Labels that the provider adds to those of the offering.
    pub provider_labels: Labels,
}

impl KubeNode {
    /// Was it ready once, and is no longer? A node that is still booting has not changed since it was created.
    pub fn is_lost(&self) -> bool {
        !self.ready && self.ready_since.since(self.created_at) >= STILL_BOOTING
    }
}

impl Taint {
    /// Kubernetes sets such taints for a node's conditions, and removes them a few seconds after the condition has ended.
    pub fn is_of_a_condition(&self) -> bool {
        self.key.starts_with("node.kubernetes.io/")
    }
}

impl fmt::Display for Taint {
    /// `dedicated=special:NoSchedule`, as kubectl writes it. Launch hashes contain this text, so it must not change.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.key)?;
        if !self.value.is_empty() {
            write!(f, "={}", self.value)?;
        }
        write!(f, ":{}", self.effect.as_str())
    }
}
