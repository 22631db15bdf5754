//! Decides which nodes are closed, which means tainted with `PreferNoSchedule` so that new pods prefer other nodes.
//!
//! Without that, kube-scheduler would first fill the nodes that should be removed, because they are the emptiest, and
//! one Job after the other would keep them forever. The scheduler prefers the node with the fewest of these taints, so
//! a node's *rank* is its number of taints, from one to three. [`closed_machines`] applies these rules in order, and a
//! later rule overrides an earlier one:
//!
//! 1. Steer pods among the remaining nodes: toward room for their dependents, away from headroom during drains, and
//!    away from the emptiest nodes of each zone.
//! 2. Rank the nodes that start together by price.
//! 3. Close the nodes that should be removed.
//! 4. Close the empty spare nodes of `headroom: auto`.
//!
//! A *dependent* is a pod with a required affinity to another pod, its *affinity target*. *Headroom* is room that is
//! kept free for future pods, and a *spare* node is one that is kept only for headroom. `CLOSED_TAINTS` lists the three
//! taints, and the setting `policy.close` allows Ostler to set them.

use super::candidates::Candidates;
use super::drain_simulator::DrainSimulator;
use super::verdict::Verdict;
use super::waiting;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::mix;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::{NodeOrigin, Simulation};
use crate::kubernetes::types::{CloseReason, Decision, KeepReason, PlannedNode, RemovalWait};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{CLOSED_TAINTS, EvictionBlocker, PodSpec, ZONE};

/// Starting nodes can be in different price tiers if one costs less than this percentage of the other.
const PRICE_TIER_PERCENT: u64 = 80;
/// With fewer nodes than this, closing the emptiest ones would gather new replicas on the rest.
const NODES_MIN: usize = 4;
/// Closing and reopening a node takes two API writes, so headroom on more nodes than this is not protected by taints.
const HEADROOM_NODES_MAX: usize = 500;

/// Returns the machines to close, sorted by machine, each with the reason. Returns none if `policy.close` is off.
pub(super) fn closed_machines(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    candidates: &Candidates<'_>,
    drains: &DrainSimulator,
    decision: &Decision,
) -> Vec<(MachineIx, CloseReason)> {
    let input = sim.input;
    if !input.policy.close {
        return Vec::new();
    }

    // Rule 1: steer pods among the remaining nodes. What they should avoid depends on the drains in progress.
    let is_draining = |machine: MachineIx| {
        sim.machine(machine).stage.is_draining() || candidates.machines[machine].verdict == Verdict::Drain
    };
    let pods_are_moving =
        input.machine_indices().any(|machine| is_draining(machine) && sim.has_movable_pods(machine));
    let draining_with_targets: Vec<MachineIx> = input
        .machine_indices()
        .filter(|&machine| is_draining(machine) && candidates.steering.has_affinity_targets(machine))
        .collect();
    let mut closed = if !draining_with_targets.is_empty() {
        closed_for_dependents(sim, candidates, &draining_with_targets)
    } else if pods_are_moving {
        closed_during_drains(sim, templates, candidates, drains, &BTreeSet::new())
    } else {
        emptiest_per_zone(sim, templates, candidates, &BTreeSet::new())
    };

    // Rule 2: let the scheduler fill the cheaper starting nodes first.
    closed.extend(rank_starting_machines(sim, decision));

    // Rule 3: close the nodes that should be removed, unless they are needed for the pods of other nodes.
    for machine in input.machine_indices() {
        let stays_open =
            drains.receivers.contains(&machine) && candidates.machines[machine].stays_open_as_destination();
        if sim.machine(machine).stage == Stage::Running
            && !stays_open
            && let Some(reason) = reason_to_close_for_removal(sim, candidates, machine, pods_are_moving)
        {
            closed.insert(machine, reason);
        }
    }

    rank_overpriced_machines(sim, candidates, &mut closed);

    // Rule 4: keep the spare nodes empty.
    for (machine, reason) in rank_spare_machines(sim, candidates) {
        // A node that is already closed for its headroom keeps the rank with which the drains were simulated.
        if !matches!(closed.get(&machine), Some(CloseReason::Spare { .. })) {
            closed.insert(machine, reason);
        }
    }
    closed.into_iter().collect()
}

