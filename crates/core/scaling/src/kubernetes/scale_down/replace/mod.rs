//! The scale-down pass that launches new machines in place of those that cannot simply be removed.
//!
//! Those machines are called *stuck*, and usually their pods fit on no other node. A plan begins at most one
//! replacement in each [pool group](super::pool_groups), a set of pools that can affect each other's pods. It takes the
//! first of these that is feasible:
//!
//! 1. A [forced] replacement, for machines that must be removed regardless of cost.
//! 2. The [next step](next_step) of a replacement in progress that saves money.
//! 3. In a pool at its maximum, a swap of one machine for another that also holds a pending pod.
//! 4. A replacement that [saves money](savings).
//!
//! The new machines are chosen for a whole set of old ones, but launched in [steps]: each when a drain that needs it
//! may begin. A later plan then drains the old machines. Only a pool with `drain_first` may do it the other way around.
//! [`dependents`] uses the same search, but runs as an earlier pass.

mod busy_offerings;
pub(super) mod dependents;
mod finder;
mod forced;
mod next_step;
mod payback;
mod savings;
mod spot;
mod steps;
mod waits;

use super::candidates::Candidates;
use super::drain_simulator::{DrainSimulator, PendingPods};
use super::keep::drain_budgets::DrainBudgets;
use super::proposal::Proposal;
use super::verdict::Verdict;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scale_up::ScaleUpResult;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scheduler::predict::score::{self, ScoreFn};
use crate::kubernetes::simulation::{Simulation, launch_limits};
use crate::kubernetes::types::{KeepReason, UnplacedPods};
use crate::limits::LaunchLimits;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use finder::{Finder, Replacement, SearchOptions, ZERO_SEARCH_TIME};
use ostler_model::{OfferingIx, RemovalCause};

pub(super) use busy_offerings::BusyOfferings;

/// For how many individual machines one search looks for a replacement.
const SINGLE_MACHINES_MAX: usize = 200;
/// The most old machines in one replacement.
const BATCH_SIZE_MAX: usize = 128;

/// The machines with the verdict [`Verdict::Stuck`], in one list for each pool group and in the order of removal.
/// Groups in which this plan has already begun a replacement are left out.
pub(super) fn stuck_machines_by_group(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
) -> Vec<Vec<MachineIx>> {
    let group_id = |machine: MachineIx| candidates.groups.group_id(sim, machine);
    let is_stuck = |&machine: &MachineIx| matches!(candidates.machines[machine].verdict, Verdict::Stuck(_));

    let mut stuck: Vec<MachineIx> = sim.input.machine_indices().filter(is_stuck).collect();
    for replacement in &candidates.replacements {
        stuck.retain(|&machine| group_id(machine) != group_id(replacement.remove[0]));
    }
    stuck.sort_by_cached_key(|&machine| candidates.removal_order(sim, machine));

    let mut groups = Vec::new();
    while let Some(&first) = stuck.first() {
        groups.push(stuck.extract_if(.., |machine| group_id(*machine) == group_id(first)).collect());
    }
    groups
}

/// Proposes at most one replacement for the stuck machines of one pool group, and a wait for those whose replacement
/// cannot begin yet.
pub(super) fn propose<'a>(
    sim: &mut Simulation<'a>,
    templates: &mut TemplateNodes,
    drains: &mut DrainSimulator,
    busy: &mut BusyOfferings,
    candidates: &Candidates<'a>,
    scale_up: &ScaleUpResult,
    stuck: &[MachineIx],
) -> Vec<Proposal> {
    let budgets = candidates.budgets.remaining_for_replacements(sim);
    let mut search =
        ReplacementSearch { sim, candidates, budgets, finder: Finder { drains, templates }, busy };
    let mut proposals = Vec::new();
    if let Some(replacement) = search.choose_replacement(stuck, &scale_up.unplaced, &mut proposals) {
        proposals.push(search.commit(replacement));
    }
    proposals
}

/// The state of one search for a replacement. Each submodule adds the methods for its kind of replacement.
struct ReplacementSearch<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    candidates: &'s Candidates<'a>,
    /// What the budgets leave for the drains of further replacements.
    budgets: DrainBudgets<'a>,
    /// Chooses new machines for a set of old ones, and simulates the drains.
    finder: Finder<'s>,
    /// The offerings (kinds of machine) in which nodes are starting or pods are moving, which delays replacements.
    busy: &'s mut BusyOfferings,
}

