//! A cloud knows better than Ostler which spot market has capacity, so a launch may leave it a choice.

use super::Rival;
use super::needs::Needs;
use crate::snapshot::Snapshot;
use crate::supply::health::OfferingHealth;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, Offering, OfferingId, OfferingIx, Price};
use ostler_scaling::markets::{self, Markets};

/// Karpenter passes at most 60 types on to EC2, and one of them is the planned one.
const ALTERNATIVES_MAX: u64 = 59;

/// The alternatives of the launches that have no machine yet. Each of these may end up in any market that it names.
#[derive(Debug, Default)]
pub struct OpenClaims(BTreeMap<InstanceId, Vec<Offering>>);

impl OpenClaims {
    /// The alternatives of this launch, if they have been chosen.
    pub fn of(&self, record: &InstanceId) -> Option<&[Offering]> {
        self.0.get(record).map(Vec::as_slice)
    }

    /// Chooses them for all launches that have none yet. `all` are the offerings before they were narrowed.
    pub fn update(&mut self, all: &[Offering], snapshot: &Snapshot) {
        let places: BTreeMap<&OfferingId, OfferingIx> =
            OfferingIx::enumerate(all).map(|(n, one)| (&one.id, n)).collect();
        let mut planned = Markets::of(all, snapshot.policy.max_spot_share);
        let mut open = BTreeMap::new();
        for record in snapshot.instances.iter().filter(|record| stays(record)) {
            let Some(&offering) = places.get(record.offering()) else { continue };
            planned.add(offering, 1);
            if record.state().name() == StateName::Requested && all[offering].is_spot() {
                open.insert(record.id(), offering);
            }
        }

        self.0.retain(|id, _| open.contains_key(id));
        open.retain(|id, _| !self.0.contains_key(*id));
        let mut at_worst = planned.clone();
        for &offering in self.0.values().flatten().filter_map(|one| places.get(&one.id)) {
            at_worst.add(offering, 1);
        }

        let needs = Needs::of(snapshot);
        let mut suitable = BTreeMap::new();
        while let Some((id, own)) = open.pop_first() {
            let ceiling = snapshot.ceiling(id, &all[own]);
            let others = suitable
                .entry((own, ceiling))
                .or_insert_with(|| snapshot.suitable(all, &all[own], ceiling, &needs));

            // If the plan could not keep to the share, another market may have as much as the planned one.
            let limit = planned.share(own).max(planned.used(own));
            let rivals = open.values().filter(|&&other| place(&all[other]) == place(&all[own])).count();
            let chosen = fair_part(others, 1 + rivals as u64, |other| at_worst.room(other, limit));

            chosen.iter().for_each(|&other| at_worst.add(other, 1));
            self.0.insert(id.clone(), chosen.into_iter().map(|other| all[other].clone()).collect());
        }
    }
}

/// The markets for one of so many claims, which leaves as much room to each of the others.
fn fair_part(
    cheapest_first: &[OfferingIx],
    claims: u64,
    room: impl Fn(OfferingIx) -> u64,
) -> Vec<OfferingIx> {
    let useful_room = |offering: OfferingIx| room(offering).min(claims);
    let all: u64 = cheapest_first.iter().map(|&offering| useful_room(offering)).sum();

    let mut chosen = cheapest_first.to_vec();
    chosen.sort_by_cached_key(|&offering| Reverse(useful_room(offering)));
    chosen.truncate(all.div_ceil(claims).min(ALTERNATIVES_MAX) as usize);
    chosen
}

fn stays(record: &Instance) -> bool {
    !record.state().name().is_final() && record.state().end_cause().is_none()
}

impl Snapshot {
    /// The other spot offerings in its zone that hold the same pods and take no more of any limit, the cheapest first.
    fn suitable(&self, all: &[Offering], own: &Offering, ceiling: Price, needs: &Needs) -> Vec<OfferingIx> {
        let (kind, own_place) = (needs.kind_of(own), place(own));
        let planned = Rival { offering: own, useful: needs.useful(own) };
        let will_do = |other: &Offering| {
            other.is_spot()
                && other.price <= ceiling
                && other.instance_type != own.instance_type
                && place(other) == own_place
                && Rival { offering: other, useful: needs.useful(other) }.can_stand_in_for(&planned)
                && needs.kind_of(other) == kind
                && self.is_trouble_free(other)
        };

        let mut suitable: Vec<OfferingIx> =
            OfferingIx::all(all.len()).filter(|&n| will_do(&all[n])).collect();
        suitable.sort_by_key(|&n| all[n].price);
        suitable
    }

    /// The highest price that the machine of this record may have.
    fn ceiling(&self, record: &InstanceId, own: &Offering) -> Price {
        // The plan has checked these limits only at its own price.
        if self.policy.limits.as_ref().is_some_and(|limits| limits.per_hour.or(limits.per_month).is_some()) {
            return own.price;
        }

        let usual = markets::ceiling(own.price);
        let Some(change) = self.memory.kube.changes.iter().find(|change| change.new.contains(record)) else {
            return usual;
        };
        let old = self.price_of(|one| one.state().node().is_some_and(|node| change.old.contains(node)));
        let new = self.price_of(|one| change.new.contains(one.id()));
        if new == 0 || old <= new {
            return usual;
        }

        // A replacement keeps at least half of its saving, so it cannot repeat for ever.
        let halfway = u128::from(own.price.0).saturating_mul(old.midpoint(new)) / new;
        usual.min(Price(u64::try_from(halfway).unwrap_or(u64::MAX)))
    }

    fn price_of(&self, counts: impl Fn(&Instance) -> bool) -> u128 {
        let offering = |record: &Instance| self.offerings.iter().find(|one| one.id == *record.offering());
        self.instances
            .iter()
            .filter(|record| counts(record))
            .filter_map(offering)
            .map(|one| u128::from(one.price.0))
            .sum()
    }

    fn is_trouble_free(&self, offering: &Offering) -> bool {
        let health = OfferingHealth { memory: &self.memory, offering, policy: &self.policy, now: self.now };
        let kube = &self.memory.kube;
        health.is_sound()
            && health.closed().is_none()
            && !self.memory.overrides.caps.keys().any(|name| name.as_str() == offering.id.as_str())
            && kube.not_taken.iter().all(|one| *one.by != *offering.id.as_str())
            && kube
                .learned
                .get(&offering.id)
                .is_none_or(|learned| learned.taints.is_empty() && learned.lacks.is_empty())
    }
}

/// All that its id says beside the instance type.
fn place(offering: &Offering) -> Option<(&str, &str)> {
    offering.id.as_str().split_once(&alloc::format!("/{}-", offering.instance_type))
}
