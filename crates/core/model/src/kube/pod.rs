//! Kubernetes pods: their scheduling constraints, their nodes, and the facts that decide whether they may be evicted.

use super::moves::{RayWorker, Surge};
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

/// A pod that still exists this long after its grace period is stuck. The margin allows for the kubelet's cleanup and
/// for clock skew.
pub const TERMINATION_MARGIN: Millis = Millis::secs(60);

/// The scheduling constraints of a pod. Pods with identical constraints share one spec.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct PodSpec {
    pub namespace: Arc<str>,
    /// The pod's labels, which affinity terms, topology spread constraints and PodDisruptionBudgets select.
    pub labels: Labels,
    /// The effective resource requests, including one unit of [`super::PODS`].
    pub requests: Resources,
    /// Labels that the node must have (`spec.nodeSelector`).
    pub node_selector: Labels,
    /// Required node affinity.
    pub node_affinity: Option<NodeSelector>,
    pub tolerations: Vec<Toleration>,
    pub ports: Vec<HostPort>,
    /// Required pod affinity.
    pub affinity: Vec<AffinityTerm>,
    /// Required pod anti-affinity. It applies in both directions.
    pub anti_affinity: Vec<AffinityTerm>,
    /// Anti-affinity that is checked only when this pod is scheduled, so matching pods may join it later. Some
    /// schedulers treat required anti-affinity this way.
    #[serde(rename = "avoids", default)]
    pub one_way_anti_affinity: Vec<AffinityTerm>,
    /// Topology spread constraints with `DoNotSchedule`.
    pub spread: Vec<TopologySpread>,
    /// Topology spread constraints with `ScheduleAnyway`, which exclude no node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub soft_spread: Vec<TopologySpread>,
    /// Preferred node affinity.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preferences: Vec<Preference>,
    /// The preferred pod affinity term with the highest weight.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soft_affinity: Option<AffinityTerm>,
    /// Preferred pod anti-affinity, in order of descending weight.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub soft_anti_affinity: Vec<AffinityTerm>,
    /// The volumes that restrict where the pod can run.
    pub volumes: Vec<VolumeConstraint>,
    /// Features that the node must declare.
    pub features: BTreeSet<Arc<str>>,
    /// A pod may preempt pods with a lower priority.
    pub priority: i32,
    /// Whether `preemptionPolicy` is `Never`.
    pub never_preempts: bool,
    /// `spec.schedulerName`.
    pub scheduler: Arc<str>,
    /// The PodGroup that the pod is scheduled with (`spec.schedulingGroup`).
    #[serde(rename = "group", default, skip_serializing_if = "Option::is_none")]
    pub pod_group: Option<Arc<str>>,
    /// Why Ostler cannot simulate the scheduling of this pod, for example because it uses a shared device. Ostler
    /// reports such pods instead of guessing.
    #[serde(rename = "unjudged")]
    pub unsupported: Option<Arc<str>>,
}

/// A term of preferred node affinity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Preference {
    /// From 1 to 100.
    pub weight: u32,
    /// The nodes that get this weight.
    pub nodes: NodeSelectorTerm,
}

/// A pod's toleration of taints.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Toleration {
    /// `None` matches every key, and `value` is then `None` too.
    pub key: Option<Arc<str>>,
    /// `None` matches every value (the operator `Exists`).
    pub value: Option<Arc<str>>,
    /// `None` matches every effect.
    pub effect: Option<super::TaintEffect>,
    /// Set for the operators `Gt` and `Lt`, which compare the taint's value with `value` as integers.
    pub compare: Option<Compare>,
}

/// How a toleration compares numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compare {
    /// The taint's value must be greater than the toleration's.
    Greater,
    /// The taint's value must be less than the toleration's.
    Less,
}

/// A `hostPort` of a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HostPort {
    /// The `hostIP`. `0.0.0.0` or an empty string means all addresses.
    pub address: Arc<str>,
    pub protocol: Protocol,
    /// The port number, which is never zero.
    pub port: u16,
}

/// A protocol of a [`HostPort`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    Tcp,
    Udp,
    Sctp,
}

/// A term of pod affinity or anti-affinity.
///
/// `selector` includes `matchLabelKeys` and `mismatchLabelKeys`: the API server merges them when it creates the pod,
/// and `workload-kubernetes` does so for pods from templates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AffinityTerm {
    /// Selects pods by their labels. `None` selects no pods.
    pub selector: Option<LabelSelector>,
    /// The namespaces of the selected pods. If the term names none, this holds the pod's own namespace.
    pub namespaces: BTreeSet<Arc<str>>,
    /// Selects further namespaces by their labels. `None` adds none.
    pub namespace_selector: Option<LabelSelector>,
    /// The `topologyKey`. Nodes with the same value of this label form one topology domain.
    pub topology: Arc<str>,
}

