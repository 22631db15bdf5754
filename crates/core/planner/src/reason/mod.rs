//! Why: every launch, removal, refusal and wait has one of these, with a stable code.

mod codes;
mod unfit;
mod vocabulary;
mod words;

pub use codes::{REASONS, ReasonDoc};
pub use vocabulary::Vocabulary;

use crate::action::Action;
use crate::attempts::LaunchFault;
use alloc::string::String;
use ostler_lifecycle::StateName;
use ostler_model::{
    EndCause, Failure, InstanceId, LaunchCause, Millis, NodeId, OfferingId, Timestamp, Total,
};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::problem::{Closed, Keep as NodeStays};
use ostler_scaling::ray::problem::{Fault, Keep};
use serde::{Deserialize, Serialize};

/// Why something was done, refused, or left waiting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "reason")]
pub enum Reason {
    /// A new machine is wanted.
    Wanted {
        /// What for.
        cause: LaunchCause,
    },
    /// A queued launch was let through.
    LaunchTurn,
    /// A queued launch waits.
    LaunchHeld {
        /// What for.
        why: HoldReason,
    },
    /// The provider did not answer; the launch is asked again.
    LaunchUnanswered {
        /// How long it took.
        after: Millis,
        /// How often it has been asked.
        attempt: u32,
    },
    /// The provider accepted the launch and does not list the machine; the launch is asked again.
    LaunchVanished {
        /// How often it has been asked.
        attempt: u32,
    },
    /// The provider did not answer as often as it may; given up.
    LaunchGivenUp {
        /// How often it was asked.
        attempts: u32,
    },
    /// The provider refused the launch.
    LaunchRefused {
        /// What it said.
        failure: Failure,
    },
    /// Several launches have failed in the same way.
    LaunchesFail {
        /// The pool or offering, and what the failures have in common.
        suspect: String,
        fault: LaunchFault,
        failures: u32,
        /// The offerings that have failed last.
        latest: alloc::vec::Vec<OfferingId>,
        /// When the next round of attempts may begin, unless it may now.
        retry_at: Option<Timestamp>,
        /// Once it may: until when only work without another place causes an attempt.
        last_resort_until: Option<Timestamp>,
    },
    /// The machine takes far longer to start than those before it.
    StartOverdue,
    /// Machines of the pool keep being taken away, so other pools come first.
    PoolLosesMachines {
        /// When the pool is trusted again.
        until: Timestamp,
    },
    /// Machines of the pool end before their node is up, or just after; it is left alone for a while.
    PoolRests {
        /// Until then.
        until: Timestamp,
    },
    /// The provider lists the machine that was asked for.
    MachineAppeared,
    /// The provider lists a machine that an earlier attempt asked for.
    MachineAppearedLate,
    /// The provider calls the machine by another id now.
    MachineRenamed,
    /// The provider lists a machine of ours without a record; it has one now.
    MachineAdopted,
    /// Machines have our tags, and nothing proves that they are ours.
    OwnerUnknown {
        /// The ids of the first few.
        first: alloc::vec::Vec<String>,
        /// How many in all.
        count: usize,
    },
    /// There are machines of records that the store does not know yet: it is an old copy.
    StoreOutdated,
    /// The provider no longer lists the machine.
    MachineVanished,
    /// Preparing the machine begins.
    InstallBegins,
    /// The machine could not be prepared.
    InstallRefused {
        /// What went wrong.
        failure: Failure,
    },
    /// Preparing the machine took too long.
    InstallOverdue { after: Millis },
    /// The node joined the workload.
    NodeJoined,
    /// Another node runs on the machine of this one.
    NodeReplaced,
    /// The node did not join in time.
    NodeNeverJoined {
        /// How long it had.
        after: Millis,
    },
    /// No node has joined for the machine, but a live one may run on it.
    NodeUnmatched {
        /// That node.
        node: NodeId,
    },
    /// The machine is left alone because the observed cluster may not be its own.
    OfOtherCluster,
    /// The machine has joined a cluster, and the observed one does not have its node.
    JoinedElsewhere {
        /// What its provider calls the node.
        node: String,
    },
    /// The machine has no node, and nothing ties it to the observed cluster.
    ClusterUnconfirmed,
    /// The provider would refuse to terminate machines of a pool, so their nodes are not drained.
    CannotRemove {
        /// What the provider says.
        why: String,
    },
    /// A machine whose node was lost with the head is set up for the new one.
    SetUpAgain,
    /// The provider did not terminate the machine, and its node is in use again.
    TerminationTakenBack,
    /// The workload drains the node.
    NodeDraining,
    /// All that was on the node has left.
    NodeDrained,
    /// The workload took the drain back.
    NodeBack,
    /// The node is wanted again: its drain is to be taken back.
    DrainTakenBack,
    /// The drain is no longer allowed.
    DrainStopped { why: NodeStays },
    /// The node carries the mark of a drain that no record wants.
    DrainLeftOver,
    /// The workload says that the node is dead.
    NodeDead,
    /// The workload no longer lists the node.
    NodeLost {
        /// For how long it has not.
        after: Millis,
    },
    /// The provider will take the machine away.
    EndAnnounced {
        /// When, if it says so.
        at: Option<Timestamp>,
        why: String,
    },
    /// A machine is removed.
    Removed { cause: EndCause },
    /// The workload refused to let the node go.
    DrainRejected {
        /// What it said.
        message: String,
    },
    /// The workload could not be asked to let the node go.
    DrainFailed {
        /// What went wrong.
        failure: Failure,
    },
    /// The workload did nothing about the drain.
    DrainOverdue {
        /// For how long.
        after: Millis,
    },
    /// The node is gone, so its machine goes.
    MachineLeftOver,
    /// Another record owns the machine of this one.
    MachineOwnedByOther,
    /// The provider did not end the machine; it is asked again.
    TerminationRefused {
        /// What it said.
        failure: Failure,
    },
    /// The provider has not ended the machine in time; it is asked again.
    TerminationOverdue {
        /// How long it had.
        after: Millis,
    },
    /// A record has not moved on for long.
    Stuck {
        /// Where it is.
        state: StateName,
    },
    /// A record was left aside, or used with a correction.
    BadRecord {
        /// Which, and what is wrong.
        fault: Fault,
    },
    /// A record of an observation could not be understood.
    Unreadable {
        /// What it was.
        record: String,
    },
    /// A node has a status that we do not know.
    UnknownNodeStatus {
        /// Which node.
        node: String,
        /// The number of the status.
        status: i32,
    },
    /// Demand that no pool can take.
    Infeasible {
        /// Pool by pool.
        why: alloc::vec::Vec<(OfferingId, Unfit)>,
    },
    /// A pool cannot give all of its headroom.
    HeadroomShort {
        /// How many places are missing.
        missing: u64,
        /// For the pool, or for each of its offerings.
        why: alloc::vec::Vec<(OfferingId, Unfit)>,
    },
    /// A pod waits for something else than room, or for somebody else.
    PodIgnored {
        /// What it says.
        why: String,
    },
    /// A machine stays.
    Kept { why: Keep },
    /// A node of a Kubernetes cluster stays.
    NodeKept { why: NodeStays },
    /// A node of a Kubernetes cluster should get no more pods.
    NodeClosed {
        /// What makes it a node that should go.
        why: Closed,
    },
    /// The scheduler does not place a pod where it should fit.
    NotTaken {
        /// The pool, or the node if it is of none.
        by: String,
        node: NodeId,
    },
    /// Ray does not start a pending task on free nodes where it fits.
    TasksNotTaken {
        /// One node, or two if the tasks are to blame.
        nodes: alloc::vec::Vec<NodeId>,
    },
    /// Nodes of a pool have less than it declares.
    NodesSmaller {
        /// Resource by resource.
        what: String,
    },
    /// A pool declares no resources, and none of its nodes has been seen.
    SizeUnknown,
    /// Ray reports as many shapes of demand as it may: there are probably more.
    DemandCut,
    /// Another autoscaler runs that cannot launch nodes.
    OtherAutoscaler { name: String },
    /// Nodes of a pool are not as it declares.
    NodesDiffer {
        /// Taints that are not declared.
        taints: alloc::vec::Vec<String>,
        /// Labels that are missing.
        labels: alloc::vec::Vec<String>,
    },
    /// One machine is launched to see whether the nodes of a pool are still worse than it declares.
    PoolTried,
    /// The node of a running machine is not ready.
    NodeUnready,
    /// Node objects have outlived their machines.
    NodesLeftOver {
        count: u32,
        /// The first few.
        nodes: alloc::vec::Vec<String>,
    },
    /// Several drains of a node have failed in a row.
    DrainsKeepFailing {
        times: u32,
        /// When the next one may begin.
        until: Timestamp,
        /// The last one failed long before its timeout.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        ended_early: bool,
    },
    /// So many nodes are not ready at once that none of them is removed or replaced for it.
    TooManyUnready {
        unready: u32,
        /// Of so many.
        nodes: u32,
    },
    /// The Node object of a running machine was deleted.
    NodeDeleted,
    /// A node should go, and a pod keeps it.
    Overdue { cause: EndCause, pod: String, by: ostler_model::kube::EvictionBlocker },
    /// A Ray node should go, and its actors or bundles keep it.
    OverdueStateful { cause: EndCause },
    /// A node offers fewer of a device than it once did.
    DeviceLost { device: String, has: String, had: String },
    /// A node has one of the conditions that count as broken.
    NodeCondition { condition: String },
    /// So many nodes are broken at once that none of them is replaced.
    TooManyBroken {
        broken: u32,
        /// Of so many.
        nodes: u32,
    },
    /// A schedule raises the minimum of a pool.
    Scheduled {
        /// Which of its entries.
        name: String,
        /// To how many.
        min: u32,
    },
    /// Another machine of a pool would exceed one of the workload's `limits`.
    LimitReached { limit: Total },
    /// Its provider wants a node renewed.
    RenewalDue { why: String },
    /// A node goes before its replacement is launched.
    DrainedFirst {
        /// Why it is replaced.
        cause: EndCause,
    },
    /// The cluster will be stopped unless work arrives.
    IdleWarning {
        /// Since when it is idle.
        since: Timestamp,
        /// When it is stopped.
        at: Timestamp,
    },
    /// The cluster is to be stopped now.
    IdleStop {
        /// Since when it is idle.
        since: Timestamp,
    },
    /// An operator did something by hand.
    Acted { action: Action },
    /// An operator protects the node.
    Protected,
    /// An operator has stopped all voluntary removals.
    DisruptionPaused,
    /// A pool has machines and has left the configuration.
    PoolGone,
    /// What would be done, were it not that nothing may be.
    Would { what: String },
    /// Nothing is decided for the workload.
    WorkloadHeld {
        /// Why not.
        why: HoldReason,
    },
    /// Nothing is decided for a provider's pools.
    ProviderHeld {
        /// Which provider.
        provider: String,
        /// What is wrong with it.
        failure: Failure,
    },
    /// The workload's control plane was replaced.
    SessionChanged {
        /// The new one.
        session: String,
    },
    /// A number of workers was asked for.
    TargetAccepted {
        /// Counts the requests that were accepted.
        seq: u64,
        /// Workers in all.
        amount: u32,
        /// Workers that must stay.
        keep: u32,
        /// Workers that go first.
        delete: u32,
    },
    /// A request was outside of the bounds.
    TargetClamped {
        /// What was asked for.
        amount: u32,
        /// What is aimed for.
        to: u32,
        /// The fewest.
        min: u32,
        /// The most.
        max: u32,
    },
    /// More workers must stay than were asked for.
    KeepWins {
        /// What was asked for, within the bounds.
        amount: u32,
        /// Workers that must stay.
        keep: u32,
    },
    /// Names that no worker has, or none any longer.
    NamesUnknown {
        /// The first few.
        first: alloc::vec::Vec<String>,
        /// How many in all.
        count: u32,
    },
    /// A request was refused: the provider decides itself which machine ends, and some must stay.
    TargetRefused {
        /// What was asked for.
        amount: u32,
        /// The pool that would have to shrink.
        pool: OfferingId,
    },
    /// A request was refused: one of the workers to keep has a name that Ostler never gave.
    TargetNameUnknown {
        /// What was asked for.
        amount: u32,
        name: InstanceId,
    },
    /// Workers are wanted that no pool can give just now.
    TargetShort { missing: u32 },
    /// Workers are too many and may not go.
    TargetHeld { surplus: u32 },
    /// A worker does not answer, and must stay.
    KeptUnready {
        /// For how long it has not.
        after: Millis,
    },
    /// An event did not fit its record; a fault in Ostler that cost this record only.
    Illegal {
        /// What was tried.
        message: String,
    },
}

