//! Decides how long a machine may take to join its cluster.
//!
//! With a fixed timeout, a pool whose nodes need longer would replace its machines forever. So the timeout doubles each
//! time that it expires. For example, nodes take 18 minutes and the timeout is 15. The first machine is terminated
//! after 15 minutes. The second gets 30, even if it is of another offering, because related failures are grouped into
//! one [`Suspect`]. The number of doublings is stored as `timeout_doublings` in each offering's memory.
//!
//! An offering is one kind of machine of a pool, and a record is Ostler's stored state of one machine. A machine is
//! *overdue* once it has been counted as a late launch, so that its work gets another machine while it keeps booting.

use super::stragglers::{is_overdue, recent_boots};
use crate::attempts::machines::planned_at;
use crate::attempts::{LaunchFault, Suspect};
use crate::draft::{Draft, Serial};
use ostler_lifecycle::Instance;
use ostler_model::{Millis, OfferingId, RemovalCause};

/// The timeout grows to at most eight times its setting, such as from 15 minutes to 2 hours.
const DOUBLINGS_MAX: u32 = 3;

/// Whether a machine that has been starting for `age` has exceeded its timeout, including all doublings.
pub(super) fn has_timed_out(draft: &Draft<'_>, serial: Serial, age: Millis) -> bool {
    let record = &draft.instances[&serial];
    let timeout = draft.snapshot.policy.start_timeout(record.offering());
    // The first comparison spares most machines the search through all records.
    age > timeout && age > doubled(timeout, doublings(draft, record))
}

/// Whether the work that waits for the machine should get another one. This can be true before the machine times out.
pub(super) fn is_late(draft: &Draft<'_>, serial: Serial, age: Millis) -> bool {
    let record = &draft.instances[&serial];
    let timeout = draft.snapshot.policy.start_timeout(record.offering());
    if age <= timeout {
        return false;
    }

    // Once several offerings have been late (the suspect is *widened*), they are more likely broken than slow. Their
    // timeouts then do not delay the launch of another machine, although this one may still use the longer timeout.
    let doublings = if late_suspects(draft, record).any(Suspect::is_widened) {
        doublings_of_recent_nodes(draft, record)
    } else {
        doublings(draft, record)
    };
    age > doubled(timeout, doublings)
}

/// The timeout after `doublings` doublings, of which at most [`DOUBLINGS_MAX`] count.
fn doubled(timeout: Millis, doublings: u32) -> Millis {
    Millis(timeout.0.saturating_mul(1 << doublings.min(DOUBLINGS_MAX)))
}

/// Records that the machine has timed out, so that later machines of its offering get twice the time that it had.
pub(super) fn record_timeout(draft: &mut Draft<'_>, serial: Serial) {
    let record = &draft.instances[&serial];
    let granted = doublings(draft, record);
    let memory = draft.memory.offerings.entry(record.offering().clone()).or_default();
    memory.timeout_doublings = memory.timeout_doublings.max(granted + 1);
    memory.timed_out_at = Some(draft.snapshot.now);
}

/// Records that the machine's node has joined. If it needed extra time, later machines of its offering get that too.
/// Otherwise, the offering's timeout is reset.
pub(super) fn record_join(draft: &mut Draft<'_>, serial: Serial) {
    let record = &draft.instances[&serial];
    let boot_time = draft.snapshot.now.since(record.since());
    let was_slow = boot_time > draft.snapshot.policy.start_timeout(record.offering());
    let needed_doublings = if was_slow { doublings(draft, record) } else { 0 };

    // Do not create an entry that would hold only defaults.
    if needed_doublings > 0 || draft.memory.offerings.contains_key(record.offering()) {
        let memory = draft.memory.offerings.entry(record.offering().clone()).or_default();
        memory.timeout_doublings = needed_doublings;
        memory.timed_out_at = None;
    }
}

/// How many times the timeout is doubled for this machine: as often as recent nodes of the pool needed, or as often as
/// its own offering or a related one has timed out, whichever is more.
fn doublings(draft: &Draft<'_>, record: &Instance) -> u32 {
    let mut doublings = doublings_of_recent_nodes(draft, record);

    // One launch at a time is enough to find out whether the nodes are only slow. If they never join, giving further
    // machines more time would only cost money. So of several overdue machines, only the oldest gets extra time.
    if !follows_an_overdue_launch(draft, record) {
        for offering in related_offerings(draft, record).chain([record.offering()]) {
            doublings = doublings.max(earlier_timeouts(draft, record, offering));
        }
    }
    doublings.min(DOUBLINGS_MAX)
}

/// The doublings that the newest comparable nodes of the pool needed in order to join.
fn doublings_of_recent_nodes(draft: &Draft<'_>, record: &Instance) -> u32 {
    let Some(offering) = draft.offering(record.offering()) else { return 0 };
    recent_boots(draft, offering)
        .filter_map(|(joined, _)| draft.memory.offerings.get(joined.offering()))
        // After a timeout, the doublings are only a guess that no node has confirmed.
        .filter(|memory| memory.timed_out_at.is_none())
        .map(|memory| memory.timeout_doublings)
        .max()
        .unwrap_or(0)
}

/// The groups of late launches that apply to the record's offering.
fn late_suspects<'d>(draft: &'d Draft<'_>, record: &Instance) -> impl Iterator<Item = &'d Suspect> {
    let offering = draft.offering(record.offering());
    let late = draft.memory.attempts.with_fault(LaunchFault::Late);
    late.filter(move |suspect| offering.is_some_and(|offering| suspect.applies_to(offering)))
}

/// The offerings whose late launches are grouped with the record's offering. A group is ignored once another offering
/// of the pool has worked, because no work waits for the slow ones any longer.
fn related_offerings<'d>(draft: &'d Draft<'_>, record: &Instance) -> impl Iterator<Item = &'d OfferingId> {
    late_suspects(draft, record)
        .filter(|suspect| !suspect.has_alternative())
        .flat_map(|suspect| suspect.failed.iter().map(|attempt| &attempt.offering))
}

/// Whether this machine is overdue, and so is an earlier one of the same offering or of a related one.
fn follows_an_overdue_launch(draft: &Draft<'_>, record: &Instance) -> bool {
    let has_related_offering = |other: &Instance| {
        other.offering() == record.offering()
            || related_offerings(draft, record).any(|offering| offering == other.offering())
    };
    is_overdue(draft, record)
        && draft.instances.values().any(|other| {
            planned_at(other) < planned_at(record) && is_overdue(draft, other) && has_related_offering(other)
        })
}

/// How many times in a row the offering has timed out. The result is one less if a machine that was launched by the
/// same plan as `record` has timed out, or the first timeout of a batch would extend the timeouts of all the others.
fn earlier_timeouts(draft: &Draft<'_>, record: &Instance, offering: &OfferingId) -> u32 {
    let timeouts = draft.memory.offerings.get(offering).map_or(0, |memory| memory.timeout_doublings);
    let is_timed_out_sibling = |other: &Instance| {
        planned_at(other) == planned_at(record)
            && other.offering() == offering
            && other.state().removal_cause() == Some(RemovalCause::NeverJoined)
    };
    if timeouts > 0 && draft.instances.values().any(is_timed_out_sibling) { timeouts - 1 } else { timeouts }
}
