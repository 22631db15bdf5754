//! Simulates the drains of a removal or a replacement, to find out whether every pod would get a node.
//!
//! [`DrainSimulator::try_change`] takes these steps:
//!
//! 1. Add the change's new machines to the simulated cluster.
//! 2. Release the headroom that the pods could take, because kube-scheduler does not see headroom.
//! 3. Drain the old machines one by one. Each pod goes, in the order of eviction, where the scheduler would put it.
//! 4. Place the headroom again, in the room that is left.
//!
//! The result is a [`Trial`], which the caller either commits, so that later changes start from it, or undoes.
//!
//! A [`Change`] is a set of machines to remove, with the machines to launch in their place, if any. *Headroom* is room
//! that is kept free for future pods. It is simulated with placeholder pods, and a [`HeadroomClaim`] is the headroom
//! that one source, such as a CapacityBuffer, asks for.

use super::candidates::Candidates;
use super::destinations::{Accepts, Destinations, MovingPod, WorkLimitReached};
use super::eviction_order::{EvictionOrder, EvictionWaves, has_required_affinity};
use super::headroom_tracker::HeadroomTracker;
use super::proposal::PlannedMove;
use super::topology_spread::{self, ProtectedSpreads};
use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::headroom::{self, HeadroomClaim, Reservation};
use crate::kubernetes::scale_up::ScaleUpResult;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::scheduler::predict::score::{self, ScoreFn};
use crate::kubernetes::scheduler::predict::{FeasibleNode, Order, PodMove, Variant, predict};
use crate::kubernetes::simulation::{Checkpoint, NodeOrigin, Simulation};
use crate::kubernetes::types::{Change, CloseReason, NoPlaceReason};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{LaunchCause, PoolIx, RemovalCause, SpecIx};

/// Why a simulated drain failed. `pod` is an index into the cluster's pods.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DrainError {
    /// The pod fits on no other node. The reason is determined only if the change adds no machine.
    Unschedulable { pod: u32, reason: Option<NoPlaceReason> },
    /// The pod fits only in the topology domain that has all of its other replicas.
    CollapsesSpread { pod: u32 },
    /// Headroom would have no room on the remaining nodes.
    NoRoomForHeadroom,
    /// This plan has reached its work limit.
    WorkLimit,
}

impl From<WorkLimitReached> for DrainError {
    fn from(_: WorkLimitReached) -> Self {
        Self::WorkLimit
    }
}

/// The machine at which a change failed, and why.
pub(super) struct DrainFailure {
    pub(super) machine: MachineIx,
    pub(super) error: DrainError,
}

/// A change that has been applied to the simulation, and must be either committed or undone.
pub(super) struct Trial {
    /// The state of the simulation that an undo restores.
    before: Checkpoint,
    /// The drained nodes, each with the [`Accepts`] (which pods may move to it) that it had before the trial.
    drained: Vec<(NodeIx, Accepts)>,
    /// The index of each moved pod, with its new node.
    moves: Vec<(u32, NodeIx)>,
    /// The headroom that was released before the pods moved.
    released_headroom: Vec<Reservation>,
    /// Where the released headroom was placed afterwards.
    placed_headroom: Vec<Reservation>,
    /// The headroom whose room the pods are likely to take, and that would then need new nodes.
    pub(super) displaced_headroom: Vec<HeadroomClaim>,
}

impl Trial {
    /// The new node of each moved pod.
    pub(super) fn destinations(&self) -> impl Iterator<Item = NodeIx> {
        self.moves.iter().map(|&(_, node)| node)
    }
}

/// Which headroom a trial releases before the pods move.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReleaseScope {
    /// Only the headroom on the drained nodes. This is the best case, in which the pods avoid all other headroom.
    DrainedNodes,
    /// Also the headroom on every node to which the scheduler could move the pods.
    ReachableNodes,
}

/// One pod, or the headroom for one pod, that needs room on a new machine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct NeededRoom {
    pub(super) spec: SpecIx,
    /// The pool in which the room must be. Only headroom can have one.
    pub(super) required_pool: Option<PoolIx>,
}

