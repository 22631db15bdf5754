//! Keeps scale-down from taking a pool, or an offering (one kind of machine of a pool), below its minimum size.
//!
//! A running machine may be removed only if enough other running machines remain. Starting machines do not count for
//! that, because they may never become ready. Machines that have been NotReady for too long do not count at all.

use crate::decision::Unfit;
use crate::fleet::Stage;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::UnplacedPods;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{OfferingIx, PoolIx};

/// The machines that remain after the removals so far, and the minimums. The vectors are indexed by offering.
pub(in crate::kubernetes) struct MachineCounts {
    running: Vec<u64>,
    pub(in crate::kubernetes) running_or_starting: Vec<u64>,
    minimums: Vec<u64>,
    /// The offering's pool, or `None` if that has no minimum.
    pools: Vec<Option<PoolIx>>,
    /// For each pool with a minimum, how many running machines it has beyond that. Negative if it has too few.
    surplus_by_pool: BTreeMap<PoolIx, i64>,
}

impl MachineCounts {
    pub(in crate::kubernetes) fn new(sim: &Simulation<'_>) -> Self {
        let offerings = &sim.input.offerings;
        let mut running = alloc::vec![0; offerings.len()];
        let mut running_or_starting = alloc::vec![0; offerings.len()];
        for machine in sim.input.machine_indices().filter(|&machine| !sim.is_unready_too_long[machine]) {
            let machine_info = sim.machine(machine);
            let Some(offering) = machine_info.offering.filter(|&offering| offering.0 < offerings.len())
            else {
                continue;
            };

            // During a suspected outage, when too many nodes are NotReady, none counts as NotReady for too long, so the
            // filter above skips none. These nodes must still not count as running, or they could justify removing a
            // ready node.
            let is_unready = sim.input.node(machine).is_some_and(|node| !node.ready);
            let is_part_of_outage = sim.too_many_unready && is_unready;
            running[offering] += u64::from(machine_info.stage == Stage::Running && !is_part_of_outage);
            running_or_starting[offering] +=
                u64::from(machine_info.stage == Stage::Running || machine_info.stage.is_starting());
        }

        // A pool's minimum applies to the sum of its offerings.
        let mut pools = alloc::vec![None; offerings.len()];
        let mut surplus_by_pool = BTreeMap::new();
        for (offering, offering_info) in OfferingIx::enumerate(offerings.iter()) {
            if offering_info.pool.min > 0 {
                let pool = sim.pools.pool_of(offering);
                pools[offering] = Some(pool);
                *surplus_by_pool.entry(pool).or_insert(-i64::from(offering_info.pool.min)) +=
                    running[offering] as i64;
            }
        }

        let minimums = offerings.iter().map(|offering_info| offering_info.min.into()).collect();
        Self { running, running_or_starting, minimums, pools, surplus_by_pool }
    }

    /// Allows a pool whose minimum equals its maximum to lose one machine, if a pending pod needs one of its offerings.
    /// Otherwise the pool could never launch that offering.
    pub(in crate::kubernetes) fn relax_fixed_size_pools(
        &mut self,
        sim: &Simulation<'_>,
        pending: &[UnplacedPods],
    ) {
        if self.surplus_by_pool.is_empty() {
            return;
        }

        let blocked_by_maximum: BTreeSet<_> = pending
            .iter()
            .flat_map(|pods| &pods.reasons)
            .filter(|(_, reason)| {
                matches!(reason, Unfit::OfferingAtMax { .. } | Unfit::WholePoolAtMax { .. })
            })
            .map(|(offering, _)| offering)
            .collect();

        let mut pools_to_relax = BTreeSet::new();
        for (offering, offering_info) in OfferingIx::enumerate(sim.input.offerings.iter()) {
            if !blocked_by_maximum.contains(&offering_info.id) {
                continue;
            }

            // Removing a machine helps only if nothing else prevents the launch, such as a limit on CPUs or on the
            // price.
            let is_launchable = !offering_info.unavailable
                && offering_info.max > 0
                && sim.limits.reached_weighted_limit(offering).is_none();
            if is_launchable
                && offering_info.pool.has_fixed_size()
                && let Some(pool) = self.pools[offering]
            {
                pools_to_relax.insert(pool);
            }
        }
        for pool in pools_to_relax {
            *self.surplus_by_pool.entry(pool).or_default() += 1;
        }
    }

    /// Whether removing a running machine would take the offering or its pool below its minimum.
    pub(in crate::kubernetes) fn is_at_minimum(&self, offering: OfferingIx) -> bool {
        let pool_is_at_minimum = self.pools[offering].is_some_and(|pool| self.surplus_by_pool[&pool] <= 0);
        self.running[offering] <= self.minimums[offering] || pool_is_at_minimum
    }

    /// Whether the offering has more running and starting machines than its own minimum. Its pool's is not checked.
    pub(in crate::kubernetes) fn is_above_minimum_with_starting(&self, offering: OfferingIx) -> bool {
        self.running_or_starting[offering] > self.minimums[offering]
    }

    /// Records the removal of a running machine.
    pub(in crate::kubernetes) fn remove_running(&mut self, offering: OfferingIx) {
        if let Some(pool) = self.pools[offering] {
            *self.surplus_by_pool.entry(pool).or_default() -= 1;
        }
        self.running[offering] = self.running[offering].saturating_sub(1);
        self.running_or_starting[offering] = self.running_or_starting[offering].saturating_sub(1);
    }

    /// Records the removal of a starting machine.
    pub(in crate::kubernetes) fn remove_starting(&mut self, offering: OfferingIx) {
        self.running_or_starting[offering] = self.running_or_starting[offering].saturating_sub(1);
    }
}
