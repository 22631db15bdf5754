//! What the planner remembers between plans. It is committed with each plan, so a restart changes nothing.

mod identity;
mod retries;
mod timers;

pub use identity::Identity;
use retries::Retries;
pub use timers::Timers;

use crate::action::Overrides;
use crate::evidence::partition::Partition;
use crate::headroom::Growth;
use crate::ownership::IdParts;
use crate::reason::Vocabulary;
use crate::supply::health::{Losses, Refusal, Shortage};
use crate::worker_stays::FRESH;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Disruption, PodSpec, Taint};
use ostler_model::{
    CloudId, ClusterMark, InstanceId, Labels, Millis, NodeId, Offering, OfferingId, PoolName, PoolRef, Price,
    Resources, Shape, Spending, Target, Timestamp,
};
use ostler_packing::pods::problem::{Seats, Turn};
use ostler_packing::quote::Quote;
use serde::{Deserialize, Serialize};

/// The planner's memory of one workload.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Memory {
    /// A random number in all ids, so that they differ from those of a store that was lost.
    pub seed: u64,
    /// The serial number of the newest record.
    pub serial: u64,
    /// Ends all new ids, if machines need proof of ownership.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<ClusterMark>,
    /// Where the machines of each offering are. Ostler refuses to start with a configuration that would not find them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sites: BTreeMap<PoolRef, String>,
    /// The session of the workload's control plane that was observed last.
    pub session: String,
    /// Which cluster the machines belong to.
    #[serde(default, skip_serializing_if = "Identity::is_empty")]
    pub identity: Identity,
    /// The recent failures of each offering.
    #[serde(rename = "pools")]
    pub offerings: BTreeMap<OfferingId, OfferingMemory>,
    /// Offerings that were tried because their nodes were worse than declared, by their names in the configuration.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub trials: BTreeMap<PoolName, Trials>,
    /// The machine that is starting for such a trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_trial: Option<InstanceId>,
    /// The last configuration of offerings that have machines, also after they have left the configuration.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "known_pools")]
    pub known_offerings: BTreeMap<OfferingId, Offering>,
    /// The sizes of Ray node types that declare no resources.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub measured: BTreeMap<OfferingId, crate::sizes::Measured>,
    /// Nodes that pending demand needed at the last observation.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub needed: BTreeSet<NodeId>,
    /// When idle nodes were last needed.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub needed_until: Timers<NodeId>,
    /// Since when during its boot a machine has had no use. Ray only.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub unneeded_since: Timers<InstanceId>,
    /// Free nodes on which pending tasks should run and do not. Ray only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub passed_over: BTreeMap<NodeId, PassedOver>,
    /// How often such tasks have been tried again.
    #[serde(default, skip_serializing_if = "Retries::is_empty")]
    pub task_retries: Retries,
    /// Since when pending tasks have seemed to fit on the partly used accelerators of a node. Ray only.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub fragmented_since: Timers<NodeId>,
    /// How demand has grown recently. Ray only.
    #[serde(default, skip_serializing_if = "Growth::is_empty")]
    pub growth: Growth<Shape>,
    /// Since when the workload no longer lists the node of a record.
    pub missing_since: Timers<InstanceId>,
    /// What the month has cost. Only with `limits.per_month`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spending: Option<Spending>,
    /// The whole cluster is idle. Only with `idle_stop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle: Option<Idle>,
    /// Since when the provider has announced the end of a record's machine.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub announced: Timers<InstanceId>,
    /// What has been reported and still applies, so that it is not repeated.
    pub reported: BTreeSet<String>,
    /// What operators asked for by hand.
    #[serde(default, skip_serializing_if = "Overrides::is_empty")]
    pub overrides: Overrides,
    /// The last accepted request for a number of workers. Polars only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,
    /// Without a request: the workers that there were, which the scheduler counts on. Polars only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found: Option<u32>,
    /// A later request that was refused. Polars only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<RefusedRequest>,
    /// The cost of the last launch for demand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_launch: Option<LastLaunch>,
    /// Kubernetes only.
    #[serde(default, skip_serializing_if = "KubeMemory::is_empty")]
    pub kube: KubeMemory,
}

/// The recent trials of an offering.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trials {
    /// When the last one ended.
    pub at: Timestamp,
    pub in_a_row: u32,
}

/// The drains of a node that have failed in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedDrains {
    /// When the last one failed.
    pub at: Timestamp,
    pub in_a_row: u32,
    /// How long the last one took.
    pub lasted: Millis,
    /// `drain.timeout` at that time.
    pub timeout: Millis,
    /// Pods that have to move were still on the node.
    pub had_pods: bool,
}

