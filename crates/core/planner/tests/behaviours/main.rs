//! Scenario tests of the planner. They cover the situations in which Ray's own autoscaler is tested, and those in which
//! it fails. `docs/internals/ray-behaviours.md` maps each row of its table to the tests.

#[path = "../scenario/mod.rs"]
mod scenario;

mod actions;
mod addresses;
mod closed_ray_nodes;
mod cluster_identity;
mod decision_restarts;
mod decisions;
mod docs;
mod explicit_requests;
mod fault_isolation;
mod gangs;
mod labels;
mod launches;
mod machines_and_nodes;
mod mixed_demand;
mod nodes_and_limits;
mod orphaned_nodes;
mod ownership;
mod pods;
mod polars_targets;
mod priority;
mod ray_differences;
mod reclaimed;
mod records;
mod refusals;
mod requests;
mod shadow;
mod shutdown;
mod sizes;
mod slices;
mod stale_observations;
mod starting_nodes;
mod timeouts;
mod wasted_launches;
mod zones;

use scenario::{acts, asks, check, check_both, impossible, launched, rounds, then, warnings};
