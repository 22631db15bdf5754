//! Tracks the machines that may belong to another cluster, and reports those that Ostler therefore leaves alone.
//!
//! A machine that Ostler found instead of launching it is *unconfirmed* until it, or a machine of the same origin (such
//! as its node group), has a node in the observed cluster (see [`members`]). If that does not happen in time, the
//! machine is *held*: Ostler does not terminate it, and asks an operator to confirm it with `ostler adopt`.
//!
//! A record is Ostler's stored state of one machine, and `cloud` is the provider's id of that machine. An offering is
//! one kind of machine of a pool.

use super::start_timeout;
use crate::draft::{Draft, Serial};
use crate::evidence::cluster::{ClusterMatch, Dispute};
use crate::evidence::{Hold, members};
use crate::fleet::{is_booting, machine_key};
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use crate::report::HeldMachine;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{CloudId, Failure, FailureClass, InstanceId, OfferingId, RemovalCause, fingerprint};

/// Updates the set of unconfirmed machines from the observed nodes and the operators' adoptions, and holds those that
/// are overdue. If Ostler has just accepted what may be another cluster (`Switched`), first leaves the former one.
pub(crate) fn confirm_membership(draft: &mut Draft<'_>, cluster_match: &ClusterMatch) {
    if matches!(cluster_match, ClusterMatch::Switched) {
        leave_former_cluster(draft);
    }
    transfer_adoptions(draft);

    let identity = &draft.memory.identity;
    if identity.unconfirmed.is_empty() && !identity.awaits_first_node_after_switch {
        return;
    }
    if draft.members().any_has_node() {
        draft.memory.identity.awaits_first_node_after_switch = false;
    }

    draft.memory.identity.unconfirmed = unconfirmed_records(draft);
    hold_overdue_machines(draft);
}

/// The records whose machines may belong to another cluster, and have been neither adopted nor confirmed by a node.
fn unconfirmed_records(draft: &Draft<'_>) -> BTreeSet<InstanceId> {
    let identity = &draft.memory.identity;
    let unconfirmed_offerings = members::unconfirmed_offerings(draft);

    let mut unconfirmed = BTreeSet::new();
    for record in draft.instances.values().filter(|record| !record.state().name().is_final()) {
        let needs_confirmation = identity.unconfirmed.contains(record.id())
            || (unconfirmed_offerings.contains(record.offering()) && is_booting(record));
        let is_adopted = record.state().cloud_id().is_some_and(|cloud| identity.adopted.contains(cloud));
        if needs_confirmation && !is_adopted && !draft.members().is_confirmed(record) {
            unconfirmed.insert(record.id().clone());
        }
    }
    unconfirmed
}

/// Switches the planner's memory over to the observed cluster, which may differ from the one that it was made for.
fn leave_former_cluster(draft: &mut Draft<'_>) {
    let policy = &draft.snapshot.policy;
    let memory = &mut draft.memory;

    // Record ids contain the random seed of Ostler's state store. If a user has copied the store, the original keeps
    // using the old seed, so derive a new one.
    let location =
        policy.ownership.observer.as_ref().map(|observer| (observer.host.to_string(), &observer.endpoint));
    memory.identity.former_seed = Some(memory.seed as u32);
    memory.seed = fingerprint(&(memory.seed, &memory.session, location));

    if policy.polars().is_some() {
        abandon_launches(draft);
        return;
    }

    // Machines that are still starting may join the former cluster.
    for record in draft.instances.values() {
        if is_booting(record) || matches!(record.state().name(), StateName::Queued | StateName::Requested) {
            memory.identity.unconfirmed.insert(record.id().clone());
        }
    }
    memory.identity.awaits_first_node_after_switch = true;
}

/// Closes the open launches of a copied Polars store. The original store sends the same launches, and Polars has no
/// node list that would show which cluster the resulting workers serve.
fn abandon_launches(draft: &mut Draft<'_>) {
    let reason = Reason::WorkloadHeld { why: HoldReason::StoreCopied };
    for serial in draft.serials_where(|record| record.state().name() == StateName::Queued) {
        draft.apply(serial, Event::Withdrawn { cause: RemovalCause::UnneededWhileStarting }, reason.clone());
    }
    for serial in draft.serials_where(|record| record.state().name() == StateName::Requested) {
        let failure = Failure::new(FailureClass::Transient, "the launch was copied with the store");
        draft.apply(serial, Event::LaunchFailed { failure }, reason.clone());
    }
}

