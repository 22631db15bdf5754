//! Keeps consolidation from repeating a move of pods that did not help.
//!
//! A move has *bounced* if its drain timed out, or if the moved pods need a new machine again. For example, the
//! recreated pods start with larger requests, kube-scheduler places them worse than simulated, or a recurring job must
//! run beside them.
//!
//! When a node is drained to save money, a [`LastMove`] is stored for the controller (such as the ReplicaSet) of each
//! of its pods. Later plans watch for a bounce. After one, the pods are not moved again for a backoff that grows with
//! each bounce. A move is not blamed for what happens after the controller was scaled or the cluster's load has
//! changed. The *load* is the cluster's number of long-running pods.

use crate::draft::Draft;
use crate::memory::LastMove;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, EvictionBlocker, KubePolicy, Pod};
use ostler_model::{DrainMotive, LaunchCause, Millis, NodeId, Price, Timestamp};
use ostler_scaling::fleet::{MachineIx, Stage};
use ostler_scaling::kubernetes::tuning::{MOVE_BACKOFF, SAME_LOAD_PERCENT, Tuning};
use ostler_scaling::kubernetes::types::{Change, Decision, PlannedNode, ScalingInput};

/// The most bounced pods that are stored for one controller. At this number, all of its pods count as bounced.
const BOUNCED_PODS_MAX: usize = 20;
/// The most controllers whose last move is stored.
const CONTROLLERS_MAX: usize = 2_000;

/// The outcome of recent moves, summarized by node name. Moves of a controller that was scaled since are ignored.
#[derive(Default)]
pub(super) struct RecentMoves<'c> {
    /// The nodes with a pod that must not be moved yet.
    nodes_with_pods_in_backoff: BTreeSet<&'c str>,
    /// The result of [`Self::all_apps_moved_at`] for each node.
    moved_at: BTreeMap<&'c str, Option<Timestamp>>,
}

impl<'c> RecentMoves<'c> {
    /// `stages` yields the coarse lifecycle state of every machine, whether or not Ostler manages it.
    pub(super) fn new(
        draft: &Draft<'_>,
        policy: &KubePolicy,
        cluster: &'c Cluster,
        stages: impl Iterator<Item = Stage>,
    ) -> Self {
        let mut recent = Self::default();
        let last_moves = &draft.memory.kube.last_moves;
        if last_moves.is_empty() {
            return recent;
        }

        let now = draft.snapshot.now;
        // Experiments can switch single heuristics off. Normally, the backoff is on.
        let is_backoff_enabled = Tuning::without(&policy.ablated_rules).backs_off_after_failed_move;
        let counts = PodCounts::new(now, policy, cluster, stages);
        for (controller, pod) in pods_with_controller(cluster) {
            let Some(node) = pod.node.as_ref().map(NodeId::as_str) else { continue };
            let last_move =
                last_moves.get(controller).filter(|last| last.replicas == counts.replicas[controller]);

            if is_backoff_enabled && last_move.is_some_and(|last| last.forbids_moving(pod, &counts, now)) {
                recent.nodes_with_pods_in_backoff.insert(node);
            }

            // A move counts only if the load is exactly what it was then. `None` is less than any time, so a single pod
            // without such a move makes the node's entry `None`.
            let moved_at = last_move.filter(|last| last.load == Some(counts.load)).map(|last| last.at);
            let earliest = recent.moved_at.entry(node).or_insert(moved_at);
            *earliest = moved_at.min(*earliest);
        }
        recent
    }

    /// Whether the node has a pod that must not be moved yet, because its last move bounced.
    pub(super) fn has_pods_in_backoff(&self, node: &str) -> bool {
        self.nodes_with_pods_in_backoff.contains(node)
    }

    /// The earliest of the last moves of the controllers with pods on the node. `None` unless each of them was moved,
    /// and the load has been the same since.
    pub(super) fn all_apps_moved_at(&self, node: &str) -> Option<Timestamp> {
        self.moved_at.get(node).copied().flatten()
    }
}

