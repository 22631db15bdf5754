//! Connects Ray to [`crate::headroom`], which decides how much spare capacity `headroom: auto` keeps.
//!
//! Demand is the sum of the resources in use and of the pending tasks and bundles. Ray lists only pending tasks, so the
//! shape of a task that starts at once must be inferred from the resources that come into use.
//!
//! A *slot* is free room for one task of a given shape (resources and label selectors). An *offering* is one node type
//! or other kind of machine.

use crate::draft::Draft;
use crate::headroom::growth::Rise;
use crate::headroom::{
    GrowthHistory, Request, boot_time, count_covering, count_fitting, excess, multiply, report,
};
use crate::reason::Vocabulary;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{
    DemandRequest, NodeStatus, Offering, OfferingIx, Quantity, RayPolicy, Resources, Scoring, Shape, Task,
    Timestamp, WorkloadState,
};
use ostler_scaling::ray::types::{Decision, Headroom};

impl Request for Shape {
    fn resources(&self) -> &Resources {
        &self.resources
    }

    /// Whether `other` has no label selectors or the same ones, so that it may run wherever `self` may.
    fn shares_nodes_with(&self, other: &Self) -> bool {
        other.selectors.iter().all(|selector| selector.0.is_empty()) || self.selectors == other.selectors
    }
}

/// Returns the capacity to keep free, and adds it to the report: first the configured headroom of pools, and then the
/// slots of `headroom: auto`.
pub(crate) fn plan_headroom(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    state: &WorkloadState,
    observed_at: Timestamp,
) -> Vec<Headroom> {
    // This policy reproduces Ray's own autoscaler, which has no headroom.
    if policy.scoring == Scoring::RayExact {
        draft.memory.ray.growth = GrowthHistory::default();
        return Vec::new();
    }

    let auto_slots = track_demand(draft, state, observed_at);
    report::add_to_report(
        draft,
        auto_slots.iter().map(|(shape, count)| (Vocabulary::Ray.shape(shape), *count)),
    );

    let mut headroom = Vec::new();
    for configured in &policy.headroom {
        // The pool's first offering identifies the pool to the policy. A pool without offerings gets no headroom.
        let offering =
            OfferingIx::find(&draft.snapshot.offerings, |offering| configured.pool.selects(offering));
        if offering.is_some() {
            let shape = Shape { resources: configured.shape.clone(), selectors: Vec::new() };
            headroom.push(Headroom { tasks: Task { shape, count: configured.count.into() }, offering });
        }
    }
    for (shape, count) in auto_slots {
        headroom.push(Headroom { tasks: Task { shape, count }, offering: None });
    }
    headroom
}

/// Warns of each pool that cannot provide its configured headroom.
pub(crate) fn warn_of_shortfall(draft: &mut Draft<'_>, decision: &Decision) {
    for shortfall in &decision.unmet_headroom {
        report::warn_of_shortfall(draft, shortfall.count, &shortfall.reasons);
    }
}

/// Adds the current demand to the growth history, and returns the shapes and counts of the slots to keep free.
fn track_demand(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp) -> Vec<(Shape, u64)> {
    let snapshot = draft.snapshot;
    let Some(auto) = snapshot.policy.auto_headroom else {
        draft.memory.ray.growth = GrowthHistory::default();
        return Vec::new();
    };

    let offerings: Vec<&Offering> = snapshot.offerings.iter().filter(|offering| offering.max > 0).collect();
    let pending = pending_shapes(state, &offerings);
    let mut demand = resources_in_use(state, &offerings);
    for (shape, &count) in &pending {
        demand.add(&multiply(&shape.resources, count));
    }

    let boot_time = boot_time(draft);
    let growth = &mut draft.memory.ray.growth;
    growth.observe(observed_at, demand, boot_time, |rise| infer_requests(&rise, &pending, &offerings));
    growth.slots_to_keep(auto, &snapshot.offerings, snapshot.now)
}

