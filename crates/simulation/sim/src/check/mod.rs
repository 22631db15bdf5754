//! What must hold at every moment of every scenario, one file each. All are judged by the truth outside and by what the
//! store holds; none of them asks the engine.

mod again;
mod bounds;
mod busy;
mod cancelled;
mod drains;
mod harmless;
mod legal;
mod limits;
mod minimum;
mod neglected;
mod owned;
mod owner;
mod patient;
mod settled;
mod shadow;
mod suspended;
#[cfg(test)]
mod tests;
mod wasted;

pub(crate) use again::again;
pub(crate) use neglected::neglected;
pub(crate) use settled::settled;
pub(crate) use shadow::Shadow;

use crate::world::{Site, World};
use ostler_engine::Input;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudInstance, Timestamp, WorkloadId};
use ostler_planner::Plan;
use std::fmt::Debug;

/// The first listing that Ostler hears after a change may have begun before it.
const LISTINGS_UNTIL_KNOWN: u32 = 2;

/// One promise.
pub(crate) trait Check: Debug + Send {
    /// Its name.
    fn name(&self) -> &'static str;
    /// Looks at the world after something has happened.
    fn after(&mut self, world: &World) -> Result<(), String> {
        let _ = world;
        Ok(())
    }
    /// Hears what Ostler hears, at this time of its clock.
    fn heard(&mut self, now: Timestamp, input: &Input) -> Result<(), String> {
        let _ = (now, input);
        Ok(())
    }
    /// Looks at what is told to all.
    fn published(&mut self, workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
        let _ = (workload, plan);
        Ok(())
    }
}

/// All of them. Plans that the audit drops, and panics, are told by the engine itself.
pub(crate) fn all() -> Vec<Box<dyn Check>> {
    vec![
        Box::new(bounds::Bounds),
        Box::new(owned::Owned::default()),
        Box::new(owner::Owner::default()),
        Box::new(busy::Busy::default()),
        Box::new(cancelled::Cancelled::default()),
        Box::new(drains::Drains::default()),
        Box::new(harmless::Harmless),
        Box::new(minimum::Minimum::default()),
        Box::new(neglected::Neglected::default()),
        Box::new(suspended::Suspended::default()),
        Box::new(wasted::Wasted::default()),
        Box::new(patient::Patient),
        Box::new(legal::Legal),
    ]
}

/// The record that a machine belongs to: the one that names it, or the one that asked for it just now.
pub(crate) fn record_of<'s>(site: &'s Site, machine: &CloudInstance) -> Option<&'s Instance> {
    let named = |i: &&Instance| i.state().cloud() == Some(&machine.id);
    let known = site.owners.get(&machine.id).and_then(|id| site.records.get(id)).filter(named);
    known.or_else(|| site.records.values().find(named)).or_else(|| asked_for(site, machine))
}

/// The record whose present attempt asked for this machine and does not know of it yet.
pub(crate) fn asked_for<'s>(site: &'s Site, machine: &CloudInstance) -> Option<&'s Instance> {
    let (id, attempt) = machine.launched_for.as_ref()?;
    let record = site.records.get(id)?;
    let waits = record.state().name() == StateName::Requested;
    // A restored store may use an id again for another pool.
    (waits && record.attempt() == *attempt && *record.offering() == machine.pool).then_some(record)
}
