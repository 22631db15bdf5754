//! The simulator's `suspended` invariant check: once Ostler knows that another autoscaler manages a pool, it launches
//! nothing in that pool. Such a pool is *suspended*, and Ostler learns that from the provider's listings of machines.
//!
//! Ostler may still remove its own nodes from the pool, and retry a launch that it requested earlier.

use super::{Check, LISTINGS_UNTIL_KNOWN};
use crate::environment::Environment;
use ostler_engine::Input;
use ostler_lifecycle::Event;
use ostler_model::{PoolName, ProviderId, Timestamp, WorkloadId};
use ostler_planner::{Plan, Step};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct SuspensionCheck {
    pools: BTreeMap<(WorkloadId, PoolName), TrackedPool>,
}

/// Tracks from when Ostler's plans must take the suspension of one pool into account.
#[derive(Debug)]
struct TrackedPool {
    provider: ProviderId,
    /// The successful listings of `provider` that Ostler has received since the suspension began.
    listings: u32,
    /// Whether a plan has finished since Ostler learned of the suspension. All later plans began with that knowledge.
    has_planned_since_known: bool,
}

impl Check for SuspensionCheck {
    fn name(&self) -> &'static str {
        "suspended"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        self.pools.retain(|pool, _| env.suspended.contains_key(pool));
        for (pool, suspension) in &env.suspended {
            let new = || TrackedPool {
                provider: suspension.provider.clone(),
                listings: 0,
                has_planned_since_known: false,
            };
            self.pools.entry(pool.clone()).or_insert_with(new);
        }
        Ok(())
    }

    fn on_input(&mut self, _: Timestamp, input: &Input) -> Result<(), String> {
        for ((pool_workload, pool), tracked) in &mut self.pools {
            match input {
                Input::Listed { provider, listing, .. }
                    if *provider == tracked.provider && listing.result.is_ok() =>
                {
                    tracked.listings += 1;
                }
                Input::Planned { workload, plan } if workload == pool_workload => {
                    if tracked.has_planned_since_known {
                        check_no_launch(plan, pool)?;
                    }
                    // The first listing may have begun before the suspension, so only a later one must show it.
                    tracked.has_planned_since_known = tracked.listings >= LISTINGS_UNTIL_KNOWN;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Fails if the plan requests a launch in the pool. A step names an offering (one kind of machine), and
/// `presumed_pool` is the part of that id before the first `/`.
fn check_no_launch(plan: &Plan, pool: &PoolName) -> Result<(), String> {
    let is_launch = |step: &&Step| {
        matches!(step.event, Some(Event::LaunchRequested { .. }))
            && step.offering.presumed_pool() == pool.as_str()
    };
    match plan.steps.iter().find(is_launch) {
        Some(step) => Err(format!("{} is launched in pool {pool}, which is suspended", step.instance)),
        None => Ok(()),
    }
}
