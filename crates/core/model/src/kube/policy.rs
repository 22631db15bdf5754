//! The scaling settings that are specific to Kubernetes, with their defaults. An *offering* is one kind of machine that
//! a pool can launch.

use super::{CostPolicy, DrainBudget, PodSpec, RepairPolicy};
use crate::gate::DrainMotive;
use crate::headroom::PoolHeadroom;
use crate::id::OfferingId;
use crate::id::PoolRef;
use crate::label::Labels;
use crate::time::{Millis, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The settings that only Kubernetes clusters have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubePolicy {
    /// How to choose between several suitable pools.
    pub expander: Expander,
    /// How the costs of plans are compared.
    #[serde(default, skip_serializing_if = "super::cost::is_default")]
    pub cost: CostPolicy,
    /// A node is a scale-down candidate if its utilization is strictly below this percentage.
    pub utilization_threshold_percent: u32,
    /// How long a node must have been unneeded before it is removed.
    pub unneeded: Millis,
    /// How long an empty node must have been unneeded before it is removed. `None` means the same as `unneeded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty: Option<Millis>,
    /// How long a node must have been not ready before it is removed.
    pub unready: Millis,
    /// Up to this many NotReady nodes are always treated as single failures, and may be removed.
    #[serde(default = "default_ok_unready")]
    pub ok_unready: u32,
    /// If more than `ok_unready` nodes and more than this percentage of all nodes are NotReady, an outage is assumed,
    /// and no NotReady node is removed.
    #[serde(default = "default_max_unready_percent")]
    pub max_unready_percent: u32,
    /// How long scale-down pauses after a node was added.
    pub delay_after_add: Millis,
    /// How long a node is not drained again after its drain failed.
    pub delay_after_failure: Millis,
    /// Nodes are launched only for pods that are at least this old.
    pub new_pod_delay: Millis,
    /// Whether the scheduling preferences of pods count as requirements, wherever matching nodes can be launched.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub buy_for_preferences: bool,
    /// Whether scale-down is enabled.
    pub scale_down: bool,
    /// Whether nodes are also replaced by cheaper ones.
    pub consolidate: bool,
    /// Whether nodes that should be removed get `PreferNoSchedule` taints, so that new pods are scheduled elsewhere.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub close: bool,
    /// Whether to set `pod-deletion-cost`, so that Deployments scale down first on the nodes that should become empty.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub deletion_costs: bool,
    /// A replacement must save at least this percentage of the price of the nodes that it replaces.
    pub min_saving_percent: u32,
    /// Whether a saving below `min_saving_percent` suffices for nodes that have already wasted more money than moving
    /// their pods would cost. This is set unless the user has configured `min_saving`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub takes_small_savings: bool,
    /// Moving a pod costs as much as running it for this long.
    #[serde(default = "default_move_cost", skip_serializing_if = "is_default_move_cost")]
    pub move_cost: Millis,
    /// Which pending pods block scale-down.
    pub while_pending: WhilePending,
    /// How long a pending pod blocks the removal of nodes that it could run on.
    #[serde(default = "default_pending_hold")]
    pub pending_hold: Millis,
    /// If the scheduler leaves a pod pending although it should fit on a pool's node, the pool launches no more nodes
    /// for such pods for this long.
    #[serde(default = "default_not_taken_retry")]
    pub not_taken_retry: Millis,
    /// How long a new node may take to get the labels that its pool declares, and to lose undeclared taints.
    #[serde(default = "default_node_settle")]
    pub node_settle: Millis,
    /// Limits on drains. A drain begins only if every applicable budget allows it.
    #[serde(rename = "budgets")]
    pub drain_budgets: Vec<DrainBudget>,
    /// Which pods may be evicted.
    pub drain: DrainRules,
    /// Which nodes count as broken.
    #[serde(default, skip_serializing_if = "super::cost::is_default")]
    pub repair: RepairPolicy,
    /// Nodes are launched for pods of these schedulers.
    pub schedulers: BTreeSet<Arc<str>>,
    /// For each pool whose limits come from a NodePool, where they are written.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limit_origins: BTreeMap<Arc<str>, super::LimitOrigin>,
    /// Whether nodes are launched for the pods of all other schedulers too, as Karpenter does.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub serves_all_schedulers: bool,
    /// No nodes are launched or kept for pods with a lower priority.
    pub expendable_below: i32,
    /// The filter plug-ins that are disabled in the scheduler's profile.
    pub filters_off: BTreeSet<Filter>,
    /// The spare capacity (headroom) that is kept free in single pools.
    pub headroom: Vec<PoolHeadroom>,
    /// Overrides for single pools or offerings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pools: BTreeMap<PoolRef, PoolRules>,
    /// Shadow mode: report decisions without acting on them.
    pub shadow: bool,
    /// The planner's heuristics that `cargo xtask ablate` has disabled to measure their effect. Users cannot set this.
    #[serde(skip)]
    pub ablated_rules: Vec<Arc<str>>,
}

/// The scale-down and replacement settings of one pool.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PoolRules {
    /// Whether scale-down is disabled for the pool.
    #[serde(rename = "keep")]
    pub is_scale_down_disabled: bool,
    /// Overrides [`KubePolicy::utilization_threshold_percent`].
    pub utilization_threshold_percent: Option<u32>,
    /// Overrides [`KubePolicy::unneeded`].
    pub unneeded: Option<Millis>,
    /// Overrides [`KubePolicy::unneeded`] only for nodes that have pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unneeded_with_pods: Option<Millis>,
    /// The least time for which a node must have been unneeded, whatever wait Ostler would choose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consolidate_after: Option<Millis>,
    /// Overrides [`KubePolicy::consolidate`].
    pub consolidate: Option<bool>,
    /// Nodes of this age are replaced.
    pub max_age: Option<Millis>,
    /// Whether a node is drained before its replacement is launched, if there is no room for both.
    pub drain_first: bool,
    /// How many nodes of the pool's maximum are reserved for replacing nodes, such as outdated or expired ones (a
    /// renewal), and are not available to pending pods. With `max: 10` and a value of 2, pending pods grow the pool to
    /// 8 nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewal_room: Option<u32>,
    /// Whether another autoscaler runs the pool, so that Ostler launches nothing for it.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_suspended: bool,
    /// While any node of the pool has a taint with one of these keys, no node of the pool is removed.
    pub rollout_taints: BTreeSet<Arc<str>>,
}

