//! The English text of each reason. The texts are sentence fragments, because they appear in a table, after the name of
//! a node or pool, or after a heading such as "Removing 2 nodes:".
//!
//! The variants are documented at [`Reason`].

use super::{HoldReason, Reason, Vocabulary};
use crate::attempts::LaunchFault;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, NodeId, RemovalCause, Timestamp, pluralize};
use ostler_scaling::kubernetes::types::{CloseReason, KeepReason as KubeKeepReason, NoPlaceReason};
use ostler_scaling::ray::types::{FaultKind, KeepReason};

impl Reason {
    /// The reason's text in the workload's vocabulary. Timestamps are shown relative to `now`, as in "for 30 s".
    pub fn text(&self, vocabulary: Vocabulary, now: Timestamp) -> String {
        let node = vocabulary.node();
        match self {
            Self::Wanted { cause } => format!("new {node} {}", vocabulary.launch_cause(*cause)),
            Self::LaunchTurn => "launching".to_string(),
            Self::LaunchHeld { why } => format!("waiting: {}", why.text(vocabulary, now)),
            Self::WorkloadHeld { why } => why.text(vocabulary, now),
            Self::LaunchUnanswered { after, attempt } => {
                format!("no machine after {after} (attempt {attempt}), trying again")
            }
            Self::LaunchVanished { attempt } => format!(
                "the provider accepted the launch but does not list the machine (attempt {attempt}), trying again"
            ),
            Self::LaunchGivenUp { attempts } => {
                format!("no machine after {}, giving up", pluralize(*attempts, "attempt"))
            }
            Self::LaunchRefused { failure } => format!("launch failed: {failure}"),
            Self::LaunchesFail { suspect, fault, failures, latest, retry_at, last_resort_until } => {
                let latest: Vec<&str> = latest.iter().map(|offering| offering.as_str()).collect();
                let next = match retry_at {
                    Some(at) => format!("next attempt in {}", time_until(*at, now)),
                    None => format!(
                        "next attempt in {}, or when nothing else will do",
                        time_until(last_resort_until.unwrap_or(now), now)
                    ),
                };
                format!(
                    "suspecting {suspect}: {failures} launches {} (latest: {}); {next}",
                    launch_fault_text(*fault),
                    latest.join(", ")
                )
            }
            Self::StartOverdue => "starting unusually slowly; no longer counted as capacity".to_string(),
            Self::PoolLosesMachines { until } => {
                format!(
                    "its machines keep being taken away; it is a last resort for {}",
                    time_until(*until, now)
                )
            }
            Self::PoolRests { until } => {
                format!("its {node}s fail during startup; backing off for {}", time_until(*until, now))
            }
            Self::MachineAppeared => "machine created".to_string(),
            Self::MachineAppearedLate => "machine created by an earlier attempt".to_string(),
            Self::MachineRenamed => "the provider gave the machine another id".to_string(),
            Self::MachineAdopted => "adopted an existing machine".to_string(),
            Self::OwnerUnknown { first, count } => {
                let more = if *count > first.len() { ", …" } else { "" };
                format!(
                    "leaving {} alone that may belong to another cluster ({}{more}); if not, use `ostler adopt`",
                    pluralize(*count, "machine"),
                    first.join(", ")
                )
            }
            Self::StoreOutdated => {
                "the store is an old copy: some machines were launched after its newest record".to_string()
            }
            Self::MachineVanished => "the machine is gone, and Ostler did not terminate it".to_string(),
            Self::InstallBegins => "setting up".to_string(),
            Self::InstallRefused { failure } => format!("setup failed: {failure}"),
            Self::InstallOverdue { after } => format!("setup did not finish within {after}"),
            Self::NodeJoined if vocabulary == Vocabulary::Polars => "worker is ready".to_string(),
            Self::NodeJoined => "node joined the cluster".to_string(),
            Self::NodeReplaced => format!("another {node} is now running on its machine"),
            Self::NodeNeverJoined { after } if vocabulary == Vocabulary::Polars => {
                format!("worker was not ready within {after}")
            }
            Self::NodeNeverJoined { after } => format!("node did not join the cluster within {after}"),
            Self::NodeUnmatched { node: other } => {
                let option =
                    if vocabulary == Vocabulary::Ray { "`RAY_CLOUD_INSTANCE_ID`" } else { "`--provider-id`" };
                format!(
                    "a machine stays because {node} {other} may run on it; start {node}s with {option}, \
                     or terminate the machine at its provider"
                )
            }
            Self::OfOtherCluster => "left alone: it may be running in another cluster".to_string(),
            Self::JoinedElsewhere { node } => {
                format!(
                    "left alone: it has joined as node {node}, but {} has no node of its pool",
                    vocabulary.cluster()
                )
            }
            Self::ClusterUnconfirmed => {
                format!(
                    "left alone: it has no node in {}, and may be running in another cluster",
                    vocabulary.cluster()
                )
            }
            Self::CannotRemove { why } => format!("its {node}s cannot be removed at the moment: {why}"),
            Self::SetUpAgain => "the head was restarted, setting the machine up again".to_string(),
            Self::TerminationTakenBack => {
                format!("the machine was not terminated, so its {node} is used again")
            }
            Self::NodeDraining => "draining".to_string(),
            Self::NodeDrained => "drained".to_string(),
            Self::NodeBack => "drain was cancelled".to_string(),
            Self::DrainStopped { why } => {
                format!("stopping the drain: {}", vocabulary.kube_keep_reason_text(why))
            }
            Self::DrainTakenBack => "needed again, cancelling the drain".to_string(),
            Self::DrainLeftOver => "removing the taint of an earlier drain".to_string(),
            Self::NodeDead => format!("{node} died"),
            Self::NodeLost { after } => {
                format!("{} has not listed the {node} for {after}", vocabulary.cluster())
            }
            Self::EndAnnounced { at: Some(at), why } if now < *at => {
                format!("its provider will take the machine away in {}: {why}", time_until(*at, now))
            }
            Self::EndAnnounced { why, .. } => format!("its machine may be taken away at any time: {why}"),
            Self::Removed { cause } => vocabulary.removal_cause(*cause).to_string(),
            Self::DrainRejected { message } => format!("drain rejected: {message}"),
            Self::DrainFailed { failure } => format!("drain failed: {failure}"),
            Self::DrainOverdue { after } => format!("drain did not start within {after}"),
            Self::MachineLeftOver => format!("{node} is drained or gone, terminating its machine"),
            Self::MachineOwnedByOther => "its machine belongs to another record now".to_string(),
            Self::TerminationRefused { failure } => format!("termination failed, trying again: {failure}"),
            Self::TerminationOverdue { after } => format!("not terminated after {after}, trying again"),
            Self::Stuck { state } => format!("stuck in state `{state}`"),
            Self::BadRecord { fault } => format!("{} {}", fault.item_name, vocabulary.fault_text(fault.kind)),
            Self::Unreadable { record } => format!("skipped, cannot be read: {record}"),
            Self::UnknownNodeStatus { status, .. } => format!("unknown status {status}"),
            Self::PodIgnored { why } | Self::Would { what: why } | Self::Illegal { message: why } => {
                why.clone()
            }
            Self::Infeasible { why } if why.is_empty() => vocabulary.unplaced_status(why),
            Self::Infeasible { why } => {
                format!("{}; {}", vocabulary.unplaced_status(why), vocabulary.describe_unfits(why).join("; "))
            }
            Self::Kept { why } => vocabulary.keep_reason_text(*why).to_string(),
            Self::NodeKept { why } => vocabulary.kube_keep_reason_text(why),
            Self::NodeClosed { why: CloseReason::Unneeded } => {
                "closed to new pods: it is not needed".to_string()
            }
            Self::NodeClosed { why: CloseReason::MustBeRemoved { cause, .. } } => {
                format!("closed to new pods: {}", vocabulary.removal_cause(*cause))
            }
            Self::NodeClosed { why: CloseReason::CostlierStartingNode { .. } } => {
                "closed until cheaper new nodes are filled, so that its room is left for larger pods"
                    .to_string()
            }
            Self::NodeClosed { why: CloseReason::NoRoomForDependents } => {
                "closed while a pod moves, because it has no room for the pods that must run beside that one"
                    .to_string()
            }
            Self::NodeClosed { why: CloseReason::Spare { .. } } => {
                "closed as a spare node, so that it takes only pods that fit on no other".to_string()
            }
            Self::NodeClosed { why: CloseReason::Emptiest | CloseReason::Emptying { .. } } => {
                "closed as one of the emptiest nodes of its zone, so that the others are filled first"
                    .to_string()
            }
            Self::NodeClosed { why: CloseReason::Overpriced { cost_percent, .. } } => {
                format!("closed to new pods: its pods could run for {cost_percent}% of its price")
            }
            Self::NotTaken { by, node } => {
                format!(
                    "should fit on {node}, but was not scheduled there; no more nodes of {by} will be launched for it"
                )
            }
            Self::TasksNotTaken { nodes } => match nodes.as_slice() {
                [first, second, ..] => format!(
                    "fits on {first} and {second}, but was not started there; no more nodes will be launched for it"
                ),
                nodes => {
                    let node = nodes.first().map_or("", NodeId::as_str);
                    format!("fits on {node}, but was not started there; using other nodes instead")
                }
            },
            Self::HeadroomShort { missing, why } => {
                format!("its headroom is short by {missing}; {}", vocabulary.describe_unfits(why).join("; "))
            }
            Self::NodesSmaller { what } => format!("its nodes have less than configured: {what}"),
            Self::SizeUnknown => "its size is not known yet, so waiting work may fit after all".to_string(),
            Self::DemandCut => {
                "Ray reports at most 100 shapes of demand, and others may be hidden".to_string()
            }
            Self::OtherAutoscaler { name } => {
                format!(
                    "{name} is running too, but cannot launch nodes; start the head node with `--no-monitor`"
                )
            }
            Self::NodesDiffer { taints, labels } => {
                let differences =
                    [("have taints that are not configured", taints), ("lack configured labels", labels)];
                let parts: Vec<String> = differences
                    .iter()
                    .filter(|(_, names)| !names.is_empty())
                    .map(|(difference, names)| format!("{difference}: {}", names.join(", ")))
                    .collect();
                format!("its nodes {}", parts.join("; "))
            }
            Self::PoolTried => "launching one machine to see whether new nodes are as configured".to_string(),
            Self::NodeUnready => "its machine runs, but the node is not ready".to_string(),
            Self::NodesLeftOver { count, nodes } => format!(
                "{} left over from terminated machines; run `kubectl delete node {}`",
                Vocabulary::Kubernetes.nodes((*count).into()),
                nodes.join(" ")
            ),
            Self::DrainsKeepFailing { times, until, ended_early: true } => {
                format!("{times} drains in a row have failed; trying again in {}", time_until(*until, now))
            }
            Self::DrainsKeepFailing { times, until, ended_early: false } => format!(
                "{times} drains in a row have failed; trying again in {}. If its pods need longer to move, raise \
                 `drain.timeout`",
                time_until(*until, now)
            ),
            Self::TooManyUnready { unready, nodes } => {
                format!(
                    "{unready} of {nodes} nodes are not ready; not removing or replacing any of them for now"
                )
            }
            Self::NodeDeleted => "its Node object was deleted; keeping its machine for now".to_string(),
            Self::Overdue { cause, pod, by } => {
                format!(
                    "overdue: {}, but pod {pod} cannot be evicted: {by}",
                    vocabulary.removal_cause(*cause)
                )
            }
            Self::OverdueStateful { cause } => {
                format!(
                    "overdue: {}, but it has actors or a placement group",
                    vocabulary.removal_cause(*cause)
                )
            }
            Self::OverdueWithoutRoom { cause } => {
                format!(
                    "overdue: {}, but it is in use, and the limits leave no room for a replacement",
                    vocabulary.removal_cause(*cause)
                )
            }
            Self::OverdueWithQueue { cause } => {
                format!("overdue: {}, but queued tasks keep starting on it", vocabulary.removal_cause(*cause))
            }
            Self::RayNodeClosed { cause } => {
                format!("closed to new work: {}", vocabulary.removal_cause(*cause))
            }
            Self::DeviceLost { device, has, had } => format!("broken: it offers {has} of its {had} {device}"),
            Self::NodeCondition { condition } => format!("broken: it has the condition {condition}"),
            Self::TooManyBroken { broken, nodes } => {
                format!("{broken} of {nodes} nodes are broken; not replacing any of them for now")
            }
            Self::Acted { action } => action.message(),
            Self::DisruptionPaused => {
                "disruption is paused: nothing is scaled down or renewed until `ostler resume`".to_string()
            }
            Self::Protected => "protected by an operator".to_string(),
            Self::PoolGone => {
                "no longer configured; its nodes are removed once their pods fit on other nodes".to_string()
            }
            Self::Scheduled { name, min } => format!("`schedule.{name}` raises its minimum to {min}"),
            Self::LimitReached { limit } => format!("another {node} would exceed {limit}"),
            Self::RenewalDue { why } => format!("due for renewal: {why}"),
            Self::DrainedFirst { cause } => {
                format!(
                    "{}; is removed first to make room for its replacement",
                    vocabulary.removal_cause(*cause)
                )
            }
            Self::IdleWarning { at, .. } => {
                format!(
                    "the cluster is idle, and will be stopped in {} unless work arrives",
                    time_until(*at, now)
                )
            }
            Self::IdleStop { since } => {
                format!("stopping the cluster: it has been idle for {}", time_until(now, *since))
            }
            Self::ProviderHeld { failure, .. } => format!("cannot list machines: {failure}"),
            Self::SessionChanged { session } => format!("{} was restarted: {session}", vocabulary.cluster()),
            Self::TargetAccepted { seq, amount, keep, delete } => {
                let lists = match (keep, delete) {
                    (0, 0) => String::new(),
                    _ => format!(", {keep} to keep, {delete} to delete"),
                };
                format!(
                    "the scheduler requested {}{lists} (request {seq})",
                    vocabulary.nodes((*amount).into())
                )
            }
            Self::TargetClamped { amount, to, min, max } => {
                format!("requested {amount}, limited to {to} (minimum {min}, maximum {max})")
            }
            Self::KeepWins { amount, keep } => {
                format!("requested {amount}, but {keep} must be kept")
            }
            Self::NamesUnknown { first, count } => {
                let more = *count as usize - first.len().min(*count as usize);
                let more = if more == 0 { String::new() } else { format!(" and {more} more") };
                format!("no such worker: {}{more}", first.join(", "))
            }
            Self::TargetRefused { amount, pool } => format!(
                "refused to scale to {amount}: some workers must be kept, and the provider of pool {pool} cannot choose \
                 which ones it terminates"
            ),
            Self::TargetNameUnknown { amount, name } => {
                format!("refused to scale to {amount}: {name} must be kept, but no worker has that name")
            }
            Self::TargetShort { missing } => {
                format!("{} cannot be launched at the moment", vocabulary.nodes((*missing).into()))
            }
            Self::TargetHeld { surplus } => {
                format!(
                    "{} too many: still in use, or the provider does not answer",
                    vocabulary.nodes((*surplus).into())
                )
            }
            Self::KeptUnready { after } => format!("not responding for {after}, but must be kept"),
        }
    }
}

