//! `harmless`: during an operator's mistake, nothing of another cluster is touched, and no drain begins in vain.

use super::Check;
use crate::world::World;

#[derive(Debug)]
pub(super) struct Harmless;

impl Check for Harmless {
    fn name(&self) -> &'static str {
        "harmless"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        world.mistakes.harm.clone().map_or(Ok(()), Err)
    }
}