/// How to choose between several suitable pools.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expander {
    /// The lowest price in total, then the least waste.
    #[default]
    Cost,
    /// The least CPU and memory left over.
    LeastWaste,
    /// The highest priority of the pool, then the cost.
    Priority,
    /// The most pods on one node.
    MostPods,
}

/// Which pending pods block scale-down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WhilePending {
    /// Only pods that fit on an existing node, or on a node that can be launched.
    #[default]
    Reachable,
    /// Every pending pod.
    Strict,
}

/// Which pods may be evicted from nodes that are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DrainRules {
    /// Whether pods with any local storage may be evicted.
    pub evict_local_storage: bool,
    /// Whether pods whose only local storage is `emptyDir` may be evicted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub evict_empty_dir: bool,
    /// Whether pods without a controller may be evicted.
    pub evict_uncontrolled: bool,
    /// Whether pods that run to completion block a drain until they have finished.
    pub let_jobs_finish: bool,
    /// Why the node is drained. This is set for each drain, and not by the user.
    #[serde(skip)]
    pub motive: DrainMotive,
}

impl DrainRules {
    /// The rules for a pod of this priority. A pod with a priority below `expendable_below` blocks a drain only through
    /// its annotations.
    pub const fn for_priority(self, priority: i32, expendable_below: i32) -> Self {
        if priority < expendable_below {
            Self { evict_local_storage: true, evict_uncontrolled: true, let_jobs_finish: false, ..self }
        } else {
            self
        }
    }

    /// The rules for a drain with this motive.
    pub const fn for_motive(self, motive: DrainMotive) -> Self {
        Self { motive, ..self }
    }
}

/// Why a pod may not be evicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EvictionBlocker {
    /// An annotation forbids the eviction.
    #[serde(rename = "not_safe")]
    ForbiddenByAnnotation,
    /// The pod's `disruption-window` annotation allows eviction only at other hours.
    OutsideWindow,
    /// The pod's `disruption-window` annotation cannot be parsed.
    BadWindow,
    /// The pod must run to completion.
    MustComplete,
    /// No controller would recreate the pod.
    #[serde(rename = "uncontrolled")]
    NoController,
    /// The pod uses local storage.
    LocalStorage,
    /// A PodDisruptionBudget allows no further disruption.
    #[serde(rename = "budget")]
    PdbExhausted,
    /// More than one PodDisruptionBudget covers the pod, and the API server never evicts such pods.
    #[serde(rename = "budgets")]
    MultiplePdbs,
    /// The pod is a Ray worker that may have work.
    #[serde(rename = "busy")]
    BusyRayWorker,
    /// The pod is a Ray worker that was requested to leave, and still has work.
    #[serde(rename = "finishing")]
    DrainingRayWorker,
    /// The pod is a Ray worker with actors or placement group bundles, which would not survive a move.
    #[serde(rename = "stateful")]
    StatefulRayWorker,
    /// The pod's replacement must start first, but cannot.
    #[serde(rename = "no_surge")]
    SurgeImpossible,
}

