//! Splits a replacement into steps, so that no new machine is launched long before its pods can move.
//!
//! The *target* is the new machines for a whole set of old ones. Budgets may allow only a few of those to be drained at
//! once, so a step launches just the part of the target that their pods need. Say that nine small nodes are to become
//! two large ones, with a budget of one node. The first step launches one large node, and the second is launched when
//! the pods of the next small node no longer fit on that.
//!
//! The rest of the target is not stored. Each step chooses it again, for the pods and prices of that moment.

use super::ReplacementSearch;
use super::finder::Replacement;
use crate::fleet::MachineIx;
use crate::kubernetes::scale_down::destinations::Accepts;
use crate::kubernetes::scale_down::drain_simulator::{DrainError, DrainFailure};
use crate::kubernetes::scheduler::predict::score;
use crate::kubernetes::types::Change;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Millis, OfferingIx};

/// For how long a machine that went to pending pods suggests that the next one will too.
const RECENTLY_TAKEN: Millis = Millis::secs(300);

/// A number of machines for each offering.
type MachineCounts = BTreeMap<OfferingIx, u64>;

impl ReplacementSearch<'_, '_> {
    /// Of `machines`, those that the budgets allow to be drained together, in the order of removal.
    pub(super) fn next_turns(&self, machines: &[MachineIx]) -> Vec<MachineIx> {
        let mut machines = machines.to_vec();
        machines.sort_by_cached_key(|&machine| self.candidates.removal_order(self.sim, machine));

        let mut budgets = self.budgets.clone();
        let mut turns = Vec::new();
        for machine in machines {
            if budgets.reserve(self.sim, machine, self.candidates.replacement_cause(machine)).is_ok() {
                turns.push(machine);
            }
        }
        turns
    }

    /// The [first step](Self::first_step) of a target that is known to be feasible as a whole. If no part of it
    /// suffices for the drains of `turns`, returns the whole target.
    pub(super) fn first_step_or_all(&mut self, target: Replacement, turns: &[MachineIx]) -> Replacement {
        if turns.len() == target.change.remove.len() {
            return target;
        }
        self.first_step(&target, turns).unwrap_or(target)
    }

    /// Reduces the launches of `target` to those that the drains of `turns` need. Returns `None` if these drains are
    /// not feasible with any of the target's machines that the limits allow.
    pub(super) fn first_step(&mut self, target: &Replacement, turns: &[MachineIx]) -> Option<Replacement> {
        // No pod should move to a machine of a later step, from which it would be evicted again.
        let later = target.change.remove.iter().filter(|machine| !turns.contains(machine));
        let mut accepted_before = Vec::new();
        for node in later.filter_map(|&machine| self.sim.nodes[machine]) {
            accepted_before.push((node, self.finder.drains.destinations.set_accepts(node, Accepts::Nothing)));
        }

        let change = self.split_launches(&target.change, turns);
        for (node, accepts) in accepted_before {
            self.finder.drains.destinations.set_accepts(node, accepts);
        }

        let change = change?;
        let is_from_search = target.is_from_search && change.add_later.is_empty();
        Some(Replacement { change, options: target.options, is_from_search })
    }

    /// Adds a machine to the step for each of the replacement's recent machines whose room pending pods have taken.
    ///
    /// While pods keep arriving, the scheduler gives them every new node, whatever it was launched for. So if the last
    /// machine went to them, this step launches two, and if those do too, the next launches four. Scale-up counts on
    /// the extra machines, and so launches fewer of its own.
    pub(super) fn make_up_for_taken_machines(&self, step: &mut Replacement) {
        let sim = &*self.sim;
        let Some(change) = step.change.remove.iter().find_map(|&old| sim.machine(old).replaced_by) else {
            return;
        };
        let was_taken = |&machine: &MachineIx| {
            let Some(node) = sim.input.node(machine) else { return false };
            // The successor of an evicted pod is created after its node is ready.
            let mut pods = sim.movable_pods(machine).map(|pod| pod.full_pod(sim.input));
            sim.machine(machine).launched_by == Some(change)
                && sim.input.now.since(node.ready_since) < RECENTLY_TAKEN
                && pods.any(|pod| pod.created_at < node.ready_since)
        };

        let add = &mut step.change.add;
        for machine in sim.input.machine_indices().filter(was_taken) {
            if let Some(index) =
                add.iter().position(|&(offering, _)| Some(offering) == sim.machine(machine).offering)
                && sim.limits.allows(add.iter().copied().chain([(add[index].0, 1)]))
            {
                add[index].1 += 1;
                step.is_from_search = false;
            }
        }
    }

    /// Takes one machine after the other from the target, until the pods of `turns` all find a node.
    fn split_launches(&mut self, target: &Change, turns: &[MachineIx]) -> Option<Change> {
        let mut in_step = MachineCounts::new();
        let mut later: MachineCounts = target.add.iter().copied().collect();
        loop {
            let step = Change::new(turns.to_vec(), in_step.clone().into_iter().collect());
            let failure = self.finder.drains.dry_run(self.sim, &step, score::default_scheduler).err();
            // The planner tracks a replacement by its new machines, so the first step has at least one.
            if failure.is_none() && !in_step.is_empty() {
                let add_later = later.into_iter().collect();
                return Some(Change { remove: target.remove.clone(), add: step.add, add_later });
            }

            let offering = self.next_machine(&step, &later, failure)?;
            *in_step.entry(offering).or_default() += 1;
            *later.entry(offering).or_default() -= 1;
            later.retain(|_, count| *count > 0);
        }
    }

    /// Chooses the machine among `remaining` that is most likely to resolve the failure of the step's drains.
    fn next_machine(
        &mut self,
        step: &Change,
        remaining: &MachineCounts,
        failure: Option<DrainFailure>,
    ) -> Option<OfferingIx> {
        let mut offerings: Vec<OfferingIx> = remaining.keys().copied().collect();
        offerings.retain(|&offering| self.sim.limits.allows(step.add.iter().copied().chain([(offering, 1)])));

        let old = failure.as_ref().map_or(*step.remove.first()?, |failure| failure.machine);
        match failure.map(|failure| failure.error) {
            Some(DrainError::Unschedulable { pod, .. } | DrainError::CollapsesSpread { pod }) => {
                let spec = self.sim.input.cluster.pods[pod as usize].spec;
                let fitting = self.finder.templates.fitting_offerings(self.sim, spec);
                offerings.retain(|&offering| fitting.contains(offering));
            }
            Some(DrainError::WorkLimit) => return None,
            Some(DrainError::NoRoomForHeadroom) | None => {}
        }

        // A pod with constraints probably needs the old machine's zone. Within that, take the largest machine, because
        // the small ones of a target are for the pods that are left over at the end.
        let topology_class = &self.finder.templates.topology_class;
        let old_class = self.sim.machine(old).offering.map(|offering| topology_class[offering]);
        offerings.into_iter().max_by_key(|&offering| {
            (Some(topology_class[offering]) == old_class, self.sim.input.offerings[offering].price)
        })
    }
}
