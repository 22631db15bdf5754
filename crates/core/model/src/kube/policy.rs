//! How the nodes of a Kubernetes cluster are scaled: every setting with its unit and default.

use super::{CostPolicy, DrainBudget, PodSpec, RepairPolicy};
use crate::gate::Motive;
use crate::headroom::PoolHeadroom;
use crate::id::OfferingId;
use crate::id::PoolRef;
use crate::time::Millis;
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
    /// A node may go if it is used strictly less than this; in percent of what it has.
    pub utilization_threshold_percent: u32,
    /// For how long a node must have been unneeded before it goes.
    pub unneeded: Millis,
    /// The same for empty nodes; `None` is `unneeded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty: Option<Millis>,
    /// The same for nodes that are not ready.
    pub unready: Millis,
    /// With at most this many unready nodes, each of them may be removed.
    #[serde(default = "default_ok_unready")]
    pub ok_unready: u32,
    /// If more than `ok_unready` nodes and more than this percentage are not ready, none of them is removed.
    #[serde(default = "default_max_unready_percent")]
    pub max_unready_percent: u32,
    /// After a node was added, none is removed for this long.
    pub delay_after_add: Millis,
    /// After a failed drain, a node is left alone for this long.
    pub delay_after_failure: Millis,
    /// Nodes are launched only for pods that are at least this old.
    pub new_pod_delay: Millis,
    /// The preferences of pods count as requirements wherever nodes can be had for them.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub buy_for_preferences: bool,
    /// Remove nodes at all.
    pub scale_down: bool,
    /// Also replace nodes by cheaper ones.
    pub consolidate: bool,
    /// Keep new pods off nodes that should go.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub close: bool,
    /// Have shrinking Deployments delete their pods first on the nodes that should become empty.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub deletion_costs: bool,
    /// A replacement must save at least this percentage of what it replaces.
    pub min_saving_percent: u32,
    /// The user has not set that percentage, so a smaller saving is enough for nodes whose waste has lasted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub takes_small_savings: bool,
    /// Moving a pod costs as much as running it for this long.
    #[serde(default = "default_move_cost", skip_serializing_if = "is_default_move_cost")]
    pub move_cost: Millis,
    /// Which pending pods stop all removals.
    pub while_pending: WhilePending,
    /// For how long a pending pod keeps nodes that it could use.
    #[serde(default = "default_pending_hold")]
    pub pending_hold: Millis,
    /// If the scheduler does not place a pod on nodes of a pool, none is launched there for such pods for this long.
    #[serde(default = "default_not_taken_retry")]
    pub not_taken_retry: Millis,
    /// For how long a new node may still get the labels that its pool declares, and lose other taints.
    #[serde(default = "default_node_settle")]
    pub node_settle: Millis,
    /// Limits on simultaneous drains. All that apply must allow a drain.
    pub budgets: Vec<DrainBudget>,
    /// Which pods may be moved.
    pub drain: DrainRules,
    /// Which nodes count as broken.
    #[serde(default, skip_serializing_if = "super::cost::is_default")]
    pub repair: RepairPolicy,
    /// Nodes are launched for pods of these schedulers.
    pub schedulers: BTreeSet<Arc<str>>,
    /// No nodes are launched or kept for pods with a lower priority.
    pub expendable_below: i32,
    /// Filters that the scheduler's profile has switched off.
    pub filters_off: BTreeSet<Filter>,
    /// Headroom of pools.
    pub headroom: Vec<PoolHeadroom>,
    /// Pools that have settings of their own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pools: BTreeMap<PoolRef, PoolRules>,
    /// Only report what would be done.
    pub shadow: bool,
    /// The rules of the planner that `cargo xtask ablate` has turned off. This is no setting.
    #[serde(skip)]
    pub ablated_rules: Vec<Arc<str>>,
}

/// When the nodes of one pool are removed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PoolRules {
    /// None of them is removed.
    pub keep: bool,
    /// Overrides [`KubePolicy::utilization_threshold_percent`].
    pub utilization_threshold_percent: Option<u32>,
    /// Overrides [`KubePolicy::unneeded`].
    pub unneeded: Option<Millis>,
    /// Overrides [`KubePolicy::consolidate`].
    pub consolidate: Option<bool>,
    /// Nodes of this age are replaced.
    pub max_age: Option<Millis>,
    /// If there is no room for the replacement of a node, the node is removed first.
    pub drain_first: bool,
    /// So many nodes of the maximum are only for renewals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewal_room: Option<u32>,
    /// Another autoscaler runs the pool, so Ostler launches nothing for it.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_suspended: bool,
    /// While one of them has a taint with such a key, none is removed.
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

/// Which pending pods stop all removals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WhilePending {
    /// Those that fit on an existing node or one that can be launched.
    #[default]
    Reachable,
    /// Every one.
    Strict,
}

/// Which pods may be evicted from nodes that are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DrainRules {
    /// Pods with local storage may be.
    pub evict_local_storage: bool,
    /// Pods whose local storage is only `emptyDir` may be.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub evict_empty_dir: bool,
    /// Pods without a controller may be.
    pub evict_uncontrolled: bool,
    /// Pods that run to completion may finish first.
    pub let_jobs_finish: bool,
    /// Why the node goes. This depends on the drain, and is no setting.
    #[serde(skip)]
    pub motive: Motive,
}

