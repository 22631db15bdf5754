//! The trait in front of the cloud.

use super::cloud::{Answer, FakeCloud, Habits};
use crate::{Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError};
use async_trait::async_trait;
use ostler_model::{CloudId, LaunchToken, Millis};
use parking_lot::Mutex;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

/// One caller's connection to a [`FakeCloud`]; a clone is another connection to the same cloud.
///
/// A slow answer waits until the cloud's time has come, so some other task must move it on.
#[derive(Debug, Clone)]
pub struct FakeProvider {
    site: String,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug)]
struct Shared {
    cloud: FakeCloud,
    waiting: Vec<Waker>,
}

impl FakeProvider {
    /// A connection to an empty cloud, see [`FakeCloud::new`].
    pub fn new(site: impl Into<String>, habits: Habits) -> Self {
        let site = site.into();
        let shared = Shared { cloud: FakeCloud::new(site.clone(), habits), waiting: Vec::new() };
        Self { site, shared: Arc::new(Mutex::new(shared)) }
    }

    /// A connection to the same cloud for another site.
    #[must_use]
    pub fn for_site(&self, site: impl Into<String>) -> Self {
        Self { site: site.into(), shared: self.shared.clone() }
    }

    /// Looks at the cloud or changes it: its time, its faults, its machines.
    pub fn with<R>(&self, act: impl FnOnce(&mut FakeCloud) -> R) -> R {
        let mut shared = self.shared.lock();
        let result = shared.cloud.for_site(&self.site, act);
        let waiting = std::mem::take(&mut shared.waiting);
        drop(shared);
        waiting.into_iter().for_each(Waker::wake);
        result
    }

    /// Moves the cloud's time forward.
    pub fn advance(&self, span: Millis) {
        self.with(|cloud| cloud.set_now(cloud.now() + span));
    }

    async fn deliver<T>(&self, answer: Answer<T>) -> Result<T, ProviderError> {
        poll_fn(|context| {
            let mut shared = self.shared.lock();
            if shared.cloud.now() >= answer.at {
                return Poll::Ready(());
            }
            shared.waiting.push(context.waker().clone());
            Poll::Pending
        })
        .await;
        answer.result
    }
}

#[async_trait]
impl Provider for FakeProvider {
    fn capabilities(&self) -> Capabilities {
        let habits = self.shared.lock().cloud.habits();
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            answers_within: Millis::secs(1),
            appears_within: habits.appears_in,
            gone_within: habits.stops_in,
            shows_tags: true,
            announces_ends: true,
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let answer = self.with(FakeCloud::list);
        self.deliver(answer).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let answer = self.with(|cloud| cloud.launch(spec, token));
        self.deliver(answer).await
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        self.with(|cloud| cloud.cancel(launch));
        Ok(())
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let answer = self.with(|cloud| cloud.terminate(id));
        self.deliver(answer).await
    }
}
