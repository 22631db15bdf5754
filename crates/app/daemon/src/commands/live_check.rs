//! Implements `ostler check --live`, which tests whether everything that the configuration names can really be used.
//!
//! [`check_live`] uses only read-only clients. It checks the permissions for the store, each provider and its
//! offerings (the kinds of machine that it launches), each workload's cluster, and the API's token files.
//! [`try_launches`] goes further for some providers, and makes a *trial launch*: it launches and terminates a real
//! machine.

use crate::clients::connect::{ClientFactory, Purpose};
use crate::clients::connections::{Connect, ConnectedWorkload, LaunchContext, served_pools};
use crate::clients::kubernetes::{check_store_permissions, check_workload_permissions, read_only_connection};
use crate::commands::takeover::skipped_hosts;
use crate::commands::trial_launch;
use crate::commands::wrong_cluster::{self, Mismatch};
use crate::configuration::prices::with_live_prices;
use crate::error::DaemonError;
use crate::timeouts::{observe_once, with_timeout};
use ostler_config::{Configuration, KubeConnection, OfferingConfig, ProviderConfig, WorkloadConfig};
use ostler_migrate::common::survey::PodSurvey;
use ostler_model::kube::NODE_POOL;
use ostler_model::{CloudInstance, Failure, FailureClass, Millis, OfferingId, ProviderId, WorkloadState};
use ostler_provider::{CheckFailure, DryRun, Provider};
use ostler_store::Store;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// The code of the error that a Polars scaling service cannot listen on its address.
const ADDRESS_IN_USE_CODE: &str = "[OSTLER-L001]";

/// How often a throttled check is attempted, a second apart. An API server rejects requests for a second or two after
/// it has started, or has got new CRDs.
const ATTEMPTS: u32 = 5;

/// The least timeout for checking a workload's permissions. That takes about 70 calls in a row, and the cluster may be
/// on another continent.
const PERMISSIONS_TIMEOUT: Millis = Millis::secs(60);

/// An error or a warning about one part of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct LiveProblem {
    /// The kind of that part: `provider`, `workload`, `store` or `api`.
    pub kind: &'static str,
    /// The name of the provider, workload or store, or of the setting under `api`.
    pub name: String,
    /// The offering that is affected. `None` if the problem is not limited to one.
    #[serde(rename = "pool")]
    pub offering: Option<OfferingId>,
    /// What is wrong and what to do about it, usually followed by an error code.
    pub message: String,
}

impl LiveProblem {
    fn for_provider(id: &ProviderId, offering: Option<OfferingId>, message: String) -> Self {
        Self { kind: "provider", name: id.to_string(), offering, message }
    }

    fn for_workload(workload: &WorkloadConfig, message: String) -> Self {
        Self { kind: "workload", name: workload.id.to_string(), offering: None, message }
    }
}

/// The findings of `ostler check --live`.
#[derive(Debug, Default)]
pub struct LiveReport {
    /// The errors, which fail the check.
    pub problems: Vec<LiveProblem>,
    /// The findings that do not fail the check.
    pub warnings: Vec<LiveProblem>,
}

