//! Reconciles the instance records (Ostler's stored state of each machine) with the machines that the providers list.
//!
//! 1. A record that is waiting for its launch is matched with the machine that carries its *launch token*: tags with
//!    the record's id and the number of the launch attempt.
//! 2. A record whose machine is no longer listed is terminated. The listing must have begun after the record's last
//!    transition, or an old listing would terminate the records of machines that were launched after it.
//! 3. A machine without a record is adopted: it gets a new record.
//!
//! If a provider cannot be listed, only the records of its own offerings (kinds of machine) stay as they are. In the
//! code, `cloud` is the provider's id of a machine.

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
    CloudId, CloudInstance, CloudPhase, InstanceId, NodeId, NodeKind, OfferingId, RemovalCause, WorkloadState,
};

/// Updates the records from the providers' listings.
pub(crate) fn sync_machines(draft: &mut Draft<'_>, state: &WorkloadState) {
    report_failed_listings(draft);
    let mut machines: Vec<&CloudInstance> = draft.snapshot.listed_machines().collect();
    machines.sort_by_key(|machine| &machine.id);

    // In most plans no machine has appeared or disappeared, and these steps would find nothing to do.
    if !records_match_listings(draft, &machines) {
        let is_store_outdated = catch_up_outdated_store(draft, &machines);
        claim_launched_machines(draft, &machines);
        close_records_of_vanished_machines(draft, &machines, state);
        adopt_unrecorded_machines(draft, &machines);
        if is_store_outdated {
            requeue_launches_over_limit(draft);
        }
    }

    report_unowned_machines(draft);
    prune_adoptions(draft, &machines);
}

/// Warns about machines that have the workload's tags, but no proof of ownership.
fn report_unowned_machines(draft: &mut Draft<'_>) {
    // In shadow mode, these are simply the machines that the other autoscaler is starting.
    if !draft.report.unowned.is_empty() && !draft.snapshot.policy.is_shadow() {
        let reason = Reason::owner_unknown(&draft.report.unowned);
        draft.note(Subject::Workload, Severity::Warning, reason);
    }
}

/// Drops an operator's `ostler adopt` once its machine is gone. Only a complete set of listings can show that.
fn prune_adoptions(draft: &mut Draft<'_>, machines: &[&CloudInstance]) {
    if draft.memory.overrides.adopted.is_empty()
        || !draft.snapshot.offerings.iter().all(|offering| draft.has_listing(&offering.id))
    {
        return;
    }
    let listed = machines.iter().map(|machine| &machine.id);
    let recorded = draft.instances.values().filter_map(|record| record.state().cloud_id());
    let existing: BTreeSet<&CloudId> = listed.chain(recorded).collect();
    draft.memory.overrides.adopted.retain(|id| existing.contains(id));
}

/// Whether the recorded machines are exactly the listed ones. `machines` must be sorted by id.
///
/// If two providers list the same id, the result may be `false` although they are. That costs only time.
fn records_match_listings(draft: &Draft<'_>, machines: &[&CloudInstance]) -> bool {
    let mut recorded: Vec<_> = draft
        .instances
        .values()
        .filter_map(|record| Some((record.state().cloud_id()?, record.offering())))
        .collect();
    recorded.sort();
    recorded.into_iter().eq(machines.iter().map(|machine| (&machine.id, &machine.offering)))
}

fn report_failed_listings(draft: &mut Draft<'_>) {
    for provider in draft.providers() {
        let Some(listing) = draft.snapshot.listings.get(provider) else { continue };
        if let Err(failure) = &listing.result {
            let reason = Reason::ProviderHeld { provider: provider.to_string(), failure: failure.clone() };
            draft.note(Subject::Provider(provider.clone()), Severity::Error, reason);
        }
    }
}

