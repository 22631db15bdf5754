//! Accounts for the drains that are in progress, and cancels those that the cluster can no longer afford.
//!
//! The pods of each draining node are placed on other nodes. The node itself is removed from the simulation if it will
//! soon be deleted. Otherwise it stays, because the scheduler counts it for topology spread constraints. A drain is
//! cancelled if its own pods no longer fit elsewhere, or if a pending pod needs the room. If the drain cannot be
//! cancelled, its pods are treated like pending pods, and may cause launches.
//!
//! Two kinds of earlier planning guide an evicted pod. Its *planned move* is the node that scale-down chose for it when
//! the drain began. The [`UnclaimedPlacements`] are the room that the previous plan assigned to pods on starting
//! machines.

use super::existing_nodes::{self, place_one_by_one};
use super::pending::{PendingGroup, PendingQueue};
use super::planned_placements::UnclaimedPlacements;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::{NodeOrigin, Simulation};
use crate::kubernetes::types::Machine;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Pod;
use ostler_model::{RemovalCause, SpecIx};

/// The simulated outcome of the drains that are in progress.
#[derive(Debug, Default)]
pub(super) struct Drains {
    /// The machines whose drains continue, each with the new places of its pods.
    continuing: BTreeMap<MachineIx, Vec<MovedPod>>,
    cancelled: Vec<MachineIx>,
    /// The machines whose drains continue although some of their pods fit on no running or starting node.
    with_unplaced_pods: BTreeSet<MachineIx>,
}

/// A pod of a draining node, and the node on which the simulation has placed it.
#[derive(Debug, Clone, Copy)]
struct MovedPod {
    /// The pod's index in the cluster's pods.
    index: u32,
    spec: SpecIx,
    destination: NodeIx,
}

/// How [`Drains::drain_together`] chooses the node for a pod.
#[derive(Clone, Copy)]
enum NodeChoice<'n> {
    /// The node that was planned when the drain began.
    AsPlanned,
    /// Of these nodes, the one that fits the pod and has the least free CPU, and then memory.
    Fullest(&'n [NodeIx]),
}

impl Drains {
    /// Moves the pods of all draining nodes in the simulation. Pods without a destination cancel their node's drain, or
    /// are added to `queue` if it cannot be cancelled.
    pub(super) fn simulate(
        sim: &mut Simulation<'_>,
        queue: &mut PendingQueue,
        planned: &mut UnclaimedPlacements,
    ) -> Self {
        let checkpoint = sim.cluster.checkpoint();
        let initially_planned = planned.clone();
        let mut drains = Self::default();
        let mut unplaced = drains.drain_one_by_one(sim, planned);

        // Before cancelling a drain or launching a node, check whether the pods fit in another order, or on other nodes
        // than were predicted.
        if !drains.cancelled.is_empty() || !unplaced.is_empty() {
            *planned = initially_planned;
            for machine in drains.cancelled {
                sim.accepts_pods[machine] = false;
            }
            let nodes = existing_nodes::running_and_upcoming(sim);
            for choice in [NodeChoice::AsPlanned, NodeChoice::Fullest(&nodes)] {
                sim.cluster.revert(checkpoint);
                if let Some(drains) = Self::drain_together(sim, choice) {
                    return drains;
                }
            }

            // Neither way works, so restore the first outcome.
            sim.cluster.revert(checkpoint);
            drains = Self::default();
            unplaced = drains.drain_one_by_one(sim, planned);
        }

        for spec in unplaced {
            queue.add_evicted(sim, spec);
        }
        drains
    }

    /// Removes all draining nodes at once, and places their pods, the largest first. Returns `None` if any pod does not
    /// fit. The caller must then revert the simulation.
    fn drain_together(sim: &mut Simulation<'_>, choice: NodeChoice<'_>) -> Option<Self> {
        let mut drains = Self::default();
        let mut pods = Vec::new();
        for machine in sim.machines_by_name.clone() {
            if !sim.machine(machine).stage.is_draining() {
                continue;
            }
            let Some(node) = sim.nodes[machine] else { continue };
            remove_if_deleted_soon(sim, machine, node);
            drains.continuing.insert(machine, Vec::new());
            for pod in sim.movable_pods(machine).collect::<Vec<_>>() {
                sim.unplace(pod, node);
                pods.push((pod, machine));
            }
        }
        pods.sort_by_key(|(pod, _)| Reverse((sim.cluster.request(pod.spec), sim.spec_rank[pod.spec])));

        // A pod with a topology spread constraint or an affinity may fit after others have moved, so it is tried again.
        while !pods.is_empty() {
            let before = pods.len();
            for (pod, machine) in core::mem::take(&mut pods) {
                match choice.choose(sim, pod.full_pod(sim.input)) {
                    Some(destination) => {
                        sim.cluster.place(pod.spec, destination);
                        drains.continuing.entry(machine).or_default().push(MovedPod {
                            index: pod.index,
                            spec: pod.spec,
                            destination,
                        });
                    }
                    None if sim.has_simple_constraints(pod.spec) => return None,
                    None => pods.push((pod, machine)),
                }
            }
            if pods.len() == before {
                return None;
            }
        }
        Some(drains)
    }