/// Connects to every provider and workload with a read-only client, and checks that it can be used. `store` is the
/// configured store, or `None` if it cannot be read.
pub async fn check_live(config: &Configuration, store: Option<&dyn Store>) -> LiveReport {
    let factory = &ClientFactory::new(Purpose::Check);
    let mut report = LiveReport::default();
    report.problems.extend(check_store_permissions(config).await);

    // From here on, check the offerings that the daemon would have at the current prices.
    let (config, price_warnings) = &with_live_prices(config).await;
    for (id, message) in price_warnings {
        report.warnings.push(LiveProblem::for_provider(id, None, message.clone()));
    }

    let mut listings = BTreeMap::new();
    for (id, settings) in &config.providers {
        match open_provider(factory, config, id) {
            Ok(provider) => {
                check_provider(&provider, config, id, &mut report).await;
                if let Some(machines) = list_read_only(&*provider, config, id).await {
                    listings.insert(id.clone(), machines);
                }
            }
            Err(message) => report.problems.push(LiveProblem::for_provider(id, None, message)),
        }

        if let ProviderConfig::NodeClaims(karpenter) = settings
            && let Some(message) = other_node_pools_warning(config, &karpenter.connection).await
        {
            report.warnings.push(LiveProblem::for_provider(id, None, message));
        }
        for message in skipped_hosts(config, id).await {
            report.warnings.push(LiveProblem::for_provider(id, None, message));
        }
    }

    for workload in &config.workloads {
        // Report the pools whose `requirements` match no instance type.
        for problem in &workload.expansion.problems {
            report.problems.push(LiveProblem::for_workload(workload, format!("{problem} [OSTLER-C043]")));
        }
        let state = match observe_workload(factory, config, workload).await {
            Ok(state) => state,
            Err(message) => {
                report.problems.push(LiveProblem::for_workload(workload, message));
                continue;
            }
        };

        report.warnings.extend(other_schedulers_warning(workload, &state));
        match wrong_cluster::detect(config, workload, state, &listings, store).await {
            Some(Mismatch::Error(message)) => {
                report.problems.push(LiveProblem::for_workload(workload, message))
            }
            Some(Mismatch::Warning(message)) => {
                report.warnings.push(LiveProblem::for_workload(workload, message))
            }
            None => {}
        }
    }

    report.problems.extend(check_token_file("token_file", config.api.token_file.as_deref()));
    report.problems.extend(check_token_file("admin_token_file", config.api.admin_token_file.as_deref()));

    // If the API's address is taken, an Ostler is already running. It also holds the addresses on which Polars
    // schedulers request workers, so it is no error that this check could not listen on them.
    let is_running = TcpListener::bind(config.api.listen).await.is_err();
    if is_running {
        report.problems.retain(|problem| !problem.message.ends_with(ADDRESS_IN_USE_CODE));
    }
    report
}

/// Checks the token file of the API's setting `setting`. Returns `None` if the file is usable, or none is configured.
fn check_token_file(setting: &str, file: Option<&Path>) -> Option<LiveProblem> {
    let error = ostler_http::Token::from_file(file?.to_owned()).err()?;
    Some(LiveProblem {
        kind: "api",
        name: setting.to_owned(),
        offering: None,
        message: format!("{error} [OSTLER-D011]"),
    })
}

/// Warns of pods that select only NodePools for which the configuration has no pool. If the cluster does not respond in
/// time, there is no warning.
async fn other_node_pools_warning(config: &Configuration, cluster: &KubeConnection) -> Option<String> {
    let connection = read_only_connection(cluster);
    let served_node_pools = config
        .workloads
        .iter()
        .flat_map(|workload| &workload.offerings)
        .filter_map(|configured| configured.offering.labels.get(NODE_POOL))
        .map(ToString::to_string)
        .collect();
    let survey = finish_within(config.deadlines.observe, PodSurvey::read(&connection)).await.ok()?;
    survey.unserved_workloads_warning(&served_node_pools)
}

/// Warns of pods whose scheduler is not among the workload's `schedulers`, because Ostler launches no nodes for them.
fn other_schedulers_warning(workload: &WorkloadConfig, state: &WorkloadState) -> Option<LiveProblem> {
    let policy = workload.policy.kubernetes()?;
    let cluster = state.cluster.as_ref()?;
    let others: BTreeSet<_> = cluster
        .specs
        .iter()
        .map(|spec| &*spec.scheduler)
        .filter(|name| !policy.serves_scheduler(name))
        .collect();

    let names = Vec::from_iter(others).join(", ");
    if names.is_empty() {
        return None;
    }
    let message = format!("pods of these schedulers get no node: {names}. Add them to `schedulers`");
    Some(LiveProblem::for_workload(workload, message))
}

