//! Pods: what they request, where they run, and whether they may be moved.

use super::moves::{Surge, Worker};
use super::selector::{LabelSelector, NodeSelector, NodeSelectorTerm};
use crate::calendar::Window;
use crate::id::NodeId;
use crate::index::SpecIx;
use crate::label::Labels;
use crate::quantity::{Quantity, Resources};
use crate::time::{Millis, Timestamp};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use serde::{Deserialize, Serialize};

/// Everything that the filters of kube-scheduler consider. Equal pods share one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct PodSpec {
    pub namespace: Arc<str>,
    /// Its labels, which affinity, topology spread and disruption budgets select.
    pub labels: Labels,
    /// The effective request, including one of [`super::PODS`].
    pub requests: Resources,
    /// Labels that the node must have (`spec.nodeSelector`).
    pub node_selector: Labels,
    /// Required node affinity.
    pub node_affinity: Option<NodeSelector>,
    /// Taints that it tolerates.
    pub tolerations: Vec<Toleration>,
    /// Host ports that it uses.
    pub ports: Vec<HostPort>,
    /// Required pod affinity.
    pub affinity: Vec<AffinityTerm>,
    /// Required pod anti-affinity. It applies in both directions.
    pub anti_affinity: Vec<AffinityTerm>,
    /// Anti-affinity that applies only while this pod is placed: such pods may join it later. Some schedulers treat
    /// terms of `anti_affinity` like this.
    #[serde(default)]
    pub avoids: Vec<AffinityTerm>,
    /// Topology spread constraints with `DoNotSchedule`.
    pub spread: Vec<Spread>,
    /// Those with `ScheduleAnyway`, which filter nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub soft_spread: Vec<Spread>,
    /// Preferred node affinity.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preferences: Vec<Preference>,
    /// The heaviest term of its preferred pod affinity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soft_affinity: Option<AffinityTerm>,
    /// Preferred pod anti-affinity, the heaviest term first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub soft_anti_affinity: Vec<AffinityTerm>,
    /// Its volumes, as far as they restrict where it can run.
    pub volumes: Vec<VolumeNeed>,
    /// Features that the node must declare.
    pub features: BTreeSet<Arc<str>>,
    /// Its priority. Pods with a higher one may preempt those with a lower one.
    pub priority: i32,
    /// It preempts no other pods (`preemptionPolicy: Never`).
    pub never_preempts: bool,
    /// Its scheduler (`spec.schedulerName`).
    pub scheduler: Arc<str>,
    /// The PodGroup with whose other pods it is scheduled (`spec.schedulingGroup`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<Arc<str>>,
    /// Why Ostler cannot tell where it fits, for example because of a shared device. This is reported, never guessed.
    pub unjudged: Option<Arc<str>>,
}

/// A term of preferred node affinity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Preference {
    /// From 1 to 100.
    pub weight: u32,
    /// The nodes that get this weight.
    pub nodes: NodeSelectorTerm,
}

/// Taints that a pod tolerates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Toleration {
    /// Key; `None` is every key (then without a value).
    pub key: Option<Arc<str>>,
    /// The taint's value must be this; `None` is any (`Exists`).
    pub value: Option<Arc<str>>,
    /// Effect; `None` is every effect.
    pub effect: Option<super::TaintEffect>,
    /// The taint's value must be a whole number `Greater` or `Less` than `value` (operators `Gt` and `Lt`).
    pub compare: Option<Compare>,
}

/// How a toleration compares numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compare {
    /// The taint's value is above.
    Greater,
    /// The taint's value is below.
    Less,
}

/// A port of the host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HostPort {
    /// The address; `0.0.0.0` or empty is all of them.
    pub address: Arc<str>,
    pub protocol: Protocol,
    /// Port, above zero.
    pub port: u16,
}

/// A protocol of a [`HostPort`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
}

