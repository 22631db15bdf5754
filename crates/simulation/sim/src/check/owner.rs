//! `owner`: a machine belongs to one record, and an attempt makes one machine.

use super::Check;
use crate::world::{Site, World};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Owner {
    /// The count of changes at the last check.
    checked: Option<u64>,
}

impl Check for Owner {
    fn name(&self) -> &'static str {
        "owner"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        if self.checked.replace(world.changes) == Some(world.changes) {
            return Ok(());
        }
        world.sites.values().try_for_each(one_each)
    }
}

fn one_each(site: &Site) -> Result<(), String> {
    let mut owners = BTreeMap::new();
    for record in site.records.values() {
        let Some(cloud) = record.state().cloud() else { continue };
        if let Some(other) = owners.insert(cloud, record.id()) {
            return Err(format!("machine {cloud} belongs to {other} and to {}", record.id()));
        }
    }
    let mut made = BTreeMap::new();
    for machine in &site.machines {
        let Some(attempt) = &machine.launched_for else { continue };
        // A restored store may use an id again for another pool, before any listing shows it.
        if let Some(other) = made.insert((attempt, &machine.pool), &machine.id) {
            let (id, number) = attempt;
            return Err(format!("attempt {number} of {id} made {other} and {}", machine.id));
        }
    }
    Ok(())
}
