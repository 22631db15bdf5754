//! Tracks when the machines of each offering (a kind of machine of a pool) were last listed by their provider. A
//! machine that is missing from a listing is known to be gone only if that listing succeeded and began after the last
//! change of Ostler's record of the machine.

use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, Observed, Offering, OfferingId, Timestamp};

/// The times of the providers' newest successful listings, by offering.
#[derive(Clone)]
pub(crate) struct ListingTimes<'a> {
    snapshot: &'a Snapshot,
    /// The configured offerings.
    pub(crate) offerings: BTreeMap<&'a OfferingId, &'a Offering>,
    /// The offerings that are no longer configured but still have machines, each with the time of the oldest listing
    /// that shows one.
    pub(crate) removed: BTreeMap<&'a OfferingId, Timestamp>,
    /// The time of the oldest listing. `None` unless every provider has been listed successfully.
    all_listed_at: Option<Timestamp>,
}

impl<'a> ListingTimes<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        // Collect in reverse, so that the first of two offerings with the same id wins.
        let offerings: BTreeMap<_, _> =
            snapshot.offerings.iter().rev().map(|offering| (&offering.id, offering)).collect();

        let mut removed: BTreeMap<&OfferingId, Timestamp> = BTreeMap::new();
        for listing in snapshot.listings.values() {
            let machines = listing.result.iter().flatten();
            for machine in machines.filter(|machine| !offerings.contains_key(&machine.offering)) {
                let oldest = removed.entry(&machine.offering).or_insert(listing.at);
                *oldest = listing.at.min(*oldest);
            }
        }
        Self { snapshot, offerings, removed, all_listed_at: all_listed_at(snapshot) }
    }

    /// When the newest listing of the offering's machines began. `None` if it failed, or if there has been none.
    pub(crate) fn listed_at(&self, offering: &OfferingId) -> Option<Timestamp> {
        match self.offerings.get(offering) {
            Some(offering) => time_if_successful(self.snapshot.listings.get(&offering.pool.provider)?),
            // The provider of a removed offering is unknown, so only all listings together show that it has no
            // machines.
            None => self.removed.get(offering).copied().or(self.all_listed_at),
        }
    }

    /// Whether the record's machine, which no listing shows, can be considered gone. That needs a successful listing
    /// that began after the record's last change. `node_is_up` says whether the workload lists the machine's node as
    /// up.
    pub(crate) fn has_vanished(&self, record: &Instance, node_is_up: bool) -> bool {
        // Ray and Kubernetes list dead nodes as up for a while, so the listing usually prevails over the node. There
        // are two exceptions. A removed offering may have lost its provider too, so that nothing lists its machines.
        // And a Polars worker is up only if it responds.
        let is_unconfigured = !self.offerings.contains_key(record.offering());
        let is_polars = self.snapshot.policy.polars().is_some();
        if node_is_up && (is_unconfigured || is_polars) {
            return false;
        }
        self.listed_at(record.offering()).is_some_and(|listed_at| listed_at > record.since())
    }
}

/// The time of the oldest listing, if every provider has been listed successfully.
fn all_listed_at(snapshot: &Snapshot) -> Option<Timestamp> {
    if !snapshot.offerings.iter().all(|offering| snapshot.listings.contains_key(&offering.pool.provider)) {
        return None;
    }
    let times: Option<Vec<Timestamp>> = snapshot.listings.values().map(time_if_successful).collect();
    times?.into_iter().min()
}

fn time_if_successful(listing: &Observed<Vec<CloudInstance>>) -> Option<Timestamp> {
    listing.result.is_ok().then_some(listing.at)
}
