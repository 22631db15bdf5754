//! Places pods in the free room of nodes that are running, starting, or already added by this plan.
//!
//! Pods with topology spread constraints, affinities, host ports or volumes go first, one at a time, through all of the
//! scheduler's filters. The remaining *simple* pods depend only on their requests and on node labels and taints, so
//! they are bin-packed together. The fullest nodes are filled first, which lets the emptiest ones be removed.

use super::pending::{PendingGroup, PendingPods};
use crate::binpack::{self, BitSet, ExistingMachine, RequestGroup};
use crate::fleet::Stage;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::{NodeOrigin, Simulation};
use crate::kubernetes::types::PlannedNode;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{OfferingIx, PoolIx, SpecIx};

/// Places each nominated pod on its nominated node, where the scheduler has already preempted other pods for it. A pod
/// whose nominated node accepts no pods, such as a draining one, is left to the later steps.
pub(super) fn place_nominated(sim: &mut Simulation<'_>, pending_pods: &PendingPods) {
    let mut nominations = sim.cluster.nominations().to_vec();
    nominations.retain(|nomination| pending_pods.contains(nomination.pod));
    for nomination in nominations {
        let NodeOrigin::Machine(machine) = sim.origin(nomination.node) else { continue };
        if !sim.accepts_pods[machine] {
            continue;
        }
        let Some(node) = sim.nodes[machine] else { continue };
        sim.cluster.withdraw_nomination(nomination.pod);
        sim.cluster.place(nomination.spec, node);
        sim.placed.push((nomination.pod as usize, PlannedNode::Machine(machine)));
    }
}

/// Places as many pods as fit on `nodes`, which are tried in the given order. The other pods stay in their groups.
pub(in crate::kubernetes) fn place(sim: &mut Simulation<'_>, groups: &mut [PendingGroup], nodes: &[NodeIx]) {
    for index in constrained_groups_in_order(sim, groups) {
        place_one_by_one(sim, &mut groups[index], nodes);
    }
    place_simple(sim, groups, nodes);

    // Bin packing skips nodes with nominated pods, because only the filters account for those pods.
    let with_nominations: Vec<NodeIx> =
        nodes.iter().copied().filter(|&node| sim.cluster.has_nominations(node)).collect();
    if with_nominations.is_empty() {
        return;
    }
    for group in groups.iter_mut().filter(|group| group.unplaced_count() > 0) {
        place_one_by_one(sim, group, &with_nominations);
    }
}

/// The indices of the groups that cannot be bin-packed: the highest priority first, and then the largest requests.
fn constrained_groups_in_order(sim: &Simulation<'_>, groups: &[PendingGroup]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..groups.len())
        .filter(|&index| {
            groups[index].unplaced_count() > 0 && !sim.has_simple_constraints(groups[index].spec)
        })
        .collect();
    order.sort_by_cached_key(|&index| {
        let spec = groups[index].spec;
        (
            Reverse(sim.cluster.priority(spec)),
            Reverse(sim.cluster.request(spec).to_vec()),
            sim.spec_rank[spec],
        )
    });
    order
}

/// The running nodes that accept pods, the fullest first.
pub(super) fn running(sim: &Simulation<'_>) -> Vec<NodeIx> {
    fullest_first(sim, |stage| !stage.is_starting())
}

/// The starting nodes, the fullest first, followed by the nodes that this plan has added.
pub(super) fn upcoming(sim: &Simulation<'_>) -> Vec<NodeIx> {
    let mut nodes = fullest_first(sim, Stage::is_starting);
    nodes.extend(sim.new_machines.iter().map(|machine| machine.node));
    nodes
}

/// The [`running`] nodes, followed by the [`upcoming`] ones.
pub(super) fn running_and_upcoming(sim: &Simulation<'_>) -> Vec<NodeIx> {
    let mut nodes = running(sim);
    nodes.extend(upcoming(sim));
    nodes
}

/// The nodes that accept pods and are in a wanted stage, sorted by their free CPU and memory, and then by name.
fn fullest_first(sim: &Simulation<'_>, is_wanted: impl Fn(Stage) -> bool) -> Vec<NodeIx> {
    let accepting = sim.machines_by_name.iter().copied().filter(|&machine| sim.accepts_pods[machine]);
    let largest = largest_capacity(sim, accepting.clone().filter_map(|machine| sim.nodes[machine]));

    let mut nodes: Vec<NodeIx> = accepting
        .filter(|&machine| is_wanted(sim.machine(machine).stage))
        .filter_map(|machine| sim.nodes[machine])
        .collect();
    nodes.sort_by_cached_key(|&node| free_share(sim, node, largest));
    nodes
}

