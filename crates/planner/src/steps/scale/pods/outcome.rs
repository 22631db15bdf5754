//! What came of the last consolidation. The scheduler may place evicted pods worse than predicted, so that one needs a new
//! node, which then looks just as unneeded as the old one. While the pods stay the same, each consolidation must therefore
//! start from a lower bill than the one before, and so they come to an end.

use crate::draft::Draft;
use crate::memory::Consolidation;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::{Price, fingerprint};
use ostler_packing::fleet::Stage;
use ostler_packing::pods::problem::{Machine, Problem};

/// Tells the policy of the last consolidation, if pods and pools are the same as then.
pub(super) fn recall(draft: &Draft<'_>, problem: &mut Problem<'_>) {
    if let Some(last) = draft.memory.kube.consolidation.filter(|last| is_same(last, problem)) {
        problem.stalled = bill(problem) >= last.bill;
        problem.steady_since = Some(last.since).filter(|_| !is_moving(problem));
    }
}

/// A consolidation begins with this plan.
pub(super) fn begin(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    let last = draft.memory.kube.consolidation.filter(|last| is_same(last, problem));
    let since = last.map_or(problem.now, |last| last.since);
    draft.memory.kube.consolidation =
        Some(Consolidation { since, bill: bill(problem), pods: pods(problem), pools: pools(problem) });
}

/// After a change, the same pods may come back on a later day, and are worth another try. Evicted pods are missing for a
/// while, so pods do not count as changed while a machine leaves.
pub(super) fn forget(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    let last = &mut draft.memory.kube.consolidation;
    last.take_if(
        |last| if is_moving(problem) { last.pools != pools(problem) } else { !is_same(last, problem) },
    );
}

fn is_same(last: &Consolidation, problem: &Problem<'_>) -> bool {
    last.pools == pools(problem) && last.pods == pods(problem)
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

/// The pods, wherever they are and in any order.
fn pods(problem: &Problem<'_>) -> u64 {
    let cluster = problem.cluster;
    let mut counts = vec![0_u32; cluster.specs.len()];
    for pod in cluster.pods.iter().filter(|pod| pod.is_movable()) {
        counts.get_mut(pod.spec as usize).into_iter().for_each(|count| *count += 1);
    }
    let specs = cluster.specs.iter().zip(counts).filter(|(_, count)| *count > 0);
    let each =
        specs.map(|(spec, count)| fingerprint(&(&spec.namespace, &spec.requests)).wrapping_mul(count.into()));
    fingerprint(&each.fold(0, u64::wrapping_add))
}

fn pools(problem: &Problem<'_>) -> u64 {
    let pools = problem.pools.iter();
    let pools =
        pools.map(|one| (&one.id, one.price.0, one.min, one.max, one.unavailable || one.recently_failed));
    fingerprint(&pools.collect::<Vec<_>>())
}
