//! Which pools give new workers.

use super::{Answer, Question, count, limits, staying};
use crate::decision::Launch;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// First what each pool lacks to its minimum, then what is left to the goal, pool by pool in order of preference.
/// If all that is free does not suffice, pools launch for the room of workers on their way out, too. Such a launch waits until
/// they are gone.
pub(super) fn to_goal(question: &Question, answer: &mut Answer) {
    let mut lacking = answer.goal.saturating_sub(count(question.workers.len() - answer.removals.len()));
    let here = staying(question, answer);
    let mut limits = limits(question, answer);
    let mut launch = |pool: usize, cause: LaunchCause, taken: u32, wanted: u32| {
        let workers = count(limits.left(pool) as usize).saturating_sub(taken).min(wanted).min(lacking);
        if workers > 0 {
            limits.add(Some(pool), workers.into());
            lacking -= workers;
            answer.launches.push(Launch { pool, count: workers.into(), cause });
        }
    };
    let mut order: Vec<usize> =
        (0..question.pools.len()).filter(|&n| !question.pools[n].unavailable).collect();
    for &n in &order {
        let lacks = question.pools[n].min.saturating_sub(here[n]);
        launch(n, LaunchCause::Min, 0, lacks);
    }
    order.sort_by_key(|&n| (question.pools[n].recently_failed, n));
    for &n in &order {
        launch(n, LaunchCause::Target, question.pools[n].leaving, u32::MAX);
    }
    for &n in &order {
        launch(n, LaunchCause::Target, 0, u32::MAX);
    }
    answer.short = lacking;
}
