//! Packs fractional requests for GPUs and other accelerators. A fraction must fit on a single GPU, but Ray reports only
//! the sum of what is free on a node. For example, two GPUs hold two requests of 0.6, and not three.
//!
//! One GPU holds at most `k` requests that are larger than `1/(k+1)`. So each node gets `k` *shares* per GPU as a
//! synthetic resource, and a request takes one share for each `1/(k+1)` that it exceeds. This is exact for equal
//! requests, and never rejects a mix that fits. It may accept a mix that does not fit. That case is detected on the
//! node: tasks that seem to fit stay pending, and the node's free accelerators then stop counting as capacity.
//!
//! For example, requests of 0.4 give `k` = 2. A request of 0.3 then takes no share, 0.4 takes one, and 0.7 takes both.

use super::unscheduled_tasks::fits_on_node;
use crate::draft::Draft;
use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use ostler_model::demand::{ACCELERATOR_SHARES, ACCELERATORS};
use ostler_model::{
    Bundle, DemandRequest, Millis, Node, NodeId, NodeStatus, Quantity, Resources, WorkloadState,
};
use ostler_scaling::ray::types::{RunningNode, ScalingInput};

/// One whole accelerator, in ten-thousandths.
const ONE: i128 = Quantity::ONE.as_ten_thousandths();
/// The most share resources that are added, since each slows the policy down. The largest fractions get them, because
/// those waste the most.
const SHARE_RESOURCES_MAX: usize = 16;
/// How long tasks may seem to fit on a node without starting. Ray starts a task that fits within a second, and reports
/// that within a few seconds.
const START_TIMEOUT: Millis = Millis::secs(15);

/// The input with a share resource for each requested fraction that does not divide an accelerator evenly.
pub(super) fn with_share_resources(input: &ScalingInput) -> Cow<'_, ScalingInput> {
    let demand = input.demands().flat_map(DemandRequest::alternatives).flatten();
    let headroom = input.headroom.iter().map(|headroom| &headroom.tasks);

    // Ordered by the number of shares per accelerator, so the largest fractions come first.
    let mut share_kinds = BTreeSet::new();
    for bundle in demand.chain(headroom) {
        for accelerator in ACCELERATORS {
            let fraction = bundle.shape.resources.get(accelerator).as_ten_thousandths();
            // Fractions such as 0.5 or 0.25 fill an accelerator exactly, and need no shares.
            if (1..ONE).contains(&fraction) && ONE % fraction > 0 {
                share_kinds.insert((ONE / fraction, accelerator));
            }
        }
    }

    let mut input = Cow::Borrowed(input);
    for (per_accelerator, accelerator) in share_kinds.into_iter().take(SHARE_RESOURCES_MAX) {
        // The name ends with `k + 1`, the denominator of the fraction that a request must exceed to take one share.
        let name = alloc::format!("{accelerator}{ACCELERATOR_SHARES}{}", per_accelerator + 1).into();
        ShareResource { name, accelerator, per_accelerator }.add_to_input(input.to_mut());
    }
    input
}

/// A synthetic resource that limits how many large fractions are packed on one kind of accelerator.
struct ShareResource<'a> {
    name: Arc<str>,
    accelerator: &'a str,
    /// How many shares one accelerator has: `k` in the module's description.
    per_accelerator: i128,
}