    /// Drains one node after another, in the order of their names, and cancels each drain whose pods do not all fit.
    /// Returns the specs of the pods that fit nowhere and whose drain cannot be cancelled.
    fn drain_one_by_one(
        &mut self,
        sim: &mut Simulation<'_>,
        planned: &mut UnclaimedPlacements,
    ) -> Vec<SpecIx> {
        let mut all_unplaced = Vec::new();
        for machine in sim.machines_by_name.clone() {
            if !sim.machine(machine).stage.is_draining() {
                continue;
            }
            let Some(node) = sim.nodes[machine] else { continue };
            let checkpoint = sim.cluster.checkpoint();
            remove_if_deleted_soon(sim, machine, node);

            let mut pods: Vec<BoundPod> = sim.movable_pods(machine).collect();
            pods.sort_by_key(|pod| Reverse((sim.cluster.request(pod.spec), sim.spec_rank[pod.spec])));
            let mut moved = Vec::new();
            let mut unplaced = Vec::new();
            for pod in pods {
                // If the node stays, its other pods count for topology spread constraints until it is their turn.
                sim.unplace(pod, node);
                match choose_destination(sim, pod.full_pod(sim.input), planned) {
                    Some(destination) => {
                        sim.cluster.place(pod.spec, destination);
                        moved.push(MovedPod { index: pod.index, spec: pod.spec, destination });
                    }
                    None => unplaced.push(pod.spec),
                }
            }

            if !unplaced.is_empty() && can_cancel(sim, machine) {
                sim.cluster.revert(checkpoint);
                self.record_cancellation(sim, machine);
            } else {
                if !unplaced.is_empty() {
                    self.with_unplaced_pods.insert(machine);
                }
                all_unplaced.extend(unplaced);
                self.continuing.insert(machine, moved);
            }
        }
        all_unplaced
    }

    /// Cancels the drains of nodes on which unplaced pods of `groups` fit, and places the pods there.
    pub(super) fn cancel_for_pending(&mut self, sim: &mut Simulation<'_>, groups: &mut [PendingGroup]) {
        for group in groups.iter_mut().filter(|group| group.unplaced_count() > 0) {
            // Pods that were placed in the meantime may have lowered the skew, so that no drain has to be cancelled.
            if !self.continuing.is_empty() && sim.cluster.has_required_spread(group.spec) {
                place_one_by_one(sim, group, &existing_nodes::running(sim));
            }

            // The machines are tried by name, so that the order of the input does not matter.
            let machines: Vec<MachineIx> = sim
                .machines_by_name
                .iter()
                .copied()
                .filter(|machine| self.continuing.contains_key(machine))
                .collect();
            for machine in machines {
                if group.unplaced_count() == 0 {
                    break;
                }
                self.cancel_if_pod_fits(sim, machine, group);
            }
        }
    }

    /// Cancels one drain if the node, with its own pods back on it, has room for a pod of the group, and then fills the
    /// node with the group's pods. Does nothing if [`can_cancel`] forbids it, or if the drain began because the node
    /// was NotReady.
    fn cancel_if_pod_fits(&mut self, sim: &mut Simulation<'_>, machine: MachineIx, group: &mut PendingGroup) {
        if sim.machine(machine).drain_cause == Some(RemovalCause::Unready) || !can_cancel(sim, machine) {
            return;
        }
        let Some(node) = sim.nodes[machine] else { return };

        let checkpoint = sim.cluster.checkpoint();
        for pod in &self.continuing[&machine] {
            sim.cluster.unplace(pod.spec, pod.destination);
        }
        // A node that was removed gets its pods back with it. One that has stayed is empty.
        if !sim.cluster.restore_node(node) {
            for spec in sim.movable_specs(machine).collect::<Vec<_>>() {
                sim.cluster.place(spec, node);
            }
        }
        if !sim.cluster.fits(group.spec, node) {
            sim.cluster.revert(checkpoint);
            return;
        }

        self.continuing.remove(&machine);
        self.record_cancellation(sim, machine);
        place_one_by_one(sim, group, &[node]);
    }

