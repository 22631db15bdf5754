//! What the planner does in each of the situations that Ray's own autoscaler is tested in, and in those that go
//! wrong there. `docs/internals/ray-behaviours.md` says which test shows which line.

#[path = "../scenario/mod.rs"]
mod scenario;

mod actions;
mod addresses;
mod decisions;
mod departed;
mod docs;
mod evidence;
mod faults;
mod gangs;
mod labels;
mod launches;
mod machines_and_nodes;
mod mixtures;
mod nodes_and_bounds;
mod odd_looks;
mod on_their_way;
mod overdue;
mod ownership;
mod pods;
mod priority;
mod reclaimed;
mod records;
mod refusals;
mod requests;
mod revisions;
mod shadow;
mod shutdown;
mod sizes;
mod slices;
mod standing;
mod surprises;
mod targets;
mod waste;
mod zones;

use scenario::{acts, asks, check, check_both, impossible, launched, rounds, then, warnings};
