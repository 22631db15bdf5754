//! Buys for the pods that will come next. Pods that arrive one at a time would each get the smallest node, and a crowd of
//! small nodes loses much of its capacity to the kubelet, to DaemonSets and to gaps that no pod fills.

use crate::pods::binpack::{Ask, Batch, Choice};
use crate::pods::simulation::Simulation;
use alloc::vec::Vec;

/// At most one part in so many of the bill is spent on room that nothing needs yet.
const SHARE: u64 = 10;

/// In a growing cluster, replaces the cheapest of the machines by the one that suits the cluster's pods like `spec` best.
pub(super) fn enlarge(sim: &Simulation<'_>, ask: &Ask<'_>, spec: u32, batches: &mut [Batch]) {
    let bill: u64 = sim.problem.machines.iter().map(|machine| machine.price.0).sum();
    let more = (sim.problem.growth.0 / 2).min(bill / SHARE);
    if more == 0 || ask.choice != Choice::Cost {
        return;
    }
    let mut supply = sim.supply.clone();
    batches.iter().for_each(|batch| supply.take(batch.kind, batch.count));
    let single = batches.iter_mut().filter(|batch| batch.count == 1);
    let Some(batch) = single.min_by_key(|batch| ask.kinds[batch.kind].price) else { return };
    let (own, usual) = (&ask.kinds[batch.kind], usual_pod(sim, spec));
    supply.give_back(batch.kind, 1);
    let will_do = |&k: &usize| {
        let (kind, groups) =
            (&ask.kinds[k], batch.holds.iter().map(|&(g, count)| (&ask.groups[g], count as i64)));
        let holds = |c: usize| {
            groups.clone().map(|(group, count)| group.ask[c] * count).sum::<i64>() <= kind.has[c].max(0)
        };
        (own.price..=own.price + more).contains(&kind.price)
            && kind.room.min(supply.left(k)) > 0
            && !kind.recently_failed
            && groups.clone().all(|(group, _)| group.kinds.has(k))
            && (0..kind.has.len()).all(holds)
    };
    // The scheduler does not sort pods by shape, and leaves a gap of about half a pod on each node.
    let price_of_a_pod = |&k: &usize| {
        let columns = ask.kinds[k].has.iter().zip(&usual).filter(|(_, usual)| **usual > 0);
        let pods = columns.map(|(&has, &usual)| (i128::from(has) << 10) / usual).min().unwrap_or(0);
        (i128::from(ask.kinds[k].price) << 20) / (pods - (1 << 9)).max(1)
    };
    let others = (0..ask.kinds.len()).filter(will_do);
    batch.kind = core::iter::once(batch.kind).chain(others).min_by_key(price_of_a_pod).unwrap_or(batch.kind);
}

/// The mean request of the pods that can run on the same nodes, and ask for the same resources.
fn usual_pod(sim: &Simulation<'_>, spec: u32) -> Vec<i128> {
    let (ledger, own) = (&sim.ledger, sim.ledger.request(spec));
    let is_like = |other: &u32| {
        let mut columns = ledger.request(*other).iter().zip(own);
        ledger.nature(*other) == ledger.nature(spec) && columns.all(|(a, b)| (*a > 0) == (*b > 0))
    };
    let pods = sim.problem.cluster.pods.iter().filter(|pod| pod.is_movable());
    let specs: Vec<u32> = pods.map(|pod| pod.spec).filter(is_like).collect();
    let sum = |c: usize| specs.iter().map(|&other| i128::from(ledger.request(other)[c])).sum::<i128>();
    (0..own.len()).map(|c| sum(c) / specs.len().max(1) as i128).collect()
}
