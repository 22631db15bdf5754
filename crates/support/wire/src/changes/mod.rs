//! Recordings of changes, which the simulator replays: the full state of a workload (a Kubernetes, Ray or Polars
//! cluster), followed by the differences between successive observations.
//!
//! A [`Differ`] turns observations into [`Frame`]s. A [`Writer`] appends them to a file, and a [`Reader`] reads them.

mod differ;
mod file;

pub use differ::Differ;
pub use file::{ClusterIdentity, EXTENSION, Header, Reader, Writer};

use ostler_model::kube::{CapacityBuffer, DaemonSetTemplate, DisruptionBudget, KubeNode, Pod, PodSpec};
use ostler_model::{
    Demand, Gang, GangId, Labels, NodeId, Offering, OfferingId, Policy, Resources, Timestamp, WorkloadPolicy,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What kind of workload was recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The nodes and pods of a Kubernetes cluster.
    Kubernetes,
    /// The nodes and demand of a Ray cluster.
    Ray,
    /// The workers of a Polars cluster, and the number of workers that it requested.
    Polars,
}

impl Kind {
    /// The kind of workload that a policy is for.
    pub const fn from_policy(policy: &Policy) -> Self {
        match policy.workload {
            WorkloadPolicy::Kubernetes(_) => Self::Kubernetes,
            WorkloadPolicy::Ray(_) => Self::Ray,
            WorkloadPolicy::Polars(_) => Self::Polars,
        }
    }

    /// The value of `kind` in the configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::Ray => "ray",
            Self::Polars => "polars",
        }
    }
}

/// The settings of the cluster's current autoscaler, converted to an `ostler.yaml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversion {
    /// The autoscaler that was running during the recording.
    pub from: Autoscaler,
    /// The text of the `ostler.yaml`, as `ostler init` writes it.
    pub configuration: String,
}

/// An autoscaler whose settings Ostler converts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Autoscaler {
    /// Configured by NodePools and node classes.
    Karpenter,
    /// Configured by flags and Auto Scaling groups.
    ClusterAutoscaler,
}

/// The changes between one observation and the previous one. A field that is `None` or empty is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Frame {
    /// The time of the observation.
    pub at: Timestamp,
    /// Whether recording was interrupted since the previous frame, so that the state in between is unknown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub after_gap: bool,
    /// Whether the frame holds the full state, like a keyframe. Anything that a full frame omits no longer exists.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_whole: bool,

    /// Ostler's scaling settings, if a running Ostler made the recording.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
    /// The offerings (the kinds of machine in each pool) that Ostler planned with.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub pools: Delta<OfferingId, Offering>,
    /// The offering of each node that Ostler manages.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub members: Delta<NodeId, OfferingId>,
    /// The settings of another autoscaler, if the recorder could read them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversion: Option<Conversion>,

    /// The pod specs that this frame adds. Their indexes continue from earlier frames, and restart at a full frame.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub specs: Vec<PodSpec>,
    /// The nodes of a Kubernetes cluster.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub nodes: Delta<NodeId, KubeNode>,
    /// The pods, by UID.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub pods: Delta<Arc<str>, Pod>,
    /// The complete list of DaemonSets, if any of them changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daemons: Option<Vec<DaemonSetTemplate>>,
    /// The complete list of CapacityBuffers, if any of them changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headroom: Option<Vec<CapacityBuffer>>,
    /// The PodDisruptionBudgets, by `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub budgets: Delta<String, DisruptionBudget>,
    /// The labels of each namespace.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub namespaces: Delta<Arc<str>, Labels>,

    /// The live nodes of a Ray or Polars cluster.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub workers: Delta<NodeId, Worker>,
    /// The resources in use on each live node.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub used: Delta<NodeId, Resources>,
    /// Whether Ray reports each live node as busy. Actors and objects keep a node busy without using its resources.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub busy: Delta<NodeId, bool>,
    /// The running placement groups of a Ray cluster. Release 0.6.0 neither writes nor reads them.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub gangs: Delta<GangId, Gang>,
    /// The complete pending demand of a Ray cluster, if it changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub demand: Option<Demand>,
    /// The number of workers that a Polars cluster requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<u32>,
}

