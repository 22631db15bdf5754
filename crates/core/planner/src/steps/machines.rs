//! Compares records with what the providers list. If a provider cannot be listed, only its own offerings stay as they are.
//!
//! That a machine is missing from a listing counts only for records that entered their state before the listing began.
//! Otherwise an old listing would end what was launched after it.

use crate::attempts;
use crate::draft::{Draft, Serial};
use crate::evidence::members;
use crate::fleet;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State, StateName};
use ostler_model::kube::NODE_POOL;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, InstanceId, NodeId, NodeKind, OfferingId, WorkloadState,
};

/// Requested → Allocated by token, listed no longer → Terminated, machines without a record → new records.
pub(crate) fn machines(draft: &mut Draft<'_>, state: &WorkloadState) {
    say_held_providers(draft);
    let mut machines = listed(draft);
    machines.sort_by(|a, b| a.id.cmp(&b.id));
    if !are_as_recorded(draft, &machines) {
        let is_old_copy = catch_up(draft, &machines);
        claim(draft, &machines);
        end_vanished(draft, &machines, state);
        adopt(draft, &machines);
        if is_old_copy {
            requeue_without_room(draft);
        }
    }
    review_unowned(draft, &machines);
}

/// Reports machines without proof of ownership. An operator's adoption is forgotten once its machine is gone.
fn review_unowned(draft: &mut Draft<'_>, machines: &[&CloudInstance]) {
    // Beside a shadow, these are the machines that the other autoscaler is starting.
    if !draft.report.unowned.is_empty() && !draft.snapshot.policy.is_shadow() {
        let reason = Reason::owner_unknown(&draft.report.unowned);
        draft.note(Subject::Workload, Severity::Warning, reason);
    }
    if draft.memory.overrides.adopted.is_empty()
        || !draft.snapshot.offerings.iter().all(|offering| draft.is_seen(&offering.id))
    {
        return;
    }
    let listed = machines.iter().map(|machine| &machine.id);
    let recorded = draft.instances.values().filter_map(|record| record.state().cloud());
    let existing: BTreeSet<&CloudId> = listed.chain(recorded).collect();
    draft.memory.overrides.adopted.retain(|id| existing.contains(id));
}

/// The usual case, in which there is nothing to do.
fn are_as_recorded(draft: &Draft<'_>, machines: &[&CloudInstance]) -> bool {
    let mut recorded: Vec<_> =
        draft.instances.values().filter_map(|i| Some((i.state().cloud()?, i.offering()))).collect();
    recorded.sort();
    recorded.into_iter().eq(machines.iter().map(|machine| (&machine.id, &machine.pool)))
}

fn say_held_providers(draft: &mut Draft<'_>) {
    for provider in draft.providers() {
        let Some(observed) = draft.snapshot.listings.get(provider) else { continue };
        if let Err(failure) = &observed.result {
            let reason = Reason::ProviderHeld { provider: provider.to_string(), failure: failure.clone() };
            draft.note(Subject::Provider(provider.clone()), Severity::Error, reason);
        }
    }
}

/// Every machine that a successful look shows.
fn listed<'a>(draft: &Draft<'a>) -> Vec<&'a CloudInstance> {
    let listings = &draft.snapshot.listings;
    listings.values().filter_map(|observed| observed.result.as_ref().ok()).flatten().collect()
}

/// Machines of records that the store has never had: it may be an old copy. The names of these records are not given a
/// second time, and nobody knows how many workers were asked for since. Returns whether the store is such a copy.
fn catch_up(draft: &mut Draft<'_>, machines: &[&CloudInstance]) -> bool {
    let owners = draft.owners();
    let records: BTreeSet<&InstanceId> = draft.instances.values().map(Instance::id).collect();
    let asked_at = draft.memory.polars.target.as_ref().map(|target| target.accepted_at);
    let (mut newest, mut asked_since, mut undated) = (draft.memory.serial, false, false);
    for machine in machines.iter().filter(|machine| owners.of(&machine.id, &machine.pool).is_none()) {
        let Some((record, _)) = machine.launched_for.as_ref().filter(|(id, _)| !records.contains(id)) else {
            continue;
        };
        newest = newest.max(draft.memory.serial_of(record).unwrap_or(0));
        // A later time than that of the listing is from a clock that is ahead of ours.
        let made = machine.created_at.filter(|&made| Some(made) <= draft.looked_at(&machine.pool));
        asked_since |= asked_at.zip(made).is_some_and(|(asked, made)| made > asked);
        undated |= machine.created_at.is_none();
    }
    let is_old = newest > draft.memory.serial || asked_since;
    if is_old {
        draft.memory.serial = newest;
        // A request that is newer than all of these machines came after the store was restored.
        if asked_since || undated {
            (draft.memory.polars.target, draft.memory.polars.refused) = (None, None);
        }
        draft.announce(Subject::Workload, Severity::Warning, Reason::StoreOutdated);
    }
    is_old
}

