//! Copies the state of a [`WorkloadSession`] into the [`Snapshot`] that the planner works on.

use super::WorkloadSession;
use crate::node_matching::match_nodes_to_machines;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, InstanceId, Observed, Offering, Timestamp, WorkloadId};
use ostler_planner::{Listings, Snapshot};

impl WorkloadSession {
    /// The spot offerings that the provider may launch for an instance instead of the requested one. They are chosen on
    /// the first call for a launch, and then stay the same.
    pub(crate) fn spot_alternatives(
        &mut self,
        now: Timestamp,
        listings: &Listings,
        instance: &InstanceId,
    ) -> Vec<Offering> {
        let requested = self.records.get(instance).map(Instance::offering);
        if self.spot_alternatives.get(instance).is_none()
            && let Some(offering) =
                self.setup.offerings.iter().find(|offering| Some(&offering.id) == requested)
            && offering.is_spot()
        {
            let pool = offering.pool.name.clone();
            let snapshot = self.take_snapshot(now, listings);
            self.spot_alternatives.update(&self.shortlist.including_pool(&pool), &snapshot);
        }
        self.spot_alternatives.get(instance).unwrap_or_default().to_vec()
    }

    /// Copies everything that the planner needs. If the demand has changed, the offerings are narrowed again.
    pub(super) fn take_snapshot(&mut self, now: Timestamp, listings: &Listings) -> Snapshot {
        let workload = &self.setup.workload;
        let mut instances: Vec<Instance> = self.records.values().cloned().collect();
        instances.sort_by_cached_key(Instance::serial);
        let mut snapshot = Snapshot {
            now,
            workload: workload.clone(),
            policy: self.setup.policy.clone(),
            offerings: Vec::new(),
            state: self.observation.clone(),
            listings: listings
                .iter()
                .map(|(provider, listing)| (provider.clone(), filter_listing(listing, workload)))
                .collect(),
            reports: self.reports.clone(),
            instances,
            memory: self.memory.clone(),
            last_search: self.setup.policy.kubernetes().and_then(|_| self.searches.result(now)),
        };

        // The shortlist depends on the rest of the snapshot, so the offerings are filled in last.
        if let Some(offerings) = self.shortlist.update(&snapshot) {
            self.setup.offerings = self.memory.overrides.capped(offerings);
        }
        snapshot.offerings = self.setup.policy.offerings_at(&self.setup.offerings, now);

        // The Polars scheduler's last request may have been stored although the scheduler got an error instead of the
        // reply. The scheduler then keeps using the workers that it asked to delete, so that list must expire.
        if let Some(target) = &self.memory.polars.target
            && target.accepted_at <= self.missed_requests_until
        {
            snapshot.memory.record_missed_requests(now);
        }

        match_nodes_to_machines(&mut snapshot);
        snapshot
    }
}

/// Copies a listing with only the machines of one workload.
fn filter_listing(
    listing: &Observed<Vec<CloudInstance>>,
    workload: &WorkloadId,
) -> Observed<Vec<CloudInstance>> {
    let result = match &listing.result {
        Ok(machines) => {
            let mut filtered = Vec::with_capacity(machines.len());
            filtered.extend(machines.iter().filter(|machine| machine.workload == *workload).cloned());
            Ok(filtered)
        }
        Err(failure) => Err(failure.clone()),
    };
    Observed { at: listing.at, result }
}
