//! Decides when the drain of a removable machine may begin.
//!
//! A machine must first have been unneeded for some time, since the load may return. [`removal_wait`] computes the end
//! of that wait. [`reason_to_delay_drain`] also checks for blocking pods, pending pods, and other changes in progress.

use super::candidates::Candidates;
use super::proposal::PlannedMove;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::{KeepReason, RemovalWait};
use ostler_model::{Millis, Price, RemovalCause, Timestamp};

/// The [`extended_wait`], in percent of the `unneeded` time, of a machine whose pods cost as much as its removal saves.
const WAIT_PERCENT_AT_EQUAL_COST: u64 = 400;

/// Computes since when a machine has been unneeded, and until when it must wait. `per_hour` is what removing or
/// replacing the machine would save.
///
/// A NotReady node waits for the setting `unready`. Any other waits for the setting `unneeded`, or for its
/// [`extended_wait`] if that is longer, unless a recent drain of the same apps has already waited. The wait never ends
/// before the [`earliest_removal`].
///
/// The result also has the earliest end that users see, which allows for everything that can shorten the wait.
pub(super) fn removal_wait(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    machine: MachineIx,
    per_hour: Price,
) -> RemovalWait {
    let input = sim.input;
    let machine_info = sim.machine(machine);
    let since = machine_info.unneeded_since.unwrap_or(input.now);

    // A NotReady node has a timer of its own.
    if input.node(machine).is_some_and(|node| !node.ready) {
        let until = machine_info.unready_since.unwrap_or(input.now) + input.policy.unready;
        return RemovalWait {
            unneeded_since: since,
            ends_at: until,
            earliest_end: until,
            hourly_saving: per_hour,
        };
    }

    let is_empty = sim.workload_pods(machine).next().is_none();
    let unneeded_time = input.unneeded_time(machine, is_empty);
    let mut until = since + unneeded_time.max(extended_wait(sim, candidates, machine, per_hour));
    // The extended wait may end at any time: when replicas stop being created, or a change is found that saves more.
    let mut earliest_end = since + unneeded_time;

    // The wait shows that the load stays low. `apps_moved_at` is set if drains have just moved pods of all apps (such
    // as Deployments) on this machine, and the load has not changed since. Those drains have already waited, so this
    // machine does not wait again. A drain distorts the load, so that is certain only once no machine is leaving.
    if let Some(moved_at) = machine_info.apps_moved_at
        && !is_empty
        && input.tuning.waits_once_at_a_steady_load
        && input.now < moved_at + unneeded_time
    {
        earliest_end = earliest_end.min(moved_at);
        if !candidates.has_leaving_machines {
            until = until.min(moved_at);
        }
    }

    // Machines that are replaced together for their overspend share the first of their waits. Any search may choose
    // such a set anew, and include a machine that has been overspending for the `unneeded` time.
    if let Some(overspend) = candidates.machines[machine].overspend
        && let Some(first_end) = candidates.groups.group_of(sim, machine).first_wait_end_with_overspend
    {
        earliest_end = earliest_end.min(first_end.max(overspend.since + unneeded_time));
    }

    let lower_bound = earliest_removal(sim, machine);
    RemovalWait {
        unneeded_since: since,
        ends_at: until.max(lower_bound),
        earliest_end: earliest_end.max(lower_bound),
        hourly_saving: per_hour,
    }
}

/// When the machine will have been unneeded for its pool's `consolidate_after`. As in Karpenter, that time begins again
/// whenever a pod arrives or stops, so a node that has just run a Job stays warm for the next one.
pub(super) fn earliest_removal(sim: &Simulation<'_>, machine: MachineIx) -> Timestamp {
    let Some(least_wait) = sim.input.pool_rules(machine).and_then(|rules| rules.consolidate_after) else {
        return Timestamp::default();
    };
    let machine = sim.machine(machine);
    machine.unneeded_since.max(machine.pods_changed_at).unwrap_or(sim.input.now) + least_wait
}

/// When a machine with pods will have been unneeded for the configured `unneeded` time, without any extension.
pub(super) fn end_of_unneeded_time(sim: &Simulation<'_>, machine: MachineIx) -> Timestamp {
    sim.machine(machine).unneeded_since.unwrap_or(sim.input.now) + sim.input.unneeded_time_with_pods(machine)
}

