//! Places headroom, the room that is kept free for future pods, in the simulated cluster. It takes the room that real
//! pods leave, on the fullest nodes first.
//!
//! Scale-up calls [`place`] and launches nodes for what is missing. Scale-down calls it for the cluster that a removal
//! would leave behind. If they used different rules, scale-down would remove the node that scale-up launches again.
//!
//! A [`HeadroomClaim`] is the room that one source, such as a CapacityBuffer, asks for. Each of its placeholder pods
//! that gets a node becomes a [`Reservation`].

use super::scale_up::existing_nodes;
use super::scale_up::pending::PendingGroup;
use super::simulation::{NodeOrigin, Simulation};
use crate::fleet::MachineIx;
use crate::kubernetes::scheduler::cluster::NodeIx;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{PoolIx, SpecIx};

/// How many orders of the claims are tried to find one without a conflict.
const ORDERS_MAX: usize = 4;

/// The object or setting that asks for headroom, with its index among those of its kind. Claims are placed in the order
/// of the variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HeadroomSource {
    ProvisioningRequest(usize),
    /// The headroom setting of a pool. It comes early, because only the nodes of that pool can hold it.
    Pool(usize),
    CapacityBuffer(usize),
    /// One pod shape of `headroom: auto`.
    Auto(usize),
}

/// The room that one source asks for, expressed as placeholder pods.
#[derive(Clone)]
pub(super) struct HeadroomClaim {
    pub(super) source: HeadroomSource,
    pub(super) groups: Vec<PendingGroup>,
}

impl HeadroomClaim {
    /// How many of the placeholder pods have no node yet.
    pub(super) fn unplaced_count(&self) -> u64 {
        self.groups.iter().map(PendingGroup::unplaced_count).sum()
    }

    /// Whether the claim comes from a ProvisioningRequest.
    pub(super) const fn is_provisioning_request(&self) -> bool {
        matches!(self.source, HeadroomSource::ProvisioningRequest(_))
    }
}

/// Room for one pod that is kept free on a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reservation {
    pub(super) node: NodeIx,
    pub(super) spec: SpecIx,
    /// The pool in which the room must be. `None` if any pool will do.
    pub(super) required_pool: Option<PoolIx>,
    source: HeadroomSource,
}

/// The nodes that may hold headroom.
pub(super) struct HeadroomNodes<'h> {
    /// The running nodes that are tried first.
    pub(super) running: Vec<NodeIx>,
    /// Running nodes that get only the headroom for which the nodes in `running` have no room.
    pub(super) last_resort: Vec<NodeIx>,
    /// Starting nodes. [`place`] considers them when it orders the claims, but leaves filling them to its caller.
    pub(super) starting: Vec<NodeIx>,
    /// Underused machines that waste more money than empty nodes for `headroom: auto` would cost. Their free room does
    /// not count for that headroom, so that they can become empty and be removed.
    pub(super) costlier_than_spares: &'h BTreeSet<MachineIx>,
}

/// The result of [`place`].
#[derive(Default)]
pub(super) struct HeadroomPlacement {
    pub(super) reservations: Vec<Reservation>,
    /// The parts of the claims that found no room.
    pub(super) missing: Vec<HeadroomClaim>,
}

/// Places the claims in the simulated cluster. `overflow` is called with the groups of a claim that do not fit on the
/// running nodes, and may place them on starting or new nodes.
pub(super) fn place<'a>(
    sim: &mut Simulation<'a>,
    claims: Vec<HeadroomClaim>,
    hosts: &HeadroomNodes<'_>,
    mut overflow: impl FnMut(&mut Simulation<'a>, &mut Vec<PendingGroup>),
) -> HeadroomPlacement {
    let mut placement = HeadroomPlacement::default();
    let mut nodes = [&hosts.running[..], &hosts.last_resort, &hosts.starting].concat();

    // ProvisioningRequests are answered one after the other, so their order is fixed.
    let (requests, others): (Vec<_>, Vec<_>) =
        claims.into_iter().partition(HeadroomClaim::is_provisioning_request);
    for claim in requests {
        place_claim(sim, claim, hosts, &mut overflow, &mut nodes, &mut placement);
    }
    for claim in order_without_conflict(sim, &others, hosts).unwrap_or(others) {
        place_claim(sim, claim, hosts, &mut overflow, &mut nodes, &mut placement);
    }
    placement
}

/// Places one claim, and adds the result to `placement`. `nodes` lists every node that may get headroom, and is
/// extended by those that `overflow` adds.
fn place_claim<'a>(
    sim: &mut Simulation<'a>,
    mut claim: HeadroomClaim,
    hosts: &HeadroomNodes<'_>,
    overflow: &mut impl FnMut(&mut Simulation<'a>, &mut Vec<PendingGroup>),
    nodes: &mut Vec<NodeIx>,
    placement: &mut HeadroomPlacement,
) {
    let pool_by_spec: BTreeMap<_, _> =
        claim.groups.iter().map(|group| (group.spec, group.required_pool)).collect();
    let counts_before: Vec<_> = pool_by_spec.keys().map(|&spec| count_pods(sim, spec, nodes)).collect();
    let first_new = sim.new_machines.len();

    let running = hosts.fullest_first(sim, &claim);
    existing_nodes::place(sim, &mut claim.groups, &running);
    claim.groups.retain(|group| group.unplaced_count() > 0);
    if claim.unplaced_count() > 0 {
        overflow(sim, &mut claim.groups);
    }

    // Placing does not report where placeholder pods went, so compare the pod counts of the nodes before and after.
    nodes.extend(sim.new_machines[first_new..].iter().map(|new_machine| new_machine.node));
    for ((spec, required_pool), before) in pool_by_spec.into_iter().zip(counts_before) {
        for (index, count) in count_pods(sim, spec, nodes).into_iter().enumerate() {
            let added = count - before.get(index).copied().unwrap_or(0);
            let reservation = Reservation { node: nodes[index], spec, required_pool, source: claim.source };
            placement.reservations.extend(core::iter::repeat_n(reservation, added));
        }
    }
    if claim.unplaced_count() > 0 {
        placement.missing.push(claim);
    }
}

