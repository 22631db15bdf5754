//! Calls to one provider: how many at a time, how many in a second, and how long each may take. A provider that says it is
//! asked too often is asked more slowly, and no other is.

use crate::clock::duration;
use crate::run::sources::within;
use ostler_config::{CallLimits, Deadlines};
use ostler_effective_config::{LatestListing, Restrictions};
use ostler_model::{CloudId, Failure, FailureClass, InstanceId, LaunchToken, Millis};
use ostler_provider::{Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError};
use parking_lot::Mutex;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Launches and terminations in progress, unless the configuration says otherwise. Enough to keep any provider busy, few
/// enough not to run out of connections when a thousand machines end together.
const AT_ONCE: u32 = 64;
/// Between two calls after the first complaint; doubled with each further one.
const SLOWER: Duration = Duration::from_millis(50);
/// Machines cost money until the provider is asked to terminate them, so the calls go on.
const SLOWEST: Duration = Duration::from_secs(2);

/// A provider, and the way to call it.
#[derive(Debug)]
pub(crate) struct Calls {
    provider: Arc<dyn Provider>,
    limits: CallLimits,
    deadlines: Deadlines,
    slots: Semaphore,
    pace: Mutex<Pace>,
    said: Mutex<Said>,
}

/// What the latest listing said beside its machines.
#[derive(Debug, Default)]
struct Said {
    warnings: Vec<String>,
    listing: LatestListing,
}

#[derive(Debug)]
struct Pace {
    /// Between two calls.
    interval: Duration,
    /// When the next one may begin.
    next: Instant,
    /// When this pace was set. Calls that began before say nothing about it.
    since: Instant,
}

impl Calls {
    pub(crate) fn new(provider: Arc<dyn Provider>, limits: CallLimits, deadlines: Deadlines) -> Self {
        let (slots, now) =
            (Semaphore::new(limits.max_concurrent_calls.unwrap_or(AT_ONCE) as usize), Instant::now());
        let pace = Mutex::new(Pace { interval: shortest(&limits), next: now, since: now });
        Self { provider, limits, deadlines, slots, pace, said: Mutex::default() }
    }

    /// Is it the same provider with the same limits? Then it also keeps its pace.
    pub(crate) fn is_like(
        &self,
        provider: &Arc<dyn Provider>,
        limits: &CallLimits,
        deadlines: &Deadlines,
    ) -> bool {
        Arc::ptr_eq(&self.provider, provider) && self.limits == *limits && self.deadlines == *deadlines
    }

    pub(crate) fn capabilities(&self) -> Capabilities {
        self.provider.capabilities()
    }

    pub(crate) fn details(&self, id: &CloudId) -> Option<String> {
        self.provider.details(id)
    }

    pub(crate) fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        self.provider.launch_details(instance)
    }

    /// There is one listing at a time, and everything depends on it: it does not wait behind hundreds of launches.
    pub(crate) async fn list(&self) -> Result<Listing, Failure> {
        self.reserve();
        let listing = self.call(self.deadlines.list, self.provider.list()).await;
        let mut said = self.said.lock();
        if listing.is_err() {
            said.listing.mark_outdated();
        }
        let listing = listing?;

        for warning in listing.warnings.iter().filter(|warning| !said.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        *said = Said { warnings: listing.warnings.clone(), listing: LatestListing::of(&listing) };
        drop(said);
        Ok(listing)
    }

    /// What a person should know.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.said.lock().warnings.clone()
    }

    pub(crate) fn restrictions(&self) -> Restrictions {
        self.said.lock().listing.restrictions().clone()
    }

    pub(crate) async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, Failure> {
        let _slot = self.turn().await;
        self.call(self.deadlines.launch, self.provider.launch(spec, token)).await
    }

    /// See [`LatestListing::may_be_open`].
    pub(crate) fn may_be_open(&self, launch: &OpenLaunch) -> bool {
        self.said.lock().listing.may_be_open(launch)
    }

    /// See [`LatestListing::lists_as_open`].
    pub(crate) fn lists_as_open(&self, launch: &OpenLaunch) -> bool {
        self.said.lock().listing.lists_as_open(launch)
    }

    pub(crate) async fn cancel(&self, launch: &OpenLaunch) -> Result<(), Failure> {
        let _slot = self.turn().await;
        self.call(self.deadlines.terminate, self.provider.cancel(launch)).await
    }

    pub(crate) async fn terminate(&self, id: &CloudId) -> Result<(), Failure> {
        let _slot = self.turn().await;
        self.call(self.deadlines.terminate, self.provider.terminate(id)).await
    }

    async fn turn(&self) -> Option<tokio::sync::SemaphorePermit<'_>> {
        let slot = self.slots.acquire().await;
        tokio::time::sleep(self.reserve().saturating_duration_since(Instant::now())).await;
        slot.ok()
    }

    /// When the next call may begin.
    fn reserve(&self) -> Instant {
        let mut pace = self.pace();
        let at = pace.next.max(Instant::now());
        pace.next = at + pace.interval;
        at
    }

    /// A provider that needs longer than the general deadline gets its time, unless it has a deadline of its own.
    async fn call<T>(
        &self,
        deadline: Millis,
        call: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, Failure> {
        let begun = Instant::now();
        let deadline = deadline.max(self.provider.capabilities().answers_within);
        let result = within(self.limits.deadline.unwrap_or(deadline), call).await;
        let throttled = matches!(&result, Err(failure) if failure.class == FailureClass::Throttled);
        self.pace().learn(throttled, begun, shortest(&self.limits));
        result
    }

    fn pace(&self) -> parking_lot::MutexGuard<'_, Pace> {
        self.pace.lock()
    }
}

