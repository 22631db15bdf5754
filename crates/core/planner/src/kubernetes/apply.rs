//! Applies a scaling decision to the instance records, in this order: cancel the drains of nodes that are needed again,
//! launch nodes for pending pods, drain unneeded nodes, and launch replacements.
//!
//! Each step also stores what the next plan needs in order to continue: which pods a new node is for, which nodes a
//! replacement removes, and where evicted pods should move.
//!
//! The [`Draft`] is the plan being built. An instance record is Ostler's stored state of one machine, and a `Serial` is
//! its key in the draft. An offering is one kind of machine of a pool. Nothing here calls Kubernetes: after the plan is
//! committed, the daemon passes each requested drain to `workloads/kubernetes`, whose `evict.rs` evicts the pods.

use super::input::PreparedInput;
use super::{changes, co_scheduling, move_backoff};
use crate::draft::{Draft, Serial};
use crate::memory::ActiveChange;
use crate::reason::Reason;
use crate::steps::scale::execute;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, StateName};
use ostler_model::kube::RecentDrain;
use ostler_model::{Labels, LaunchCause, NodeId, OfferingIx, RemovalCause, Timestamp};
use ostler_scaling::decision::{Launch, Removal};
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::kubernetes::types::{Change, Decision, PlannedNode, ScalingInput};

/// The maximum number of planned placements (which pending pods a new node is for) to store. This limits them to about
/// a megabyte for a very large plan.
const STORED_PLACEMENTS_MAX: usize = 50_000;
/// The maximum number of drains to remember. This is enough for every node of the largest clusters once.
const RECENT_DRAINS_MAX: usize = 10_000;

/// Starts the launches and removals of the decision. `observed_at` is when the cluster was observed.
pub(super) fn apply_decision(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
    observed_at: Timestamp,
) {
    let input = &prepared.input;

    cancel_drains(draft, prepared, decision);
    launch_nodes(draft, prepared, decision);
    let drained_for_cost = remove_nodes(draft, prepared, decision, observed_at);
    move_backoff::update_moves(draft, input, decision, &drained_for_cost);
    for replacement in &decision.replacements {
        launch_replacement(draft, input, replacement);
    }

    let moves = decision
        .moved
        .iter()
        .chain(&decision.changed_moves)
        .map(|&(pod, target)| (&input.cluster.pods[pod], input.machines[target].name.clone()));
    changes::record_expected_moves(draft, moves);
}

/// Requests that the draining nodes which are needed again go back into service.
fn cancel_drains(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    for serial in decision.cancelled_drains.iter().filter_map(|&machine| prepared.serials[machine]) {
        let state = draft.instances[&serial].state().name();
        if matches!(state, StateName::DrainRequested | StateName::Draining) {
            draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
        }
    }
}

/// Creates the instance records of the new nodes, and stores which pods each of them is for.
fn launch_nodes(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    let mut launched: BTreeMap<OfferingIx, Vec<Serial>> = BTreeMap::new();
    for launch in &decision.launches {
        launched.entry(launch.offering).or_default().extend(execute::queue_launch(draft, launch));
    }

    // The decision refers to a new node as "the nth of its offering", since the node had no record yet.
    let serial_of = |planned_node: PlannedNode| match planned_node {
        PlannedNode::Machine(machine) => prepared.serials[machine],
        PlannedNode::New(offering, nth) => launched.get(&offering)?.get(nth).copied(),
    };
    store_planned_placements(draft, decision, serial_of);
    // Some pods can only run together, as in a PodGroup. If they need an offering that the provider has refused, their
    // other nodes wait until one launch (the probe) has shown that it is available again.
    draft.blocked_by_probe = co_scheduling::launches_waiting_for_probe(draft, prepared, decision, serial_of);
}