impl NeededRoom {
    const fn for_pod(spec: SpecIx) -> Self {
        Self { spec, required_pool: None }
    }
}

/// A number of pending pods with the same spec.
#[derive(Clone, Copy)]
pub(super) struct PendingPods {
    pub(super) spec: SpecIx,
    pub(super) count: usize,
}

/// Simulates changes, and keeps track of those that were committed.
#[derive(Clone)]
pub(super) struct DrainSimulator {
    pub(super) destinations: Destinations,
    /// The machines to which committed changes, or drains in progress, move pods.
    pub(super) receivers: BTreeSet<MachineIx>,
    pub(super) headroom: HeadroomTracker,
    release_scope: ReleaseScope,
    /// The machines that are tainted during drains, so that the evicted pods do not take their headroom.
    pub(super) closed_for_headroom: BTreeMap<MachineIx, CloseReason>,
    eviction_order: EvictionOrder,
    /// The scoring function that chooses among the nodes on which a pod fits.
    score: ScoreFn,
}

impl DrainSimulator {
    /// Creates a simulator that places pods as kube-scheduler would.
    pub(super) fn new(
        sim: &Simulation<'_>,
        scale_up: &ScaleUpResult,
        candidates: &Candidates<'_>,
        headroom: HeadroomTracker,
    ) -> Self {
        let release_scope =
            if headroom.can_release_all { ReleaseScope::ReachableNodes } else { ReleaseScope::DrainedNodes };
        Self {
            eviction_order: EvictionOrder::new(sim, candidates.budgets.pdbs.clone()),
            destinations: Destinations::new(sim, candidates, &headroom),
            receivers: scale_up.drain_receivers.clone(),
            release_scope,
            headroom,
            closed_for_headroom: BTreeMap::new(),
            score: score::default_scheduler,
        }
    }

    /// Returns a copy that packs pods as tightly as it can.
    pub(super) fn with_tight_packing(&self) -> Self {
        let mut tight =
            Self { score: score::best_fit, release_scope: ReleaseScope::DrainedNodes, ..self.clone() };
        tight.destinations.score_fewer_nodes();
        tight
    }

    /// Applies the change to the simulation. Fails, and leaves the simulation unchanged, if a pod or the drained nodes'
    /// headroom has no room elsewhere, or the work limit is reached.
    pub(super) fn try_change(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
    ) -> Result<Trial, DrainFailure> {
        let mut likely = self.try_with_scope(sim, change, self.release_scope)?;
        if likely.displaced_headroom.is_empty() {
            return Ok(likely);
        }

        // The scheduler will probably put pods into room meant for headroom. But scale-up restores headroom only
        // after that has happened. So simulate again with the other nodes' headroom in place, and require the pods to
        // fit then too. The caller gets that second trial, with the headroom that the first one displaced.
        let displaced_headroom = core::mem::take(&mut likely.displaced_headroom);
        self.undo(sim, likely);
        let trial = self.try_with_scope(sim, change, ReleaseScope::DrainedNodes)?;
        Ok(Trial { displaced_headroom, ..trial })
    }

    /// Simulates the change once, after releasing the headroom in `scope`.
    fn try_with_scope(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
        scope: ReleaseScope,
    ) -> Result<Trial, DrainFailure> {
        let mut trial = self.begin_trial(sim, &change.remove, scope)?;
        self.destinations.new_nodes = add_new_machines(sim, change);
        let result = self.move_pods_and_headroom(sim, &change.remove, &mut trial);
        self.destinations.new_nodes.clear();

        let failure = match result {
            // Even in the best case, the headroom of the drained nodes has no room elsewhere.
            Ok(()) if scope == ReleaseScope::DrainedNodes && !trial.displaced_headroom.is_empty() => {
                DrainFailure { machine: change.remove[0], error: DrainError::NoRoomForHeadroom }
            }
            Ok(()) => return Ok(trial),
            Err(failure) => failure,
        };
        self.undo(sim, trial);
        Err(failure)
    }

