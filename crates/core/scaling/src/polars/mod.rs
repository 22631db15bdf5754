//! Decides for Polars clusters, whose scheduler requests a number of workers: which offering gives the next worker, and
//! which worker goes first.
//!
//! If not everything can be had, the order of precedence is: workers to keep stay, no offering grows above its maximum,
//! offerings keep their minimum, workers to delete go, and there are as many workers as requested.

mod bounds;
mod grow;
mod shrink;
#[cfg(test)]
mod tests;

use crate::decision::Launch;
use crate::fleet::Stage;
use crate::supply::{Allowance, Supply};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{EndCause, OfferingIx};

pub use bounds::Bounds;

/// What there is and what is wanted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Question {
    /// The number that was requested; `None` before the first request, and then existing workers stay.
    pub amount: Option<u32>,
    /// The maximum over all offerings.
    pub max_total: Option<u32>,
    /// What the `limits` allow beside the machines that exist.
    pub allowances: Vec<Allowance>,
    /// Offerings in order of preference.
    pub offerings: Vec<Offering>,
    /// Workers that exist or are on their way, oldest first, without those on their way out.
    pub workers: Vec<Worker>,
}

/// An offering with its bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Offering {
    /// Workers at least.
    pub min: u32,
    /// Workers at most.
    pub max: u32,
    /// Launch nothing of it now: the provider refused it or cannot be reached.
    pub unavailable: bool,
    /// Its machines failed recently, so other offerings come first.
    pub recently_failed: bool,
    /// Workers on their way out, which keep their room until they are gone.
    pub leaving: u32,
    /// Its provider cannot choose which machine it terminates.
    pub provider_picks_victims: bool,
}

/// A worker that is not on its way out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Worker {
    /// Index of its offering; `None`: the configuration no longer has it.
    pub offering: Option<OfferingIx>,
    /// How far it is. Those that are least far go first.
    pub stage: Stage,
    /// Must not be removed.
    pub keep: bool,
    /// It may have a query by now: the request is old, or was made for more workers.
    pub may_be_busy: bool,
    /// The scheduler named it for deletion. It is replaced if necessary.
    pub listed: bool,
    /// Its provider cannot be reached, so nothing is decided about it.
    pub unseen: bool,
}

/// What to do about it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Answer {
    /// The number of workers to aim for, after all limits and protections.
    pub goal: u32,
    /// New workers.
    pub launches: Vec<Launch>,
    /// Workers that go, by index, each once.
    pub removals: BTreeMap<usize, EndCause>,
    /// Workers that no offering can give at the moment.
    pub short: u32,
    /// Workers that are too many but cannot go: they are protected, or their provider cannot be reached or cannot
    /// choose.
    pub held: u32,
}

/// Decides. The answer applied and asked again gives nothing more to do.
pub fn decide(question: &Question) -> Answer {
    let mut answer = Answer::default();
    shrink::forced(question, &mut answer);
    answer.goal = goal(question, &answer);
    shrink::to_goal(question, &mut answer);
    grow::to_goal(question, &mut answer);
    answer
}

fn goal(question: &Question, answer: &Answer) -> u32 {
    let Bounds { min, max } = Bounds::of(question);
    let staying = count(question.workers.len() - answer.removals.len());
    let kept = count(question.workers.iter().filter(|worker| worker.keep).count());
    question.amount.unwrap_or(staying).clamp(min, max).max(kept)
}

/// The limits of the offerings, with the workers counted that stay.
fn supply(question: &Question, answer: &Answer) -> Supply {
    let maximum = |offering: &Offering| offering.max.into();
    let mut supply = Supply::new(question.offerings.iter().map(maximum), None);
    let staying = OfferingIx::enumerate(staying(question, answer));
    staying.for_each(|(offering, workers)| supply.take(offering, workers.into()));
    supply.within(&question.allowances)
}

/// Workers of each offering that the answer does not remove.
fn staying(question: &Question, answer: &Answer) -> Vec<u32> {
    let mut staying = alloc::vec![0; question.offerings.len()];
    let stays = |(n, _): &(usize, &Worker)| !answer.removals.contains_key(n);
    let workers = question.workers.iter().enumerate().filter(stays);
    workers.filter_map(|(_, worker)| worker.offering).for_each(|offering| staying[offering] += 1);
    staying
}

fn count(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}
