//! Finds replacements for machines that must be removed regardless of cost: those that are outdated, expired, broken,
//! no longer configured, or above a maximum.
//!
//! By default they are replaced one at a time. If the user has set a drain budget, machines that are outdated, expired
//! or no longer configured are replaced in batches as large as that budget allows.

use super::finder::{Replacement, SearchOptions, ZERO_SEARCH_TIME};
use super::{BATCH_SIZE_MAX, ReplacementSearch, SINGLE_MACHINES_MAX};
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::scale_down::proposal::{Obstacle, Proposal};
use crate::kubernetes::scheduler::predict::score::{self, ScoreFn};
use crate::kubernetes::types::KeepReason;
use alloc::vec::Vec;
use ostler_model::RemovalCause;

impl ReplacementSearch<'_, '_> {
    /// Returns a replacement for some of the machines that must be removed, and adds a proposal with the reason for
    /// each that has to wait. `stuck` lists the machines that cannot simply be removed, usually because their pods fit
    /// on no other node.
    pub(super) fn find_forced_replacement(
        &mut self,
        stuck: &[MachineIx],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        let mut ready = Vec::new();
        for &machine in stuck {
            let Some(cause) = self.candidates.machines[machine].forced_removal else { continue };
            match self.reason_to_delay_launch(machine, cause) {
                Some(reason) => proposals.push(delayed(machine, reason)),
                None => ready.push(Removal { machine, cause }),
            }
        }
        if ready.is_empty() {
            return None;
        }

        // Replacements in progress use up the budgets too, although their drains have not begun.
        let mut budgets = self.candidates.budgets.remaining_for_replacements(self.sim);
        let mut allowed = Vec::new();
        for Removal { machine, cause } in ready {
            if self.may_replace_in_parallel(machine, cause) && !budgets.allows(self.sim, machine, cause) {
                proposals.push(delayed(machine, KeepReason::DrainBudgetExhausted));
            } else {
                allowed.push(Removal { machine, cause });
            }
        }

        // Try as many machines together as the budgets allow, except those whose drain a pod blocks.
        let mut batch = Vec::new();
        for &Removal { machine, cause } in &allowed {
            if self.candidates.machines[machine].temporary_blocker.is_none()
                && self.may_replace_in_parallel(machine, cause)
                && budgets.try_reserve(self.sim, machine, cause)
            {
                batch.push(machine);
            }
        }
        if let Some(replacement) = self.replace_batch(batch) {
            return Some(replacement);
        }

        allowed.into_iter().take(SINGLE_MACHINES_MAX).find_map(|removal| self.replace_single(removal))
    }

    /// Whether the machine may be replaced while other drains are in progress. All of these must hold:
    ///
    /// - The machine is outdated, expired or no longer configured.
    /// - Its pool does not have `drain_first`, the setting that allows draining a node before its replacement exists.
    /// - A configured drain budget limits how many such drains run at once.
    pub(super) fn may_replace_in_parallel(&self, machine: MachineIx, cause: RemovalCause) -> bool {
        matches!(cause, RemovalCause::Outdated | RemovalCause::Expired | RemovalCause::RemovedFromConfig)
            && !self.sim.input.pool_rules(machine).is_some_and(|rules| rules.drain_first)
            && self.candidates.budgets.has_concurrency_budget(self.sim, machine, cause)
    }

    /// Finds a replacement for at least two machines from the front of `batch`. A maximum, or a pod that fits nowhere,
    /// may rule out the whole batch, so two thirds of it are tried next, and so on.
    fn replace_batch(&mut self, mut batch: Vec<MachineIx>) -> Option<Replacement> {
        batch.truncate(BATCH_SIZE_MAX);
        while batch.len() > 1 {
            let options = SearchOptions {
                search_time: ZERO_SEARCH_TIME,
                ..SearchOptions::keeping_priority(self.sim, &batch)
            };
            let mut replacements = Vec::new();
            for options in [options, SearchOptions { single_offering: true, ..options }] {
                if let Some(cheapest) = self.finder.cheapest(self.sim, &batch, options, |_| true)
                    && let Some(feasible) = self.add_machines_until_feasible(cheapest)
                {
                    replacements.push(feasible);
                }
            }

            // Keeping each spot market (one instance type in one zone) within its share of the pool matters more than
            // the price.
            let best = replacements.into_iter().min_by_key(|Replacement { change, .. }| {
                (change.markets_after(self.sim).excess_cores(), change.price_increase(self.sim))
            });
            if best.is_some() {
                return best;
            }
            batch.truncate(batch.len() * 2 / 3);
        }
        None
    }

    /// Adds a machine wherever a pod would find no node, because the scheduler packs less tightly than the search.
    /// Returns `None` if one extra machine for every two old ones is not enough, or if a drain fails for another
    /// reason.
    pub(super) fn add_machines_until_feasible(
        &mut self,
        mut replacement: Replacement,
    ) -> Option<Replacement> {
        for _ in 0..=replacement.change.remove.len().div_ceil(2) {
            let failure = self.finder.first_failure(
                self.sim,
                self.candidates,
                &replacement,
                [score::default_scheduler as ScoreFn],
            );
            let Some(failure) = failure else { return Some(replacement) };
            let spare_saving = None;
            replacement = self.finder.with_extra_machine(self.sim, &replacement, &failure, spare_saving)?;
        }
        None
    }

    /// Finds a feasible replacement for one machine.
    fn replace_single(&mut self, Removal { machine, cause }: Removal) -> Option<Replacement> {
        // A replacement normally comes from a pool of at least the same priority. If the machine is above a maximum, or
        // its kind is no longer configured, a pool of any priority may be used.
        let keeps_priority =
            matches!(cause, RemovalCause::Outdated | RemovalCause::Expired | RemovalCause::Broken);
        let mut options = if keeps_priority {
            SearchOptions::keeping_priority(self.sim, &[machine])
        } else {
            SearchOptions::default()
        };
        options.search_time = ZERO_SEARCH_TIME;
        let drain_first = keeps_priority && self.may_drain_first(machine);

        // The options that leave pods pending for a while are tried last: waiting until the old node is deleted and no
        // longer a topology domain, and draining it before the new one is launched.
        let attempts = [
            options,
            SearchOptions { single_offering: true, ..options },
            SearchOptions { remove_old_nodes: true, ..options },
            SearchOptions { drain_first, ..options },
        ];
        attempts.into_iter().find_map(|options| self.find_feasible_replacement(machine, options))
    }
}

/// The proposal for a machine whose replacement has to wait.
const fn delayed(machine: MachineIx, reason: KeepReason) -> Proposal {
    Proposal::Keep { machine, obstacle: Obstacle::ReplacementDelayed(reason) }
}