impl HoldReason {
    /// The hold's text in the workload's vocabulary. Timestamps are shown relative to `now`.
    pub fn text(&self, vocabulary: Vocabulary, now: Timestamp) -> String {
        let pool = vocabulary.pool();
        let cluster = vocabulary.cluster();
        match self {
            Self::ConcurrentLaunches { limit } => {
                format!("at the limit of concurrent launches ({limit})")
            }
            Self::UpscalingSpeed { allowed } => format!("its {pool} grows by at most {allowed} at a time"),
            Self::RoomTaken => {
                format!("the maximum is reached until other {}s are terminated", vocabulary.node())
            }
            Self::BackingOff { until } => {
                format!("its {pool} is backing off for {} after a failure", time_until(*until, now))
            }
            Self::AtLimit { limit } => format!("it would exceed {limit}"),
            Self::Probing => format!("a trial launch is checking whether its {pool} is available again"),
            Self::ProviderUnseen => "its provider cannot be reached".to_string(),
            Self::Unobserved { failure: Some(failure) } => format!("cannot observe {cluster}: {failure}"),
            Self::Unobserved { failure: None } => format!("{cluster} has not been observed yet"),
            Self::Paused => "scaling is paused".to_string(),
            Self::NoHead => format!("{cluster} has no running head node"),
            Self::OtherCluster { session, former, .. } => {
                let setting = if vocabulary == Vocabulary::Ray { "address" } else { "kubeconfig" };
                format!(
                    "this is another cluster ({session}) than the one that the machines joined ({former}); check the \
                     workload's {setting}"
                )
            }
            Self::NodesElsewhere { node } => format!(
                "this is another cluster than the one that the machines joined: it has none of their nodes, such as \
                 {node}; check the workload's kubeconfig"
            ),
            Self::StoreCopied => {
                "the store is a copy from another host or port, and its workers may serve another scheduler"
                    .to_string()
            }
            Self::OtherAutoscaler { name } => {
                format!("{name} launches nodes for {cluster} too; stop it, or stop this Ostler")
            }
            Self::Shadow => "Ostler is in shadow mode and only reports what it would do".to_string(),
        }
    }
}

