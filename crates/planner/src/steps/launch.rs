//! Requests queued launches from their providers, oldest first and within all limits.

use crate::draft::{Draft, Serial};
use crate::fleet::exists;
use crate::reason::{HoldReason, Reason};
use crate::supply::health::Refusal;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{LaunchCause, Pool, PoolId, Timestamp};
use ostler_packing::decision::Unfit;
use ostler_packing::supply::Supply;

/// Queued → Requested. Machines count toward the limits until they are gone. Launches in progress count toward speed
/// and concurrency, so planning again launches no more.
pub(crate) fn launch(draft: &mut Draft<'_>) {
    let queued = draft.serials(|i| i.state().name() == StateName::Queued);
    if queued.is_empty() || draft.report.hold.is_some() || draft.memory.overrides.paused {
        return;
    }
    let mut counts = Counts::of(draft);
    for serial in queued {
        let Some(&pool) = counts.places.get(draft.instances[&serial].pool()) else {
            continue;
        };
        match held(draft, &counts, serial, pool) {
            Some(why) => draft.explain(serial, None, Some(Reason::LaunchHeld { why })),
            None => {
                counts.add(Some(pool), StateName::Requested);
                counts.supply.take(pool, 1);
                let launch_hash = draft.snapshot.pools[pool].launch_hash.clone();
                draft.apply(serial, Event::LaunchRequested { launch_hash }, Reason::LaunchTurn);
            }
        }
    }
    // Without a timeout, this timer is only about queued launches.
    if draft.snapshot.policy.ray().is_some_and(|ray| ray.pending_idle_timeout.is_none()) {
        let queued = draft.instances.values().filter(|i| i.state().name() == StateName::Queued);
        let queued: BTreeSet<&PoolId> = queued.map(Instance::pool).collect();
        let others = draft.memory.pools.iter_mut().filter(|(pool, _)| !queued.contains(pool));
        others.for_each(|(_, memory)| memory.pending_unneeded_since = None);
    }
}

/// What limits launches.
struct Counts<'a> {
    supply: Supply,
    places: BTreeMap<&'a PoolId, usize>,
    pools: Vec<PoolCounts>,
    requested: u32,
}

#[derive(Default, Clone, Copy)]
struct PoolCounts {
    requested: u64,
    running: u64,
    backing_off_until: Option<Timestamp>,
}

impl<'a> Counts<'a> {
    /// Counts machines that exist or were requested.
    fn of(draft: &Draft<'a>) -> Self {
        let pools = &draft.snapshot.pools;
        let backing_off = |pool: &Pool| PoolCounts {
            backing_off_until: draft.unavailable(&pool.id).map(|one| one.until),
            ..PoolCounts::default()
        };
        let mut counts = Self {
            supply: draft.supply(exists),
            places: draft.pool_places(),
            pools: pools.iter().map(backing_off).collect(),
            requested: 0,
        };
        for instance in draft.instances.values().filter(|instance| exists(instance)) {
            counts.add(counts.places.get(instance.pool()).copied(), instance.state().name());
        }
        counts
    }

    fn add(&mut self, pool: Option<usize>, state: StateName) {
        self.requested += u32::from(state == StateName::Requested);
        if let Some(pool) = pool {
            self.pools[pool].requested += u64::from(state == StateName::Requested);
            self.pools[pool].running += u64::from(state == StateName::Running);
        }
    }
}

/// What a queued launch waits for, `None` if it may go.
fn held(draft: &Draft<'_>, counts: &Counts<'_>, serial: Serial, pool: usize) -> Option<HoldReason> {
    let policy = &draft.snapshot.policy;
    let of_pool = counts.pools[pool];
    if !draft.is_seen(&draft.snapshot.pools[pool].id) {
        return Some(HoldReason::ProviderUnseen);
    }
    if let Some(until) = of_pool.backing_off_until {
        return Some(HoldReason::BackingOff { until });
    }
    match counts.supply.blocker(pool) {
        Some(Unfit::AtLimit { limit }) => return Some(HoldReason::AtLimit { limit }),
        Some(_) => return Some(HoldReason::RoomTaken),
        None => {}
    }
    if counts.requested >= policy.max_concurrent_launches {
        return Some(HoldReason::ConcurrentLaunches { limit: policy.max_concurrent_launches });
    }
    // What was refused is asked for once, and in numbers only after a machine has come.
    let refused = |refusal: &Refusal| {
        let pools = draft.snapshot.pools.iter().zip(&counts.pools).enumerate();
        let concerns = |n: usize, other: &Pool| n == pool || refusal.covers(other);
        pools.filter(|(n, (other, _))| concerns(*n, other)).any(|(_, (_, counts))| counts.requested > 0)
    };
    let is_probed =
        !policy.is_ray_exact() && draft.health(&draft.snapshot.pools[pool]).refusals().any(refused);
    if is_probed || draft.behind_a_probe.contains(&serial) {
        return Some(HoldReason::Probing);
    }
    // Capacity that was requested as a whole comes at once. Only observed demand grows step by step.
    let asked_for = match draft.instances[&serial].launched_for() {
        Some(LaunchCause::Min | LaunchCause::Floor | LaunchCause::Target) => true,
        Some(LaunchCause::Gang) => !policy.is_ray_exact(),
        _ => false,
    };
    let allowed = allowed_by_speed(policy.upscaling_speed_percent, of_pool.running);
    (!asked_for && of_pool.requested >= allowed).then_some(HoldReason::UpscalingSpeed { allowed })
}

/// `max(1, ceil(speed × max(running, 1)))`, as Ray.
fn allowed_by_speed(speed_percent: u32, running: u64) -> u64 {
    (u64::from(speed_percent) * running.max(1)).div_ceil(100).max(1)
}
