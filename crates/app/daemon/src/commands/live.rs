//! `ostler check --live`: can everything be used that the configuration names?

use crate::clients::connect::{Purpose, RealOutside};
use crate::clients::connections::{Connect, Connected, LaunchContext, served};
use crate::commands::promises;
use crate::commands::wrong_cluster::{self, Sign};
use crate::error::DaemonError;
use crate::run::sources::{first_look, within};
use ostler_config::{Configuration, OfferingConfig, WorkloadConfig};
use ostler_migrate::common::survey::Survey;
use ostler_model::kube::NODE_POOL;
use ostler_model::{CloudInstance, Failure, FailureClass, Millis, OfferingId, ProviderId, WorkloadState};
use ostler_provider::{DryRun, Problem, Provider};
use ostler_store::Store;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// Only one Ostler at a time can listen on the address of a scaling service, and the one that runs has checked it.
const ADDRESS_TAKEN: &str = "[OSTLER-L001]";

/// An API server that has just started or got new kinds of objects turns requests away for a second or two.
const ATTEMPTS: u32 = 5;

/// Asking for all permissions takes about 70 calls in a row, and the cluster may be on another continent.
const PERMISSIONS_WITHIN: Millis = Millis::secs(60);

/// Something that the configuration names and that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct LiveProblem {
    /// `provider`, `workload`, `store` or `api`.
    pub kind: &'static str,
    pub name: String,
    /// The pool, if it concerns only one.
    pub pool: Option<OfferingId>,
    /// What is wrong, and what to do. Ends with its code.
    pub message: String,
}

/// What a check has found.
#[derive(Debug, Default)]
pub struct LiveReport {
    pub problems: Vec<LiveProblem>,
    /// They do not fail the check.
    pub warnings: Vec<LiveProblem>,
}

/// Connects to every provider and workload and asks whether it can be used, with read-only clients. `store` is the
/// configuration's, if it can be read.
pub async fn check(config: &Configuration, store: Option<&dyn Store>) -> LiveReport {
    let connect = &RealOutside::to(Purpose::Check);
    let mut problems = Vec::from_iter(crate::clients::kubernetes::check_store(config).await);
    let (mut warnings, mut listed) = (Vec::new(), BTreeMap::new());
    let (config, unpriced) = &crate::configuration::prices::at_live_prices(config).await;
    warnings.extend(unpriced.iter().map(|(id, problem)| of_provider(id, None, problem.clone())));
    for id in config.providers.keys() {
        let found = match opened(connect, config, id) {
            Ok(opened) => {
                let found = provider(&opened, &sample(config), id, &mut warnings).await;
                listed.extend(peek(&*opened, config, id).await.map(|machines| (id.clone(), machines)));
                found
            }
            Err(message) => vec![(None, message)],
        };
        problems.extend(found.into_iter().map(|(pool, message)| of_provider(id, pool, message)));
        if let ostler_config::ProviderConfig::NodeClaims(karpenter) = &config.providers[id] {
            let connection = crate::clients::kubernetes::connection(&karpenter.connection);
            let offerings = config.workloads.iter().flat_map(|workload| &workload.offerings);
            let named = offerings
                .filter_map(|one| one.offering.labels.get(NODE_POOL))
                .map(ToString::to_string)
                .collect();
            let tied = async { Ok::<_, Failure>(Survey::of(&connection).await.tied_to_others(&named)) };
            let tied = within(config.deadlines.observe, tied).await.unwrap_or_default();
            warnings.extend(tied.map(|message| of_provider(id, None, message)));
        }
        let skipped = crate::commands::takeover::skipped_hosts(config, id).await;
        warnings.extend(skipped.into_iter().map(|message| of_provider(id, None, message)));
    }
    for workload in &config.workloads {
        problems.extend(
            workload
                .expansion
                .problems
                .iter()
                .map(|problem| of_workload(workload, format!("{problem} [OSTLER-C043]"))),
        );
        let reached = reach(connect, config, workload).await;
        warnings.extend(reached.as_ref().ok().and_then(|state| other_schedulers(workload, state)));
        match reached {
            Ok(state) => match wrong_cluster::find(config, workload, state, &listed, store).await {
                Some(Sign::Held(message)) => problems.push(of_workload(workload, message)),
                Some(Sign::Switched(message)) => warnings.push(of_workload(workload, message)),
                None => {}
            },
            Err(message) => problems.push(of_workload(workload, message)),
        }
    }
    for (name, file) in
        [("token_file", &config.api.token_file), ("admin_token_file", &config.api.admin_token_file)]
    {
        if let Some(Err(error)) = file.clone().map(ostler_http::Token::follow) {
            let message = format!("{error} [OSTLER-D011]");
            problems.push(LiveProblem { kind: "api", name: name.to_owned(), pool: None, message });
        }
    }
    let is_running = TcpListener::bind(config.api.listen).await.is_err();
    problems.retain(|problem| !(is_running && problem.message.ends_with(ADDRESS_TAKEN)));
    LiveReport { problems, warnings }
}

