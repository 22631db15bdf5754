//! Validates each provider's listing (the machines that it reports) against the instance records (Ostler's stored state
//! of each machine) before any plan uses it.
//!
//! Validation makes three corrections. It adds the workload's own machines that were found outside of the configured
//! groups (`strays.rs`). It treats the listing as failed if suspiciously many machines are missing
//! (`missing_machines.rs`). It also replaces creation times that lie in the future.
//!
//! A *workload* is one autoscaled cluster, and a *session* is the engine's state for it. A listing's [`ListingCaveats`]
//! say in which ways it may be incomplete.

mod missing_machines;
mod strays;

pub use strays::add_own_strays;

use crate::input::ListingCaveats;
use crate::workload_session::WorkloadSession;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use missing_machines::MissingMachineGuard;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, Observed, ProviderId, Timestamp, WorkloadId};
use ostler_planner::Listings;

/// The result of one poll of a provider.
type Listing = Observed<Vec<CloudInstance>>;

/// Holds new listings until they can be validated, and the state that validation keeps for each provider.
#[derive(Debug, Default)]
pub(crate) struct ListingValidator {
    /// The latest listing of each provider that has not been validated yet.
    pending: BTreeMap<ProviderId, PendingListing>,
    /// The providers that have had a listing validated since the last [`Self::take_updated_providers`].
    updated_providers: BTreeSet<ProviderId>,
    guards: BTreeMap<ProviderId, MissingMachineGuard>,
}

#[derive(Debug)]
struct PendingListing {
    listing: Listing,
    caveats: ListingCaveats,
}

impl ListingValidator {
    /// Stores a listing for validation, replacing an older pending listing of the same provider.
    pub(crate) fn enqueue(&mut self, provider: ProviderId, listing: Listing, caveats: ListingCaveats) {
        self.pending.insert(provider, PendingListing { listing, caveats });
    }

    pub(crate) fn pending_listings(&self) -> impl Iterator<Item = &Listing> {
        self.pending.values().map(|pending| &pending.listing)
    }

    /// Returns the providers that have had a listing validated since the previous call.
    pub(crate) fn take_updated_providers(&mut self) -> BTreeSet<ProviderId> {
        core::mem::take(&mut self.updated_providers)
    }

    /// Validates the pending listings, moves them into `listings`, and notifies the sessions that use their providers.
    pub(crate) fn validate_pending(
        &mut self,
        now: Timestamp,
        sessions: &mut BTreeMap<WorkloadId, WorkloadSession>,
        listings: &mut Listings,
    ) {
        // The first two corrections need the records. So a listing with caveats stays pending until all are loaded.
        let are_all_loaded = sessions.values().all(|session| session.is_loaded);
        let ready = self
            .pending
            .extract_if(.., |_, pending| are_all_loaded || pending.caveats == ListingCaveats::default());

        for (provider, PendingListing { mut listing, caveats }) in ready {
            if let Ok(machines) = &mut listing.result {
                let records = sessions.values().flat_map(|session| session.records.values());
                add_own_strays(machines, caveats.strays, records);
            }
            if caveats.may_omit_machines {
                let records = sessions.values().flat_map(|session| records_of_provider(session, &provider));
                self.guards.entry(provider.clone()).or_default().validate(&mut listing, records, now);
            }
            let previous = listings.get(&provider);
            clamp_creation_times(&mut listing, previous, now);

            let is_unchanged = previous.is_some_and(|previous| previous.result == listing.result);
            for session in sessions.values_mut() {
                if session.providers().any(|used| *used == provider) {
                    session.record_listing(is_unchanged);
                }
            }
            self.updated_providers.insert(provider.clone());
            listings.insert(provider, listing);
        }
    }
}

/// The session's records whose offering (kind of machine) is configured with this provider.
fn records_of_provider<'s>(
    session: &'s WorkloadSession,
    provider: &ProviderId,
) -> impl Iterator<Item = &'s Instance> {
    let mut offering_ids = BTreeSet::new();
    let mut whole_pools = BTreeSet::new();
    for offering in
        session.shortlist.configured().iter().filter(|offering| offering.pool.provider == *provider)
    {
        offering_ids.insert(&offering.id);
        if session.shortlist.is_representative(offering) {
            whole_pools.insert(offering.pool.name.as_str());
        }
    }
    session.records.values().filter(move |record| {
        offering_ids.contains(record.offering()) || whole_pools.contains(record.offering().presumed_pool())
    })
}

/// Replaces each creation time that lies in the future with the time at which the machine was first listed. The
/// provider's clock may be ahead of Ostler's, and timeouts that start in the future would not expire.
fn clamp_creation_times(listing: &mut Listing, previous: Option<&Listing>, now: Timestamp) {
    let Ok(machines) = &mut listing.result else { return };
    let previous_machines = previous.and_then(|previous| previous.result.as_deref().ok()).unwrap_or_default();

    for machine in machines.iter_mut().filter(|machine| machine.created_at > Some(now)) {
        let earlier = previous_machines
            .iter()
            .find(|earlier| earlier.id == machine.id && earlier.offering == machine.offering);
        machine.created_at = earlier.and_then(|earlier| earlier.created_at).or(Some(now));
    }
}
