//! The history of failed launches, from which the backoff of every offering is derived.
//!
//! Failures that probably have one cause, such as a zone without capacity, are grouped into a [`Suspect`]. [`evidence`]
//! works out which other offerings the cause would affect, and [`rounds`] when they are tried again. Refused launches
//! are recorded when the provider responds, and [`machines`] records the machines that fail later. The rules are
//! described for users in `docs/providers/failures.md`.
//!
//! An *offering* is one kind of machine of a pool, and a *record* is Ostler's stored state of one machine. A *trial* is
//! a single launch that tests whether an offering's nodes are still unusable for the pending work.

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
pub(crate) use fault::{LONG_WAIT, TRIAL_BACKOFF};
pub(crate) use suspect::Suspect;

use crate::draft::{Draft, Serial};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::{Failure, InstanceId, Offering, OfferingId, Policy, PoolName, Timestamp};

/// The most suspects that are stored. Those whose last failure is oldest are dropped first.
const SUSPECTS_MAX: usize = 256;

/// A workload's recent launches that did not produce a usable node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FailedAttempts {
    /// The groups of related failures, ordered by their last failure.
    pub(crate) suspects: Vec<Suspect>,
    /// The records whose machines have been counted as failed, so that none is counted twice.
    pub(crate) machines: BTreeMap<InstanceId, LaunchFault>,
    /// For each open retry of a sold-out offering (see [`recheck`]), maps its record to that of the expensive machine
    /// that it would replace.
    pub(crate) rechecks: BTreeMap<InstanceId, InstanceId>,
}

/// A failure that is about to be added to [`FailedAttempts`].
pub(crate) struct FailedLaunch<'a> {
    offering: &'a Offering,
    fault: LaunchFault,
    /// The provider's error, if it refused the launch.
    refusal: Option<Failure>,
    /// The serial number of the first record that was planned together with the launch. Records are numbered in order
    /// of creation, and the success of an older machine says nothing about this failure.
    first_disproving_serial: Serial,
    /// When the launch was queued.
    planned_at: Timestamp,
    /// When the launch was sent to the provider.
    requested_at: Timestamp,
    failed_at: Timestamp,
}

impl<'a> FailedLaunch<'a> {
    /// A failure of the offering in general, which no existing machine can disprove, but only a future launch.
    pub(crate) const fn from_offering(draft: &Draft<'_>, offering: &'a Offering, fault: LaunchFault) -> Self {
        let now = draft.snapshot.now;
        // The serial number that the next record will get, so that all existing machines are older than the failure.
        let first_disproving_serial = draft.memory.serial + 1;
        Self {
            offering,
            fault,
            refusal: None,
            first_disproving_serial,
            planned_at: now,
            requested_at: now,
            failed_at: now,
        }
    }

    /// The failure of one record's launch. `None` if its offering has been removed from the configuration.
    pub(crate) fn from_record(draft: &Draft<'a>, serial: Serial, fault: LaunchFault) -> Option<Self> {
        let record = &draft.instances[&serial];
        let offering = draft.offering(record.offering())?;
        let planned_at = machines::planned_at(record);

        // The records of one plan have consecutive serial numbers and the same creation time.
        let earlier = draft.instances.range(..serial).rev();
        let same_batch = earlier.take_while(|(_, other)| machines::planned_at(other) == planned_at);
        Some(Self {
            first_disproving_serial: same_batch.last().map_or(serial, |(&first, _)| first),
            planned_at,
            requested_at: machines::first_entered_at(record, StateName::Requested).unwrap_or(planned_at),
            ..Self::from_offering(draft, offering, fault)
        })
    }

    /// Adds the failure to the planner's memory.
    pub(crate) fn record(self, draft: &mut Draft<'_>) {
        // Large pools are narrowed to the offerings that are worth considering. An entry in the memory keeps this one
        // among them, and gives it a row of its own in the report.
        draft.memory.offerings.entry(self.offering.id.clone()).or_default();
        draft.memory.attempts.add_failure(&self, &draft.snapshot.policy);
    }
}

/// Records that the provider has refused to launch the record's machine.
pub(crate) fn record_refusal(draft: &mut Draft<'_>, serial: Serial, failure: &Failure) {
    if let Some(launch) = FailedLaunch::from_record(draft, serial, LaunchFault::Refused) {
        FailedLaunch { refusal: Some(failure.clone()), ..launch }.record(draft);
    }
}

