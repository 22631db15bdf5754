//! Replacements for machines that must be removed whatever that costs: one at a time, or as many as a budget allows.

use super::{LARGEST_SET, SINGLE_NODES_MAX, Search, preferred};
use crate::fleet::MachineIx;
use crate::pods::predict::score::{self, Score};
use crate::pods::problem::Keep;
use crate::pods::scale_down::change::Stuck;
use crate::pods::scale_down::market::{Offer, Terms};
use crate::pods::scale_down::proposal::{Obstacle, Proposal};
use alloc::vec::Vec;
use ostler_model::{EndCause, Millis};

impl Search<'_, '_> {
    pub(super) fn for_due(&mut self, stuck: &[MachineIx], proposals: &mut Vec<Proposal>) -> Option<Offer> {
        let delayed =
            |machine, reason| Proposal::Stay { machine, obstacle: Obstacle::RenewalDelayed(reason) };

        let mut ready = Vec::new();
        for &machine in stuck {
            let Some(cause) = self.review.machines[machine].due else { continue };
            match self.waits_for(machine, cause) {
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
    fn for_batch(&mut self, mut batch: Vec<MachineIx>) -> Option<Offer> {
        batch.truncate(LARGEST_SET);
        while batch.len() > 1 {
            let terms = Terms { search: Some(Millis(0)), ..preferred(self.sim, &batch) };
            let ways = [terms, Terms { uniform: true, ..terms }];
            let offers: Vec<Offer> =
                ways.into_iter().filter_map(|terms| self.with_enough_room(&batch, terms)).collect();
            if let Some(offer) = offers.into_iter().min_by_key(|offer| offer.change.rise(self.sim)) {
                return Some(offer);
            }
            batch.truncate(batch.len() * 2 / 3);
        }
        None
    }

    /// The scheduler packs less tightly than the search, so a machine is added wherever a pod would be stuck.
    fn with_enough_room(&mut self, old: &[MachineIx], terms: Terms) -> Option<Offer> {
        let mut offer = self.market.offer(self.sim, old, terms, |_| true)?;
        for _ in 0..=old.len().div_ceil(2) {
            let stuck = self.market.stuck(self.sim, self.review, &offer, [score::scheduler as Score]);
            let Some(stuck) = stuck else { return Some(offer) };
            let (machine, Stuck::Pod(pod)) = stuck else { return None };

            let spec = self.sim.problem.cluster.pods[pod as usize].spec;
            offer = self.market.enlarged(self.sim, &offer, machine, spec)?;
        }
        None
    }

    fn for_single(&mut self, machine: MachineIx, cause: EndCause) -> Option<Offer> {
        let is_renewal = matches!(cause, EndCause::Outdated | EndCause::Expired | EndCause::Broken);
        let terms = if is_renewal { preferred(self.sim, &[machine]) } else { Terms::default() };
        let terms = Terms { search: Some(Millis(0)), ..terms };
        let old_first = is_renewal && self.may_drain_first(machine);

        let ways = [
            terms,
            Terms { uniform: true, ..terms },
            Terms { vanish: true, ..terms },
            Terms { old_first, ..terms },
        ];
        ways.into_iter().find_map(|terms| self.possible(machine, terms))
    }
}