impl ReplacementSearch<'_, '_> {
    /// Returns the replacement that can begin now, and adds a proposal for each machine that has to wait.
    fn choose_replacement(
        &mut self,
        stuck: &[MachineIx],
        pending: &[UnplacedPods],
        proposals: &mut Vec<Proposal>,
    ) -> Option<Replacement> {
        // Machines with a pod that blocks their drain are tried separately, so that they do not delay the others.
        let is_blocked = |machine: &MachineIx| self.candidates.machines[*machine].temporary_blocker.is_some();
        let (blocked, unblocked): (Vec<_>, Vec<_>) = stuck.iter().copied().partition(is_blocked);

        // Run these searches even if a replacement is chosen already. Their waits keep the replacements in progress
        // alive, and the unneeded timers running.
        let forced = self.find_forced_replacement(stuck, proposals);
        let next_step = self.find_next_step(stuck, proposals);
        let mut chosen = forced.or(next_step).or_else(|| self.find_swap_for_pending_pod(&unblocked, pending));
        for machines in [unblocked, blocked] {
            if !machines.is_empty() {
                let cheaper = self.find_cheaper_replacement(machines, proposals);
                chosen = chosen.or(cheaper);
            }
        }
        chosen
    }

    /// Returns the proposal that begins the replacement. With `drain_first`, that is the drain of the old machine.
    /// Otherwise it is the launch of the new ones, which are counted against the limits and make their offerings busy.
    fn commit(&mut self, mut replacement: Replacement) -> Proposal {
        // Nothing is launched yet. The evicted pods will be pending, so scale-up launches machines in a later plan.
        if replacement.options.drain_first {
            let machine = replacement.change.remove[0];
            let cause = self.candidates.replacement_cause(machine);
            return Proposal::MakeRoom { removal: Removal { machine, cause }, moves: Vec::new() };
        }

        self.make_up_for_taken_machines(&mut replacement);
        let quote_input = self.finder.quote_input(self.sim, &replacement).map(Box::new);

        // The searches in other pool groups share the cluster-wide limits.
        for &(offering, count) in &replacement.change.add {
            self.sim.limits.reserve(offering, count);
            self.busy.changing.insert(offering);
        }
        Proposal::Replace { change: replacement.change, quote_input }
    }

    /// Why the replacement of a machine cannot be launched yet. `None` if it can be launched now.
    fn reason_to_delay_launch(&mut self, machine: MachineIx, cause: RemovalCause) -> Option<KeepReason> {
        // Wait while a pod blocks the drain, since the new machine would be idle. The exception is a node that keeps
        // receiving Jobs despite its `PreferNoSchedule` taint: only a new node can empty it. A node that is to receive
        // the pods of other nodes may stay untainted, so Jobs that arrive there do not show a lack of room elsewhere.
        let candidate = &self.candidates.machines[machine];
        let stays_untainted =
            self.finder.drains.receivers.contains(&machine) && candidate.stays_open_as_destination();
        if let Some(blocker) = &candidate.temporary_blocker
            && (stays_untainted || !keeps_receiving_jobs(self.sim, machine))
        {
            return Some(blocker.clone());
        }

        if candidate.forced_removal.is_none() && candidate.blocking_pending_pod.is_some() {
            return candidate.blocking_pending_pod.clone();
        }

        // Some reasons, such as the cooldown after a scale-up, delay all replacements in the cluster.
        if let Some(global_delay) = &self.candidates.global_delay {
            return Some(global_delay.clone());
        }
        // The new machine would also be idle if the budgets did not let the drain begin.
        if let Err(reason) = self.budgets.check(self.sim, machine, cause) {
            return Some(reason);
        }

        // Other replacements and drains change which replacement is best.
        let group = self.candidates.groups.group_of(self.sim, machine);
        if group.awaits_replacement_launch
            || self.candidates.groups.is_about_to_change(self.sim, machine, cause)
            || (group.has_drain_in_transition && cause != RemovalCause::Broken)
            || self.depends_on_busy_offering(machine, cause)
            || self.awaits_evicted_pods(machine)
        {
            return Some(KeepReason::AwaitsOtherNodes { cause });
        }
        None
    }

    /// Whether the machine is to receive pods while a drain still has pods to evict. It cannot be drained before they
    /// have arrived, so its replacement would be idle.
    fn awaits_evicted_pods(&self, machine: MachineIx) -> bool {
        let sim = &*self.sim;
        let has_pods_to_evict = |other: MachineIx| {
            sim.machine(other).stage.is_draining() && sim.pods_to_evict(other).next().is_some()
        };
        self.finder.drains.receivers.contains(&machine) && sim.input.machine_indices().any(has_pods_to_evict)
    }

    /// Looks for a machine that can be drained first to free its place under a maximum, so that new machines can hold
    /// both its pods and one pending pod.
    fn find_swap_for_pending_pod(
        &mut self,
        machines: &[MachineIx],
        pending: &[UnplacedPods],
    ) -> Option<Replacement> {
        let mut attempts = Vec::new();
        for pods in pending {
            for &machine in machines {
                if self.may_swap(machine)
                    && self.reason_to_delay_launch(machine, RemovalCause::Consolidated).is_none()
                {
                    attempts.push((machine, pods.spec));
                }
            }
        }

        for (machine, spec) in attempts.into_iter().take(SINGLE_MACHINES_MAX) {
            let options = SearchOptions {
                drain_first: true,
                pending: Some(PendingPods { spec, count: 1 }),
                search_time: ZERO_SEARCH_TIME,
                ..SearchOptions::default()
            };
            let Some(replacement) = self.find_feasible_replacement(machine, options) else { continue };

            // A working machine is not given up for a last resort: a kind of machine that has failed recently, or is
            // too small.
            let offerings = &self.sim.input.offerings;
            if replacement.change.add.iter().all(|&(offering, _)| !offerings[offering].is_last_resort()) {
                return Some(replacement);
            }
        }
        None
    }

