//! The one placement of headroom: in the room that pods leave, on the fullest nodes first.
//!
//! Scale-up calls [`place`] and launches nodes for what is missing. Scale-down calls it for the cluster that a change would
//! leave behind. If the two disagreed, one would remove the node that the other launches again.

use super::scale_up::existing_nodes;
use super::scale_up::pending::PendingGroup;
use super::simulation::{Simulation, What};
use crate::fleet::MachineIx;
use crate::kubernetes::scheduler::ledger::NodeIx;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{PoolIx, SpecIx};

/// So many orders of the claims are tried.
const ORDERS_MAX: usize = 4;

/// What asks for headroom, with its position in its own list. Claims are served in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// A ProvisioningRequest.
    Request(usize),
    /// The setting of a pool, which has less choice of nodes than the following ones.
    Pool(usize),
    Buffer(usize),
    /// One shape of `headroom: auto`.
    Auto(usize),
}

/// The room that one source asks for.
#[derive(Clone)]
pub(super) struct Claim {
    pub(super) source: Source,
    pub(super) groups: Vec<PendingGroup>,
}

impl Claim {
    /// How many of its places have no node yet.
    pub(super) fn left(&self) -> u64 {
        self.groups.iter().map(PendingGroup::left).sum()
    }

    pub(super) const fn is_request(&self) -> bool {
        matches!(self.source, Source::Request(_))
    }
}

/// Room for one pod that is kept free on a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kept {
    pub(super) node: NodeIx,
    pub(super) spec: SpecIx,
    pub(super) only: Option<PoolIx>,
    source: Source,
}

/// The nodes that may hold headroom.
pub(super) struct Hosts<'h> {
    pub(super) up: Vec<NodeIx>,
    /// These are up too, but take only what the others do not.
    pub(super) last_resort: Vec<NodeIx>,
    /// These count for the order of the claims. It is the caller who fills them.
    pub(super) starting: Vec<NodeIx>,
    /// Their room does not count for `headroom: auto`.
    pub(super) dearer_than_spares: &'h BTreeSet<MachineIx>,
}

#[derive(Default)]
pub(super) struct Placement {
    pub(super) kept: Vec<Kept>,
    pub(super) missing: Vec<Claim>,
}

/// Puts the claims on the ledger. `overflow` gets the groups of a claim that the nodes which are up cannot hold, and may
/// place them on starting or new nodes.
pub(super) fn place<'a>(
    sim: &mut Simulation<'a>,
    claims: Vec<Claim>,
    hosts: &Hosts<'_>,
    mut overflow: impl FnMut(&mut Simulation<'a>, &mut Vec<PendingGroup>),
) -> Placement {
    let mut placement = Placement::default();
    let mut nodes = [&hosts.up[..], &hosts.last_resort, &hosts.starting].concat();

    let mut serve = |sim: &mut Simulation<'a>, mut claim: Claim| {
        let source = claim.source;
        let shapes: BTreeMap<_, _> = claim.groups.iter().map(|group| (group.spec, group.only)).collect();
        let before: Vec<_> = shapes.keys().map(|&spec| counts(sim, spec, &nodes)).collect();
        let opened = sim.opened.len();

        let up = hosts.fullest_first(sim, &claim);
        existing_nodes::place(sim, &mut claim.groups, &up);
        claim.groups.retain(|group| group.left() > 0);
        if claim.left() > 0 {
            overflow(sim, &mut claim.groups);
        }

        nodes.extend(sim.opened[opened..].iter().map(|one| one.node));
        for ((spec, only), before) in shapes.into_iter().zip(before) {
            for (n, count) in counts(sim, spec, &nodes).into_iter().enumerate() {
                let new = count - before.get(n).copied().unwrap_or(0);
                placement.kept.extend(core::iter::repeat_n(Kept { node: nodes[n], spec, only, source }, new));
            }
        }
        if claim.left() > 0 {
            placement.missing.push(claim);
        }
    };

    // Requests are answered one after the other, so their order is fixed.
    let (requests, others): (Vec<_>, Vec<_>) = claims.into_iter().partition(Claim::is_request);
    for claim in requests {
        serve(sim, claim);
    }
    for claim in order_without_conflict(sim, &others, hosts).unwrap_or(others) {
        serve(sim, claim);
    }
    placement
}

