//! Replacements for machines that must be removed whatever that costs: one at a time, or as many as a budget allows.

use super::finder::{Replacement, SearchOptions};
use super::{LARGEST_SET, SINGLE_NODES_MAX, Search, same_priority};
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;
use crate::kubernetes::scale_down::change::Stuck;
use crate::kubernetes::scale_down::proposal::{Obstacle, Proposal};
use crate::kubernetes::scheduler::predict::score::{self, Score};
use alloc::vec::Vec;
use ostler_model::{EndCause, Millis, Price};

impl Search<'_, '_> {
    pub(super) fn for_due(
        &mut self,
        stuck: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        let delayed =
            |machine, reason| Proposal::Stay { machine, obstacle: Obstacle::RenewalDelayed(reason) };

        let mut ready = Vec::new();
        for &machine in stuck {
            let Some(cause) = self.review.machines[machine].due else { continue };
            match self.reason_to_delay_launch(machine, cause) {
                Some(reason) => proposals.push(delayed(machine, reason)),
                None => ready.push((machine, cause)),
            }
        }
        if ready.is_empty() {
            return None;
        }

        let mut budgets = self.review.drains.for_renewals(self.sim);
        ready.retain(|&(machine, cause)| {
            let is_allowed =
                !self.renews_in_parallel(machine, cause) || budgets.allow(self.sim, machine, cause);
            if !is_allowed {
                proposals.push(delayed(machine, Keep::DrainBudget));
            }
            is_allowed
        });

        let mut batch = Vec::new();
        for &(machine, cause) in &ready {
            let is_free = self.review.machines[machine].blocker.is_none();
            if is_free && self.renews_in_parallel(machine, cause) && budgets.count(self.sim, machine, cause) {
                batch.push(machine);
            }
        }

        let mut singles = ready.into_iter().take(SINGLE_NODES_MAX);
        self.for_batch(batch).or_else(|| singles.find_map(|(machine, cause)| self.for_single(machine, cause)))
    }

    pub(super) fn renews_in_parallel(&self, machine: MachineIx, cause: EndCause) -> bool {
        matches!(cause, EndCause::Outdated | EndCause::Expired | EndCause::PoolGone)
            && !self.sim.problem.rules(machine).is_some_and(|rules| rules.drain_first)
            && self.review.drains.has_budget(self.sim, machine, cause)
    }

    /// A maximum or a pod without a place may rule the whole batch out, so ever smaller ones are tried.
    fn for_batch(&mut self, mut batch: Vec<MachineIx>) -> Option<Replacement> {
        batch.truncate(LARGEST_SET);
        while batch.len() > 1 {
            let options = SearchOptions { search: Some(Millis(0)), ..same_priority(self.sim, &batch) };
            let ways = [options, SearchOptions { uniform: true, ..options }];
            let replacements: Vec<Replacement> = ways
                .into_iter()
                .filter_map(|options| {
                    let cheapest = self.finder.cheapest(self.sim, &batch, options, |_| true)?;
                    self.with_enough_room(cheapest)
                })
                .collect();
            let rank =
                |one: &Replacement| (one.change.markets_after(self.sim).excess(), one.change.rise(self.sim));
            if let Some(replacement) = replacements.into_iter().min_by_key(rank) {
                return Some(replacement);
            }
            batch.truncate(batch.len() * 2 / 3);
        }
        None
    }

    /// The scheduler packs less tightly than the search, so a machine is added wherever a pod would be stuck.
    pub(super) fn with_enough_room(&mut self, mut replacement: Replacement) -> Option<Replacement> {
        for _ in 0..=replacement.change.remove.len().div_ceil(2) {
            let stuck =
                self.finder.first_stuck(self.sim, self.review, &replacement, [score::scheduler as Score]);
            let Some(stuck) = stuck else { return Some(replacement) };
            let (machine, Stuck::Pod(pod, _)) = stuck else { return None };

            let spec = self.sim.problem.cluster.pods[pod as usize].spec;
            replacement = self.finder.enlarged(self.sim, &replacement, machine, spec, Price(u64::MAX))?;
        }
        None
    }

    fn for_single(&mut self, machine: MachineIx, cause: EndCause) -> Option<Replacement> {
        let is_renewal = matches!(cause, EndCause::Outdated | EndCause::Expired | EndCause::Broken);
        let options = if is_renewal { same_priority(self.sim, &[machine]) } else { SearchOptions::default() };
        let options = SearchOptions { search: Some(Millis(0)), ..options };
        let drain_first = is_renewal && self.may_drain_first(machine);

        let ways = [
            options,
            SearchOptions { uniform: true, ..options },
            SearchOptions { vanish: true, ..options },
            SearchOptions { drain_first, ..options },
        ];
        ways.into_iter().find_map(|options| self.feasible_for(machine, options))
    }
}
