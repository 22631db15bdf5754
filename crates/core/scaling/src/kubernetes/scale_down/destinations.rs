//! Finds the nodes to which the pods of a simulated drain can move.
//!
//! [`Destinations`] sorts the nodes so that those most likely to be kept come first. Checking every node for every pod
//! would be too slow in a large cluster. So pods that need the same from a node share a shortlist of the nodes that may
//! still have room, and only the first few feasible nodes are scored. Each check counts against the plan's work limit.
//!
//! A *change* removes some machines, and may add new ones in their place. A *trial* simulates the drains of one change,
//! and is undone if a pod finds no node. *Headroom* is room that is kept free for future pods. It is simulated with
//! placeholder pods, which a trial may release and place elsewhere.

use super::affinity_steering::AffinitySteering;
use super::candidates::{Candidates, RemovalOrder};
use super::headroom_tracker::HeadroomTracker;
use super::topology_spread::{self, ProtectedSpreads};
use super::verdict::Verdict;
use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::headroom::HeadroomClaim;
use crate::kubernetes::scale_down::keep;
use crate::kubernetes::scale_up::{existing_nodes, has_room};
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::scheduler::predict::score::ScoreFn;
use crate::kubernetes::scheduler::predict::{self, FeasibleNode};
use crate::kubernetes::simulation::{NodeOrigin, Simulation};
use crate::kubernetes::types::{KeepReason, NoPlaceReason};
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;

/// How many feasible nodes are scored for a pod. kube-scheduler also stops early in a large cluster.
const SCORED_NODES_MAX: usize = 32;

/// Nodes are grouped in blocks of this size, so that a block without room for a pod can be skipped at once.
const BLOCK_SIZE: usize = 64;

/// How many nodes are examined only to explain why a pod cannot move.
const EXPLAIN_NODES_MAX: usize = 256;

/// The work that running all scheduler filters counts as. A check of the free resources counts as 1.
const WORK_PER_FULL_CHECK: u64 = 8;

/// Which pods may move to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Accepts {
    AnyPod,
    /// The node was launched to replace other machines, so its room is only for the pods of machines that are being
    /// replaced.
    ReplacedPods,
    /// Only pods that [finish soon or must move regardless of cost](MovingPod::allows_short_lived_node). Any other pod
    /// would have to move again, because the node is likely to be removed soon. There are three such kinds of node:
    ///
    /// - One that must be replaced, such as an outdated one, unless the user protects it.
    /// - One that wastes money, and is kept only by a few unevictable pods.
    /// - One that runs only recently created Jobs.
    ShortLivedOrForcedPods,
    /// The node is being removed, or is no destination for another reason.
    Nothing,
}

/// A pod that must move to another node.
#[derive(Clone, Copy)]
pub(super) struct MovingPod {
    pub(super) spec: SpecIx,
    /// The machine that is drained.
    pub(super) from: MachineIx,
    /// Whether the pod may move to a node that is likely to be removed soon, because the pod finishes soon or has to
    /// move regardless of cost.
    pub(super) allows_short_lived_node: bool,
}

impl MovingPod {
    pub(super) fn new(sim: &Simulation<'_>, from: MachineIx, spec: SpecIx) -> Self {
        // `must_be_removed` holds if the machine is removed for any other reason than cost. That is wider than
        // `must_be_replaced`: it includes NotReady nodes, and machines above a maximum.
        Self { spec, from, allows_short_lived_node: topology_spread::must_be_removed(sim, from) }
    }
}

/// The error when a plan has checked as many nodes as its work limit allows.
pub(super) struct WorkLimitReached;

/// The nodes that may still have room for the pods of one *shape*, which means equal requests and node constraints.
/// With this list, pods that fit nowhere cost at most one pass over the nodes, however many of them there are.
#[derive(Clone)]
struct Shortlist {
    /// One of the specs with this shape.
    spec: SpecIx,
    nodes: VecDeque<NodeIx>,
}

/// The sort key for destinations. The smallest is tried first, and fields compare from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DestinationOrder<'a> {
    /// False for a machine that was launched to replace others. Those come first, as their room is meant for the moving
    /// pods.
    is_not_replacement: bool,
    /// Nodes that must be replaced themselves, such as expired ones, come last.
    must_be_replaced: bool,
    /// False for a node that is kept in any case. Those come first, because they take pods at no extra cost.
    is_removable: bool,
    /// The node that scale-down would remove last comes first.
    removal_order: Reverse<RemovalOrder<'a>>,
}

