//! Retries and cancels the launch of one machine.
//!
//! A launch call that fails may leave an *open launch* behind: a request at the provider that can still become a
//! machine. After each failure, [`LaunchRetry`] decides whether to repeat the call with the same idempotency token, to
//! cancel the open launch, or to report the failure. This module makes those calls, and waits between them.

use crate::clients::provider_client::ProviderClient;
use crate::clock::duration;
use ostler_engine::{LaunchRetry, RetryStep};
use ostler_model::{Failure, FailureClass, LaunchToken, Millis};
use ostler_provider::{LaunchSpec, OpenLaunch};
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// Repeats a launch call until it succeeds or [`LaunchRetry`] gives up. A launch that is still open after `timeout` is
/// cancelled.
///
/// `current_provider` is called before each attempt, because a reload may replace the client. It returns `None` once
/// this process must not launch any more.
pub(super) async fn launch_with_retries(
    current_provider: impl Fn() -> Option<Arc<ProviderClient>>,
    spec: &LaunchSpec,
    token: &LaunchToken,
    timeout: Millis,
) -> Result<(), Failure> {
    let launch = OpenLaunch::new(spec, token);
    let start = Instant::now();
    let mut retry = LaunchRetry::new(timeout);

    while let Some(provider) = current_provider() {
        let Err(failure) = provider.launch(spec, token).await else { return Ok(()) };
        let elapsed = Millis(u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX));

        match retry.next(failure.class, elapsed, provider.may_be_open(&launch)) {
            RetryStep::Wait(wait) => sleep(duration(wait)).await,
            RetryStep::Cancel => {
                if let Some(provider) = current_provider()
                    && let Err(failure) = provider.cancel(&launch).await
                {
                    tracing::warn!(%token, %failure, "cannot cancel a launch, so its machine may still appear");
                }
                return Err(failure);
            }
            RetryStep::Report => return Err(failure),
        }
    }

    let message = format!("this Ostler no longer launches machines in pool {} [OSTLER-D006]", spec.offering);
    Err(Failure::new(FailureClass::Transient, message))
}

/// Waits until the launch is no longer needed and can be cancelled, because the provider lists it as open. Returns the
/// provider's client, so that the caller can cancel the launch.
pub(super) async fn wait_until_cancellable(
    current_provider: impl Fn() -> Option<Arc<ProviderClient>>,
    launch: &OpenLaunch,
    is_unneeded: impl Fn() -> bool,
) -> Arc<ProviderClient> {
    loop {
        sleep(duration(LaunchRetry::LONGEST_WAIT)).await;
        if is_unneeded()
            && let Some(provider) = current_provider()
            && provider.lists_as_open(launch)
        {
            return provider;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use ostler_model::CloudId;
    use ostler_provider::{Capabilities, Listing, Provider, ProviderError, ServedPool};
    use parking_lot::Mutex;

    const TIMEOUT: Millis = Millis::secs(600);

    /// A provider whose launches always fail. If `listing` is `None`, listing fails too.
    #[derive(Debug)]
    struct Stalled {
        listing: Option<Listing>,
        is_cancelled: Mutex<bool>,
    }

    fn no_answer() -> ProviderError {
        ProviderError::new(FailureClass::Transient, "OSTLER-P001", "no answer")
    }

    #[async_trait::async_trait]
    impl Provider for Stalled {
        fn capabilities(&self) -> Capabilities {
            Capabilities::default()
        }
        async fn list(&self) -> Result<Listing, ProviderError> {
            self.listing.clone().ok_or_else(no_answer)
        }
        async fn launch(&self, _: &LaunchSpec, _: &LaunchToken) -> Result<CloudId, ProviderError> {
            Err(no_answer())
        }
        async fn cancel(&self, _: &OpenLaunch) -> Result<(), ProviderError> {
            *self.is_cancelled.lock() = true;
            Ok(())
        }
        async fn terminate(&self, _: &CloudId) -> Result<(), ProviderError> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_launch_that_may_be_open_fails_only_once_it_is_cancelled() {
        let config = configuration("workloads: {}\nproviders: {p: {type: process, command: 'true'}}");
        let spec = ServedPool { workload: "w".into(), offering: "p".into(), template: Default::default() }
            .dry_run_spec();
        let token = LaunchToken::from_attempt(&spec.instance, 1);
        let open = Listing { open_launches: vec![OpenLaunch::new(&spec, &token)], ..Listing::default() };

        for (listing, may_be_open) in [(Some(open), true), (None, true), (Some(Listing::default()), false)] {
            let provider = Arc::new(Stalled { listing, is_cancelled: Mutex::new(false) });
            let client = Arc::new(ProviderClient::new(
                provider.clone(),
                config.call_limits["p"].clone(),
                config.deadlines,
            ));
            let _listed_or_not = client.list().await;

            let start = Instant::now();
            launch_with_retries(|| Some(client.clone()), &spec, &token, TIMEOUT)
                .await
                .expect_err("no machine comes");
            assert_eq!(start.elapsed() >= duration(TIMEOUT), may_be_open, "{provider:?}");
            assert_eq!(*provider.is_cancelled.lock(), may_be_open, "{provider:?}");
        }
    }
}