/// An old copy repeats the launches that were in flight at its time. Those whose room has been taken since wait again.
fn requeue_without_room(draft: &mut Draft<'_>) {
    let (mut supply, places) = (draft.supply(|one| one.state().cloud().is_some()), draft.offering_places());
    for serial in draft.serials(|one| one.state().name() == StateName::Requested) {
        let Some(&offering) = places.get(draft.instances[&serial].offering()) else { continue };
        if supply.take_up_to(offering, 1) == 0 {
            draft.apply(serial, Event::LaunchRequeued, Reason::StoreOutdated);
        }
    }
}

/// Matches requested records to machines by their launch token. The present attempt comes before earlier ones. A record
/// whose machine is listed under another id now goes on with that.
fn claim(draft: &mut Draft<'_>, machines: &[&CloudInstance]) {
    let owners = draft.owners();
    let mut by_record: BTreeMap<&InstanceId, Vec<&CloudInstance>> = BTreeMap::new();
    for machine in machines {
        if let Some((instance, _)) = &machine.launched_for
            && owners.of(&machine.id, &machine.pool).is_none()
            && machine.phase != CloudPhase::Stopping
        {
            by_record.entry(instance).or_default().push(machine);
        }
    }
    let there: BTreeSet<(&CloudId, &OfferingId)> = machines.iter().map(|m| (&m.id, &m.pool)).collect();
    // A machine whose node is up is no other one, even if it is not listed. Two attempts may have made one each.
    let nodes = draft.snapshot.seen().map(|(state, _)| state.nodes.as_slice()).unwrap_or_default();
    let used: BTreeSet<&CloudId> =
        nodes.iter().filter(|node| node.status.is_up()).filter_map(|node| node.cloud.as_ref()).collect();
    let seeks = |i: &Instance| match i.state().cloud() {
        Some(cloud) => {
            by_record.contains_key(i.id()) && !there.contains(&(cloud, i.offering())) && !used.contains(cloud)
        }
        None => i.state().name() == StateName::Requested,
    };
    for serial in draft.serials(seeks) {
        let instance = &draft.instances[&serial];
        let Some(machine) = best_claim(draft, instance, by_record.get(instance.id())) else { continue };
        if instance.state().cloud().is_some() {
            if may_be_renamed(draft, instance, machine) {
                draft.apply(serial, Event::Renamed { cloud: machine.id.clone() }, Reason::MachineRenamed);
            }
            continue;
        }
        let on_time = attempt_of(machine) == instance.attempt();
        let reason = if on_time { Reason::MachineAppeared } else { Reason::MachineAppearedLate };
        if let Some(record) =
            draft.instances.get_mut(&serial).filter(|record| *record.offering() != machine.pool)
        {
            record.correct_offering(machine.pool.clone());
        }
        end_refusal(draft, serial);
        draft.apply(serial, Event::Allocated { cloud: machine.id.clone() }, reason);
    }
}

/// The machine may also be that of another attempt, with work on it. It must not inherit a dead node or a termination.
fn may_be_renamed(draft: &Draft<'_>, instance: &Instance, machine: &CloudInstance) -> bool {
    instance.attempt() == 1
        || fleet::stage(instance.state().name()).is_coming()
        || draft.node_of(instance).is_some_and(|node| node.cloud.as_ref() == Some(&machine.id))
}

/// An offering that gave a machine which was asked for after its last refusal refuses no more, nor does what that covered.
fn end_refusal(draft: &mut Draft<'_>, serial: Serial) {
    let instance = &draft.instances[&serial];
    let exists = |i: &&Instance| i.offering() == instance.offering() && i.state().cloud().is_some();
    let here = 1 + draft.instances.values().filter(exists).count();
    if let Some(memory) = draft.memory.offerings.get_mut(instance.offering()) {
        memory.shortage.take_if(|shortage| here > shortage.had as usize);
    }
    attempts::note_machine(draft, serial);
}

fn best_claim<'m>(
    draft: &Draft<'_>,
    instance: &Instance,
    machines: Option<&Vec<&'m CloudInstance>>,
) -> Option<&'m CloudInstance> {
    // A provider may answer a launch with another offering of the same pool.
    let is_of_its_pool = |machine: &CloudInstance| match instance.state().cloud() {
        Some(_) => machine.pool == *instance.offering(),
        None => draft.pool_name(&machine.pool) == draft.pool_name(instance.offering()),
    };
    let claimable = machines?
        .iter()
        .filter(|machine| is_of_its_pool(machine) && attempt_of(machine) <= instance.attempt());
    claimable.max_by_key(|machine| attempt_of(machine)).copied()
}

fn attempt_of(machine: &CloudInstance) -> u32 {
    machine.launched_for.as_ref().map_or(0, |(_, attempt)| *attempt)
}

