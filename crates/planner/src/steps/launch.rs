//! Requests queued launches from their providers, oldest first and within all limits.

use crate::allowance::Allowance;
use crate::draft::{Draft, Serial};
use crate::fleet::exists;
use crate::reason::{HoldReason, Reason};
use crate::refusal::Refusal;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{LaunchCause, Pool, PoolId, Timestamp};
use ostler_packing::limits::{Limits, PoolLimit};

/// Queued → Requested. Machines count toward the limits until they are gone. Launches in progress count toward speed
/// and concurrency, so planning again launches no more.
pub(crate) fn launch(draft: &mut Draft<'_>) {
    let queued = draft.serials(|i| i.state().name() == StateName::Queued);
    if queued.is_empty() || draft.report.hold.is_some() {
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
                counts.allowance.take(&draft.snapshot.pools[pool], 1);
                let launch_hash = draft.snapshot.pools[pool].launch_hash.clone();
                draft.apply(serial, Event::LaunchRequested { launch_hash }, Reason::LaunchTurn);
            }
        }
    }
}

/// What limits launches.
struct Counts<'a> {
    limits: Limits,
    allowance: Allowance,
    /// The place of each pool in the limits.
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
        let limit = |pool: &Pool| PoolLimit { max: pool.max.into(), ..PoolLimit::default() };
        let total = draft.snapshot.policy.max_workers.map(u64::from);
        let backing_off = |pool: &Pool| PoolCounts {
            backing_off_until: draft.unavailable(&pool.id).map(|one| one.until),
            ..PoolCounts::default()
        };
        let mut counts = Self {
            limits: Limits::new(pools.iter().map(limit), total),
            // Of two pools with one name the first counts.
            places: pools.iter().enumerate().rev().map(|(n, pool)| (&pool.id, n)).collect(),
            pools: pools.iter().map(backing_off).collect(),
            requested: 0,
            allowance: Allowance::counting(draft, exists),
        };
        for instance in draft.instances.values().filter(|instance| exists(instance)) {
            counts.add(counts.places.get(instance.pool()).copied(), instance.state().name());
        }
        counts
    }

    fn add(&mut self, pool: Option<usize>, state: StateName) {
        self.limits.add(pool, 1);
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
    if counts.limits.left(pool) == 0 {
        return Some(HoldReason::RoomTaken);
    }
    if let Some(limit) = counts.allowance.reached(&draft.snapshot.pools[pool]) {
        return Some(HoldReason::AtLimit { limit });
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
    if !policy.is_ray_exact() && draft.memory.refusals(&draft.snapshot.pools[pool]).any(refused) {
        return Some(HoldReason::Probing);
    }
    // Explicitly requested capacity comes at once. Only observed demand grows step by step.
    let asked_for = matches!(
        draft.instances[&serial].launched_for(),
        Some(LaunchCause::Min | LaunchCause::Floor | LaunchCause::Target)
    );
    let allowed = allowed_by_speed(policy.upscaling_speed_percent, of_pool.running);
    (!asked_for && of_pool.requested >= allowed).then_some(HoldReason::UpscalingSpeed { allowed })
}

/// `max(1, ceil(speed × max(running, 1)))`, as Ray.
fn allowed_by_speed(speed_percent: u32, running: u64) -> u64 {
    (u64::from(speed_percent) * running.max(1)).div_ceil(100).max(1)
}
