//! Caches the latest result of the user's `list` command or webhook. A termination must find its machine there first,
//! so that only Ostler's own machines are ever terminated.
//!
//! With one listing per termination, the cost of a scale-down would grow with the square of the cluster's size.

use ostler_model::{CloudId, CloudInstance};
use ostler_provider::{Listing, ProviderError};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Instant;

/// The machines of the most recently started listing that has succeeded.
#[derive(Debug, Default)]
pub(crate) struct ListingCache {
    cached: Mutex<CachedListing>,
    /// Held while a termination refreshes the cache, so that concurrent terminations share that listing.
    refreshing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct CachedListing {
    /// When the listing was started. `None` before the first listing.
    began: Option<Instant>,
    machines: BTreeMap<CloudId, CloudInstance>,
}

impl ListingCache {
    /// Stores a listing that was started at `began`, unless the cache has a later one.
    pub(crate) fn store(&self, began: Instant, listing: &Listing) {
        let mut cached = self.lock();
        if cached.began < Some(began) {
            let machines = listing.instances.iter().map(|machine| (machine.id.clone(), machine.clone()));
            *cached = CachedListing { began: Some(began), machines: machines.collect() };
        }
    }

    /// Looks up a machine in a listing that was started at `since` or later. If the cache is older, awaits `list`,
    /// which must call [`store`](Self::store).
    pub(crate) async fn find(
        &self,
        id: &CloudId,
        since: Instant,
        list: impl Future<Output = Result<Listing, ProviderError>>,
    ) -> Result<Option<CloudInstance>, ProviderError> {
        let is_current = || self.lock().began >= Some(since);
        if !is_current() {
            let _refreshing = self.refreshing.lock().await;
            if !is_current() {
                list.await?;
            }
        }
        Ok(self.lock().machines.get(id).cloned())
    }

    /// Removes a machine whose termination was accepted.
    pub(crate) fn remove(&self, id: &CloudId) {
        self.lock().machines.remove(id);
    }

    fn lock(&self) -> MutexGuard<'_, CachedListing> {
        self.cached.lock()
    }
}