/// Checks the stored moves for bounces, and stores new moves for the machines that this plan drains to save money.
pub(super) fn update_moves(
    draft: &mut Draft<'_>,
    input: &ScalingInput<'_>,
    decision: &Decision,
    drained_for_cost: &[MachineIx],
) {
    if drained_for_cost.is_empty() && draft.memory.kube.last_moves.is_empty() {
        return;
    }

    let counts = PodCounts::from_input(input);
    let last_moves = &mut draft.memory.kube.last_moves;
    last_moves.retain(|_, last_move| last_move.is_recent(input.now));
    // `load: None` marks a move after which the load has changed. Single pods can then no longer bounce.
    for last_move in last_moves.values_mut() {
        if !counts.has_same_load(last_move) {
            last_move.load = None;
        }
    }

    detect_bounced_pods(draft, input, decision, &counts);
    for replacement in &decision.replacements {
        detect_undone_moves(draft, input, &counts, replacement);
    }

    record_moves(draft, input, &counts, drained_for_cost);
}

/// Stores a move for each controller that has pods on one of the machines. Past [`CONTROLLERS_MAX`], only the existing
/// entries are updated.
fn record_moves(
    draft: &mut Draft<'_>,
    input: &ScalingInput<'_>,
    counts: &PodCounts<'_>,
    machines: &[MachineIx],
) {
    let last_moves = &mut draft.memory.kube.last_moves;
    for controller in controllers_on(input, machines) {
        if last_moves.len() < CONTROLLERS_MAX || last_moves.contains_key(controller) {
            let last_move = last_moves.entry(controller.clone()).or_default();
            last_move.start(input.now, counts.replicas[controller], counts.load);
        }
    }
}

/// Records a bounce for each pod that was recreated by a move and now needs more capacity.
fn detect_bounced_pods(
    draft: &mut Draft<'_>,
    input: &ScalingInput<'_>,
    decision: &Decision,
    counts: &PodCounts<'_>,
) {
    let pods = &input.cluster.pods;

    // Pending pods that wait for a new machine, or for a drain to be cancelled.
    for &(pod, planned_node) in &decision.placed {
        let needs_more_capacity = match planned_node {
            PlannedNode::New(..) => true,
            PlannedNode::Machine(machine) => {
                decision.cancelled_drains.contains(&machine) || input.machines[machine].stage.is_starting()
            }
        };
        if needs_more_capacity {
            record_bounce_if_recreated(draft, &pods[pod], counts, input.now);
        }
    }

    // A new pod that has used up the headroom (the configured spare capacity) is running, but causes a launch all the
    // same.
    if decision.launches.iter().any(|launch| launch.cause == LaunchCause::Headroom) {
        let drain_timeout = draft.snapshot.policy.drain_grace;
        for pod in pods.iter().filter(|pod| input.now <= pod.created_at + drain_timeout) {
            record_bounce_if_recreated(draft, pod, counts, input.now);
        }
    }
}

/// Records a bounce if the pod was created during its controller's last move, and the controller has not been scaled.
fn record_bounce_if_recreated(draft: &mut Draft<'_>, pod: &Pod, counts: &PodCounts<'_>, now: Timestamp) {
    let Some(owner) = &pod.owner else { return };
    let Some(last_move) = draft.memory.kube.last_moves.get_mut(&owner.uid) else { return };

    // The API server rounds creation times down to a second.
    let during_move = last_move.at - Millis::secs(1)..=last_move.at + draft.snapshot.policy.drain_grace;
    if during_move.contains(&pod.created_at) && counts.replicas.get(&owner.uid) == Some(&last_move.replicas) {
        last_move.record_pod_bounce(pod, now);
    }
}

