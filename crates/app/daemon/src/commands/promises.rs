//! One machine of a pool from launch to end, to see whether a command or webhook does what Ostler relies on.

use crate::clients::connections::LaunchContext;
use crate::clock::{duration, now};
use crate::run::sources::within;
use ostler_model::{CloudId, LaunchToken, Millis};
use ostler_provider::{LaunchSpec, Listing, Provider};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// A broken promise.
const CODE: &str = "OSTLER-P407";
/// Between two looks.
const PAUSE: Duration = Duration::from_millis(200);
/// Machines that an interrupted check has left behind are ended first.
const LEFT_OVER: usize = 100;

/// How many have begun.
static CHECKS: AtomicU32 = AtomicU32::new(1);

/// Launches, lists and terminates one machine.
///
/// # Errors
/// Which promise was broken, and what to do.
pub(crate) async fn check(context: &LaunchContext, restarted: &LaunchContext) -> Result<(), String> {
    let provider = &*context.provider;
    for old in list(provider).await?.instances.iter().take(LEFT_OVER) {
        terminate(provider, &old.id).await?;
    }
    // New in each check: a token never makes a second machine.
    let name = format!("check-{}-{}", now().0, CHECKS.fetch_add(1, Ordering::Relaxed));
    let spec = context.spec(name.into(), 1);
    let token = LaunchToken::of(&spec.instance, spec.attempt);
    let id = launch(provider, &spec, &token).await?;
    let seen = listed(provider, &spec, &id).await;
    // Whatever is wrong with it, it must not keep running.
    let repeated = match &seen {
        Ok(()) => repeated(provider, &*restarted.provider, &spec, &token, &id).await,
        Err(_) => Ok(()),
    };
    let ended = ended(provider, &spec, id).await;
    seen.and(repeated).and(ended)
}

async fn launch(provider: &dyn Provider, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, String> {
    let limit = provider.capabilities().answers_within;
    within(limit, provider.launch(spec, token)).await.map_err(|failure| failure.message)
}

/// The machines of a launch. One may have another id by now than `launch` has answered with.
fn of<'l>(listing: &'l Listing, spec: &LaunchSpec) -> Vec<&'l CloudId> {
    let launch = Some((spec.instance.clone(), spec.attempt));
    let machines = listing.instances.iter().filter(|machine| machine.launched_for == launch);
    machines.map(|machine| &machine.id).collect()
}

/// A launched machine is in the list, with the tags that `launch` was given.
async fn listed(provider: &dyn Provider, spec: &LaunchSpec, id: &CloudId) -> Result<(), String> {
    let limit = provider.capabilities().appears_within;
    let found = until(provider, limit, |listing| (!of(listing, spec).is_empty()).then_some(()));
    found.await?.map_err(|listing| {
        let damaged = listing.skipped.first().map(|reason| format!(" ({reason})")).unwrap_or_default();
        format!(
            "`list` does not show machine {id:?} with its tags within {limit} of its launch{damaged}: return the `tags` that \
             `launch` received, unchanged. The machine may still be running. Terminate it yourself [{CODE}]"
        )
    })
}

/// After an answer was lost, the same launch must not make a second machine.
async fn repeated(
    provider: &dyn Provider,
    restarted: &dyn Provider,
    spec: &LaunchSpec,
    token: &LaunchToken,
    id: &CloudId,
) -> Result<(), String> {
    let again = launch(restarted, spec, token).await?;
    if again == *id || of(&list(provider).await?, spec) == [&again] {
        return Ok(());
    }
    terminate(restarted, &again).await?;
    Err(format!(
        "a repeated `launch` with the same `token` created a second machine, {again:?}. Return the id of the existing one, {id:?} [{CODE}]"
    ))
}

/// A terminated machine leaves the list.
async fn ended(provider: &dyn Provider, spec: &LaunchSpec, launched: CloudId) -> Result<(), String> {
    let id = of(&list(provider).await?, spec).first().map_or(launched, |id| (*id).clone());
    terminate(provider, &id).await?;
    let limit = provider.capabilities().gone_within;
    let is_gone = |listing: &Listing| listing.instances.iter().all(|machine| machine.id != id).then_some(());
    let gone = until(provider, limit, is_gone).await?;
    gone.map_err(|_| {
        format!(
            "machine {id:?} is still listed {limit} after `terminate`. Terminate it, and list only machines that exist. If that takes \
             longer, raise `gone_within` [{CODE}]"
        )
    })
}

async fn terminate(provider: &dyn Provider, id: &CloudId) -> Result<(), String> {
    let limit = provider.capabilities().answers_within;
    within(limit, provider.terminate(id)).await.map_err(|failure| failure.message)
}

async fn list(provider: &dyn Provider) -> Result<Listing, String> {
    within(provider.capabilities().answers_within, provider.list()).await.map_err(|failure| failure.message)
}

/// Looks until something is seen, or gives the last list after `limit`.
async fn until<T>(
    provider: &dyn Provider,
    limit: Millis,
    seen: impl Fn(&Listing) -> Option<T>,
) -> Result<Result<T, Listing>, String> {
    let begun = Instant::now();
    loop {
        let late = begun.elapsed() > duration(limit);
        let listing = list(provider).await?;
        match seen(&listing) {
            Some(found) => return Ok(Ok(found)),
            None if late => return Ok(Err(listing)),
            None => tokio::time::sleep(PAUSE).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use ostler_provider::fake::{FakeProvider, Habits};
    use std::sync::Arc;

    fn context(provider: &FakeProvider) -> LaunchContext {
        let text = "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {cpu: {provider: p, max: 3, resources: {CPU: 1}}}}}\n\
                    providers: {p: {type: process, command: 'true'}}";
        let pool = configuration(text).workloads.remove(0).offerings.remove(0);
        let provider = Arc::new(provider.clone());
        LaunchContext { provider, pool, environment: Default::default(), name_variable: None }
    }

    #[tokio::test]
    async fn a_machine_may_get_another_id_while_it_starts() {
        // It is listed under the other id only.
        let habits = Habits { boots_in: Millis(1), appears_in: Millis(2), ..Habits::default() };
        let provider = FakeProvider::new("here", habits);
        provider.with(|cloud| cloud.rename_machines());
        let cloud = context(&provider);
        let time = async {
            loop {
                tokio::time::sleep(PAUSE / 4).await;
                provider.advance(Millis(10));
            }
        };
        tokio::select! {
            biased;
            () = time => {}
            kept = check(&cloud, &cloud) => assert_eq!(kept, Ok(())),
        }
        assert_eq!(provider.with(|cloud| cloud.existing()), []);
    }

    #[tokio::test]
    async fn a_second_machine_for_one_token_is_found_and_ended() {
        let cloud = context(&FakeProvider::new("here", Habits::default()));
        assert_eq!(check(&cloud, &cloud).await, Ok(()));
        // A cloud of its own knows nothing of the token.
        let other = FakeProvider::new("here", Habits::default());
        let forgetful = context(&other);
        for _ in 0..3 {
            assert_eq!(check(&forgetful, &forgetful).await, Ok(()));
        }
        let broken = check(&cloud, &forgetful).await.expect_err("it makes another machine");
        let expected = "a repeated `launch` with the same `token` created a second machine, \"fake-4\"";
        assert!(broken.starts_with(expected), "{broken}");
        assert_eq!(other.with(|cloud| cloud.existing()), []);
    }
}
