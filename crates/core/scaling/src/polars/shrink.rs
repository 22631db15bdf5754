//! Which workers go.
//!
//! With each request the scheduler says which workers run a query, and that is true only at that moment. So ready
//! workers go only when it requests fewer, never because a limit, an offering or a probe has changed since.

use super::bounds::least;
use super::{Answer, Question, Worker, count, staying, supply};
use crate::fleet::Stage;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{EndCause, OfferingIx};

/// Workers that go whatever the goal is: those that were named, those without an offering, and what an offering has above
/// its maximum.
pub(super) fn forced(question: &Question, answer: &mut Answer) {
    for (n, worker) in question.workers.iter().enumerate() {
        // A provider that chooses itself would end another one.
        let blind =
            worker.offering.is_some_and(|offering| question.offerings[offering].provider_picks_victims);
        if worker.listed && !blind && may_go(question, worker) {
            answer.removals.insert(n, EndCause::Asked);
        }
    }
    for n in victims(question, answer) {
        // A launch in flight cannot be cancelled, so another worker in its place would be one too many.
        if question.workers[n].offering.is_none() && question.workers[n].stage != Stage::Requested {
            release(question, answer, n, EndCause::PoolGone);
        }
    }
    for offering in OfferingIx::all(question.offerings.len()) {
        let mut over = supply(question, answer).over_in_offering(offering);
        for n in victims(question, answer) {
            if over > 0 && question.workers[n].offering == Some(offering) {
                over -= u64::from(release(question, answer, n, EndCause::MaxPerPool));
            }
        }
    }
}

/// What there is above the goal, as far as it may go; no offering falls below its minimum.
pub(super) fn to_goal(question: &Question, answer: &mut Answer) {
    let mut surplus = left(question, answer).saturating_sub(answer.goal);
    let mut here = staying(question, answer);
    for n in victims(question, answer) {
        let offering = question.workers[n].offering;
        let above_min = offering.is_none_or(|offering| here[offering] > question.offerings[offering].min);
        if surplus > 0 && above_min && release(question, answer, n, EndCause::Surplus) {
            surplus -= 1;
            offering.into_iter().for_each(|offering| here[offering] -= 1);
        }
    }
    answer.held = surplus;
}

/// Lets a worker go. One that is ready goes only if fewer have just been asked for.
fn release(question: &Question, answer: &mut Answer, n: usize, cause: EndCause) -> bool {
    let spare = !question.workers[n].may_be_busy
        && question.amount.is_some_and(|amount| left(question, answer) > amount.max(least(question)));
    let goes = spare || question.workers[n].stage != Stage::Up;
    if goes {
        answer.removals.insert(n, cause);
    }
    goes
}

fn left(question: &Question, answer: &Answer) -> u32 {
    count(question.workers.len() - answer.removals.len())
}

/// Who may still go, the first to go first: named ones, then what is least far, then of the offering that is liked
/// least, then the youngest.
fn victims(question: &Question, answer: &Answer) -> Vec<usize> {
    let free = |n: &usize| may_go(question, &question.workers[*n]) && !answer.removals.contains_key(n);
    let mut free: Vec<usize> = (0..question.workers.len()).filter(free).collect();
    free.sort_by_key(|&n| {
        let worker = &question.workers[n];
        (!worker.listed, progress(worker.stage), Reverse(worker.offering), Reverse(n))
    });
    free
}

/// Workers without a machine come before those whose machine is starting, and ready ones come last.
const fn progress(stage: Stage) -> u8 {
    match stage {
        Stage::Queued | Stage::Requested => 0,
        Stage::Allocated | Stage::Installing | Stage::Settling => 1,
        _ => 2,
    }
}

fn may_go(question: &Question, worker: &Worker) -> bool {
    let protected = || question.workers.iter().any(|worker| worker.keep);
    let blind = worker.offering.is_some_and(|offering| question.offerings[offering].provider_picks_victims);
    !(worker.keep || worker.unseen || (blind && protected()))
}
