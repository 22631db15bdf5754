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
use ostler_model::{Millis, Node, NodeStatus, Quantity, Resources, Task, WorkloadState};
use ostler_packing::ray::problem::{Problem, Up};

const ONE: i128 = Quantity::ONE.as_ten_thousandths();
/// Smaller fractions waste less than a ninth of an accelerator, and would only make the question larger.
const MOST_SHARES: i128 = 8;
/// Ray starts work that fits within a second, and reports it within a few.
const PATIENCE: Millis = Millis::secs(15);

/// The problem with the shares that its fractions need.
pub(super) fn counted(problem: &Problem) -> Cow<'_, Problem> {
    let bundles = problem.gangs.iter().flat_map(|gang| gang.fallbacks.iter().flatten().chain(&gang.bundles));
    let tasks = problem.tasks.iter().chain(problem.floors.iter().flat_map(|floor| &floor.tasks));
    let shapes = tasks.map(|task| &task.shape).chain(bundles.map(|bundle| &bundle.shape));
    let amounts = shapes.flat_map(|shape| ACCELERATORS.map(|name| (name, shape.resources.get(name))));
    let uneven = amounts.map(|(name, amount)| (name, amount.as_ten_thousandths()));
    let uneven =
        uneven.filter(|&(_, part)| (ONE / (MOST_SHARES + 1) + 1..ONE).contains(&part) && ONE % part > 0);
    let mut problem = Cow::Borrowed(problem);
    for (name, k) in uneven.map(|(name, part)| (name, ONE / part)).collect::<BTreeSet<_>>() {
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
    problem.pools.iter_mut().for_each(|option| add(&mut option.pool.resources, &has));
    for up in problem.machines.iter_mut().filter_map(|machine| machine.up.as_mut()) {
        // A node with one accelerator has nothing to add up, so a share must not refuse what fits there.
        let single = up.total.get(accelerator) == Quantity::ONE;
        add(&mut up.total, &has);
        add(&mut up.available, if single { &takes } else { &has });
    }
    let tasks = problem.tasks.iter_mut().chain(problem.floors.iter_mut().flat_map(|floor| &mut floor.tasks));
    let gangs = problem.gangs.iter_mut();
    let bundles = gangs.flat_map(|gang| gang.fallbacks.iter_mut().flatten().chain(&mut gang.bundles));
    let shapes = tasks.map(|task| &mut task.shape).chain(bundles.map(|bundle| &mut bundle.shape));
    shapes.for_each(|shape| add(&mut shape.resources, &takes));
}

/// Times the nodes whose partly used accelerators seem to have room for pending tasks.
pub(super) fn watch(draft: &mut Draft<'_>, state: &WorkloadState) {
    let seems_to_fit = |node: &&Node| {
        ACCELERATORS.iter().any(|name| {
            let (total, free) = (node.total.get(name), node.available.get(name));
            let asks = |task: &&Task| task.count > 0 && !task.shape.resources.get(name).is_zero();
            total > Quantity::ONE
                && (Quantity::ten_thousandths(1)..total).contains(&free)
                && state.demand.tasks.iter().filter(asks).any(|task| fits(&task.shape, node))
        })
    };
    let nodes = state.nodes.iter().filter(|node| node.status == NodeStatus::Running).filter(seems_to_fit);
    draft.memory.fragmented_since.observe(nodes.map(|node| node.id.clone()), draft.snapshot.now);
}

/// Accelerators on which pending work has not started for too long are no capacity.
pub(super) fn discount(draft: &Draft<'_>, up: &mut Up) {
    if draft.memory.fragmented_since.elapsed(&up.node, draft.snapshot.now) >= Some(PATIENCE) {
        up.available.0.retain(|name, _| !ACCELERATORS.contains(&&**name));
    }
}