impl Pace {
    /// Half as fast after a complaint, and a little faster after each call without one.
    fn learn(&mut self, throttled: bool, begun: Instant, shortest: Duration) {
        if throttled && begun >= self.since {
            self.interval = (self.interval * 2).clamp(SLOWER, SLOWEST).max(shortest);
            self.since = Instant::now();
            self.next = self.since + self.interval;
        } else if !throttled && self.interval > shortest {
            let faster = self.interval * 7 / 8;
            self.interval = if faster < SLOWER / 4 { shortest } else { faster.max(shortest) };
        }
    }
}

fn shortest(limits: &CallLimits) -> Duration {
    limits.max_calls_per_second.map_or(Duration::ZERO, |rate| duration(Millis::secs(1)) / rate.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use ostler_provider::fake::{Call, FakeProvider, Fault, Habits, Trouble};

    fn calls(settings: &str) -> (FakeProvider, Calls) {
        let text = format!("workloads: {{}}\nproviders: {{p: {{type: process, command: 'true'{settings}}}}}");
        let config = configuration(&text);
        let provider = FakeProvider::new("site", Habits::default());
        let limits = config.call_limits["p"].clone();
        let calls = Calls::new(Arc::new(provider.clone()), limits, config.deadlines);
        (provider, calls)
    }

    async fn three_calls(calls: &Calls) -> Duration {
        let begun = Instant::now();
        for _ in 0..3 {
            calls.terminate(&"m".into()).await.expect("it is accepted");
        }
        begun.elapsed()
    }

    #[tokio::test]
    async fn calls_keep_to_their_rate_and_deadline() {
        let (provider, calls) = calls(", max_calls_per_second: 10, deadline: 100ms");
        assert!(three_calls(&calls).await >= Duration::from_millis(200));
        let slow = Fault { call: Call::List, pool: None, times: 1, trouble: Trouble::Slow(Millis::secs(9)) };
        provider.with(|cloud| cloud.order(slow));
        let failure = calls.list().await.expect_err("it is late");
        assert!(failure.message.contains("no answer within 100 ms"), "{failure}");
    }

    #[tokio::test]
    async fn a_provider_that_is_asked_too_often_is_asked_more_slowly_for_a_while() {
        let (provider, calls) = calls("");
        let trouble = Trouble::Refuse(FailureClass::Throttled);
        provider.with(|cloud| cloud.order(Fault { call: Call::Terminate, pool: None, times: 1, trouble }));
        assert!(calls.terminate(&"m".into()).await.is_err(), "asked too often");
        assert!(three_calls(&calls).await >= SLOWER);
        for _ in 0..20 {
            calls.terminate(&"m".into()).await.expect("it is accepted");
        }
        assert_eq!(calls.pace().interval, Duration::ZERO, "all is well again");
    }
}
