//! A fraction of an accelerator must fit on one accelerator, but Ray reports only the sum of what is free on a node.
//!
//! One GPU holds at most `k` requests above `1/(k+1)`. So each node gets `k` shares per GPU as a further resource, of which
//! a request takes one for each `1/(k+1)` that it exceeds. This is exact for equal requests, and never refuses a mix that
//! fits. What it lets through shows on the node: work that seems to fit there stays pending.

use super::not_taken::fits;
use crate::draft::Draft;
use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use ostler_model::demand::{ACCELERATORS, SHARES};
use ostler_model::{Bundle, Millis, Node, NodeId, NodeStatus, Quantity, Resources, Want, WorkloadState};
use ostler_scaling::ray::problem::{Problem, Up};

const ONE: i128 = Quantity::ONE.as_ten_thousandths();
/// Each kind of share makes the question larger. Those of the largest fractions are counted, since they waste the most.
const MOST_SHARES: usize = 16;
/// Ray starts work that fits within a second, and reports it within a few.
const PATIENCE: Millis = Millis::secs(15);

/// The problem with the shares that its fractions need.
pub(super) fn counted(problem: &Problem) -> Cow<'_, Problem> {
    let headroom = problem.headroom.iter().map(|headroom| &headroom.places);
    let shapes =
        problem.wants().flat_map(Want::versions).flatten().chain(headroom).map(|bundle| &bundle.shape);
    let amounts = shapes.flat_map(|shape| ACCELERATORS.map(|name| (name, shape.resources.get(name))));
    let parts = amounts.map(|(name, amount)| (name, amount.as_ten_thousandths()));
    let uneven = parts.filter(|&(_, part)| (1..ONE).contains(&part) && ONE % part > 0);
    let kinds: BTreeSet<_> = uneven.map(|(name, part)| (ONE / part, name)).collect();
    let mut problem = Cow::Borrowed(problem);
    for (k, name) in kinds.into_iter().take(MOST_SHARES) {
        add_shares(problem.to_mut(), name, k);
    }
    problem
}

fn add_shares(problem: &mut Problem, accelerator: &str, k: i128) {
    let name: Arc<str> = alloc::format!("{accelerator}{SHARES}{}", k + 1).into();
    let add = |resources: &mut Resources, shares: &dyn Fn(i128) -> i128| {
        let shares = shares(resources.get(accelerator).as_ten_thousandths());
        resources.0.extend((shares > 0).then(|| (name.clone(), Quantity::ten_thousandths(shares * ONE))));
    };
    let has = |amount: i128| amount * k / ONE;
    let takes = |amount: i128| if amount < ONE { (amount * (k + 1) - 1) / ONE } else { has(amount) };
    problem.offerings.iter_mut().for_each(|option| add(&mut option.offering.resources, &has));
    for up in problem.machines.iter_mut().filter_map(|machine| machine.up.as_mut()) {
        // A node with one accelerator has nothing to add up, so a share must not refuse what fits there.
        let single = up.total.get(accelerator) == Quantity::ONE;
        add(&mut up.total, &has);
        add(&mut up.available, if single { &takes } else { &has });
    }
    let tasks = problem.tasks.iter_mut().chain(problem.floors.iter_mut().flat_map(|floor| &mut floor.tasks));
    let gangs = problem.gangs.iter_mut();
    let bundles = gangs.flat_map(|gang| gang.fallbacks.iter_mut().flatten().chain(&mut gang.bundles));
    let headroom = problem.headroom.iter_mut().map(|headroom| &mut headroom.places);
    let shapes = tasks.chain(bundles).chain(headroom).map(|task| &mut task.shape);
    shapes.for_each(|shape| add(&mut shape.resources, &takes));
}

/// Do the partly used accelerators of the node seem to have room for one of the bundles?
fn seem_to_fit(bundles: &[&Bundle], node: &Node) -> bool {
    ACCELERATORS.iter().any(|name| {
        let (total, free) = (node.total.get(name), node.available.get(name));
        let asks = |bundle: &Bundle| bundle.count > 0 && !bundle.shape.resources.get(name).is_zero();
        total > Quantity::ONE
            && node.status == NodeStatus::Running
            && (Quantity::ten_thousandths(1)..total).contains(&free)
            && bundles.iter().any(|bundle| asks(bundle) && fits(&bundle.shape, node))
    })
}

/// Forgets the nodes on which nothing that is pending seems to fit any longer.
pub(super) fn review(draft: &mut Draft<'_>, state: &WorkloadState) {
    let (timers, pending) = (&mut draft.memory.ray.fragmented_since, state.demand.pending(|_| true));
    let nodes =
        state.nodes.iter().filter(|node| timers.contains_key(&node.id) && seem_to_fit(&pending, node));
    timers.observe(nodes.map(|node| node.id.clone()).collect::<BTreeSet<_>>(), draft.snapshot.now);
}

/// Times the nodes that seem to have room for some of `startable`.
pub(super) fn notice(draft: &mut Draft<'_>, state: &WorkloadState, startable: &[&Bundle]) {
    let nodes = state.nodes.iter().filter(|node| is_overdue(draft, &node.id) || seem_to_fit(startable, node));
    let nodes: BTreeSet<NodeId> = nodes.map(|node| node.id.clone()).collect();
    draft.memory.ray.fragmented_since.observe(nodes, draft.snapshot.now);
}

fn is_overdue(draft: &Draft<'_>, node: &NodeId) -> bool {
    draft.memory.ray.fragmented_since.elapsed(node, draft.snapshot.now) >= Some(PATIENCE)
}

/// Accelerators on which pending work has not started for too long are no capacity.
pub(super) fn discount(draft: &Draft<'_>, up: &mut Up) {
    if is_overdue(draft, &up.node) {
        up.available.0.retain(|name, _| !ACCELERATORS.contains(&&**name));
    }
}