/// A filter plug-in of kube-scheduler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Filter {
    NodeUnschedulable,
    NodeName,
    TaintToleration,
    NodeAffinity,
    NodePorts,
    NodeResourcesFit,
    VolumeRestrictions,
    NodeVolumeLimits,
    VolumeBinding,
    VolumeZone,
    PodTopologySpread,
    InterPodAffinity,
    NodeDeclaredFeatures,
}

const fn default_ok_unready() -> u32 {
    1
}

/// The scheduler normally binds a pod within seconds of its node becoming ready, so this is ample.
const fn default_pending_hold() -> Millis {
    Millis::secs(900)
}

/// After a day, whatever kept the scheduler from placing the pod may have changed.
const fn default_not_taken_retry() -> Millis {
    Millis::secs(24 * 3600)
}

/// Controllers that label nodes or remove startup taints need a minute or two.
const fn default_node_settle() -> Millis {
    Millis::secs(300)
}

/// The same threshold as in Karpenter's node repair. If more nodes are unready, a network failure is the likely cause.
const fn default_max_unready_percent() -> u32 {
    20
}

const fn default_move_cost() -> Millis {
    Millis::secs(600)
}

fn is_default_move_cost(cost: &Millis) -> bool {
    *cost == default_move_cost()
}

impl Default for KubePolicy {
    /// `docs/guides/kubernetes.md` compares these defaults with those of Cluster Autoscaler and Karpenter.
    fn default() -> Self {
        Self {
            expander: Expander::Cost,
            cost: CostPolicy::default(),
            utilization_threshold_percent: 50,
            unneeded: Millis::secs(900),
            empty: Some(Millis::secs(60)),
            unready: Millis::secs(1200),
            ok_unready: default_ok_unready(),
            max_unready_percent: default_max_unready_percent(),
            delay_after_add: Millis(0),
            delay_after_failure: Millis::secs(180),
            new_pod_delay: Millis(0),
            buy_for_preferences: false,
            scale_down: true,
            consolidate: true,
            close: true,
            deletion_costs: true,
            min_saving_percent: 15,
            takes_small_savings: true,
            move_cost: default_move_cost(),
            while_pending: WhilePending::Reachable,
            pending_hold: default_pending_hold(),
            not_taken_retry: default_not_taken_retry(),
            node_settle: default_node_settle(),
            drain_budgets: Vec::new(),
            drain: DrainRules { let_jobs_finish: true, ..DrainRules::default() },
            repair: RepairPolicy::default(),
            schedulers: ["default-scheduler".into()].into(),
            serves_all_schedulers: false,
            limit_origins: BTreeMap::new(),
            expendable_below: -10,
            filters_off: BTreeSet::new(),
            headroom: Vec::new(),
            pools: BTreeMap::new(),
            shadow: false,
            ablated_rules: Vec::new(),
        }
    }
}

impl KubePolicy {
    /// Whether nodes are launched for pods of this scheduler. GKE's `optimize-utilization` profile counts as the
    /// default scheduler, because it has the same filters.
    pub fn serves_scheduler(&self, name: &str) -> bool {
        self.serves_all_schedulers
            || self.schedulers.contains(name)
            || (name == "gke.io/optimize-utilization-scheduler"
                && self.schedulers.contains("default-scheduler"))
    }

    /// The overrides for an offering or its pool, if there are any. The offering need not be configured any more.
    pub fn rules(&self, offering: &OfferingId) -> Option<&PoolRules> {
        self.pools.get(offering.as_str()).or_else(|| self.pools.get(offering.presumed_pool()))
    }

    /// How long a node of the offering must have been unneeded before it is removed. A pool's own `unneeded` applies to
    /// its empty nodes too.
    pub fn unneeded_for(&self, offering: &OfferingId, is_empty: bool) -> Millis {
        let rules = self.rules(offering);
        if let Some(unneeded) = rules.and_then(|rules| rules.unneeded) {
            return unneeded;
        }
        let overridden = if is_empty { self.empty } else { rules.and_then(|rules| rules.unneeded_with_pods) };
        overridden.unwrap_or(self.unneeded)
    }

