//! The headroom of a Ray cluster. Ray lists only the tasks that wait, so the shape of one that starts at once must be
//! told from the resources that come into use.

use crate::draft::Draft;
use crate::headroom::growth::Rise;
use crate::headroom::{Growth, Request, above, boot_time, covering, fitting, report, times};
use crate::reason::Vocabulary;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{
    NodeStatus, Offering, OfferingIx, PoolHeadroom, Quantity, RayPolicy, Resources, Scoring, Shape, Task,
    Timestamp, Want, WorkloadState,
};
use ostler_scaling::ray::problem::{Decision, Headroom};

impl Request for Shape {
    fn resources(&self) -> &Resources {
        &self.resources
    }

    fn shares_nodes_with(&self, other: &Self) -> bool {
        other.selectors.iter().all(|selector| selector.0.is_empty()) || self.selectors == other.selectors
    }
}

/// The room to keep free: that of pools, and then what `headroom: auto` finds.
pub(crate) fn wanted(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    state: &WorkloadState,
    seen_at: Timestamp,
) -> Vec<Headroom> {
    if policy.scoring == Scoring::RayExact {
        draft.memory.ray.growth = Growth::default();
        return Vec::new();
    }
    let found = follow(draft, state, seen_at);
    report::begin(draft, found.iter().map(|(shape, count)| (Vocabulary::Ray.shape(shape), *count)));
    let of_offering = |headroom: &PoolHeadroom| {
        let offering =
            OfferingIx::find(&draft.snapshot.offerings, |offering| headroom.pool.selects(offering))?;
        let shape = Shape { resources: headroom.shape.clone(), selectors: Vec::new() };
        Some(Headroom { places: Task { shape, count: headroom.count.into() }, offering: Some(offering) })
    };
    let anywhere = |(shape, count)| Headroom { places: Task { shape, count }, offering: None };
    policy.headroom.iter().filter_map(of_offering).chain(found.into_iter().map(anywhere)).collect()
}

/// Warns of headroom that its pool cannot give.
pub(crate) fn warn(draft: &mut Draft<'_>, decision: &Decision) {
    for short in &decision.headroom_short {
        report::warn(draft, short.count, &short.why);
    }
}

fn follow(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) -> Vec<(Shape, u64)> {
    let snapshot = draft.snapshot;
    let Some(auto) = snapshot.policy.auto_headroom else {
        draft.memory.ray.growth = Growth::default();
        return Vec::new();
    };
    let offerings: Vec<&Offering> = snapshot.offerings.iter().filter(|offering| offering.max > 0).collect();
    let waiting = waiting(state, &offerings);
    let mut demand = in_use(state, &offerings);
    waiting.iter().for_each(|(shape, &count)| demand.add(&times(&shape.resources, count)));
    let boot = boot_time(draft);
    draft.memory.ray.growth.observe(seen_at, demand, boot, |rise| explain(&rise, &waiting, &offerings));
    draft.memory.ray.growth.places(auto, &snapshot.offerings, snapshot.now)
}

/// Tasks and bundles that a new machine could hold.
fn waiting<'s>(state: &'s WorkloadState, offerings: &[&Offering]) -> BTreeMap<&'s Shape, u64> {
    let mut waiting: BTreeMap<&Shape, u64> = BTreeMap::new();
    for bundle in Want::all(&state.demand.tasks, &state.demand.gangs, &[]).flat_map(|want| want.bundles) {
        let count = waiting.entry(&bundle.shape).or_default();
        *count = count.saturating_add(bundle.count);
    }
    waiting.retain(|shape, _| {
        offerings.iter().any(|offering| fitting(&shape.resources, &offering.resources) > 0)
    });
    waiting
}

/// Of the resources that offerings declare. Objects fill the object store, but no task asks for it.
fn in_use(state: &WorkloadState, offerings: &[&Offering]) -> Resources {
    let names: BTreeSet<&Arc<str>> =
        offerings.iter().flat_map(|offering| offering.resources.0.keys()).collect();
    let used = |name: &str| -> Quantity {
        let nodes =
            state.nodes.iter().filter(|node| node.status.is_up() || node.status == NodeStatus::Draining);
        nodes.map(|node| node.total.get(name).saturating_sub(node.available.get(name))).sum()
    };
    let names = names.into_iter().filter(|name| &***name != "object_store_memory");
    names.map(|name| (name.clone(), used(name))).filter(|(_, used)| !used.is_zero()).collect()
}

/// A rise is taken for tasks of one known shape if it is a multiple of that. Otherwise it is what waits, and the rest is
/// a new shape.
fn explain(
    rise: &Rise<'_, Shape>,
    waiting: &BTreeMap<&Shape, u64>,
    offerings: &[&Offering],
) -> Vec<(Shape, u64)> {
    let multiple = |(shape, most): (&Shape, u64)| {
        let count = fitting(&shape.resources, &rise.amounts).min(most);
        above(&rise.amounts, &times(&shape.resources, count)).0.is_empty().then(|| (count, shape.clone()))
    };
    let of_waiting = waiting.iter().map(|(&shape, &count)| (shape, count)).filter_map(multiple).min();
    let of_known = || rise.known.iter().map(|shape| (shape, u64::MAX)).filter_map(multiple).min();
    if let Some((count, shape)) = of_waiting.or_else(of_known) {
        return alloc::vec![(shape, count)];
    }
    let (mut requests, mut rest) = (Vec::new(), rise.amounts.clone());
    for (&shape, &most) in waiting.iter().rev() {
        let count = fitting(&shape.resources, &rest).min(most);
        rest = above(&rest, &times(&shape.resources, count));
        requests.push((shape.clone(), count));
    }
    requests.extend(in_parts(&rest, offerings));
    requests
}

/// The fewest equal parts of which each fits on a new machine.
fn in_parts(amounts: &Resources, offerings: &[&Offering]) -> Option<(Shape, u64)> {
    let has_all =
        |offering: &&&Offering| amounts.0.keys().all(|name| offering.resources.get(name) > Quantity::ZERO);
    let counts = offerings.iter().filter(has_all).map(|offering| covering(&offering.resources, amounts));
    let count = counts.min().filter(|&count| count > 0)?;
    let part = |amount: Quantity| Quantity::ten_thousandths(amount.as_ten_thousandths() / i128::from(count));
    let resources = amounts.iter().map(|(name, amount)| (name.clone(), part(amount))).collect();
    Some((Shape { resources, selectors: Vec::new() }, count))
}