/// The nodes to which pods may move, and the work that is left for checking them.
#[derive(Clone)]
pub(super) struct Destinations {
    /// The existing nodes, sorted by [`DestinationOrder`].
    nodes: Vec<NodeIx>,
    /// For each block of `nodes`, an upper bound on what one of its nodes can have free of each resource.
    max_free_per_block: Vec<Vec<i64>>,
    /// For each simulated node, which pods it accepts.
    accepts: Vec<Accepts>,
    /// The nodes that the change of the current trial would launch. They are tried before all others.
    pub(super) new_nodes: Vec<NodeIx>,
    /// How many `PreferNoSchedule` taints each node will have during the drains. The scheduler prefers the fewest.
    pub(super) taint_counts: BTreeMap<NodeIx, usize>,
    /// Tells which nodes are tainted during the move of a pod that other pods must share a host with. If a cache has a
    /// required affinity to a web pod, the nodes with room for the web pod but not for both are tainted.
    steering: Rc<AffinitySteering>,
    /// For each spec, the id of its shape. Specs have the same shape if their requests and node constraints are equal.
    shape_of_spec: Vec<usize>,
    /// The shortlist of each shape that has been prepared.
    shortlists: BTreeMap<usize, Shortlist>,
    /// How many feasible nodes are scored for a pod.
    nodes_to_score: usize,
    /// How many more node checks this plan may make.
    work_left: u64,
}

impl Destinations {
    pub(super) fn new(sim: &Simulation<'_>, candidates: &Candidates<'_>, headroom: &HeadroomTracker) -> Self {
        let mut accepts = alloc::vec![Accepts::Nothing; sim.cluster.len()];
        let mut sorted = Vec::new();
        for &machine in &sim.machines_by_name {
            let machine_info = sim.machine(machine);
            let candidate = &candidates.machines[machine];

            // Pods do not move to a machine that is starting or being replaced, unless it is a replacement itself.
            let is_being_replaced = machine_info.is_being_replaced()
                || candidate.awaits_another_drain()
                || candidate.verdict == Verdict::Unneeded(KeepReason::AwaitsReplacement);
            let is_eligible =
                machine_info.is_replacement() || !(machine_info.stage.is_starting() || is_being_replaced);
            if !sim.accepts_pods[machine] || !is_eligible {
                continue;
            }
            let Some(node) = sim.nodes[machine] else { continue };

            let is_removable = !matches!(candidate.verdict, Verdict::KeptByRule(_));
            accepts[node.0 as usize] = if machine_info.is_replacement() {
                Accepts::ReplacedPods
            } else if (machine_info.must_be_replaced() && machine_info.keep_reason.is_none())
                || candidate.is_costlier_than_spares
                || (is_removable && is_kept_only_by_young_jobs(sim, machine))
            {
                // A machine is costlier than spares if only unevictable pods keep it, and it wastes more money than
                // empty nodes for `headroom: auto` would cost. That machine should become empty.
                Accepts::ShortLivedOrForcedPods
            } else {
                Accepts::AnyPod
            };
            let order = DestinationOrder {
                is_not_replacement: !machine_info.is_replacement(),
                must_be_replaced: machine_info.must_be_replaced(),
                is_removable,
                removal_order: Reverse(candidates.removal_order(sim, machine)),
            };
            sorted.push((order, node));
        }
        sorted.sort_unstable();
        let nodes: Vec<NodeIx> = sorted.into_iter().map(|(_, node)| node).collect();

        Self {
            max_free_per_block: nodes
                .chunks(BLOCK_SIZE)
                .map(|block| max_free(sim, headroom, block))
                .collect(),
            nodes,
            accepts,
            new_nodes: Vec::new(),
            taint_counts: BTreeMap::new(),
            steering: Rc::clone(&candidates.steering),
            shape_of_spec: assign_shape_ids(sim),
            shortlists: BTreeMap::new(),
            nodes_to_score: SCORED_NODES_MAX,
            work_left: sim.input.work_limit,
        }
    }

    /// Scores at most an eighth of the nodes from now on. Scoring many nodes spreads the pods over them, and every node
    /// that receives a pod has to be kept.
    pub(super) fn score_fewer_nodes(&mut self) {
        self.nodes_to_score = (self.nodes.len() / 8).clamp(1, SCORED_NODES_MAX);
    }

