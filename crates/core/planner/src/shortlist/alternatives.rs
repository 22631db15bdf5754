//! Chooses alternative instance types for spot launches.
//!
//! A cloud knows better than Ostler which spot market has capacity, so a launch may name several types and leave it the
//! choice. Each alternative must hold the same work at an acceptable price. No market may exceed its share of the pool,
//! even if all open launches end up there.
//!
//! An *offering* is one kind of machine of a pool, and a *market* is the spot capacity of one instance type in one
//! zone. A market's *share* is the part of the pool's cores that it may hold (`max_spot_share`). A launch is *open*
//! while its record (Ostler's stored state of the machine) is `Requested`, and has no machine yet.

use super::Contender;
use super::needs::Needs;
use crate::snapshot::Snapshot;
use crate::supply::health::OfferingHealth;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, Offering, OfferingId, OfferingIx, Price};
use ostler_scaling::markets::{self, SpotMarkets};

/// Karpenter passes at most 60 types on to EC2, and one of them is the planned one.
const ALTERNATIVES_MAX: u64 = 59;

/// The alternatives of each spot launch that has no machine yet.
#[derive(Debug, Default)]
pub struct SpotAlternatives(BTreeMap<InstanceId, Vec<Offering>>);

impl SpotAlternatives {
    /// The alternatives of the record's launch, if they have been chosen.
    pub fn get(&self, record: &InstanceId) -> Option<&[Offering]> {
        self.0.get(record).map(Vec::as_slice)
    }

    /// Chooses alternatives for the new spot launches, and forgets the launches that are no longer open. `all` has all
    /// offerings of one or more pools, of which the snapshot has only those that are worth considering in a plan. The
    /// launches of other pools are left as they are.
    pub fn update(&mut self, all: &[Offering], snapshot: &Snapshot) {
        let indexes: BTreeMap<&OfferingId, OfferingIx> =
            OfferingIx::enumerate(all).map(|(index, offering)| (&offering.id, index)).collect();
        let mut planned_usage = SpotMarkets::new(all, snapshot.policy.max_spot_share);
        let mut open_launches = BTreeMap::new();
        let mut open_in_other_pools = BTreeSet::new();
        for record in snapshot.instances.iter().filter(|record| is_active(record)) {
            let is_open = record.state().name() == StateName::Requested;
            let Some(&offering) = indexes.get(record.offering()) else {
                if is_open {
                    open_in_other_pools.insert(record.id());
                }
                continue;
            };
            planned_usage.add(offering, 1);
            if is_open && all[offering].is_spot() {
                open_launches.insert(record.id(), offering);
            }
        }

        // A launch keeps the alternatives that it has, so only the new launches remain to be handled.
        self.0.retain(|id, _| open_launches.contains_key(id) || open_in_other_pools.contains(id));
        open_launches.retain(|id, _| !self.0.contains_key(*id));

        // A launch may end up in any market that it names, so the worst case counts it in all of them.
        let mut worst_case_usage = planned_usage.clone();
        for &offering in self.0.values().flatten().filter_map(|alternative| indexes.get(&alternative.id)) {
            worst_case_usage.add(offering, 1);
        }

        let needs = Needs::new(snapshot);
        let mut suitable_cache = BTreeMap::new();
        while let Some((id, planned)) = open_launches.pop_first() {
            let price_ceiling = snapshot.price_ceiling(id, &all[planned]);
            let suitable = suitable_cache
                .entry((planned, price_ceiling))
                .or_insert_with(|| snapshot.suitable_alternatives(all, &all[planned], price_ceiling, &needs));

            // A market's limit is its share, in cores. If the plan has put more than that into the planned market, an
            // alternative may have as many.
            let market_limit = planned_usage.share(planned).max(planned_usage.market_cores(planned));
            // The remaining launches of the same pool, capacity type and zone choose from the same markets.
            let competing_launches = open_launches
                .values()
                .filter(|&&other| id_without_type(&all[other]) == id_without_type(&all[planned]));
            let launches = 1 + competing_launches.count() as u64;
            let chosen = choose_fair_share(suitable, launches, |other| {
                worst_case_usage.machines_allowed(other, market_limit)
            });

            for &alternative in &chosen {
                worst_case_usage.add(alternative, 1);
            }
            self.0
                .insert(id.clone(), chosen.into_iter().map(|alternative| all[alternative].clone()).collect());
        }
    }
}

/// Chooses the markets for one of several `launches`, and leaves as many to each of the others. `room` says how many
/// more machines a market may get. The markets with the most room are chosen first, and of those the cheapest.
///
/// For example, 2 launches choose from three markets with room for 2, 1 and 1 machines. The total room is 4, so this
/// launch gets the first two markets, and the other launch can still get the first and the third.
fn choose_fair_share(
    cheapest_first: &[OfferingIx],
    launches: u64,
    room: impl Fn(OfferingIx) -> u64,
) -> Vec<OfferingIx> {
    // Each launch names a market at most once, so further room is of no use.
    let usable_room = |offering: OfferingIx| room(offering).min(launches);
    let total_room: u64 = cheapest_first.iter().map(|&offering| usable_room(offering)).sum();

    let mut chosen = cheapest_first.to_vec();
    chosen.sort_by_cached_key(|&offering| Reverse(usable_room(offering)));
    chosen.truncate(total_room.div_ceil(launches).min(ALTERNATIVES_MAX) as usize);
    chosen
}