/// A term of pod affinity or anti-affinity.
///
/// `selector` includes `matchLabelKeys` and `mismatchLabelKeys`: the API server merges them when it creates the pod,
/// and `workload-kubernetes` does so for pods from templates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AffinityTerm {
    /// Pods with these labels; `None` is none.
    pub selector: Option<LabelSelector>,
    /// In these namespaces. If the pod names none, its own is here.
    pub namespaces: BTreeSet<Arc<str>>,
    /// And in namespaces with these labels; `None` adds none.
    pub namespace_selector: Option<LabelSelector>,
    /// Nodes with the same value of this label are one place.
    pub topology: Arc<str>,
}

/// A topology spread constraint.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Spread {
    /// Nodes with the same value of this label are one place.
    pub topology: Arc<str>,
    /// How many more pods a place may have than the one with the fewest.
    pub max_skew: u32,
    /// With fewer places than this, the fewest counts as zero. Zero turns this off.
    pub min_domains: u32,
    /// The pods that are counted, in the same namespace; `None` counts none. Includes `matchLabelKeys`.
    pub selector: Option<LabelSelector>,
    /// Only nodes that the pod's node selector and affinity allow count (`nodeAffinityPolicy: Honor`, the default).
    pub honor_affinity: bool,
    /// Only nodes whose taints the pod tolerates count (`nodeTaintsPolicy: Honor`).
    pub honor_taints: bool,
}

/// A volume, as far as it restricts where its pod can run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeNeed {
    /// It exists. It can be attached only to some nodes, and counts toward the limit of its driver there.
    Bound {
        /// Which volume it is, so that pods that share it count once on a node.
        volume: Arc<str>,
        /// The driver that attaches it; empty if it is not attached.
        driver: Arc<str>,
        /// Where it can be reached; `None` is everywhere.
        nodes: Option<NodeSelector>,
        /// Only one pod may use it (`ReadWriteOncePod`).
        exclusive: bool,
    },
    /// It will be created where the pod is placed (`WaitForFirstConsumer`).
    Unbound {
        /// The claim, so that it counts once.
        claim: Arc<str>,
        /// The driver that will attach it; empty if that is not known.
        driver: Arc<str>,
        /// Where it can be created (`allowedTopologies`); `None` is everywhere.
        nodes: Option<NodeSelector>,
        /// Only one pod may use it (`ReadWriteOncePod`).
        exclusive: bool,
    },
    /// The labels of a bound volume restrict it to a zone or region.
    Zone {
        /// The volume, for people.
        volume: Arc<str>,
        /// Where it can be reached.
        nodes: NodeSelector,
    },
    /// The pod cannot be placed until its claim is repaired: it is missing, has no class, or waits for immediate
    /// binding.
    Missing {
        /// What is missing, for people.
        what: Arc<str>,
    },
}

/// One pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pod {
    /// Its name; its namespace is in its spec.
    pub name: Arc<str>,
    /// Its unique id.
    pub uid: Arc<str>,
    /// Its spec, by place in [`super::Cluster::specs`].
    pub spec: SpecIx,
    /// The node that it is bound to.
    pub node: Option<NodeId>,
    /// Where the scheduler will place it once preempted pods are gone (`status.nominatedNodeName`).
    pub nominated: Option<NodeId>,
    /// When it was made.
    pub created_at: Timestamp,
    /// It is being deleted. It uses its node until it is gone, and needs no other.
    pub terminating: bool,
    /// Why it is pending although there may be room, such as a scheduling gate or a quota. No node is launched for it.
    pub ignored: Option<Arc<str>>,
    /// What controls it.
    pub owner: Option<Arc<Owner>>,
    /// What matters for evicting it.
    pub eviction: Eviction,
}

/// The controller of a pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// `ReplicaSet`, `StatefulSet`, `DaemonSet`, `Job`, `Node` (a mirror pod) …
    pub kind: Arc<str>,
    pub name: Arc<str>,
    /// Unique id.
    pub uid: Arc<str>,
}

