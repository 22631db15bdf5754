//! Wraps a provider with a concurrency limit, a rate limit and timeouts.
//!
//! The rate limit adapts: when the provider throttles a call, the interval between calls doubles, and it shrinks again
//! with each call that is not throttled. Each provider has its own limits, so a slow one does not delay the others.
//!
//! A provider is a service that launches and terminates machines. Its *listing* is the result of [`Provider::list`]:
//! the machines that exist, and the *open* launches, which have no machine yet but may still get one.

use crate::clock::duration;
use crate::timeouts::with_timeout;
use ostler_config::{CallLimits, Deadlines};
use ostler_effective_config::{LatestListing, Restrictions};
use ostler_model::{CloudId, Failure, FailureClass, InstanceId, LaunchToken, Millis};
use ostler_provider::{Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError};
use parking_lot::Mutex;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// The default of `max_concurrent_calls`, which limits launches, cancellations and terminations. It is enough to keep
/// any provider busy, and low enough not to run out of connections when a thousand machines are terminated together.
const DEFAULT_CONCURRENT_CALLS: u32 = 64;
/// The least interval between two calls after the provider has throttled one.
const THROTTLED_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// The longest interval that throttling leads to. Calls must go on, because machines cost money until they are
/// terminated.
const THROTTLED_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// A provider with its limits, and a summary of its latest listing.
#[derive(Debug)]
pub(crate) struct ProviderClient {
    provider: Arc<dyn Provider>,
    limits: CallLimits,
    /// The timeout of each kind of call (the `deadlines` settings), for a provider that sets no timeout of its own.
    default_timeouts: Deadlines,
    /// Enforces `max_concurrent_calls`.
    permits: Semaphore,
    rate_limiter: Mutex<RateLimiter>,
    latest: Mutex<ListingSummary>,
}

/// What the latest successful listing contained, apart from its machines.
#[derive(Debug, Default)]
struct ListingSummary {
    warnings: Vec<String>,
    open_launches_and_restrictions: LatestListing,
}

/// Spaces out the calls to a provider.
#[derive(Debug)]
struct RateLimiter {
    /// The current interval between the starts of two calls.
    interval: Duration,
    /// When the next call may begin.
    next_call_at: Instant,
    /// When `interval` was last raised. Calls that began earlier say nothing about whether it is long enough now.
    slowed_at: Instant,
}

impl ProviderClient {
    pub(crate) fn new(provider: Arc<dyn Provider>, limits: CallLimits, default_timeouts: Deadlines) -> Self {
        let permits =
            Semaphore::new(limits.max_concurrent_calls.unwrap_or(DEFAULT_CONCURRENT_CALLS) as usize);
        let now = Instant::now();
        let rate_limiter =
            Mutex::new(RateLimiter { interval: min_interval(&limits), next_call_at: now, slowed_at: now });
        Self { provider, limits, default_timeouts, permits, rate_limiter, latest: Mutex::default() }
    }

    /// Whether this client wraps the same provider object with the same limits, so that a reload can keep it.
    pub(crate) fn matches(
        &self,
        provider: &Arc<dyn Provider>,
        limits: &CallLimits,
        default_timeouts: &Deadlines,
    ) -> bool {
        Arc::ptr_eq(&self.provider, provider)
            && self.limits == *limits
            && self.default_timeouts == *default_timeouts
    }

    pub(crate) fn capabilities(&self) -> Capabilities {
        self.provider.capabilities()
    }

    /// The provider's hint on where to learn more about the machine with this id, such as its log file.
    pub(crate) fn details(&self, id: &CloudId) -> Option<String> {
        self.provider.details(id)
    }