/// What the machines of one plan cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastLaunch {
    /// When it was planned.
    pub at: Timestamp,
    /// The cost, and its lower bound.
    pub quote: Quote,
}

impl LastLaunch {
    /// `Last planned launch: 3 nodes for 0.42 per hour, at most 0.6 % above the cheapest possible`
    pub fn text(&self, words: Vocabulary) -> String {
        alloc::format!("Last planned launch: {} for {}", words.nodes(self.quote.machines), self.quote)
    }
}

/// What the planner remembers about the nodes of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KubeMemory {
    /// Nodes that are unneeded, and have been so for as long as from then until now.
    pub unneeded_since: Timers<NodeId>,
    /// Those of them that are used more than the threshold. No decision rests on this, but plans show it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub used: BTreeSet<NodeId>,
    /// Nodes that were unneeded and are needed again. That time counts for nothing from then on.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub waste_fades_at: Timers<NodeId>,
    /// How long the nodes of both kinds last had to wait, if that is longer than `unneeded`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub long_waits: BTreeMap<NodeId, Millis>,
    /// Since when nodes have been observed not to be ready.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub unready_since: Timers<NodeId>,
    /// Set while too many nodes are not ready or missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<Partition>,
    /// When that ended, until `unready` has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healed_at: Option<Timestamp>,
    /// Since when nodes have been observed to be broken.
    #[serde(default, skip_serializing_if = "Timers::is_empty")]
    pub broken_since: Timers<NodeId>,
    /// The most devices that each node has offered.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub devices: BTreeMap<NodeId, Resources>,
    /// When a node could not be drained.
    pub drain_failed: Timers<NodeId>,
    /// How often that has happened. This is kept for longer than `delay_after_failure`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_drains: BTreeMap<NodeId, FailedDrains>,
    /// Recent drains that budgets still count, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disruptions: Vec<Disruption>,
    /// What nodes of each offering are really like.
    pub learned: BTreeMap<OfferingId, Learned>,
    /// Pods that the scheduler does not place where they should fit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_taken: Vec<NotTaken>,
    /// Replacements in progress.
    pub replacing: Vec<Replacing>,
    /// The last consolidation that began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consolidation: Option<Consolidation>,
    /// The last ones in the other parts of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_consolidations: Vec<Consolidation>,
    /// The node that each pod of a draining node is expected to go to, by the pod's unique id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moves: BTreeMap<Arc<str>, Arc<str>>,
    /// The pending pods that each new machine is for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seats: BTreeMap<InstanceId, Seats>,
    /// How demand has grown recently.
    #[serde(default, skip_serializing_if = "Growth::is_empty")]
    pub growth: Growth<PodSpec>,
    /// Where the next plan begins if there are too many nodes to examine at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<TakenTurn>,
}

/// Consolidations that began while the load and the offerings were the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consolidation {
    /// The offerings that had no pods in common with these consolidations. Nothing below counts them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unrelated: BTreeSet<PoolName>,
    /// When the first one began.
    pub since: Timestamp,
    /// The lowest hourly price of the nodes from which one began.
    pub bill: Price,
    /// How many pods with a required pod affinity were pending then. Fewer of them outweigh a higher price.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub followers: u64,
    /// A hash for each kind of pods that was moved from that price or a higher one.
    #[serde(default)]
    pub moved: BTreeSet<u64>,
    /// The CPU and the memory that the pods request, in thousandths.
    #[serde(default)]
    pub load: [u64; 2],
    /// A hash of that load. No decision rests on this, but plans show it.
    pub pods: u64,
    /// A hash of the prices, limits and health of its offerings.
    #[serde(rename = "pools")]
    pub offerings: u64,
}

/// A time in which nothing ran or waited in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idle {
    /// When this was first observed.
    pub since: Timestamp,
    /// When its stop was announced.
    pub warned_at: Option<Timestamp>,
}

/// Tasks that a free node did not take.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassedOver {
    /// What each of them needs.
    pub shape: Shape,
    /// The fewest that were pending since then.
    pub count: u64,
    pub since: Timestamp,
}

/// Where a plan began and ended. Planning the same moment again must give the same plan, so it begins there again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenTurn {
    pub at: Timestamp,
    /// Where it began.
    pub from: Turn,
    /// Where a later one begins.
    pub next: Turn,
}

/// What nodes of an offering are really like.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Learned {
    /// Their usual allocatable, without what DaemonSet and static pods take beyond their template.
    pub allocatable: Resources,
    /// Labels that all of them have, beside their own names.
    pub labels: Labels,
    /// Taints that all of them have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub taints: Vec<Taint>,
    /// Labels that are declared and that none of them has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lacks: BTreeSet<Arc<str>>,
    /// The launch hash of their offering at that time.
    #[serde(default)]
    pub launch_hash: String,
    /// The resources that their offering declared at that time.
    #[serde(default)]
    pub declared: Resources,
    /// Since when the offering has had no machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vacant_since: Option<Timestamp>,
}