/// What something waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "hold")]
pub enum HoldReason {
    /// As many launches are under way as may be.
    ConcurrentLaunches {
        /// The bound.
        limit: u32,
    },
    /// The pool grows at its speed.
    UpscalingSpeed {
        /// Launches of the pool that may be under way.
        allowed: u64,
    },
    /// Machines on their way out still take the room.
    RoomTaken,
    /// The machine would exceed one of the workload's `limits`.
    AtLimit { limit: Total },
    /// The provider refused a moment ago.
    BackingOff {
        /// Until then.
        until: Timestamp,
    },
    /// The provider refused before, and a single launch shows first whether that is over.
    Probing,
    /// The provider could not be listed.
    ProviderUnseen,
    /// The workload could not be observed.
    Unobserved {
        /// What is wrong, `None` before the first look.
        failure: Option<Failure>,
    },
    /// The workload has no head that is up.
    NoHead,
    /// The workload has another session than the machines on record, and is not known to have restarted.
    OtherCluster {
        session: String,
        /// The session of the machines.
        former: String,
        /// `HOST:PORT` of the raylet of their head, which the workload is to check. Ray only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        former_head: Option<String>,
    },
    /// Machines have joined a cluster, and the workload has none of their nodes.
    NodesElsewhere {
        /// One of those nodes.
        node: String,
    },
    /// The store is a copy, and serves a Polars scheduler at another place than the original.
    StoreCopied,
    /// An operator paused scaling.
    Paused,
    /// Another autoscaler launches nodes for the workload.
    OtherAutoscaler { name: String },
    /// It only says what it would do.
    Shadow,
}