impl ShareResource<'_> {
    /// Adds the shares to every offering (node type), node and request that has the accelerator.
    fn add_to_input(&self, input: &mut ScalingInput) {
        for state in &mut input.offerings {
            self.add_capacity(&mut state.offering.resources);
        }

        for node in input.machines.iter_mut().filter_map(|machine| machine.node.as_mut()) {
            self.add_capacity(&mut node.total);
            // On a single accelerator, the free amount is in one piece. Count it like a request of that size, so that
            // the shares never reject a request that fits.
            if node.total.get(self.accelerator) == Quantity::ONE {
                self.add_request(&mut node.available);
            } else {
                self.add_capacity(&mut node.available);
            }
        }

        let requested = input.explicit_requests.iter_mut().flat_map(|request| &mut request.tasks);
        let bundles = input
            .gangs
            .iter_mut()
            .flat_map(|gang| gang.fallbacks.iter_mut().flatten().chain(&mut gang.bundles));
        let headroom = input.headroom.iter_mut().map(|headroom| &mut headroom.tasks);
        for request in input.tasks.iter_mut().chain(requested).chain(bundles).chain(headroom) {
            self.add_request(&mut request.shape.resources);
        }
    }

    /// Adds the shares that the accelerators in `resources` provide.
    fn add_capacity(&self, resources: &mut Resources) {
        let amount = resources.get(self.accelerator).as_ten_thousandths();
        self.insert(resources, amount * self.per_accelerator / ONE);
    }

    /// Adds the shares that a request for `resources` takes. Whole accelerators take all of their shares.
    fn add_request(&self, resources: &mut Resources) {
        let amount = resources.get(self.accelerator).as_ten_thousandths();
        if amount < ONE {
            // Count the multiples of `1/(k+1)` that the amount exceeds. The `- 1` leaves out one that it only equals.
            let exceeded_multiples = (amount * (self.per_accelerator + 1) - 1) / ONE;
            self.insert(resources, exceeded_multiples);
        } else {
            self.add_capacity(resources);
        }
    }

    fn insert(&self, resources: &mut Resources, shares: i128) {
        if shares > 0 {
            resources.0.insert(self.name.clone(), Quantity::ten_thousandths(shares * ONE));
        }
    }
}

/// Whether the node has several, partly used accelerators whose free amounts add up to enough for one of the bundles.
fn seems_to_fit_on_fragments(bundles: &[&Bundle], node: &Node) -> bool {
    ACCELERATORS.iter().any(|accelerator| {
        let total = node.total.get(accelerator);
        // Some of the accelerators are free, but not all.
        let is_partly_used = (Quantity::ten_thousandths(1)..total).contains(&node.available.get(accelerator));
        let is_requested_by =
            |bundle: &Bundle| bundle.count > 0 && !bundle.shape.resources.get(accelerator).is_zero();

        total > Quantity::ONE
            && node.status == NodeStatus::Running
            && is_partly_used
            && bundles.iter().any(|bundle| is_requested_by(bundle) && fits_on_node(&bundle.shape, node))
    })
}

/// Stops the timers of the nodes on which no pending demand seems to fit any longer.
pub(super) fn expire_timers(draft: &mut Draft<'_>, state: &WorkloadState) {
    let timers = &mut draft.memory.ray.fragmented_since;
    let pending = state.demand.pending(|_| true);
    let still_fragmented: BTreeSet<NodeId> = state
        .nodes
        .iter()
        .filter(|node| timers.contains_key(&node.id) && seems_to_fit_on_fragments(&pending, node))
        .map(|node| node.id.clone())
        .collect();
    timers.observe(still_fragmented, draft.snapshot.now);
}

/// Runs a timer for each node on which some of the `startable` demand (which needs no further node) seems to fit.
/// Timers that have run out are kept, and all others are stopped.
pub(super) fn update_timers(draft: &mut Draft<'_>, state: &WorkloadState, startable: &[&Bundle]) {
    let nodes: BTreeSet<NodeId> = state
        .nodes
        .iter()
        .filter(|node| is_fragmented(draft, &node.id) || seems_to_fit_on_fragments(startable, node))
        .map(|node| node.id.clone())
        .collect();
    draft.memory.ray.fragmented_since.observe(nodes, draft.snapshot.now);
}

/// Whether pending demand has seemed to fit on the node for [`START_TIMEOUT`] without starting.
fn is_fragmented(draft: &Draft<'_>, node: &NodeId) -> bool {
    draft.memory.ray.fragmented_since.elapsed(node, draft.snapshot.now) >= Some(START_TIMEOUT)
}

/// Removes the accelerators from the free resources of a fragmented node, so that the demand gets another node.
pub(super) fn hide_fragmented_accelerators(draft: &Draft<'_>, node: &mut RunningNode) {
    if is_fragmented(draft, &node.id) {
        node.available.0.retain(|name, _| !ACCELERATORS.contains(&&**name));
    }
}
