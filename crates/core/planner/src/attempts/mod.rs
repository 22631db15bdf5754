//! The one record of failed launches, for all causes and workloads (`docs/providers/failures.md`).
//!
//! Failures that belong together form a [`Suspect`]. [`evidence`] says which other offerings it covers, and [`rounds`]
//! when they are tried again. Refusals come from the step `outcomes`, and [`machines`] judges what was launched.

pub(crate) mod attributes;
mod evidence;
mod fault;
pub(crate) mod machines;
pub(crate) mod recheck;
pub(crate) mod report;
mod rounds;
mod suspect;

pub(crate) use evidence::Attempt;
pub use fault::LaunchFault;
pub(crate) use fault::{LONG_WAIT, TRIALS};
pub(crate) use suspect::Suspect;

use crate::draft::{Draft, Serial};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::{Failure, InstanceId, Offering, OfferingId, Policy, PoolName, Timestamp};

/// This bounds what the store holds. The suspects that have been quiet for longest are forgotten first.
const SUSPECTS_MAX: usize = 256;

/// The launches of a workload that did not help their work.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FailedAttempts {
    /// In the order of their last failures.
    pub(crate) suspects: Vec<Suspect>,
    /// The records whose machines have been counted, so that each counts once.
    pub(crate) machines: BTreeMap<InstanceId, LaunchFault>,
    /// For each open [`recheck`], the record of the expensive machine that it would replace.
    pub(crate) rechecks: BTreeMap<InstanceId, InstanceId>,
}

/// A failure that is about to be recorded.
pub(crate) struct FailedLaunch<'a> {
    offering: &'a Offering,
    fault: LaunchFault,
    /// What the provider said.
    refusal: Option<Failure>,
    /// The first of the records that were planned together with it.
    batch: Serial,
    planned_at: Timestamp,
    requested_at: Timestamp,
    failed_at: Timestamp,
}

impl<'a> FailedLaunch<'a> {
    /// A failure that only a future launch can disprove.
    pub(crate) const fn of_offering(draft: &Draft<'_>, offering: &'a Offering, fault: LaunchFault) -> Self {
        let now = draft.snapshot.now;
        let batch = draft.memory.serial + 1;
        Self { offering, fault, refusal: None, batch, planned_at: now, requested_at: now, failed_at: now }
    }

    /// `None` if the offering has left the configuration.
    pub(crate) fn of_record(draft: &Draft<'a>, serial: Serial, fault: LaunchFault) -> Option<Self> {
        let record = &draft.instances[&serial];
        let offering = draft.offering(record.offering())?;
        let planned_at = machines::planned_at(record);

        let earlier = draft.instances.range(..serial).rev();
        let siblings = earlier.take_while(|(_, other)| machines::planned_at(other) == planned_at);
        Some(Self {
            batch: siblings.last().map_or(serial, |(&first, _)| first),
            planned_at,
            requested_at: machines::entered(record, StateName::Requested).unwrap_or(planned_at),
            ..Self::of_offering(draft, offering, fault)
        })
    }

    pub(crate) fn record(self, draft: &mut Draft<'_>) {
        // An offering with such an entry stays on the shortlist, and has a row of its own in the report.
        draft.memory.offerings.entry(self.offering.id.clone()).or_default();
        draft.memory.attempts.add_failure(&self, &draft.snapshot.policy);
    }
}

/// The provider has refused to launch the machine of this record.
pub(crate) fn note_refusal(draft: &mut Draft<'_>, serial: Serial, failure: &Failure) {
    if let Some(launch) = FailedLaunch::of_record(draft, serial, LaunchFault::Refused) {
        FailedLaunch { refusal: Some(failure.clone()), ..launch }.record(draft);
    }
}

/// The provider has created the machine that this record has requested.
pub(crate) fn note_machine(draft: &mut Draft<'_>, serial: Serial) {
    let record = &draft.instances[&serial];
    let Some(offering) = draft.offering(record.offering()) else { return };
    if let Some(cheapest) = recheck::cheaper_offering(draft, record) {
        draft.expensive_fallback = Some((serial, cheapest));
    }

    // A fallback is requested in the very plan that learns of the refusal.
    let is_later = |failure: &Attempt| {
        failure.at < record.since() || failure.at == record.since() && !failure.is_of(offering)
    };
    draft.memory.attempts.add_success(offering, LaunchFault::Refused, draft.snapshot.now, is_later);
}