/// The most CPU and the most memory that any of these nodes has, each at least 1.
pub(in crate::kubernetes) fn largest_capacity(
    sim: &Simulation<'_>,
    nodes: impl Iterator<Item = NodeIx>,
) -> [i64; 2] {
    let mut largest = [1_i64; 2];
    for node in nodes {
        for (largest, &capacity) in largest.iter_mut().zip(sim.cluster.capacity(node)) {
            *largest = (*largest).max(capacity);
        }
    }
    largest
}

/// The free CPU plus the free memory of a node, each as a fraction of `largest`, where `1 << 20` is the whole.
pub(in crate::kubernetes) fn free_share(sim: &Simulation<'_>, node: NodeIx, largest: [i64; 2]) -> i128 {
    let amounts = sim.cluster.free(node).iter().zip(largest);
    amounts.map(|(&free, largest)| (i128::from(free.max(0)) << 20) / i128::from(largest)).sum()
}

/// A quick test of the node's pool, free resources, labels and taints. Constraints between pods are not checked.
pub(in crate::kubernetes) fn may_fit(sim: &Simulation<'_>, group: &PendingGroup, node: NodeIx) -> bool {
    sim.is_in_pool(sim.offering_of(node), group.required_pool)
        && has_room(sim.cluster.request(group.spec), sim.cluster.free(node))
        && sim.cluster.passes_static_filters(group.spec, node)
}

/// Places the pods of one group on `nodes`, and checks each pod with all of the scheduler's filters.
pub(super) fn place_one_by_one(sim: &mut Simulation<'_>, group: &mut PendingGroup, nodes: &[NodeIx]) {
    let mut candidates: Vec<NodeIx> =
        nodes.iter().copied().filter(|&node| may_fit(sim, group, node)).collect();
    if awaits_first_affinity_match(sim, group.spec) {
        sort_by_room_in_domain(sim, group, &mut candidates);
    }

    // Cycle through the nodes until all have failed in a row. A node that a topology spread constraint rejects now may
    // accept a pod after the other domains have caught up.
    let mut position = 0;
    let mut failures_in_a_row = 0;
    while group.unplaced_count() > 0 && failures_in_a_row < candidates.len() {
        let node = candidates[position];
        if sim.cluster.fits(group.spec, node) {
            group.place_on(sim, node, 1);
            failures_in_a_row = 0;
        } else {
            position = (position + 1) % candidates.len();
            failures_in_a_row += 1;
        }
    }
}

/// Whether the spec has a required pod affinity that no placed pod matches yet. If the pods match their own affinity,
/// the first one then decides the domain for all of them.
pub(super) fn awaits_first_affinity_match(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    let counter = sim.cluster.spec_info(spec).and_then(|spec_info| spec_info.affinity);
    counter.is_some_and(|counter| sim.cluster.affinity_counter(counter).is_empty())
}

/// Sorts nodes by how many of the group's pods fit in their domain of the first affinity term, the most first. Domains
/// that hold the whole group count as equal, and keep their order.
fn sort_by_room_in_domain(sim: &Simulation<'_>, group: &PendingGroup, nodes: &mut [NodeIx]) {
    let Some(term) = sim.cluster.spec(group.spec).and_then(|spec| spec.affinity.first()) else { return };
    let domain_of = |node: NodeIx| sim.cluster.label(node, &term.topology);

    let mut room_by_domain: BTreeMap<Option<&str>, u64> = BTreeMap::new();
    for &node in nodes.iter() {
        let room = how_many_fit(sim.cluster.request(group.spec), sim.cluster.free(node));
        *room_by_domain.entry(domain_of(node)).or_default() += room.unwrap_or(0);
    }
    nodes.sort_by_key(|&node| {
        let room = room_by_domain.get(&domain_of(node)).copied().unwrap_or(0);
        Reverse(room.min(group.unplaced_count()))
    });
}

/// Whether `free` covers `request` for every resource. A request of zero fits even if the resource is overcommitted.
pub(in crate::kubernetes) fn has_room(request: &[i64], free: &[i64]) -> bool {
    request.iter().zip(free).all(|(&request, &free)| request <= 0 || request <= free)
}

/// How many times `request` fits into `free`. `None` if nothing is requested.
pub(super) fn how_many_fit(request: &[i64], free: &[i64]) -> Option<u64> {
    let requested = request.iter().zip(free).filter(|(request, _)| **request > 0);
    requested.map(|(&request, &free)| (free / request).unsigned_abs()).min()
}

/// Groups of simple pods that bin packing can treat as one, because they have the same [`MergeKey`].
#[derive(Debug)]
pub(super) struct MergedGroup {
    /// Indices into the list of pending groups. Never empty.
    pub(super) members: Vec<usize>,
    /// The shared request, and the total number of unplaced pods.
    pub(super) requests: RequestGroup,
}

/// Everything that decides where a simple pod fits.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MergeKey {
    request: Vec<i64>,
    /// Identifies the pod's node selector, node affinity, tolerations and required node features.
    constraint_class: u32,
    required_pool: Option<PoolIx>,
}