    /// Moves the pods first, and then the headroom into the room that they leave.
    fn move_pods_and_headroom(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        trial: &mut Trial,
    ) -> Result<(), DrainFailure> {
        let claims = headroom::release(sim, &trial.released_headroom);
        self.drain_machines(sim, machines, trial)?;

        let Ok(placement) = self.headroom.place_again(sim, &mut self.destinations, machines, claims) else {
            return Err(DrainFailure { machine: machines[0], error: DrainError::WorkLimit });
        };
        trial.placed_headroom = placement.reservations;
        trial.displaced_headroom = placement.missing;
        Ok(())
    }

    /// Simulates the change as if the scheduler chose nodes by `score`, and undoes it. Returns the displaced headroom.
    pub(super) fn dry_run(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
        score: ScoreFn,
    ) -> Result<Vec<HeadroomClaim>, DrainFailure> {
        let usual_score = core::mem::replace(&mut self.score, score);
        let trial = self.try_change(sim, change);
        self.score = usual_score;

        let trial = trial?;
        let displaced_headroom = trial.displaced_headroom.clone();
        self.undo(sim, trial);
        Ok(displaced_headroom)
    }

    /// Counts how many of the pending pods would fit on the change's new nodes, or, if it adds none, on the nodes to
    /// which it moves pods. Returns 0 if the change is not feasible. Leaves the simulation unchanged.
    pub(super) fn count_schedulable_after(
        &mut self,
        sim: &mut Simulation<'_>,
        change: &Change,
        pending: PendingPods,
    ) -> usize {
        let first_new = sim.new_machines.len();
        let Ok(trial) = self.try_change(sim, change) else { return 0 };

        let nodes: Vec<NodeIx> = if change.add.is_empty() {
            trial.destinations().collect()
        } else {
            sim.new_machines[first_new..].iter().map(|new_machine| new_machine.node).collect()
        };
        let placed = place_first_fit(sim, &nodes, pending);
        self.undo(sim, trial);
        placed
    }

    /// Keeps the trial, so that later changes start from it. Returns the moves of pods to existing machines.
    pub(super) fn commit(&mut self, sim: &Simulation<'_>, trial: Trial) -> Vec<PlannedMove> {
        let drained = trial.drained.iter().map(|&(node, _)| node);
        self.headroom.record_change(&trial.released_headroom, &trial.placed_headroom, drained);

        let mut moves = Vec::with_capacity(trial.moves.len());
        for (pod, node) in trial.moves {
            if let NodeOrigin::Machine(destination) = sim.origin(node) {
                moves.push(PlannedMove { pod, destination });
                self.receivers.insert(destination);
            }
        }
        moves
    }

    /// Reverts the simulation to its state before the trial.
    pub(super) fn undo(&mut self, sim: &mut Simulation<'_>, trial: Trial) {
        sim.revert(&trial.before);
        for (node, accepts) in trial.drained {
            self.destinations.set_accepts(node, accepts);
        }
    }

    /// Packs the pods and the headroom of `machines` tightly onto the other nodes. Returns the trial, and the demand
    /// that is left for new machines, which includes `pending`. Returns `None` if the work limit is reached.
    ///
    /// With `remove_nodes`, the old nodes no longer count as domains of topology spread constraints.
    pub(super) fn leftover_demand(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        remove_nodes: bool,
        pending: Option<PendingPods>,
    ) -> Option<(Trial, Vec<NeededRoom>)> {
        let trial = self.begin_trial(sim, machines, ReleaseScope::DrainedNodes).ok()?;
        let Ok(leftover) = self.pack_tightly(sim, machines, &trial.released_headroom, remove_nodes, pending)
        else {
            self.undo(sim, trial);
            return None;
        };
        Some((trial, leftover))
    }