/// The machines that hold headroom when `tight_drains` packs the evicted pods as tightly as it can. Without taints,
/// their free room would attract those pods. `selected` holds the machines that are selected for removal, but have no
/// verdict yet.
///
/// Returns no machine if `policy.close` is off, or if more than [`HEADROOM_NODES_MAX`] would be closed.
pub(super) fn closed_for_headroom(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    tight_drains: &DrainSimulator,
    selected: &BTreeSet<MachineIx>,
) -> BTreeMap<MachineIx, CloseReason> {
    let mut closed = BTreeMap::new();
    if !sim.input.policy.close {
        return closed;
    }

    let headroom = &tight_drains.headroom;
    for node in headroom.nodes() {
        let NodeOrigin::Machine(machine) = sim.origin(node) else { continue };
        let machine_info = sim.machine(machine);

        // A starting node may become ready in the middle of a drain, so it is closed if it holds nothing but headroom.
        // A starting node with planned pods is ranked by `rank_starting_machines` instead.
        let got_only_headroom = || {
            let placeholder_pods = headroom.reservations_on(node).len();
            sim.cluster.pods_on(node).count() == sim.initial_pod_count[machine] + placeholder_pods
        };
        let is_starting_spare =
            machine_info.stage.is_starting() && machine_info.keep_reason.is_none() && got_only_headroom();
        let may_close = is_starting_spare || may_close_to_steer(candidates, selected, machine);
        if !may_close || machine_info.is_replacement() {
            continue;
        }

        // The scheduler favours empty nodes, and only three taints against none reliably outweigh that. So:
        //
        // - A node that should receive no evicted pods gets all three taints.
        // - A node that should receive some (`receivers`) stays open.
        // - But if headroom fills most of such a node, it looks so empty that it would attract too many. It gets one.
        if !tight_drains.receivers.contains(&machine) {
            closed.insert(machine, CloseReason::Spare { rank: CLOSED_TAINTS.len() });
        } else if headroom.fills_most_of(sim, node) && !has_soft_spread(sim, node) {
            closed.insert(machine, CloseReason::Spare { rank: 1 });
        }
    }

    if closed.len() > HEADROOM_NODES_MAX { BTreeMap::new() } else { closed }
}

/// The remaining nodes that are closed while drains move pods: those with headroom, and the emptiest of each zone.
/// `selected` holds the machines that are selected for removal, but have no verdict yet.
pub(super) fn closed_during_drains(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    candidates: &Candidates<'_>,
    drains: &DrainSimulator,
    selected: &BTreeSet<MachineIx>,
) -> BTreeMap<MachineIx, CloseReason> {
    // An empty spare node could outscore a node with a single taint, so the emptiest nodes stay open if there is one.
    let has_empty_spare = drains.closed_for_headroom.keys().any(|&machine| !sim.has_movable_pods(machine));
    let mut closed = if has_empty_spare {
        BTreeMap::new()
    } else {
        emptiest_per_zone(sim, templates, candidates, selected)
    };

    // No other remaining node may rank below those with headroom, so the emptiest nodes get only one taint.
    if !drains.closed_for_headroom.is_empty() {
        for reason in closed.values_mut() {
            *reason = CloseReason::Emptiest;
        }
    }

    for (&machine, reason) in &drains.closed_for_headroom {
        // A pod that fits on no open node must prefer its planned destination to the nodes that are removed next, which
        // have all taints.
        let receives_evicted_pods = candidates.machines[machine].receives_evicted_pods;
        let max_rank = if receives_evicted_pods { CLOSED_TAINTS.len() - 1 } else { CLOSED_TAINTS.len() };
        closed.insert(machine, CloseReason::Spare { rank: reason.taints().len().min(max_rank) });
    }
    closed
}

/// Whether a pod on the node has a soft topology spread constraint. If the node were closed, the replicas could gather
/// on the open nodes.
fn has_soft_spread(sim: &Simulation<'_>, node: NodeIx) -> bool {
    sim.cluster.pods_on(node).any(|(spec, _)| sim.cluster.soft_spread_counters(spec).next().is_some())
}

/// Whether the machine may be closed just to steer pods to other nodes. That excludes machines that are drained or
/// `selected` for removal, and those that a [keep rule](super::keep) protects for another reason than an unevictable
/// pod.
fn may_close_to_steer(
    candidates: &Candidates<'_>,
    selected: &BTreeSet<MachineIx>,
    machine: MachineIx,
) -> bool {
    if candidates.machines[machine].is_never_consolidated {
        return false;
    }
    match &candidates.machines[machine].verdict {
        Verdict::KeptByRule(reason) => matches!(reason, KeepReason::UnevictablePod { .. }),
        verdict => *verdict != Verdict::Drain && !selected.contains(&machine),
    }
}

