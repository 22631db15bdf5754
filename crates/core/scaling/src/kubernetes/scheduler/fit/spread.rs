//! PodTopologySpread: with the pod, no place may have more of its like than the one with the fewest and `maxSkew`.

use super::{No, Question, Verdict};
use crate::kubernetes::scheduler::ledger::NO_VALUE;
use ostler_model::SpecIx;
use ostler_model::kube::Spread;

/// What is assumed of the domains of one rule while it is not known yet which nodes there will be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::kubernetes) struct Domains {
    /// There will be so many, as with `minDomains`.
    pub(in crate::kubernetes) at_least: u32,
    /// Once there are so many, the skew is left for later.
    pub(in crate::kubernetes) is_lenient: bool,
}

/// `assumed` is by rule, and may be empty.
pub(super) fn even(question: &Question<'_, '_>, assumed: &[Domains]) -> Verdict {
    let rules = question.spec.spread.iter().zip(&question.kind.spread);
    for (ix, (rule, &(group, of_the_like))) in rules.enumerate() {
        let min_domains = match assumed.get(ix) {
            Some(one) if one.is_lenient && question.ledger.spread(group).1.places() >= one.at_least => {
                continue;
            }
            Some(one) => rule.min_domains.max(one.at_least),
            None => rule.min_domains,
        };
        if !holds(question, rule, group, of_the_like, min_domains) {
            return Err(No::Spread(ix));
        }
    }
    Ok(())
}

fn holds(
    question: &Question<'_, '_>,
    rule: &Spread,
    group: u32,
    of_the_like: bool,
    min_domains: u32,
) -> bool {
    let (count, scope) = question.ledger.spread(group);
    let place = question.ledger.topology.value(question.at.0 as usize, scope.key());
    if place == NO_VALUE {
        return false;
    }

    let counts = question.with_nominated && scope.counts(question.at.0 as usize);
    let more = if counts { nominated_like(question, rule, group) } else { 0 };
    let fewest = if scope.places() < min_domains { 0 } else { count.fewest(scope, place, more) };
    let with_it = i64::from(count.pods(place)) + i64::from(more) + i64::from(of_the_like);
    with_it - i64::from(fewest) <= i64::from(rule.max_skew)
}

fn nominated_like(question: &Question<'_, '_>, rule: &Spread, group: u32) -> u32 {
    // A selector that holds for everything counts no pod that is there, but does count one that is added.
    let all = rule.selector.as_ref().is_some_and(|one| one.labels.is_empty() && one.requirements.is_empty());
    let same_namespace = |spec: SpecIx| {
        question.ledger.spec(spec).is_some_and(|spec| spec.namespace == question.spec.namespace)
    };
    let like = question
        .nominated()
        .filter(|(spec, kind)| kind.in_spreads.binary_search(&group).is_ok() || all && same_namespace(*spec));
    like.count() as u32
}
