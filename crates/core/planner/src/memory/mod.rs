//! The state that the planner carries from one plan to the next, apart from the instance records: timers, failed
//! launches, and what it has learned about nodes. The memory is committed with each plan, so it survives a restart.
//!
//! The types here can change freely. [`format_1`] converts them to and from the stable format of the store.
//!
//! An *instance record* is Ostler's stored state of one machine. An *offering* is one kind of machine of a pool, and
//! its *launch hash* is a hash of its launch settings.

mod format_1;
pub(crate) mod former_offerings;
mod identity;
mod kube;
mod nodes;
mod polars;
mod ray;
mod retries;
mod timers;
mod unneeded;

pub use identity::Identity;
pub use kube::{ActiveChange, KubeMemory, LastMove, LearnedNode, ScanProgress, UnscheduledPods};
pub use nodes::{FailedDrains, NodeMemory, Nodes};
pub use polars::{PolarsMemory, RefusedRequest};
pub use ray::{Idle, RayMemory, Underused, UnscheduledTasks};
use retries::Retries;
pub use timers::Timers;
pub(crate) use unneeded::StablePods;
pub use unneeded::UnneededTimer;

use crate::action::Overrides;
use crate::attempts::FailedAttempts;
use crate::evidence::ownership::IdParts;
use crate::polars::worker_protection::KEEP_LIST_VALIDITY;
use crate::reason::Vocabulary;
use crate::supply::health::Shortage;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use ostler_model::{
    CloudId, ClusterMark, InstanceId, MonthlySpend, Offering, OfferingId, PoolRef, Resources, Timestamp,
};
use ostler_scaling::quote::Quote;
use serde::{Deserialize, Serialize};

/// The planner's state for one workload. A workload uses only one of the fields `ray`, `polars` and `kube`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "format_1::StoredMemory", into = "format_1::StoredMemory")]
pub struct Memory {
    /// A random number that is part of every instance id, so that ids differ from those of a store that was lost.
    pub seed: u64,
    /// The serial number of the newest instance record.
    pub serial: u64,
    /// A short hash of the cluster's identity, which ends all new instance ids as proof of ownership. `None` unless a
    /// provider is shared with other clusters.
    pub cluster_mark: Option<ClusterMark>,
    /// For each pool or offering, a description of where its provider looks for machines. Ostler refuses to start with
    /// a configuration that would not find them there.
    pub sites: BTreeMap<PoolRef, String>,
    /// Identifies the most recently observed control plane: Ray's session name, or the UID of the `kube-system`
    /// namespace.
    pub session: String,
    /// Which cluster the machines belong to.
    pub identity: Identity,
    /// What has been observed about each offering.
    pub offerings: BTreeMap<OfferingId, OfferingMemory>,
    /// The recent failed launches, from which backoffs are computed.
    pub attempts: FailedAttempts,
    /// The trial launch in progress. It tests an offering whose nodes were worse than declared.
    pub trial_instance: Option<InstanceId>,
    /// The last configuration of each offering that has machines, even if the offering has since been removed.
    pub known_offerings: BTreeMap<OfferingId, Offering>,
    /// Since when the workload has not listed the node of each instance.
    pub missing_since: Timers<InstanceId>,
    /// The cost of the current month so far. `None` without `limits.per_month`.
    pub spending: Option<MonthlySpend>,
    /// Since when each instance has had an interruption notice from its provider.
    pub interruption_notices: Timers<InstanceId>,
    /// The keys of the log messages whose conditions still apply, so that they are not logged again.
    pub reported: BTreeSet<String>,
    /// The manual overrides of operators, such as pauses and protected nodes.
    pub overrides: Overrides,
    /// The cost of the last scale-up.
    pub last_launch: Option<LastLaunch>,
    pub ray: RayMemory,
    pub polars: PolarsMemory,
    pub kube: KubeMemory,
}

/// The cost of the machines that one plan has launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastLaunch {
    /// The time of the plan.
    pub at: Timestamp,
    /// The cost, and a lower bound for any other choice of machines.
    pub quote: Quote,
}