/// The number of pending tasks and bundles of each shape that fits on a new node.
fn pending_shapes<'s>(state: &'s WorkloadState, offerings: &[&Offering]) -> BTreeMap<&'s Shape, u64> {
    let mut pending: BTreeMap<&Shape, u64> = BTreeMap::new();
    for bundle in
        DemandRequest::all(&state.demand.tasks, &state.demand.gangs, &[]).flat_map(|request| request.bundles)
    {
        let count = pending.entry(&bundle.shape).or_default();
        *count = count.saturating_add(bundle.count);
    }
    pending.retain(|shape, _| {
        offerings.iter().any(|offering| count_fitting(&shape.resources, &offering.resources) > 0)
    });
    pending
}

/// How much of each resource that the offerings declare is in use on running and draining nodes.
fn resources_in_use(state: &WorkloadState, offerings: &[&Offering]) -> Resources {
    let names: BTreeSet<&Arc<str>> =
        offerings.iter().flat_map(|offering| offering.resources.0.keys()).collect();
    let nodes = state.nodes.iter().filter(|node| node.status.is_up() || node.status == NodeStatus::Draining);

    let mut in_use = Resources::default();
    for name in names {
        // Objects fill the object store, but no task requests it.
        if &**name == "object_store_memory" {
            continue;
        }
        let used: Quantity =
            nodes.clone().map(|node| node.total.get(name).saturating_sub(node.available.get(name))).sum();
        if !used.is_zero() {
            in_use.0.insert(name.clone(), used);
        }
    }
    in_use
}

/// Guesses the shapes and counts of the requests that caused a rise in demand.
fn infer_requests(
    rise: &Rise<'_, Shape>,
    pending: &BTreeMap<&Shape, u64>,
    offerings: &[&Offering],
) -> Vec<(Shape, u64)> {
    // Prefer a single shape of which the rise is an exact multiple: a pending shape, or else one from the history. Of
    // several such shapes, take the one that needs the fewest tasks.
    let single_shape = pending
        .iter()
        .filter_map(|(&shape, &count)| Some((exact_multiple(&rise.amounts, shape, count)?, shape)))
        .min()
        .or_else(|| {
            let known = rise.known_shapes.iter();
            known.filter_map(|shape| Some((exact_multiple(&rise.amounts, shape, u64::MAX)?, shape))).min()
        });
    if let Some((count, shape)) = single_shape {
        return alloc::vec![(shape.clone(), count)];
    }

    // Otherwise attribute as much as possible to the pending shapes, and treat the remainder as a new shape.
    let mut requests = Vec::new();
    let mut remainder = rise.amounts.clone();
    for (&shape, &pending_count) in pending.iter().rev() {
        let count = count_fitting(&shape.resources, &remainder).min(pending_count);
        remainder = excess(&remainder, &multiply(&shape.resources, count));
        requests.push((shape.clone(), count));
    }
    requests.extend(split_to_fit_a_node(&remainder, offerings));
    requests
}

/// How many tasks of the shape add up to exactly `amounts`. `None` if no count up to `max_count` does.
fn exact_multiple(amounts: &Resources, shape: &Shape, max_count: u64) -> Option<u64> {
    let count = count_fitting(&shape.resources, amounts).min(max_count);
    excess(amounts, &multiply(&shape.resources, count)).0.is_empty().then_some(count)
}

/// Splits `amounts` into the fewest equal parts that each fit on a new node, and returns their shape and count. `None`
/// if `amounts` is empty, or no offering has all of its resources.
fn split_to_fit_a_node(amounts: &Resources, offerings: &[&Offering]) -> Option<(Shape, u64)> {
    let count = offerings
        .iter()
        .filter(|offering| amounts.0.keys().all(|name| offering.resources.get(name) > Quantity::ZERO))
        .map(|offering| count_covering(&offering.resources, amounts))
        .min()?;
    if count == 0 {
        return None;
    }

    let resources = amounts
        .iter()
        .map(|(name, amount)| {
            (name.clone(), Quantity::ten_thousandths(amount.as_ten_thousandths() / i128::from(count)))
        })
        .collect();
    Some((Shape { resources, selectors: Vec::new() }, count))
}
