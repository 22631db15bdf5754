//! Gives the `ray-exact` policy the same interface as the default Ray policy.
//!
//! The rest of [`ray_exact`] uses Ray's own data model, so that it can reproduce Ray bit for bit. This module converts
//! the input to that model, and the decision back.
//!
//! Ray's scheduler knows nothing of machines that Ostler may not remove, of offerings (node types) whose launches are
//! paused, or of machines that are draining or terminating. Its decision is passed on unchanged. The planner and its
//! safety checks then decide which parts of it may be carried out.

mod explain;
mod from_ray;
mod to_ray;

use crate::ray::types::{Decision, ScalingInput};
use crate::ray_exact;
pub(crate) use to_ray::{GangLabels, to_ray_input};

/// Decides as Ray 2.60.0 would.
///
/// There is one difference, in the timeout for unneeded starting machines, which is off by default. Ray has a timer for
/// each machine. Here, each offering has one, which starts when the first of its starting machines becomes unneeded.
pub fn decide(input: &ScalingInput) -> Decision {
    let gang_labels = GangLabels::new(input);
    let ray_input = to_ray_input(input, &gang_labels);
    let (ray_decision, memory) = ray_exact::decide(&ray_input, &to_ray::to_ray_memory(input));
    from_ray::from_ray_decision(input, &ray_input, &ray_decision, &memory)
}
