//! Places pods on nodes that are up, on their way, or already part of this plan.

use super::pending::{PendingGroup, Waiting};
use crate::binpack::{self, Bits, Group, Spare};
use crate::fleet::Stage;
use crate::kubernetes::problem::Place;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::{Simulation, What};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{OfferingIx, PoolIx, SpecIx};

/// Pods that the scheduler has nominated keep their node: others are leaving it for them.
pub(super) fn nominated(sim: &mut Simulation<'_>, waiting: &Waiting) {
    let mut list: Vec<_> = sim.ledger.nominations().to_vec();
    list.sort_by_key(|one| waiting.ours.binary_search(&one.pod).is_err());
    for one in list {
        let What::Machine(machine) = sim.what(one.node) else { continue };
        if !sim.takes[machine] || waiting.ours.binary_search(&one.pod).is_err() {
            continue;
        }
        let Some(node) = sim.nodes[machine] else { continue };
        sim.ledger.withdraw(one.pod);
        sim.ledger.place(one.spec, node);
        sim.placed.push((one.pod as usize, Place::Machine(machine)));
    }
}

/// Places what fits on these nodes. The rest stays pending.
pub(in crate::kubernetes) fn place(
    sim: &mut Simulation<'_>,
    pending: &mut [PendingGroup],
    targets: &[NodeIx],
) {
    for n in hardest_first(sim, pending) {
        seek(sim, &mut pending[n], targets);
    }
    place_plain(sim, pending, targets);
    // Nodes that somebody else is awaited on are judged one by one.
    let awaited: Vec<NodeIx> = targets.iter().copied().filter(|&node| sim.ledger.is_awaited(node)).collect();
    for group in pending.iter_mut().filter(|group| group.left() > 0 && !awaited.is_empty()) {
        seek(sim, group, &awaited);
    }
}

/// Groups with constraints of their own, the largest requests first.
fn hardest_first(sim: &Simulation<'_>, pending: &[PendingGroup]) -> Vec<usize> {
    let mut order: Vec<usize> =
        (0..pending.len()).filter(|&n| pending[n].left() > 0 && !sim.is_plain(pending[n].spec)).collect();
    order.sort_by_cached_key(|&n| {
        let spec = pending[n].spec;
        let priority = sim.ledger.spec(spec).map_or(0, |spec| spec.priority);
        (Reverse((priority, sim.ledger.request(spec).to_vec())), sim.rank[spec])
    });
    order
}

/// Nodes that are up and take pods, the fullest first, so that the emptiest can go.
pub(super) fn up(sim: &Simulation<'_>) -> Vec<NodeIx> {
    fullest_first(sim, |stage| !stage.is_coming())
}

/// Machines that are coming, the fullest first, then new ones.
pub(super) fn to_be(sim: &Simulation<'_>) -> Vec<NodeIx> {
    let mut list = fullest_first(sim, Stage::is_coming);
    list.extend(sim.opened.iter().map(|opened| opened.node));
    list
}

/// All of them: up before coming before new.
pub(super) fn all(sim: &Simulation<'_>) -> Vec<NodeIx> {
    let mut list = up(sim);
    list.extend(to_be(sim));
    list
}

fn fullest_first(sim: &Simulation<'_>, of: impl Fn(Stage) -> bool) -> Vec<NodeIx> {
    let taking = sim.order.iter().copied().filter(|&machine| sim.takes[machine]);
    let largest = largest_capacity(sim, taking.clone().filter_map(|machine| sim.nodes[machine]));

    let mut list: Vec<NodeIx> = taking
        .filter(|&machine| of(sim.machine(machine).stage))
        .filter_map(|machine| sim.nodes[machine])
        .collect();
    list.sort_by_cached_key(|&node| free_share(sim, node, largest));
    list
}

/// The most CPU and the most memory that any of these nodes has.
pub(in crate::kubernetes) fn largest_capacity(
    sim: &Simulation<'_>,
    nodes: impl Iterator<Item = NodeIx>,
) -> [i64; 2] {
    let mut most = [1_i64; 2];
    for node in nodes {
        most.iter_mut().zip(sim.ledger.capacity(node)).for_each(|(most, &has)| *most = (*most).max(has));
    }
    most
}

/// The free CPU plus the free memory of a node, each in 2^-20 of the `largest`.
pub(in crate::kubernetes) fn free_share(sim: &Simulation<'_>, node: NodeIx, largest: [i64; 2]) -> i128 {
    let share = |(&free, most): (&i64, i64)| (i128::from(free.max(0)) << 20) / i128::from(most);
    sim.ledger.free(node).iter().zip(largest).map(share).sum()
}

/// Whether a pod of the group fits on the node, apart from the rules that concern other pods.
pub(in crate::kubernetes) fn may_take(sim: &Simulation<'_>, group: &PendingGroup, node: NodeIx) -> bool {
    sim.is_of(sim.offering_of(node), group.only)
        && has_room(sim.ledger.request(group.spec), sim.ledger.free(node))
        && sim.ledger.static_fit(group.spec, node)
}

/// One pod after the other, each judged by all filters.
pub(super) fn seek(sim: &mut Simulation<'_>, group: &mut PendingGroup, targets: &[NodeIx]) {
    let mut nodes: Vec<NodeIx> = targets.iter().copied().filter(|&node| may_take(sim, group, node)).collect();
    if chooses_its_place(sim, group.spec) {
        roomiest_place_first(sim, group, &mut nodes);
    }
    let (mut at, mut failed) = (0, 0);
    while group.left() > 0 && failed < nodes.len() {
        let node = nodes[at];
        if sim.ledger.fits(group.spec, node) {
            group.seat(sim, node, 1);
            failed = 0;
        } else {
            at = (at + 1) % nodes.len();
            failed += 1;
        }
    }
}