/// Stores which pending pods each new node is for. The next plan starts from these placements, because it might not
/// find as tight a packing again. `serial_of` returns the instance record of a node in the decision.
fn store_planned_placements(
    draft: &mut Draft<'_>,
    decision: &Decision,
    serial_of: impl Fn(PlannedNode) -> Option<Serial>,
) {
    let mut stored = BTreeMap::new();
    let mut total = 0;
    for (planned_node, placements) in &decision.planned_placements {
        let Some(serial) = serial_of(*planned_node) else { continue };
        total += placements.len();
        if total > STORED_PLACEMENTS_MAX {
            break;
        }
        stored.insert(draft.instances[&serial].id().clone(), placements.clone());
    }
    draft.memory.kube.planned_placements = stored;
}

/// Begins the removals. Returns the machines whose pods are now being moved to save money.
fn remove_nodes(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
    observed_at: Timestamp,
) -> Vec<MachineIx> {
    let mut drained_for_cost = Vec::new();
    for removal in &decision.removals {
        let Some(serial) = prepared.serials[removal.machine] else { continue };

        // A removal may have to wait, or may concern a machine that never ran. Neither begins a drain.
        let was_running = is_running(draft, serial);
        execute::start_removal(draft, serial, removal.cause, observed_at);
        if !was_running || is_running(draft, serial) {
            continue;
        }

        count_toward_budgets(draft, &prepared.input, removal);
        if matches!(removal.cause, RemovalCause::Underused | RemovalCause::Consolidated) {
            drained_for_cost.push(removal.machine);
        }
        let node_id = NodeId::new(&*prepared.input.machines[removal.machine].name);
        // Reset the unneeded timer, so that the node waits in full again if its drain is cancelled.
        draft.memory.kube.nodes.update(&node_id, |node| node.unneeded = None);
    }
    drained_for_cost
}

fn is_running(draft: &Draft<'_>, serial: Serial) -> bool {
    draft.instances[&serial].state().name() == StateName::Running
}

/// Stores a drain that has just begun, if a disruption budget limits such drains over time.
fn count_toward_budgets(draft: &mut Draft<'_>, input: &ScalingInput<'_>, removal: &Removal) {
    let budgets = &input.policy.drain_budgets;

    // The drain counts even after its node is gone, so store the labels by which budgets select and group nodes.
    let mut labels = Labels::new();
    if let Some(node) = input.machines[removal.machine].node.and_then(|index| input.cluster.nodes.get(index))
    {
        for key in budgets.iter().flat_map(|budget| budget.per.iter().chain(budget.labels.keys())) {
            if let Some(value) = node.labels.get(key) {
                labels.insert(key.clone(), value.clone());
            }
        }
    }

    let drain = RecentDrain { at: input.now, reason: removal.cause.into(), labels };
    if budgets.iter().any(|budget| budget.counts(&drain, input.now)) {
        let recent_drains = &mut draft.memory.kube.recent_drains;
        recent_drains.push(drain);
        recent_drains.drain(..recent_drains.len().saturating_sub(RECENT_DRAINS_MAX));
    }
}

/// Launches the new machines of one step of a replacement. A later plan drains the old nodes, once the new ones are
/// ready. The policy describes a replacement as a [`Change`], and the memory tracks it across plans as an
/// [`ActiveChange`].
fn launch_replacement(draft: &mut Draft<'_>, input: &ScalingInput<'_>, replacement: &Change) {
    let old_nodes: BTreeSet<NodeId> = replacement
        .remove
        .iter()
        .filter_map(|&machine| input.cluster.nodes.get(input.machines[machine].node?))
        .map(|node| node.id.clone())
        .collect();

    let mut new_instances = BTreeSet::new();
    for &(offering, count) in &replacement.add {
        let serials =
            execute::queue_launch(draft, &Launch { offering, count, cause: LaunchCause::Replacement });
        new_instances.extend(serials.iter().map(|serial| draft.instances[serial].id().clone()));
    }

    // If the old nodes are already being replaced, the new machines join that replacement.
    let changes = &mut draft.memory.kube.changes;
    match changes.iter_mut().find(|change| change.is_replacement() && old_nodes.is_subset(&change.old)) {
        Some(change) => change.new.extend(new_instances),
        None => changes.push(ActiveChange::new(old_nodes, new_instances, draft.snapshot.now)),
    }
}