/// Names that a note lists; the rest are counted.
const NAMES_SHOWN: usize = 5;
/// Bytes of a name that a note shows: names come from outside.
const NAME_SHOWN: usize = 64;

impl Reason {
    /// The reason for leaving these machines alone.
    pub fn owner_unknown(machines: &[crate::UnownedMachine]) -> Self {
        let first = machines.iter().take(NAMES_SHOWN).map(|machine| machine.cloud.as_str().into()).collect();
        Self::OwnerUnknown { first, count: machines.len() }
    }

    pub(crate) fn names_unknown(names: &[InstanceId]) -> Self {
        let short = |name: &InstanceId| {
            let text = name.as_str();
            String::from(&text[..text.floor_char_boundary(NAME_SHOWN)])
        };
        Self::NamesUnknown {
            first: names.iter().take(NAMES_SHOWN).map(short).collect(),
            count: u32::try_from(names.len()).unwrap_or(u32::MAX),
        }
    }
}

impl Reason {
    /// Does the node only wait for its turn to be removed or replaced?
    pub const fn foretells_removal(&self) -> bool {
        use ostler_scaling::kubernetes::problem::Keep::{
            AwaitsTurn, DrainBudget, Due, NotLongEnough, ReplacementComing,
        };
        matches!(
            self,
            Self::NodeKept {
                why: AwaitsTurn { .. } | DrainBudget | Due { .. } | NotLongEnough | ReplacementComing
            }
        )
    }
}