/// Records that the provider has created the machine for a record in `Requested`, which disproves earlier refusals.
/// If the machine is a far more expensive substitute for a sold-out offering, also marks it for a [`recheck`].
pub(crate) fn record_allocation(draft: &mut Draft<'_>, serial: Serial) {
    let record = &draft.instances[&serial];
    let Some(offering) = draft.offering(record.offering()) else { return };
    if let Some(cheapest_offering) = recheck::cheaper_offering(draft, record) {
        draft.expensive_fallback = Some(recheck::ExpensiveFallback { serial, cheapest_offering });
    }

    // A fallback (the launch of another offering for the same work) is requested in the same plan that learns of the
    // refusal. So at equal times, the request for another offering is the later event.
    let requested_at = record.since();
    let precedes_success = |failure: &Attempt| {
        failure.at < requested_at || (failure.at == requested_at && !failure.applies_to(offering))
    };
    draft.memory.attempts.add_success(offering, LaunchFault::Refused, draft.snapshot.now, precedes_success);
}

/// Records a trial launch as failed, which doubles the wait for the pool's next trial. If the trial's node takes work,
/// that success clears the failure again.
pub(crate) fn record_trial(draft: &mut Draft<'_>, launch: FailedLaunch<'_>) {
    let earlier_trials = draft
        .memory
        .attempts
        .trial_suspect(&launch.offering.pool.name)
        .map_or(0, |suspect| suspect.backoff_level);
    launch.record(draft);
    // The suspect that has just been updated is the last one.
    if let Some(suspect) = draft.memory.attempts.suspects.last_mut() {
        suspect.backoff_level = earlier_trials.saturating_add(1);
    }
}

impl FailedAttempts {
    pub(crate) fn with_fault(&self, fault: LaunchFault) -> impl Iterator<Item = &Suspect> {
        self.suspects.iter().filter(move |suspect| suspect.fault == fault)
    }

    /// The provider's error for a refused launch of the offering. `None` if the offering has worked since.
    pub(crate) fn last_refusal(&self, id: &OfferingId) -> Option<&Failure> {
        self.suspects
            .iter()
            .filter(|suspect| suspect.failed.iter().any(|attempt| attempt.offering == *id))
            .find_map(|suspect| suspect.refusal.as_ref())
    }

    /// Whether the machine has taken so long to start that no work waits for it any more.
    pub(crate) fn is_overdue(&self, id: &InstanceId) -> bool {
        self.machines.get(id) == Some(&LaunchFault::Late)
    }

    /// Whether later failures have made the node of the record `serial` useless for predicting the offering's next
    /// node.
    ///
    /// That takes several unusable nodes that were all launched after that record. They affect the suspected offerings,
    /// and also the rest of their pool until one of its offerings has produced a usable node.
    pub(crate) fn supersedes(&self, offering: &Offering, serial: Serial) -> bool {
        self.with_fault(LaunchFault::Unusable).any(|suspect| {
            let covers_whole_pool = suspect.working.is_empty() && suspect.pool == offering.pool.name;
            let has_several_later_failures = suspect.total_failures > 1
                && suspect.failed.iter().all(|attempt| serial < attempt.first_disproving_serial);
            has_several_later_failures && (suspect.applies_to(offering) || covers_whole_pool)
        })
    }

    /// The suspect whose backoff determines when the pool gets its next trial launch.
    pub(crate) fn trial_suspect(&self, pool: &PoolName) -> Option<&Suspect> {
        self.with_fault(LaunchFault::Unusable)
            .filter(|suspect| suspect.pool == *pool)
            .max_by_key(|suspect| suspect.backoff_level)
    }

    /// Adds the failure to a related suspect, or to a new one, and moves that suspect to the end of the list.
    fn add_failure(&mut self, launch: &FailedLaunch<'_>, policy: &Policy) {
        // The offering no longer counts as one that works.
        for suspect in self.suspects.iter_mut().filter(|suspect| suspect.fault == launch.fault) {
            suspect.working.retain(|attempt| attempt.offering != launch.offering.id);
        }

        // Prefer a suspect in which the offering has already failed to one that could merely have the same cause.
        let related = self
            .suspects
            .iter()
            .rposition(|suspect| suspect.fault == launch.fault && suspect.has_failed(launch.offering))
            .or_else(|| self.suspects.iter().rposition(|suspect| suspect.could_explain(launch, policy)));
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

    /// Records that the offering has produced a machine without this fault, which may clear, narrow or split suspects.
    /// `precedes_success` selects the failures that it disproves: those from before its launch.
    fn add_success(
        &mut self,
        offering: &Offering,
        fault: LaunchFault,
        now: Timestamp,
        precedes_success: impl Fn(&Attempt) -> bool,
    ) {
        for suspect in core::mem::take(&mut self.suspects) {
            if suspect.fault == fault {
                self.suspects.extend(suspect.after_success(offering, now, &precedes_success));
            } else {
                self.suspects.push(suspect);
            }
        }
    }

    /// All stored timestamps, so that they can be corrected after a clock jump.
    pub(crate) fn wall_clock_timestamps(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        self.suspects.iter_mut().flat_map(|Suspect { backoff_started_at, failed, working, .. }| {
            failed.iter_mut().chain(working).map(|attempt| &mut attempt.at).chain([backoff_started_at])
        })
    }
}