/// The machines that have room for an affinity target of the `draining` machines, but not for its dependents.
fn closed_for_dependents(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    draining: &[MachineIx],
) -> BTreeMap<MachineIx, CloseReason> {
    let mut closed = BTreeMap::new();
    for machine in sim.input.machine_indices() {
        if sim.accepts_pods[machine]
            && let Some(node) = sim.nodes[machine]
            && draining.iter().any(|&from| candidates.steering.should_taint(sim, from, node))
        {
            closed.insert(machine, CloseReason::NoRoomForDependents);
        }
    }
    closed
}

/// Closes the empty machines that are kept for `headroom: auto`. They then get only the pods that fit on no other node,
/// and the cheapest of them gets those first.
fn rank_spare_machines(sim: &Simulation<'_>, candidates: &Candidates<'_>) -> Vec<(MachineIx, CloseReason)> {
    let is_spare = |&machine: &MachineIx| {
        !sim.input.auto_headroom.is_empty()
            && candidates.machines[machine].verdict.reason() == Some(&KeepReason::Headroom)
            && !sim.has_movable_pods(machine)
    };
    let spares: Vec<MachineIx> = sim.input.machine_indices().filter(is_spare).collect();
    let prices: BTreeSet<_> = spares.iter().map(|&machine| sim.machine(machine).price).collect();

    // The cheapest spares get one taint, and the others two. The highest rank is left for overpriced nodes.
    let max_rank = CLOSED_TAINTS.len() - 1;
    // A spare's rank is the number of distinct prices up to its own.
    let rank = |machine| prices.range(..=sim.machine(machine).price).count().min(max_rank);
    spares.into_iter().map(|machine| (machine, CloseReason::Spare { rank: rank(machine) })).collect()
}

/// Gives a second taint to all overpriced machines but the fullest of each pool that does not consolidate. With equal
/// taints, the scheduler would spread new pods over all of them, and none would become empty. In other pools, the
/// simulated drains decide which machines stay open.
fn rank_overpriced_machines(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    closed: &mut BTreeMap<MachineIx, CloseReason>,
) {
    // The second rank belongs to the spare nodes, if there are any.
    if !sim.input.auto_headroom.is_empty() {
        return;
    }

    let mut machines_by_pool: BTreeMap<_, Vec<MachineIx>> = BTreeMap::new();
    for (&machine, reason) in closed.iter() {
        if matches!(reason, CloseReason::Overpriced { .. })
            && !sim.input.may_consolidate(machine)
            && let Some(offering) = sim.machine(machine).offering
        {
            machines_by_pool.entry(&sim.input.offerings[offering].pool.name).or_default().push(machine);
        }
    }
    for mut machines in machines_by_pool.into_values() {
        machines
            .sort_by_key(|&machine| (candidates.machines[machine].efficiency, &sim.machine(machine).name));
        machines.pop();
        closed.extend(machines.into_iter().map(|machine| (machine, CloseReason::Emptying { rank: 2 })));
    }
}