fn end_vanished(draft: &mut Draft<'_>, machines: &[&CloudInstance], state: &WorkloadState) {
    let up: BTreeSet<&NodeId> = state.nodes.iter().filter(|n| n.status.is_up()).map(|n| &n.id).collect();
    let is_up = |instance: &Instance| instance.state().node().is_some_and(|node| up.contains(node));
    let there: BTreeSet<(&CloudId, &OfferingId)> = machines.iter().map(|m| (&m.id, &m.pool)).collect();
    for serial in draft.serials(|i| i.state().cloud().is_some()) {
        let instance = &draft.instances[&serial];
        let is_there = |cloud| there.contains(&(cloud, instance.offering()));
        let gone = instance.state().cloud().is_some_and(|cloud| !is_there(cloud));
        if gone && draft.looks.has_vanished(instance, is_up(instance)) {
            // For a machine that we asked to end this is the good end, and the record keeps its own cause.
            let known = known_end(draft, instance);
            let event = Event::MachineGone { cause: known.unwrap_or(EndCause::Vanished) };
            let reason = match instance.state().end_cause().or(known) {
                Some(cause) => Reason::Removed { cause },
                None => Reason::MachineVanished,
            };
            draft.apply(serial, event, reason);
        }
    }
}

/// Why the provider no longer lists the machine, if that can be told.
fn known_end(draft: &Draft<'_>, instance: &Instance) -> Option<EndCause> {
    if draft.memory.announced.contains_key(instance.id()) {
        return Some(EndCause::Reclaimed);
    }

    let node = draft.node_of(instance)?;
    let is_karpenters = node.pool.is_none() && node.labels.contains_key(NODE_POOL);
    is_karpenters.then_some(EndCause::HandedBack)
}

/// Creates records for our machines that have none: their launch was given up, or the store was lost.
/// Those that may be another cluster's are noted as unconfirmed.
fn adopt(draft: &mut Draft<'_>, machines: &[&CloudInstance]) {
    let owners = draft.owners();
    let is_owned = |machine: &CloudInstance| owners.of(&machine.id, &machine.pool).is_some();
    // A launch makes one machine. If it is listed twice, it is about to get another id.
    let known: BTreeSet<_> = machines
        .iter()
        .filter(|machine| is_owned(machine))
        .filter_map(|m| Some((m.launched_for.as_ref()?, &m.pool)))
        .collect();
    let ended = just_ended(draft);
    let waiting = draft.instances.values().filter(|i| i.state().name() == StateName::Queued);
    let queued: BTreeMap<InstanceId, Serial> = waiting.map(|i| (i.id().clone(), i.serial())).collect();
    let listings = draft.snapshot.listings.iter();
    let listed = listings.flat_map(|(id, listing)| listing.result.iter().flatten().map(move |one| (one, id)));
    let unowned = listed.filter(|(machine, _)| !is_owned(machine));
    let providers: BTreeMap<_, _> = unowned.map(|(one, provider)| ((&one.id, &one.pool), provider)).collect();
    for machine in machines {
        let ours = machine.kind == NodeKind::Worker && machine.phase != CloudPhase::Stopping;
        let owned = is_owned(machine)
            || machine.launched_for.as_ref().is_some_and(|one| known.contains(&(one, &machine.pool)));
        if !ours || owned || is_ended_since(draft, &ended, machine) {
            continue;
        }
        let (serial, id) = draft.memory.next_id();
        let instance = Instance::adopted(
            id,
            serial,
            machine.pool.clone(),
            machine.kind,
            machine.id.clone(),
            draft.snapshot.now,
        );
        if providers.get(&(&machine.id, &machine.pool)).is_some_and(|provider| {
            members::needs_confirmation(draft.snapshot, &draft.memory, provider, machine)
        }) {
            draft.memory.identity.unconfirmed.insert(instance.id().clone());
        }
        let name = machine.launched_for.as_ref().map(|(name, _)| name);
        draft.create(instance.named(name), Reason::MachineAdopted);
        if let Some((record, _)) = &machine.launched_for {
            withdraw(draft, queued.get(record).copied());
        }
    }
}

/// Its machine appeared while the record waited to request another one.
fn withdraw(draft: &mut Draft<'_>, queued: Option<Serial>) {
    let waits = |serial: &Serial| draft.instances[serial].state().name() == StateName::Queued;
    if let Some(serial) = queued.filter(waits) {
        let event = Event::Withdrawn { cause: EndCause::PendingIdle };
        draft.apply(serial, event, Reason::MachineAppearedLate);
    }
}

/// When the last record of each machine ended.
fn just_ended(draft: &Draft<'_>) -> BTreeMap<(CloudId, OfferingId), Serial> {
    let ended = |i: &Instance| match i.state() {
        State::Terminated { cloud: Some(cloud), .. } => {
            Some(((cloud.clone(), i.offering().clone()), i.serial()))
        }
        _ => None,
    };
    draft.instances.values().filter_map(ended).collect()
}

/// Did the machine's record end after this listing began? Then the listing is old, and the machine is not new.
fn is_ended_since(
    draft: &Draft<'_>,
    ended: &BTreeMap<(CloudId, OfferingId), Serial>,
    machine: &CloudInstance,
) -> bool {
    let key = (machine.id.clone(), machine.pool.clone());
    let Some(instance) = ended.get(&key).and_then(|serial| draft.instances.get(serial)) else {
        return false;
    };
    draft.looked_at(&machine.pool).is_none_or(|at| at <= instance.since())
}