/// How long a machine waits while pods are being created and deleted, or zero if the usual wait applies.
///
/// Under a changing load, a machine often becomes empty or needed without any eviction. So the more pods a change would
/// move for its saving, the longer it waits. If the pods cost half of the saving, the wait is twice the `unneeded`
/// time. It is at most `wait_factor_max` times that.
fn extended_wait(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    machine: MachineIx,
    saving: Price,
) -> Millis {
    let input = sim.input;
    let unneeded_time = input.unneeded_time_with_pods(machine);

    // With `pod-deletion-cost`, Ostler makes a shrinking Deployment delete its pods on this node first. Without it, the
    // node does not become empty by itself, so a longer wait would only cost money.
    if !input.sets_deletion_costs
        || !candidates.groups.has_new_pods(sim, machine)
        || !input.may_consolidate(machine)
    {
        return Millis(0);
    }

    // The pods' cost is what they would cost on the cheapest new nodes.
    let cost_of_pods = candidates.pod_costs.total_on_machine(sim, machine).unwrap_or(0);
    let percent = cost_of_pods.saturating_mul(WAIT_PERCENT_AT_EQUAL_COST) / saving.0.max(1);
    Millis(unneeded_time.0.saturating_mul(percent.min(input.tuning.wait_factor_max * 100)) / 100)
}

/// Why a machine whose pods all fit elsewhere cannot be drained yet. The caller checks the budgets afterwards.
pub(super) fn reason_to_delay_drain(
    sim: &Simulation<'_>,
    candidates: &Candidates<'_>,
    Removal { machine, cause }: Removal,
    moves: &[PlannedMove],
    removal_wait: RemovalWait,
) -> Option<KeepReason> {
    let machine_info = sim.machine(machine);
    let candidate = &candidates.machines[machine];
    // The group consists of the pools whose launches and drains can affect this machine's pods.
    let group = candidates.groups.group_of(sim, machine);

    // No pod is evicted before its new node is running.
    let awaits_replacement = machine_info.is_being_replaced() && group.has_starting_replacement;
    if awaits_replacement
        || moves.iter().any(|pod_move| sim.machine(pod_move.destination).stage.is_starting())
    {
        return Some(KeepReason::AwaitsReplacement);
    }

    // Wait for a pod that may not be evicted now, but is likely to finish or become evictable soon.
    if candidate.temporary_blocker.is_some() {
        return candidate.temporary_blocker.clone();
    }

    // A forced removal, such as that of an expired node, has no unneeded wait. But if nodes A and B are replaced
    // together, B's pods may fit only once A is draining. So B waits while a drain in the group has been requested or
    // cancelled, and the cluster does not show that yet.
    if candidate.forced_removal.is_some() {
        if machine_info.is_being_replaced() && group.has_drain_in_transition {
            return Some(KeepReason::AwaitsOtherNodes { cause });
        }
        return None;
    }

    // The cooldown after a scale-up does not delay a replaced machine: the new node is its own replacement, and the
    // machine has waited before that was launched.
    if let Some(reason) = &candidates.global_delay
        && !(machine_info.is_being_replaced() && *reason == KeepReason::Cooldown)
    {
        return Some(reason.clone());
    }

    // Wait while a pending pod could still be scheduled on the machine.
    if candidate.blocking_pending_pod.is_some() {
        return candidate.blocking_pending_pod.clone();
    }

    // A replaced machine has waited before its replacement was launched. But a NotReady node is removed without a
    // drain, so it gets its full time to recover even then.
    let waited_before_launch = machine_info.is_being_replaced() && cause != RemovalCause::Unready;
    let has_waited = removal_wait.ends_at <= sim.input.now || waited_before_launch;
    if !has_waited {
        return Some(KeepReason::AwaitsUnneededTime);
    }

    // This removal was simulated on top of the moves from replaced machines, which have not begun yet.
    let depends_on_replacement = group.has_starting_replacement && !moves.is_empty();
    (depends_on_replacement || candidates.groups.is_about_to_change(sim, machine, cause))
        .then_some(KeepReason::AwaitsOtherNodes { cause })
}