/// Removes the reservations from the simulated cluster, and returns claims with which they can be placed again.
pub(super) fn release(sim: &mut Simulation<'_>, reservations: &[Reservation]) -> Vec<HeadroomClaim> {
    let mut counts_by_source: BTreeMap<HeadroomSource, BTreeMap<_, u64>> = BTreeMap::new();
    for reservation in reservations {
        sim.cluster.unplace(reservation.spec, reservation.node);
        // The key begins with the spec's rank, so that the order of the groups does not depend on that of the input.
        let key = (sim.spec_rank[reservation.spec], reservation.spec, reservation.required_pool);
        *counts_by_source.entry(reservation.source).or_default().entry(key).or_default() += 1;
    }

    let mut claims = Vec::with_capacity(counts_by_source.len());
    for (source, counts) in counts_by_source {
        let groups = counts
            .into_iter()
            .map(|((_, spec, pool), count)| PendingGroup::from_count(spec, count).with_required_pool(pool))
            .collect();
        claims.push(HeadroomClaim { source, groups });
    }
    claims
}

/// Looks for an order in which each claim gets as much room as it would get alone, since one claim may take the only
/// node on which another fits. `None` if no such order was found, or there is nothing to reorder.
fn order_without_conflict(
    sim: &mut Simulation<'_>,
    claims: &[HeadroomClaim],
    hosts: &HeadroomNodes<'_>,
) -> Option<Vec<HeadroomClaim>> {
    if claims.len() < 2 {
        return None;
    }

    // Pair each claim with the number of its pods that find no room even without the other claims.
    let start = sim.checkpoint();
    let mut order = Vec::new();
    for claim in claims {
        order.push((claim, hosts.place_and_count_missing(sim, claim)));
        sim.revert(&start);
    }

    // Move the first claim that loses room to an earlier one to the front, and try again.
    for _ in 0..ORDERS_MAX {
        let mut loser = None;
        for (index, &(claim, missing_alone)) in order.iter().enumerate() {
            if hosts.place_and_count_missing(sim, claim) > missing_alone {
                loser = Some(index);
                break;
            }
        }
        sim.revert(&start);

        match loser {
            None => return Some(order.into_iter().map(|(claim, _)| claim.clone()).collect()),
            Some(loser) => order[..=loser].rotate_right(1),
        }
    }
    None
}

impl HeadroomNodes<'_> {
    /// Places the claim on running and starting nodes. Returns how many of its pods would need a launch.
    fn place_and_count_missing(&self, sim: &mut Simulation<'_>, claim: &HeadroomClaim) -> u64 {
        let mut claim = claim.clone();
        let mut nodes = self.fullest_first(sim, &claim);
        nodes.extend(&self.starting);
        existing_nodes::place(sim, &mut claim.groups, &nodes);
        claim.unplaced_count()
    }

    /// The running nodes that can hold some of the claim, fullest first, with those of last resort at the end. Nodes
    /// that cannot hold any of it do not affect the order, so a caller may leave them out.
    fn fullest_first(&self, sim: &Simulation<'_>, claim: &HeadroomClaim) -> Vec<NodeIx> {
        let machine_of = |node: NodeIx| match sim.origin(node) {
            NodeOrigin::Machine(machine) => Some(machine),
            NodeOrigin::New(_) | NodeOrigin::Unknown => None,
        };
        let can_hold = |&node: &NodeIx| {
            let is_too_costly = matches!(claim.source, HeadroomSource::Auto(_))
                && machine_of(node).is_some_and(|machine| self.costlier_than_spares.contains(&machine));
            !is_too_costly && claim.groups.iter().any(|group| existing_nodes::may_fit(sim, group, node))
        };

        let mut order = Vec::new();
        for nodes in [&self.running, &self.last_resort] {
            let mut nodes: Vec<NodeIx> = nodes.iter().copied().filter(can_hold).collect();
            let largest = existing_nodes::largest_capacity(sim, nodes.iter().copied());
            nodes.sort_by_cached_key(|&node| {
                let name = machine_of(node).map(|machine| &sim.machine(machine).name);
                (existing_nodes::free_share(sim, node, largest), name)
            });
            order.append(&mut nodes);
        }
        order
    }
}

/// How many pods of the spec are on each of the nodes.
fn count_pods(sim: &Simulation<'_>, spec: SpecIx, nodes: &[NodeIx]) -> Vec<usize> {
    nodes.iter().map(|&node| sim.cluster.pods_on(node).filter(|&(other, _)| other == spec).count()).collect()
}
