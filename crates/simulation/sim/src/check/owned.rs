//! `owned`: every machine has a record, or gets one soon after it exists.

use super::{Check, record_of};
use crate::world::{World, split};
use ostler_model::{CloudId, Millis, Timestamp};
use std::collections::BTreeMap;

/// A machine that nobody owns costs money for ever. Longer than any fault of a scenario lasts, and than a machine
/// takes to be listed.
const WITHIN: Millis = Millis::secs(60);
/// Ostler also doubts a listing for a minute that lacks many of its machines, as after an old store was restored.
const WITHIN_IF_DOUBTED: Millis = Millis::secs(120);

#[derive(Debug, Default)]
pub(super) struct Owned {
    unowned_since: BTreeMap<CloudId, Timestamp>,
    /// The count of changes at the last check.
    checked: Option<u64>,
}

impl Check for Owned {
    fn name(&self) -> &'static str {
        "owned"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        if self.checked.replace(world.changes) == Some(world.changes) && self.unowned_since.is_empty() {
            return Ok(());
        }
        let known = std::mem::take(&mut self.unowned_since);
        for site in world.sites.values() {
            for machine in site.live_machines().filter(|machine| record_of(site, machine).is_none()) {
                let since = known.get(&machine.id).copied().unwrap_or(world.now).max(world.troubled_until);
                let may_be_doubted =
                    split(&machine.id).is_some_and(|(provider, _)| world.omitting.contains(&provider));
                let within = if may_be_doubted { WITHIN_IF_DOUBTED } else { WITHIN };
                if world.now.since(since) > within {
                    return Err(format!(
                        "machine {} of {} has no record for {within}",
                        machine.id, machine.pool
                    ));
                }
                self.unowned_since.insert(machine.id.clone(), since);
            }
        }
        Ok(())
    }
}