/// What matters for evicting a pod. [`Pod::eviction_blocker`] decides.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Eviction {
    /// It has storage that would be lost (`emptyDir` not in memory, `hostPath`).
    pub local_storage: bool,
    /// None of that storage is a `hostPath`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub only_empty_dir: bool,
    /// It is not ready, and its PodDisruptionBudget always allows the eviction of such pods.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_exempt_from_budget: bool,
    /// An annotation allows (`true`) or forbids (`false`) eviction.
    pub safe: Option<bool>,
    /// Do not evict it before this time (`do-not-disrupt` with a duration).
    pub not_before: Option<Timestamp>,
    /// Evict it only at these hours. The window is empty if its annotation cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Arc<Window>>,
    /// Wait until it completes (`safe-to-evict: on-completion`).
    pub on_completion: bool,
    /// Its `restartPolicy` is not `Always`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub runs_once: bool,
    /// How long it may take to stop.
    pub grace: Millis,
    /// Set for a Ray worker. Its autoscaler's own marks do not count toward `safe`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<Worker>,
    /// Set for the only pod of a Deployment that asks for its successor to start first. Such a pod is never evicted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surge: Option<Surge>,
}

/// The pods of a node are evicted in waves, the smallest first. Each wave waits until the one before it has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wave {
    /// The successor of such a pod may start on the same node, where it would run only until the machine ends.
    may_come_back: bool,
    priority: i32,
}

impl PodSpec {
    /// Whether the scheduler may place such a pod on a node that is being drained.
    pub fn tolerates_a_drain(&self) -> bool {
        self.tolerations.iter().any(|toleration| {
            toleration.key.as_deref().is_none_or(|key| key == super::DRAIN_TAINT)
                && toleration.effect.is_none_or(|effect| effect == super::TaintEffect::NoSchedule)
        })
    }

    pub fn wave(&self) -> Wave {
        Wave { may_come_back: self.tolerates_a_drain(), priority: self.priority }
    }

    /// Within a wave, the pods with the fewest places to go to are first: those that
    /// depend on other pods or on ports, then the largest.
    pub fn eviction_order(&self) -> (Wave, Reverse<(bool, [Quantity; 3])>) {
        let is_choosy = !(self.anti_affinity.is_empty()
            && self.affinity.is_empty()
            && self.spread.is_empty()
            && self.ports.is_empty());
        let devices = self.requests.iter().filter(|(name, _)| name.contains('/')).map(|(_, amount)| amount);
        let size = [devices.max().unwrap_or_default(), self.requests.get("cpu"), self.requests.get("memory")];
        (self.wave(), Reverse((is_choosy, size)))
    }
}

impl Pod {
    /// Is it pending?
    pub fn waits(&self) -> bool {
        self.node.is_none() && !self.terminating
    }

    /// Does it belong to its node? Mirror pods and pods of DaemonSets do.
    pub fn is_of_node(&self) -> bool {
        self.owner.as_ref().is_some_and(|owner| matches!(&*owner.kind, "DaemonSet" | "Node"))
    }

    /// Would it have to move if its node were removed?
    pub fn is_movable(&self) -> bool {
        !self.is_of_node() && !self.terminating
    }

    /// The StatefulSet of the pod. It creates a successor only after the pod has stopped.
    pub fn stateful_set(&self) -> Option<&Owner> {
        self.owner.as_deref().filter(|owner| &*owner.kind == "StatefulSet")
    }

    /// Whether a drain may be unable to evict this pod until another pod of its node has stopped.
    pub fn waits_for_the_end_of(&self, spec: &PodSpec, other: &Self, other_spec: &PodSpec) -> bool {
        let is_of_same_set = self.stateful_set().is_some() && self.stateful_set() == other.stateful_set();
        other.terminating && !other.is_of_node() && (is_of_same_set || other_spec.wave() < spec.wave())
    }

    /// Has another pod been asked for in its place?
    pub fn has_successor(&self) -> bool {
        self.eviction.surge == Some(Surge::Begun)
            || self.eviction.worker.is_some_and(|worker| worker.is_leaving)
    }
}
