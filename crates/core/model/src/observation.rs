//! The results of polling workloads and providers, and of running effects such as launches and drains. A failed poll
//! is also an observation, which holds its [`Failure`].
//!
//! An *offering* is one kind of machine that a pool can launch. A *listing* is the machines that a poll of a provider
//! returns.

use crate::demand::Demand;
use crate::id::InstanceId;
use crate::kube::{CAPACITY_TYPE, Cluster, INSTANCE_TYPE};
use crate::label::Labels;
use crate::location::{FormerHead, Head};
use crate::node::Node;
use crate::offering::Offering;
use crate::quantity::Quantity;
use crate::time::Timestamp;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The result of one poll of a workload or a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observed<T> {
    /// When the poll began. The result may not reflect anything that happened later.
    pub at: Timestamp,
    pub result: Result<T, Failure>,
}

/// The state of a workload, as one poll returns it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WorkloadState {
    /// The workload's own version number, which Ostler echoes in its reports to the workload. Two states with the same
    /// session and the same non-zero version differ only in the idle times of nodes.
    pub version: i64,
    /// Identifies the control plane, and changes when that is replaced. This is Ray's session name, or the UID of the
    /// `kube-system` namespace.
    pub session: String,
    /// All nodes, including dead ones that the workload still lists.
    pub nodes: Arc<Vec<Node>>,
    /// The pending tasks, actors and placement groups. Ray only.
    pub demand: Demand,
    /// Descriptions of the entries that could not be parsed. The rest of the state is valid.
    pub skipped: Vec<String>,
    /// Another autoscaler that runs for this workload. Ray only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_autoscaler: Option<OtherAutoscaler>,
    /// The location of the head, once it has registered. Ray only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub head: Option<Head>,
    /// Whether the head of an earlier session still accepts connections, if a plan requested that check. Ray only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_head: Option<FormerHead>,
    /// The pods and nodes as kube-scheduler sees them, in an `Arc` because they are large. Kubernetes only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<Arc<Cluster>>,
    /// Whether Ostler lacks the permission to patch pods with deletion costs. Kubernetes only.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub refuses_deletion_costs: bool,
}

/// Another autoscaler that is running for the same cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherAutoscaler {
    /// A description such as `Ray's own autoscaler on 10.0.0.1`.
    pub name: String,
    /// Whether that autoscaler launches nodes. If not, it does not conflict with Ostler.
    pub launches: bool,
}

/// The error of a poll or an effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The kind of error, which decides whether and when to retry.
    pub class: FailureClass,
    /// A message for display. It never contains secrets.
    pub message: String,
    /// The other offerings that a refused launch applies to. `None` if it applies only to the requested offering.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<Box<FailureScope>>,
}

/// The offerings that a provider's refusal applies to. For example, a zone that has no capacity for one pool has none
/// for other pools either.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FailureScope {
    /// Restricts the scope to offerings with all of these labels, such as a zone, a capacity type or an
    /// [instance type](crate::kube::INSTANCE_TYPE).
    pub labels: Labels,
    /// If not empty, restricts the scope to instance types of these [categories](Self::category).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub categories: Vec<String>,
    /// Restricts the scope to machines with at least this many CPUs, since smaller ones may still fit into the quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_cpus: Option<Quantity>,
    /// The name of the exhausted quota. Without `labels`, a quota applies to all pools of the provider.
    pub quota: Option<String>,
    /// When a retry may succeed, if the provider knows. Otherwise, retries use exponential backoff.
    pub until: Option<Timestamp>,
}

impl FailureScope {
    /// Whether the refusal applies to an offering, which must belong to the same provider.
    pub fn covers(&self, offering: &Offering) -> bool {
        // An empty scope would match everything, so it applies to no other offering.
        if self.labels.is_empty() && self.quota.is_none() {
            return false;
        }

        self.labels.iter().all(|(key, value)| offering_has_label(offering, key, value))
            && self.covers_category_of(offering)
            && self.from_cpus.is_none_or(|cpus| offering.resources.cpus() >= cpus)
    }

    fn covers_category_of(&self, offering: &Offering) -> bool {
        if self.categories.is_empty() {
            return true;
        }
        let instance_type: &str =
            offering.labels.get(INSTANCE_TYPE).map_or(&offering.instance_type, |label| label);
        self.categories.iter().any(|category| category == Self::category(instance_type))
    }

    /// The leading letters of an instance type's name: `inf` for `inf2.xlarge`.
    pub fn category(instance_type: &str) -> &str {
        instance_type.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default()
    }
}

/// Whether the offering has the label. Its instance type and capacity type count as labels too.
fn offering_has_label(offering: &Offering, key: &Arc<str>, value: &Arc<str>) -> bool {
    if offering.labels.get(key) == Some(value) {
        return true;
    }
    match &**key {
        INSTANCE_TYPE => offering.instance_type == **value,
        CAPACITY_TYPE => offering.capacity_type.as_deref() == Some(value),
        _ => false,
    }
}

impl Failure {
    /// Creates a failure without a [scope](Self::scope).
    pub fn new(class: FailureClass, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), scope: None }
    }
}

/// Kinds of failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureClass {
    /// A temporary error, such as a lost connection or a timeout.
    Transient,
    /// The API's rate limit was exceeded.
    Throttled,
    /// The provider has no capacity for this kind of machine at present. Another kind may be available.
    OutOfCapacity,
    /// A quota of the account is exhausted.
    Quota,
    /// Authentication or authorization failed.
    Denied,
    /// Retrying does not help.
    Permanent,
}

/// The result of an effect, such as a launch or a drain, as an input to the next plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectReport {
    /// The id of Ostler's stored record of the machine, whose state required the effect.
    pub instance: InstanceId,
    /// The record's epoch (its number of transitions) when the effect began. A report with an older epoch is stale.
    pub epoch: u32,
    /// When the effect finished.
    pub at: Timestamp,
    pub outcome: EffectOutcome,
}

/// How an effect finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EffectOutcome {
    /// The request was accepted. A later poll will show its result.
    Done,
    /// The provider accepted the launch.
    Launched {
        /// A listing that begins after this time includes the machine, if one was created.
        listed_by: Timestamp,
    },
    /// The provider cancelled a launch that was no longer needed, so no machine will be created.
    LaunchCancelled,
    /// The workload refused to drain the node because it is in use again.
    DrainRejected(String),
    Failed(Failure),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ({}{})",
            self.message,
            self.class,
            self.scope.as_deref().unwrap_or(&FailureScope::default())
        )
    }
}

impl fmt::Display for FailureScope {
    /// Formats with a leading space, as in ` L-1216C47A for zone=a, market=spot`.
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
    /// The name that users and dashboards see. It is stable across releases.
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