    /// Sets which pods a node accepts, and returns the previous value.
    pub(super) fn set_accepts(&mut self, node: NodeIx, accepts: Accepts) -> Accepts {
        core::mem::replace(&mut self.accepts[node.0 as usize], accepts)
    }

    /// Makes a node a destination again after its removal has failed, and appends it to the shortlists that it suits.
    pub(super) fn reopen(&mut self, sim: &Simulation<'_>, node: NodeIx, accepts: Accepts) {
        self.set_accepts(node, accepts);
        for shortlist in self.shortlists.values_mut() {
            if sim.cluster.passes_static_filters(shortlist.spec, node) {
                shortlist.nodes.push_back(node);
            }
        }
    }

    /// Creates the spec's shortlist, or drops nodes from it that have filled up. Call it before a trial begins, since a
    /// node that fills up during a trial has room again once the trial is undone.
    pub(super) fn prepare_shortlist(
        &mut self,
        sim: &Simulation<'_>,
        headroom: &HeadroomTracker,
        spec: SpecIx,
    ) -> Result<(), WorkLimitReached> {
        // Placeholder pods for headroom can make a node look full, but a trial may release them.
        let may_have_room = |node: &NodeIx| {
            self.accepts[node.0 as usize] != Accepts::Nothing
                && (has_free_resources(sim, spec, *node) || headroom.is_on(*node))
        };

        let shortlist = match self.shortlists.entry(self.shape_of_spec[spec]) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let nodes = self
                    .nodes
                    .chunks(BLOCK_SIZE)
                    .zip(&self.max_free_per_block)
                    .filter(|(_, max_free)| has_room(sim.cluster.request(spec), max_free))
                    .flat_map(|(block, _)| block)
                    .copied();
                // Each block counts as one check, and so does each node of the blocks that may have room.
                let work = self.max_free_per_block.len() + nodes.clone().count();
                self.work_left = self.work_left.checked_sub(work as u64).ok_or(WorkLimitReached)?;

                let nodes = nodes
                    .filter(|node| may_have_room(node) && sim.cluster.passes_static_filters(spec, *node));
                entry.insert(Shortlist { spec, nodes: nodes.collect() })
            }
        };

        // Clean up only the front of the list, as far as one search usually reads.
        let mut front = Vec::new();
        while front.len() < SCORED_NODES_MAX
            && let Some(node) = shortlist.nodes.pop_front()
        {
            if may_have_room(&node) {
                front.push(node);
            }
        }
        for node in front.into_iter().rev() {
            shortlist.nodes.push_front(node);
        }
        Ok(())
    }

    /// Counts a number of node checks against the work limit.
    pub(super) fn spend_work(&mut self, work: usize) -> Result<(), WorkLimitReached> {
        self.work_left = self.work_left.checked_sub(work as u64).ok_or(WorkLimitReached)?;
        Ok(())
    }

    /// Whether pods or headroom of the machine `from` may move to the node. Resources and filters are not checked.
    pub(super) fn accepts_from(
        &self,
        sim: &Simulation<'_>,
        node: NodeIx,
        from: MachineIx,
        allows_short_lived_node: bool,
    ) -> bool {
        // The nodes that a change adds have no entry.
        match self.accepts.get(node.0 as usize) {
            Some(Accepts::AnyPod) | None => true,
            Some(Accepts::ReplacedPods) => sim.machine(from).is_being_replaced(),
            Some(Accepts::ShortLivedOrForcedPods) => allows_short_lived_node,
            Some(Accepts::Nothing) => false,
        }
    }

    /// The nodes that may hold the headroom after a drain of `from`. Each of `claims` is the headroom that one source,
    /// such as a CapacityBuffer, asks for. The shortlists of their placeholder pods must be prepared.
    pub(super) fn nodes_for_headroom(
        &mut self,
        sim: &Simulation<'_>,
        from: MachineIx,
        claims: &[HeadroomClaim],
    ) -> Result<Vec<NodeIx>, WorkLimitReached> {
        let is_forced = topology_spread::must_be_removed(sim, from);
        let pod_count = claims.iter().map(HeadroomClaim::unplaced_count).sum::<u64>() as usize;

        let mut nodes: BTreeSet<NodeIx> = self.new_nodes.iter().copied().collect();
        for group in claims.iter().flat_map(|claim| &claim.groups) {
            // If the pods do not depend on other pods, one node for each is enough to decide whether they fit, and a
            // few more give a choice. Otherwise any node could be the only one that fits, so all are needed.
            let nodes_max = if sim.has_simple_constraints(group.spec) {
                pod_count + SCORED_NODES_MAX
            } else {
                usize::MAX
            };
            let can_hold = |&node: &NodeIx| {
                self.accepts_from(sim, node, from, is_forced)
                    && sim.cluster.contains(node)
                    && existing_nodes::may_fit(sim, group, node)
            };

            let Some(shortlist) = self.shortlists.get(&self.shape_of_spec[group.spec]) else { continue };
            let mut unchecked = shortlist.nodes.iter().copied();
            nodes.extend(unchecked.by_ref().filter(can_hold).take(nodes_max));
            self.spend_work(shortlist.nodes.len() - unchecked.len())?;
        }
        Ok(nodes.into_iter().collect())
    }

    /// The feasible node with the fewest taints and then the best score. The pod's shortlist must be prepared.
    pub(super) fn best_node(
        &mut self,
        sim: &Simulation<'_>,
        pod: MovingPod,
        spreads: &ProtectedSpreads,
        score: ScoreFn,
    ) -> Result<Option<NodeIx>, WorkLimitReached> {
        let mut feasible = Vec::new();
        self.list_feasible(sim, pod, spreads, &mut feasible)?;
        Ok(predict::best_node(&sim.cluster, pod.spec, &feasible, score))
    }

    /// Fills `feasible` with the first nodes to which the pod can move, at most `nodes_to_score` of them. `spreads` are
    /// the topology spread constraints whose replicas must not all end up in one domain.
    pub(super) fn list_feasible(
        &mut self,
        sim: &Simulation<'_>,
        pod: MovingPod,
        spreads: &ProtectedSpreads,
        feasible: &mut Vec<FeasibleNode>,
    ) -> Result<(), WorkLimitReached> {
        let spec = pod.spec;
        let has_simple_constraints = sim.has_simple_constraints(spec);
        let spreads_at_risk = spreads.at_risk(sim, spec);
        let is_steered = self.steering.has_affinity_targets(pod.from);

        // Most new nodes are soon full, so check their resources first, which is faster.
        let new_nodes = self.new_nodes.iter().filter(|&&node| {
            has_free_resources(sim, spec, node) && sim.cluster.passes_static_filters(spec, node)
        });
        let shortlist = self.shortlists.get(&self.shape_of_spec[spec]);
        let existing_nodes = shortlist.into_iter().flat_map(|shortlist| &shortlist.nodes);

        for &node in new_nodes.chain(existing_nodes) {
            if feasible.len() == self.nodes_to_score {
                break;
            }
            // Nodes that must be replaced come last, and get only the pods that fit nowhere else.
            if !feasible.is_empty() && must_be_replaced(sim, node) {
                break;
            }

            self.work_left = self.work_left.checked_sub(1).ok_or(WorkLimitReached)?;
            if !self.accepts_from(sim, node, pod.from, pod.allows_short_lived_node)
                || !has_free_resources(sim, spec, node)
                || spreads_at_risk.iter().any(|&spread| sim.cluster.would_share_one_domain(spread, node))
            {
                continue;
            }

            // The other filters matter only if the pod depends on other pods, or a pod is nominated to the node.
            if !has_simple_constraints || sim.cluster.has_nominations(node) {
                self.work_left = self.work_left.checked_sub(WORK_PER_FULL_CHECK).ok_or(WorkLimitReached)?;
                if !sim.cluster.fits(spec, node) {
                    continue;
                }
            }

            // If the drained machine has a pod that others must share a host with, `steering` alone decides the taints.
            let taints = if is_steered {
                usize::from(self.steering.should_taint(sim, pod.from, node))
            } else {
                self.taint_counts.get(&node).copied().unwrap_or(0)
            };
            feasible.push(FeasibleNode { node, taints });
        }
        Ok(())
    }

    /// Explains why [`Self::list_feasible`] found no node. Returns `None` if the change adds nodes, or if the bounded
    /// number of nodes that are examined does not show the reason.
    pub(super) fn explain_no_fit(&self, sim: &Simulation<'_>, pod: MovingPod) -> Option<NoPlaceReason> {
        if !self.new_nodes.is_empty() {
            return None;
        }

        let MovingPod { spec, from, .. } = pod;
        let is_other_destination = |node: &&NodeIx| {
            Some(**node) != sim.nodes[from] && self.accepts[node.0 as usize] != Accepts::Nothing
        };
        let shortlist = self.shortlists.get(&self.shape_of_spec[spec])?;
        let shortlisted = shortlist.nodes.iter().filter(is_other_destination).take(SCORED_NODES_MAX);

        // A node with enough free resources was rejected either by a filter, or by its `Accepts`. `OnlyShortLivedNodes`
        // stands for the latter, even if the node is only reserved for the pods of replaced machines.
        let mut first_reason = None;
        for &node in shortlisted.clone().filter(|&&node| has_free_resources(sim, spec, node)) {
            match sim.cluster.rejection_category(spec, node) {
                Some(reason) => first_reason = first_reason.or(Some(reason)),
                None => return Some(NoPlaceReason::OnlyShortLivedNodes),
            }
        }
        if first_reason.is_some() {
            return first_reason;
        }

        // The shortlisted nodes had room before the trial began, so the pods that moved earlier have taken it.
        if shortlisted.count() > 0 {
            return Some(NoPlaceReason::TakenByOthers);
        }

        // No node had room to begin with. Find out whether any has suitable labels and taints, none has, or there is no
        // other node at all.
        let mut others = self.nodes.iter().take(EXPLAIN_NODES_MAX).filter(is_other_destination);
        if others.clone().any(|&node| sim.cluster.passes_static_filters(spec, node)) {
            return Some(NoPlaceReason::InsufficientResources);
        }
        if self.nodes.len() > EXPLAIN_NODES_MAX {
            return None;
        }
        Some(if others.next().is_some() { NoPlaceReason::NoMatchingNode } else { NoPlaceReason::NoOtherNode })
    }
}

