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

pub(super) fn is_stalled(draft: &Draft<'_>, problem: &Problem<'_>) -> bool {
    let last = draft.memory.kube.consolidation;
    last.is_some_and(|last| {
        bill(problem) >= last.bill && last.pools == pools(problem) && last.pods == pods(problem)
    })
}

/// A consolidation begins with this plan.
pub(super) fn begin(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    draft.memory.kube.consolidation =
        Some(Consolidation { bill: bill(problem), pods: pods(problem), pools: pools(problem) });
}

/// A replacement that was sold out is worth another try once its pool is back. Changes of the pods are not treated so,
/// because evicted pods are missing for a while.
pub(super) fn forget(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    draft.memory.kube.consolidation.take_if(|last| last.pools != pools(problem));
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