/// Moves an operator's adoption from the overrides to `identity.adopted` once the machine has a record. It stays there
/// for as long as the machine exists, because `ostler down` must terminate adopted machines too.
fn transfer_adoptions(draft: &mut Draft<'_>) {
    let memory = &mut draft.memory;
    if memory.overrides.adopted.is_empty() && memory.identity.adopted.is_empty() {
        return;
    }
    let recorded: BTreeSet<&CloudId> =
        draft.instances.values().filter_map(|record| record.state().cloud_id()).collect();
    memory.identity.adopted.extend(memory.overrides.adopted.extract_if(.., |cloud| recorded.contains(cloud)));
    memory.identity.adopted.retain(|cloud| recorded.contains(cloud));
}

/// Holds the unconfirmed machines from which no node can be expected any more.
fn hold_overdue_machines(draft: &mut Draft<'_>) {
    let unconfirmed = &draft.memory.identity.unconfirmed;
    let unconfirmed_offerings: BTreeSet<OfferingId> =
        members::unconfirmed_offerings(draft).into_iter().cloned().collect();
    let waiting = draft.serials_where(|record| {
        record.state().name() == StateName::Allocated && unconfirmed.contains(record.id())
    });

    for serial in waiting {
        // The age of the machine counts, because an adopted machine may be much older than its record.
        let record = &draft.instances[&serial];
        let created_at = draft.members().machine(record).and_then(|machine| machine.created_at);
        let existed_since = created_at.map_or(record.since(), |created_at| created_at.min(record.since()));
        let age = draft.snapshot.now.since(existed_since);

        // The start timeout doubles with each machine that misses it, which must not release a machine that is already
        // held. A machine that needs a setup is held at once, because it cannot join by itself.
        let is_overdue = draft.memory.identity.held.contains(record.id())
            || start_timeout::has_timed_out(draft, serial, age)
            || draft.snapshot.policy.installs_machines(record.offering());
        if !is_overdue {
            continue;
        }
        let Some(hold) = members::membership_hold(draft, record) else { continue };

        // Stop counting the machine as capacity, so that the scaling policy launches a replacement. The exception is an
        // offering that is unconfirmed as a whole, because the replacement would be held too.
        if hold == Hold::Unconfirmed && !unconfirmed_offerings.contains(record.offering()) {
            draft.excluded_from_capacity.insert(serial);
        }
        draft.hold(serial, &hold);
    }
}

/// Puts the whole workload on hold because the observed cluster may be a different one, and marks the machines at risk.
pub(crate) fn hold_disputed_workload(draft: &mut Draft<'_>, dispute: &Dispute) {
    let at_risk =
        draft.serials_where(|record| machine_key(record).is_some_and(|key| dispute.machines.contains(&key)));
    for serial in at_risk {
        draft.hold(serial, &Hold::OtherCluster);
    }
    draft.report.hold = Some(dispute.why.clone());
    draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why: dispute.why.clone() });
}

/// Reports the held machines with their prices, and the offerings whose provider cannot remove machines. Also stores in
/// `identity.held` which of the held machines `ostler adopt` can release.
pub(crate) fn report_holds(draft: &mut Draft<'_>) {
    let mut adoptable: BTreeSet<InstanceId> = BTreeSet::new();
    for (serial, reason) in core::mem::take(&mut draft.held) {
        let Some(machine) = describe_held_machine(draft, serial, &reason) else { continue };
        draft.explain(serial, reason.clone());
        match reason {
            Reason::NodeUnmatched { .. } => draft.warn(Subject::Instance(machine.instance.clone()), reason),
            // The hold of the whole workload has already been logged.
            Reason::OfOtherCluster => {}
            _ => draft.note(Subject::Pool((&machine.offering).into()), Severity::Warning, reason),
        }
        if machine.is_adoptable() {
            adoptable.insert(machine.instance.clone());
        }
        draft.report.held.push(machine);
    }
    draft.memory.identity.held = adoptable;

    for (offering, why) in draft.notices.offerings_that_cannot_shrink() {
        let reason = Reason::CannotRemove { why: why.into() };
        if let Some(row) = draft.report.pools.iter_mut().find(|row| row.pool == *offering) {
            row.reasons.push(reason.clone());
        }
        draft.warn(Subject::Pool(offering.as_str().into()), reason);
    }
}

/// The report's entry for a held machine. `None` if a later step has found it safe to terminate the machine after all.
fn describe_held_machine(draft: &Draft<'_>, serial: Serial, reason: &Reason) -> Option<HeldMachine> {
    let record = draft.instances.get(&serial)?;
    if record.state().name() == StateName::Terminating {
        return None;
    }
    Some(HeldMachine {
        instance: record.id().clone(),
        cloud: record.state().cloud_id()?.clone(),
        offering: record.offering().clone(),
        price: draft.report.price_of(record.offering()),
        reason: reason.clone(),
    })
}