/// A topology spread constraint.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopologySpread {
    /// The `topologyKey`. Nodes with the same value of this label form one topology domain.
    pub topology: Arc<str>,
    /// How many more matching pods a domain may have than the domain with the fewest.
    pub max_skew: u32,
    /// With fewer domains than this, the global minimum counts as zero. Zero disables this rule.
    pub min_domains: u32,
    /// Selects the pods to count, within the same namespace. It includes `matchLabelKeys`. `None` selects no pods.
    pub selector: Option<LabelSelector>,
    /// Only nodes that the pod's node selector and affinity allow count (`nodeAffinityPolicy: Honor`, the default).
    pub honor_affinity: bool,
    /// Only nodes whose taints the pod tolerates count (`nodeTaintsPolicy: Honor`).
    pub honor_taints: bool,
}

/// A restriction that a volume puts on where its pod can run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeConstraint {
    /// A bound PersistentVolume. It can be attached only to some nodes, and counts toward its driver's attach limit.
    Bound {
        /// Identifies the volume, so that it counts once on a node even if several pods share it.
        volume: Arc<str>,
        /// The driver that attaches the volume, or empty if the volume needs no attachment.
        driver: Arc<str>,
        /// The nodes that can access the volume. `None` means all nodes.
        nodes: Option<NodeSelector>,
        /// Whether the access mode is `ReadWriteOncePod`.
        exclusive: bool,
    },
    /// A claim whose volume will be provisioned where the pod is scheduled (`WaitForFirstConsumer`).
    Unbound {
        /// Identifies the claim, so that it counts once on a node.
        claim: Arc<str>,
        /// The driver that will attach the volume, or empty if it is unknown.
        driver: Arc<str>,
        /// The nodes for which the volume can be provisioned (`allowedTopologies`). `None` means all nodes.
        nodes: Option<NodeSelector>,
        /// Whether the access mode is `ReadWriteOncePod`.
        exclusive: bool,
    },
    /// The labels of a bound volume restrict it to a zone or region.
    Zone {
        /// The name of the volume, for display.
        volume: Arc<str>,
        /// The nodes that can access the volume.
        nodes: NodeSelector,
    },
    /// The pod cannot be scheduled, because its claim is missing, has no storage class, or waits for immediate binding.
    Missing {
        /// A description of the problem, for display.
        what: Arc<str>,
    },
}

/// A pod that is pending, running or terminating.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pod {
    /// The name without the namespace, which is in [`PodSpec::namespace`].
    pub name: Arc<str>,
    pub uid: Arc<str>,
    /// The index of the pod's spec in [`super::Cluster::specs`].
    pub spec: SpecIx,
    /// The node that the pod is bound to, or `None` if it is unscheduled.
    pub node: Option<NodeId>,
    /// The node that the pod will get once preempted pods have terminated (`status.nominatedNodeName`).
    pub nominated: Option<NodeId>,
    pub created_at: Timestamp,
    /// Whether the pod is being deleted. A terminating pod still uses its node's resources.
    pub terminating: bool,
    /// Why the pod is pending regardless of capacity, such as a scheduling gate or a quota. No node is launched for it.
    #[serde(rename = "ignored")]
    pub ignore_reason: Option<Arc<str>>,
    /// The pod's controller, or `None` for a bare pod.
    pub owner: Option<Arc<Owner>>,
    pub eviction: Eviction,
}

/// The controller of a pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// `ReplicaSet`, `StatefulSet`, `DaemonSet`, `Job`, `Node` (a mirror pod) …
    pub kind: Arc<str>,
    pub name: Arc<str>,
    pub uid: Arc<str>,
}

/// The facts that decide whether and when a pod may be evicted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Eviction {
    /// Whether the pod has storage that an eviction would lose: a `hostPath`, or an `emptyDir` that is not in memory.
    pub local_storage: bool,
    /// Whether all of the pod's local storage is `emptyDir`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub only_empty_dir: bool,
    /// Whether the pod is not ready and its PodDisruptionBudget always allows the eviction of unhealthy pods.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_exempt_from_budget: bool,
    /// Whether an annotation allows (`true`) or forbids (`false`) eviction. `None` without such an annotation.
    #[serde(rename = "safe")]
    pub safe_to_evict: Option<bool>,
    /// The earliest time of an eviction, from `do-not-disrupt` with a duration.
    pub not_before: Option<Timestamp>,
    /// The hours in which the pod may be evicted. The window has length zero if its annotation cannot be parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Arc<Window>>,
    /// Whether the pod has the annotation `safe-to-evict: on-completion`.
    pub on_completion: bool,
    /// Whether `restartPolicy` is not `Always`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub runs_once: bool,
    /// Whether an annotation says that the pod belongs to its node like a DaemonSet pod, as the helper of a volume
    /// driver does.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub counts_as_daemon: bool,
    /// The termination grace period.
    pub grace: Millis,
    /// Set for a Ray worker whose autoscaler reports in annotations whether it is busy. The do-not-disrupt annotations
    /// that this autoscaler adds do not affect `safe_to_evict`.
    #[serde(rename = "worker", default, skip_serializing_if = "Option::is_none")]
    pub ray_worker: Option<RayWorker>,
    /// Set for the only pod of a Deployment that requires its replacement to start first. A drain starts the
    /// replacement instead of evicting the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surge: Option<Surge>,
    /// The name of the Deployment or Argo Rollout whose ReplicaSet controls the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<Arc<str>>,
    /// Since when the pod has not been ready. `None` if it is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unready_since: Option<Timestamp>,
    /// The end of a terminating pod's grace period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops_by: Option<Timestamp>,
}

