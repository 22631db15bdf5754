//! Ray Train asks for its workers twice: as a placement group, and with `request_resources`. A request is served in part if
//! the limits allow no more, but a part of such a mirror would only stand idle.

use alloc::vec::Vec;
use ostler_model::{Bundle, Floor};
use ostler_scaling::decision::Unfit;
use ostler_scaling::ray;
use ostler_scaling::ray::problem::{Decision, Problem};

/// Decides without the bundles that only mirror a group which a limit or a provider keeps out.
pub(super) fn decide(problem: &Problem) -> Decision {
    let whole = ray::decide(problem);
    let floors = without_mirrors(problem, &whole);
    if floors == problem.floors {
        return whole;
    }

    let rest = ray::decide(&Problem { floors, ..problem.clone() });
    Decision { unmet_floors: whole.unmet_floors, ..rest }
}

fn without_mirrors(problem: &Problem, decision: &Decision) -> Vec<Floor> {
    let mut floors = problem.floors.clone();
    for gang in &decision.unplaced_gangs {
        // While a provider refuses, the group itself decides for how long its nodes are kept.
        let is_refused = gang.why.iter().any(|(_, why)| *why == Unfit::BackingOff);
        for (index, floor) in floors.iter_mut().enumerate() {
            if (is_refused || decision.unmet_floors.iter().any(|unmet| unmet.index == index))
                && let Some(rest) = without(floor, &problem.gangs[gang.index].bundles)
            {
                *floor = rest;
            }
        }
    }
    floors
}

/// `None` unless the request has all of the bundles. It may have more, since Ray's libraries share one.
fn without(floor: &Floor, bundles: &[Bundle]) -> Option<Floor> {
    let mut tasks = floor.tasks.clone();
    for bundle in bundles {
        let same = tasks
            .iter_mut()
            .find(|task| task.shape.resources == bundle.shape.resources && task.count >= bundle.count)?;
        same.count -= bundle.count;
    }

    tasks.retain(|task| task.count > 0);
    Some(Floor { tasks })
}
