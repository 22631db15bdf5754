//! Assigns a stable code to each [`Reason`], with its meaning and with advice for the operator. `ostler explain` prints
//! these texts, and `docs/reference/reasons.md` is generated from them.

use super::{HoldReason, Reason};
use ostler_model::{LaunchCause, RemovalCause};

/// The documentation of one reason code.
#[derive(Debug, Clone, Copy)]
pub struct ReasonDoc {
    /// The code, such as `launch_demand`. It does not change between releases.
    pub code: &'static str,
    /// An explanation of the code for users.
    pub meaning: &'static str,
    /// What an operator can do about it. Empty if no action is needed.
    pub advice: &'static str,
}

/// Generates both [`REASONS`] and [`Reason::code`] from one table, so that every code is documented. Each row is
/// `pattern => code, meaning, advice;`.
macro_rules! reasons {
    ($($pattern:pat => $code:literal, $meaning:literal, $advice:literal;)*) => {
        /// The documentation of every code, roughly in the order of a machine's lifecycle.
        pub const REASONS: &[ReasonDoc] =
            &[$(ReasonDoc { code: $code, meaning: $meaning, advice: $advice }),*];

        impl Reason {
            /// The reason's stable code, which is documented in [`REASONS`].
            pub const fn code(&self) -> &'static str {
                match self { $($pattern => $code),* }
            }
        }
    };
}

