//! Greedy placement by score: the machine with the best [`Score`] receives all requests that fit on it, then the next
//! best, until no machine can receive any more. A machine's *load* is the requests that it would receive, and the
//! *batch* is the list of pending requests.
//!
//! Scoring every machine after every choice would be slow. But the load and score of a machine stay valid until fewer
//! of some request are pending than that load contains. So the candidates wait in a priority queue, and are scored
//! again only in that case. If the best candidate is a group of identical machines, many are filled in one step.

use super::cluster::{MachineGroup, Origin};
use super::context::Context;
use super::fit::{Load, RequestBatch, fill_machine};
use super::placement::Assignment;
use super::score::{FilledMachine, Score};
use crate::limits::LaunchLimits;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// Identical machines that may receive requests.
pub(super) struct Candidate {
    /// The index of the machines' [`MachineGroup`].
    group: usize,
    /// The number of machines that have not been filled yet.
    count: u64,
    /// The requests that the next machine would receive.
    load: Load,
    /// Incremented whenever the candidate is scored. Queue entries with another version are stale.
    version: u32,
}

impl Candidate {
    pub(super) const fn new(group: usize, count: u64) -> Self {
        Self { group, count, load: Vec::new(), version: 0 }
    }

    /// How many of the requests at this position of the batch are in the candidate's load.
    fn count_in_load(&self, position: usize) -> u64 {
        self.load.iter().find(|&&(other, _)| other == position).map_or(0, |&(_, count)| count)
    }
}

/// An entry of the priority queue. The best score wins, and among equal scores the first candidate.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueueEntry {
    score: Score,
    candidate: Reverse<u32>,
    version: u32,
}

/// Assigns the requests of `batch` to the candidates, best score first, and leaves the rest in `batch`.
///
/// For existing machines, `limits` is `None`, and each assignment's `Target` is an index into `groups`. For new
/// machines, pass `limits`, in which the chosen machines are then reserved. In that case `groups` must have one entry
/// for each offering (kind of machine that can be launched), in order, and `Target` is that offering.
pub(super) fn assign_by_score<Target: From<usize>>(
    ctx: &Context<'_>,
    groups: &[MachineGroup],
    candidates: Vec<Candidate>,
    batch: &mut RequestBatch,
    mut limits: Option<&mut LaunchLimits>,
) -> Vec<Assignment<Target>> {
    let mut ranking = Ranking {
        ctx,
        groups,
        candidates,
        queue: BinaryHeap::new(),
        candidates_by_request: alloc::vec![Vec::new(); batch.pending.len()],
        max_count_by_request: alloc::vec![0; batch.pending.len()],
        free: Vec::new(),
    };
    for candidate in 0..ranking.candidates.len() {
        ranking.score_candidate(candidate, batch);
    }

    let mut assignments = Vec::new();
    while let Some(entry) = ranking.queue.pop() {
        let candidate = &mut ranking.candidates[entry.candidate.0 as usize];
        if candidate.version != entry.version {
            continue;
        }

        let mut count = machines_until_rescoring(&candidate.load, batch, &ranking.max_count_by_request)
            .min(candidate.count);
        if let Some(limits) = &mut limits {
            count = limits.reserve_up_to(OfferingIx(candidate.group), count);
        }
        if count == 0 {
            continue;
        }

        let assignment = Assignment { target: candidate.group.into(), count, load: candidate.load.clone() };
        batch.mark_placed(&assignment.load, count);
        if assignment.load.iter().any(|&(position, _)| batch.pending[position].count == 0) {
            batch.refresh(ctx);
        }

        // The candidate's other machines keep their score, unless the loop below replaces it.
        candidate.count -= count;
        if candidate.count > 0 {
            ranking.queue.push(entry);
        } else {
            candidate.load.clear();
        }
        for &(position, _) in &assignment.load {
            ranking.rescore_stale_candidates(position, batch);
        }
        assignments.push(assignment);
    }
    assignments
}