/// The time from `now` to `until`, rounded up to whole seconds, so that a message says 30 s and not 29.8 s.
fn time_until(until: Timestamp, now: Timestamp) -> Millis {
    Millis::secs(until.since(now).0.div_ceil(1000))
}

impl Vocabulary {
    /// The purpose of a launch, as text to follow "Adding 2 nodes".
    pub const fn launch_cause(self, cause: LaunchCause) -> &'static str {
        match (cause, self) {
            (LaunchCause::Min, _) => "to reach the minimum",
            (LaunchCause::ExplicitRequest, _) => "for request_resources",
            (LaunchCause::Gang, _) => "for a placement group",
            (LaunchCause::Demand, Self::Kubernetes) => "for pending pods",
            (LaunchCause::Demand, _) => "for pending tasks and actors",
            (LaunchCause::PolarsTarget, _) => "requested by the scheduler",
            (LaunchCause::Headroom, _) => "as headroom",
            (LaunchCause::Replacement, _) => "to replace other nodes",
        }
    }

    /// The cause of a removal, as text to follow "Removing 2 nodes:".
    pub const fn removal_cause(self, cause: RemovalCause) -> &'static str {
        match (cause, self) {
            (RemovalCause::Outdated, _) => "launched with an older configuration",
            (RemovalCause::Expired, _) => "older than `max_age`",
            (RemovalCause::Broken, _) => "broken",
            (RemovalCause::RemovedFromConfig, Self::Ray) => "its node type is no longer configured",
            (RemovalCause::RemovedFromConfig, _) => "its pool is no longer configured",
            (RemovalCause::MaxPerPool, Self::Ray) => "its node type is over its maximum",
            (RemovalCause::MaxPerPool, _) => "its pool is over its maximum",
            (RemovalCause::MaxTotal, _) => "the cluster is over its maximum",
            (RemovalCause::Idle, Self::Kubernetes) => "empty",
            (RemovalCause::Idle, _) => "idle for longer than the idle timeout",
            (RemovalCause::RoomInPool, _) => {
                "waiting work needs its place under the maximum of its node type"
            }
            (RemovalCause::RoomInCluster, _) => {
                "waiting work needs its place under the cluster's `max_workers`"
            }
            (RemovalCause::RoomInLimits, _) => "waiting work needs its share of the cluster's `limits`",
            (RemovalCause::NeverNeeded, _) => "not needed for most of its boot",
            (RemovalCause::UnneededWhileStarting, _) => "no longer needed",
            (RemovalCause::PoolRefused, Self::Ray) => "its node type is backing off after a failure",
            (RemovalCause::PoolRefused, _) => "its pool is backing off after a failure",
            (RemovalCause::NodeDead, Self::Polars) => "the worker died",
            (RemovalCause::NodeDead, _) => "the node died",
            (RemovalCause::NodeLost, Self::Polars) => "the worker stopped responding",
            (RemovalCause::NodeLost, _) => "the node disappeared from the cluster",
            (RemovalCause::NodeDraining, _) => "drained by the cluster",
            (RemovalCause::NeverJoined, Self::Polars) => "the worker never became ready",
            (RemovalCause::NeverJoined, _) => "the node never joined the cluster",
            (RemovalCause::InstallFailed, _) => "setup failed",
            (RemovalCause::Vanished, _) => "the machine is gone, and Ostler did not terminate it",
            (RemovalCause::HandedBack, _) => "the node was handed back to Karpenter, and keeps running",
            (RemovalCause::Replaced, Self::Polars) => "another worker is now running on its machine",
            (RemovalCause::Replaced, _) => "another node is now running on its machine",
            (RemovalCause::Requested, Self::Polars) => "the scheduler asked to delete it",
            (RemovalCause::Requested, _) => "drained at an operator's request",
            (RemovalCause::Surplus, _) => "more workers than requested",
            (RemovalCause::Underused, _) => "underutilized, and its pods fit on other nodes",
            (RemovalCause::Consolidated, Self::Ray) => "its load fits on other nodes",
            (RemovalCause::Consolidated, _) => "its pods can run on other nodes for less",
            (RemovalCause::Unready, _) => "not ready for too long",
            (RemovalCause::Reclaimed, _) => "about to be taken away by its provider",
            (RemovalCause::Shutdown, _) => "`ostler down` was called",
        }
    }

    /// Why a Ray node or a Polars worker is not removed.
    const fn keep_reason_text(self, reason: KeepReason) -> &'static str {
        match (reason, self) {
            (KeepReason::Head, _) => "head node",
            (KeepReason::Busy, _) => "in use",
            (KeepReason::NeededByDemand, _) => "needed for pending tasks or actors",
            (KeepReason::NeededByExplicitRequest, _) => "needed for request_resources",
            (KeepReason::Headroom, _) => "needed as headroom",
            (KeepReason::Min, Self::Ray) => "needed for the minimum of its node type",
            (KeepReason::Min, _) => "needed for the minimum of its pool",
            (KeepReason::NotIdleLongEnough, _) => "idle for less than the idle timeout",
            (KeepReason::NoTimeout, _) => "no idle timeout is set",
            (KeepReason::Starting, _) => "starting",
            (KeepReason::Protected, _) => "kept because its provider cannot be reached",
            (KeepReason::KeepLabel, _) => "has the label `ostler.dev/keep`",
            (KeepReason::KeptByScheduler, _) => "the scheduler asked to keep it",
            (KeepReason::CountsTowardTarget, _) => "counts toward the target",
            (KeepReason::ShuttingDown, _) => "shutting down",
        }
    }

    /// Why a Kubernetes node is not removed.
    fn kube_keep_reason_text(self, why: &KubeKeepReason) -> String {
        let text = match why {
            KubeKeepReason::Unmanaged => "not managed by Ostler",
            KubeKeepReason::Starting => "starting",
            KubeKeepReason::NodeNotReady { node } => return format!("starting: node {node} is not ready"),
            KubeKeepReason::NodeTainted { node, taint } => {
                return format!(
                    "starting: node {node} still has the taint {taint}; if that stays, add it to its pool's `taints`"
                );
            }
            KubeKeepReason::BeingRemoved => "shutting down",
            KubeKeepReason::NeededByPending => "needed for pending pods",
            KubeKeepReason::Headroom => "needed as headroom",
            KubeKeepReason::AtMinimum => "needed for the minimum of its pool",
            KubeKeepReason::AboveThreshold { percent } => {
                return format!("{percent}% utilized, which reaches the threshold, and consolidation is off");
            }
            KubeKeepReason::ReceivesPods => "needed for the pods of nodes that are to be removed",
            KubeKeepReason::PodFitsNowhere { pod, why } => {
                return format!("pod {pod} {}", immovable_pod_text(*why));
            }
            KubeKeepReason::WouldCollapseSpread { pod } => {
                return format!("keeps pod {pod} apart from its other replicas");
            }
            KubeKeepReason::AppAtLimit { app } => {
                return format!(
                    "app {app} can spare no more ready replicas; a PodDisruptionBudget overrides the default of 25 %"
                );
            }
            KubeKeepReason::ForcedRemovalLacksRoom { cause, pod } => {
                return format!("{}, but pod {pod} fits on no other node", self.removal_cause(*cause));
            }
            KubeKeepReason::AwaitsOtherNodes { cause } => {
                return format!(
                    "{}, but waits for other nodes that are starting or leaving, or for the scheduler",
                    self.removal_cause(*cause)
                );
            }
            KubeKeepReason::UnevictablePod { pod, by } => {
                return format!("pod {pod} cannot be evicted: {by}");
            }
            KubeKeepReason::AwaitsUnneededTime => "unneeded",
            KubeKeepReason::Cooldown => "scale-down pauses after a new node (`scale_down.delay_after_add`)",
            KubeKeepReason::PendingPod { pod } => return format!("pod {pod} is pending and could run here"),
            KubeKeepReason::DrainBudgetExhausted => {
                "the disruption budget allows no more drains at the moment"
            }
            KubeKeepReason::Protected => {
                "an annotation keeps it, another autoscaler is removing it, or a pod on it cannot be read"
            }
            KubeKeepReason::DrainFailed => "its last drain failed",
            KubeKeepReason::TooManyUnready => "not ready, but too many nodes are not ready at once",
            KubeKeepReason::NotObserved => "its provider cannot be reached",
            KubeKeepReason::ProviderCannotTerminate => "its provider cannot remove it at the moment",
            KubeKeepReason::Paused => "an operator has paused removals",
            KubeKeepReason::ScaleDownDisabled => "scale-down is disabled",
            KubeKeepReason::Rollout { node, taint } => {
                return format!("its pool is being rolled: node {node} has the taint {taint}");
            }
            KubeKeepReason::IsReplacement => "replaces nodes that are still draining",
            KubeKeepReason::AwaitsReplacement => "waiting for its replacement",
            KubeKeepReason::MoveBackoff => "the last move of its pods saved nothing",
            KubeKeepReason::MovesCostMore => {
                "moving its pods would cost more than it saves (`cost.per_move`)"
            }
            KubeKeepReason::NotExamined => "will be checked in a later pass",
            KubeKeepReason::CannotSimulate { what } => {
                return format!("cannot tell whether it is needed: {what}");
            }
        };
        text.to_string()
    }

    /// What is inconsistent about an entry in the scaling policy's input, as text to follow the entry's name.
    const fn fault_text(self, kind: FaultKind) -> &'static str {
        match (kind, self) {
            (FaultKind::UnknownPool, Self::Ray) => "belongs to a node type that is not configured",
            (FaultKind::UnknownPool, _) => "belongs to a pool that is not configured",
            (FaultKind::AvailableAboveTotal, _) => {
                "reports more free resources than it has; all of its resources count as free"
            }
            (FaultKind::NegativeAmount, _) => "has a negative amount; treated as zero",
            (FaultKind::NoNode, _) => "is recorded as running, but the cluster does not list its node",
            (FaultKind::MinAboveMax, _) => "has a minimum that the maximum of the cluster does not allow",
            (FaultKind::Empty, _) => "requests nothing",
            (FaultKind::Contradiction, _) => "has constraints that contradict each other",
        }
    }
}