/// Takes this room off the ledger, and returns the claims that ask for it again.
pub(super) fn lift(sim: &mut Simulation<'_>, kept: &[Kept]) -> Vec<Claim> {
    let mut counts: BTreeMap<Source, BTreeMap<_, u64>> = BTreeMap::new();
    for &Kept { node, spec, only, source } in kept {
        sim.ledger.unplace(spec, node);
        *counts.entry(source).or_default().entry((sim.rank[spec], spec, only)).or_default() += 1;
    }

    let group = |((_, spec, only), count)| PendingGroup::of_others(spec, count).only_in(only);
    counts
        .into_iter()
        .map(|(source, shapes)| Claim { source, groups: shapes.into_iter().map(group).collect() })
        .collect()
}

/// One claim may take the only node on which another fits. Looks for an order in which each gets as much as it would alone.
fn order_without_conflict(
    sim: &mut Simulation<'_>,
    claims: &[Claim],
    hosts: &Hosts<'_>,
) -> Option<Vec<Claim>> {
    if claims.len() < 2 {
        return None;
    }

    let start = sim.mark();
    let mut order = Vec::new();
    for claim in claims {
        order.push((claim, hosts.place_for_trial(sim, claim)));
        sim.back_to(&start);
    }

    for _ in 0..ORDERS_MAX {
        let loser =
            order.iter().position(|&(claim, left_alone)| hosts.place_for_trial(sim, claim) > left_alone);
        sim.back_to(&start);

        match loser {
            None => return Some(order.into_iter().map(|(claim, _)| claim.clone()).collect()),
            Some(loser) => order[..=loser].rotate_right(1),
        }
    }
    None
}

impl Hosts<'_> {
    /// Returns how many places would need a launch.
    fn place_for_trial(&self, sim: &mut Simulation<'_>, claim: &Claim) -> u64 {
        let mut claim = claim.clone();
        let mut nodes = self.fullest_first(sim, &claim);
        nodes.extend(&self.starting);
        existing_nodes::place(sim, &mut claim.groups, &nodes);
        claim.left()
    }

    /// The nodes that are up and suit the claim. Their order depends on no other node, so a caller may leave those out.
    fn fullest_first(&self, sim: &Simulation<'_>, claim: &Claim) -> Vec<NodeIx> {
        let machine = |node: NodeIx| match sim.what(node) {
            What::Machine(machine) => Some(machine),
            What::Opened(_) | What::Nobody => None,
        };
        let suits = |&node: &NodeIx| {
            let is_too_dear = matches!(claim.source, Source::Auto(_))
                && machine(node).is_some_and(|machine| self.dearer_than_spares.contains(&machine));
            !is_too_dear && claim.groups.iter().any(|group| existing_nodes::may_take(sim, group, node))
        };

        let mut order = Vec::new();
        for nodes in [&self.up, &self.last_resort] {
            let mut nodes: Vec<NodeIx> = nodes.iter().copied().filter(suits).collect();
            let largest = existing_nodes::largest_capacity(sim, nodes.iter().copied());
            nodes.sort_by_cached_key(|&node| {
                let name = machine(node).map(|machine| &sim.machine(machine).name);
                (existing_nodes::free_share(sim, node, largest), name)
            });
            order.append(&mut nodes);
        }
        order
    }
}

/// How many of a spec are on each of these nodes.
fn counts(sim: &Simulation<'_>, spec: SpecIx, nodes: &[NodeIx]) -> Vec<usize> {
    nodes.iter().map(|&node| sim.ledger.pods_on(node).filter(|&(on, _)| on == spec).count()).collect()
}