    /// Does the packing for [`Self::leftover_demand`].
    fn pack_tightly(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        reservations: &[Reservation],
        remove_nodes: bool,
        pending: Option<PendingPods>,
    ) -> Result<Vec<NeededRoom>, WorkLimitReached> {
        let claims = headroom::release(sim, reservations);
        let spreads = ProtectedSpreads::new(sim, machines);

        // Take all pods off their nodes, and sort them from large to small.
        let mut pods = Vec::new();
        for &machine in machines {
            let Some(node) = sim.nodes[machine] else { continue };
            let movable: Vec<BoundPod> = sim.movable_pods(machine).collect();
            evict(sim, node, &movable, remove_nodes);
            pods.extend(movable.into_iter().map(|pod| MovingPod::new(sim, machine, pod.spec)));
        }
        pods.sort_by_key(|pod| Reverse((sim.cluster.request(pod.spec), sim.spec_rank[pod.spec])));

        // The pending pods are left for the new machines. The others try the remaining nodes first.
        let mut leftover = match pending {
            Some(pending) => alloc::vec![NeededRoom::for_pod(pending.spec); pending.count],
            None => Vec::new(),
        };
        let specs = pods.iter().map(|pod| pod.spec).chain(pending.map(|pending| pending.spec));
        let dependents: BTreeSet<SpecIx> = specs.filter(|&spec| has_required_affinity(sim, spec)).collect();
        for pod in pods {
            // Where a pod can run depends on the new nodes if it spreads over hosts, or if another pod has a required
            // affinity to it. So it is placed when those nodes are chosen.
            let is_affinity_target =
                dependents.iter().any(|&dependent| sim.cluster.has_affinity_to(dependent, pod.spec));
            if is_affinity_target || topology_spread::spreads_over_hosts(sim, pod.spec) {
                leftover.push(NeededRoom::for_pod(pod.spec));
                continue;
            }

            if let Some(node) = self.destinations.best_node(sim, pod, &spreads, score::best_fit)? {
                sim.cluster.place(pod.spec, node);
            } else {
                leftover.push(NeededRoom::for_pod(pod.spec));
            }
        }

        // The headroom gets the room that the pods leave.
        let placement = self.headroom.place_again(sim, &mut self.destinations, machines, claims)?;
        for group in placement.missing.iter().flat_map(|claim| &claim.groups) {
            let demand = NeededRoom { spec: group.spec, required_pool: group.required_pool };
            leftover.extend(core::iter::repeat_n(demand, group.unplaced_count() as usize));
        }
        Ok(leftover)
    }

    /// Prepares the destinations for everything that will move, rules out `machines` as destinations, and takes a
    /// checkpoint.
    fn begin_trial(
        &mut self,
        sim: &Simulation<'_>,
        machines: &[MachineIx],
        scope: ReleaseScope,
    ) -> Result<Trial, DrainFailure> {
        // The specs of the headroom are prepared together with those of the first machine.
        let released_headroom = self.headroom_to_release(sim, machines, scope);
        let mut specs: BTreeSet<SpecIx> =
            released_headroom.iter().map(|reservation| reservation.spec).collect();
        for &machine in machines {
            specs.extend(sim.movable_specs(machine));
            for spec in core::mem::take(&mut specs) {
                if self.destinations.prepare_shortlist(sim, &self.headroom, spec).is_err() {
                    return Err(DrainFailure { machine, error: DrainError::WorkLimit });
                }
            }
        }

        let mut drained = Vec::new();
        for node in machines.iter().filter_map(|&machine| sim.nodes[machine]) {
            drained.push((node, self.destinations.set_accepts(node, Accepts::Nothing)));
        }
        Ok(Trial {
            before: sim.checkpoint(),
            drained,
            moves: Vec::new(),
            released_headroom,
            placed_headroom: Vec::new(),
            displaced_headroom: Vec::new(),
        })
    }