/// Detects that Ostler's state store was restored from an old copy, and corrects the planner's memory. Returns whether
/// the store is outdated.
///
/// The sign of an old copy is a machine without a record whose launch token names no existing record, if either:
///
/// - the token has a serial number of this store that the store has not issued yet, or
/// - the machine was created after the last stored request of the Polars scheduler.
///
/// The correction skips the serial numbers in use, may drop the Polars request, and logs a warning.
fn catch_up_outdated_store(draft: &mut Draft<'_>, machines: &[&CloudInstance]) -> bool {
    let owners = draft.owners();
    let record_ids: BTreeSet<&InstanceId> = draft.instances.values().map(Instance::id).collect();
    let polars_request_at = draft.memory.polars.target.as_ref().map(|target| target.accepted_at);

    let mut highest_serial = draft.memory.serial;
    let mut has_machine_newer_than_request = false;
    let mut has_undated_machine = false;
    for machine in machines {
        let Some((launched_for, _)) = &machine.launched_for else { continue };
        if owners.owner_of_machine(&machine.id, &machine.offering).is_some()
            || record_ids.contains(launched_for)
        {
            continue;
        }

        highest_serial = highest_serial.max(draft.memory.serial_of(launched_for).unwrap_or(0));
        let Some(created_at) = machine.created_at else {
            has_undated_machine = true;
            continue;
        };
        // A creation time after the listing comes from a clock that is ahead of Ostler's, and proves nothing.
        let is_plausible =
            draft.listed_at(&machine.offering).is_some_and(|listed_at| created_at <= listed_at);
        if is_plausible && polars_request_at.is_some_and(|requested_at| created_at > requested_at) {
            has_machine_newer_than_request = true;
        }
    }
    if highest_serial <= draft.memory.serial && !has_machine_newer_than_request {
        return false;
    }

    // Skip the serial numbers that are in use, so that no record id is issued twice.
    draft.memory.serial = highest_serial;
    // The Polars scheduler may have asked for another number of workers since the copy was made. Keep its stored
    // request only if that is newer than all of these machines, because then it arrived after the store was restored.
    if has_machine_newer_than_request || has_undated_machine {
        draft.memory.polars.target = None;
        draft.memory.polars.refused = None;
    }
    draft.log_event(Subject::Workload, Severity::Warning, Reason::StoreOutdated);
    true
}

/// Moves the launches in flight that would now exceed a limit back into the queue. An outdated store would otherwise
/// repeat all launches that were in flight when it was copied.
fn requeue_launches_over_limit(draft: &mut Draft<'_>) {
    let mut limits = draft.launch_limits(|record| record.state().cloud_id().is_some());
    let offering_indexes = draft.offering_indexes();
    for serial in draft.serials_where(|record| record.state().name() == StateName::Requested) {
        let Some(&offering) = offering_indexes.get(draft.instances[&serial].offering()) else { continue };
        if limits.reserve_up_to(offering, 1) == 0 {
            draft.apply(serial, Event::LaunchRequeued, Reason::StoreOutdated);
        }
    }
}

/// Matches records to machines by launch token. That covers the records in `Requested`, and those whose machine the
/// provider now lists under another id.
fn claim_launched_machines(draft: &mut Draft<'_>, machines: &[&CloudInstance]) {
    let owners = draft.owners();
    let mut unclaimed: BTreeMap<&InstanceId, Vec<&CloudInstance>> = BTreeMap::new();
    for machine in machines {
        if let Some((launched_for, _)) = &machine.launched_for
            && owners.owner_of_machine(&machine.id, &machine.offering).is_none()
            && machine.phase != CloudPhase::Stopping
        {
            unclaimed.entry(launched_for).or_default().push(machine);
        }
    }

    let listed = machine_keys(machines);
    let nodes_up = draft.snapshot.observed_nodes().iter().filter(|node| node.status.is_up());
    let with_live_node: BTreeSet<&CloudId> = nodes_up.filter_map(|node| node.cloud.as_ref()).collect();
    let claimants = draft.serials_where(|record| match record.state().cloud_id() {
        None => record.state().name() == StateName::Requested,
        // A machine whose node is up has not been renamed, even if it is missing from the listing. The other machine
        // with the same token then comes from another launch attempt.
        Some(cloud) => {
            unclaimed.contains_key(record.id())
                && !listed.contains(&(cloud, record.offering()))
                && !with_live_node.contains(cloud)
        }
    });

    for serial in claimants {
        let record = &draft.instances[&serial];
        let Some(candidates) = unclaimed.get(record.id()) else { continue };
        let Some(machine) = machine_of_latest_attempt(draft, record, candidates) else { continue };
        if record.state().cloud_id().is_none() {
            allocate(draft, serial, machine);
        } else if may_be_renamed(draft, record, machine) {
            draft.apply(serial, Event::Renamed { cloud: machine.id.clone() }, Reason::MachineRenamed);
        }
    }
}