impl LastLaunch {
    /// A summary such as `Last planned launch: 3 nodes for 0.42 per hour, at most 0.6 % above the cheapest possible`.
    pub fn text(&self, vocabulary: Vocabulary) -> String {
        alloc::format!("Last planned launch: {} for {}", vocabulary.nodes(self.quote.machines), self.quote)
    }
}

/// What has been observed about one offering.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OfferingMemory {
    /// Set when the provider has refused to grow the offering beyond its size at the time. Cleared once it has grown.
    pub shortage: Option<Shortage>,
    /// How many times the start timeout is doubled for the offering's next machines, because earlier ones were slow.
    pub timeout_doublings: u32,
    /// Set if the offering's Ray nodes have fewer resources than it declares.
    pub size_shortfall: Option<SizeShortfall>,
    /// When a machine last exceeded its start timeout. Cleared when a node comes up. Ray's availability scores use it.
    pub timed_out_at: Option<Timestamp>,
    /// Since when no demand has needed the offering's starting machines.
    pub pending_unneeded_since: Option<Timestamp>,
}

/// The observation that an offering's nodes have fewer resources than it declares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SizeShortfall {
    /// For each resource that falls short, the largest amount on any of the nodes.
    pub observed: Resources,
    /// The resources that the offering declared at the time.
    pub declared: Resources,
    /// The offering's launch hash at the time.
    pub launch_hash: String,
    /// When the newest of the nodes came up.
    pub at: Timestamp,
}

impl Memory {
    /// Records that requests of a Polars scheduler may have been missed up to `until`.
    ///
    /// If the last accepted request was more than 15 seconds old by then (`KEEP_LIST_VALIDITY`), its list of workers to
    /// delete is cleared, since the scheduler may have started using those workers again.
    pub fn record_missed_requests(&mut self, until: Timestamp) {
        if let Some(target) = &mut self.polars.target
            && until.since(target.accepted_at) > KEEP_LIST_VALIDITY
        {
            target.request.delete.clear();
        }
    }

    /// Records that the Ostler process stalled at `since`. If that was at most 15 seconds after it accepted a Polars
    /// request, the scheduler may have stopped waiting for the reply, and the request is flagged accordingly.
    pub fn record_stall(&mut self, since: Timestamp) {
        let Some(target) = &mut self.polars.target else { return };
        let just_after_accepting = target.accepted_at..=target.accepted_at + KEEP_LIST_VALIDITY;
        if just_after_accepting.contains(&since) {
            target.reply_may_be_lost = true;
        }
    }

    /// Whether an operator has declared with `ostler adopt` that the machine belongs to this cluster.
    pub fn is_adopted(&self, machine: &CloudId) -> bool {
        self.identity.adopted.contains(machine) || self.overrides.adopted.contains(machine)
    }

    /// Withdraws the permission to terminate workers that the last Polars request gave: both for the workers that it
    /// lists to delete, and for those that it does not list to keep. The requested number of workers stays.
    fn expire_scale_down_request(&mut self) {
        if let Some(target) = &mut self.polars.target {
            target.is_scale_down = false;
            target.request.delete.clear();
        }
    }

    /// Allocates the serial number and the id of a new instance record. The id is `i-SEED-SERIAL`, as in
    /// `i-c838621d-3`, followed by `-MARK` if there is a cluster mark. The seed keeps the machines of a lost store from
    /// being mistaken for those of this one.
    pub(crate) fn next_id(&mut self) -> (u64, InstanceId) {
        self.serial += 1;
        let mark = self.cluster_mark.map(|mark| alloc::format!("-{mark}")).unwrap_or_default();
        (self.serial, InstanceId::new(alloc::format!("i-{:08x}-{}{mark}", self.seed as u32, self.serial)))
    }

    /// The serial number in an instance id. `None` if the id was not issued by this store.
    pub(crate) fn serial_of(&self, id: &InstanceId) -> Option<u64> {
        IdParts::parse(id).filter(|parts| parts.seed == self.seed as u32).map(|parts| parts.serial)
    }

    /// Whether the name has the form of an id from [`next_id`](Self::next_id), of this or any other store.
    pub(crate) fn may_have_issued(name: &InstanceId) -> bool {
        IdParts::parse(name).is_some()
    }
}