    /// The headroom reservations that a drain of `machines` releases.
    fn headroom_to_release(
        &self,
        sim: &Simulation<'_>,
        machines: &[MachineIx],
        scope: ReleaseScope,
    ) -> Vec<Reservation> {
        let mut nodes: BTreeSet<NodeIx> = machines.iter().filter_map(|&machine| sim.nodes[machine]).collect();
        let moves_anything = nodes.iter().any(|&node| self.headroom.is_on(node))
            || machines.iter().any(|&machine| sim.has_movable_pods(machine));

        if moves_anything && scope == ReleaseScope::ReachableNodes {
            let is_forced = topology_spread::must_be_removed(sim, machines[0]);
            let is_reachable =
                |&node: &NodeIx| self.destinations.accepts_from(sim, node, machines[0], is_forced);
            nodes.extend(self.headroom.nodes().filter(is_reachable));
        }
        nodes.into_iter().flat_map(|node| self.headroom.reservations_on(node)).copied().collect()
    }

    /// Drains the machines one after the other.
    fn drain_machines(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        trial: &mut Trial,
    ) -> Result<(), DrainFailure> {
        // A drained node is a topology domain without replicas, which restricts pods that spread over hosts. So the
        // machines with these pods are drained last, and each only after the earlier nodes have been deleted.
        let has_host_spread = |&machine: &MachineIx| {
            sim.movable_specs(machine).any(|spec| topology_spread::spreads_over_hosts(sim, spec))
        };
        let (with_host_spread, others): (Vec<_>, Vec<_>) =
            machines.iter().copied().partition(has_host_spread);
        let waits_for_node_deletion = !with_host_spread.is_empty() && machines.len() > 1;

        for machine in others.into_iter().chain(with_host_spread) {
            self.drain_machine(sim, machine, trial).map_err(|error| DrainFailure { machine, error })?;
            if waits_for_node_deletion && let Some(node) = sim.nodes[machine] {
                sim.cluster.remove_node(node);
            }
        }
        Ok(())
    }

    /// Moves the pods of one machine to other nodes, and records the moves in the trial.
    fn drain_machine(
        &mut self,
        sim: &mut Simulation<'_>,
        machine: MachineIx,
        trial: &mut Trial,
    ) -> Result<(), DrainError> {
        let Some(node) = sim.nodes[machine] else { return Ok(()) };

        // Until it is deleted, the node is an empty domain for pods with a topology spread constraint.
        let has_spread = sim
            .movable_specs(machine)
            .any(|spec| sim.cluster.spec(spec).is_some_and(|spec| !spec.spread.is_empty()));

        // A drain evicts an app's last replica only once another is ready elsewhere. If the replicas have a required
        // affinity to each other, that last one ties the evicted ones to this node's domain. Removing the node from the
        // simulation would hide that deadlock, so it stays unless it is broken.
        let has_self_affinity =
            |spec: SpecIx| self.eviction_order.replicas(spec) > 1 && sim.cluster.has_affinity_to(spec, spec);
        let may_remove_node = sim.machine(machine).forced_replacement == Some(RemovalCause::Broken)
            || !sim.movable_specs(machine).any(has_self_affinity);

        let remove_node = may_remove_node && !has_spread;
        let mut moves = self.reschedule_pods(sim, machine, node, remove_node);

        // A pod that the empty domain keeps pending may be allowed to wait until the node is deleted.
        if matches!(moves, Err(DrainError::Unschedulable { .. }))
            && may_remove_node
            && has_spread
            && topology_spread::pods_may_wait_for_node_deletion(sim, machine)
        {
            let remove_node = true;
            moves = self.reschedule_pods(sim, machine, node, remove_node);
        }
        trial.moves.extend(moves?);
        Ok(())
    }