/// Moves a record from `Requested` to `Allocated`, with the machine that its launch has produced.
fn allocate(draft: &mut Draft<'_>, serial: Serial, machine: &CloudInstance) {
    let Some(record) = draft.instances.get_mut(&serial) else { return };
    let is_current_attempt = launch_attempt(machine) == record.attempt();
    if *record.offering() != machine.offering {
        record.correct_offering(machine.offering.clone());
    }

    record_successful_launch(draft, serial);
    let reason = if is_current_attempt { Reason::MachineAppeared } else { Reason::MachineAppearedLate };
    draft.apply(serial, Event::Allocated { cloud: machine.id.clone() }, reason);
}

/// Whether `machine` can safely be taken for the record's machine under a new id. After several launch attempts it may
/// be a second machine with work on it, which must not inherit the record's dead node or termination. So one of these
/// must hold: there was only one attempt, the record has had no node yet, or the record's node runs on `machine`.
fn may_be_renamed(draft: &Draft<'_>, record: &Instance, machine: &CloudInstance) -> bool {
    record.attempt() == 1
        || fleet::stage(record.state().name()).is_starting()
        || draft.node_of(record).is_some_and(|node| node.cloud.as_ref() == Some(&machine.id))
}

/// Clears the refusals and the shortage that the record's new machine disproves.
fn record_successful_launch(draft: &mut Draft<'_>, serial: Serial) {
    let offering = draft.instances[&serial].offering();
    let other_machines = draft
        .instances
        .values()
        .filter(|other| other.offering() == offering && other.state().cloud_id().is_some());
    let machine_count = 1 + other_machines.count();

    // A shortage stores how many machines the offering had when one more was refused. It is over once there are more.
    if let Some(memory) = draft.memory.offerings.get_mut(offering) {
        memory.shortage.take_if(|shortage| machine_count > shortage.machine_count as usize);
    }
    attempts::record_allocation(draft, serial);
}

/// Of the machines with the record's launch token, the one from the latest attempt that the record has made.
fn machine_of_latest_attempt<'m>(
    draft: &Draft<'_>,
    record: &Instance,
    candidates: &[&'m CloudInstance],
) -> Option<&'m CloudInstance> {
    // A provider may answer a launch with another offering of the same pool. A renamed machine keeps its offering.
    let has_expected_offering = |machine: &CloudInstance| match record.state().cloud_id() {
        Some(_) => machine.offering == *record.offering(),
        None => draft.pool_name(&machine.offering) == draft.pool_name(record.offering()),
    };
    candidates
        .iter()
        .copied()
        .filter(|machine| has_expected_offering(machine) && launch_attempt(machine) <= record.attempt())
        .max_by_key(|machine| launch_attempt(machine))
}

/// The attempt number in the machine's launch token, or 0 if it has no token.
fn launch_attempt(machine: &CloudInstance) -> u32 {
    machine.launched_for.as_ref().map_or(0, |(_, attempt)| *attempt)
}

/// The id and offering of each machine. Ids alone are unique only within a provider.
fn machine_keys<'m>(machines: &[&'m CloudInstance]) -> BTreeSet<(&'m CloudId, &'m OfferingId)> {
    machines.iter().map(|machine| (&machine.id, &machine.offering)).collect()
}

/// Moves the records of machines that are no longer listed to `Terminated`. A record stays until a successful listing
/// has begun after its last transition (see `ListingTimes::has_vanished`).
fn close_records_of_vanished_machines(
    draft: &mut Draft<'_>,
    machines: &[&CloudInstance],
    state: &WorkloadState,
) {
    let up_nodes: BTreeSet<&NodeId> =
        state.nodes.iter().filter(|node| node.status.is_up()).map(|node| &node.id).collect();
    let listed = machine_keys(machines);
    for serial in draft.serials_where(|record| record.state().cloud_id().is_some()) {
        let record = &draft.instances[&serial];
        let Some(cloud) = record.state().cloud_id() else { continue };
        if listed.contains(&(cloud, record.offering())) {
            continue;
        }
        let node_is_up = record.state().node().is_some_and(|node| up_nodes.contains(node));
        if !draft.listing_times.has_vanished(record, node_is_up) {
            continue;
        }

        // If Ostler was removing the machine, this is the normal end, and the record keeps its own cause.
        let external_cause = external_end_cause(draft, record);
        let event = Event::MachineGone { cause: external_cause.unwrap_or(RemovalCause::Vanished) };
        let reason = match record.state().removal_cause().or(external_cause) {
            Some(cause) => Reason::Removed { cause },
            None => Reason::MachineVanished,
        };
        draft.apply(serial, event, reason);
    }
}