/// Pods that the scheduler did not place on a node of an offering although they should fit. Until this is forgotten, no node
/// of the offering is launched for them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotTaken {
    /// What the pods ask for.
    pub spec: PodSpec,
    /// The offering, or the node if it is of none.
    pub by: Arc<str>,
    pub node: NodeId,
    /// When this was noticed.
    pub at: Timestamp,
    /// How the offering was configured.
    #[serde(rename = "pool")]
    pub offering: Option<Offering>,
    /// Such pods that ran there all the same.
    pub running: u32,
}

/// Machines that replace others, which go once these are up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacing {
    /// Nodes that go.
    pub old: BTreeSet<NodeId>,
    /// Records of those that come.
    pub new: BTreeSet<InstanceId>,
    /// When it was decided, or the last of its nodes went.
    pub since: Timestamp,
}

impl KubeMemory {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A request that was refused because workers to keep might have been removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedRequest {
    pub at: Timestamp,
    /// How many workers were asked for.
    pub amount: u32,
    /// How many were protected.
    pub kept: usize,
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    /// A worker to keep that Ostler does not know. `None`: the provider cannot choose which worker it terminates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown: Option<InstanceId>,
}

impl RefusedRequest {
    /// Are they equal except for the time?
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        Self { at: self.at, ..other.clone() } == *self
    }
}

/// What happened to one offering.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct OfferingMemory {
    /// The provider's last refusal to launch, until a machine came.
    pub refusal: Option<Refusal>,
    /// The provider refused to launch more machines than there were. Until there are more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortage: Option<Shortage>,
    /// Its machines were taken away soon after their launch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub losses: Option<Losses>,
    /// When this spot market last took a machine back, while that is recent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaimed_at: Option<Timestamp>,
    /// How often in a row its machines took too long to start. Each time the limit is doubled.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub late: u32,
    /// Its nodes have less than it declares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smaller: Option<Smaller>,
    /// When a machine last took too long to start, until a node comes up.
    pub timed_out_at: Option<Timestamp>,
    /// Since when nothing has needed the instances on their way.
    pub pending_unneeded_since: Option<Timestamp>,
}

/// Nodes of an offering are smaller than it declares.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Smaller {
    /// The largest amounts that any of them had.
    pub has: Resources,
    /// What was declared.
    pub declared: Resources,
    /// How they were made.
    pub launch_hash: String,
    /// When the last of them was seen.
    pub at: Timestamp,
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

impl Memory {
    /// Requests may have been missed until then. The scheduler may have put workers back to use that it gave up earlier.
    pub fn missed_requests(&mut self, until: Timestamp) {
        if let Some(target) = self.target.as_mut().filter(|target| until.since(target.accepted_at) > FRESH) {
            target.request.delete.clear();
        }
    }

    /// Ostler has not run for a while since then, so an answer that was on its way came too late.
    pub fn stalled(&mut self, since: Timestamp) {
        if let Some(target) = &mut self.target {
            target.is_in_doubt |= (target.accepted_at..=target.accepted_at + FRESH).contains(&since);
        }
    }

    /// Has an operator adopted this machine?
    pub fn is_adopted(&self, machine: &CloudId) -> bool {
        self.identity.adopted.contains(machine) || self.overrides.adopted.contains(machine)
    }

    /// No worker is terminated for the last request any more.
    fn expire_request(&mut self) {
        if let Some(target) = &mut self.target {
            target.fewer = false;
            target.request.delete.clear();
        }
    }

    /// The serial number and id of the next record. Ids contain the seed, so that machines of a lost store are not
    /// mistaken for those of this one.
    pub(crate) fn next_id(&mut self) -> (u64, InstanceId) {
        self.serial += 1;
        let mark = self.mark.map(|mark| alloc::format!("-{mark}")).unwrap_or_default();
        (self.serial, InstanceId::new(alloc::format!("i-{:08x}-{}{mark}", self.seed as u32, self.serial)))
    }

    /// The serial number in the id of a record of this store.
    pub(crate) fn serial_of(&self, id: &InstanceId) -> Option<u64> {
        IdParts::of(id).filter(|parts| parts.seed == self.seed as u32).map(|parts| parts.serial)
    }

    /// Does this name look like an id from [`next_id`](Self::next_id), of this or another store?
    pub(crate) fn may_have_issued(name: &InstanceId) -> bool {
        IdParts::of(name).is_some()
    }
}
