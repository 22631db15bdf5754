//! The reasons that the planner gives for every launch, removal, refusal and wait. They appear in logs, in
//! `ostler status` and in `ostler explain`. [`codes`] gives each reason a stable code, and [`messages`] its text.
//!
//! An *instance record* is Ostler's stored state of one machine, and an *offering* is one kind of machine of a pool.
//! The *workload* is the Ray, Kubernetes or Polars cluster, and the *store* is the database of Ostler's state.

mod codes;
mod messages;
mod unfit;
mod vocabulary;

pub use codes::{REASONS, ReasonDoc};
pub use vocabulary::Vocabulary;

use crate::action::Action;
use crate::attempts::LaunchFault;
use alloc::string::String;
use ostler_lifecycle::StateName;
use ostler_model::{
    Failure, InstanceId, LaunchCause, LimitKind, Millis, NodeId, OfferingId, RemovalCause, Timestamp,
};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::types::{CloseReason, KeepReason as KubeKeepReason};
use ostler_scaling::ray::types::{Fault, KeepReason};
use serde::{Deserialize, Serialize};

/// Why the planner has acted, has refused to act, or is waiting. The names of the variants and fields are serialized.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "reason")]
pub enum Reason {
    /// A new machine is queued for launch.
    Wanted {
        /// The kind of demand, or the setting, that needs the machine.
        cause: LaunchCause,
    },
    /// A queued launch is sent to the provider.
    LaunchTurn,
    /// A queued launch has to wait.
    LaunchHeld { why: HoldReason },
    /// The provider has not responded to a launch in time, so the launch is retried.
    LaunchUnanswered {
        /// How long Ostler waited for the response.
        after: Millis,
        /// How many times the launch has been requested.
        attempt: u32,
    },
    /// The provider accepted a launch but does not list the machine, so the launch is retried.
    LaunchVanished {
        /// How many times the launch has been requested.
        attempt: u32,
    },
    /// A launch is abandoned, because none of its attempts has produced a machine.
    LaunchGivenUp { attempts: u32 },
    /// The provider has rejected a launch.
    LaunchRefused { failure: Failure },
    /// Several launches have failed in the same way.
    LaunchesFail {
        /// The pool or offering, and what the failures have in common.
        suspect: String,
        fault: LaunchFault,
        failures: u32,
        /// The offerings that have failed most recently.
        latest: alloc::vec::Vec<OfferingId>,
        /// When the next round of attempts may begin. `None` if it may begin now.
        retry_at: Option<Timestamp>,
        /// After the backoff: until when only demand that fits nowhere else causes an attempt.
        last_resort_until: Option<Timestamp>,
    },
    /// A machine is taking far longer to start than earlier ones did.
    StartOverdue,
    /// The provider keeps interrupting the pool's machines, so other pools are preferred.
    PoolLosesMachines {
        /// When the pool is used normally again.
        until: Timestamp,
    },
    /// The pool is backing off, because its machines terminate before or just after their nodes come up.
    PoolRests { until: Timestamp },
    /// The provider now lists the requested machine.
    MachineAppeared,
    /// The provider lists a machine that an earlier launch attempt requested.
    MachineAppearedLate,
    /// The provider lists the machine under a new id.
    MachineRenamed,
    /// The provider lists a machine that belongs to this cluster but had no instance record, so a record was created.
    MachineAdopted,
    /// Some machines have this cluster's tags, but there is no proof that it owns them.
    OwnerUnknown {
        /// The ids of the first few machines.
        first: alloc::vec::Vec<String>,
        /// The total number of machines.
        count: usize,
    },
    /// The store is an old copy: some machines were launched after its newest instance record.
    StoreOutdated,
    /// The provider no longer lists the machine.
    MachineVanished,
    /// The setup of the machine begins.
    InstallBegins,
    /// The setup of the machine has failed.
    InstallRefused { failure: Failure },
    /// The setup of the machine has timed out.
    InstallOverdue { after: Millis },
    /// The machine's node has joined the cluster.
    NodeJoined,
    /// A different node is now running on the instance's machine.
    NodeReplaced,
    /// The machine's node has not joined the cluster in time.
    NodeNeverJoined { after: Millis },
    /// The machine has no known node, but an unmatched live node may be running on it.
    NodeUnmatched {
        /// The unmatched node.
        node: NodeId,
    },
    /// The machine is left alone, because it may belong to a different cluster than the observed one.
    OfOtherCluster,
    /// The machine has joined a cluster, but the observed cluster does not have its node.
    JoinedElsewhere {
        /// The node's name according to the provider.
        node: String,
    },
    /// The machine has no node, and there is no evidence that it belongs to the observed cluster.
    ClusterUnconfirmed,
    /// The provider would refuse to terminate machines of a pool, so their nodes are not drained.
    CannotRemove {
        /// The provider's explanation.
        why: String,
    },
    /// The Ray head was restarted, so a machine that lost its node is set up again for the new head.
    SetUpAgain,
    /// The provider did not terminate the machine, and its node is in use again.
    TerminationTakenBack,
    /// The workload is draining the node.
    NodeDraining,
    /// The drain is complete: no work is left on the node.
    NodeDrained,
    /// The drain was cancelled, and the node is back in service.
    NodeBack,
    /// Ostler asks for the drain to be cancelled, usually because the node is needed again.
    DrainTakenBack,
    /// A drain in progress is no longer allowed, and is cancelled.
    DrainStopped { why: KubeKeepReason },
    /// The node is marked as draining, but its instance record has not requested a drain.
    DrainLeftOver,
    /// The workload reports the node as dead.
    NodeDead,
    /// The workload no longer lists the node.
    NodeLost {
        /// For how long the node has been missing.
        after: Millis,
    },
    /// The provider has announced that it will terminate the machine, for example in a spot interruption notice.
    EndAnnounced {
        /// The announced time. `None` if the provider gives none.
        at: Option<Timestamp>,
        why: String,
    },
    /// The machine is being removed.
    Removed { cause: RemovalCause },
    /// The workload has rejected the drain request.
    DrainRejected { message: String },
    /// The drain request could not be delivered to the workload.
    DrainFailed { failure: Failure },
    /// The workload has not started the drain in time.
    DrainOverdue { after: Millis },
    /// The node is gone, so its machine is terminated.
    MachineLeftOver,
    /// The instance's machine now belongs to another instance record.
    MachineOwnedByOther,
    /// The provider has failed to terminate the machine, so the termination is retried.
    TerminationRefused { failure: Failure },
    /// The provider has not terminated the machine in time, so the termination is retried.
    TerminationOverdue { after: Millis },
    /// An instance record has been in the same state for unusually long.
    Stuck { state: StateName },
    /// An inconsistent entry in the scaling policy's input was skipped or corrected.
    BadRecord { fault: Fault },
    /// An entry in an observation could not be parsed, and was skipped.
    Unreadable {
        /// A description of the entry.
        record: String,
    },
    /// The workload reports a node status that Ostler does not know.
    UnknownNodeStatus {
        node: String,
        /// The numeric value of the status.
        status: i32,
    },
    /// No pool can provide a node for some demand.
    Infeasible {
        /// The reason for each offering.
        why: alloc::vec::Vec<(OfferingId, Unfit)>,
    },
    /// A pool cannot provide all of its configured headroom.
    HeadroomShort {
        /// How many headroom slots are missing.
        missing: u64,
        /// The reason for the pool, or for each of its offerings.
        why: alloc::vec::Vec<(OfferingId, Unfit)>,
    },
    /// A pending pod triggers no scale-up, because it waits for something other than capacity, or for another
    /// controller.
    PodIgnored { why: String },
    /// A machine of a Ray or Polars cluster is not removed.
    Kept { why: KeepReason },
    /// A Kubernetes node is not removed.
    NodeKept { why: KubeKeepReason },
    /// A Kubernetes node is tainted so that new pods avoid it.
    NodeClosed { why: CloseReason },
    /// A Ray node takes no new work, so that it becomes idle and can be removed.
    RayNodeClosed { cause: RemovalCause },
    /// kube-scheduler has not placed a pod on a node on which it should fit.
    NotTaken {
        /// The node's offering, or the node itself if it is unmanaged.
        by: String,
        node: NodeId,
    },
    /// Ray has not started a pending task on idle nodes on which it fits.
    TasksNotTaken {
        /// One node if that node seems to hang. Two nodes, the first and the last that were tried, if the tasks are the
        /// likely cause.
        nodes: alloc::vec::Vec<NodeId>,
    },
    /// The nodes of a pool have fewer resources than the pool declares.
    NodesSmaller {
        /// The observed and the declared amount of each affected resource, as text.
        what: String,
    },
    /// A pool declares no resources, and none of its nodes has been observed yet.
    SizeUnknown,
    /// Ray reports its maximum number of demand shapes, so further demand is probably hidden.
    DemandCut,
    /// Another autoscaler is running, but cannot launch nodes.
    OtherAutoscaler { name: String },
    /// The taints or labels of a pool's nodes differ from what the pool declares.
    NodesDiffer {
        /// The taints that the nodes have but the pool does not declare.
        taints: alloc::vec::Vec<String>,
        /// The declared labels that the nodes do not have.
        labels: alloc::vec::Vec<String>,
    },
    /// A trial machine is launched, to check whether a pool's nodes are still worse than it declares.
    PoolTried,
    /// The node of a running machine is not ready.
    NodeUnready,
    /// Node objects still exist although their machines were terminated.
    NodesLeftOver {
        count: u32,
        /// The names of the first few nodes.
        nodes: alloc::vec::Vec<String>,
    },
    /// Several drains of a node have failed in a row.
    DrainsKeepFailing {
        times: u32,
        /// When the next drain may begin.
        until: Timestamp,
        /// Whether the last drain failed long before its timeout.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        ended_early: bool,
    },
    /// So many nodes are unready at once that none is removed or replaced for being unready.
    TooManyUnready {
        unready: u32,
        /// The total number of nodes.
        nodes: u32,
    },
    /// The Node object of a running machine was deleted.
    NodeDeleted,
    /// A Kubernetes node is due for removal, but one of its pods cannot be evicted.
    Overdue { cause: RemovalCause, pod: String, by: ostler_model::kube::EvictionBlocker },
    /// A Ray node is due for removal, but has actors or placement group bundles.
    OverdueStateful { cause: RemovalCause },
    /// A Ray node is due for replacement, but stays open because the limits leave no room for another node.
    OverdueWithoutRoom { cause: RemovalCause },
    /// A Ray node is due for removal and is closed, but Ray keeps starting queued tasks on it.
    OverdueWithQueue { cause: RemovalCause },
    /// A node has fewer of a device, such as GPUs, than it had before.
    DeviceLost { device: String, has: String, had: String },
    /// A node has one of the conditions that count as broken.
    NodeCondition { condition: String },
    /// So many nodes are broken at once that none of them is replaced.
    TooManyBroken {
        broken: u32,
        /// The total number of nodes in the pool or the cluster.
        nodes: u32,
    },
    /// A schedule raises the minimum of a pool.
    Scheduled {
        /// The name of the schedule's entry.
        name: String,
        /// The raised minimum.
        min: u32,
    },
    /// Another machine of a pool would exceed one of the workload's `limits`.
    LimitReached { limit: LimitKind },
    /// The provider reports that a node is outdated and should be replaced.
    RenewalDue { why: String },
    /// A node is drained before its replacement is launched.
    DrainedFirst {
        /// Why the node is replaced.
        cause: RemovalCause,
    },
    /// The cluster is idle, and will be stopped unless work arrives.
    IdleWarning {
        /// Since when the cluster has been idle.
        since: Timestamp,
        /// When the cluster will be stopped.
        at: Timestamp,
    },
    /// The cluster is stopped now, because it has been idle for too long.
    IdleStop {
        /// Since when the cluster has been idle.
        since: Timestamp,
    },
    /// An operator has taken a manual action, such as a pause or a drain.
    Acted { action: Action },
    /// An operator has protected the node from removal.
    Protected,
    /// An operator has paused all voluntary removals.
    DisruptionPaused,
    /// A pool still has machines, but is no longer configured.
    PoolGone,
    /// An action that Ostler would take if it were not in shadow mode.
    Would { what: String },
    /// Scaling is on hold for the whole workload.
    WorkloadHeld { why: HoldReason },
    /// Scaling is on hold for a provider's pools, because its machines cannot be listed.
    ProviderHeld { provider: String, failure: Failure },
    /// The workload's control plane was replaced, as by a restart of the Ray head.
    SessionChanged {
        /// The new session: Ray's session name, or the UID of the `kube-system` namespace.
        session: String,
    },
    /// A Polars scheduler's request for a number of workers was accepted.
    TargetAccepted {
        /// The sequence number among the accepted requests.
        seq: u64,
        /// The requested total number of workers.
        amount: u32,
        /// How many workers the request lists to keep.
        keep: u32,
        /// How many workers the request lists to delete first.
        delete: u32,
    },
    /// A Polars request was outside of the configured minimum and maximum.
    TargetClamped {
        /// The requested number of workers.
        amount: u32,
        /// The number of workers that applies instead.
        to: u32,
        min: u32,
        max: u32,
    },
    /// A Polars request lists more workers to keep than it requests in total. All of them stay.
    KeepWins {
        /// The requested number of workers, clamped to the minimum and maximum.
        amount: u32,
        /// How many workers the request lists to keep.
        keep: u32,
    },
    /// A Polars request names workers that do not exist, or no longer do.
    NamesUnknown {
        /// The first few names.
        first: alloc::vec::Vec<String>,
        /// The total number of unknown names.
        count: u32,
    },
    /// A Polars request was refused: it keeps some workers, but the provider cannot choose which machines it
    /// terminates.
    TargetRefused {
        /// The requested number of workers.
        amount: u32,
        /// The offering that would have to shrink.
        pool: OfferingId,
    },
    /// A Polars request was refused: it keeps a worker whose name Ostler has never issued.
    TargetNameUnknown {
        /// The requested number of workers.
        amount: u32,
        name: InstanceId,
    },
    /// No pool can provide some of the requested Polars workers at the moment.
    TargetShort { missing: u32 },
    /// There are more Polars workers than requested, but they may not be removed.
    TargetHeld { surplus: u32 },
    /// A worker does not respond, but must be kept.
    KeptUnready {
        /// For how long the worker has not responded.
        after: Millis,
    },
    /// An event was not valid for the state of its instance record. This is a bug in Ostler, and affects only that
    /// record.
    Illegal {
        /// A description of the attempted transition.
        message: String,
    },
}

