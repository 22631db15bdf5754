//! `suspended`: Ostler launches nothing in a pool that another autoscaler runs, once it knows of that.
//!
//! It may still remove its own nodes from the pool, and repeat the call of a launch that it has requested earlier.

use super::{Check, LISTINGS_UNTIL_KNOWN};
use crate::world::World;
use ostler_engine::Input;
use ostler_lifecycle::Event;
use ostler_model::{PoolName, ProviderId, Timestamp, WorkloadId};
use ostler_planner::{Plan, Step};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Suspended {
    pools: BTreeMap<(WorkloadId, PoolName), Tracked>,
}

/// How much Ostler has heard since a pool was suspended.
#[derive(Debug)]
struct Tracked {
    provider: ProviderId,
    listings: u32,
    /// A plan has ended since Ostler knew, so the next one began after that.
    has_planned: bool,
}

impl Check for Suspended {
    fn name(&self) -> &'static str {
        "suspended"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        self.pools.retain(|pool, _| world.suspended.contains_key(pool));
        for (pool, suspension) in &world.suspended {
            let new = || Tracked { provider: suspension.provider.clone(), listings: 0, has_planned: false };
            self.pools.entry(pool.clone()).or_insert_with(new);
        }
        Ok(())
    }

    fn heard(&mut self, _: Timestamp, input: &Input) -> Result<(), String> {
        for ((owner, pool), tracked) in &mut self.pools {
            match input {
                Input::Listed { provider, look, .. }
                    if *provider == tracked.provider && look.result.is_ok() =>
                {
                    tracked.listings += 1;
                }
                Input::Planned { workload, plan } if workload == owner => {
                    if tracked.has_planned {
                        launches_nothing(plan, pool)?;
                    }
                    tracked.has_planned = tracked.listings >= LISTINGS_UNTIL_KNOWN;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

fn launches_nothing(plan: &Plan, pool: &PoolName) -> Result<(), String> {
    let is_launch = |step: &&Step| {
        matches!(step.event, Some(Event::LaunchRequested { .. }))
            && step.pool.presumed_pool() == pool.as_str()
    };
    match plan.steps.iter().find(is_launch) {
        Some(step) => Err(format!("{} is launched in pool {pool}, which is suspended", step.instance)),
        None => Ok(()),
    }
}
