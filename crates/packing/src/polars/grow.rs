//! Which pools give new workers.

use super::{Answer, Question, count, staying, supply};
use crate::decision::Launch;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// First what each pool lacks to its minimum, then what is left to the goal, pool by pool in order of preference.
/// If all that is free does not suffice, pools launch for the room of workers on their way out, too. Such a launch waits until
/// they are gone.
pub(super) fn to_goal(question: &Question, answer: &mut Answer) {
    let mut lacking = answer.goal.saturating_sub(count(question.workers.len() - answer.removals.len()));
    let here = staying(question, answer);
    let mut supply = supply(question, answer);
    question.pools.iter().enumerate().for_each(|(n, pool)| supply.defer(n, pool.leaving.into()));
    let mut launch = |pool: usize, cause: LaunchCause, at_once: bool, wanted: u32| {
        let room = supply.preferred().filter(|_| at_once).map_or(u64::MAX, |now| now.left(pool));
        let workers = supply.take_up_to(pool, room.min(wanted.min(lacking).into()));
        if workers > 0 {
            lacking -= workers as u32;
            answer.launches.push(Launch { pool, count: workers, cause });
        }
    };
    let mut order: Vec<usize> =
        (0..question.pools.len()).filter(|&n| !question.pools[n].unavailable).collect();
    for &n in &order {
        let lacks = question.pools[n].min.saturating_sub(here[n]);
        launch(n, LaunchCause::Min, false, lacks);
    }
    order.sort_by_key(|&n| (question.pools[n].recently_failed, n));
    for &n in &order {
        launch(n, LaunchCause::Target, true, u32::MAX);
    }
    for &n in &order {
        launch(n, LaunchCause::Target, false, u32::MAX);
    }
    answer.short = lacking;
}