/// Why a launch, or the scaling of a whole workload, is on hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "hold")]
pub enum HoldReason {
    /// The limit of concurrent launches is reached.
    ConcurrentLaunches { limit: u32 },
    /// `upscaling_speed` limits how fast the pool grows.
    UpscalingSpeed {
        /// How many launches of the pool may be in progress at once.
        allowed: u64,
    },
    /// Machines that are being removed still count toward a maximum.
    RoomTaken,
    /// The machine would exceed one of the workload's `limits`.
    AtLimit { limit: LimitKind },
    /// The pool is backing off after a failed launch.
    BackingOff { until: Timestamp },
    /// The provider has refused earlier launches, so a single launch first tests whether it has recovered.
    Probing,
    /// The provider's machines could not be listed.
    ProviderUnseen,
    /// The workload could not be observed.
    Unobserved {
        /// The error. `None` before the first observation.
        failure: Option<Failure>,
    },
    /// The Ray cluster has no running head node.
    NoHead,
    /// The observed cluster has a different session (Ray's session name, or the UID of the `kube-system` namespace)
    /// than the one that the machines joined, and no restart explains that.
    OtherCluster {
        session: String,
        /// The session that the machines joined.
        former: String,
        /// `HOST:PORT` of the raylet on the former head node, which the workload should check. Ray only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        former_head: Option<String>,
    },
    /// The machines have joined a cluster, but the observed cluster has none of their nodes.
    NodesElsewhere {
        /// One of the missing nodes, as an example.
        node: String,
    },
    /// The store is a copy, and serves a Polars scheduler from another host or port than the original.
    StoreCopied,
    /// An operator has paused scaling.
    Paused,
    /// Another autoscaler launches nodes for the workload.
    OtherAutoscaler { name: String },
    /// Ostler is in shadow mode, and only reports what it would do.
    Shadow,
}

