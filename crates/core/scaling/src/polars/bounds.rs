//! The limits over all offerings, as the scheduler sees them.

use super::grow::lightest_first;
use super::{Answer, Question, count, supply};
use ostler_model::OfferingIx;

/// The fewest and the most workers that there may be; `min` is never above `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// The fewest.
    pub min: u32,
    /// The most.
    pub max: u32,
}

impl Bounds {
    /// The sums over all offerings, within the bound and the `limits` over all of them.
    pub fn of(question: &Question) -> Self {
        let min = least(question);
        Self { min, max: sum(question, |offering| offering.max).min(within_limits(question)).max(min) }
    }
}

/// The minimums together. Where they are above a maximum, the maximum wins, as everywhere.
pub(super) fn least(question: &Question) -> u32 {
    sum(question, |offering| offering.min.min(offering.max))
}

fn sum(question: &Question, bound: fn(&super::Offering) -> u32) -> u32 {
    question
        .offerings
        .iter()
        .map(bound)
        .fold(0, u32::saturating_add)
        .min(question.max_total.unwrap_or(u32::MAX))
}

/// The workers that exist, and as many more as the `limits` allow. The offerings share these, so each counts once.
fn within_limits(question: &Question) -> u32 {
    if question.allowances.is_empty() {
        return u32::MAX;
    }
    let answer = Answer::default();
    let (mut supply, here) = (supply(question, &answer), super::staying(question, &answer));
    // Launches keep no room for the minimum of an unavailable offering, so the bound must not either.
    let offerings = OfferingIx::enumerate(&question.offerings).filter(|(_, offering)| !offering.unavailable);
    let minimums = offerings.map(|(n, offering)| (n, offering.min.saturating_sub(here[n])));
    let rest = lightest_first(question).into_iter().map(|n| (n, u32::MAX));
    let more = minimums.chain(rest).map(|(n, wanted)| supply.take_up_to(n, wanted.into()) as u32);
    let leaving = question.offerings.iter().map(|offering| offering.leaving);
    more.chain(leaving).fold(count(question.workers.len()), u32::saturating_add)
}