    /// Records that the machine stays, and lets it accept pods again if its node is ready.
    fn record_cancellation(&mut self, sim: &mut Simulation<'_>, machine: MachineIx) {
        self.cancelled.push(machine);
        sim.accepts_pods[machine] = sim.input.node(machine).is_some_and(|node| node.ready);
    }

    /// The existing machines that receive pods from the drains that continue.
    pub(super) fn receivers(&self, sim: &Simulation<'_>) -> BTreeSet<MachineIx> {
        let mut receivers = BTreeSet::new();
        for pod in self.continuing.values().flatten() {
            if let NodeOrigin::Machine(machine) = sim.origin(pod.destination) {
                receivers.insert(machine);
            }
        }
        receivers
    }

    /// The pods that have a planned move, and for which another existing machine was chosen, by their index.
    pub(super) fn changed_moves(&self, sim: &Simulation<'_>) -> Vec<(usize, MachineIx)> {
        let mut changed = Vec::new();
        for pod in self.continuing.values().flatten() {
            if let Some(planned) =
                sim.input.planned_moves.get(&sim.input.cluster.pods[pod.index as usize].uid)
                && let NodeOrigin::Machine(machine) = sim.origin(pod.destination)
                && sim.machine(machine).name != *planned
            {
                changed.push((pod.index as usize, machine));
            }
        }
        changed
    }

    /// The machines whose drains continue, and of whose pods some fit on no running node.
    pub(super) fn needing_new_nodes(&self, sim: &Simulation<'_>) -> BTreeSet<MachineIx> {
        let is_starting = |pod: &MovedPod| match sim.origin(pod.destination) {
            NodeOrigin::Machine(machine) => sim.machine(machine).stage.is_starting(),
            _ => false,
        };
        let mut machines = self.with_unplaced_pods.clone();
        for (&machine, pods) in &self.continuing {
            if pods.iter().any(is_starting) {
                machines.insert(machine);
            }
        }
        machines
    }

    /// The machines whose drains are cancelled, sorted by index.
    pub(super) fn into_cancelled(mut self) -> Vec<MachineIx> {
        self.cancelled.sort_unstable();
        self.cancelled
    }
}

impl NodeChoice<'_> {
    fn choose(self, sim: &Simulation<'_>, pod: &Pod) -> Option<NodeIx> {
        match self {
            Self::AsPlanned => planned_destination(sim, pod),
            Self::Fullest(nodes) => {
                let fitting = nodes.iter().copied().filter(|&node| sim.cluster.fits(pod.spec, node));
                fitting.min_by_key(|&node| sim.cluster.free(node))
            }
        }
    }
}

/// Removes a draining node from the simulation, unless it will remain a topology domain for long. Pods that such a
/// domain keeps pending need new nodes, whereas it is faster to wait for a brief drain.
fn remove_if_deleted_soon(sim: &mut Simulation<'_>, machine: MachineIx, node: NodeIx) {
    let is_ready = sim.input.node(machine).is_some_and(|node| node.ready);
    if !is_ready || sim.is_drain_brief(machine) {
        sim.cluster.remove_node(node);
    }
}

/// Whether cancelling the drain would waste work: replacements were launched for it, or all of its pods were evicted.
/// A node that is removed for being idle had no pods to evict.
pub(super) fn is_worth_finishing(sim: &Simulation<'_>, index: MachineIx) -> bool {
    let machine = sim.machine(index);
    // Once its pods only have to terminate, a machine no longer counts as being replaced, so test that separately.
    let has_evicted_all_pods = machine.stage == Stage::Draining
        && machine.drain_cause != Some(RemovalCause::Idle)
        && sim.pods_to_evict(index).next().is_none();
    machine.is_being_replaced() || has_evicted_all_pods
}