/// Tests the providers that run code of the user (`exec`, `webhook` and `slurm`), by launching and terminating one
/// machine of each of their pools. `scratch` must be an empty directory.
pub async fn try_launches(config: &Configuration, scratch: &Path) -> Vec<LiveProblem> {
    let factory = &ClientFactory::new(Purpose::TryLaunches);
    let before_restart = trial_configuration(config, scratch, TrialPhase::BeforeRestart);
    let after_restart = trial_configuration(config, scratch, TrialPhase::AfterRestart);

    let mut problems = Vec::new();
    for workload in &config.workloads {
        let client = factory.workload(config, &workload.id).ok();
        for configured in &workload.offerings {
            let id = &configured.offering.pool.provider;
            if !before_restart.providers.contains_key(id) {
                continue;
            }

            let result = match (
                open_provider(factory, &before_restart, id),
                open_provider(factory, &after_restart, id),
            ) {
                (Ok(provider), Ok(restarted)) => {
                    let context = launch_context(provider, configured, client.as_ref());
                    let restarted = launch_context(restarted, configured, client.as_ref());
                    trial_launch::check(&context, &restarted).await
                }
                (Err(message), _) | (_, Err(message)) => Err(message),
            };
            if let Err(message) = result {
                problems.push(LiveProblem::for_provider(id, Some(configured.offering.id.clone()), message));
            }
        }
    }
    problems
}

/// The two halves of a trial launch. The launch is repeated in the second, as it would be after a restart of Ostler.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TrialPhase {
    BeforeRestart,
    AfterRestart,
}

/// A copy of the configuration with only the providers that support trial launches, changed so that a running Ostler
/// does not see their machines.
fn trial_configuration(config: &Configuration, scratch: &Path, phase: TrialPhase) -> Configuration {
    let is_restarted = phase == TrialPhase::AfterRestart;
    let providers = config
        .providers
        .iter()
        .filter_map(|(id, provider)| Some((id.clone(), provider.isolated_for_trial(scratch, is_restarted)?)))
        .collect();
    Configuration { providers, ..config.clone() }
}

/// Lists a provider's machines without side effects. `None` if the provider cannot do that, or does not respond in
/// time.
async fn list_read_only(
    provider: &dyn Provider,
    config: &Configuration,
    id: &ProviderId,
) -> Option<Vec<CloudInstance>> {
    let served = served_pools(config, id);
    finish_within(config.deadlines.list, provider.list_read_only(&served)).await.ok()?
}

/// Checks a provider and its offerings, and adds the findings to `report`.
async fn check_provider(
    provider: &Arc<dyn Provider>,
    config: &Configuration,
    id: &ProviderId,
    report: &mut LiveReport,
) {
    let timeout = provider.capabilities().responds_within.max(config.deadlines.list);
    let served = served_pools(config, id);

    // First let the provider check its own settings, and those of its offerings.
    let mut problems = Vec::new();
    match finish_within(timeout, retry_if_throttled(async || provider.check(&served).await)).await {
        Ok(found) => {
            for CheckFailure { offering, error } in found {
                problems.push(LiveProblem::for_provider(id, offering, error.to_string()));
            }
        }
        Err(failure) => problems.push(LiveProblem::for_provider(id, None, failure.message)),
    }

    // Then collect its warnings about the offerings that have passed.
    for offering in served.iter().filter(|offering| is_usable(&problems, &offering.offering)) {
        let messages = match finish_within(timeout, provider.check_warnings(offering)).await {
            Ok(messages) => messages,
            Err(failure) => vec![failure.message],
        };
        for message in messages {
            report.warnings.push(LiveProblem::for_provider(id, Some(offering.offering.clone()), message));
        }
    }

    // Finally, make a dry run of a launch for each offering that has passed and may have machines.
    for configured in config.workloads.iter().flat_map(|workload| &workload.offerings) {
        let offering = &configured.offering;
        if offering.pool.provider != *id || offering.max == 0 || !is_usable(&problems, &offering.id) {
            continue;
        }
        let spec = launch_context(provider.clone(), configured, None).launch_spec("ostler-check".into(), 1);
        match with_timeout(timeout, provider.dry_run(&spec)).await {
            Ok(DryRun::Passed) => {}
            Ok(DryRun::Skipped(why)) => {
                let message = format!("the dry run of a launch was skipped: {why} [OSTLER-P005]");
                report.warnings.push(LiveProblem::for_provider(id, Some(offering.id.clone()), message));
            }
            Err(failure) => {
                problems.push(LiveProblem::for_provider(id, Some(offering.id.clone()), failure.message))
            }
        }
    }
    report.problems.extend(problems);
}

