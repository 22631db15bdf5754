//! Another autoscaler runs some Kubernetes pools for a while. Suspensions have their own random numbers, so that the
//! rest of a day stays as it is.

use super::{Facts, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

/// The share of the days with suspensions, in percent.
const SHARE: u64 = 30;

/// `with_requirements` is the Kubernetes pool that has `requirements`, on days with one.
pub(super) fn write(text: &mut String, seed: u64, facts: &Facts, with_requirements: Option<String>) {
    let mut random = Random::stream(seed, "suspensions");
    if !random.chance(SHARE) {
        return;
    }

    let pools = facts.of("kubernetes").into_iter().map(|pool| pool.name.clone());
    for pool in pools.chain(with_requirements) {
        if random.chance(70) {
            let (at, lasts) = (random.between(0, TROUBLE_S - 100), random.between(20, 200));
            line(text, format_args!("  - {{at: {at}s, event: suspend, pool: {pool}, lasts: {lasts}s}}"));
        }
    }
}