    /// Evicts the pods of a machine, and places each where the scheduler would. Returns the index of each pod with its
    /// new node. With `remove_node`, the pods are scheduled as if the old node had already been deleted.
    fn reschedule_pods(
        &mut self,
        sim: &mut Simulation<'_>,
        machine: MachineIx,
        node: NodeIx,
        remove_node: bool,
    ) -> Result<Vec<(u32, NodeIx)>, DrainError> {
        // A Job's pod is not evicted, but later Jobs will need room elsewhere. So it is placed like any other pod,
        // unless a replacement for the machine has already been launched.
        let is_being_replaced = sim.machine(machine).is_being_replaced();
        let pods =
            sim.movable_pods(machine).filter(|pod| !(is_being_replaced && pod.must_complete())).collect();
        let EvictionWaves { immediate, delayed } = self.eviction_order.waves(sim, pods);
        let checkpoint = sim.cluster.checkpoint();
        let spreads = ProtectedSpreads::new(sim, &[machine]);

        // A delayed pod stays on the old node, and counts for topology spread constraints there, until its turn.
        let evicted_at_once = immediate.len() + if remove_node { delayed.len() } else { 0 };
        let pods = [immediate, delayed].concat();
        evict(sim, node, &pods[..evicted_at_once], remove_node);
        let mut queue = Vec::with_capacity(pods.len());
        for (index, pod) in pods.iter().enumerate() {
            let from = if index < evicted_at_once { None } else { Some(node) };
            queue.push(PodMove { spec: pod.spec, from });
        }

        // Ostler evicts the pods itself, so it knows their order.
        let variant = Variant { order: Order::AsGiven, score: self.score };
        let result = predict(sim, &queue, variant, |sim, index, feasible| {
            self.require_feasible_nodes(sim, machine, pods[index], &spreads, feasible)
        });
        if result.is_err() {
            sim.cluster.revert(checkpoint);
        }
        let new_nodes = result?;

        // For the pods of other machines, the empty node still exists until it is really deleted.
        sim.cluster.restore_node(node);
        Ok(pods.iter().map(|pod| pod.index).zip(new_nodes.into_iter().flatten()).collect())
    }

    /// Fills `feasible` with nodes to which a pod of `machine` can move. If there is none, returns why.
    fn require_feasible_nodes(
        &mut self,
        sim: &Simulation<'_>,
        machine: MachineIx,
        pod: BoundPod,
        spreads: &ProtectedSpreads,
        feasible: &mut Vec<FeasibleNode>,
    ) -> Result<(), DrainError> {
        let mut moving_pod = MovingPod::new(sim, machine, pod.spec);
        moving_pod.allows_short_lived_node |= pod.must_complete();
        self.destinations.list_feasible(sim, moving_pod, spreads, feasible)?;
        if !feasible.is_empty() {
            return Ok(());
        }

        // Find out whether the pod would fit if all of its replicas were allowed to end up in one topology domain.
        if !spreads.at_risk(sim, pod.spec).is_empty() {
            self.destinations.list_feasible(sim, moving_pod, &ProtectedSpreads::default(), feasible)?;
            if !feasible.is_empty() {
                return Err(DrainError::CollapsesSpread { pod: pod.index });
            }
        }
        Err(DrainError::Unschedulable {
            pod: pod.index,
            reason: self.destinations.explain_no_fit(sim, moving_pod),
        })
    }
}

/// Places each pending pod on the first of `nodes` on which it fits. Returns how many were placed.
pub(super) fn place_first_fit(sim: &mut Simulation<'_>, nodes: &[NodeIx], pending: PendingPods) -> usize {
    let mut placed = 0;
    while placed < pending.count
        && let Some(&node) = nodes.iter().find(|&&node| sim.cluster.fits(pending.spec, node))
    {
        sim.cluster.place(pending.spec, node);
        placed += 1;
    }
    placed
}

/// Adds the change's new machines to the simulation, and returns their nodes.
fn add_new_machines(sim: &mut Simulation<'_>, change: &Change) -> Vec<NodeIx> {
    let mut nodes = Vec::new();
    for &(offering, count) in &change.add {
        for _ in 0..count {
            nodes.push(sim.add_machine(offering, LaunchCause::Replacement));
        }
    }
    nodes
}

/// Takes the pods off the node. With `remove_node`, also takes the node out of the simulated cluster, so that it no
/// longer counts as a topology domain.
fn evict(sim: &mut Simulation<'_>, node: NodeIx, pods: &[BoundPod], remove_node: bool) {
    for &pod in pods {
        sim.unplace(pod, node);
    }
    if remove_node {
        sim.cluster.remove_node(node);
    }
}
