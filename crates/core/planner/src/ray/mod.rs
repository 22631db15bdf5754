//! Scales a Ray cluster. A stateless policy chooses the nodes: `scaling::ray` by default, or `scaling::ray_exact`,
//! which reproduces Ray's own autoscaler. This module keeps the state, builds the policy's input, and applies its
//! decision.
//!
//! In each plan, [`scale`] runs these steps:
//!
//! 1. Update the planner's memory from the observed cluster: nodes that are smaller than declared, and nodes on which
//!    pending tasks do not start.
//! 2. Build the input, and call the policy. [`decide`] first translates the Ray features that `scaling::ray` does not
//!    model, such as fractional GPUs and TPU slices.
//! 3. Report the decision. Stop here if the head node is down, or if another autoscaler launches nodes.
//! 4. Update the timers and, unless paused, remove nodes, choose underused ones to close, and launch new ones.
//!
//! An *offering* is one node type or other kind of machine, and an *instance record* is Ostler's stored state of one
//! machine. A *gang* is a placement group. `Scoring::Ray` selects the default policy.

pub(crate) mod closing;
mod consolidation;
mod displaced;
mod duplicate_requests;
mod exact;
mod feasibility;
mod fractional_gpus;
mod gpu_fallback;
pub(crate) mod headroom;
mod input;
mod needed_nodes;
mod never_needed;
mod overdue;
mod parked_groups;
mod probes;
mod removals;
mod report;
pub(crate) mod sizes;
mod slice_heads;
mod slices;
mod topology;
mod undersized_nodes;
mod unscheduled_tasks;

use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use crate::steps::overrides::hold_if_paused;
use crate::steps::scale::execute;
use crate::supply::markets::{self, LabelRule};
use crate::supply::minimum;
use alloc::collections::BTreeSet;
use input::PreparedInput;
use ostler_model::{OfferingIx, OtherAutoscaler, RayPolicy, Scoring, Timestamp, WorkloadState};
use ostler_scaling::ray::types::{Decision, ScalingInput};

/// A raylet reports at most this many shapes of demand (`RAY_max_resource_shapes_per_load_report`).
const REPORTED_SHAPES_MAX: usize = 100;

/// Plans the cluster's scale-up and scale-down, and reports the demand that fits nowhere.
pub(super) fn scale(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    state: &WorkloadState,
    observed_at: Timestamp,
) {
    // `ray-exact` must decide as Ray's autoscaler does, so it learns nothing from the cluster.
    let is_default_policy = policy.scoring == Scoring::Ray;
    if is_default_policy {
        undersized_nodes::learn_sizes(draft);
        unscheduled_tasks::expire_entries(draft, policy, state);
        unscheduled_tasks::warn(draft, policy);
        fractional_gpus::expire_timers(draft, state);
        parked_groups::update(draft, state);
    }
    // A full list has probably been cut off, so there may be demand that Ostler cannot see.
    if state.demand.tasks.len() == REPORTED_SHAPES_MAX {
        draft.warn(Subject::Workload, Reason::DemandCut);
    }

    let headroom = headroom::plan_headroom(draft, policy, state, observed_at);
    let prepared = PreparedInput::new(draft, policy, state, headroom);
    let mut decision = match policy.scoring {
        Scoring::Ray => decide(draft, policy, &prepared),
        Scoring::RayExact => exact::decide(&prepared.input, policy),
    };

    // After Ray's own tasks, the input has estimated ones for nodes that are about to be interrupted. These *displaced*
    // tasks are not reported as demand. The draft only notes whether some of them have no node.
    let reported_tasks = prepared.demand_order.task_count();
    draft.has_displaced_work =
        decision.unplaced_tasks.iter().any(|unplaced| unplaced.index >= reported_tasks);
    decision.unplaced_tasks.retain(|unplaced| unplaced.index < reported_tasks);
    report::report_decision(draft, state, &prepared, &decision);
    headroom::warn_of_shortfall(draft, &decision);

    // Ray should be able to start the pending tasks now, and the placement groups that fit on the running nodes.
    let startable_gangs: BTreeSet<_> =
        decision.startable_gangs.iter().map(|&index| &prepared.input.gangs[index].id).collect();
    let startable = state.demand.pending(|gang| startable_gangs.contains(&gang.id));
    if is_default_policy {
        fractional_gpus::update_timers(draft, state, &startable);
    }

    if let Some(why) = hold_reason(policy, state) {
        draft.report.hold = Some(why.clone());
        draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why });
        return;
    }
    if let Some(OtherAutoscaler { name, .. }) = &state.other_autoscaler {
        draft.warn(Subject::Workload, Reason::OtherAutoscaler { name: name.clone() });
    }

    // The timers keep running during a pause. Under `ray-exact`, only `pending_idle_timeout` needs one.
    if policy.pending_idle_timeout.is_some() || is_default_policy {
        update_unneeded_launch_timers(draft, &decision);
    }
    if is_default_policy {
        needed_nodes::update(draft, state, &prepared, &decision);
        never_needed::update_timers(draft, policy, &prepared, &decision);
        unscheduled_tasks::detect(draft, policy, state, &startable);
    }
    if hold_if_paused(draft) {
        return;
    }

    apply_decision(draft, policy, &prepared, &decision, observed_at);
}