impl Frame {
    /// A frame without changes.
    pub fn unchanged(at: Timestamp) -> Self {
        Self { at, ..Self::default() }
    }

    /// Applies the changes of `next` to this frame, which must hold the full state.
    pub fn advance(&mut self, next: Self) {
        if next.is_whole {
            *self = next;
            return;
        }

        self.at = next.at;
        self.specs.extend(next.specs);
        self.policy = next.policy.or(self.policy.take());
        self.conversion = next.conversion.or(self.conversion.take());
        self.daemons = next.daemons.or(self.daemons.take());
        self.headroom = next.headroom.or(self.headroom.take());
        self.demand = next.demand.or(self.demand.take());
        self.target = next.target.or(self.target);

        self.pools.advance(next.pools);
        self.members.advance(next.members);
        self.nodes.advance(next.nodes);
        self.pods.advance(next.pods);
        self.budgets.advance(next.budgets);
        self.namespaces.advance(next.namespaces);
        self.workers.advance(next.workers);
        self.used.advance(next.used);
        self.busy.advance(next.busy);
        self.gangs.advance(next.gangs);
    }
}

/// The attributes of a Ray or Polars node that do not depend on what it is running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    /// The offering that the node reports as its node type.
    pub pool: Option<OfferingId>,
    /// Whether the node runs the cluster's control plane.
    pub is_head: bool,
    /// The node's capacity, without the resources that Ray adds implicitly.
    pub total: Resources,
    /// The node's labels, except for its id and the labels of placement groups.
    pub labels: Labels,
    /// The provider's machine type, if the node knows it.
    pub instance_type: String,
}

/// The difference between two versions of a map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta<K, V> {
    /// The entries that are new or different.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<(K, V)>,
    /// The keys that were removed.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<K>,
}

impl<K, V> Default for Delta<K, V> {
    fn default() -> Self {
        Self { set: Vec::new(), gone: Vec::new() }
    }
}

impl<K, V> Delta<K, V> {
    /// Whether the map is unchanged.
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.gone.is_empty()
    }
}

impl<K: Ord + Clone, V> Delta<K, V> {
    /// Replaces the contents of `map` with `entries`, and returns the difference.
    fn update(map: &mut BTreeMap<K, V>, entries: impl IntoIterator<Item = (K, V)>) -> Self
    where
        V: PartialEq + Clone,
    {
        let mut before = std::mem::take(map);
        let mut set = Vec::new();
        for (key, value) in entries {
            if before.remove(&key).as_ref() != Some(&value) {
                set.push((key.clone(), value.clone()));
            }
            map.insert(key, value);
        }
        Self { set, gone: before.into_keys().collect() }
    }

    /// Applies `next` to a delta whose `set` holds the whole map.
    fn advance(&mut self, next: Self) {
        if next.is_empty() {
            return;
        }

        let outdated: BTreeSet<&K> = next.set.iter().map(|(key, _)| key).chain(&next.gone).collect();
        self.set.retain(|(key, _)| !outdated.contains(key));
        self.set.extend(next.set);
    }

    /// The keys to remove from `map` when applying this delta. `is_whole` is [`Frame::is_whole`]: a full frame
    /// removes every key that it does not list.
    pub fn removed_keys<T>(&self, map: &BTreeMap<K, T>, is_whole: bool) -> Vec<K> {
        if !is_whole {
            return self.gone.clone();
        }
        let present: BTreeSet<&K> = self.set.iter().map(|(key, _)| key).collect();
        map.keys().filter(|key| !present.contains(key)).cloned().collect()
    }
}