impl FailedAttempts {
    pub(crate) fn with_fault(&self, fault: LaunchFault) -> impl Iterator<Item = &Suspect> {
        self.suspects.iter().filter(move |suspect| suspect.fault == fault)
    }

    /// What the provider said when it was last asked for this offering, if it has given no machine since.
    pub(crate) fn last_refusal(&self, id: &OfferingId) -> Option<&Failure> {
        let mut own =
            self.suspects.iter().filter(|one| one.failed.iter().any(|attempt| attempt.offering == *id));
        own.find_map(|suspect| suspect.refusal.as_ref())
    }

    /// Whether the machine has taken so long to start that no work waits for it any more.
    pub(crate) fn is_overdue(&self, id: &InstanceId) -> bool {
        self.machines.get(id) == Some(&LaunchFault::Late)
    }

    /// Whether later nodes have shown that the node of this record says nothing about the offering's next one.
    /// Until a new node works, that holds for the whole pool.
    pub(crate) fn supersedes(&self, offering: &Offering, serial: Serial) -> bool {
        self.with_fault(LaunchFault::Unusable).any(|suspect| {
            suspect.failures > 1
                && suspect.failed.iter().all(|attempt| serial < attempt.batch)
                && (suspect.implicates(offering)
                    || suspect.working.is_empty() && suspect.pool == offering.pool.name)
        })
    }

    /// The suspect that sets the pace of a pool's trials.
    pub(crate) fn on_trial(&self, pool: &PoolName) -> Option<&Suspect> {
        let of_pool = self.with_fault(LaunchFault::Unusable).filter(|suspect| suspect.pool == *pool);
        of_pool.max_by_key(|suspect| suspect.in_a_row)
    }

    fn add_failure(&mut self, launch: &FailedLaunch<'_>, policy: &Policy) {
        for suspect in self.suspects.iter_mut().filter(|suspect| suspect.fault == launch.fault) {
            suspect.working.retain(|attempt| attempt.offering != launch.offering.id);
        }

        let has_failed = |one: &Suspect| one.fault == launch.fault && one.has_failed(launch.offering);
        let own = self.suspects.iter().rposition(has_failed);
        let related = own.or_else(|| self.suspects.iter().rposition(|one| one.could_explain(launch, policy)));
        let mut suspect = match related {
            Some(position) => self.suspects.remove(position),
            None => Suspect::new(launch.offering.pool.name.clone(), launch.fault, launch.failed_at),
        };
        suspect.add_failure(launch, policy);

        if self.suspects.len() >= SUSPECTS_MAX {
            self.suspects.remove(0);
        }
        self.suspects.push(suspect);
    }

    /// The offering has given a machine without this fault. That only counts against failures for which `is_later` holds.
    fn add_success(
        &mut self,
        offering: &Offering,
        fault: LaunchFault,
        now: Timestamp,
        is_later: impl Fn(&Attempt) -> bool,
    ) {
        for suspect in core::mem::take(&mut self.suspects) {
            if suspect.fault == fault {
                self.suspects.extend(suspect.after_success(offering, now, &is_later));
            } else {
                self.suspects.push(suspect);
            }
        }
    }

    pub(crate) fn times_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        self.suspects.iter_mut().flat_map(|Suspect { at, failed, working, .. }| {
            failed.iter_mut().chain(working).map(|attempt| &mut attempt.at).chain([at])
        })
    }
}

/// Makes the pool's next trial wait longer, unless this one turns out to help.
pub(crate) fn note_trial(draft: &mut Draft<'_>, launch: FailedLaunch<'_>) {
    let before = draft.memory.attempts.on_trial(&launch.offering.pool.name).map_or(0, |one| one.in_a_row);
    launch.record(draft);
    if let Some(suspect) = draft.memory.attempts.suspects.last_mut() {
        suspect.in_a_row = before.saturating_add(1);
    }
}
