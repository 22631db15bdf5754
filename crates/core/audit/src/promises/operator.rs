//! `operators_obeyed`

use crate::world::World;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Event;
use ostler_model::EndCause;
use ostler_planner::{Reason, Step};

/// Launches and removals during a pause, and removals of protected nodes. `ostler down` overrides both.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let overrides = &world.snapshot.memory.overrides;
    let broken = |step: &Step| {
        let removal = match (&step.event, &step.reason) {
            (
                Some(
                    Event::DrainRequested { .. }
                    | Event::TerminationRequested { .. }
                    | Event::NodeGone { .. },
                ),
                Reason::Removed { cause },
            ) => Some(*cause),
            _ => None,
        };
        let launches = matches!(step.reason, Reason::Wanted { .. } | Reason::LaunchTurn);
        let is_asked = removal == Some(EndCause::Asked) && overrides.to_drain.contains(&step.instance);
        if overrides.paused && (launches || removal.is_some() && !is_asked) {
            return Some(format!("{}: scaling is paused", step.instance));
        }
        let is_ours = removal.is_some_and(|cause| cause != EndCause::Reclaimed);
        if overrides.disruption_paused && is_ours && !is_asked {
            return Some(format!("{}: disruption is paused", step.instance));
        }
        (is_ours && overrides.protected.contains(&step.instance))
            .then(|| format!("{} is protected", step.instance))
    };
    world.plan.steps.iter().filter(|_| world.snapshot.policy.shutdown.is_none()).filter_map(broken).collect()
}