/// Why a machine has left the listing, if the provider reclaimed it or it was handed back to Karpenter.
fn external_end_cause(draft: &Draft<'_>, record: &Instance) -> Option<RemovalCause> {
    if draft.memory.interruption_notices.contains_key(record.id()) {
        return Some(RemovalCause::Reclaimed);
    }

    let node = draft.node_of(record)?;
    let belongs_to_karpenter = node.offering.is_none() && node.labels.contains_key(NODE_POOL);
    belongs_to_karpenter.then_some(RemovalCause::HandedBack)
}

/// Creates records for the workers that have none, for example because their launch was given up or the store was lost.
/// Machines that may belong to another cluster are marked as unconfirmed, which protects them from termination until a
/// node shows that they belong to this one.
fn adopt_unrecorded_machines(draft: &mut Draft<'_>, machines: &[&CloudInstance]) {
    // Build the indexes once, because a lost store leaves every machine without a record.
    let owners = draft.owners();
    let has_record =
        |machine: &CloudInstance| owners.owner_of_machine(&machine.id, &machine.offering).is_some();
    let recorded_tokens: BTreeSet<_> = machines
        .iter()
        .filter(|machine| has_record(machine))
        .filter_map(|machine| Some((machine.launched_for.as_ref()?, &machine.offering)))
        .collect();
    let terminated = terminated_records(draft);
    let queued: BTreeMap<InstanceId, Serial> = draft
        .instances
        .values()
        .filter(|record| record.state().name() == StateName::Queued)
        .map(|record| (record.id().clone(), record.serial()))
        .collect();
    let providers: BTreeMap<_, _> = draft
        .snapshot
        .listed_machines_with_provider()
        .filter(|(_, machine)| !has_record(machine))
        .map(|(provider, machine)| ((&machine.id, &machine.offering), provider))
        .collect();

    for machine in machines {
        if machine.kind != NodeKind::Worker || machine.phase == CloudPhase::Stopping || has_record(machine) {
            continue;
        }
        // One launch attempt makes one machine. If its token is listed twice, the machine is about to get another id.
        let is_duplicate = machine
            .launched_for
            .as_ref()
            .is_some_and(|token| recorded_tokens.contains(&(token, &machine.offering)));
        if is_duplicate || is_stale_entry(draft, &terminated, machine) {
            continue;
        }

        let (serial, id) = draft.memory.next_id();
        if let Some(provider) = providers.get(&(&machine.id, &machine.offering))
            && members::needs_confirmation(draft.snapshot, &draft.memory, provider, machine)
        {
            draft.memory.identity.unconfirmed.insert(id.clone());
        }
        let launched_for = machine.launched_for.as_ref().map(|(name, _)| name);
        let record = Instance::adopted(
            id,
            serial,
            machine.offering.clone(),
            machine.kind,
            machine.id.clone(),
            draft.snapshot.now,
        );
        draft.create(record.with_name(launched_for), Reason::MachineAdopted);

        // The original record may be queued for a retry, which the late machine has made unnecessary.
        if let Some(&original) = launched_for.and_then(|id| queued.get(id))
            && draft.instances[&original].state().name() == StateName::Queued
        {
            draft.apply(
                original,
                // `PendingIdle` is the cause for a launch that is no longer needed.
                Event::Withdrawn { cause: RemovalCause::UnneededWhileStarting },
                Reason::MachineAppearedLate,
            );
        }
    }
}

/// The newest terminated record of each machine.
fn terminated_records(draft: &Draft<'_>) -> BTreeMap<(CloudId, OfferingId), Serial> {
    let mut terminated = BTreeMap::new();
    for record in draft.instances.values() {
        if let State::Terminated { cloud: Some(cloud), .. } = record.state() {
            terminated.insert((cloud.clone(), record.offering().clone()), record.serial());
        }
    }
    terminated
}

/// Whether the listing shows a machine whose record was terminated after that listing began. The machine must then not
/// be adopted again.
fn is_stale_entry(
    draft: &Draft<'_>,
    terminated: &BTreeMap<(CloudId, OfferingId), Serial>,
    machine: &CloudInstance,
) -> bool {
    let key = (machine.id.clone(), machine.offering.clone());
    let Some(record) = terminated.get(&key).and_then(|serial| draft.instances.get(serial)) else {
        return false;
    };
    draft.listed_at(&machine.offering).is_none_or(|listed_at| listed_at <= record.since())
}