/// Why a pod cannot move to another node, as text to follow the pod's name.
const fn immovable_pod_text(why: Option<NoPlaceReason>) -> &'static str {
    let Some(why) = why else { return "fits on no other node" };
    match why {
        NoPlaceReason::NoOtherNode => "fits on no other node: there is none that stays",
        NoPlaceReason::NoMatchingNode => {
            "fits on no other node: none that stays meets its selectors and tolerations"
        }
        NoPlaceReason::InsufficientResources => "fits on no other node: none has enough room",
        NoPlaceReason::TakenByOthers => "fits on no other node: other pods that must move need the room",
        NoPlaceReason::Spread => "fits on no other node: its topology spread rules out those with room",
        NoPlaceReason::Affinity => {
            "fits on no other node: a pod affinity or anti-affinity rules out those with room"
        }
        NoPlaceReason::Volume => "fits on no other node: its volumes rule out those with room",
        NoPlaceReason::Port => "fits on no other node: its host ports rule out those with room",
        NoPlaceReason::OnlyShortLivedNodes => {
            "fits only on nodes that new Jobs keep, or that are part of a replacement"
        }
    }
}

/// How launches have failed, as text to follow "3 launches".
const fn launch_fault_text(fault: LaunchFault) -> &'static str {
    match fault {
        LaunchFault::Refused => "were refused",
        LaunchFault::Crashed => "ended during startup",
        LaunchFault::SetupFailed => "could not be set up",
        LaunchFault::Late => "did not come up in time",
        LaunchFault::Unusable => "could not run their work",
        LaunchFault::Lost | LaunchFault::Reclaimed => "were taken away",
    }
}
