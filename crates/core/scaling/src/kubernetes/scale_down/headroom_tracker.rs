//! Tracks where the headroom (room that is kept free for future pods) is while scale-down simulates its changes.
//!
//! kube-scheduler does not see headroom, and prefers the very nodes that it leaves empty. So a simulated drain first
//! releases the headroom, then moves its pods, and then places the headroom again as the next scale-up would. If some
//! is left over, [`is_worthwhile_after_restoring`] checks whether the change saves enough to pay for further nodes.
//!
//! A *change* removes machines, and may launch others in their place. A [`HeadroomClaim`] is the headroom that one
//! source, such as a CapacityBuffer, asks for, and a [`Reservation`] is the room for one of its placeholder pods on a
//! node.

use super::destinations::{Destinations, WorkLimitReached};
use crate::fleet::MachineIx;
use crate::kubernetes::headroom::{self, HeadroomClaim, HeadroomNodes, HeadroomPlacement, Reservation};
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scale_up::{ScaleUpResult, new_nodes};
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::Change;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis};

/// With more reservations than this, releasing all of them for each change would exhaust a plan's work limit.
const RESERVATIONS_MAX: usize = 1_000;

/// Considering a node for a headroom claim takes about as long as this many checks of a node for a pod.
const WORK_PER_NODE: usize = 16;

/// The headroom reservations after the changes that have been committed so far.
#[derive(Clone)]
pub(super) struct HeadroomTracker {
    by_node: BTreeMap<NodeIx, Vec<Reservation>>,
    /// Whether there are few enough reservations to release all of them for each change.
    pub(super) can_release_all: bool,
    /// The nodes that the committed changes remove. They are still in the simulated cluster.
    drained: Vec<NodeIx>,
    /// Underused machines that waste more money than empty nodes for `headroom: auto` would cost. Their free room does
    /// not count for that headroom.
    costlier_than_spares: BTreeSet<MachineIx>,
}

impl HeadroomTracker {
    /// Starts with the reservations that scale-up has made.
    pub(super) fn new(scale_up: &ScaleUpResult) -> Self {
        let mut tracker = Self {
            by_node: BTreeMap::new(),
            can_release_all: scale_up.reservations.len() <= RESERVATIONS_MAX,
            drained: Vec::new(),
            costlier_than_spares: scale_up.costlier_than_spares.clone(),
        };
        tracker.record_change(&[], &scale_up.reservations, []);
        tracker
    }

    /// The nodes that hold headroom.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeIx> {
        self.by_node.keys().copied()
    }

    /// Whether the node holds any headroom.
    pub(super) fn is_on(&self, node: NodeIx) -> bool {
        self.by_node.contains_key(&node)
    }

    pub(super) fn reservations_on(&self, node: NodeIx) -> &[Reservation] {
        self.by_node.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Whether headroom takes more than half of any resource of the node.
    pub(super) fn fills_most_of(&self, sim: &Simulation<'_>, node: NodeIx) -> bool {
        sim.cluster.capacity(node).iter().enumerate().any(|(resource, &capacity)| {
            let reservations = self.reservations_on(node).iter();
            let reserved: i64 =
                reservations.map(|reservation| sim.cluster.request(reservation.spec)[resource]).sum();
            reserved > capacity / 2
        })
    }

    /// Records a committed change. `released` must contain either all of a node's reservations or none.
    pub(super) fn record_change(
        &mut self,
        released: &[Reservation],
        placed: &[Reservation],
        drained: impl IntoIterator<Item = NodeIx>,
    ) {
        for reservation in released {
            self.by_node.remove(&reservation.node);
        }
        for &reservation in placed {
            self.by_node.entry(reservation.node).or_default().push(reservation);
        }
        self.drained.extend(drained);
    }

    /// Places released headroom on the nodes that remain when the `old` machines are removed.
    pub(super) fn place_again(
        &self,
        sim: &mut Simulation<'_>,
        destinations: &mut Destinations,
        old: &[MachineIx],
        claims: Vec<HeadroomClaim>,
    ) -> Result<HeadroomPlacement, WorkLimitReached> {
        if claims.is_empty() {
            return Ok(HeadroomPlacement::default());
        }

        // Headroom is for the time after the drains, when the drained nodes are no longer topology domains. That makes
        // a difference only for pods that depend on other pods.
        let mut hidden_nodes = Vec::new();
        if claims.iter().flat_map(|claim| &claim.groups).any(|group| !sim.has_simple_constraints(group.spec))
        {
            hidden_nodes.extend(&self.drained);
            hidden_nodes.extend(old.iter().filter_map(|&machine| sim.nodes[machine]));
        }

        let nodes = destinations.nodes_for_headroom(sim, old[0], &claims)?;
        destinations.spend_work((nodes.len() * claims.len() + hidden_nodes.len()) * WORK_PER_NODE)?;
        let hosts = HeadroomNodes {
            running: nodes,
            last_resort: Vec::new(),
            starting: Vec::new(),
            costlier_than_spares: &self.costlier_than_spares,
        };

        // Take the drained nodes out while the headroom is placed. `remove_node` returns false for those that were out
        // already, which must not be restored. The empty callback launches nothing for headroom that is left over.
        hidden_nodes.retain(|&node| sim.cluster.remove_node(node));
        let placement = headroom::place(sim, claims, &hosts, |_, _| {});
        for node in hidden_nodes {
            sim.cluster.restore_node(node);
        }
        Ok(placement)
    }
}

/// Whether the change still saves `min_saving` after launching nodes for the headroom that it displaces. True if it
/// displaces none. False if new nodes cannot restore all of it, or if the work limit is reached. Leaves the simulation
/// unchanged.
pub(super) fn is_worthwhile_after_restoring(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    destinations: &mut Destinations,
    change: &Change,
    displaced: &[HeadroomClaim],
) -> bool {
    if displaced.is_empty() {
        return true;
    }

    // No launch makes up for room that a ProvisioningRequest has booked.
    if displaced.iter().any(HeadroomClaim::is_provisioning_request) {
        return false;
    }
    if destinations.spend_work(sim.cluster.len() * displaced.len()).is_err() {
        return false;
    }

    // Simulate the scale-up that would follow, within the launch limits that the change leaves.
    let before = sim.checkpoint();
    for &machine in &change.remove {
        sim.limits.release(sim.machine(machine).offering, 1);
    }
    for &(offering, count) in &change.add {
        sim.limits.reserve(offering, count);
    }
    let mut is_restored = true;
    for mut claim in displaced.iter().cloned() {
        new_nodes::add_for_pods(sim, templates, &mut claim.groups, LaunchCause::Headroom, Some(Millis(0)));
        if claim.unplaced_count() > 0 {
            is_restored = false;
            break;
        }
    }

    let mut with_launches = change.clone();
    with_launches.add.extend(
        sim.new_machines[before.new_machine_count..].iter().map(|new_machine| (new_machine.offering, 1)),
    );
    sim.revert(&before);

    // If the headroom fit without a launch, it went to nodes that the simulated drain had ruled out, such as starting
    // ones. The change must not count on those.
    let has_launched = with_launches.add.len() > change.add.len();
    is_restored && has_launched && with_launches.is_worthwhile(sim, sim.input.policy.min_saving_percent)
}