/// The most names that a reason lists. Further ones are only counted.
const LISTED_NAMES_MAX: usize = 5;
/// Worker names are truncated to this many bytes, since they are untrusted input.
const NAME_BYTES_MAX: usize = 64;

impl Reason {
    /// Builds [`Reason::OwnerUnknown`] for machines that are left alone.
    pub fn owner_unknown(machines: &[crate::UnownedMachine]) -> Self {
        let first =
            machines.iter().take(LISTED_NAMES_MAX).map(|machine| machine.cloud.as_str().into()).collect();
        Self::OwnerUnknown { first, count: machines.len() }
    }

    /// Builds [`Reason::NamesUnknown`] for worker names in a Polars request.
    pub(crate) fn names_unknown(names: &[InstanceId]) -> Self {
        let truncate = |name: &InstanceId| {
            let text = name.as_str();
            String::from(&text[..text.floor_char_boundary(NAME_BYTES_MAX)])
        };
        Self::NamesUnknown {
            first: names.iter().take(LISTED_NAMES_MAX).map(truncate).collect(),
            count: u32::try_from(names.len()).unwrap_or(u32::MAX),
        }
    }

    /// Whether a Kubernetes node is kept only until it can be removed or replaced.
    pub const fn is_awaiting_removal(&self) -> bool {
        use ostler_scaling::kubernetes::types::KeepReason::{
            AwaitsOtherNodes, AwaitsReplacement, AwaitsUnneededTime, DrainBudgetExhausted,
            ForcedRemovalLacksRoom,
        };
        matches!(
            self,
            Self::NodeKept {
                why: AwaitsOtherNodes { .. }
                    | DrainBudgetExhausted
                    | ForcedRemovalLacksRoom { .. }
                    | AwaitsUnneededTime
                    | AwaitsReplacement
            }
        )
    }
}
