//! Sends queued launches to their providers, oldest first.
//!
//! The scaling policy decides what to launch, and only queues it. This step decides when: a launch stays in the queue
//! while its offering is in backoff, or while it would exceed a limit on machines, concurrency or upscaling speed.
//! Launches in flight count toward these limits, so planning again launches no more.
//!
//! An *offering* is one kind of machine of a pool, and a *record* is Ostler's stored state of one machine. Related
//! failed launches form a *suspect*. After its backoff, a single launch (the *probe*) tests whether the suspected
//! offerings work again, and their other launches wait for its result.

use super::scale::execute;
use crate::attempts::machines::is_probe;
use crate::draft::{Draft, Serial};
use crate::fleet::is_launched;
use crate::reason::{HoldReason, Reason};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{LaunchCause, Offering, OfferingId, OfferingIx, Policy, Timestamp};
use ostler_scaling::decision::{Launch, Unfit};
use ostler_scaling::limits::LaunchLimits;

/// Moves each queued record to `Requested`, or reports what it is waiting for. Does nothing while scaling is on hold or
/// paused.
pub(crate) fn request_launches(draft: &mut Draft<'_>) {
    let queued = draft.serials_where(|record| record.state().name() == StateName::Queued);
    if queued.is_empty() || draft.report.hold.is_some() || draft.memory.overrides.paused {
        return;
    }

    let mut usage = LaunchUsage::new(draft);
    for serial in queued {
        let Some(&offering) = usage.offering_indexes.get(draft.instances[&serial].offering()) else {
            continue;
        };
        if let Some(why) = launch_blocker(draft, &usage, serial, offering) {
            draft.explain(serial, Reason::LaunchHeld { why });
            continue;
        }

        request_launch(draft, serial, offering);
        usage.count_machine(Some(offering), StateName::Requested);
        usage.limits.reserve(offering, 1);
        usage.count_probe(draft, &draft.instances[&serial]);
    }
    reset_pending_unneeded_timers(draft);
}

/// Creates and requests one launch even if its offering is in backoff. `None` if scaling is on hold or paused, if the
/// provider cannot be listed, if another autoscaler runs the pool, or if a limit forbids the launch.
pub(crate) fn launch_at_once(draft: &mut Draft<'_>, id: &OfferingId) -> Option<Serial> {
    let usage = LaunchUsage::new(draft);
    let offering = *usage.offering_indexes.get(id)?;
    let is_held = draft.report.hold.is_some() || draft.memory.overrides.paused || !draft.has_listing(id);
    if is_held
        || draft.is_suspended(id)
        || usage.in_flight >= draft.snapshot.policy.max_concurrent_launches
        || draft.launch_limits(|_| true).remaining(offering) == 0
    {
        return None;
    }

    let serial =
        execute::queue_launch(draft, &Launch { offering, count: 1, cause: LaunchCause::Demand }).pop()?;
    request_launch(draft, serial, offering);
    Some(serial)
}

/// Moves a queued record to `Requested`, and stores the hash of the configuration that it is launched with.
fn request_launch(draft: &mut Draft<'_>, serial: Serial, offering: OfferingIx) {
    let launch_hash = draft.snapshot.offerings[offering].launch_hash.clone();
    draft.apply(serial, Event::LaunchRequested { launch_hash }, Reason::LaunchTurn);
}

/// Resets `pending_unneeded_since`, the time since which no demand has needed an offering's starting machines, for each
/// offering that has no queued launch left. This applies only to Ray without `pending_idle_timeout`, where that timer
/// is used only to withdraw queued launches.
fn reset_pending_unneeded_timers(draft: &mut Draft<'_>) {
    if draft.snapshot.policy.ray().is_none_or(|ray| ray.pending_idle_timeout.is_some()) {
        return;
    }

    let queued = draft.instances.values().filter(|record| record.state().name() == StateName::Queued);
    let with_queued_launches: BTreeSet<&OfferingId> = queued.map(Instance::offering).collect();
    for (offering, memory) in &mut draft.memory.offerings {
        if !with_queued_launches.contains(offering) {
            memory.pending_unneeded_since = None;
        }
    }
}

/// How much of each limit is used by the machines that exist or have been requested.
struct LaunchUsage<'a> {
    /// What the maximums and the `limits` setting still allow.
    limits: LaunchLimits,
    offering_indexes: BTreeMap<&'a OfferingId, OfferingIx>,
    by_offering: Vec<OfferingUsage>,
    /// The launches of all offerings that have been requested, and have no machine yet.
    in_flight: u32,
    /// The indexes of the suspects (groups of failed launches) that have a probe launch in progress.
    probed_suspects: BTreeSet<usize>,
}