/// Why a running machine is closed so that it can be removed later. `None` if it has no such reason.
fn reason_to_close_for_removal(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    machine: MachineIx,
    pods_are_moving: bool,
) -> Option<CloseReason> {
    let input = sim.input;
    let candidate = &candidates.machines[machine];

    // A machine that is undecided, or whose drain begins now, has no keep reason and is not closed.
    let keep_reason = candidate.verdict.reason()?;
    let is_blocked = matches!(keep_reason, KeepReason::UnevictablePod { .. });

    if candidate.is_never_consolidated && candidate.forced_removal.is_none() {
        return None;
    }

    // A keep rule protects a machine outright, for example because of an annotation. Most rules also end a replacement
    // in progress. A protected machine stays open, unless only a pod blocks its drain, its replacement continues,
    // or its renewal is tried again after a failed drain.
    let is_kept_by_rule = matches!(candidate.verdict, Verdict::KeptByRule(_));
    let ends_replacement = is_kept_by_rule && !keep_reason.only_delays_a_replacement();
    let is_being_replaced = sim.machine(machine).is_being_replaced() && !ends_replacement;
    if is_kept_by_rule && !is_blocked && !is_being_replaced && !candidate.awaits_another_drain() {
        return None;
    }

    // A machine that will be removed in any case is closed without a wait.
    if let Some(cause) = candidate.forced_removal {
        // If only a PodDisruptionBudget is in the way, the node also gets the cordon taint. A Kubernetes operator that
        // sees it may relax its budget.
        let signals_operators = is_blocked_only_by_pdb(sim, candidates, machine)
            && candidates.budgets.allows(sim, machine, cause);
        return Some(CloseReason::MustBeRemoved { cause, signals_operators });
    }
    if is_being_replaced {
        return Some(CloseReason::Unneeded);
    }

    // Pods that cannot be evicted leave an expensive node only if their successors are scheduled elsewhere.
    if is_blocked
        && input.tuning.closes_overpriced_nodes
        && candidates.pod_costs.total_if_overpriced(sim, machine).is_some()
    {
        // `efficiency` is the pods' cost on the cheapest new nodes, in thousandths of a percent of this node's price.
        // If the node wastes more than spare nodes cost, it gets all taints, so that spares are filled first.
        let cost_percent = u32::try_from(candidate.efficiency / 1_000).unwrap_or(u32::MAX);
        return Some(CloseReason::Overpriced {
            cost_percent,
            ranks_after_spares: candidate.is_costlier_than_spares,
        });
    }

    // A node is closed when its wait is over. If the wait ends with `consolidate_after`, each new pod would restart it,
    // so the node is closed at once.
    if let Some(RemovalWait { ends_at, .. }) = candidate.removal_wait
        && (ends_at <= input.now || ends_at == waiting::earliest_removal(sim, machine))
    {
        return Some(CloseReason::Unneeded);
    }

    // Drains are simulated with all unneeded nodes closed, so during a drain these are closed before their wait ends.
    let is_unneeded = matches!(candidate.verdict, Verdict::Unneeded(_));
    // Without consolidation, a single new pod ends the wait of an empty node, so that node is closed at once.
    let must_stay_empty = !input.may_consolidate(machine) && !sim.has_movable_pods(machine);
    (is_unneeded && (pods_are_moving || must_stay_empty)).then_some(CloseReason::Unneeded)
}

/// Whether a PodDisruptionBudget blocks the machine's drain, and none of its pods has another eviction blocker.
fn is_blocked_only_by_pdb(sim: &Simulation<'_>, candidates: &Candidates<'_>, machine: MachineIx) -> bool {
    let reason = candidates.machines[machine].verdict.reason();
    matches!(reason, Some(KeepReason::UnevictablePod { by: EvictionBlocker::PdbExhausted, .. }))
        && sim.movable_pods(machine).all(|pod| pod.blocker.is_none())
}

/// The nodes of each zone that should become empty first. Only nodes that run a [mix] (many small pods that can use the
/// same machine types) are considered. Nothing is closed for a mix that runs on fewer than [`NODES_MIN`] nodes, or if
/// `policy.close` is off.
fn emptiest_per_zone(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    candidates: &Candidates<'_>,
    selected: &BTreeSet<MachineIx>,
) -> BTreeMap<MachineIx, CloseReason> {
    let input = sim.input;
    if !input.policy.close || !input.tuning.closes_emptiest_nodes {
        return BTreeMap::new();
    }

    // Only nodes with the same mix compete for pods, so group them by mix, and then by zone. A mix is identified by
    // `peak_sizes`, the machine types that suit it. If a node's pods have several, `max` just picks one consistently.
    let mut zones_by_mix: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
    for machine in input.machine_indices() {
        if !may_close_to_steer(candidates, selected, machine) {
            continue;
        }
        let Some(node) = input.node(machine) else { continue };

        let specs: Vec<SpecIx> = sim.movable_specs(machine).collect();
        let mixes = specs.into_iter().filter_map(|spec| Some(templates.mix(sim, spec)?.peak_sizes.clone()));
        let Some(offerings) = mixes.max() else { continue };
        let zone = zones_by_mix.entry(offerings).or_default().entry(node.labels.get(ZONE)).or_default();
        zone.push((candidates.emptying_rank(sim, machine), &node.id, machine));
    }

    // Spare nodes must rank below all of these nodes, which leaves only one rank if there are any.
    let max_rank = if input.auto_headroom.is_empty() { CLOSED_TAINTS.len() } else { 1 };

    let mut closed = BTreeMap::new();
    for zones in zones_by_mix.into_values() {
        if zones.values().map(Vec::len).sum::<usize>() < NODES_MIN {
            continue;
        }
        for mut nodes in zones.into_values() {
            // The fullest node of the zone stays open. Of the others, the emptiest gets the most taints.
            nodes.sort_unstable();
            nodes.pop();
            for ((.., machine), rank) in nodes.into_iter().zip((1..=max_rank).rev()) {
                closed.insert(
                    machine,
                    if rank == 1 { CloseReason::Emptiest } else { CloseReason::Emptying { rank } },
                );
            }
        }
    }
    closed
}

