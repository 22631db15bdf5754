//! Records as the policies see them.

use ostler_lifecycle::{Instance, StateName};
use ostler_model::Offering;
use ostler_scaling::fleet::Stage;

/// Does its machine count toward the limits? It does from the request until the machine is gone.
pub(crate) fn exists(instance: &Instance) -> bool {
    !instance.state().name().is_final() && instance.state().name() != StateName::Queued
}

/// Is its machine starting or running, and not about to go?
pub(crate) const fn stays(state: StateName) -> bool {
    matches!(state, StateName::Running) || stage(state).is_coming()
}

/// Was its machine launched with an older configuration of the offering? That is not known of adopted machines.
pub(crate) fn is_outdated(instance: &Instance, offering: &Offering) -> bool {
    let (now, then) = (offering.launch_hash.as_str(), instance.launch_hash());
    !now.is_empty() && !then.is_empty() && now != then
}

/// How far the machine of a record in this state is.
pub(crate) const fn stage(state: StateName) -> Stage {
    match state {
        StateName::Queued => Stage::Queued,
        StateName::Requested => Stage::Requested,
        StateName::Allocated => Stage::Allocated,
        StateName::Installing => Stage::Installing,
        StateName::Running | StateName::UndrainRequested => Stage::Up,
        StateName::DrainRequested => Stage::DrainRequested,
        StateName::Draining => Stage::Draining,
        _ => Stage::Ending,
    }
}