/// Records a bounce for all controllers on the old nodes of a replacement that shows their last move to be useless:
///
/// - The new machines are more expensive, which undoes the saving.
/// - The pods have moved to a node at the present load, and now get another machine of the same offering.
///
/// The forced replacement of a broken, expired or outdated node does not count.
fn detect_undone_moves(
    draft: &mut Draft<'_>,
    input: &ScalingInput<'_>,
    counts: &PodCounts<'_>,
    replacement: &Change,
) {
    let old_machines = replacement.remove.iter().map(|&machine| &input.machines[machine]);
    let new_price: Price =
        replacement.add.iter().map(|&(offering, count)| input.offerings[offering].price.times(count)).sum();
    let is_forced = old_machines.clone().any(|machine| machine.must_be_replaced());
    let repeats_last_move = counts.is_stable
        && old_machines.clone().any(|machine| {
            machine.apps_moved_at.is_some()
                && !machine.is_being_replaced()
                && replacement.add.iter().any(|&(offering, _)| machine.offering == Some(offering))
        });
    let costs_more = new_price > old_machines.map(|machine| machine.price).sum();
    if is_forced || !(costs_more || repeats_last_move) {
        return;
    }

    for controller in controllers_on(input, &replacement.remove) {
        if let Some(last_move) = draft.memory.kube.last_moves.get_mut(controller) {
            last_move.record_bounce(input.now);
            // An empty set means that all pods of the controller have bounced.
            last_move.pods.clear();
        }
    }
}

/// Records a bounced move for the pods on `nodes`, whose replacements were launched but whose drains never began.
pub(super) fn record_stalled_replacement(
    draft: &mut Draft<'_>,
    input: &ScalingInput<'_>,
    nodes: &BTreeSet<NodeId>,
) {
    let machines: Vec<MachineIx> = (0..input.machines.len())
        .map(MachineIx)
        .filter(|&machine| nodes.contains(&*input.machines[machine].name))
        .collect();

    record_moves(draft, input, &PodCounts::from_input(input), &machines);
    for node in nodes {
        record_drain_timeout(draft, node);
    }
}

/// Records a bounce for the pods that are still on a node whose drain has timed out.
pub(super) fn record_drain_timeout(draft: &mut Draft<'_>, node: &NodeId) {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return };

    for (controller, pod) in pods_with_controller(cluster).filter(|(_, pod)| pod.node.as_ref() == Some(node))
    {
        if let Some(last_move) = draft.memory.kube.last_moves.get_mut(controller) {
            last_move.record_pod_bounce(pod, draft.snapshot.now);
        }
    }
}

impl LastMove {
    /// Begins a new move of the controller's pods.
    fn start(&mut self, now: Timestamp, replicas: u32, load: u32) {
        // Earlier bounces no longer count if the controller was scaled, or if single pods bounced at another load.
        let was_scaled = self.replicas != replicas;
        let has_load_changed = self.load.is_none();
        let only_single_pods_bounced = !self.pods.is_empty();
        if was_scaled || (has_load_changed && only_single_pods_bounced) {
            *self = Self::default();
        }

        self.at = now;
        self.replicas = replicas;
        self.load = Some(load);
    }

    /// Starts a longer backoff, unless one is running. So a move counts once, however many of its pods bounce.
    fn record_bounce(&mut self, now: Timestamp) {
        if self.backoff_until() <= now {
            self.bounces = self.bounces.saturating_add(1);
            self.bounced_at = now;
            self.pods.clear();
        }
    }

    /// Records the bounce of a single pod, unless the load has changed since the move and may be the real cause.
    fn record_pod_bounce(&mut self, pod: &Pod, now: Timestamp) {
        if self.load.is_none() {
            return;
        }

        self.record_bounce(now);
        if self.pods.len() < BOUNCED_PODS_MAX {
            self.pods.insert(pod.uid.clone());
        }
    }