/// Whether the record is not final, and its machine is not being removed.
fn is_active(record: &Instance) -> bool {
    !record.state().name().is_final() && record.state().removal_cause().is_none()
}

impl Snapshot {
    /// The other spot offerings in the zone of `planned` that hold the same work and use no more of any limit, the
    /// cheapest first.
    fn suitable_alternatives(
        &self,
        all: &[Offering],
        planned: &Offering,
        price_ceiling: Price,
        needs: &Needs,
    ) -> Vec<OfferingIx> {
        // Offerings of one class look the same to the selectors of all work.
        let class = needs.class_of(planned);
        let location = id_without_type(planned);
        let planned_contender = Contender::new(planned, needs);
        let is_suitable = |other: &Offering| {
            other.is_spot()
                && other.price <= price_ceiling
                && other.instance_type != planned.instance_type
                && id_without_type(other) == location
                && Contender::new(other, needs).can_replace(&planned_contender)
                && needs.class_of(other) == class
                && self.has_no_known_problems(other)
        };

        let mut suitable: Vec<OfferingIx> =
            OfferingIx::all(all.len()).filter(|&index| is_suitable(&all[index])).collect();
        suitable.sort_by_key(|&index| all[index].price);
        suitable
    }

    /// The highest price that an alternative for the record's launch may have.
    fn price_ceiling(&self, id: &InstanceId, planned: &Offering) -> Price {
        // The plan has checked the cost limits only at the planned price.
        if self.policy.limits.as_ref().is_some_and(|limits| limits.per_hour.or(limits.per_month).is_some()) {
            return planned.price;
        }

        // A launch that replaces more expensive nodes has a tighter ceiling. `changes` are the Kubernetes disruptions
        // in progress, each with its `old` nodes and the records of the `new` machines.
        let usual_ceiling = markets::price_ceiling(planned.price);
        let Some(replacement) = self.memory.kube.changes.iter().find(|change| change.new.contains(id)) else {
            return usual_ceiling;
        };
        let old_cost = self
            .total_price(|record| record.state().node().is_some_and(|node| replacement.old.contains(node)));
        let new_cost = self.total_price(|record| replacement.new.contains(record.id()));
        if new_cost == 0 || old_cost <= new_cost {
            return usual_ceiling;
        }

        // The replacement keeps at least half of its saving, so that it cannot repeat forever. If a node for 1.00 is to
        // be replaced by one for 0.80, an alternative may cost up to 0.90.
        let halfway = u128::from(planned.price.0).saturating_mul(old_cost.midpoint(new_cost)) / new_cost;
        usual_ceiling.min(Price(u64::try_from(halfway).unwrap_or(u64::MAX)))
    }

    /// The sum of the prices of the records for which `is_counted` is true.
    fn total_price(&self, is_counted: impl Fn(&Instance) -> bool) -> u128 {
        self.instances
            .iter()
            .filter(|record| is_counted(record))
            .filter_map(|record| self.offerings.iter().find(|offering| offering.id == *record.offering()))
            .map(|offering| u128::from(offering.price.0))
            .sum()
    }

    /// Whether the offering has no recent failures and no operator's cap (`ostler cap`), and its nodes have not been
    /// found to reject pods or lack anything.
    fn has_no_known_problems(&self, offering: &Offering) -> bool {
        let health = OfferingHealth { memory: &self.memory, offering, policy: &self.policy, now: self.now };
        let kube = &self.memory.kube;
        if !health.is_healthy() || health.active_backoff().is_some() {
            return false;
        }
        if self.memory.overrides.caps.keys().any(|name| name.as_str() == offering.id.as_str()) {
            return false;
        }
        // An entry of `unscheduled_pods` means that kube-scheduler kept pods off a node on which they should fit.
        if kube.unscheduled_pods.iter().any(|exclusion| *exclusion.exclusion_key == *offering.id.as_str()) {
            return false;
        }
        // `learned` holds how the offering's real nodes differed from its configuration.
        let learned = kube.learned.get(&offering.id);
        learned.is_none_or(|learned| learned.taints.is_empty() && learned.missing_labels.is_empty())
    }
}

/// The parts of the offering's id before and after the instance type, which give its pool, capacity type and zone. For
/// `general/c6i.large-spot-us-east-1a`, these are `general` and `spot-us-east-1a`.
fn id_without_type(offering: &Offering) -> Option<(&str, &str)> {
    offering.id.as_str().split_once(&alloc::format!("/{}-", offering.instance_type))
}
