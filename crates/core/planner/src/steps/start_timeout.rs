//! How long a machine may take to join its cluster.
//!
//! If the timeout were fixed, a pool whose nodes need longer would replace its machines forever. So it doubles each time
//! that it has run out. For example, nodes take 18 minutes and the timeout is 15. The first machine is terminated after
//! 15 minutes. The second gets 30, even if it is of another offering, because its failure joins the same suspect.

use super::stragglers::{is_overdue, recent_boots};
use crate::attempts::machines::planned_at;
use crate::attempts::{LaunchFault, Suspect};
use crate::draft::{Draft, Serial};
use ostler_lifecycle::Instance;
use ostler_model::{EndCause, Millis, OfferingId};

/// The timeout grows to at most eight times its setting, such as from 15 minutes to 2 hours.
const DOUBLINGS_MAX: u32 = 3;

/// Whether a machine that has been starting for `age` has used up its time.
pub(super) fn has_run_out(draft: &Draft<'_>, serial: Serial, age: Millis) -> bool {
    exceeds(draft, serial, age, doublings)
}

/// Whether the machine's work should stop waiting for it. Once several offerings have failed, they are more likely
/// broken than slow. The work then tries others at the usual pace, while this machine may use the longer timeout.
pub(super) fn is_late(draft: &Draft<'_>, serial: Serial, age: Millis) -> bool {
    exceeds(draft, serial, age, |draft, record| {
        if suspects(draft, record).any(Suspect::is_wide) {
            doublings_of_recent_nodes(draft, record)
        } else {
            doublings(draft, record)
        }
    })
}

fn exceeds(
    draft: &Draft<'_>,
    serial: Serial,
    age: Millis,
    doublings: fn(&Draft<'_>, &Instance) -> u32,
) -> bool {
    let record = &draft.instances[&serial];
    let Millis(timeout) = draft.snapshot.policy.start_timeout(record.offering());
    // The first comparison spares most machines the search through all records.
    age.0 > timeout && age.0 > timeout.saturating_mul(1 << doublings(draft, record).min(DOUBLINGS_MAX))
}

/// Gives later machines twice the time that this one had.
pub(super) fn note_timeout(draft: &mut Draft<'_>, serial: Serial) {
    let record = &draft.instances[&serial];
    let granted = doublings(draft, record);
    let memory = draft.memory.offerings.entry(record.offering().clone()).or_default();
    memory.late = memory.late.max(granted + 1);
    memory.timed_out_at = Some(draft.snapshot.now);
}

/// If the node has needed extra time, later machines of its offering get that too. Otherwise the timeout is reset.
pub(super) fn note_join(draft: &mut Draft<'_>, serial: Serial) {
    let record = &draft.instances[&serial];
    let took = draft.snapshot.now.since(record.since());
    let was_slow = took > draft.snapshot.policy.start_timeout(record.offering());
    let late = if was_slow { doublings(draft, record) } else { 0 };

    if late > 0 || draft.memory.offerings.contains_key(record.offering()) {
        let memory = draft.memory.offerings.entry(record.offering().clone()).or_default();
        memory.late = late;
        memory.timed_out_at = None;
    }
}

/// How often the timeout of this machine is doubled.
fn doublings(draft: &Draft<'_>, record: &Instance) -> u32 {
    let mut doublings = doublings_of_recent_nodes(draft, record);

    // One launch at a time finds out whether the nodes are only slow. If they never come, further ones would only cost money.
    if !follows_an_overdue_launch(draft, record) {
        for offering in suspected_with(draft, record).chain([record.offering()]) {
            doublings = doublings.max(earlier_timeouts(draft, record, offering));
        }
    }
    doublings.min(DOUBLINGS_MAX)
}

/// The extra time that the newest nodes of the pool have needed.
fn doublings_of_recent_nodes(draft: &Draft<'_>, record: &Instance) -> u32 {
    let Some(offering) = draft.offering(record.offering()) else { return 0 };
    recent_boots(draft, offering)
        .filter_map(|(node, _)| draft.memory.offerings.get(node.offering()))
        .filter(|memory| memory.timed_out_at.is_none())
        .map(|memory| memory.late)
        .max()
        .unwrap_or(0)
}

/// The suspects of late machines that cover the record's offering.
fn suspects<'d>(draft: &'d Draft<'_>, record: &Instance) -> impl Iterator<Item = &'d Suspect> {
    let offering = draft.offering(record.offering());
    let late = draft.memory.attempts.with_fault(LaunchFault::Late);
    late.filter(move |suspect| offering.is_some_and(|offering| suspect.implicates(offering)))
}

/// The offerings that were late in the same suspect as that of the record. There are none once another offering has
/// worked instead, because no work waits for the slow ones any longer.
fn suspected_with<'d>(draft: &'d Draft<'_>, record: &Instance) -> impl Iterator<Item = &'d OfferingId> {
    suspects(draft, record)
        .filter(|suspect| !suspect.has_alternative())
        .flat_map(|suspect| suspect.failed.iter().map(|attempt| &attempt.offering))
}

/// Whether this machine is overdue, and so is one of the same suspect that was planned before it.
fn follows_an_overdue_launch(draft: &Draft<'_>, record: &Instance) -> bool {
    let is_same_suspect = |other: &Instance| {
        other.offering() == record.offering()
            || suspected_with(draft, record).any(|offering| offering == other.offering())
    };
    is_overdue(draft, record)
        && draft.instances.values().any(|other| {
            planned_at(other) < planned_at(record) && is_overdue(draft, other) && is_same_suspect(other)
        })
}

/// How often in a row the offering has timed out. A machine that was planned together with this record does not count,
/// or the first timeout of a batch would extend the time of all the others.
fn earlier_timeouts(draft: &Draft<'_>, record: &Instance, offering: &OfferingId) -> u32 {
    let late = draft.memory.offerings.get(offering).map_or(0, |memory| memory.late);
    let is_timed_out_sibling = |other: &Instance| {
        planned_at(other) == planned_at(record)
            && other.offering() == offering
            && other.state().end_cause() == Some(EndCause::NeverJoined)
    };
    if late > 0 && draft.instances.values().any(is_timed_out_sibling) { late - 1 } else { late }
}
