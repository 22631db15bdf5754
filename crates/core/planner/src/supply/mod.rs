//! Works out what may be launched, for the scaling policies of all three workloads and for the launch step.
//!
//! This file turns the configured maximums and `limits` into the amounts that the existing machines leave of them.
//! [`health`] says which offerings are in backoff. The other submodules refine the choice of offerings.
//!
//! An *offering* is one kind of machine of a pool, and a *former* one has been removed from the configuration but still
//! has machines. A *record* is Ostler's stored state of one machine, and is *final* once the machine is gone. A
//! *weighted* limit is one that offerings share and use to different degrees, such as total CPUs or cost.

pub(crate) mod generations;
pub(crate) mod health;
pub(crate) mod machine_slots;
pub(crate) mod markets;
pub(crate) mod minimum;

use crate::draft::Draft;
use crate::memory::Memory;
use crate::memory::former_offerings::FormerOffering;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;
use ostler_lifecycle::Instance;
use ostler_model::totals::MACHINES;
use ostler_model::{
    LimitKind, Offering, OfferingId, OfferingIx, Policy, Pool, PoolName, Pools, Quantity, Timestamp,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::limits::{LaunchLimits, WeightedLimit};

/// How much of each shared limit the given records leave, and how much a machine of each offering would use.
///
/// A new kind of limit is added in [`configured_limits`] and [`usage_per_machine`].
pub(crate) fn weighted_limits<'i>(
    policy: &Policy,
    offerings: &[Offering],
    former: &[FormerOffering],
    memory: &Memory,
    now: Timestamp,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<WeightedLimit> {
    let limits = configured_limits(policy, offerings, memory, now);
    if limits.is_empty() {
        return Vec::new();
    }

    let machine_counts = count_by_offering(offerings, former, instances);
    let all: Vec<&Offering> = with_former(offerings, former).collect();
    let mut span_by_pool: BTreeMap<&str, Range<usize>> = BTreeMap::new();
    for (index, offering) in all.iter().enumerate() {
        span_by_pool.entry(offering.pool.name.as_str()).or_insert(index..index).end = index + 1;
    }

    let mut weighted = Vec::with_capacity(limits.len());
    for (limit, maximum) in limits {
        let mut remaining = maximum;
        for &(offering, count) in &machine_counts {
            let used = usage_per_machine(&limit, offering).saturating_mul(count.into());
            remaining = remaining.saturating_sub(used);
        }

        // A pool's limit needs the amounts only from the first to the last offering of that pool.
        let span = match &limit {
            LimitKind::OfPool { pool, .. } => span_by_pool[&**pool].clone(),
            _ => 0..all.len(),
        };
        let first_offering = OfferingIx(span.start);
        let per_machine = all[span].iter().map(|offering| usage_per_machine(&limit, offering)).collect();
        weighted.push(WeightedLimit { limit, remaining, first_offering, per_machine });
    }
    weighted
}

/// The limits that several offerings share, each with its maximum in the unit of [`usage_per_machine`].
fn configured_limits(
    policy: &Policy,
    offerings: &[Offering],
    memory: &Memory,
    now: Timestamp,
) -> Vec<(LimitKind, i128)> {
    let mut all = Vec::new();
    if let Some(limits) = &policy.limits {
        for (resource, maximum) in limits.resources.iter() {
            all.push((LimitKind::Resource(resource.clone()), maximum.as_ten_thousandths()));
        }
        if let Some(price) = limits.per_hour {
            all.push((LimitKind::PerHour, price.0.into()));
        }
        if let Some(price) = limits.max_hourly_price(memory.spending, now) {
            all.push((LimitKind::PerMonth, price.0.into()));
        }
    }

    let pools = Pools::from_offerings(offerings.iter().map(|offering| &offering.pool));
    let by_name: BTreeMap<&PoolName, &Pool> = pools.iter().map(|(pool, _)| (&pool.name, pool)).collect();
    for (name, pool) in by_name {
        let origin = policy.kubernetes().and_then(|policy| policy.limit_origins.get(name.as_str())).copied();
        let pool_limit = |resource: &str| LimitKind::OfPool {
            pool: name.as_str().into(),
            resource: resource.into(),
            origin,
        };
        for (resource, maximum) in pool.limits.iter() {
            all.push((pool_limit(resource), maximum.as_ten_thousandths()));
        }

        // The policies for Ray and Polars treat the maximum of a pool like any other limit that offerings share.
        if let Some(max) = pool.max
            && policy.kubernetes().is_none()
        {
            all.push((pool_limit(MACHINES), Quantity::units(max.into()).as_ten_thousandths()));
        }
    }
    all
}

/// How much of a limit one machine of the offering uses: ten-thousandths of a resource, or the hourly price.
fn usage_per_machine(limit: &LimitKind, offering: &Offering) -> i128 {
    match limit {
        LimitKind::Resource(name) => offering.resources.get(name).as_ten_thousandths().max(0),
        LimitKind::PerHour | LimitKind::PerMonth => offering.price.0.into(),
        LimitKind::OfPool { pool, .. } if **pool != *offering.pool.name.as_str() => 0,
        // `MACHINES` is the pseudo-resource that counts machines, and `node` is `None` for Ray and Polars. A plain pool
        // is configured as a single offering, whose own maximum already limits its machines.
        LimitKind::OfPool { resource, .. } if &**resource == MACHINES && offering.node.is_none() => {
            if offering.pool.is_plain() {
                0
            } else {
                Quantity::ONE.as_ten_thousandths()
            }
        }
        LimitKind::OfPool { resource, .. } => offering.capacity(resource).as_ten_thousandths().max(0),
    }
}

/// Converts the shared limits into a maximum number of machines for one offering, for the Polars scheduler and for
/// Ray's own policy, which understand only counts. The limits never lower the maximum below the `existing` machines.
///
/// For example, 4 machines with 8 CPUs exist, and a limit leaves 20 CPUs. Two more fit, so the result is 6, or the
/// offering's own maximum if that is lower.
pub(crate) fn max_within_limits(
    limits: &[WeightedLimit],
    index: OfferingIx,
    offering: &Offering,
    existing: impl Fn() -> usize,
) -> u32 {
    let Some(additional) = limits.iter().map(|limit| limit.machines_allowed(index)).min() else {
        return offering.max;
    };
    let max_by_limits = additional.saturating_add(existing() as u64);
    max_by_limits.min(offering.max.into()) as u32
}

impl<'a> Draft<'a> {
    /// What remains of each shared limit, counting only the records for which `is_counted` is true.
    pub(crate) fn weighted_limits(&self, is_counted: impl Fn(&Instance) -> bool) -> Vec<WeightedLimit> {
        let snapshot = self.snapshot;
        let counted = self.instances.values().filter(|record| is_counted(record));
        weighted_limits(
            &snapshot.policy,
            &snapshot.offerings,
            &self.former_offerings(),
            &self.memory,
            snapshot.now,
            counted,
        )
    }

    /// What all maximums and limits still allow to launch, counting only the records for which `is_counted` is true.
    /// The result indexes the configured offerings first, and then the removed ones that still have machines.
    pub(crate) fn launch_limits(&self, is_counted: impl Fn(&Instance) -> bool) -> LaunchLimits {
        let offerings = &self.snapshot.offerings;
        let former = self.former_offerings();

        // A removed offering launches nothing, but its machines still count toward the maximum of its pool.
        let maximums = offerings.iter().map(|offering| offering.max.into()).chain(former.iter().map(|_| 0));
        let pools = Pools::from_offerings(with_former(offerings, &former).map(|offering| &offering.pool));
        let max_workers = self.snapshot.policy.max_workers.map(u64::from);
        let mut limits = LaunchLimits::new(maximums, max_workers).with_pool_maximums(&pools);

        let mut indexes: BTreeMap<&OfferingId, OfferingIx> = self.offering_indexes();
        for (position, removed) in former.iter().enumerate() {
            indexes.insert(&removed.offering.id, OfferingIx(offerings.len() + position));
        }
        for record in self.instances.values() {
            if !record.state().name().is_final() && is_counted(record) {
                limits.reserve(indexes.get(record.offering()).copied(), 1);
            }
        }
        limits.with_weighted_limits(&self.weighted_limits(is_counted))
    }

    /// Whether the offering can be launched now: its provider's machines could be listed, no other autoscaler runs its
    /// pool, and it is not in backoff.
    pub(crate) fn can_launch(&self, offering: &Offering) -> bool {
        self.has_listing(&offering.id)
            && !self.is_suspended(&offering.id)
            && self.health(offering).active_backoff().is_none()
    }

    /// Whether the machine is running or starting, and is neither in `Draft::excluded_from_capacity` nor about to be
    /// removed.
    fn counts_as_capacity(&self, record: &Instance) -> bool {
        let stage = self.stage(record);
        stage == Stage::Running || stage.is_starting()
    }

    /// How many machines of each configured offering count as capacity.
    fn active_machines_by_offering(&self) -> Vec<u64> {
        let indexes = self.offering_indexes();
        let mut counts = alloc::vec![0; self.snapshot.offerings.len()];
        for record in self.instances.values().filter(|record| self.counts_as_capacity(record)) {
            if let Some(&index) = indexes.get(record.offering()) {
                counts[index] += 1;
            }
        }
        counts
    }

    /// The index of each offering in the snapshot. If two offerings have the same id, the first one wins.
    pub(crate) fn offering_indexes(&self) -> BTreeMap<&'a OfferingId, OfferingIx> {
        let offerings = &self.snapshot.offerings;
        OfferingIx::all(offerings.len()).rev().map(|index| (&offerings[index].id, index)).collect()
    }
}

/// Counts the records that are not final, by offering. Offerings without any are left out.
pub(crate) fn count_by_offering<'p, 'i>(
    offerings: &'p [Offering],
    former: &'p [FormerOffering],
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<(&'p Offering, u64)> {
    let mut counts: BTreeMap<&OfferingId, u64> = BTreeMap::new();
    for record in instances.filter(|record| !record.state().name().is_final()) {
        *counts.entry(record.offering()).or_default() += 1;
    }

    let mut result = Vec::new();
    for offering in with_former(offerings, former) {
        // Removing the entry keeps a second offering with the same id from counting again.
        if let Some(count) = counts.remove(&offering.id) {
            result.push((offering, count));
        }
    }
    result
}

/// The configured offerings, followed by the removed ones that still have machines.
fn with_former<'p>(
    offerings: &'p [Offering],
    former: &'p [FormerOffering],
) -> impl Iterator<Item = &'p Offering> {
    offerings.iter().chain(former.iter().map(|removed| &removed.offering))
}
