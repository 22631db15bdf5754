//! Classifies instance records (Ostler's stored state of each machine) for the scaling policies, which work with a
//! coarse [`Stage`] instead of the full lifecycle state.

use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudId, Offering, OfferingId};
use ostler_scaling::fleet::Stage;

/// Whether the record's machine counts toward the limits, which it does from the launch request until it is gone.
pub(crate) fn is_launched(instance: &Instance) -> bool {
    !instance.state().name().is_final() && instance.state().name() != StateName::Queued
}

/// Whether the record's machine has been created, but its node has not joined yet.
pub(crate) fn is_booting(instance: &Instance) -> bool {
    matches!(instance.state().name(), StateName::Allocated | StateName::Installing)
}

/// Whether a machine in this state is starting or running, as opposed to being drained or terminated.
pub(crate) const fn is_starting_or_running(state: StateName) -> bool {
    matches!(state, StateName::Running) || stage(state).is_starting()
}

/// Whether the machine was launched with an older configuration of its offering (drift, in Karpenter's terms). An
/// offering is one kind of machine of a pool, and the launch hash is a hash of its launch settings. Returns `false` if
/// either hash is unknown, as for a machine that Ostler found instead of launching it.
pub(crate) fn is_outdated(instance: &Instance, offering: &Offering) -> bool {
    let current_hash = offering.launch_hash.as_str();
    let hash_at_launch = instance.launch_hash();
    !current_hash.is_empty() && !hash_at_launch.is_empty() && current_hash != hash_at_launch
}

/// Identifies the record's machine, if it has one. Machine ids are unique only within a provider, so the key includes
/// the offering.
pub(crate) fn machine_key(instance: &Instance) -> Option<(CloudId, OfferingId)> {
    Some((instance.state().cloud_id()?.clone(), instance.offering().clone()))
}

/// Maps a lifecycle state to the stage that the scaling policies see.
pub(crate) const fn stage(state: StateName) -> Stage {
    match state {
        StateName::Queued => Stage::Queued,
        StateName::Requested => Stage::Requested,
        StateName::Allocated => Stage::Allocated,
        StateName::Installing => Stage::Installing,
        StateName::Running | StateName::UndrainRequested => Stage::Running,
        StateName::DrainRequested => Stage::DrainRequested,
        StateName::Draining => Stage::Draining,
        _ => Stage::Terminating,
    }
}