/// Pods that must be together while none of them is anywhere: all go to the place of the first.
pub(super) fn chooses_its_place(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    let group = sim.ledger.kind(spec).and_then(|kind| kind.affinity);
    group.is_some_and(|group| sim.ledger.affinity(group).is_nowhere())
}

/// Puts the nodes of that place at the front that takes the most of the group; of equals the first.
fn roomiest_place_first(sim: &Simulation<'_>, group: &PendingGroup, nodes: &mut [NodeIx]) {
    let Some(term) = sim.ledger.spec(group.spec).and_then(|spec| spec.affinity.first()) else { return };
    let place = |node: NodeIx| sim.ledger.label(node, &term.topology);
    let mut room: BTreeMap<Option<&str>, u64> = BTreeMap::new();
    for &node in nodes.iter() {
        let fits = how_many_fit(sim.ledger.request(group.spec), sim.ledger.free(node));
        *room.entry(place(node)).or_default() += fits.unwrap_or(0);
    }
    let takes = |node: &NodeIx| room.get(&place(*node)).copied().unwrap_or(0).min(group.left());
    nodes.sort_by_key(|node| Reverse(takes(node)));
}

pub(in crate::kubernetes) fn has_room(ask: &[i64], free: &[i64]) -> bool {
    ask.iter().zip(free).all(|(&ask, &free)| ask <= 0 || ask <= free)
}

/// By size alone; `None` for a pod that asks for nothing.
pub(super) fn how_many_fit(ask: &[i64], free: &[i64]) -> Option<u64> {
    ask.iter().zip(free).filter(|(ask, _)| **ask > 0).map(|(&ask, &free)| (free / ask).unsigned_abs()).min()
}

/// Plain groups that ask for the same: one group as far as placement is concerned.
#[derive(Debug)]
pub(super) struct MergedGroup {
    /// Indices into the list of pending groups.
    pub(super) members: Vec<usize>,
    pub(super) group: Group,
}

/// Merges plain groups that ask for the same.
pub(super) fn merge_plain(sim: &Simulation<'_>, pending: &[PendingGroup]) -> Vec<MergedGroup> {
    let mut merged: BTreeMap<(Vec<i64>, u32, Option<PoolIx>), MergedGroup> = BTreeMap::new();
    let mut order: Vec<usize> = (0..pending.len()).collect();
    order.sort_by_key(|&n| (sim.rank[pending[n].spec.index()], !pending[n].brings, n));
    for n in order {
        let group = &pending[n];
        if group.left() == 0 || !sim.is_plain(group.spec) {
            continue;
        }
        let ask = sim.ledger.request(group.spec).to_vec();
        let key = (ask.clone(), sim.ledger.nature(group.spec), group.only);
        let merge = merged.entry(key).or_insert_with(|| MergedGroup {
            members: Vec::new(),
            group: Group { ask, count: 0, kinds: Bits::default() },
        });
        merge.group.count += group.left();
        merge.members.push(n);
    }
    // The order must not depend on the numbers that natures were given.
    let mut merged: Vec<MergedGroup> = merged.into_values().collect();
    merged.sort_by_key(|merge| merge.members.first().map(|&n| (sim.rank[pending[n].spec.index()], n)));
    merged
}

/// Places `count` pods of a merged group on a node.
pub(super) fn seat(
    sim: &mut Simulation<'_>,
    merge: &MergedGroup,
    pending: &mut [PendingGroup],
    node: NodeIx,
    mut count: u64,
) {
    for &n in &merge.members {
        let taken = count.min(pending[n].left());
        if taken > 0 {
            pending[n].seat(sim, node, taken);
            count -= taken;
        }
        if count == 0 {
            break;
        }
    }
}

/// Places all plain groups at once.
pub(super) fn place_plain(sim: &mut Simulation<'_>, pending: &mut [PendingGroup], targets: &[NodeIx]) {
    let merged = merge_plain(sim, pending);
    if merged.is_empty() {
        return;
    }
    let groups: Vec<Group> = merged.iter().map(|merge| merge.group.clone()).collect();
    let mut classes: BTreeMap<(u32, Option<OfferingIx>), usize> = BTreeMap::new();
    let mut takes: Vec<Bits<usize>> = Vec::new();
    let mut spares = Vec::new();
    let mut nodes = Vec::new();
    let pooled = pending.iter().any(|group| group.only.is_some());
    for &node in targets.iter().filter(|&&node| !sim.ledger.is_awaited(node)) {
        let offering = sim.offering_of(node);
        let key = (sim.ledger.class(node), offering.filter(|_| pooled));
        let class = *classes.entry(key).or_insert_with(|| {
            let fits = |&c: &usize| {
                let group = &pending[merged[c].members[0]];
                sim.is_of(offering, group.only) && sim.ledger.static_fit(group.spec, node)
            };
            takes.push((0..merged.len()).filter(fits).collect());
            takes.len() - 1
        });
        spares.push(Spare { free: sim.ledger.free(node).to_vec(), class });
        nodes.push(node);
    }
    let mut left: Vec<u64> = groups.iter().map(|group| group.count).collect();
    for taken in binpack::spare(&groups, &takes, &spares, &mut left) {
        seat(sim, &merged[taken.group], pending, nodes[taken.spare], taken.count);
    }
}