impl DrainRules {
    /// The rules for a pod of this priority. An expendable one keeps its node only if an annotation says so.
    pub const fn for_priority(self, priority: i32, expendable_below: i32) -> Self {
        if priority < expendable_below {
            Self { evict_local_storage: true, evict_uncontrolled: true, let_jobs_finish: false, ..self }
        } else {
            self
        }
    }

    /// The rules for a node that goes for this reason.
    pub const fn for_motive(self, motive: Motive) -> Self {
        Self { motive, ..self }
    }
}

/// Why a pod is not evicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EvictionBlocker {
    /// An annotation forbids it.
    NotSafe,
    /// An annotation allows it only at other hours.
    OutsideWindow,
    /// That annotation cannot be read.
    BadWindow,
    /// It must run to completion.
    MustComplete,
    /// No controller would recreate it.
    Uncontrolled,
    /// It uses local storage.
    LocalStorage,
    /// A PodDisruptionBudget allows no more.
    Budget,
    /// More than one PodDisruptionBudget covers it, and the API server never evicts such pods.
    Budgets,
    /// It is a Ray worker that may have work.
    Busy,
    /// It is a Ray worker that was asked to leave, and still has work.
    Finishing,
    /// It is a Ray worker with actors or bundles, which would not survive being asked to leave.
    Stateful,
    /// Its successor must start first, and cannot.
    NoSurge,
}

/// A filter of the scheduler, by the name of its plug-in.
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

/// A scheduler places a pod within seconds after its node is ready.
const fn default_pending_hold() -> Millis {
    Millis::secs(900)
}

/// By then, the reason may be gone.
const fn default_not_taken_retry() -> Millis {
    Millis::secs(24 * 3600)
}

/// Controllers that label nodes or take startup taints away need a minute or two.
const fn default_node_settle() -> Millis {
    Millis::secs(300)
}

/// As in Karpenter's node repair. If more are unready, the network is probably to blame.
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
    /// The defaults that `docs/guides/kubernetes.md` sets beside Cluster Autoscaler's and Karpenter's.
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
            budgets: Vec::new(),
            drain: DrainRules { let_jobs_finish: true, ..DrainRules::default() },
            repair: RepairPolicy::default(),
            schedulers: ["default-scheduler".into()].into(),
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
    /// Are nodes launched for pods of this scheduler? GKE's packing profile has the same filters as the default one.
    pub fn follows_scheduler(&self, name: &str) -> bool {
        self.schedulers.contains(name)
            || name == "gke.io/optimize-utilization-scheduler"
                && self.schedulers.contains("default-scheduler")
    }
    /// The settings for the nodes of an offering, which need not be configured any more.
    pub fn rules(&self, offering: &OfferingId) -> Option<&PoolRules> {
        self.pools.get(offering.as_str()).or_else(|| self.pools.get(offering.presumed_pool()))
    }

    /// For how long a node of the pool must have been unneeded before it goes.
    pub fn unneeded_for(&self, offering: &OfferingId, is_empty: bool) -> Millis {
        let own = self.rules(offering).and_then(|rules| rules.unneeded);
        own.or(self.empty.filter(|_| is_empty)).unwrap_or(self.unneeded)
    }

    /// Is its priority below `expendable_below`?
    pub fn is_expendable(&self, spec: &PodSpec) -> bool {
        spec.priority < self.expendable_below
    }

    /// Are these too many of so many nodes to believe that all of them are broken?
    pub const fn is_too_many_lost(&self, lost: usize, nodes: usize) -> bool {
        lost > self.ok_unready as usize && lost * 100 > self.max_unready_percent as usize * nodes
    }
}

impl Filter {
    /// All of them, in the order in which the scheduler asks.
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
    /// The stable code.
    pub const fn code(self) -> &'static str {
        match self {
            Self::NotSafe => "not_safe_to_evict",
            Self::OutsideWindow => "outside_window",
            Self::BadWindow => "bad_window",
            Self::MustComplete => "must_complete",
            Self::Uncontrolled => "no_controller",
            Self::LocalStorage => "local_storage",
            Self::Budget => "budget",
            Self::Budgets => "more_than_one_budget",
            Self::Busy => "busy_worker",
            Self::Finishing => "finishing_worker",
            Self::Stateful => "stateful_worker",
            Self::NoSurge => "no_surge",
        }
    }
}

impl fmt::Display for EvictionBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotSafe => "an annotation forbids it",
            Self::OutsideWindow => "its `disruption-window` is closed",
            Self::BadWindow => {
                "its `disruption-window` is not valid; write it like `sat,sun 22:00-04:00 Europe/Berlin`"
            }
            Self::MustComplete => "it must run to completion",
            Self::Uncontrolled => "no controller would recreate it",
            Self::LocalStorage => "it uses local storage",
            Self::Budget => "its PodDisruptionBudget allows no disruption at the moment",
            Self::Budgets => {
                "it is covered by more than one PodDisruptionBudget, which the API server does not support"
            }
            Self::Busy => "it is a Ray worker that may be at work (annotation `ostler.dev/worker`)",
            Self::Finishing => {
                "it is a Ray worker that was asked to leave and is still at work; delete the pod to end that work"
            }
            Self::Stateful => {
                "it is a Ray worker with actors or a placement group; delete the pod to end that work"
            }
            Self::NoSurge => "its successor must start first (annotation `ostler.dev/surge`), and cannot",
        })
    }
}
