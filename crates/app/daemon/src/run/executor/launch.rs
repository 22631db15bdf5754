//! Makes the calls of a launch, and waits between them, as [`LaunchRetry`] decides.

use crate::clients::calls::Calls;
use crate::clock::duration;
use ostler_engine::{LaunchRetry, RetryStep};
use ostler_model::{Failure, FailureClass, LaunchToken, Millis};
use ostler_provider::{LaunchSpec, OpenLaunch};
use std::sync::Arc;
use tokio::time::{Instant, sleep};

/// `provider` follows reloads, and returns `None` once this Ostler must not launch any more. An open launch
/// is cancelled after `limit`.
pub(super) async fn until_decided(
    provider: impl Fn() -> Option<Arc<Calls>>,
    spec: &LaunchSpec,
    token: &LaunchToken,
    limit: Millis,
) -> Result<(), Failure> {
    let launch = OpenLaunch::of(spec, token);
    let begun = Instant::now();
    let mut retry = LaunchRetry::new(limit);

    while let Some(current) = provider() {
        let Err(failure) = current.launch(spec, token).await else { return Ok(()) };
        let elapsed = Millis(u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX));

        match retry.next(failure.class, elapsed, current.may_be_open(&launch)) {
            RetryStep::Wait(wait) => sleep(duration(wait)).await,
            RetryStep::Cancel => {
                if let Some(current) = provider()
                    && let Err(failure) = current.cancel(&launch).await
                {
                    tracing::warn!(%token, %failure, "cannot cancel a launch, so its machine may still appear");
                }
                return Err(failure);
            }
            RetryStep::Report => return Err(failure),
        }
    }

    let message = format!("this Ostler no longer launches machines in pool {} [OSTLER-D006]", spec.pool);
    Err(Failure::new(FailureClass::Transient, message))
}

/// Returns the provider once nothing needs the launch, and the provider could withdraw it.
pub(super) async fn until_cancellable(
    provider: impl Fn() -> Option<Arc<Calls>>,
    launch: &OpenLaunch,
    is_unneeded: impl Fn() -> bool,
) -> Arc<Calls> {
    loop {
        sleep(duration(LaunchRetry::LONGEST_WAIT)).await;
        if is_unneeded()
            && let Some(current) = provider().filter(|current| current.lists_as_open(launch))
        {
            return current;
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

    const LIMIT: Millis = Millis::secs(600);

    /// It never has a machine. Without a listing, it cannot be listed either.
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
        let spec =
            ServedPool { workload: "w".into(), pool: "p".into(), template: Default::default() }.trial();
        let token = LaunchToken::of(&spec.instance, 1);
        let open = Listing { open_launches: vec![OpenLaunch::of(&spec, &token)], ..Listing::default() };

        for (listing, may_be_open) in [(Some(open), true), (None, true), (Some(Listing::default()), false)] {
            let provider = Arc::new(Stalled { listing, is_cancelled: Mutex::new(false) });
            let calls =
                Arc::new(Calls::new(provider.clone(), config.call_limits["p"].clone(), config.deadlines));
            let _listed_or_not = calls.list().await;

            let begun = Instant::now();
            until_decided(|| Some(calls.clone()), &spec, &token, LIMIT).await.expect_err("no machine comes");
            assert_eq!(begun.elapsed() >= duration(LIMIT), may_be_open, "{provider:?}");
            assert_eq!(*provider.is_cancelled.lock(), may_be_open, "{provider:?}");
        }
    }
}