reasons! {
    Self::Wanted { cause: LaunchCause::Min } => "launch_min", "A new node brings its pool to its minimum.", "";
    Self::Wanted { cause: LaunchCause::ExplicitRequest } => "launch_floor", "A new node provides the capacity that `request_resources` asks for.", "";
    Self::Wanted { cause: LaunchCause::Gang } => "launch_gang", "A new node is needed to place a placement group.", "";
    Self::Wanted { cause: LaunchCause::Demand } => "launch_demand", "A new node is needed for pending tasks, actors or pods.", "";
    Self::Wanted { cause: LaunchCause::PolarsTarget } => "launch_target", "A new worker brings the Polars cluster to the size that its scheduler requested.", "";
    Self::Wanted { cause: LaunchCause::Headroom } => "launch_headroom", "A new node provides headroom.", "";
    Self::Wanted { cause: LaunchCause::Replacement } => "launch_replacement", "A new node replaces more expensive or outdated ones, which are drained once it is up.", "";
    Self::LaunchTurn => "launch_turn", "The provider was asked for the machine.", "";
    Self::LaunchHeld { why: HoldReason::ConcurrentLaunches { .. } } => "held_concurrent", "A launch waits because the limit of concurrent launches is reached.", "Raise `max_concurrent_launches` if the provider can handle more.";
    Self::LaunchHeld { why: HoldReason::UpscalingSpeed { .. } } => "held_speed", "A launch waits because `upscaling_speed` limits how fast the pool grows.", "Raise `upscaling_speed` to grow faster.";
    Self::LaunchHeld { why: HoldReason::RoomTaken } => "held_room", "A launch waits until other nodes are terminated: they count toward the maximum until they are gone.", "";
    Self::LaunchHeld { why: HoldReason::BackingOff { .. } } => "held_backoff", "A launch waits because its pool is backing off after a failure.", "`ostler explain pool:NAME` shows the failure.";
    Self::LaunchHeld { why: HoldReason::AtLimit { .. } } => "held_limit",
        "A launch waits because the machine would exceed one of the `limits`.", "Raise the limit that the message names.";
    Self::LaunchHeld { why: HoldReason::Probing } => "held_probe", "A launch waits for another one, which shows whether the provider has machines again after it refused some.", "";
    Self::LaunchHeld { .. } => "held_provider", "A launch waits because its provider cannot be reached.", "`ostler status` shows the provider's error.";
    Self::LaunchUnanswered { .. } => "launch_unanswered", "The provider showed no machine in time. Ostler tries again.", "";
    Self::LaunchVanished { .. } => "launch_vanished", "The provider accepted the launch but does not list the machine. It may have been terminated right away. Ostler tries again.", "Check the provider's log, or whether somebody deletes new machines.";
    Self::LaunchGivenUp { .. } => "launch_given_up", "The provider showed no machine after the last attempt. Ostler gave up.", "Check the provider. A machine that still appears later is adopted.";
    Self::LaunchRefused { .. } => "launch_refused", "The provider refused the launch. The pool backs off, and other pools take over its demand.", "The provider's message names the cause: capacity, quota or permissions.";
    Self::PoolRests { .. } => "pool_rests", "Nodes of this pool fail during startup. The pool backs off, twice as long after each failure, and other pools take over its demand.", "Run `ostler explain` on one of the failed nodes, and read its log: wrong command, wrong version, not enough memory?";
    Self::LaunchesFail { .. } => "launches_fail", "Several launches have failed in the same way. Ostler avoids what they have in common, such as a zone or a family, and tries it again after a wait.", "Run `ostler explain` on one of the failed nodes, and check the subnet, image or quota of the suspect.";
    Self::StartOverdue => "start_overdue", "The machine has been starting for three times as long as recent ones of its pool, or for longer than its pool's timeout, which has since grown. Its work gets another machine. This one is terminated at its timeout, or once a later launch of its offering has joined.", "Read the machine's log.";
    Self::PoolLosesMachines { .. } => "pool_loses_machines", "Three times in a row, machines of this pool were taken away within half an hour of their start. Other pools come first for `availability_recovery`, and twice as long after each further loss, up to two hours.", "Offer more instance types or zones, or an on-demand pool.";
    Self::MachineAppeared => "machine_appeared", "The provider created the machine.", "";
    Self::MachineAppearedLate => "machine_appeared_late", "The provider created a machine for an earlier attempt. Ostler uses it.", "";
    Self::MachineRenamed => "machine_renamed", "The provider gave the machine another id, as some do while it starts.", "";
    Self::MachineAdopted => "machine_adopted", "The provider lists a machine of this cluster that has no record. Ostler adopted it.", "";
    Self::OwnerUnknown { .. } => "owner_unknown", "Machines have this workload's tags, but nothing proves that they belong to this cluster. Ostler leaves them alone.", "If they are this cluster's, run the `ostler adopt` command that `ostler status` shows. If they are another's, give each cluster its own `site`.";
    Self::StoreOutdated => "store_outdated", "There are machines that were launched after the newest record in the store: it is an old copy. Ostler adopts them, and removes no Polars workers until the scheduler asks again.", "Somebody restored a backup of the store.";
    Self::MachineVanished => "machine_vanished", "The machine is gone, and Ostler did not terminate it.", "It crashed, was reclaimed by the provider, or somebody deleted it.";
    Self::InstallBegins => "install_begins", "The machine is up and is being set up.", "";
    Self::InstallRefused { .. } => "install_failed", "The machine could not be set up and is terminated.", "The message names the cause.";
    Self::InstallOverdue { .. } => "install_overdue", "Setup took too long. The machine is terminated.", "Raise the `install` timeout, or shorten the setup.";
    Self::NodeJoined => "node_joined", "The node joined the cluster.", "";
    Self::NodeReplaced => "node_replaced", "Another node runs on the same machine now. It has its own record.", "";
    Self::NodeNeverJoined { .. } => "node_never_joined", "The machine was created, but its node did not join the cluster in time. The machine is terminated.", "Read the machine's log: wrong address, wrong version, or a crash at startup?";
    Self::NodeUnmatched { .. } => "node_unmatched", "No node names this machine, but a live node may run on it: that node has its address or, in Kubernetes, has its name or joined after its launch without a provider id. The machine is not terminated.", "Start Ray nodes with `RAY_CLOUD_INSTANCE_ID`, and kubelets with the machine's id as `--provider-id`. If the machine is unused, terminate it at its provider.";
    Self::OfOtherCluster => "of_other_cluster", "The machine may be running in another cluster than the one that Ostler observes. It is not terminated.", "`ostler status` shows why, and the command that settles it.";
    Self::JoinedElsewhere { .. } => "joined_elsewhere", "The provider says that the machine has joined a cluster, but the observed cluster has no node of its pool. The machine is not terminated.", "Check that the pool and the workload name the same cluster. If they do, run the `ostler adopt` command that `ostler status` shows.";
    Self::ClusterUnconfirmed => "cluster_unconfirmed", "The machine has no node in the observed cluster, and nothing else ties it to that cluster. It is neither terminated nor set up.", "Check the workload's address or kubeconfig, and that no other cluster has the same `site`. If both are right, run the `ostler adopt` command that `ostler status` shows.";
    Self::CannotRemove { .. } => "cannot_remove", "The provider would refuse to terminate machines of this pool at the moment, so Ostler drains none of them.", "The message names the cause.";
    Self::SetUpAgain => "set_up_again", "Ray's head was restarted. Ostler sets the machine up for the new head, and does not replace it.", "";
    Self::TerminationTakenBack => "termination_taken_back", "The provider did not terminate the machine, and its node has work again or is needed. The machine stays until it has been drained again.", "";
    Self::NodeDraining => "node_draining", "The node accepts no new work.", "";
    Self::NodeDrained => "node_drained", "All work has left the node. Its machine is terminated.", "";
    Self::NodeBack => "node_back", "The drain was cancelled: something on the node could not be moved in time, or must not be moved.", "The cluster's events name the pod or the PodDisruptionBudget.";
    Self::DrainTakenBack => "drain_taken_back", "The drain was cancelled because the node is needed again, or its pods no longer fit on other nodes.", "";
    Self::DrainStopped { .. } => "drain_stopped", "The drain was cancelled because a pause, a protection, an annotation, a setting or a budget of 0 now forbids it.", "";
    Self::DrainLeftOver => "drain_left_over", "The node was marked for a drain that is no longer wanted. The mark is removed.", "";
    Self::NodeDead => "node_dead", "The cluster reports the node as dead. Its machine is terminated.", "";
    Self::NodeLost { .. } => "node_lost", "The cluster no longer lists the node. Its machine is terminated.", "";
    Self::EndAnnounced { .. } => "end_announced", "The provider announced that it will take the machine away. Nothing new is planned on it, and what needs it gets another node. The node is drained once that is up, or when `drain_grace` is left.", "";
    Self::Removed { cause: RemovalCause::Idle | RemovalCause::RoomInPool | RemovalCause::RoomInCluster | RemovalCause::RoomInLimits } => "removed_idle", "Nothing needs the node. A Kubernetes node was empty. A Ray node was idle for longer than the idle timeout, or work that waits at a limit needs its place.", "";
    Self::Removed { cause: RemovalCause::MaxPerPool } => "removed_max_per_pool", "The pool has more nodes than its maximum allows.", "";
    Self::Removed { cause: RemovalCause::MaxTotal } => "removed_max_total", "The cluster has more nodes than its maximum allows.", "";
    Self::Removed { cause: RemovalCause::Outdated } => "removed_outdated", "The node was launched with an older configuration.", "";
    Self::Removed { cause: RemovalCause::Expired } => "removed_expired", "The node has reached the `max_age` of its pool.", "";
    Self::Removed { cause: RemovalCause::Broken } => "removed_broken", "The node had lost a device, or had one of `repair.conditions`, for `repair.after`.", "";
    Self::Removed { cause: RemovalCause::RemovedFromConfig } => "removed_pool_gone", "The node's pool is no longer configured.", "";
    Self::Removed { cause: RemovalCause::UnneededWhileStarting | RemovalCause::NeverNeeded } => "removed_pending_idle", "The node was still starting or has just joined, and nothing needs it any longer.", "";
    Self::Removed { cause: RemovalCause::PoolRefused } => "removed_pool_refused", "A queued launch was cancelled because its pool is backing off. Other pools take over its demand.", "";
    Self::Removed { cause: RemovalCause::Surplus } => "removed_surplus", "There were more workers than the scheduler requested.", "";
    Self::Removed { cause: RemovalCause::Requested } => "removed_asked", "An operator asked to drain this node, or the Polars scheduler asked to delete this worker.", "";
    Self::Removed { cause: RemovalCause::Underused } => "removed_underused", "The node was underutilized, and its pods fit on other nodes.", "";
    Self::Removed { cause: RemovalCause::Consolidated } => "removed_consolidated", "Its pods or tasks can run for less: on the other nodes, or on cheaper ones that replace it.", "";
    Self::Removed { cause: RemovalCause::Unready } => "removed_unready", "The node was not ready for too long.", "";
    Self::Removed { cause: RemovalCause::Reclaimed } => "removed_reclaimed", "The provider announced that it will take the machine away: a spot interruption, maintenance or a time limit.", "";
    Self::Removed { cause: RemovalCause::Shutdown } => "removed_shutdown", "`ostler down` removes all nodes that Ostler launched.", "";
    Self::Removed { cause: RemovalCause::HandedBack } => "handed_back", "`ostler handover` has given the node back to Karpenter. It keeps running.", "";
    Self::Removed { .. } => "removed", "The node is removed.", "";
    Self::DrainRejected { .. } => "drain_rejected", "The cluster rejected the drain because the node is in use again. The node stays.", "";
    Self::DrainFailed { .. } => "drain_failed", "The drain could not be started. The node stays.", "";
    Self::DrainOverdue { .. } => "drain_overdue", "The cluster did not start the drain in time. The node stays.", "";
    Self::MachineLeftOver => "machine_left_over", "The node is drained or gone. Its machine is terminated.", "";
    Self::MachineOwnedByOther => "machine_owned_by_other", "The record is closed because its machine belongs to another record now.", "";
    Self::TerminationRefused { .. } => "termination_refused", "The provider could not terminate the machine. Ostler keeps trying, less and less often.", "The machine may still cost money: check the provider.";
    Self::TerminationOverdue { .. } => "termination_overdue", "The provider has not terminated the machine in time. Ostler tries again.", "The machine may still cost money: check the provider.";
    Self::Stuck { .. } => "stuck", "The node has been in the same state for too long.", "Check the provider and the cluster.";
    Self::BadRecord { .. } => "bad_record", "Something is inconsistent. It was corrected or ignored, and everything else was planned as usual.", "The message names the node, pool or request.";
    Self::Unreadable { .. } => "unreadable", "Part of what the cluster reported could not be understood and was skipped.", "";
    Self::UnknownNodeStatus { .. } => "unknown_node_status", "A node has a status that this version of Ostler does not know. The node is left alone.", "Is the cluster newer than Ostler?";
    Self::Infeasible { .. } => "infeasible", "No pool can take this demand at the moment.", "The message names the first obstacle of each pool, and there may be more.";
    Self::PodIgnored { .. } => "pod_ignored", "Ostler launches no node for this pod.", "";
    Self::Kept { .. } => "kept", "The node stays.", "";
    Self::NodeKept { .. } => "node_kept", "The node stays.", "";
    Self::RayNodeClosed { .. } => "ray_node_closed", "The Ray node has no CPUs for new work, because its load fits on other nodes or it must be removed. It is removed once it is idle, and holds no result that a program still refers to.", "To remove it regardless, run `ostler drain NODE`.";
    Self::NodeClosed { .. } => "node_closed", "The node should be removed, or its room is kept for large pods, so it has the taint `ostler.dev/closed:PreferNoSchedule`. The scheduler places a pod there only if no open node has room.", "`scale_down.close: false` turns this off.";
    Self::NotTaken { .. } => "not_taken", "A pod should fit on a node, but the scheduler has not placed it there for a long time. Ostler no longer keeps the node for it, and launches no more nodes of that pool for pods like it.", "`kubectl describe pod` shows the scheduler's reason. Ostler tries again when the pool changes, when such a pod runs there, or after `not_taken_retry`.";
    Self::TasksNotTaken { .. } => "tasks_not_taken", "A pending task or actor fits on a free node, but Ray has not started it there for `not_taken_after`. Ostler no longer counts on that node. If another node does not take the task either, Ostler launches no more nodes for it, and tries again after an hour. That wait doubles each time, up to a day.", "Must the task run on one particular node (`NodeAffinitySchedulingStrategy`)? If not, read the raylet's log on the node.";
    Self::HeadroomShort { .. } => "headroom_short", "A pool cannot keep all of its `headroom` free.", "The message names the reason: use a smaller `shape` or `count`, or raise the limit.";
    Self::NodesSmaller { .. } => "nodes_smaller", "Nodes have less than their node type declares. Ostler plans with what they have, and tries a new one for work that needs more (`pool_tried`).", "Correct `resources`, or pass them on to `ray start`. If a GPU is missing, check its driver.";
    Self::SizeUnknown => "size_unknown", "Work waits, and the size of a node type is not known: it has no `resources`, its provider has not told them, and none of its nodes has run. No work counts as impossible meanwhile.", "`ostler status` shows the provider's error, if there is one. Setting `resources` always helps.";
    Self::DemandCut => "demand_cut", "Ray reports exactly 100 different shapes of demand, the limit of a node. Others may be hidden.", "Start the head node with `RAY_max_resource_shapes_per_load_report=-1`.";
    Self::OtherAutoscaler { .. } => "other_autoscaler", "Ray's own autoscaler runs on the head node. It cannot launch nodes, but disagrees with Ostler about what to report.", "Start the head node with `--no-monitor`.";
    Self::NodesDiffer { .. } => "nodes_differ", "Nodes have taints that their pool does not declare, or lack labels that it does. Ostler plans with what they have.", "Correct the pool's `taints` and `labels`.";
    Self::PoolTried => "pool_tried", "Waiting work fits the pool as declared, but not the nodes that Ostler has seen of it. Ostler launches one machine to see whether those were odd ones. The next such trial comes after 10 minutes, and the wait doubles up to a day.", "If it repeats, declare the `resources`, `labels` and `taints` that the pool's nodes really have.";
    Self::NodeUnready => "node_unready", "The node of a running machine is not ready. After `scale_down.unready`, Ostler terminates the machine, unless a pod on it is protected.", "Check the machine and its kubelet. `ostler drain NODE` removes it earlier.";
    Self::NodesLeftOver { .. } => "nodes_left_over", "Node objects still exist although their machines were terminated. Without a cloud controller, nothing deletes them, and pods of StatefulSets on them are not created again.", "Run `kubectl delete node NAME`, and let your provider do that when it terminates a machine.";
    Self::DrainsKeepFailing { .. } => "drains_keep_failing", "Several drains of the node have failed in a row. The wait before the next one doubles each time, up to a day. It ends when the node is empty or broken, or when `drain.timeout` is raised.", "The node's event `ScaleDownFailed` names the cause. If pods need longer to start or to stop, raise `drain.timeout`.";
    Self::TooManyUnready { .. } => "too_many_unready", "Many nodes stopped being ready, or were deleted, at once. None of them is removed or replaced until most are back.", "Check the API server and the network before the nodes. `scale_down.max_unready` sets the limit.";
    Self::NodeDeleted => "node_deleted", "The Node object of a running machine was deleted. The machine is treated like that of a node that is not ready: it is terminated after `scale_down.unready`, unless too many nodes are affected.", "Restart its kubelet to register the node again, or run `ostler drain NODE` to terminate the machine now.";
    Self::Overdue { .. } => "overdue", "The node is too old, outdated, broken or above a maximum, but a pod on it may not be evicted.", "Wait for the pod to finish, or delete it.";
    Self::OverdueStateful { .. } => "overdue_stateful", "The Ray node is outdated or above a maximum, but has actors or bundles of a placement group, which would not survive a drain.", "Wait for that work to finish, or run `ostler drain NODE`.";
    Self::OverdueWithoutRoom { .. } => "overdue_without_room", "The Ray node should be replaced, but stays open: the limits leave no room for another node, and work could wait forever without this one. It is removed once it is idle.", "Raise the maximum by one, or run `ostler drain NODE`.";
    Self::OverdueWithQueue { .. } => "overdue_with_queue", "The Ray node should be removed and is closed, but Ray queues tasks on it and starts them as soon as CPUs are freed. It is removed after the next gap in the queue.", "Wait for the queue to end, or run `ostler drain NODE`, which can lose the result of the node's last task.";
    Self::DeviceLost { .. } => "device_lost", "The node is Ready, but offers fewer of a device than it once did. It is closed, and replaced after `repair.after`.", "Read the log of its device plugin. If you change devices on purpose, set `repair.devices: false`.";
    Self::NodeCondition { .. } => "node_condition", "The node is Ready, but has one of `repair.conditions`. It is closed, and replaced after `repair.after`.", "`kubectl describe node` shows the condition's message.";
    Self::TooManyBroken { .. } => "too_many_broken", "Many nodes of a pool or of the cluster are broken at once. New ones would probably break too, so none of them is closed or replaced.", "Look for a common cause, such as a driver or an image. `ostler drain NODE` removes one node, and `repair.max_broken` sets the limit.";
    Self::Scheduled { .. } => "scheduled_min", "The pool's `schedule` raises its minimum at this time.", "";
    Self::LimitReached { .. } => "limit_reached",
        "The pool cannot grow: another machine would exceed one of the `limits`. Machines count from their launch until they are gone.",
        "Raise the limit that the message names.";
    Self::RenewalDue { .. } => "renewal_due", "The node's image or node class has changed, or its NodeClaim will expire. It is renewed within the budgets.", "";
    Self::DrainedFirst { .. } => "drained_first",
        "The pool has no room for the replacement of a node, so the node is removed first (`drain_first`). Its pods wait for the new one.", "";
    Self::IdleWarning { .. } => "idle_warning",
        "Nothing runs or waits in the cluster. It will soon be stopped (`idle_stop`).", "To keep the cluster, run any task.";
    Self::IdleStop { .. } => "idle_stop",
        "The cluster has been idle for `idle_stop.after`. Ostler runs the command or calls the webhook.",
        "If the cluster keeps running, read Ostler's log.";
    Self::PoolGone => "pool_gone", "A pool that still has nodes is no longer configured. Its nodes are removed once their pods fit on other nodes.", "To keep them, put the pool back into the configuration.";
    Self::Acted { .. } => "action", "An operator paused or resumed scaling, drained or protected a node, capped a pool, or adopted a machine.", "";
    Self::Protected => "protected", "The node is not scaled down, even if it is idle, outdated or above a maximum.", "Remove its protection in the console.";
    Self::DisruptionPaused => "disruption_paused", "An operator paused disruption. Nodes are still launched, and are drained only by order or before their provider takes them away.", "Run `ostler resume`.";
    Self::WorkloadHeld { why: HoldReason::Paused } => "paused", "Nothing is launched or removed because an operator paused scaling.", "Resume scaling in the console.";
    Self::Would { .. } => "would", "What Ostler would do if it were not in shadow mode.", "";
    Self::WorkloadHeld { why: HoldReason::Shadow } => "shadow", "Ostler is in shadow mode: it reports what it would do, and changes nothing.", "Remove `shadow` from the configuration, or `--shadow` from the command line.";
    Self::WorkloadHeld { why: HoldReason::NoHead } => "held_no_head", "Nothing is launched or removed because the cluster has no running head node.", "Start the head node.";
    Self::WorkloadHeld { why: HoldReason::OtherAutoscaler { .. } } => "held_other_autoscaler", "Nothing is launched or removed because another autoscaler launches nodes for the same cluster.", "Stop one of the two. Ray's own autoscaler stops when the head node is started with `--no-monitor`.";
    Self::WorkloadHeld { why: HoldReason::OtherCluster { .. } } => "held_other_cluster", "Nothing is launched or removed because the observed cluster is not the one that the machines on record joined.", "Correct the workload's address or kubeconfig. If their cluster is gone, run the `ostler adopt` command that `ostler status` shows.";
    Self::WorkloadHeld { why: HoldReason::NodesElsewhere { .. } } => "held_nodes_elsewhere", "Nothing is launched or removed because the provider's machines have joined a cluster, and the observed one has none of their nodes.", "Point the workload's `kubeconfig` at the cluster that the machines join.";
    Self::WorkloadHeld { why: HoldReason::StoreCopied } => "held_store_copied", "Nothing is launched or removed because the store is a copy from another host or port, and its workers may serve another scheduler.", "Give a second cluster a new store. If the service has only moved, run the `ostler adopt` command that `ostler status` shows.";
    Self::WorkloadHeld { .. } => "held_unobserved", "Nothing is launched or removed because the cluster cannot be observed.", "Is it running? Are the address and the token right?";
    Self::ProviderHeld { .. } => "held_provider_failure", "Nothing is launched or removed in the provider's pools because it cannot list its machines.", "The message names the cause.";
    Self::SessionChanged { .. } => "session_changed", "The cluster's control plane was restarted or replaced.", "";
    Self::TargetAccepted { .. } => "target_accepted", "The scheduler requested a number of workers. It applies until the next request.", "";
    Self::TargetClamped { .. } => "target_clamped", "The scheduler requested a number of workers outside the configured limits. The nearest limit applies.", "Change `min` or `max` of the pools to allow it.";
    Self::KeepWins { .. } => "target_keep_wins", "The scheduler wants to keep more workers than it requested. All of them stay.", "";
    Self::NamesUnknown { .. } => "target_names_unknown", "The scheduler named workers that do not exist (any longer). These names are ignored.", "";
    Self::TargetRefused { .. } => "target_refused", "The request was refused: it needs fewer workers and names some to keep, but the provider cannot choose which machines it terminates. Nothing changed.", "Use a provider that can choose, or wait until no query runs.";
    Self::TargetNameUnknown { .. } => "target_name_unknown", "The request was refused: it needs fewer workers and names one to keep that Ostler does not know, so it could be any of them.", "Start workers with the name in `OSTLER_INSTANCE_ID`, or with the id of their machine.";
    Self::TargetShort { .. } => "target_short", "Some requested workers cannot be launched at the moment.", "`ostler status` shows what is wrong with the pools.";
    Self::TargetHeld { .. } => "target_held", "There are more workers than requested, but they are protected or their provider cannot be reached.", "";
    Self::KeptUnready { .. } => "kept_unready", "A node does not respond or is not ready, but stays because the scheduler protects it or pods run on it.", "Is the readiness probe right?";
    Self::Illegal { .. } => "illegal", "Ostler tried an impossible state change. The record was left as it is. This is a bug in Ostler.", "Please report it, with a recording (`ostler run --record DIR`).";
}
