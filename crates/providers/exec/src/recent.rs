//! The newest listing, shared by all terminations. One listing for each would make their work grow with the square of
//! the cluster's size.

use ostler_model::{CloudId, CloudInstance};
use ostler_provider::{Listing, ProviderError};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Recent {
    newest: Mutex<Newest>,
    /// Held while a listing is made for a termination, so that others can wait for it.
    refreshing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Newest {
    began: Option<Instant>,
    machines: BTreeMap<CloudId, CloudInstance>,
}

impl Recent {
    pub(crate) fn remember(&self, began: Instant, listing: &Listing) {
        let mut newest = self.lock();
        if newest.began < Some(began) {
            let machines = listing.instances.iter().map(|machine| (machine.id.clone(), machine.clone()));
            *newest = Newest { began: Some(began), machines: machines.collect() };
        }
    }

    /// The machine as a listing shows it that began at `since` or later. `list` makes one if there is none.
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

    /// The machine is going away, so the listing is outdated for it.
    pub(crate) fn forget(&self, id: &CloudId) {
        self.lock().machines.remove(id);
    }

    fn lock(&self) -> MutexGuard<'_, Newest> {
        self.newest.lock()
    }
}