impl MergedGroup {
    /// Places `count` pods on a node, taking them from the member groups in order.
    pub(super) fn place_on(
        &self,
        sim: &mut Simulation<'_>,
        groups: &mut [PendingGroup],
        node: NodeIx,
        mut count: u64,
    ) {
        for &member in &self.members {
            let taken = count.min(groups[member].unplaced_count());
            if taken > 0 {
                groups[member].place_on(sim, node, taken);
                count -= taken;
            }
            if count == 0 {
                break;
            }
        }
    }
}

/// Merges the groups that have unplaced simple pods. Other groups are left out.
pub(super) fn merge_simple(sim: &Simulation<'_>, groups: &[PendingGroup]) -> Vec<MergedGroup> {
    let rank_of = |index: usize| sim.spec_rank[groups[index].spec.index()];
    let mut order: Vec<usize> = (0..groups.len()).collect();
    // `spec_rank` orders specs regardless of the order of the input. Within a spec, the pods that are old enough to
    // cause a launch get room before those that are younger than `new_pod_delay`.
    order.sort_by_key(|&index| (rank_of(index), !groups[index].triggers_scale_up, index));

    let mut by_key: BTreeMap<MergeKey, MergedGroup> = BTreeMap::new();
    for index in order {
        let group = &groups[index];
        if group.unplaced_count() == 0 || !sim.has_simple_constraints(group.spec) {
            continue;
        }
        let request = sim.cluster.request(group.spec).to_vec();
        let key = MergeKey {
            request: request.clone(),
            constraint_class: sim.cluster.constraint_class(group.spec),
            required_pool: group.required_pool,
        };
        let merged = by_key.entry(key).or_insert_with(|| MergedGroup {
            members: Vec::new(),
            requests: RequestGroup { request, count: 0, allowed_types: BitSet::default() },
        });
        merged.requests.count += group.unplaced_count();
        merged.members.push(index);
    }

    // The ids of constraint classes depend on the order of the input, and the plan must not.
    let mut merged_groups: Vec<MergedGroup> = by_key.into_values().collect();
    merged_groups.sort_by_key(|merged| merged.members.first().map(|&index| (rank_of(index), index)));
    merged_groups
}

/// Bin-packs all simple pods into the free room of `nodes`. Skips nodes with nominated pods.
pub(super) fn place_simple(sim: &mut Simulation<'_>, groups: &mut [PendingGroup], nodes: &[NodeIx]) {
    let merged_groups = merge_simple(sim, groups);
    if merged_groups.is_empty() {
        return;
    }

    // Nodes with the same relevant labels and taints form a class and accept the same groups, so those are checked once
    // for each class. A node's offering (its kind of machine in a pool) is part of its class only if some group
    // requires a pool.
    let any_requires_pool = groups.iter().any(|group| group.required_pool.is_some());
    let mut class_ids: BTreeMap<(u32, Option<OfferingIx>), usize> = BTreeMap::new();
    let mut accepted_by_class: Vec<BitSet<usize>> = Vec::new();
    let mut machines = Vec::new();
    let mut usable_nodes = Vec::new();
    for &node in nodes.iter().filter(|&&node| !sim.cluster.has_nominations(node)) {
        let offering = if any_requires_pool { sim.offering_of(node) } else { None };
        let next_id = accepted_by_class.len();
        let class = *class_ids.entry((sim.cluster.node_class(node), offering)).or_insert(next_id);
        // Only the first node of a class gets `next_id`.
        if class == next_id {
            accepted_by_class.push(groups_accepted_by(sim, node, &merged_groups, groups));
        }
        machines.push(ExistingMachine { free: sim.cluster.free(node).to_vec(), class });
        usable_nodes.push(node);
    }

    let requests: Vec<RequestGroup> = merged_groups.iter().map(|merged| merged.requests.clone()).collect();
    let mut unplaced: Vec<u64> = requests.iter().map(|group| group.count).collect();
    for assignment in binpack::fill_existing(&requests, &accepted_by_class, &machines, &mut unplaced) {
        merged_groups[assignment.group].place_on(
            sim,
            groups,
            usable_nodes[assignment.machine],
            assignment.count,
        );
    }
}

/// The indices of the merged groups that the node's pool, labels and taints allow.
fn groups_accepted_by(
    sim: &Simulation<'_>,
    node: NodeIx,
    merged_groups: &[MergedGroup],
    groups: &[PendingGroup],
) -> BitSet<usize> {
    let offering = sim.offering_of(node);
    let mut accepted = BitSet::default();
    for (index, merged) in merged_groups.iter().enumerate() {
        let group = &groups[merged.members[0]];
        if sim.is_in_pool(offering, group.required_pool)
            && sim.cluster.passes_static_filters(group.spec, node)
        {
            accepted.insert(index);
        }
    }
    accepted
}