/// Computes [`Destinations::shape_of_spec`].
fn assign_shape_ids(sim: &Simulation<'_>) -> Vec<usize> {
    let mut id_by_shape: BTreeMap<(u32, &[i64]), usize> = BTreeMap::new();
    let mut ids = Vec::with_capacity(sim.spec_rank.len());
    for spec in SpecIx::all(sim.spec_rank.len()) {
        let next_id = id_by_shape.len();
        ids.push(
            *id_by_shape
                .entry((sim.cluster.constraint_class(spec), sim.cluster.request(spec)))
                .or_insert(next_id),
        );
    }
    ids
}

/// For each resource, the most that any of the nodes can have free. A change frees room on a destination only by
/// releasing headroom, so a node with headroom counts with its whole capacity.
fn max_free(sim: &Simulation<'_>, headroom: &HeadroomTracker, nodes: &[NodeIx]) -> Vec<i64> {
    let mut maximums = alloc::vec![0; sim.cluster.resource_names().len()];
    for &node in nodes {
        let free = if headroom.is_on(node) { sim.cluster.capacity(node) } else { sim.cluster.free(node) };
        for (maximum, &free) in maximums.iter_mut().zip(free) {
            *maximum = free.max(*maximum);
        }
    }
    maximums
}

/// Whether the node exists, and has enough free resources for a pod of the spec.
fn has_free_resources(sim: &Simulation<'_>, spec: SpecIx, node: NodeIx) -> bool {
    sim.cluster.contains(node) && has_room(sim.cluster.request(spec), sim.cluster.free(node))
}

/// Whether the node's machine must be replaced regardless of cost, because it is outdated, expired, broken or no longer
/// configured.
fn must_be_replaced(sim: &Simulation<'_>, node: NodeIx) -> bool {
    matches!(sim.origin(node), NodeOrigin::Machine(machine) if sim.machine(machine).must_be_replaced())
}

/// Whether the machine is likely to be empty soon and can then be removed: its movable pods all run to completion and
/// are younger than `cost.lifetime`, and no minimum size of a pool or of one of its kinds of machine needs it.
fn is_kept_only_by_young_jobs(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let is_needed_for_minimum = sim.machine(machine).offering.is_some_and(|own| {
        let count_without_machine =
            |offering| sim.machine_count(offering).saturating_sub((offering == own).into());
        !sim.meets_minimums(own, count_without_machine)
    });
    sim.has_movable_pods(machine)
        && sim.movable_pods(machine).all(BoundPod::must_complete)
        && keep::all_blockers_are_young(sim, machine)
        && !is_needed_for_minimum
}
