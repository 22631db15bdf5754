//! Tests a provider that runs code of the user, such as a command or a webhook, for `ostler check`. It launches and
//! terminates one real machine.
//!
//! This test, the *trial*, checks three properties that Ostler relies on:
//!
//! 1. A launched machine appears in the provider's listing of its machines, with the tags that the launch was given.
//! 2. Repeating the launch with the same idempotency token, even after a restart, creates no second machine.
//! 3. A terminated machine disappears from the listing.

use crate::clients::connections::LaunchContext;
use crate::clock::{duration, now};
use crate::timeouts::with_timeout;
use ostler_model::{CloudId, LaunchToken, Millis};
use ostler_provider::{LaunchSpec, Listing, Provider};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// The error code for a provider that violates one of the three properties.
const CODE: &str = "OSTLER-P407";
/// The wait between two listings.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The most leftover machines of interrupted trials that are terminated before a new trial.
const LEFTOVERS_MAX: usize = 100;

/// The number of the next trial in this process, which makes the names of its machines unique.
static NEXT_TRIAL: AtomicU32 = AtomicU32::new(1);

/// Launches, lists and terminates one machine. `restarted` is for the same kind of machine as `context`, but its
/// provider behaves as it would after a restart of Ostler.
///
/// # Errors
/// A message that says which call has failed or which property was violated, and what to do.
pub(crate) async fn check(context: &LaunchContext, restarted: &LaunchContext) -> Result<(), String> {
    // The provider of a trial lists only the machines of trials, so any that it lists now are leftovers.
    let provider = &*context.provider;
    for leftover in list(provider).await?.instances.iter().take(LEFTOVERS_MAX) {
        terminate(provider, &leftover.id).await?;
    }

    // Each trial needs a new name, because a launch token that was used before would create no machine.
    let name = format!("check-{}-{}", now().0, NEXT_TRIAL.fetch_add(1, Ordering::Relaxed));
    let spec = context.launch_spec(name.into(), 1);
    let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
    let id = launch(provider, &spec, &token).await?;

    let mut result = check_appears_in_listing(provider, &spec, &id).await;
    if result.is_ok() {
        result = check_launch_is_idempotent(provider, &*restarted.provider, &spec, &token, &id).await;
    }

    // Terminate the machine even if a check has failed, so that it does not keep running. The first error is reported.
    let termination = check_termination(provider, &spec, id).await;
    result.and(termination)
}

/// Checks that a launched machine appears in the listing in time, with the tags of its launch.
async fn check_appears_in_listing(
    provider: &dyn Provider,
    spec: &LaunchSpec,
    id: &CloudId,
) -> Result<(), String> {
    let limit = provider.capabilities().appears_within;
    let is_listed = |listing: &Listing| !machines_of_launch(listing, spec).is_empty();
    let listing = poll_listing(provider, limit, is_listed).await?;
    if is_listed(&listing) {
        return Ok(());
    }

    // If the listing had an entry that could not be parsed, that is the likely cause.
    let hint = listing.skipped.first().map(|reason| format!(" ({reason})")).unwrap_or_default();
    Err(format!(
        "`list` does not show machine {id:?} with its tags within {limit} of its launch{hint}: return the `tags` that \
         `launch` received, unchanged. The machine may still be running. Terminate it yourself [{CODE}]"
    ))
}

/// Checks that repeating a launch creates no second machine. Ostler repeats a launch whenever its response was lost.
async fn check_launch_is_idempotent(
    provider: &dyn Provider,
    restarted: &dyn Provider,
    spec: &LaunchSpec,
    token: &LaunchToken,
    id: &CloudId,
) -> Result<(), String> {
    // A different id is fine if it is the launch's only machine, because a machine's id may change while it starts.
    let second_id = launch(restarted, spec, token).await?;
    if second_id == *id || machines_of_launch(&list(provider).await?, spec) == [&second_id] {
        return Ok(());
    }

    terminate(restarted, &second_id).await?;
    Err(format!(
        "a repeated `launch` with the same `token` created a second machine, {second_id:?}. Return the id of the existing one, {id:?} [{CODE}]"
    ))
}