fn other_schedulers(workload: &WorkloadConfig, state: &WorkloadState) -> Option<LiveProblem> {
    let (policy, cluster) = workload.policy.kubernetes().zip(state.cluster.as_ref())?;
    let names =
        cluster.specs.iter().map(|spec| &*spec.scheduler).filter(|name| !policy.follows_scheduler(name));
    let names = Vec::from_iter(names.collect::<BTreeSet<_>>()).join(", ");

    let message = format!("pods of these schedulers get no node: {names}. Add them to `schedulers`");
    (!names.is_empty()).then(|| of_workload(workload, message))
}

/// Launches one machine for each pool of the providers that people write themselves, and terminates it. `scratch` is an empty
/// directory.
pub async fn try_launches(config: &Configuration, scratch: &Path) -> Vec<LiveProblem> {
    let connect = &RealOutside::to(Purpose::TryLaunches);
    let apart = |again| {
        let own = config.providers.iter();
        let own = own.filter_map(|(id, provider)| Some((id.clone(), provider.apart(scratch, again)?)));
        Configuration { providers: own.collect(), ..config.clone() }
    };
    let (first, restarted) = (apart(false), apart(true));
    let mut problems = Vec::new();
    for workload in &config.workloads {
        let connected = connect.workload(config, &workload.id).ok();
        for configured in
            workload.offerings.iter().filter(|one| first.providers.contains_key(&one.offering.pool.provider))
        {
            let id = &configured.offering.pool.provider;
            let open = |config| {
                let provider = opened(connect, config, id)?;
                Ok(context(provider, configured, connected.as_ref()))
            };
            let kept = match (open(&first), open(&restarted)) {
                (Ok(context), Ok(restarted)) => promises::check(&context, &restarted).await,
                (Err(message), _) | (_, Err(message)) => Err(message),
            };
            problems
                .extend(kept.err().map(|text| of_provider(id, Some(configured.offering.id.clone()), text)));
        }
    }
    problems
}

/// One offering stands for all of a pool with `requirements`, because each trial takes several calls.
fn sample(config: &Configuration) -> Configuration {
    let mut config = config.clone();
    for WorkloadConfig { offerings: pools, .. } in &mut config.workloads {
        pools.dedup_by(|next, first| {
            first.offering.is_from_catalogue() && first.offering.pool.name == next.offering.pool.name
        });
    }
    config
}

async fn peek(
    provider: &dyn Provider,
    config: &Configuration,
    id: &ProviderId,
) -> Option<Vec<CloudInstance>> {
    let pools = served(config, id);
    within(config.deadlines.list, async { Ok::<_, Failure>(provider.peek(&pools).await) }).await.ok()?
}

async fn provider(
    provider: &Arc<dyn Provider>,
    config: &Configuration,
    id: &ProviderId,
    warnings: &mut Vec<LiveProblem>,
) -> Vec<(Option<OfferingId>, String)> {
    let limit = Millis(provider.capabilities().answers_within.0.max(config.deadlines.list.0));
    let offerings = served(config, id);
    let checked = within(limit, async {
        Ok::<_, Failure>(unthrottled(async || provider.check(&offerings).await).await)
    });
    let mut problems: Vec<_> = match checked.await {
        Ok(found) => found.into_iter().map(|Problem { pool, error }| (pool, error.to_string())).collect(),
        Err(failure) => vec![(None, failure.message)],
    };
    for configured in offerings.iter().filter(|configured| is_usable(&problems, &configured.pool)) {
        let said = within(limit, async { Ok::<_, Failure>(provider.check_warnings(configured).await) }).await;
        let said = said.unwrap_or_else(|failure| vec![failure.message]);
        warnings
            .extend(said.into_iter().map(|message| of_provider(id, Some(configured.pool.clone()), message)));
    }
    let offerings = config.workloads.iter().flat_map(|workload| &workload.offerings);
    for configured in offerings.filter(|one| one.offering.pool.provider == *id && one.offering.max > 0) {
        if is_usable(&problems, &configured.offering.id) {
            let spec = context(provider.clone(), configured, None).spec("ostler-check".into(), 1);
            let configured = Some(spec.pool.clone());
            match within(limit, provider.dry_run(&spec)).await {
                Ok(DryRun::Passed) => {}
                Ok(DryRun::Skipped(why)) => {
                    let message = format!("the dry run of a launch was skipped: {why} [OSTLER-P005]");
                    warnings.push(of_provider(id, configured, message));
                }
                Err(failure) => problems.push((configured, failure.message)),
            }
        }
    }
    problems
}