/// The part of [`LaunchUsage`] that concerns one offering.
#[derive(Default, Clone, Copy)]
struct OfferingUsage {
    in_flight: u64,
    running: u64,
    backing_off_until: Option<Timestamp>,
}

impl<'a> LaunchUsage<'a> {
    fn new(draft: &Draft<'a>) -> Self {
        let initial_usage = |offering: &Offering| OfferingUsage {
            backing_off_until: draft.active_backoff(&offering.id).map(|backoff| backoff.until),
            ..OfferingUsage::default()
        };
        let mut usage = Self {
            limits: draft.launch_limits(is_launched),
            offering_indexes: draft.offering_indexes(),
            by_offering: draft.snapshot.offerings.iter().map(initial_usage).collect(),
            in_flight: 0,
            probed_suspects: BTreeSet::new(),
        };
        for record in draft.instances.values().filter(|record| is_launched(record)) {
            usage
                .count_machine(usage.offering_indexes.get(record.offering()).copied(), record.state().name());
            usage.count_probe(draft, record);
        }
        usage
    }

    /// Marks the suspects (groups of failed launches) whose recovery the record's launch tests.
    fn count_probe(&mut self, draft: &Draft<'_>, record: &Instance) {
        for (index, suspect) in draft.memory.attempts.suspects.iter().enumerate() {
            if is_probe(draft, suspect, record) {
                self.probed_suspects.insert(index);
            }
        }
    }

    /// Counts one machine. `offering` is `None` if it has been removed from the configuration.
    fn count_machine(&mut self, offering: Option<OfferingIx>, state: StateName) {
        if state == StateName::Requested {
            self.in_flight += 1;
        }
        let Some(offering) = offering else { return };
        match state {
            StateName::Requested => self.by_offering[offering].in_flight += 1,
            StateName::Running => self.by_offering[offering].running += 1,
            _ => {}
        }
    }
}

/// Why a queued launch must wait. `None` if it can be sent now.
fn launch_blocker(
    draft: &Draft<'_>,
    usage: &LaunchUsage<'_>,
    serial: Serial,
    index: OfferingIx,
) -> Option<HoldReason> {
    let policy = &draft.snapshot.policy;
    let offering = &draft.snapshot.offerings[index];
    let offering_usage = usage.by_offering[index];

    if !draft.has_listing(&offering.id) {
        return Some(HoldReason::ProviderUnseen);
    }
    if let Some(until) = offering_usage.backing_off_until {
        return Some(HoldReason::BackingOff { until });
    }

    // Machines count toward the limits until they are gone, so a launch may have to wait for a termination.
    match usage.limits.blocking_limit(index) {
        // `AtLimit` is a shared limit, such as on CPUs or cost. Any other result is a maximum number of machines.
        Some(Unfit::AtLimit { limit }) => return Some(HoldReason::AtLimit { limit }),
        Some(_) => return Some(HoldReason::RoomTaken),
        None => {}
    }
    if usage.in_flight >= policy.max_concurrent_launches {
        return Some(HoldReason::ConcurrentLaunches { limit: policy.max_concurrent_launches });
    }

    // After failures, a single launch probes the suspected offerings, and the others wait for its result. So do the
    // launches in `blocked_by_probe`, whose pods can only run together with pods that need a suspected offering.
    let suspects = &draft.memory.attempts.suspects;
    let awaits_probe = !policy.is_ray_exact()
        && usage.probed_suspects.iter().any(|&probed| suspects[probed].applies_to(offering));
    if awaits_probe || draft.blocked_by_probe.contains(&serial) {
        return Some(HoldReason::Probing);
    }

    // Capacity that was requested as a whole is launched at once: a pool's minimum, `request_resources`, a Polars
    // request or a placement group. The upscaling speed limits only the rest.
    let is_exempt_from_speed = match draft.instances[&serial].launch_cause() {
        Some(LaunchCause::Min | LaunchCause::ExplicitRequest | LaunchCause::PolarsTarget) => true,
        Some(LaunchCause::Gang) => !policy.is_ray_exact(),
        _ => false,
    };
    if is_exempt_from_speed {
        return None;
    }
    let allowed = launches_allowed_by_speed(policy, offering_usage.running);
    (offering_usage.in_flight >= allowed).then_some(HoldReason::UpscalingSpeed { allowed })
}

/// How many launches of one offering may be in flight, by Ray's formula `max(1, ceil(speed × max(running, 1)))`.
fn launches_allowed_by_speed(policy: &Policy, running: u64) -> u64 {
    let speed_percent = match policy.upscaling_speed_percent {
        // `ray-exact` uses Ray's default of 1.0 if no speed is set.
        Policy::NO_SPEED_LIMIT if policy.is_ray_exact() => 100,
        percent => percent,
    };
    (u64::from(speed_percent) * running.max(1)).div_ceil(100).max(1)
}