/// A group of pods that a drain evicts together. Waves are evicted in ascending order, and each waits until the pods of
/// the previous wave have terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EvictionWave {
    /// Pods that tolerate the drain taint are evicted last. Their replacements may start on the same node, where they
    /// would run only until the machine is terminated.
    tolerates_drain_taint: bool,
    priority: i32,
}

impl PodSpec {
    /// Whether the scheduler may place a pod with this spec on a node that is being drained.
    pub fn tolerates_drain_taint(&self) -> bool {
        self.tolerations.iter().any(|toleration| {
            toleration.key.as_deref().is_none_or(|key| key == super::DRAIN_TAINT)
                && toleration.effect.is_none_or(|effect| effect == super::TaintEffect::NoSchedule)
        })
    }

    /// The wave in which a drain evicts pods with this spec.
    pub fn wave(&self) -> EvictionWave {
        EvictionWave { tolerates_drain_taint: self.tolerates_drain_taint(), priority: self.priority }
    }

    /// The sort key for evictions. Within a wave, the pods that are hardest to reschedule come first: those with
    /// constraints on other pods or host ports, and then the largest by devices, CPU and memory.
    pub fn eviction_order(&self) -> (EvictionWave, Reverse<(bool, [Quantity; 3])>) {
        let is_constrained = !(self.anti_affinity.is_empty()
            && self.affinity.is_empty()
            && self.spread.is_empty()
            && self.ports.is_empty());
        let devices = self.requests.iter().filter(|(name, _)| name.contains('/')).map(|(_, amount)| amount);
        let size = [devices.max().unwrap_or_default(), self.requests.get("cpu"), self.requests.get("memory")];
        (self.wave(), Reverse((is_constrained, size)))
    }
}

impl Pod {
    /// Whether the pod is waiting to be scheduled.
    pub fn is_pending(&self) -> bool {
        self.node.is_none() && !self.terminating
    }

    /// Whether the pod is a DaemonSet pod, is annotated as one, or is a mirror pod. All are tied to their node, and
    /// never move.
    pub fn is_daemon_or_mirror(&self) -> bool {
        self.eviction.counts_as_daemon
            || self.owner.as_ref().is_some_and(|owner| matches!(&*owner.kind, "DaemonSet" | "Node"))
    }

    /// Whether a drain of the pod's node would have to evict it.
    pub fn is_movable(&self) -> bool {
        !self.is_daemon_or_mirror() && !self.terminating
    }

    /// Whether the pod runs on a node, is ready, and is not being deleted.
    pub const fn is_ready(&self) -> bool {
        self.node.is_some() && !self.terminating && self.eviction.unready_since.is_none()
    }

    /// Whether the pod's successor may be created only after the pod is gone, as StatefulSets and database operators
    /// do. Only ReplicaSets and Jobs are known not to wait.
    pub fn has_late_successor(&self) -> bool {
        let kind = self.owner.as_ref().map(|owner| &*owner.kind);
        !matches!(kind, Some("ReplicaSet" | "Job")) && !self.is_daemon_or_mirror()
    }

    /// Whether the pod is terminating, and stands for a [successor that does not exist yet](Self::has_late_successor).
    /// A pod that is stuck past its grace period does not, or it would keep its node forever.
    pub fn awaits_successor(&self, now: Timestamp) -> bool {
        let is_stuck = self.eviction.stops_by.is_some_and(|at| now > at + TERMINATION_MARGIN);
        self.terminating && self.node.is_some() && self.has_late_successor() && !is_stuck
    }

    /// The StatefulSet that controls the pod, if any. A StatefulSet creates a replacement only after the pod has
    /// terminated.
    pub fn stateful_set(&self) -> Option<&Owner> {
        self.owner.as_deref().filter(|owner| &*owner.kind == "StatefulSet")
    }

    /// Whether a drain may be unable to evict this pod until `other`, a pod on the same node, has finished terminating.
    /// That is the case if `other` belongs to the same StatefulSet or to an earlier wave.
    pub fn may_wait_for_termination_of(&self, spec: &PodSpec, other: &Self, other_spec: &PodSpec) -> bool {
        let is_of_same_set = self.stateful_set().is_some() && self.stateful_set() == other.stateful_set();
        other.terminating
            && !other.is_daemon_or_mirror()
            && (is_of_same_set || other_spec.wave() < spec.wave())
    }

    /// Whether a replacement for the pod has been requested: by starting a second pod of its Deployment (a surge), or
    /// by asking a Ray worker to leave its node.
    pub fn has_replacement(&self) -> bool {
        self.eviction.surge == Some(Surge::Begun)
            || self.eviction.ray_worker.is_some_and(|worker| worker.is_draining)
    }
}