/// A problem without a pool concerns all of them.
fn is_usable(problems: &[(Option<OfferingId>, String)], pool: &OfferingId) -> bool {
    problems.iter().all(|(other, _)| other.as_ref().is_some_and(|other| other != pool))
}

/// Repeats a check that was turned away for asking too often: that is no mistake in the configuration.
async fn unthrottled(check: impl AsyncFn() -> Vec<Problem>) -> Vec<Problem> {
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

fn opened(
    connect: &dyn Connect,
    config: &Configuration,
    id: &ProviderId,
) -> Result<Arc<dyn Provider>, String> {
    let provider = connect.provider(config, id, &BTreeMap::new());
    provider.map_err(|error| text(&error, &format!("provider {id}: ")))
}

async fn reach(
    connect: &dyn Connect,
    config: &Configuration,
    workload: &WorkloadConfig,
) -> Result<WorkloadState, String> {
    let connected = connect.workload(config, &workload.id);
    let connected = connected.map_err(|error| text(&error, &format!("workload {}: ", workload.id)))?;
    let permitted = async { Ok::<_, Failure>(crate::clients::kubernetes::check_workload(workload).await) };
    within(PERMISSIONS_WITHIN.max(config.deadlines.observe), permitted)
        .await
        .map_err(|failure| failure.message)??;
    // A scaling service answers once it knows the machines of its providers.
    for configured in &workload.offerings {
        connected.workload.machines(&configured.offering.pool.provider, Some(&[]));
    }
    first_look(&*connected.workload).await.map_err(|failure| failure.message)
}

/// Which part it is about is said once.
fn text(error: &DaemonError, prefix: &str) -> String {
    let text = error.to_string();
    text.strip_prefix(prefix).map_or(text.clone(), str::to_owned)
}

fn context(
    provider: Arc<dyn Provider>,
    offering: &OfferingConfig,
    connected: Option<&Connected>,
) -> LaunchContext {
    LaunchContext {
        provider,
        pool: offering.clone(),
        environment: connected.map(|connected| connected.environment.clone()).unwrap_or_default(),
        name_variable: connected.and_then(|connected| connected.name_variable),
    }
}

fn of_provider(id: &ProviderId, pool: Option<OfferingId>, message: String) -> LiveProblem {
    LiveProblem { kind: "provider", name: id.to_string(), pool, message }
}

fn of_workload(workload: &WorkloadConfig, message: String) -> LiveProblem {
    LiveProblem { kind: "workload", name: workload.id.to_string(), pool: None, message }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_provider::ProviderError;
    use std::cell::Cell;

    async fn after_throttling(times: u32) -> (u32, Option<FailureClass>) {
        let asked = Cell::new(0);
        let problems = unthrottled(async || {
            asked.set(asked.get() + 1);
            let class = if asked.get() <= times { FailureClass::Throttled } else { FailureClass::Permanent };
            vec![Problem { pool: None, error: ProviderError::new(class, "test", "") }]
        })
        .await;
        (asked.get(), problems.first().map(|problem| problem.error.class))
    }

    #[tokio::test(start_paused = true)]
    async fn a_check_outlasts_throttling_but_not_forever() {
        assert_eq!(after_throttling(0).await, (1, Some(FailureClass::Permanent)));
        assert_eq!(after_throttling(2).await, (3, Some(FailureClass::Permanent)));
        assert_eq!(after_throttling(100).await, (5, Some(FailureClass::Throttled)));
    }
}