/// Whether the drain may be cancelled to make room for pods.
fn can_cancel(sim: &Simulation<'_>, index: MachineIx) -> bool {
    // A NotReady node has no room to offer.
    if sim.input.node(index).is_some_and(|node| !node.ready) {
        return false;
    }
    // Scale-up may run a second time without cancelling drains that are worth finishing, to see whether launching
    // machines for the pods is cheaper.
    if sim.finishes_advanced_drains && is_worth_finishing(sim, index) {
        return false;
    }

    let machine = sim.machine(index);
    match machine.drain_cause {
        // The drain is past the point where it can be cancelled.
        None => false,
        // A maximum or a change of the configuration requires the removal.
        Some(
            RemovalCause::MaxPerPool
            | RemovalCause::MaxTotal
            | RemovalCause::Outdated
            | RemovalCause::RemovedFromConfig,
        ) => false,
        // With `drain_first`, a pool at its limit drains a node before the replacement exists, so pending pods are
        // expected.
        Some(RemovalCause::Consolidated) => {
            let drains_first = sim.input.pool_rules(index).is_some_and(|rules| rules.drain_first);
            let makes_room_for_replacement =
                drains_first && machine.offering.is_some_and(|offering| sim.limits.remaining(offering) == 0);
            !makes_room_for_replacement
        }
        Some(_) => true,
    }
}

/// The node to which an evicted pod is expected to move, if there is one.
fn choose_destination(
    sim: &mut Simulation<'_>,
    pod: &Pod,
    planned: &mut UnclaimedPlacements,
) -> Option<NodeIx> {
    let mut choose = |sim: &Simulation<'_>| {
        planned_destination(sim, pod).or_else(|| find_destination(sim, pod.spec, planned))
    };

    // A machine that has no node yet is no topology domain for the scheduler, so it keeps the pod from no other node.
    // Otherwise the machine that was launched for one replica would be taken by another, and a second would follow.
    if sim.cluster.has_required_spread(pod.spec) {
        let checkpoint = sim.cluster.checkpoint();
        for machine in sim.input.machine_indices() {
            if let (None, Some(node)) = (sim.machine(machine).node, sim.nodes[machine]) {
                sim.cluster.remove_node(node);
            }
        }
        let existing = choose(sim);
        sim.cluster.revert(checkpoint);
        if existing.is_some() {
            return existing;
        }
    }
    choose(sim)
}

/// The node that was planned for the pod when its drain began, if the pod still fits there.
fn planned_destination(sim: &Simulation<'_>, pod: &Pod) -> Option<NodeIx> {
    let node = sim.cluster.node_by_name(sim.input.planned_moves.get(&pod.uid)?)?;
    let accepts_pods = matches!(sim.origin(node), NodeOrigin::Machine(machine) if sim.accepts_pods[machine]);
    (accepts_pods && sim.cluster.fits(pod.spec, node)).then_some(node)
}

/// The kinds of machines that receive evicted pods, the best first.
const DESTINATION_ORDER: [fn(&Machine) -> bool; 4] = [
    |machine| machine.stage == Stage::Running && !machine.must_be_replaced(),
    // These will be drained soon, so the pod would have to move again.
    |machine| machine.stage == Stage::Running && machine.must_be_replaced(),
    // A draining machine accepts pods only if its drain has been cancelled.
    |machine| machine.stage.is_draining(),
    |machine| machine.stage.is_starting(),
];

/// Finds a node for an evicted pod: the first on which it fits, by [`DESTINATION_ORDER`] and then by name. There are
/// two exceptions:
///
/// - If that node is starting, the pod claims room from `planned` instead, if any is meant for it.
/// - A node is passed over if all replicas of a soft topology spread constraint would share its domain, unless that is
///   so for every node.
fn find_destination(sim: &Simulation<'_>, spec: SpecIx, planned: &mut UnclaimedPlacements) -> Option<NodeIx> {
    let machines = DESTINATION_ORDER.into_iter().flat_map(|is_wanted| {
        sim.machines_by_name
            .iter()
            .copied()
            .filter(move |&machine| sim.accepts_pods[machine] && is_wanted(sim.machine(machine)))
    });
    let mut fitting =
        machines.filter_map(|machine| sim.nodes[machine]).filter(|&node| sim.cluster.fits(spec, node));
    let first = fitting.next()?;

    // Among starting machines, use the one that the previous plan has assigned to this pod. The room on the others is
    // meant for other pods.
    if let NodeOrigin::Machine(machine) = sim.origin(first)
        && sim.machine(machine).stage.is_starting()
        && let Some(node) = planned.claim_one(sim, spec)
    {
        return Some(node);
    }

    // The scheduler avoids putting all replicas with a soft topology spread constraint into one domain.
    for node in core::iter::once(first).chain(fitting) {
        let mut soft_spreads = sim.cluster.soft_spread_counters(spec);
        let shares_one_domain = soft_spreads.any(|counter| sim.cluster.would_share_one_domain(counter, node));
        if !shares_one_domain {
            return Some(node);
        }
    }
    Some(first)
}
