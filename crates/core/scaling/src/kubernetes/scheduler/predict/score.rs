//! Functions that score a feasible node for a pod: a model of kube-scheduler's default scoring, random deviations from
//! that model, and an ideal best fit. Amounts are fractions of the node's allocatable, where `1 << 20` is the whole
//! node.

use crate::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use crate::kubernetes::tuning::Tuning;
use ostler_model::SpecIx;
use ostler_model::kube::HOSTNAME;

/// Scores a node for a pod. The highest score wins.
pub(in crate::kubernetes) type ScoreFn = fn(&SimulatedCluster<'_>, SpecIx, NodeIx) -> i64;

/// CPU and memory as fractions of a node's capacity.
#[derive(Clone, Copy)]
struct Fractions {
    cpu: i64,
    memory: i64,
}

impl Fractions {
    fn new(amounts: &[i64], capacity: &[i64]) -> Self {
        Self { cpu: fraction(amounts[0], capacity[0]), memory: fraction(amounts[1], capacity[1]) }
    }

    fn dot(self, other: Self) -> i128 {
        i128::from(self.cpu * other.cpu + self.memory * other.memory)
    }

    fn imbalance(self) -> i64 {
        (self.cpu - self.memory).abs()
    }
}

/// `amount / capacity`, clamped to the range from 0 to `1 << 20`.
fn fraction(amount: i64, capacity: i64) -> i64 {
    let amount = amount.min(capacity).max(0);
    // Large plans spend much of their time here, and integer division takes several times as long.
    (amount as f64 / capacity.max(1) as f64 * f64::from(1 << 20)) as i64
}

/// The best case for packing: prefers the node whose free CPU and memory have the same ratio as the pod's requests. The
/// score is the squared cosine of the angle between the two vectors.
pub(in crate::kubernetes) fn best_fit(cluster: &SimulatedCluster<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    let capacity = cluster.capacity(node);
    let request = Fractions::new(cluster.request(spec), capacity);
    let free = Fractions::new(cluster.free(node), capacity);

    // cos² = (request · free)² / (|free|² × |request|²). Equal ratios give `1 << 20`. A pod that requests only CPU gets
    // 0 on a node that has only memory free.
    let squared_projection = request.dot(free).pow(2) / free.dot(free).max(1);
    let squared_length = request.dot(request).max(1);
    ((squared_projection << 20) / squared_length) as i64
}

/// Models kube-scheduler's default profile: prefers the node with the fewest replicas of the pod, and then the
/// emptiest.
pub(in crate::kubernetes) fn default_scheduler(
    cluster: &SimulatedCluster<'_>,
    spec: SpecIx,
    node: NodeIx,
) -> i64 {
    let replicas = if is_spread_over_hosts(cluster, spec) {
        cluster.pods_on(node).filter(|&(other, _)| other == spec).count() as i64
    } else {
        0
    };
    // Each replica on the node weighs as much as a whole node of free room.
    least_allocated(cluster, spec, node) - (replicas << 20)
}

/// Whether the scheduler spreads the pod's replicas over hosts. The default topology spread constraints do so, but a
/// pod's own constraints replace them.
fn is_spread_over_hosts(cluster: &SimulatedCluster<'_>, spec: SpecIx) -> bool {
    let Some(spec) = cluster.spec(spec) else { return true };
    let uses_defaults = spec.spread.is_empty() && spec.soft_spread.is_empty();
    uses_defaults || spec.spread.iter().chain(&spec.soft_spread).any(|spread| &*spread.topology == HOSTNAME)
}

/// Scoring functions with noise, to test whether a plan survives a scheduler that deviates from the model. The real
/// scheduler also weighs zones and images, and breaks ties at random.
pub(in crate::kubernetes) const fn deviations(tuning: Tuning) -> &'static [ScoreFn] {
    if tuning.allows_for_deviations {
        &[with_noise::<1>, with_noise::<2>, with_noise::<3>, with_noise::<4>]
    } else {
        &[]
    }
}

/// [`least_allocated`], plus or minus up to half a node. The noise is a hash of the requested and free amounts, so the
/// same cluster always gives the same plan.
fn with_noise<const SEED: i64>(cluster: &SimulatedCluster<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    let mut hash = SEED;
    for &amount in cluster.request(spec).iter().take(2).chain(cluster.free(node).iter().take(2)) {
        // The rotation and the large odd multiplier only serve to scramble the bits.
        hash = (hash.rotate_left(29) ^ amount).wrapping_mul(0x5851_f42d_4c95_7f2d);
    }
    // The top 20 bits, as a signed number, lie within half of `1 << 20` on either side of zero.
    least_allocated(cluster, spec, node) + (hash >> 44)
}

/// The fraction of the node that stays free with the pod, plus a bonus if the pod balances the use of CPU and memory.
fn least_allocated(cluster: &SimulatedCluster<'_>, spec: SpecIx, node: NodeIx) -> i64 {
    let capacity = cluster.capacity(node);
    let request = Fractions::new(cluster.request(spec), capacity);
    let before = Fractions::new(cluster.free(node), capacity);
    let after = Fractions { cpu: before.cpu - request.cpu, memory: before.memory - request.memory };
    let average_free = (after.cpu + after.memory) / 2;
    // kube-scheduler's NodeResourcesBalancedAllocation: positive if the pod brings the two free fractions closer.
    let balance_bonus = (before.imbalance() - after.imbalance()) / 4;
    average_free + balance_bonus
}

#[cfg(test)]
mod tests {
    use super::fraction;

    #[test]
    fn a_fraction_is_the_same_for_nodes_of_any_size() {
        for capacity in [4, 1 << 30, 1 << 43, 1 << 45, 1 << 62] {
            let fractions =
                [-1, capacity / 4, capacity, capacity + 1].map(|amount| fraction(amount, capacity));
            assert_eq!(fractions, [0, 1 << 18, 1 << 20, 1 << 20], "{capacity}");
        }
        assert_eq!([fraction(1, 0), fraction(1, -1)], [0, 0]);
    }
}