/// Whether none of a provider's `problems` affects an offering. A problem that names no offering affects all of them.
fn is_usable(problems: &[LiveProblem], offering: &OfferingId) -> bool {
    problems.iter().all(|problem| problem.offering.as_ref().is_some_and(|affected| affected != offering))
}

/// Repeats a check while it is throttled, up to [`ATTEMPTS`] times in all. Throttling is no error in the configuration.
async fn retry_if_throttled(check: impl AsyncFn() -> Vec<CheckFailure>) -> Vec<CheckFailure> {
    let mut problems = check().await;
    for _ in 1..ATTEMPTS {
        if !problems.iter().any(|problem| problem.error.class == FailureClass::Throttled) {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        problems = check().await;
    }
    problems
}

/// Like [`with_timeout`], for a call whose only possible failure is the timeout.
async fn finish_within<T>(timeout: Millis, call: impl Future<Output = T>) -> Result<T, Failure> {
    with_timeout(timeout, async { Ok::<_, Failure>(call.await) }).await
}

/// Creates a provider, or returns the message for the report.
fn open_provider(
    factory: &dyn Connect,
    config: &Configuration,
    id: &ProviderId,
) -> Result<Arc<dyn Provider>, String> {
    factory
        .provider(config, id, &BTreeMap::new())
        .map_err(|error| message_without_prefix(&error, &format!("provider {id}: ")))
}

/// Connects to a workload, checks Ostler's permissions in its cluster, and observes it. An error is the message for the
/// report.
async fn observe_workload(
    factory: &dyn Connect,
    config: &Configuration,
    workload: &WorkloadConfig,
) -> Result<WorkloadState, String> {
    let client = factory
        .workload(config, &workload.id)
        .map_err(|error| message_without_prefix(&error, &format!("workload {}: ", workload.id)))?;

    let timeout = PERMISSIONS_TIMEOUT.max(config.deadlines.observe);
    match finish_within(timeout, check_workload_permissions(workload)).await {
        Ok(permissions) => permissions?,
        Err(timed_out) => return Err(timed_out.message),
    }

    // Polars has no API that lists its workers, so its client derives them from the providers' machines, and cannot be
    // observed before it has a list from each provider. Give it empty ones.
    for configured in &workload.offerings {
        client.workload.update_machines(&configured.offering.pool.provider, Some(&[]));
    }
    observe_once(&*client.workload).await.map_err(|failure| failure.message)
}

/// The message of an error without the `prefix` that names its provider or workload, which the report already does.
fn message_without_prefix(error: &DaemonError, prefix: &str) -> String {
    let message = error.to_string();
    message.strip_prefix(prefix).unwrap_or(&message).to_owned()
}

/// The launch context for a dry run or a trial launch. Without the workload's `client`, machines get no environment
/// variables.
fn launch_context(
    provider: Arc<dyn Provider>,
    offering: &OfferingConfig,
    client: Option<&ConnectedWorkload>,
) -> LaunchContext {
    LaunchContext {
        provider,
        config: offering.clone(),
        environment: client.map(|client| client.environment.clone()).unwrap_or_default(),
        name_variable: client.and_then(|client| client.name_variable),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_provider::ProviderError;
    use std::cell::Cell;

    /// Runs a check that is throttled `times` times. Returns the number of attempts, and the class of the last failure.
    async fn after_throttling(times: u32) -> (u32, Option<FailureClass>) {
        let attempts = Cell::new(0);
        let problems = retry_if_throttled(async || {
            attempts.set(attempts.get() + 1);
            let class =
                if attempts.get() <= times { FailureClass::Throttled } else { FailureClass::Permanent };
            vec![CheckFailure { offering: None, error: ProviderError::new(class, "test", "") }]
        })
        .await;
        (attempts.get(), problems.first().map(|problem| problem.error.class))
    }

    #[tokio::test(start_paused = true)]
    async fn a_check_outlasts_throttling_but_not_forever() {
        assert_eq!(after_throttling(0).await, (1, Some(FailureClass::Permanent)));
        assert_eq!(after_throttling(2).await, (3, Some(FailureClass::Permanent)));
        assert_eq!(after_throttling(100).await, (5, Some(FailureClass::Throttled)));
    }
}
