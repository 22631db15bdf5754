//! Which pools give new workers.

use super::{Answer, Question, count, staying, supply};
use crate::decision::Launch;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// Launches up to the goal, from the pools in order of preference. If these would use up a limit too soon, the pools
/// that take the least of it come first.
pub(super) fn to_goal(question: &Question, answer: &mut Answer) {
    let mut preferred: Vec<usize> = (0..question.pools.len()).collect();
    preferred.sort_by_key(|&n| question.pools[n].recently_failed);
    let mut best = in_order(question, answer, preferred);
    if best.1 > 0 {
        best = core::cmp::min_by_key(best, in_order(question, answer, lightest_first(question)), |one| one.1);
    }
    (answer.launches, answer.short) = best;
}

/// The pools by the largest share of a limit that one worker takes.
pub(super) fn lightest_first(question: &Question) -> Vec<usize> {
    let mut pools: Vec<usize> = (0..question.pools.len()).collect();
    pools.sort_by_key(|&n| question.allowances.iter().map(|one| one.share(n)).max());
    pools
}

/// The launches, and how many workers are still missing then.
///
/// First what each pool lacks to its minimum, then what is left to the goal, pool by pool. If all that is free does not
/// suffice, pools launch for the room of workers on their way out, too. Such a launch waits until they are gone.
fn in_order(question: &Question, answer: &Answer, mut order: Vec<usize>) -> (Vec<Launch>, u32) {
    let mut launches = Vec::new();
    let mut lacking = answer.goal.saturating_sub(count(question.workers.len() - answer.removals.len()));
    let here = staying(question, answer);
    let mut supply = supply(question, answer);
    question.pools.iter().enumerate().for_each(|(n, pool)| supply.defer(n, pool.leaving.into()));
    let mut launch = |pool: usize, cause: LaunchCause, at_once: bool, wanted: u32| {
        let room = supply.preferred().filter(|_| at_once).map_or(u64::MAX, |now| now.left(pool));
        let workers = supply.take_up_to(pool, room.min(wanted.min(lacking).into()));
        if workers > 0 {
            lacking -= workers as u32;
            launches.push(Launch { pool, count: workers, cause });
        }
    };
    let is_available = |&n: &usize| !question.pools[n].unavailable;
    for n in (0..question.pools.len()).filter(is_available) {
        let lacks = question.pools[n].min.saturating_sub(here[n]);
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