/// The candidates in the order of their scores, with an index that finds those whose score has become stale.
struct Ranking<'c, 'a> {
    ctx: &'c Context<'a>,
    groups: &'c [MachineGroup],
    candidates: Vec<Candidate>,
    queue: BinaryHeap<QueueEntry>,
    /// For each position in the batch, the candidates whose load has or had that request.
    candidates_by_request: Vec<Vec<usize>>,
    /// For each position in the batch, an upper bound on that request's count in any candidate's load.
    max_count_by_request: Vec<u64>,
    /// A buffer for the free amounts of the machine that is being scored.
    free: Vec<i128>,
}

impl Ranking<'_, '_> {
    /// Scores again the candidates whose load has more of the request at `position` than is still pending.
    fn rescore_stale_candidates(&mut self, position: usize, batch: &RequestBatch) {
        let pending_count = batch.pending[position].count;
        if pending_count >= self.max_count_by_request[position] {
            return;
        }

        // Rebuild the index for this request. It may have duplicates, and candidates whose load has changed since.
        let mut affected = core::mem::take(&mut self.candidates_by_request[position]);
        affected.sort_unstable();
        affected.dedup();

        let mut stale = Vec::new();
        self.max_count_by_request[position] = 0;
        for candidate in affected {
            let count = self.candidates[candidate].count_in_load(position);
            if count > pending_count {
                stale.push(candidate);
            } else if count > 0 {
                self.candidates_by_request[position].push(candidate);
                self.max_count_by_request[position] = self.max_count_by_request[position].max(count);
            }
        }
        for candidate in stale {
            self.score_candidate(candidate, batch);
        }
    }

    /// Computes the load and the score of a candidate, and queues it unless it would receive nothing.
    fn score_candidate(&mut self, index: usize, batch: &RequestBatch) {
        let ctx = self.ctx;
        let candidate = &mut self.candidates[index];
        let group = &self.groups[candidate.group];
        let spec = group.spec(ctx);

        candidate.version = candidate.version.wrapping_add(1);
        self.free.clone_from(&group.free);
        fill_machine(ctx, batch, spec.label_class, &mut self.free, &mut candidate.load);
        if candidate.load.is_empty() || candidate.count == 0 {
            return;
        }
        for &(position, count) in &candidate.load {
            self.candidates_by_request[position].push(index);
            self.max_count_by_request[position] = self.max_count_by_request[position].max(count);
        }

        // For new machines, all unused accelerators and custom resources count as waste. For existing machines only
        // GPUs do, as in Ray. In both cases, `gpu_ok` below excuses a machine whose load requests a GPU. Without the
        // setting `conserve_gpu`, accelerators never count as waste.
        let usage = group.usage.with_load(ctx, spec, batch, &candidate.load);
        let (wastes_accelerators, wastes_custom_resource) = match group.origin {
            Origin::New(offering) => (
                ctx.wastes_accelerators(offering, usage.resource_mask),
                ctx.wastes_custom_resource(offering, usage.resource_mask, usage.fits_without_waste),
            ),
            Origin::Existing(_) => {
                let has_gpu = ctx.resources.gpu.is_some_and(|gpu| spec.total[gpu] > 0);
                (ctx.input.conserve_gpu && has_gpu, false)
            }
        };
        let machine = FilledMachine {
            spec,
            free: &self.free,
            usage,
            gpu_ok: !wastes_accelerators || usage.wants_gpu,
            custom_resources_ok: !wastes_custom_resource,
        };
        self.queue.push(QueueEntry {
            score: machine.score(),
            candidate: Reverse(index as u32),
            version: candidate.version,
        });
    }
}

/// How many machines can receive `load` before the score of any candidate may become stale.
///
/// For example, 100 requests are pending, this load has 8 of them, and the largest load of any candidate has 16. After
/// 10 machines, 20 are pending and all scores still hold, so the 11th is filled too.
fn machines_until_rescoring(load: &Load, batch: &RequestBatch, max_count_by_request: &[u64]) -> u64 {
    let with_valid_scores = load
        .iter()
        .map(|&(position, count)| {
            batch.pending[position].count.saturating_sub(max_count_by_request[position]) / count
        })
        .min()
        .unwrap_or(0);
    let with_full_load =
        load.iter().map(|&(position, count)| batch.pending[position].count / count).min().unwrap_or(1);
    with_valid_scores.saturating_add(1).min(with_full_load)
}
