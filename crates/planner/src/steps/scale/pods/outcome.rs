//! What came of the last consolidations. The scheduler may place evicted pods worse than predicted, so that one needs a new
//! node, which then looks just as unneeded as the old one. While the load stays the same, pods that have been moved are
//! therefore moved again only from a lower bill, and so consolidation comes to an end.

use crate::draft::Draft;
use crate::memory::Consolidation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::PodSpec;
use ostler_model::{Millis, Price, Quantity, fingerprint};
use ostler_packing::fleet::{MachineIx, Stage};
use ostler_packing::pods::problem::{Machine, PoolOption, Problem};

/// The load counts as the same until its CPU or its memory has changed by one part in so many.
const PARTS: u64 = 50;

/// What has failed is tried again after this time, because its cause may be one that Ostler cannot see.
const RETRY: Millis = Millis::secs(24 * 3600);

/// Tells the policy of the last consolidations, if the load and the pools are the same as then.
pub(super) fn recall(draft: &Draft<'_>, problem: &mut Problem<'_>) {
    let Some(last) = draft.memory.kube.consolidation.as_ref().filter(|last| is_same(last, problem)) else {
        return;
    };
    if bill(problem) >= last.bill {
        let specs = (0..).zip(&problem.cluster.specs).filter(|(_, spec)| last.moved.contains(&kind(spec)));
        problem.bounced = specs.map(|(n, _)| n).collect();
    }
    problem.steady_since = Some(last.since).filter(|_| !is_moving(problem));
}

/// A consolidation of these machines begins with this plan.
pub(super) fn begin(draft: &mut Draft<'_>, problem: &Problem<'_>, machines: &[MachineIx]) {
    let (cluster, bill) = (problem.cluster, bill(problem));
    let nodes: BTreeSet<_> = machines
        .iter()
        .filter_map(|&machine| problem.machines[machine].node)
        .map(|n| &cluster.nodes[n].id)
        .collect();
    let pods = cluster
        .pods
        .iter()
        .filter(|pod| pod.is_movable() && pod.node.as_ref().is_some_and(|node| nodes.contains(node)));
    let specs: BTreeSet<u32> = pods.map(|pod| pod.spec).collect();
    let moved = specs.into_iter().filter_map(|spec| cluster.specs.get(spec as usize)).map(kind);
    let memory = &mut draft.memory.kube.consolidation;
    let last = memory.take().filter(|last| is_same(last, problem));
    let first = || Consolidation {
        since: problem.now,
        bill,
        pools: pools(problem),
        load: load(problem),
        pods: fingerprint(&load(problem)),
        moved: BTreeSet::new(),
    };
    let last = memory.insert(last.unwrap_or_else(first));
    if bill < last.bill {
        (last.bill, last.moved) = (bill, BTreeSet::new());
    }
    last.moved.extend(moved);
}

/// After a change, the same load may come back on a later day, and is worth another try. Evicted pods are missing for a
/// while, so the load does not count as changed while a machine leaves.
pub(super) fn forget(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    let last = &mut draft.memory.kube.consolidation;
    last.take_if(
        |last| if is_moving(problem) { last.pools != pools(problem) } else { !is_same(last, problem) },
    );
}

fn is_same(last: &Consolidation, problem: &Problem<'_>) -> bool {
    let is_close = |(before, now): (&u64, u64)| before.abs_diff(now) <= before / PARTS;
    problem.now.since(last.since) < RETRY
        && last.pools == pools(problem)
        && last.load.iter().zip(load(problem)).all(is_close)
}

fn is_moving(problem: &Problem<'_>) -> bool {
    problem.machines.iter().any(|one| one.stage.is_leaving() || one.stage == Stage::Ending)
}

/// Of the machines that stay or come. One without a price counts too.
fn bill(problem: &Problem<'_>) -> Price {
    let stays = |one: &&Machine| {
        one.pool.is_some() && !one.replaced && (one.stage == Stage::Up || one.stage.is_coming())
    };
    problem.machines.iter().filter(stays).map(|one| one.price.max(Price(1))).sum()
}

/// The CPU and the memory of all pods that a consolidation could move, wherever they are.
fn load(problem: &Problem<'_>) -> [u64; 2] {
    let cluster = problem.cluster;
    let mut counts = alloc::vec![0_u64; cluster.specs.len()];
    for pod in cluster.pods.iter().filter(|pod| pod.is_movable() && !problem.must_complete(pod)) {
        counts.get_mut(pod.spec as usize).into_iter().for_each(|count| *count += 1);
    }
    let thousandths = |amount: Quantity| u64::try_from(amount.as_ten_thousandths() / 10).unwrap_or(u64::MAX);
    ["cpu", "memory"].map(|name| {
        let each = cluster.specs.iter().zip(&counts);
        each.map(|(spec, &count)| thousandths(spec.requests.get(name)).saturating_mul(count))
            .fold(0, u64::saturating_add)
    })
}

/// This stays the same when an app is rolled out.
fn kind(spec: &PodSpec) -> u64 {
    fingerprint(&(&spec.namespace, &spec.requests))
}

/// The offerings of a pool count as one, because their prices move, and other ones are of use from plan to plan. One that has
/// failed counts by itself, since a replacement that it has refused has moved no pod.
fn pools(problem: &Problem<'_>) -> u64 {
    let has_failed = |one: &PoolOption| one.unavailable || one.recently_failed;
    let plain = problem.pools.iter().filter(|one| one.group.is_none());
    let plain = plain.map(|one| (one.id.as_str(), one.price.0, one.min, one.max, has_failed(one)));
    let offerings = problem.pools.iter().filter_map(|one| {
        let group = one.group.as_deref()?;
        Some((if has_failed(one) { one.id.as_str() } else { group }, 0, one.min, one.max, has_failed(one)))
    });
    let pools = plain.chain(offerings.collect::<BTreeSet<_>>());
    fingerprint(&pools.collect::<Vec<_>>())
}