    /// The provider's hint on what a launch that has no machine yet is waiting for.
    pub(crate) fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        self.provider.launch_details(instance)
    }

    /// Lists the provider's machines, remembers the rest of the listing, and logs its new warnings.
    pub(crate) async fn list(&self) -> Result<Listing, Failure> {
        // A listing counts towards the rate limit, but does not wait for it or for a permit. Only one runs at a time,
        // and all decisions depend on it, so it must not queue behind hundreds of launches.
        self.reserve_start_time();
        let result = self.call(self.default_timeouts.list, self.provider.list()).await;

        let mut latest = self.latest.lock();
        if result.is_err() {
            latest.open_launches_and_restrictions.mark_outdated();
        }
        let listing = result?;

        for warning in listing.warnings.iter().filter(|warning| !latest.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        *latest = ListingSummary {
            warnings: listing.warnings.clone(),
            open_launches_and_restrictions: LatestListing::from_listing(&listing),
        };
        drop(latest);
        Ok(listing)
    }

    /// The warnings in the latest successful listing, for `ostler status`.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.latest.lock().warnings.clone()
    }

    /// The limits that the latest successful listing puts on pools, such as the minimum size of an Auto Scaling group.
    pub(crate) fn restrictions(&self) -> Restrictions {
        self.latest.lock().open_launches_and_restrictions.restrictions().clone()
    }

    pub(crate) async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, Failure> {
        let _permit = self.wait_for_limits().await;
        self.call(self.default_timeouts.launch, self.provider.launch(spec, token)).await
    }

    /// Whether a launch may still produce a machine. While the provider cannot be listed, that cannot be ruled out.
    pub(crate) fn may_be_open(&self, launch: &OpenLaunch) -> bool {
        self.latest.lock().open_launches_and_restrictions.may_be_open(launch)
    }

    /// Whether the latest successful listing has this launch as open. Only then can the provider cancel it.
    pub(crate) fn lists_as_open(&self, launch: &OpenLaunch) -> bool {
        self.latest.lock().open_launches_and_restrictions.lists_as_open(launch)
    }

    pub(crate) async fn cancel(&self, launch: &OpenLaunch) -> Result<(), Failure> {
        let _permit = self.wait_for_limits().await;
        self.call(self.default_timeouts.terminate, self.provider.cancel(launch)).await
    }

    pub(crate) async fn terminate(&self, id: &CloudId) -> Result<(), Failure> {
        let _permit = self.wait_for_limits().await;
        self.call(self.default_timeouts.terminate, self.provider.terminate(id)).await
    }

    /// Waits for the concurrency limit, and then for the rate limit. The caller holds the permit during its call.
    async fn wait_for_limits(&self) -> Option<tokio::sync::SemaphorePermit<'_>> {
        let permit = self.permits.acquire().await;
        tokio::time::sleep(self.reserve_start_time().saturating_duration_since(Instant::now())).await;
        permit.ok()
    }

    /// Reserves the earliest time at which the rate limit allows another call, and returns it.
    fn reserve_start_time(&self) -> Instant {
        let mut limiter = self.rate_limiter.lock();
        let start = limiter.next_call_at.max(Instant::now());
        limiter.next_call_at = start + limiter.interval;
        start
    }

    /// Awaits a call with a timeout, and adjusts the rate limit to its result.
    async fn call<T>(
        &self,
        default_timeout: Millis,
        call: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, Failure> {
        let start = Instant::now();

        // `limits.deadline` is the timeout that the user has set for this provider. Without one, a provider that is
        // known to need longer than the default gets that time.
        let sufficient_timeout = default_timeout.max(self.provider.capabilities().responds_within);
        let result = with_timeout(self.limits.deadline.unwrap_or(sufficient_timeout), call).await;

        let was_throttled = matches!(&result, Err(failure) if failure.class == FailureClass::Throttled);
        self.rate_limiter.lock().adjust(was_throttled, start, min_interval(&self.limits));
        result
    }
}

impl RateLimiter {
    /// Doubles the interval after a throttled call, and shortens it by an eighth after any other, down to
    /// `min_interval`.
    fn adjust(&mut self, was_throttled: bool, call_started_at: Instant, min_interval: Duration) {
        // Calls that were throttled together double the interval only once.
        if was_throttled && call_started_at >= self.slowed_at {
            self.interval =
                (self.interval * 2).clamp(THROTTLED_INTERVAL_MIN, THROTTLED_INTERVAL_MAX).max(min_interval);
            self.slowed_at = Instant::now();
            self.next_call_at = self.slowed_at + self.interval;
        } else if !was_throttled && self.interval > min_interval {
            // Once the interval is negligible, go straight back to the configured rate.
            let shorter = self.interval * 7 / 8;
            self.interval =
                if shorter < THROTTLED_INTERVAL_MIN / 4 { min_interval } else { shorter.max(min_interval) };
        }
    }
}

/// The interval between calls that `max_calls_per_second` requires, or zero without that setting.
fn min_interval(limits: &CallLimits) -> Duration {
    limits.max_calls_per_second.map_or(Duration::ZERO, |rate| duration(Millis::secs(1)) / rate.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use ostler_provider::fake::{Call, CallFaultKind, FakeProvider, Fault, Latencies};

    fn fake_client(settings: &str) -> (FakeProvider, ProviderClient) {
        let text = format!("workloads: {{}}\nproviders: {{p: {{type: process, command: 'true'{settings}}}}}");
        let config = configuration(&text);
        let provider = FakeProvider::new("site", Latencies::default());
        let limits = config.call_limits["p"].clone();
        let client = ProviderClient::new(Arc::new(provider.clone()), limits, config.deadlines);
        (provider, client)
    }

    async fn time_three_calls(client: &ProviderClient) -> Duration {
        let start = Instant::now();
        for _ in 0..3 {
            client.terminate(&"m".into()).await.expect("it is accepted");
        }
        start.elapsed()
    }

    #[tokio::test]
    async fn calls_keep_to_their_rate_and_deadline() {
        let (provider, client) = fake_client(", max_calls_per_second: 10, deadline: 100ms");
        assert!(time_three_calls(&client).await >= Duration::from_millis(200));
        let slow =
            Fault { call: Call::List, offering: None, times: 1, kind: CallFaultKind::Slow(Millis::secs(9)) };
        provider.with_cloud(|cloud| cloud.inject_fault(slow));
        let failure = client.list().await.expect_err("it is late");
        assert!(failure.message.contains("no answer within 100 ms"), "{failure}");
    }

    #[tokio::test]
    async fn throttling_slows_the_calls_down_for_a_while() {
        let (provider, client) = fake_client("");
        let throttled = CallFaultKind::Refuse(FailureClass::Throttled);
        provider.with_cloud(|cloud| {
            cloud.inject_fault(Fault { call: Call::Terminate, offering: None, times: 1, kind: throttled })
        });
        assert!(client.terminate(&"m".into()).await.is_err(), "the call is throttled");
        assert!(time_three_calls(&client).await >= THROTTLED_INTERVAL_MIN);
        for _ in 0..20 {
            client.terminate(&"m".into()).await.expect("it is accepted");
        }
        assert_eq!(client.rate_limiter.lock().interval, Duration::ZERO, "the interval is back at zero");
    }
}
