//! Scale-down: removes the machines whose pods all fit on other nodes, and replaces others with cheaper ones.
//!
//! A removal or a replacement is a [`Change`](super::types::Change), which is feasible if kube-scheduler would find
//! a node for every evicted pod. [`run`] searches for changes in four passes:
//!
//! 1. [`replace::dependents`] makes room for pending pods that have a required affinity to a pod on a full node.
//! 2. [`remove`] finds the machines whose pods fit on the other nodes.
//! 3. [`cancel_launches`] finds the starting machines that nothing needs any more.
//! 4. [`replace`] finds new machines for those that are outdated or too expensive, and cannot simply be removed.
//!
//! Each pass reads the [`Candidates`], simulates changes, and returns [proposals](proposal). Proposed removals stay in
//! the simulation, so the next pass cannot use the same room. [`Candidates::apply_proposals`] checks the waits and the
//! budgets, and gives each machine a [`verdict`]. From the verdicts, [`closing`] derives the nodes to taint.
//! `docs/internals/scale-down.md` describes the algorithm in full.

mod affinity_steering;
mod cancel_launches;
mod candidates;
mod change;
mod closing;
mod destinations;
mod drain_simulator;
mod eviction_order;
mod headroom_tracker;
pub(super) mod keep;
mod pool_groups;
mod proposal;
mod remove;
mod replace;
mod target_price;
mod topology_spread;
mod verdict;
mod waiting;

use super::scale_up::ScaleUpResult;
use super::scale_up::template_nodes::TemplateNodes;
use super::simulation::Simulation;
use super::types::{Decision, KeepReason};
use candidates::Candidates;
use drain_simulator::DrainSimulator;
use headroom_tracker::HeadroomTracker;
use keep::{MachineCounts, utilization};
use replace::BusyOfferings;

/// Adds to the decision which machines are removed or replaced, and why each of the others is kept. If scale-down is
/// disabled, every machine is kept for that reason, and no node is tainted.
pub(super) fn run(
    sim: &mut Simulation<'_>,
    mut templates: TemplateNodes,
    scale_up: &ScaleUpResult,
    decision: &mut Decision,
) {
    let input = sim.input;
    if !input.policy.scale_down {
        decision.kept =
            input.machine_indices().map(|machine| (machine, KeepReason::ScaleDownDisabled)).collect();
        return;
    }

    templates.refresh(sim);
    topology_spread::find_renewals_that_keep_domains(sim, &mut templates);
    let mut candidates = Candidates::new(sim, &mut templates, scale_up, decision);
    // Headroom is room that is kept free for future pods. A change must leave room for it too.
    let mut headroom = HeadroomTracker::new(scale_up);
    let mut counts = MachineCounts::new(sim);
    counts.relax_fixed_size_pools(sim, &scale_up.unplaced);

    // Pass 1: make room for pending pods. They come before all removals, which would otherwise count on the same room.
    let proposal =
        replace::dependents::propose(sim, &mut templates, &mut headroom, &counts, &candidates, scale_up);
    candidates.apply_proposals(sim, proposal);

    // Pass 2: remove the machines whose pods fit on other nodes.
    let mut drains = DrainSimulator::new(sim, scale_up, &candidates, headroom);
    let proposals = remove::propose(sim, &mut templates, &mut drains, &mut counts, &candidates);
    candidates.apply_proposals(sim, proposals);

    // Pass 3: cancel the launches that nothing needs.
    let proposals = cancel_launches::propose(sim, &mut counts, &candidates);
    candidates.apply_proposals(sim, proposals);

    // Pass 4: replace the machines that cannot simply be removed. Pools that cannot affect each other's pods form
    // separate groups, which are searched one by one. They share the drain budgets, so the proposals for one group are
    // applied before the next group is searched.
    let mut busy = BusyOfferings::new(sim, &candidates);
    for stuck in replace::stuck_machines_by_group(sim, &candidates) {
        let proposals =
            replace::propose(sim, &mut templates, &mut drains, &mut busy, &candidates, scale_up, &stuck);
        candidates.apply_proposals(sim, proposals);
    }

    // Taint nodes according to the verdicts, so that new pods avoid those that should become empty.
    decision.closed = closing::closed_machines(sim, &mut templates, &candidates, &drains, decision);
    decision.emptying_order = candidates.emptying_order(sim, &decision.closed);
    decision.drains_waiting_for_apps = candidates.drains_waiting_for_apps(sim);
    candidates.write_to(input, decision);
    decision.above_threshold = decision
        .unneeded
        .iter()
        .copied()
        .filter(|&machine| !utilization::is_below_threshold(sim, machine))
        .collect();
}
