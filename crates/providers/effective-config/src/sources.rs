//! Passes the pools with `requirements` to the engine as [`OfferingSource`]s, which build a pool's thousands of
//! offerings (kinds of machine) only while the engine chooses its shortlist from them.

use crate::Restrictions;
use ostler_config::{ExpandedPool, WorkloadConfig};
use ostler_engine::WorkloadSetup;
use ostler_model::Offering;
use ostler_planner::{NARROWING_THRESHOLD, OfferingSource, OfferingSources};
use std::any::Any;
use std::sync::Arc;

/// A pool with `requirements`, and the restrictions that its provider puts on it.
#[derive(Debug)]
struct RestrictedPool {
    pool: Arc<ExpandedPool>,
    restrictions: Restrictions,
}

impl OfferingSource for RestrictedPool {
    fn offerings(&self) -> Vec<Offering> {
        let mut offerings = self.pool.offerings();
        for offering in &mut offerings {
            self.restrictions.apply_to_offering(offering);
        }
        offerings
    }

    fn has_same_offerings(&self, other: &dyn OfferingSource) -> bool {
        let Some(other) = (other as &dyn Any).downcast_ref::<Self>() else { return false };
        self.restrictions == other.restrictions && self.pool.has_same_offerings(&other.pool)
    }
}

/// The policy and the offerings of a workload, with the `restrictions` applied.
pub fn restricted_setup(workload: &WorkloadConfig, restrictions: &Restrictions) -> WorkloadSetup {
    let mut setup = WorkloadSetup {
        workload: workload.id.clone(),
        policy: workload.policy.clone(),
        offerings: Vec::new(),
        sources: OfferingSources::new(),
    };

    // The engine plans with all offerings of a small configuration, so that needs no sources.
    let pools = workload.expansion.expanded_pools();
    if pools.values().map(|pool| pool.selection().types().len()).sum::<usize>() <= NARROWING_THRESHOLD {
        setup.offerings.extend(workload.all_offerings());
    } else {
        setup.offerings.extend(workload.offerings.iter().map(|configured| configured.offering.clone()));
        for (name, pool) in pools {
            let restrictions = restrictions.for_pool(&workload.id, name);
            setup.sources.insert(name.clone(), Arc::new(RestrictedPool { pool: pool.clone(), restrictions }));
        }
    }
    restrictions.apply(&mut setup);
    setup
}

#[cfg(test)]
mod tests;