    /// Whether the backoff forbids moving this pod of the controller.
    fn forbids_moving(&self, pod: &Pod, counts: &PodCounts<'_>, now: Timestamp) -> bool {
        if now >= self.backoff_until() {
            return false;
        }

        // The whole controller has bounced, for example because a pod with a required affinity needed room beside it.
        // That room is needed at any load.
        if self.pods.is_empty() {
            return true;
        }

        // Single pods that bounced may find room once the load has changed.
        let has_bounced = self.pods.len() >= BOUNCED_PODS_MAX || self.pods.contains(&pod.uid);
        has_bounced && counts.has_same_load(self)
    }

    fn backoff_until(&self) -> Timestamp {
        self.bounced_at + MOVE_BACKOFF.delay_after(self.bounces)
    }

    /// Whether the entry is still needed. It expires after a quiet time as long as the backoff that another bounce
    /// would cause, counted from the move or from the end of its backoff, whichever is later.
    fn is_recent(&self, now: Timestamp) -> bool {
        let quiet_since = self.at.max(self.backoff_until());
        let next_backoff = MOVE_BACKOFF.delay_after(self.bounces.saturating_add(1));
        now < quiet_since + next_backoff
    }
}

/// The current numbers of movable pods. Load is measured in pods and not in requests, since a move may change the
/// requests for a while.
struct PodCounts<'c> {
    /// The number of pods of each controller, by its UID.
    replicas: BTreeMap<&'c Arc<str>, u32>,
    /// The number of pods of all controllers, without those that run to completion.
    load: u32,
    /// Whether no machine is draining or being terminated.
    is_stable: bool,
}

impl<'c> PodCounts<'c> {
    fn new(
        now: Timestamp,
        policy: &KubePolicy,
        cluster: &'c Cluster,
        mut stages: impl Iterator<Item = Stage>,
    ) -> Self {
        let is_stable = !stages.any(Stage::is_leaving);
        let mut counts = Self { replicas: BTreeMap::new(), load: 0, is_stable };

        for (controller, pod) in pods_with_controller(cluster) {
            // A pod and its replacement count as one.
            let count = u32::from(!pod.has_replacement());
            *counts.replicas.entry(controller).or_default() += count;
            // Pods that a drain to save money would let finish, such as those of Jobs, are not long-running.
            let runs_to_completion = cluster.eviction_blocker(pod, policy, DrainMotive::Saving, now)
                == Some(EvictionBlocker::MustComplete);
            if !runs_to_completion {
                counts.load += count;
            }
        }
        counts
    }

    fn from_input(input: &ScalingInput<'c>) -> Self {
        let stages = input.machines.iter().map(|machine| machine.stage);
        Self::new(input.now, input.policy, input.cluster, stages)
    }

    /// Whether the load is within `SAME_LOAD_PERCENT` of that at the time of the move, or is lower only during a drain.
    /// Always false once a change of the load has been recorded.
    fn has_same_load(&self, last_move: &LastMove) -> bool {
        let Some(load_at_move) = last_move.load else { return false };
        let tolerance = load_at_move.saturating_mul(SAME_LOAD_PERCENT) / 100;

        // Evicted pods are missing for a while, so a lower count during a drain is not a change.
        let is_lower_during_drain = self.load < load_at_move && !self.is_stable;
        load_at_move.abs_diff(self.load) <= tolerance || is_lower_during_drain
    }
}

/// The movable pods that have a controller, each with the controller's UID.
fn pods_with_controller(cluster: &Cluster) -> impl Iterator<Item = (&Arc<str>, &Pod)> {
    cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| Some((&pod.owner.as_ref()?.uid, pod)))
}

/// The UIDs of the controllers that have movable pods on the machines.
fn controllers_on<'c>(input: &ScalingInput<'c>, machines: &[MachineIx]) -> BTreeSet<&'c Arc<str>> {
    let nodes: BTreeSet<&str> = machines.iter().map(|&machine| &*input.machines[machine].name).collect();
    pods_with_controller(input.cluster)
        .filter(|(_, pod)| pod.node.as_ref().is_some_and(|node| nodes.contains(node.as_str())))
        .map(|(controller, _)| controller)
        .collect()
}