/// Terminates the machine of a launch, and checks that it disappears from the listing in time.
async fn check_termination(
    provider: &dyn Provider,
    spec: &LaunchSpec,
    launched_id: CloudId,
) -> Result<(), String> {
    // Prefer the id under which the machine is listed now.
    let id = machines_of_launch(&list(provider).await?, spec).first().map_or(launched_id, |id| (*id).clone());
    terminate(provider, &id).await?;

    let limit = provider.capabilities().gone_within;
    let is_gone = |listing: &Listing| listing.instances.iter().all(|machine| machine.id != id);
    if is_gone(&poll_listing(provider, limit, is_gone).await?) {
        return Ok(());
    }
    Err(format!(
        "machine {id:?} is still listed {limit} after `terminate`. Terminate it, and list only machines that exist. If that takes \
         longer, raise `gone_within` [{CODE}]"
    ))
}

/// The ids of the listed machines that have the tags of a launch. An id may differ from the one that the launch
/// returned.
fn machines_of_launch<'l>(listing: &'l Listing, spec: &LaunchSpec) -> Vec<&'l CloudId> {
    let launch = Some((spec.instance.clone(), spec.attempt));
    let machines = listing.instances.iter().filter(|machine| machine.launched_for == launch);
    machines.map(|machine| &machine.id).collect()
}

/// Lists the provider until `is_done` accepts a listing, or `timeout` has passed. Returns the last listing in either
/// case.
async fn poll_listing(
    provider: &dyn Provider,
    timeout: Millis,
    is_done: impl Fn(&Listing) -> bool,
) -> Result<Listing, String> {
    let start = Instant::now();
    loop {
        // Check the time first, so that the last listing begins after the timeout.
        let is_last_attempt = start.elapsed() > duration(timeout);
        let listing = list(provider).await?;
        if is_done(&listing) || is_last_attempt {
            return Ok(listing);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn launch(provider: &dyn Provider, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, String> {
    let timeout = provider.capabilities().responds_within;
    with_timeout(timeout, provider.launch(spec, token)).await.map_err(|failure| failure.message)
}

async fn terminate(provider: &dyn Provider, id: &CloudId) -> Result<(), String> {
    let timeout = provider.capabilities().responds_within;
    with_timeout(timeout, provider.terminate(id)).await.map_err(|failure| failure.message)
}

async fn list(provider: &dyn Provider) -> Result<Listing, String> {
    let timeout = provider.capabilities().responds_within;
    with_timeout(timeout, provider.list()).await.map_err(|failure| failure.message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use ostler_provider::fake::{FakeProvider, Latencies};
    use std::sync::Arc;

    fn context(provider: &FakeProvider) -> LaunchContext {
        let text = "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {cpu: {provider: p, max: 3, resources: {CPU: 1}}}}}\n\
                    providers: {p: {type: process, command: 'true'}}";
        let config = configuration(text).workloads.remove(0).offerings.remove(0);
        let provider = Arc::new(provider.clone());
        LaunchContext { provider, config, environment: Default::default(), name_variable: None }
    }

    #[tokio::test]
    async fn a_machine_may_get_another_id_while_it_starts() {
        // The machine gets its new id before it first appears in a listing.
        let habits = Latencies { boots_in: Millis(1), appears_in: Millis(2), ..Latencies::default() };
        let provider = FakeProvider::new("here", habits);
        provider.with_cloud(|cloud| cloud.rename_machines());
        let cloud = context(&provider);
        let time = async {
            loop {
                tokio::time::sleep(POLL_INTERVAL / 4).await;
                provider.advance(Millis(10));
            }
        };
        tokio::select! {
            biased;
            () = time => {}
            result = check(&cloud, &cloud) => assert_eq!(result, Ok(())),
        }
        assert_eq!(provider.with_cloud(|cloud| cloud.existing()), []);
    }

    #[tokio::test]
    async fn a_second_machine_for_one_token_is_detected_and_terminated() {
        let cloud = context(&FakeProvider::new("here", Latencies::default()));
        assert_eq!(check(&cloud, &cloud).await, Ok(()));
        // A separate fake cloud has never seen the token, so it launches a second machine.
        let other = FakeProvider::new("here", Latencies::default());
        let forgetful = context(&other);
        for _ in 0..3 {
            assert_eq!(check(&forgetful, &forgetful).await, Ok(()));
        }
        let broken = check(&cloud, &forgetful).await.expect_err("it makes another machine");
        let expected = "a repeated `launch` with the same `token` created a second machine, \"fake-4\"";
        assert!(broken.starts_with(expected), "{broken}");
        assert_eq!(other.with_cloud(|cloud| cloud.existing()), []);
    }
}
