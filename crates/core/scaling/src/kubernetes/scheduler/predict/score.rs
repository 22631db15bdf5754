//! Ways to score the node for a pod that moves.

use crate::kubernetes::scheduler::ledger::{Ledger, NodeIx};
use ostler_model::SpecIx;
use ostler_model::kube::HOSTNAME;

/// How good a node is for a pod; the highest wins.
pub(in crate::kubernetes) type Score = fn(&Ledger<'_>, SpecIx, NodeIx) -> i64;

/// CPU and memory, in 2^-20 of the node.
fn parts(amounts: &[i64], has: &[i64]) -> [i64; 2] {
    [part(amounts[0], has[0]), part(amounts[1], has[1])]
}

fn part(amount: i64, has: i64) -> i64 {
    let (amount, has) = (amount.min(has).max(0), has.max(1));
    // Large plans spend much of their time here, and dividing integers takes several times as long.
    (amount as f64 / has as f64 * f64::from(1 << 20)) as i64
}

/// The best that could happen: the room has the proportions of the pod. This is the square of the cosine between them.
pub(in crate::kubernetes) fn tightest(ledger: &Ledger<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    let has = ledger.capacity(node);
    let (ask, free) = (parts(ledger.request(spec), has), parts(ledger.free(node), has));
    let dot = |a: [i64; 2], b: [i64; 2]| i128::from(a[0] * b[0] + a[1] * b[1]);
    (((dot(ask, free).pow(2) / dot(free, free).max(1)) << 20) / dot(ask, ask).max(1)) as i64
}

/// What kube-scheduler does by default: it takes the node with the fewest replicas, and of those the emptiest.
pub(in crate::kubernetes) fn scheduler(ledger: &Ledger<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    // Constraints of a pod's own replace the default ones, which spread it over hosts.
    let mut own = ledger.spec(spec).into_iter().flat_map(|one| one.spread.iter().chain(&one.soft_spread));
    let is_spread = own.clone().next().is_none() || own.any(|rule| &*rule.topology == HOSTNAME);
    let replicas = ledger.pods_on(node).filter(|&(other, _)| is_spread && other == spec).count() as i64;
    emptiness(ledger, spec, node) - (replicas << 20)
}

/// What the scheduler might do instead. It also weighs zones and images, and chooses among equal nodes at random.
pub(in crate::kubernetes) const DEVIATIONS: [Score; 4] =
    [deviating::<1>, deviating::<2>, deviating::<3>, deviating::<4>];

/// Adds or takes up to half a node. That depends only on amounts, so that the same cluster gives the same plan.
fn deviating<const SEED: i64>(ledger: &Ledger<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    let amounts = ledger.request(spec).iter().take(2).chain(ledger.free(node).iter().take(2));
    let mix = |hash: i64, &amount: &i64| (hash.rotate_left(29) ^ amount).wrapping_mul(0x5851_f42d_4c95_7f2d);
    emptiness(ledger, spec, node) + (amounts.fold(SEED, mix) >> 44)
}

/// The part of the node that stays free, with a bonus if the pod evens out CPU and memory.
fn emptiness(ledger: &Ledger<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    let has = ledger.capacity(node);
    let (ask, before) = (parts(ledger.request(spec), has), parts(ledger.free(node), has));
    let after = [before[0] - ask[0], before[1] - ask[1]];
    let evens_out = (before[0] - before[1]).abs() - (after[0] - after[1]).abs();
    (after[0] + after[1]) / 2 + evens_out / 4
}

#[cfg(test)]
mod tests {
    use super::part;

    #[test]
    fn a_part_is_the_same_for_nodes_of_any_size() {
        for has in [4, 1 << 30, 1 << 43, 1 << 45, 1 << 62] {
            let parts = [-1, has / 4, has, has + 1].map(|amount| part(amount, has));
            assert_eq!(parts, [0, 1 << 18, 1 << 20, 1 << 20], "{has}");
        }
        assert_eq!([part(1, 0), part(1, -1)], [0, 0]);
    }
}