    /// Whether a budget of zero nodes forbids drains of a node with these labels, for the reasons that `covers`
    /// accepts.
    pub fn forbids_drains(
        &self,
        labels: &Labels,
        now: Timestamp,
        covers: impl Fn(&DrainBudget) -> bool,
    ) -> bool {
        self.drain_budgets.iter().any(|budget| {
            budget.nodes.is_zero() && budget.applies_at(now) && budget.selects(labels) && covers(budget)
        })
    }

    /// Whether the pod's priority is so low that no node is launched or kept for it.
    pub fn is_expendable(&self, spec: &PodSpec) -> bool {
        spec.priority < self.expendable_below
    }

    /// Whether so many nodes are lost (not ready or missing) that a network partition is more likely than failures of
    /// single nodes. With the defaults, that takes more than one node and more than 20%, such as 3 of 10.
    pub const fn is_too_many_lost(&self, lost: usize, nodes: usize) -> bool {
        lost > self.ok_unready as usize && lost * 100 > self.max_unready_percent as usize * nodes
    }
}

impl Filter {
    /// All filters, in the order in which the scheduler runs them.
    pub const ALL: [Self; 13] = [
        Self::NodeUnschedulable,
        Self::NodeName,
        Self::TaintToleration,
        Self::NodeAffinity,
        Self::NodePorts,
        Self::NodeResourcesFit,
        Self::VolumeRestrictions,
        Self::NodeVolumeLimits,
        Self::VolumeBinding,
        Self::VolumeZone,
        Self::PodTopologySpread,
        Self::InterPodAffinity,
        Self::NodeDeclaredFeatures,
    ];

    /// The plug-in's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NodeUnschedulable => "NodeUnschedulable",
            Self::NodeName => "NodeName",
            Self::TaintToleration => "TaintToleration",
            Self::NodeAffinity => "NodeAffinity",
            Self::NodePorts => "NodePorts",
            Self::NodeResourcesFit => "NodeResourcesFit",
            Self::VolumeRestrictions => "VolumeRestrictions",
            Self::NodeVolumeLimits => "NodeVolumeLimits",
            Self::VolumeBinding => "VolumeBinding",
            Self::VolumeZone => "VolumeZone",
            Self::PodTopologySpread => "PodTopologySpread",
            Self::InterPodAffinity => "InterPodAffinity",
            Self::NodeDeclaredFeatures => "NodeDeclaredFeatures",
        }
    }
}

impl EvictionBlocker {
    /// The name that users see. It is stable across releases.
    pub const fn code(self) -> &'static str {
        match self {
            Self::ForbiddenByAnnotation => "not_safe_to_evict",
            Self::OutsideWindow => "outside_window",
            Self::BadWindow => "bad_window",
            Self::MustComplete => "must_complete",
            Self::NoController => "no_controller",
            Self::LocalStorage => "local_storage",
            Self::PdbExhausted => "budget",
            Self::MultiplePdbs => "more_than_one_budget",
            Self::BusyRayWorker => "busy_worker",
            Self::DrainingRayWorker => "finishing_worker",
            Self::StatefulRayWorker => "stateful_worker",
            Self::SurgeImpossible => "no_surge",
        }
    }
}

impl fmt::Display for EvictionBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ForbiddenByAnnotation => "an annotation forbids it",
            Self::OutsideWindow => "its `disruption-window` is closed",
            Self::BadWindow => {
                "its `disruption-window` is not valid; write it like `sat,sun 22:00-04:00 Europe/Berlin`"
            }
            Self::MustComplete => "it must run to completion",
            Self::NoController => "no controller would recreate it",
            Self::LocalStorage => "it uses local storage",
            Self::PdbExhausted => "its PodDisruptionBudget allows no disruption at the moment",
            Self::MultiplePdbs => {
                "it is covered by more than one PodDisruptionBudget, which the API server does not support"
            }
            Self::BusyRayWorker => "it is a Ray worker that may be at work (annotation `ostler.dev/worker`)",
            Self::DrainingRayWorker => {
                "it is a Ray worker that was asked to leave and is still at work; delete the pod to end that work"
            }
            Self::StatefulRayWorker => {
                "it is a Ray worker with actors or a placement group; delete the pod to end that work"
            }
            Self::SurgeImpossible => "its successor must start first (annotation `ostler.dev/surge`), and cannot",
        })
    }
}