    /// The cheapest replacement for one machine, if the scheduler would then find a node for each of its pods.
    fn find_feasible_replacement(
        &mut self,
        machine: MachineIx,
        options: SearchOptions,
    ) -> Option<Replacement> {
        let replacement = self.finder.cheapest(self.sim, &[machine], options, |_| true)?;
        let failure = self.finder.first_failure(
            self.sim,
            self.candidates,
            &replacement,
            [score::default_scheduler as ScoreFn],
        );
        failure.is_none().then_some(replacement)
    }

    /// Whether the machine may be drained before its replacement is launched. All of these must hold:
    ///
    /// - Its pool has `drain_first`, and the limits allow exactly the machines that exist. None of those is starting,
    ///   because that one may have to take the pods of the last drain, and the provider may yet refuse it.
    /// - Its pool is not suspended. Such a pool always looks full, and Ostler could launch no replacement in it.
    /// - No machine is terminating, and none in the same pool group is draining.
    /// - No pod blocks the drain, and all pods can be evicted at once, because they stay pending until the launch.
    fn may_drain_first(&self, machine: MachineIx) -> bool {
        let sim = &*self.sim;
        // If a maximum or a limit on resources or prices is exceeded, removing the machine would not make room for a
        // new one.
        let is_exactly_at_limit = |offering: OfferingIx| {
            limits_without_launches(sim).remaining(offering) == 0
                && sim.limits.exceeded_maximum(offering).is_none()
                && !sim.limits.exceeds_weighted_limit(offering)
        };
        sim.input.pool_rules(machine).is_some_and(|rules| rules.drain_first && !rules.is_suspended)
            && self.candidates.machines[machine].temporary_blocker.is_none()
            && sim.machine(machine).offering.is_some_and(is_exactly_at_limit)
            && sim.input.machines.iter().all(|other| other.stage != Stage::Terminating)
            && !self.has_drain_in_same_group(machine)
            && sim.pdbs_allow_evicting_all(machine)
    }

    /// Whether a machine that does not have to be removed [may be drained first](Self::may_drain_first). If it had all
    /// replicas of an app, the drain would wait forever for one of them to become ready elsewhere.
    fn may_swap(&self, machine: MachineIx) -> bool {
        self.may_drain_first(machine) && !has_all_replicas_of_an_app(self.sim, machine)
    }

    /// Whether any machine in the same pool group is draining.
    fn has_drain_in_same_group(&self, machine: MachineIx) -> bool {
        let group_id = |machine: MachineIx| self.candidates.groups.group_id(self.sim, machine);
        let mut others = self.sim.input.machine_indices();
        others
            .any(|other| self.sim.machine(other).stage.is_draining() && group_id(other) == group_id(machine))
    }
}

/// What the limits would leave if no machine were starting, or launched by this plan.
fn limits_without_launches(sim: &Simulation<'_>) -> LaunchLimits {
    let mut limits = launch_limits(sim.input, &sim.pools);
    for machine in sim.input.machines.iter().filter(|machine| machine.stage.is_starting()) {
        if let Some(offering) = machine.offering {
            limits.release(offering, 1);
        }
    }
    limits
}

/// Whether the machine runs several pods of one controller, and no other node runs any.
fn has_all_replicas_of_an_app(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let mut replicas_by_owner: BTreeMap<_, usize> = BTreeMap::new();
    for pod in sim.pods_to_evict(machine) {
        if let Some(owner) = &pod.full_pod(sim.input).owner {
            *replicas_by_owner.entry(&owner.uid).or_default() += 1;
        }
    }

    let running = sim.input.cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.is_some());
    for (uid, on_machine) in replicas_by_owner {
        let replicas =
            running.clone().filter(|pod| pod.owner.as_ref().is_some_and(|owner| owner.uid == *uid));
        if on_machine > 1 && on_machine == replicas.count() {
            return true;
        }
    }
    false
}

/// Whether the machine runs Jobs, and all of them were created after it became unneeded and was tainted. The scheduler
/// would have avoided the taint if they fit on another node, so more will arrive until there is such a node.
fn keeps_receiving_jobs(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let input = sim.input;
    let Some(unneeded_since) = sim.machine(machine).unneeded_since else { return false };
    let mut jobs = sim
        .movable_pods(machine)
        .map(|pod| pod.full_pod(input))
        .filter(|pod| input.must_complete(pod))
        .peekable();
    input.policy.close && jobs.peek().is_some() && jobs.all(|job| job.created_at > unneeded_since)
}
