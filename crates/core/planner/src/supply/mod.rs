//! What may be launched, for all three workloads and for the launch step. [`health`] says which offerings give machines.

pub(crate) mod generations;
pub(crate) mod health;
pub(crate) mod markets;
pub(crate) mod minimum;
pub(crate) mod places;

use crate::draft::Draft;
use crate::memory::Memory;
use crate::memory::former_offerings::FormerOffering;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::totals::MACHINES;
use ostler_model::{
    Offering, OfferingId, OfferingIx, Policy, Pool, PoolName, Pools, Quantity, Timestamp, Total,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::supply::{Allowance, Supply};

/// What these records leave of each of the `limits`. A new kind of limit is added here and in [`share`].
pub(crate) fn allowances<'i>(
    policy: &Policy,
    offerings: &[Offering],
    former: &[FormerOffering],
    memory: &Memory,
    now: Timestamp,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<Allowance> {
    let mut all: Vec<(Total, i128)> = Vec::new();
    if let Some(limits) = &policy.limits {
        let resources = limits.resources.iter();
        all.extend(resources.map(|(name, most)| (Total::Resource(name.clone()), most.as_ten_thousandths())));
        let prices =
            [(Total::PerHour, limits.per_hour), (Total::PerMonth, limits.monthly_rate(memory.spending, now))];
        all.extend(prices.into_iter().filter_map(|(limit, most)| Some((limit, most?.0.into()))));
    }
    let pools = Pools::of(offerings.iter().map(|offering| &offering.pool));
    let by_name: BTreeMap<&PoolName, &Pool> = pools.iter().map(|(pool, _)| (&pool.name, pool)).collect();
    for (name, pool) in by_name {
        let limit = |resource: &str| Total::OfPool { pool: name.as_str().into(), resource: resource.into() };
        all.extend(pool.limits.iter().map(|(resource, most)| (limit(resource), most.as_ten_thousandths())));

        // The policies for Ray and Polars treat the maximum of a pool like any other limit that offerings share.
        if let Some(max) = pool.max.filter(|_| policy.kubernetes().is_none()) {
            all.push((limit(MACHINES), Quantity::units(max.into()).as_ten_thousandths()));
        }
    }
    if all.is_empty() {
        return Vec::new();
    }
    let machines = by_offering(offerings, former, instances);
    let allowance = |(limit, most): (Total, i128)| Allowance {
        left: machines.iter().fold(most, |left, &(offering, count)| {
            left.saturating_sub(share(&limit, offering).saturating_mul(count.into()))
        }),
        each: with_former(offerings, former).map(|offering| share(&limit, offering)).collect(),
        limit,
    };
    all.into_iter().map(allowance).collect()
}

/// What one machine of the offering takes of a limit.
fn share(limit: &Total, offering: &Offering) -> i128 {
    match limit {
        Total::Resource(name) => offering.resources.get(name).as_ten_thousandths().max(0),
        Total::PerHour | Total::PerMonth => offering.price.0.into(),
        Total::OfPool { pool, .. } if **pool != *offering.pool.name.as_str() => 0,
        Total::OfPool { resource, .. } if &**resource == MACHINES && offering.node.is_none() => {
            if offering.pool.is_plain() { 0 } else { Quantity::ONE.as_ten_thousandths() }
        }
        Total::OfPool { resource, .. } => offering.capacity(resource).as_ten_thousandths().max(0),
    }
}

/// The maximum of an offering that has `there` machines, for those who understand only numbers of machines: a Polars scheduler
/// and Ray's own policy. Limits never take it below the machines that exist.
pub(crate) fn max_within(
    allowances: &[Allowance],
    n: OfferingIx,
    offering: &Offering,
    there: impl Fn() -> usize,
) -> u32 {
    let most = allowances.iter().map(|one| one.room(n)).min().map(|room| room.saturating_add(there() as u64));
    most.map_or(offering.max, |most| most.min(offering.max.into()) as u32)
}

impl<'a> Draft<'a> {
    /// What the `limits` allow beside the records that count.
    pub(crate) fn allowances(&self, counts: impl Fn(&Instance) -> bool) -> Vec<Allowance> {
        let (snapshot, instances) = (self.snapshot, self.instances.values().filter(|i| counts(i)));
        allowances(
            &snapshot.policy,
            &snapshot.offerings,
            &self.former_offerings(),
            &self.memory,
            snapshot.now,
            instances,
        )
    }

    /// What may be launched beside the records that count. Its offerings are those of the configuration, then the former ones.
    pub(crate) fn supply(&self, counts: impl Fn(&Instance) -> bool) -> Supply {
        let former = self.former_offerings();
        let maximums = self.snapshot.offerings.iter().map(|offering| offering.max.into());
        // A former offering launches nothing, but its machines still fill its pool.
        let pools = Pools::of(with_former(&self.snapshot.offerings, &former).map(|offering| &offering.pool));
        let total = self.snapshot.policy.max_workers.map(u64::from);
        let mut supply = Supply::new(maximums.chain(former.iter().map(|_| 0)), total).in_pools(&pools);
        let mut places: BTreeMap<&OfferingId, OfferingIx> = self.offering_places();
        places.extend(
            former.iter().map(|one| &one.offering.id).zip((self.snapshot.offerings.len()..).map(OfferingIx)),
        );
        for instance in self.instances.values().filter(|i| !i.state().name().is_final() && counts(i)) {
            supply.take(places.get(instance.offering()).copied(), 1);
        }
        supply.within(&self.allowances(counts))
    }

    /// May the offering be asked for a machine?
    pub(crate) fn is_open(&self, offering: &Offering) -> bool {
        self.is_seen(&offering.id)
            && !self.is_suspended(&offering.id)
            && self.health(offering).closed().is_none()
    }

    /// Is the machine up or on its way, with no end in sight?
    fn stays(&self, record: &Instance) -> bool {
        let stage = self.stage(record);
        stage == Stage::Up || stage.is_coming()
    }

    /// How many such machines each offering of the snapshot has.
    fn staying_by_offering(&self) -> Vec<u64> {
        let places = self.offering_places();
        let mut counts = alloc::vec![0; self.snapshot.offerings.len()];
        for record in self.instances.values().filter(|record| self.stays(record)) {
            if let Some(&place) = places.get(record.offering()) {
                counts[place] += 1;
            }
        }
        counts
    }

    /// The place of each offering in the configuration. Of two offerings with one name the first counts.
    pub(crate) fn offering_places(&self) -> BTreeMap<&'a OfferingId, OfferingIx> {
        let offerings = &self.snapshot.offerings;
        OfferingIx::all(offerings.len()).rev().map(|n| (&offerings[n].id, n)).collect()
    }
}

/// How many of the records of each offering are not final.
pub(crate) fn by_offering<'p, 'i>(
    offerings: &'p [Offering],
    former: &'p [FormerOffering],
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<(&'p Offering, u64)> {
    let mut counts: BTreeMap<&OfferingId, u64> = BTreeMap::new();
    for instance in instances.filter(|i| !i.state().name().is_final()) {
        *counts.entry(instance.offering()).or_default() += 1;
    }
    with_former(offerings, former)
        .filter_map(|offering| Some((offering, counts.remove(&offering.id)?)))
        .collect()
}

fn with_former<'p>(
    offerings: &'p [Offering],
    former: &'p [FormerOffering],
) -> impl Iterator<Item = &'p Offering> {
    offerings.iter().chain(former.iter().map(|one| &one.offering))
}