/// Ranks by price the starting machines that pending pods wait for, so that the scheduler fills the cheap ones first.
/// Otherwise small pods would take the room that was launched for large ones.
///
/// Ranks nothing if any placed pending pod has a required pod affinity, or needs a host apart from its replicas.
fn rank_starting_machines(sim: &Simulation<'_>, decision: &Decision) -> BTreeMap<MachineIx, CloseReason> {
    let pods = &sim.input.cluster.pods;

    // Small machines that were launched for pods with these constraints must not fill up with other pods first.
    let depends_on_other_pods = |spec: &PodSpec| mix::needs_separate_hosts(spec) || !spec.affinity.is_empty();
    let mut pending_specs = decision.placed.iter().filter_map(|&(pod, _)| sim.cluster.spec(pods[pod].spec));
    if !sim.input.tuning.ranks_new_nodes || pending_specs.any(depends_on_other_pods) {
        return BTreeMap::new();
    }

    let mut price_by_machine: BTreeMap<MachineIx, u64> = BTreeMap::new();
    for &(planned_node, _) in &decision.planned_placements {
        if let PlannedNode::Machine(machine) = planned_node {
            price_by_machine.insert(machine, sim.machine(machine).price.0);
        }
    }

    // For each class of pods with equal node constraints, note one spec, and the lowest price of a planned machine.
    let mut cheapest_by_class: BTreeMap<u32, (u64, SpecIx)> = BTreeMap::new();
    for &(pod, planned_node) in &decision.placed {
        let PlannedNode::Machine(machine) = planned_node else { continue };
        let Some(&price) = price_by_machine.get(&machine) else { continue };
        let spec = pods[pod].spec;
        let (lowest_price, _) =
            cheapest_by_class.entry(sim.cluster.constraint_class(spec)).or_insert((price, spec));
        *lowest_price = price.min(*lowest_price);
    }

    let tiers = PriceTiers::new(price_by_machine.values().copied().collect());
    let mut closed = BTreeMap::new();
    for (machine, price) in price_by_machine {
        let Some(node) = sim.nodes[machine] else { continue };
        let rank = tiers.rank(price);

        // A machine needs no taint if no pod that is planned for a cheaper tier could run on it.
        let attracts_other_pods = cheapest_by_class.values().any(|&(lowest_price, spec)| {
            tiers.rank(lowest_price) < rank && sim.cluster.passes_static_filters(spec, node)
        });
        if attracts_other_pods {
            closed.insert(machine, CloseReason::CostlierStartingNode { rank });
        }
    }
    closed
}

/// Splits a set of prices into tiers at the largest relative gaps, with at most one gap for each taint. For example,
/// 10, 11, 20 and 40 have the ranks 0, 0, 1 and 2.
struct PriceTiers {
    gaps: Vec<PriceGap>,
}

/// The step between two consecutive prices. The largest relative step sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PriceGap {
    /// The lower price in percent of the higher one.
    percent: u64,
    higher_price: u64,
}

impl PriceTiers {
    fn new(prices: BTreeSet<u64>) -> Self {
        let mut gaps = Vec::new();
        for (&lower, &higher) in prices.iter().zip(prices.iter().skip(1)) {
            let percent = lower.saturating_mul(100) / higher;
            if percent < PRICE_TIER_PERCENT {
                gaps.push(PriceGap { percent, higher_price: higher });
            }
        }
        gaps.sort_unstable();
        gaps.truncate(CLOSED_TAINTS.len());
        Self { gaps }
    }

    /// The tier of a price. The cheapest tier is 0.
    fn rank(&self, price: u64) -> usize {
        self.gaps.iter().filter(|gap| gap.higher_price <= price).count()
    }
}