/// Calls `scaling::ray`, after expressing the features that it does not model as resources and label selectors.
fn decide(draft: &Draft<'_>, policy: &RayPolicy, prepared: &PreparedInput) -> Decision {
    let mut input = fractional_gpus::with_share_resources(&prepared.input);
    topology::expand_topology_strategies(&mut input);
    slice_heads::reserve_whole_slices(draft, policy, &prepared.serials, &mut input);

    // Each layer calls the next one, and may call it again with a changed input:
    // 1. `probes` keeps placement groups from relying on an offering whose launches keep being refused.
    // 2. `gpu_fallback` delays the launch of GPU nodes for CPU work.
    // 3. `duplicate_requests` drops `request_resources` calls that repeat a blocked group, and calls the policy.
    let mut decision =
        probes::decide(draft, &input, |input| gpu_fallback::decide(draft, input, duplicate_requests::decide));

    // Drop the entries for demand that was appended above, which the caller does not know.
    let original = &prepared.input;
    decision.unplaced_tasks.retain(|unplaced| unplaced.index < original.tasks.len());
    decision.unplaced_gangs.retain(|unplaced| unplaced.index < original.gangs.len());
    decision.startable_gangs.retain(|&index| index < original.gangs.len());
    decision
}

/// Removes the nodes that the decision gives up, and creates instance records for its launches.
fn apply_decision(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    prepared: &PreparedInput,
    decision: &Decision,
    observed_at: Timestamp,
) {
    let input = &prepared.input;

    let kept_for_minimum = removals::apply_removals(draft, prepared, decision, observed_at);
    overdue::warn_of_blocked_removals(draft, prepared);

    // Add the launches that the policy does not plan: a node that wakes parked placement groups, a cheaper
    // replacement, and the minimums of whole pools.
    let mut launches = decision.launches.clone();
    launches.extend(parked_groups::launch(draft, prepared, decision));
    launches.extend(consolidation::consolidate(draft, policy, prepared, decision));
    launches.extend(minimum::launches_for_minimums(draft, &launches, &kept_for_minimum));

    // Spread spot launches over several markets (instance types and zones). A launch may move to an offering with other
    // labels only if no demand depends on labels.
    let expected_size = |offering: OfferingIx| &input.offerings[offering].offering.resources;
    let labels = if demand_depends_on_labels(input) { LabelRule::MustMatch } else { LabelRule::MayDiffer };
    for launch in markets::spread(draft, &launches, labels, expected_size) {
        execute::queue_launch(draft, &launch);
    }
    execute::report_launch_cost(draft, decision.quote);

    if policy.scoring == Scoring::Ray {
        undersized_nodes::launch_trial_node(draft, policy, prepared, decision);
        draft.report.unneeded_launches = removals::unneeded_launches(draft, prepared, decision);
    }
}

/// Whether the labels of a new node could matter to the demand. That is assumed for every placement group, since it may
/// require its bundles to be near each other.
fn demand_depends_on_labels(input: &ScalingInput) -> bool {
    let demand = input.demands().flat_map(|request| request.bundles);
    let headroom = input.headroom.iter().map(|headroom| &headroom.tasks);
    !input.gangs.is_empty() || demand.chain(headroom).any(|bundle| !bundle.shape.selectors.is_empty())
}

/// Why no node may be launched or removed at the moment. `None` if scaling may proceed.
fn hold_reason(policy: &RayPolicy, state: &WorkloadState) -> Option<HoldReason> {
    let is_head_up = state.nodes.iter().any(|node| node.head && node.status.is_up());
    if policy.head_pool.is_some() && !is_head_up {
        return Some(HoldReason::NoHead);
    }

    // Two autoscalers that launch nodes for the same demand would launch twice as many.
    let other = state.other_autoscaler.as_ref().filter(|other| other.launches)?;
    Some(HoldReason::OtherAutoscaler { name: other.name.clone() })
}

/// Stores, for each offering, since when no demand has needed its starting machines.
fn update_unneeded_launch_timers(draft: &mut Draft<'_>, decision: &Decision) {
    let now = draft.snapshot.now;
    for offering in &draft.snapshot.offerings {
        if decision.offerings_with_unneeded_launches.contains(&offering.id) {
            let memory = draft.memory.offerings.entry(offering.id.clone()).or_default();
            memory.pending_unneeded_since.get_or_insert(now);
        } else if let Some(memory) = draft.memory.offerings.get_mut(&offering.id) {
            memory.pending_unneeded_since = None;
        }
    }
}
