//! Finds replacements for machines that must be removed regardless of cost: those that are outdated, expired, broken,
//! no longer configured, or above a maximum.
//!
//! By default, a replacement is launched for one of them at a time. If the user has set a drain budget, machines that
//! are outdated, expired or no longer configured get theirs in batches as large as the budgets allow. In both cases,
//! the new machines are part of a [target](super::steps) for all such machines.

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
                Some(reason) => proposals.push(self.delayed(machine, reason)),
                None => ready.push(Removal { machine, cause }),
            }
        }

        let set = self.renewal_set(&ready);
        let mut turns = self.next_turns(&set);
        let is_parallel = |&machine: &MachineIx| {
            self.may_replace_in_parallel(machine, self.candidates.replacement_cause(machine))
        };
        if !turns.iter().all(is_parallel) {
            turns.truncate(1);
        }

        // A maximum, or a pod that fits nowhere, may rule out the whole set. Then try fewer and fewer machines.
        self.replace_in_steps(&set, &turns).or_else(|| self.replace_batch(turns)).or_else(|| {
            ready.into_iter().take(SINGLE_MACHINES_MAX).find_map(|removal| self.replace_single(removal))
        })
    }

    /// The machines whose replacements are chosen together. They are those that are like the first of `ready`: of the
    /// same priority, and in the same replacement or in none. Machines whose drain a pod blocks are left out.
    fn renewal_set(&self, ready: &[Removal]) -> Vec<MachineIx> {
        let can_join = |removal: &&Removal| {
            self.is_renewal_that_launches_first(removal.machine, removal.cause)
                && self.candidates.machines[removal.machine].temporary_blocker.is_none()
        };
        let Some(first) = ready.first().filter(can_join) else { return Vec::new() };

        let kind = |machine: MachineIx| {
            (self.sim.machine(machine).replaced_by, self.sim.input.machine_priority(machine))
        };
        let machines = ready.iter().filter(can_join).map(|removal| removal.machine);
        machines.filter(|&machine| kind(machine) == kind(first.machine)).take(BATCH_SIZE_MAX).collect()
    }

    /// Chooses a target for the whole set, and returns its first step. `None` if all of the set can move at once.
    fn replace_in_steps(&mut self, set: &[MachineIx], turns: &[MachineIx]) -> Option<Replacement> {
        if turns.len() == set.len() {
            return None;
        }

        // Later steps get the room that earlier ones leave under the limits, so search as if the set were already gone.
        let options =
            SearchOptions { search_time: ZERO_SEARCH_TIME, ..SearchOptions::keeping_priority(self.sim, set) };
        let target =
            self.finder.cheapest(self.sim, set, SearchOptions { drain_first: true, ..options }, |_| true)?;
        self.first_step(&Replacement { options, is_from_search: false, ..target }, turns)
    }

    /// The proposal for a machine whose replacement has to wait. One that waits for a later step keeps its replacement
    /// in progress.
    fn delayed(&self, machine: MachineIx, reason: KeepReason) -> Proposal {
        if self.sim.machine(machine).is_being_replaced() {
            Proposal::Wait { machine, reason, removal_wait: None }
        } else {
            Proposal::Keep { machine, obstacle: Obstacle::ReplacementDelayed(reason) }
        }
    }

    /// Whether the machine is outdated, expired or no longer configured, and its pool does not have `drain_first`, the
    /// setting that allows draining a node before its replacement exists.
    fn is_renewal_that_launches_first(&self, machine: MachineIx, cause: RemovalCause) -> bool {
        matches!(cause, RemovalCause::Outdated | RemovalCause::Expired | RemovalCause::RemovedFromConfig)
            && !self.sim.input.pool_rules(machine).is_some_and(|rules| rules.drain_first)
    }

    /// Whether the machine may be replaced while other drains are in progress. That takes a configured drain budget,
    /// which limits how many run at once.
    pub(super) fn may_replace_in_parallel(&self, machine: MachineIx, cause: RemovalCause) -> bool {
        self.is_renewal_that_launches_first(machine, cause)
            && self.budgets.has_concurrency_budget(self.sim, machine, cause)
    }

    /// Finds a replacement for at least two machines from the front of `batch`. A maximum, or a pod that fits nowhere,
    /// may rule out the whole batch, so two thirds of it are tried next, and so on.
    fn replace_batch(&mut self, mut batch: Vec<MachineIx>) -> Option<Replacement> {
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
        let found = attempts.into_iter().find_map(|options| self.find_feasible_replacement(machine, options));
        if found.is_some() || !self.sim.renewal_keeps_domains[machine] {
            return found;
        }

        // The cheapest machines may be in another topology domain than the one that must be kept. Then add one beside
        // the old machine.
        let beside =
            self.add_machines_until_feasible(Replacement::without_launches(alloc::vec![machine], options))?;
        (!beside.change.add.is_empty()).then_some(beside)
    }
}
