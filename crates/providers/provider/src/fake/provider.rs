//! Implements the asynchronous [`Provider`] trait on top of the synchronous [`FakeCloud`].

use super::cloud::{FakeCloud, Latencies, Response};
use crate::{Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError};
use async_trait::async_trait;
use ostler_model::{CloudId, LaunchToken, Millis};
use parking_lot::Mutex;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

/// One caller's connection to a [`FakeCloud`]; a clone is another connection to the same cloud.
///
/// A delayed response waits for the cloud's clock, so another task must advance that clock.
#[derive(Debug, Clone)]
pub struct FakeProvider {
    /// The installation of Ostler for which this connection makes its calls. It sees only that site's machines.
    site: String,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug)]
struct Shared {
    cloud: FakeCloud,
    /// The calls whose responses have not arrived yet. They are woken after each access to the cloud.
    waiting: Vec<Waker>,
}

impl FakeProvider {
    /// A connection to an empty cloud, see [`FakeCloud::new`].
    pub fn new(site: impl Into<String>, latencies: Latencies) -> Self {
        let site = site.into();
        let shared = Shared { cloud: FakeCloud::new(site.clone(), latencies), waiting: Vec::new() };
        Self { site, shared: Arc::new(Mutex::new(shared)) }
    }

    /// A connection to the same cloud for another site.
    #[must_use]
    pub fn for_site(&self, site: impl Into<String>) -> Self {
        Self { site: site.into(), shared: self.shared.clone() }
    }

    /// Runs `action` on the cloud as this connection's site, for example to move the clock or inject a fault.
    pub fn with_cloud<R>(&self, action: impl FnOnce(&mut FakeCloud) -> R) -> R {
        let mut shared = self.shared.lock();
        let result = shared.cloud.for_site(&self.site, action);
        let waiting = std::mem::take(&mut shared.waiting);
        drop(shared);
        for waker in waiting {
            waker.wake();
        }
        result
    }

    /// Moves the cloud's time forward.
    pub fn advance(&self, span: Millis) {
        self.with_cloud(|cloud| cloud.set_now(cloud.now() + span));
    }

    /// Waits until the cloud's clock reaches the response's arrival time.
    async fn deliver<T>(&self, response: Response<T>) -> Result<T, ProviderError> {
        poll_fn(|context| {
            let mut shared = self.shared.lock();
            if shared.cloud.now() >= response.at {
                return Poll::Ready(());
            }
            shared.waiting.push(context.waker().clone());
            Poll::Pending
        })
        .await;
        response.result
    }
}

#[async_trait]
impl Provider for FakeProvider {
    fn capabilities(&self) -> Capabilities {
        let latencies = self.shared.lock().cloud.latencies();
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            responds_within: Millis::secs(1),
            appears_within: latencies.appears_in,
            gone_within: latencies.stops_in,
            shows_tags: true,
            has_termination_notices: true,
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let response = self.with_cloud(FakeCloud::list);
        self.deliver(response).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let response = self.with_cloud(|cloud| cloud.launch(spec, token));
        self.deliver(response).await
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        self.with_cloud(|cloud| cloud.cancel(launch));
        Ok(())
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let response = self.with_cloud(|cloud| cloud.terminate(id));
        self.deliver(response).await
    }
}
