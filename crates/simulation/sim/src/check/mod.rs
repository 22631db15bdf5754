//! The invariants that must hold throughout every simulated scenario, one per file.
//!
//! The checks use only the real state of the environment, the contents of Ostler's state store, and the inputs and
//! published plans of its engine (the IO-free core). They never query the live engine. Each file's first line gives the
//! name under which its violations are reported.

mod apps;
mod bounds;
mod cancelled_launches;
mod churn;
mod convergence;
mod drains;
mod idempotence;
mod limits;
mod lost_work;
mod minimum;
mod mistake_harm;
mod orphans;
mod rest;
mod shadow;
mod starvation;
mod suspended;
#[cfg(test)]
mod tests;
mod transitions;
mod unique_ownership;
mod write_backoff;

pub(crate) use apps::AppCheck;
pub(crate) use convergence::check_convergence;
pub(crate) use idempotence::check_idempotence;
pub(crate) use rest::RestCheck;
pub(crate) use shadow::ShadowCheck;
pub(crate) use starvation::servable_requests;

use crate::environment::{Environment, WorkloadEnv};
use ostler_engine::Input;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudInstance, Timestamp, WorkloadId};
use ostler_planner::Plan;
use std::fmt::Debug;

/// How many listings of a provider's machines Ostler must receive after a change before it must know of it. The first
/// listing may have begun before the change.
const LISTINGS_UNTIL_KNOWN: u32 = 2;

/// An invariant, with any state that is needed to check it. Each hook returns a message if the invariant is violated.
pub(crate) trait Check: Debug + Send {
    /// The name under which violations are reported, and by which the check can be disabled.
    fn name(&self) -> &'static str;

    /// Called after an event that may have changed the environment.
    fn after_event(&mut self, _env: &Environment) -> Result<(), String> {
        Ok(())
    }

    /// Called before the engine receives an input. `now` is the time on Ostler's clock.
    fn on_input(&mut self, _now: Timestamp, _input: &Input) -> Result<(), String> {
        Ok(())
    }

    /// Called when the engine publishes a plan.
    fn on_publish(&mut self, _workload: &WorkloadId, _plan: &Plan) -> Result<(), String> {
        Ok(())
    }
}

/// The default checks. Planner panics and plans that the audit rejects need none, because the process reports them.
pub(crate) fn all() -> Vec<Box<dyn Check>> {
    vec![
        Box::new(bounds::BoundsCheck),
        Box::new(orphans::OrphanCheck::default()),
        Box::new(unique_ownership::UniqueOwnershipCheck::default()),
        Box::new(lost_work::LostWorkCheck::default()),
        Box::new(cancelled_launches::CancelledLaunchCheck::default()),
        Box::new(drains::DrainCheck::default()),
        Box::new(mistake_harm::MistakeHarmCheck),
        Box::new(minimum::MinimumCheck::default()),
        Box::new(starvation::StarvationCheck::default()),
        Box::new(suspended::SuspensionCheck::default()),
        Box::new(churn::ChurnCheck::default()),
        Box::new(write_backoff::WriteBackoffCheck),
        Box::new(transitions::TransitionCheck),
    ]
}

/// The instance record of a machine, which is Ostler's stored state for it: the record that has the machine's id, or
/// else its [`requesting_record`].
pub(crate) fn record_of<'s>(workload_env: &'s WorkloadEnv, machine: &CloudInstance) -> Option<&'s Instance> {
    let has_machine = |record: &&Instance| record.state().cloud_id() == Some(&machine.id);
    let cached =
        workload_env.owners.get(&machine.id).and_then(|id| workload_env.records.get(id)).filter(has_machine);
    cached
        .or_else(|| workload_env.records.values().find(has_machine))
        .or_else(|| requesting_record(workload_env, machine))
}

/// The record whose current launch attempt has created this machine, if Ostler does not know the outcome yet.
pub(crate) fn requesting_record<'s>(
    workload_env: &'s WorkloadEnv,
    machine: &CloudInstance,
) -> Option<&'s Instance> {
    let (id, attempt) = machine.launched_for.as_ref()?;
    let record = workload_env.records.get(id)?;
    let is_requested = record.state().name() == StateName::Requested;
    // After a backup is restored, the same id may be reused for another offering.
    (is_requested && record.attempt() == *attempt && *record.offering() == machine.offering).then_some(record)
}
