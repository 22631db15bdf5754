//! When the machines of each offering were last listed, and what it means that one is missing.

use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, Observed, Offering, OfferingId, Timestamp};

#[derive(Clone)]
pub(crate) struct Looks<'a> {
    snapshot: &'a Snapshot,
    pub(crate) offerings: BTreeMap<&'a OfferingId, &'a Offering>,
    /// Offerings that the configuration no longer has: when a provider that lists machines of it was looked at.
    pub(crate) removed: BTreeMap<&'a OfferingId, Timestamp>,
    /// The oldest listing, if all succeeded. Machines of a removed offering are in none of them if they are gone.
    all: Option<Timestamp>,
}

impl<'a> Looks<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        // Of two offerings with one name the first counts.
        let offerings: BTreeMap<_, _> =
            snapshot.offerings.iter().rev().map(|offering| (&offering.id, offering)).collect();
        let mut removed: BTreeMap<&OfferingId, Timestamp> = BTreeMap::new();
        for observed in snapshot.listings.values() {
            let machines = observed.result.iter().flatten();
            for machine in machines.filter(|machine| !offerings.contains_key(&machine.pool)) {
                let seen = removed.entry(&machine.pool).or_insert(observed.at);
                *seen = observed.at.min(*seen);
            }
        }
        let looked = |offering: &Offering| snapshot.listings.contains_key(&offering.pool.provider);
        let complete = snapshot.offerings.iter().all(looked);
        let looks: Option<Vec<Timestamp>> = snapshot.listings.values().map(at).collect();
        let all = looks.filter(|_| complete).and_then(|looks| looks.into_iter().min());
        Self { snapshot, offerings, removed, all }
    }

    pub(crate) fn at(&self, offering: &OfferingId) -> Option<Timestamp> {
        match self.offerings.get(offering) {
            Some(offering) => at(self.snapshot.listings.get(&offering.pool.provider)?),
            None => self.removed.get(offering).copied().or(self.all),
        }
    }

    /// The record's machine is not listed. Is it gone?
    pub(crate) fn has_vanished(&self, record: &Instance, node_is_up: bool) -> bool {
        // An offering may have left the configuration together with its provider, and nobody lists its machines then.
        let unlisted = !self.offerings.contains_key(record.offering());
        // Ray and Kubernetes list dead nodes as up for a while, but a Polars worker answers for itself.
        let answers = self.snapshot.policy.polars().is_some();
        let alive = (unlisted || answers) && node_is_up;
        !alive && self.at(record.offering()).is_some_and(|looked_at| looked_at > record.since())
    }
}

/// When a successful listing began.
fn at(observed: &Observed<Vec<CloudInstance>>) -> Option<Timestamp> {
    observed.result.is_ok().then_some(observed.at)
}
