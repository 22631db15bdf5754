//! Which offerings give new workers.

use super::{Answer, Question, count, staying, supply};
use crate::decision::Launch;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Launches up to the goal, from the offerings in order of preference. If these would use up a limit too soon, the offerings
/// that take the least of it come first.
pub(super) fn to_goal(question: &Question, answer: &mut Answer) {
    let mut preferred: Vec<OfferingIx> = OfferingIx::all(question.offerings.len()).collect();
    preferred.sort_by_key(|&n| question.offerings[n].recently_failed);
    let mut best = in_order(question, answer, preferred);
    if best.1 > 0 {
        best = core::cmp::min_by_key(best, in_order(question, answer, lightest_first(question)), |one| one.1);
    }
    (answer.launches, answer.short) = best;
}

/// The offerings by the largest share of a limit that one worker takes.
pub(super) fn lightest_first(question: &Question) -> Vec<OfferingIx> {
    let mut offerings: Vec<OfferingIx> = OfferingIx::all(question.offerings.len()).collect();
    offerings.sort_by_key(|&n| question.allowances.iter().map(|one| one.share(n)).max());
    offerings
}

/// The launches, and how many workers are still missing then.
///
/// First what each offering lacks to its minimum, then what is left to the goal, offering by offering. If all that is free does not
/// suffice, offerings launch for the room of workers on their way out, too. Such a launch waits until they are gone.
fn in_order(question: &Question, answer: &Answer, mut order: Vec<OfferingIx>) -> (Vec<Launch>, u32) {
    let mut launches = Vec::new();
    let mut lacking = answer.goal.saturating_sub(count(question.workers.len() - answer.removals.len()));
    let here = staying(question, answer);
    let mut supply = supply(question, answer);
    OfferingIx::enumerate(&question.offerings)
        .for_each(|(n, offering)| supply.defer(n, offering.leaving.into()));
    let mut launch = |offering: OfferingIx, cause: LaunchCause, at_once: bool, wanted: u32| {
        let room = supply.preferred().filter(|_| at_once).map_or(u64::MAX, |now| now.left(offering));
        let workers = supply.take_up_to(offering, room.min(wanted.min(lacking).into()));
        if workers > 0 {
            lacking -= workers as u32;
            launches.push(Launch { offering, count: workers, cause });
        }
    };
    let is_available = |&n: &OfferingIx| !question.offerings[n].unavailable;
    for n in OfferingIx::all(question.offerings.len()).filter(is_available) {
        let lacks = question.offerings[n].min.saturating_sub(here[n]);
        launch(n, LaunchCause::Min, false, lacks);
    }
    order.retain(is_available);
    for &n in &order {
        launch(n, LaunchCause::Target, true, u32::MAX);
    }
    for &n in &order {
        launch(n, LaunchCause::Target, false, u32::MAX);
    }
    (launches, lacking)
}
