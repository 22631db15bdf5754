//! Holds and reports the machines that may belong to another cluster, until they are confirmed.

use super::start_timeout;
use crate::draft::{Draft, Serial};
use crate::evidence::cluster::{Dispute, View};
use crate::evidence::{Hold, members};
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use crate::report::HeldMachine;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{CloudId, EndCause, Failure, FailureClass, InstanceId, OfferingId, fingerprint};

/// Takes note of what ties machines to the observed cluster: their nodes, those of their kin, and an operator's word.
pub(crate) fn confirm(draft: &mut Draft<'_>, view: &View) {
    if matches!(view, View::Switched) {
        leave_former_cluster(draft);
    }
    take_adoptions(draft);
    let identity = &draft.memory.identity;
    if identity.unconfirmed.is_empty() && !identity.awaits_a_node {
        return;
    }
    draft.memory.identity.awaits_a_node &= !draft.members().any_has_node();
    let (identity, offerings) = (&draft.memory.identity, members::doubtful_offerings(draft));
    let is_unconfirmed = |record: &&Instance| {
        let is_adopted = record.state().cloud().is_some_and(|cloud| identity.adopted.contains(cloud));
        (identity.unconfirmed.contains(record.id())
            || offerings.contains(record.offering()) && is_starting(record))
            && !record.state().name().is_final()
            && !is_adopted
            && !draft.members().confirm(record)
    };
    let unconfirmed =
        draft.instances.values().filter(is_unconfirmed).map(|record| record.id().clone()).collect();
    draft.memory.identity.unconfirmed = unconfirmed;
    hold_overdue(draft);
}

/// Is its machine there, and waiting for a node?
fn is_starting(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::Allocated | StateName::Installing)
}

/// Machines that are on their way may still join the former cluster. And if this store is a copy, the original goes on
/// launching machines with its seed, so this one takes another.
fn leave_former_cluster(draft: &mut Draft<'_>) {
    let (snapshot, memory) = (draft.snapshot, &mut draft.memory);
    let place = snapshot.policy.ownership.vantage.as_ref().map(|one| (one.host.to_string(), &one.endpoint));
    memory.identity.former_seed = Some(memory.seed as u32);
    memory.seed = fingerprint(&(memory.seed, &memory.session, place));
    let is_on_its_way = |one: &&Instance| {
        is_starting(one) || matches!(one.state().name(), StateName::Queued | StateName::Requested)
    };
    if snapshot.policy.polars().is_some() {
        give_up_launches(draft);
    } else {
        memory
            .identity
            .unconfirmed
            .extend(draft.instances.values().filter(is_on_its_way).map(|one| one.id().clone()));
        memory.identity.awaits_a_node = true;
    }
}

/// The original of a copied store sends the same launches, and no node will show whose Polars worker comes of them.
fn give_up_launches(draft: &mut Draft<'_>) {
    let reason = Reason::WorkloadHeld { why: HoldReason::StoreCopied };
    for serial in draft.serials(|one| one.state().name() == StateName::Queued) {
        draft.apply(serial, Event::Withdrawn { cause: EndCause::PendingIdle }, reason.clone());
    }
    for serial in draft.serials(|one| one.state().name() == StateName::Requested) {
        let failure = Failure::new(FailureClass::Transient, "the launch was copied with the store");
        draft.apply(serial, Event::LaunchFailed { failure }, reason.clone());
    }
}

/// An adoption is kept with the record for as long as the machine exists, because `ostler down` must end it too.
fn take_adoptions(draft: &mut Draft<'_>) {
    let memory = &mut draft.memory;
    if memory.overrides.adopted.is_empty() && memory.identity.adopted.is_empty() {
        return;
    }
    let recorded: BTreeSet<&CloudId> =
        draft.instances.values().filter_map(|one| one.state().cloud()).collect();
    memory.identity.adopted.extend(memory.overrides.adopted.extract_if(.., |cloud| recorded.contains(cloud)));
    memory.identity.adopted.retain(|cloud| recorded.contains(cloud));
}

/// An unconfirmed machine is held as soon as it is too old to be starting, not only when its record is.
fn hold_overdue(draft: &mut Draft<'_>) {
    let unconfirmed = &draft.memory.identity.unconfirmed;
    let doubtful: BTreeSet<OfferingId> = members::doubtful_offerings(draft).into_iter().cloned().collect();
    for serial in draft.serials(|i| i.state().name() == StateName::Allocated && unconfirmed.contains(i.id()))
    {
        let instance = &draft.instances[&serial];
        let created = draft.members().machine(instance).and_then(|machine| machine.created_at);
        let age = draft.snapshot.now.since(created.map_or(instance.since(), |at| at.min(instance.since())));
        // The limit grows with each late machine, which must not make a held one count as starting again.
        let was_held = draft.memory.identity.held.contains(instance.id());
        let is_overdue = was_held
            || start_timeout::has_run_out(draft, serial, age)
            || draft.snapshot.policy.sets_up(instance.offering());
        let Some(hold) = members::doubt(draft, instance).filter(|_| is_overdue) else { continue };
        // In a doubtful offering, a machine that took its place would only be held as well.
        if hold == Hold::Unconfirmed && !doubtful.contains(instance.offering()) {
            draft.written_off.insert(serial);
        }
        draft.hold(serial, &hold);
    }
}

/// Holds the whole workload, and names the machines that it is held for.
pub(crate) fn dispute(draft: &mut Draft<'_>, Dispute { why, machines }: &Dispute) {
    let is_at_stake = |one: &Instance| {
        one.state().cloud().is_some_and(|cloud| machines.contains(&(cloud.clone(), one.offering().clone())))
    };
    for serial in draft.serials(is_at_stake) {
        draft.hold(serial, &Hold::OtherCluster);
    }
    draft.report.hold = Some(why.clone());
    draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why: why.clone() });
}

/// Reports the held machines with their prices, and the offerings that cannot shrink.
pub(crate) fn report_holds(draft: &mut Draft<'_>) {
    let mut adoptable: BTreeSet<InstanceId> = BTreeSet::new();
    for (serial, reason) in core::mem::take(&mut draft.held) {
        let Some(machine) = held_machine(draft, serial, &reason) else { continue };
        draft.explain(serial, None, Some(reason.clone()));
        match reason {
            Reason::NodeUnmatched { .. } => draft.warn(Subject::Instance(machine.instance.clone()), reason),
            // The workload's hold says it.
            Reason::OfOtherCluster => {}
            _ => draft.note(Subject::Pool((&machine.pool).into()), Severity::Warning, reason),
        }
        adoptable.extend(machine.is_adoptable().then(|| machine.instance.clone()));
        draft.report.held.push(machine);
    }
    draft.memory.identity.held = adoptable;
    for (offering, why) in draft.notices.pools_that_cannot_shrink() {
        let reason = Reason::CannotRemove { why: why.into() };
        let report = draft.report.pools.iter_mut().find(|report| report.pool == *offering);
        report.into_iter().for_each(|report| report.reasons.push(reason.clone()));
        draft.warn(Subject::Pool(offering.as_str().into()), reason);
    }
}

/// `None` if a later step has ended the machine on evidence.
fn held_machine(draft: &Draft<'_>, serial: Serial, reason: &Reason) -> Option<HeldMachine> {
    let record = draft.instances.get(&serial).filter(|one| one.state().name() != StateName::Terminating)?;
    Some(HeldMachine {
        instance: record.id().clone(),
        cloud: record.state().cloud()?.clone(),
        pool: record.offering().clone(),
        price: draft.report.price_of(record.offering()),
        reason: reason.clone(),
    })
}
