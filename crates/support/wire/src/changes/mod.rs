//! A recording of changes: one whole state of a workload, and then what differs from one observation to the next.
//!
//! A [`Differ`] turns observations into frames. A [`Writer`] appends them to a file, and a [`Reader`] gives them back.

mod differ;
mod file;

pub use differ::Differ;
pub use file::{EXTENSION, Header, Identity, Reader, Writer};

use ostler_model::kube::{Budget, Daemon, Headroom, KubeNode, Pod, PodSpec};
use ostler_model::{
    Demand, Labels, NodeId, Offering, OfferingId, Policy, Resources, Timestamp, WorkloadPolicy,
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
    /// The workers of a Polars cluster, and how many it asked for.
    Polars,
}

impl Kind {
    /// The kind of workload that a policy is for.
    pub const fn of(policy: &Policy) -> Self {
        match policy.workload {
            WorkloadPolicy::Kubernetes(_) => Self::Kubernetes,
            WorkloadPolicy::Ray(_) => Self::Ray,
            WorkloadPolicy::Polars(_) => Self::Polars,
        }
    }

    /// As `kind` in a configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::Ray => "ray",
            Self::Polars => "polars",
        }
    }
}

/// The `ostler.yaml` that a switch from the cluster's autoscaler would install.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversion {
    /// The autoscaler that ran.
    pub from: Autoscaler,
    /// The text of the file, as `ostler init` writes it.
    pub configuration: String,
}

/// An autoscaler whose settings Ostler converts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Autoscaler {
    /// Its settings are NodePools and node classes.
    Karpenter,
    /// Its settings are flags and Auto Scaling groups.
    ClusterAutoscaler,
}

/// What an observation showed that the previous one did not. A frame with only a time says that nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Frame {
    /// When it was observed.
    pub at: Timestamp,
    /// Nothing is known of the time since the previous frame.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub after_gap: bool,
    /// It holds the whole state, so whatever it does not name is gone.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_whole: bool,

    /// The settings of the Ostler that recorded it, if one was running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
    /// Its pools, as far as they were of use to a plan.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub pools: Delta<OfferingId, Offering>,
    /// The pool in which it had each node on record.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub members: Delta<NodeId, OfferingId>,
    /// The settings of another autoscaler, if the recorder could read them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversion: Option<Conversion>,

    /// Specs that are new since the last whole frame. They are numbered on from the earlier ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub specs: Vec<PodSpec>,
    /// The nodes of a Kubernetes cluster.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub nodes: Delta<NodeId, KubeNode>,
    /// Its pods, by their unique id.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub pods: Delta<Arc<str>, Pod>,
    /// All of its DaemonSets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daemons: Option<Vec<Daemon>>,
    /// All of its CapacityBuffers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headroom: Option<Vec<Headroom>>,
    /// Its PodDisruptionBudgets, by `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub budgets: Delta<String, Budget>,
    /// The labels of its namespaces.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub namespaces: Delta<Arc<str>, Labels>,

    /// The living nodes of a Ray or Polars cluster.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub workers: Delta<NodeId, Worker>,
    /// What is in use on each of them.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub used: Delta<NodeId, Resources>,
    /// Whether Ray calls each of them busy. Actors and objects keep a node busy without using its resources.
    #[serde(skip_serializing_if = "Delta::is_empty")]
    pub busy: Delta<NodeId, bool>,
    /// All that waits in a Ray cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub demand: Option<Demand>,
    /// How many workers a Polars cluster asks for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<u32>,
}

impl Frame {
    /// A frame without changes.
    pub fn at(at: Timestamp) -> Self {
        Self { at, ..Self::default() }
    }

    /// Brings a whole frame up to the time of the next one.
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
    }
}

/// A node of a Ray or Polars cluster, without what changes while it works.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    /// The node type that it claims to be of.
    pub pool: Option<OfferingId>,
    /// It runs the control plane.
    pub is_head: bool,
    /// Its capacity, without what Ray adds by itself.
    pub total: Resources,
    /// Those of placement groups and the id of the node are left out.
    pub labels: Labels,
    /// The provider's machine type, if the node knows it.
    pub instance_type: String,
}

/// How a collection has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta<K, V> {
    /// The entries that are new or different.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<(K, V)>,
    /// The entries that no longer exist.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub gone: Vec<K>,
}

impl<K, V> Default for Delta<K, V> {
    fn default() -> Self {
        Self { set: Vec::new(), gone: Vec::new() }
    }
}

impl<K, V> Delta<K, V> {
    /// Is everything as before?
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.gone.is_empty()
    }
}

impl<K: Ord + Clone, V> Delta<K, V> {
    /// Brings `known` up to date, and returns what that changed.
    fn update(known: &mut BTreeMap<K, V>, entries: impl IntoIterator<Item = (K, V)>) -> Self
    where
        V: PartialEq + Clone,
    {
        let mut before = std::mem::take(known);
        let mut set = Vec::new();
        for (key, value) in entries {
            if before.remove(&key).as_ref() != Some(&value) {
                set.push((key.clone(), value.clone()));
            }
            known.insert(key, value);
        }
        Self { set, gone: before.into_keys().collect() }
    }

    fn advance(&mut self, next: Self) {
        if next.is_empty() {
            return;
        }

        let outdated: BTreeSet<&K> = next.set.iter().map(|(key, _)| key).chain(&next.gone).collect();
        self.set.retain(|(key, _)| !outdated.contains(key));
        self.set.extend(next.set);
    }

    /// The keys of `known` that are gone. `is_whole` is that of the frame.
    pub fn gone_from<T>(&self, known: &BTreeMap<K, T>, is_whole: bool) -> Vec<K> {
        if !is_whole {
            return self.gone.clone();
        }
        let present: BTreeSet<&K> = self.set.iter().map(|(key, _)| key).collect();
        known.keys().filter(|key| !present.contains(key)).cloned().collect()
    }
}
