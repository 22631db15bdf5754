//! The invariant `ends_need_evidence`: a machine without a node is terminated or set up only if there is evidence that
//! it belongs to the observed cluster. Otherwise it may be a busy node of another cluster. [`has_evidence`] lists what
//! counts. To set a machine up is to install and start the workload's software on it.
//!
//! The invariant also forbids draining a machine that its provider could not terminate afterwards.
//!
//! `replay` holds the plan, and Ostler's stored *record* of each machine before and after the plan. An *offering* is a
//! kind of machine within a pool, and `memory` is the planner's stored state. Its set `unconfirmed` lists the records
//! that still lack evidence. The reasons are in `docs/internals/adr/0016-evidence-before-an-end.md`.

use super::ownership::is_own_name;
use crate::replay::{ReplayedPlan, Transition};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::{CloudInstance, CloudPhase, ClusterMark, RemovalCause};

/// Reports steps that lack evidence, and records that the plan treats as belonging to this cluster without evidence.
/// Nothing is checked during `ostler down`, or for Polars.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    if replay.snapshot.policy.shutdown.is_some() || replay.snapshot.policy.polars().is_some() {
        return Vec::new();
    }
    let mut violations: Vec<String> =
        replay.transitions().filter_map(|transition| check_transition(replay, transition)).collect();

    // A machine that Ostler found rather than launched must stay in the `unconfirmed` set until there is evidence.
    let unconfirmed_before = &replay.snapshot.memory.identity.unconfirmed;
    let unconfirmed_after = &replay.memory_after().identity.unconfirmed;
    let newly_found = replay.new_records().filter(|record| record.launch_cause().is_none());
    let previously_unconfirmed = unconfirmed_before.iter().filter_map(|id| replay.after.get(id));
    for record in newly_found.chain(previously_unconfirmed) {
        if !unconfirmed_after.contains(record.id())
            && let Some(machine) = replay.machine(record)
            && !has_evidence(replay, record, machine)
        {
            violations.push(format!(
                "{} would count as this cluster's, and nothing ties its machine to it",
                record.id()
            ));
        }
    }
    violations
}

/// Returns a message if the step drains a machine that cannot be terminated, or if it terminates or sets up a machine
/// for having no node, without evidence. Machines that the provider does not list are not checked. A machine that its
/// provider reclaims (`Reclaimed`) is lost anyway, and is exempt from both rules.
fn check_transition(replay: &ReplayedPlan<'_>, transition: Transition<'_>) -> Option<String> {
    let Transition { step, event, from } = transition;
    let id = &step.instance;
    let machine = replay.machines.get(&(from.cloud_id()?, &step.offering))?;

    if let Event::DrainRequested { cause, .. } = event
        && *cause != RemovalCause::Reclaimed
        && machine.termination_blocker.is_some()
    {
        return Some(format!("{id} would be drained, and its provider cannot remove it"));
    }

    let memory = replay.memory_after();
    if !assumes_no_node(event, from) || memory.is_adopted(&machine.id) || replay.has_node(machine) {
        return None;
    }

    // The provider reports a node for the machine. That node is probably in another cluster, unless other machines of
    // the same offering have joined this one.
    if let Some(node) = &machine.joined_as
        && !replay.machines.values().any(|other| other.offering == step.offering && replay.has_node(other))
    {
        return Some(format!("{id} has joined some cluster as {node}, and would be removed by {event}"));
    }

    // A machine that has never started cannot be running in any cluster.
    let never_started = *event == Event::AllocationTimedOut && machine.phase == CloudPhase::Pending;
    (memory.identity.unconfirmed.contains(id) && !never_started)
        .then(|| format!("{id} may belong to another cluster, and would be removed by {event}"))
}

/// Whether the event times out, sets up or terminates a machine on the assumption that it has no node.
fn assumes_no_node(event: &Event, from: &State) -> bool {
    if !matches!(from, State::Allocated { .. } | State::Installing { .. }) {
        return false;
    }
    match event {
        Event::AllocationTimedOut | Event::InstallStarted => true,
        Event::TerminationRequested { cause } => *cause != RemovalCause::Reclaimed,
        _ => false,
    }
}

/// Whether a machine is known to belong to the observed cluster. Any of the following suffices:
///
/// - It has a node in this cluster, or a machine of the [same origin](has_same_origin) has one.
/// - Its name has this cluster's suffix, or [is otherwise this cluster's](is_own_name).
/// - Its [provider](is_confirmed_by_provider) cannot have listed another cluster's machine.
/// - Ostler launched it for this record, or had another record of it before the plan.
/// - An operator has declared it to be this cluster's with `ostler adopt`.
fn has_evidence(replay: &ReplayedPlan<'_>, record: &Instance, machine: &CloudInstance) -> bool {
    let had_earlier_record = replay.before.values().any(|old| {
        old.state().cloud_id() == Some(&machine.id)
            && old.id() != record.id()
            && old.offering() == record.offering()
    });
    // The names of a cluster's machines end with the cluster mark, a hash of its session (Ray's session name, or the
    // UID of `kube-system`). Use the stored session, because the observed one counts only once the planner has accepted
    // it.
    let memory = replay.memory_after();
    let mark_suffix =
        format!("-{}", memory.cluster_mark.unwrap_or_else(|| ClusterMark::from_identity(&memory.session)));
    let name = machine.launched_for.as_ref().map(|(name, _)| name);

    replay.has_node(machine)
        || name.is_some_and(|name| name.as_str().ends_with(&mark_suffix))
        || is_confirmed_by_provider(replay, machine)
        || record.launch_cause().is_some()
        || had_earlier_record
        || memory.is_adopted(&machine.id)
        || name.is_some_and(|name| is_own_name(replay, name))
        || replay.machines.values().any(|other| has_same_origin(machine, other) && replay.has_node(other))
}

/// Whether being listed by its provider is evidence enough for the machine. False if no provider lists it.
fn is_confirmed_by_provider(replay: &ReplayedPlan<'_>, machine: &CloudInstance) -> bool {
    let ownership = &replay.snapshot.policy.ownership;
    for (provider, listing) in &replay.snapshot.listings {
        if listing.result.iter().flatten().any(|listed| listed == machine) {
            // A provider that is shared with other clusters requires proof of ownership, which the invariant
            // `machines_are_ours` checked when the machine got its record.
            if ownership.needs_proof(provider, machine) {
                return true;
            }
            // Tags with a launch name (`launched_for`) show that some installation of Ostler launched the machine. That
            // must be this one, unless other installations can reach the same provider.
            let may_serve_other_installations = ownership.reachable_providers.contains(provider);
            return machine.launched_for.is_some() && !may_serve_other_installations;
        }
    }
    false
}

/// Whether `other` was launched by the Ostler with the same state store as `machine`. For a machine in a group that the
/// configuration names, such as an Auto Scaling group, or one whose name does not identify a store, the same offering
/// is enough.
fn has_same_origin(machine: &CloudInstance, other: &CloudInstance) -> bool {
    match store_seed(machine) {
        Some(seed) if !machine.in_named_group => store_seed(other) == Some(seed),
        _ => other.offering == machine.offering,
    }
}

/// The eight hex digits after `i-` in a machine's instance name, which all machines of one store share.
fn store_seed(machine: &CloudInstance) -> Option<&str> {
    let (name, _) = machine.launched_for.as_ref()?;
    name.as_str().strip_prefix("i-")?.split('-').next().filter(|seed| seed.len() == 8)
}
