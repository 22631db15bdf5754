//! What was observed. A failed observation is one too, with its reason.

use crate::demand::Demand;
use crate::id::InstanceId;
use crate::kube::{CAPACITY_TYPE, Cluster, INSTANCE_TYPE};
use crate::label::Labels;
use crate::node::Node;
use crate::offering::Offering;
use crate::quantity::Quantity;
use crate::time::Timestamp;
use crate::whereabouts::{FormerHead, Head};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The newest observation of a workload or provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observed<T> {
    /// When it began. It may not show what happened later.
    pub at: Timestamp,
    /// What was observed, or why nothing could be.
    pub result: Result<T, Failure>,
}

/// The state of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WorkloadState {
    /// The workload's own version number, repeated in reports to it. Two states of one session with the same version
    /// other than zero differ only in how long nodes have been idle.
    pub version: i64,
    /// Changes when the control plane is replaced (Ray: session name).
    pub session: String,
    /// Its nodes, including dead ones that the workload still lists. Shared, because they never change.
    pub nodes: Arc<Vec<Node>>,
    /// What its tasks, actors and placement groups request. Ray only.
    pub demand: Demand,
    /// Records that could not be understood. The rest of the state is valid.
    pub skipped: Vec<String>,
    /// Another autoscaler that runs for this workload. Ray only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_autoscaler: Option<OtherAutoscaler>,
    /// Where the head is, once it has registered. Ray only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub head: Option<Head>,
    /// Whether the head of an earlier session still listens, if a plan has asked that. Ray only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_head: Option<FormerHead>,
    /// Pods, and nodes as the scheduler sees them. Kubernetes only. Shared, because it is large and never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Arc<Cluster>>,
    /// Ostler may not patch pods to set deletion costs. Kubernetes only.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub refuses_deletion_costs: bool,
}

/// An autoscaler beside this one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherAutoscaler {
    /// Which, and where: `Ray's own autoscaler on 10.0.0.1`.
    pub name: String,
    /// Does it launch nodes? If not, it does no harm.
    pub launches: bool,
}

/// Why something could not be done or observed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Decides what to do next.
    pub class: FailureClass,
    /// For people. Never contains secrets.
    pub message: String,
    /// What else a provider refuses, beside the pool that it was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<Box<Scope>>,
}

/// What a refusal of a provider covers. It knows best: a zone without capacity for one pool has none for others either.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Scope {
    /// All pools of the provider with these labels, such as a zone, a capacity type or an
    /// [instance type](crate::kube::INSTANCE_TYPE).
    pub labels: Labels,
    /// If there are any, only the instance types of these [categories](Self::category).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub categories: Vec<String>,
    /// Only machines with at least so many CPUs, since smaller ones may still fit into the quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_cpus: Option<Quantity>,
    /// The quota that is used up. Without labels, it concerns all pools of the provider.
    pub quota: Option<String>,
    /// When it is worth asking again, if the provider knows. Otherwise the waits grow.
    pub until: Option<Timestamp>,
}

impl Scope {
    /// Is this pool, which must be of the same provider, one of those?
    pub fn covers(&self, offering: &Offering) -> bool {
        let has = |(key, value): (&Arc<str>, &Arc<str>)| {
            offering.labels.get(key) == Some(value)
                || &**key == INSTANCE_TYPE && offering.instance_type == **value
                || &**key == CAPACITY_TYPE && offering.capacity_type.as_deref() == Some(value)
        };
        let is_its_category = |name: &String| {
            name == Self::category(
                offering.labels.get(INSTANCE_TYPE).map_or(&offering.instance_type, |label| label),
            )
        };

        !(self.labels.is_empty() && self.quota.is_none())
            && self.labels.iter().all(has)
            && (self.categories.is_empty() || self.categories.iter().any(is_its_category))
            && self.from_cpus.is_none_or(|cpus| offering.resources.cpus() >= cpus)
    }

    /// The letters with which the name of an instance type begins: `inf` for `inf2.xlarge`.
    pub fn category(instance_type: &str) -> &str {
        instance_type.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default()
    }
}

impl Failure {
    /// A failure that concerns nothing else.
    pub fn new(class: FailureClass, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), scope: None }
    }
}

/// Kinds of failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureClass {
    /// May pass by itself: a lost connection, a timeout.
    Transient,
    /// Asked too often.
    Throttled,
    /// The provider has no such machine at the moment; try another kind.
    OutOfCapacity,
    /// A limit of the account is reached.
    Quota,
    /// Authentication or authorization failed.
    Denied,
    /// Retrying does not help.
    Permanent,
}

/// How an effect ended, for the next plan to see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectReport {
    /// The record whose state called for the effect.
    pub instance: InstanceId,
    /// The number of the record's transition that called for it: a report about an older one is stale.
    pub epoch: u32,
    /// When it ended.
    pub at: Timestamp,
    /// How it ended.
    pub outcome: EffectOutcome,
}

/// How an effect ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EffectOutcome {
    /// Accepted. The result will be observed.
    Done,
    /// The provider accepted the launch.
    Launched {
        /// Listings that begin later show the machine, if there is one.
        listed_by: Timestamp,
    },
    /// The provider has withdrawn a launch that nothing needed any more, so no machine will come of it.
    LaunchCancelled,
    /// The workload refused to drain the node because it is in use again.
    DrainRejected(String),
    /// It could not be done.
    Failed(Failure),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}{})", self.message, self.class, self.scope.as_deref().unwrap_or(&Scope::default()))
    }
}

impl fmt::Display for Scope {
    /// ` L-1216C47A for zone=a, market=spot`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(quota) = &self.quota {
            write!(f, " {quota}")?;
        }
        for (n, (key, value)) in self.labels.iter().enumerate() {
            write!(f, "{} {key}={value}", if n == 0 { " for" } else { "," })?;
        }
        Ok(())
    }
}

impl FailureClass {
    /// The stable code that people and dashboards see.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Transient => "transient",
            Self::Throttled => "throttled",
            Self::OutOfCapacity => "out_of_capacity",
            Self::Quota => "quota",
            Self::Denied => "denied",
            Self::Permanent => "permanent",
        }
    }
}

impl fmt::Display for FailureClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
