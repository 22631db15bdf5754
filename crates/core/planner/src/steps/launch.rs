//! Requests queued launches from their providers, oldest first and within all limits.

use super::scale::carry_out;
use crate::attempts::machines::is_probe;
use crate::draft::{Draft, Serial};
use crate::fleet::exists;
use crate::reason::{HoldReason, Reason};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{LaunchCause, Offering, OfferingId, OfferingIx, Policy, Timestamp};
use ostler_scaling::decision::{Launch, Unfit};
use ostler_scaling::supply::Supply;

/// Queued → Requested. Machines count toward the limits until they are gone. Launches in progress count toward speed
/// and concurrency, so planning again launches no more.
pub(crate) fn launch(draft: &mut Draft<'_>) {
    let queued = draft.serials(|i| i.state().name() == StateName::Queued);
    if queued.is_empty() || draft.report.hold.is_some() || draft.memory.overrides.paused {
        return;
    }
    let mut counts = Counts::of(draft);
    for serial in queued {
        let Some(&offering) = counts.places.get(draft.instances[&serial].offering()) else {
            continue;
        };
        match held(draft, &counts, serial, offering) {
            Some(why) => draft.explain(serial, None, Some(Reason::LaunchHeld { why })),
            None => {
                counts.add(Some(offering), StateName::Requested);
                counts.supply.take(offering, 1);
                let launch_hash = draft.snapshot.offerings[offering].launch_hash.clone();
                draft.apply(serial, Event::LaunchRequested { launch_hash }, Reason::LaunchTurn);
                counts.note_probe(draft, &draft.instances[&serial]);
            }
        }
    }
    // Without a timeout, this timer is only about queued launches.
    if draft.snapshot.policy.ray().is_some_and(|ray| ray.pending_idle_timeout.is_none()) {
        let queued = draft.instances.values().filter(|i| i.state().name() == StateName::Queued);
        let queued: BTreeSet<&OfferingId> = queued.map(Instance::offering).collect();
        let others = draft.memory.offerings.iter_mut().filter(|(offering, _)| !queued.contains(offering));
        others.for_each(|(_, memory)| memory.pending_unneeded_since = None);
    }
}

/// Requests one machine whatever its offering's back-off, if the limits allow that now.
pub(crate) fn launch_at_once(draft: &mut Draft<'_>, id: &OfferingId) -> Option<Serial> {
    let counts = Counts::of(draft);
    let offering = *counts.places.get(id)?;
    let is_held = draft.report.hold.is_some() || draft.memory.overrides.paused || !draft.is_seen(id);
    if is_held
        || draft.is_suspended(id)
        || counts.requested >= draft.snapshot.policy.max_concurrent_launches
        || draft.supply(|_| true).left(offering) == 0
    {
        return None;
    }

    let serial =
        carry_out::launch(draft, &Launch { offering, count: 1, cause: LaunchCause::Demand }).pop()?;
    let launch_hash = draft.snapshot.offerings[offering].launch_hash.clone();
    draft.apply(serial, Event::LaunchRequested { launch_hash }, Reason::LaunchTurn);
    Some(serial)
}

/// What limits launches.
struct Counts<'a> {
    supply: Supply,
    places: BTreeMap<&'a OfferingId, OfferingIx>,
    offerings: Vec<OfferingCounts>,
    requested: u32,
    /// The positions of the suspects that wait for the outcome of a launch.
    probed: BTreeSet<usize>,
}

#[derive(Default, Clone, Copy)]
struct OfferingCounts {
    requested: u64,
    running: u64,
    backing_off_until: Option<Timestamp>,
}

impl<'a> Counts<'a> {
    /// Counts machines that exist or were requested.
    fn of(draft: &Draft<'a>) -> Self {
        let offerings = &draft.snapshot.offerings;
        let backing_off = |offering: &Offering| OfferingCounts {
            backing_off_until: draft.unavailable(&offering.id).map(|one| one.until),
            ..OfferingCounts::default()
        };
        let mut counts = Self {
            supply: draft.supply(exists),
            places: draft.offering_places(),
            offerings: offerings.iter().map(backing_off).collect(),
            requested: 0,
            probed: BTreeSet::new(),
        };
        for instance in draft.instances.values().filter(|instance| exists(instance)) {
            counts.add(counts.places.get(instance.offering()).copied(), instance.state().name());
            counts.note_probe(draft, instance);
        }
        counts
    }

    fn note_probe(&mut self, draft: &Draft<'_>, record: &Instance) {
        let suspects = draft.memory.attempts.suspects.iter().enumerate();
        self.probed.extend(suspects.filter(|(_, suspect)| is_probe(draft, suspect, record)).map(|(n, _)| n));
    }

    fn add(&mut self, offering: Option<OfferingIx>, state: StateName) {
        self.requested += u32::from(state == StateName::Requested);
        if let Some(offering) = offering {
            self.offerings[offering].requested += u64::from(state == StateName::Requested);
            self.offerings[offering].running += u64::from(state == StateName::Running);
        }
    }
}

/// What a queued launch waits for, `None` if it may go.
fn held(draft: &Draft<'_>, counts: &Counts<'_>, serial: Serial, offering: OfferingIx) -> Option<HoldReason> {
    let policy = &draft.snapshot.policy;
    let of_offering = counts.offerings[offering];
    if !draft.is_seen(&draft.snapshot.offerings[offering].id) {
        return Some(HoldReason::ProviderUnseen);
    }
    if let Some(until) = of_offering.backing_off_until {
        return Some(HoldReason::BackingOff { until });
    }
    match counts.supply.blocker(offering) {
        Some(Unfit::AtLimit { limit }) => return Some(HoldReason::AtLimit { limit }),
        Some(_) => return Some(HoldReason::RoomTaken),
        None => {}
    }
    if counts.requested >= policy.max_concurrent_launches {
        return Some(HoldReason::ConcurrentLaunches { limit: policy.max_concurrent_launches });
    }
    // A suspect is asked for one machine, and for more only after that has come.
    let implicates =
        |&n: &usize| draft.memory.attempts.suspects[n].implicates(&draft.snapshot.offerings[offering]);
    let is_probed = !policy.is_ray_exact() && counts.probed.iter().any(implicates);
    if is_probed || draft.behind_a_probe.contains(&serial) {
        return Some(HoldReason::Probing);
    }
    // Capacity that was requested as a whole comes at once. Only observed demand grows step by step.
    let asked_for = match draft.instances[&serial].launched_for() {
        Some(LaunchCause::Min | LaunchCause::Floor | LaunchCause::Target) => true,
        Some(LaunchCause::Gang) => !policy.is_ray_exact(),
        _ => false,
    };
    let speed = match policy.upscaling_speed_percent {
        Policy::NO_SPEED_LIMIT if policy.is_ray_exact() => 100,
        speed => speed,
    };
    let allowed = allowed_by_speed(speed, of_offering.running);
    (!asked_for && of_offering.requested >= allowed).then_some(HoldReason::UpscalingSpeed { allowed })
}

/// `max(1, ceil(speed × max(running, 1)))`, as Ray.
fn allowed_by_speed(speed_percent: u32, running: u64) -> u64 {
    (u64::from(speed_percent) * running.max(1)).div_ceil(100).max(1)
}
