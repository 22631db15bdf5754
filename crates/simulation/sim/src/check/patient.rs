//! `patient`: a write that keeps being denied is tried less and less often.

use super::Check;
use crate::world::World;
use ostler_model::Millis;

/// Waits that double from a second reach a minute after seven attempts. A node may be drained and given back, and a
/// restart repeats a call.
const AT_FIRST: u64 = 20;
/// From then on.
const EVERY: Millis = Millis::secs(60);

#[derive(Debug)]
pub(super) struct Patient;

impl Check for Patient {
    fn name(&self) -> &'static str {
        "patient"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        let clusters = world.sites.values().filter_map(|site| site.cluster.kube());
        for (node, &(first, times)) in clusters.flat_map(|cluster| &cluster.denied) {
            let within = world.now.since(first);
            if times > AT_FIRST + within.0 / EVERY.0 {
                return Err(format!("{times} writes to {node} were denied within {within}"));
            }
        }
        Ok(())
    }
}
