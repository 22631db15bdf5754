//! Fetches the live data from which the offerings of pools with `requirements` are derived: prices, from the AWS API or
//! a provider's `prices_url`, and Karpenter's node classes, which say which images and zones are available.
//!
//! A background task refreshes both for each provider, every `prices_every`, and sooner after a failure or a reload.
//!
//! An *offering* is one kind of machine that a pool can launch: an instance type with a capacity type and a zone. A
//! pool with `requirements` does not list its offerings, but gets all that match; its workload's `expansion` holds
//! them.

use crate::clients::connections::Connections;
use crate::clients::kubernetes::read_only_connection;
use crate::clock::{duration, now};
use ostler_catalogue::{LiveSource, NodeClass, Prices};
use ostler_config::{Configuration, ProviderConfig};
use ostler_effective_config::EffectiveConfig;
use ostler_http::Client;
use ostler_kube_client::Connection;
use ostler_model::{Backoff, Millis, ProviderId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// The timeout of all the calls that fetch one provider's prices. EC2 needs about a dozen calls.
const PRICES_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for reading all node classes of one provider.
const NODE_CLASSES_TIMEOUT: Duration = Duration::from_secs(20);
/// How long startup waits for live prices, before it goes on with the built-in ones.
const FIRST_PRICES_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait after a failed refresh. It doubles with each further failure, up to `prices_every`.
const RETRY_DELAY: Millis = Millis::secs(30);
/// The largest accepted response from a `prices_url`. Karpenter's metrics for a whole cloud take a few megabytes.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
/// How often a `prices_url` is requested until a response has prices. Karpenter's Service also routes to standby
/// replicas, which have none. With the usual two replicas, one reading in a million fails.
const ATTEMPTS: u32 = 20;

/// The live prices and node classes of each provider.
pub(crate) type LivePrices = BTreeMap<ProviderId, LiveSource>;
/// The results of one round of requests, by provider.
pub(crate) type Responses = BTreeMap<ProviderId, Response>;

/// The two kinds of live data. Each has its own refresh schedule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DataKind {
    NodeClasses,
    Prices,
}

/// Node classes are fetched first, because a launch can do without live prices, but not without an image.
const FETCH_ORDER: [DataKind; 2] = [DataKind::NodeClasses, DataKind::Prices];

/// The result of fetching one kind of data for one provider.
pub(crate) enum Response {
    /// The node classes that could be read, by their reference as JSON text, and whether any could not be read.
    NodeClasses {
        classes: BTreeMap<String, NodeClass>,
        has_failed: bool,
    },
    Prices(Result<Prices, String>),
}

impl Response {
    const fn has_failed(&self) -> bool {
        matches!(self, Self::NodeClasses { has_failed: true, .. } | Self::Prices(Err(_)))
    }
}

/// Merges new responses into the live data. What could not be fetched keeps its previous value.
pub(crate) fn update(live: &mut LivePrices, responses: Responses) {
    for (provider, response) in responses {
        let live = live.entry(provider).or_default();
        match response {
            Response::NodeClasses { classes, .. } => live.node_classes.extend(classes),
            Response::Prices(prices) => live.update(prices, now()),
        }
    }
}

/// Adapts the live data to a reloaded configuration. Forgets that of providers whose prices now have another origin.
pub(crate) fn reconfigure(live: &mut LivePrices, old: &Configuration, new: &Configuration) {
    live.retain(|id, _| price_origin(old, id) == price_origin(new, id));

    // If the pools come from Karpenter's NodePools, their node classes come with the configuration. The next plan must
    // already know which images and zones a new node class has.
    if let Some(following) = &new.following {
        live.entry(following.provider.clone())
            .or_default()
            .node_classes
            .extend(following.node_classes.clone());
    }
}

/// A value that changes when a provider's fetched prices no longer apply. `None` if the provider has no live prices.
fn price_origin(config: &Configuration, id: &ProviderId) -> Option<String> {
    match providers_with_live_data(config).get(id)? {
        ProviderConfig::Aws(aws) => Some(aws.region.clone()),
        // The URL is left out on purpose. A new one usually serves the same prices, and until it responds, the old
        // prices are better than none.
        provider if has_live_prices(provider) => Some(String::new()),
        _ => None,
    }
}

/// A warning for each provider whose prices cannot be refreshed, which also says how old the prices in use are.
pub(crate) fn refresh_warnings(
    live: &LivePrices,
    now: Timestamp,
) -> impl Iterator<Item = (&ProviderId, String)> {
    live.iter().filter_map(move |(provider, live)| {
        let problem = live.problem.as_ref()?.replace(char::is_control, " ");
        let meanwhile = match live.updated_at {
            Some(at) => format!("The last good prices are {} old", Millis::secs(now.since(at).0 / 1000)),
            None => "There have been no live prices yet, so the built-in ones and your own apply".to_owned(),
        };
        Some((provider, format!("cannot refresh its prices: {problem}. {meanwhile} [OSTLER-D025]")))
    })
}

/// The providers that serve a pool with `requirements`, and have live prices or node classes.
fn providers_with_live_data(config: &Configuration) -> BTreeMap<&ProviderId, &ProviderConfig> {
    config
        .workloads
        .iter()
        .flat_map(|workload| workload.expansion.pools())
        .filter_map(|pool| config.providers.get_key_value(&pool.pool.provider))
        .filter(|(_, provider)| {
            has_live_prices(provider) || matches!(provider, ProviderConfig::NodeClaims(_))
        })
        .collect()
}

fn has_live_prices(provider: &ProviderConfig) -> bool {
    matches!(provider, ProviderConfig::Aws(_))
        || provider.prices().is_some_and(|prices| prices.prices_url.is_some())
}

/// Fetches one kind of data, in parallel, for each provider that has that kind and for which `is_due` returns true.
async fn fetch(config: &Configuration, kind: DataKind, is_due: impl Fn(&ProviderId) -> bool) -> Responses {
    let mut calls = JoinSet::new();
    for (id, provider) in providers_with_live_data(config).into_iter().filter(|(id, _)| is_due(id)) {
        let expansions = config.workloads.iter().map(|workload| &workload.expansion);
        let id = id.clone();

        match (kind, provider) {
            (DataKind::NodeClasses, ProviderConfig::NodeClaims(settings)) => {
                let references = expansions
                    .flat_map(|expansion| expansion.node_classes(&id))
                    .map(|reference| (reference.to_string(), reference.clone()))
                    .collect();
                let response = fetch_node_classes(read_only_connection(&settings.connection), references);
                calls.spawn(async { (id, response.await) });
            }
            (DataKind::Prices, _) if has_live_prices(provider) => {
                let subnets = expansions.flat_map(|expansion| expansion.subnets(&id)).cloned().collect();
                let response = fetch_prices_with_timeout(provider.clone(), subnets);
                calls.spawn(async { (id, response.await) });
            }
            _ => {}
        }
    }
    calls.join_all().await.into_iter().collect()
}

/// Reads node classes from the API server. `references` maps the key of each node class to its group, kind and name.
async fn fetch_node_classes(
    connection: Connection,
    references: BTreeMap<String, serde_json::Value>,
) -> Response {
    let deadline = tokio::time::Instant::now() + NODE_CLASSES_TIMEOUT;
    let mut classes = BTreeMap::new();
    for (key, reference) in &references {
        let request = ostler_provider_nodeclaims::read_node_class(&connection, reference);
        if let Ok(Some(class)) = tokio::time::timeout_at(deadline, request).await {
            classes.insert(key.clone(), class);
        }
    }
    Response::NodeClasses { has_failed: classes.len() < references.len(), classes }
}

async fn fetch_prices_with_timeout(provider: ProviderConfig, subnets: BTreeSet<String>) -> Response {
    let result = match tokio::time::timeout(PRICES_TIMEOUT, fetch_prices(&provider, &subnets)).await {
        Ok(result) => result,
        Err(_) => Err(format!("there was no answer within {} s", PRICES_TIMEOUT.as_secs())),
    };
    Response::Prices(result)
}

/// Fetches a provider's prices from its `prices_url`, or else from the AWS API. `subnets` are those that its pools
/// name.
async fn fetch_prices(provider: &ProviderConfig, subnets: &BTreeSet<String>) -> Result<Prices, String> {
    if let Some(url) = provider.prices().and_then(|prices| prices.prices_url.as_ref()) {
        return download_prices(&url.0).await.map_err(|why| format!("{}: {why}", url.0));
    }
    match provider {
        ProviderConfig::Aws(config) => {
            ostler_provider_aws::fetch_prices(config, subnets).await.map_err(|error| error.message)
        }
        _ => Ok(Prices::default()),
    }
}

/// Downloads and parses the prices at a URL. A response without valid prices is retried, up to [`ATTEMPTS`] requests in
/// all.
async fn download_prices(url: &str) -> Result<Prices, String> {
    let mut last_error = String::new();
    for _ in 0..ATTEMPTS {
        // A new client opens a new connection, which may reach another replica.
        let client = Client::new(PRICES_TIMEOUT / 3, None).map_err(|error| error.to_string())?;
        let request = http::Request::get(url).body(Vec::new()).map_err(|error| error.to_string())?;
        let response = client.send(request, RESPONSE_BYTES_MAX).await?;
        if !response.status().is_success() {
            return Err(format!("it answers with {}", response.status()));
        }

        let parse = move || Prices::parse(&String::from_utf8_lossy(response.body()));
        match tokio::task::spawn_blocking(parse).await.map_err(|error| error.to_string())? {
            Ok(prices) => return Ok(prices),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// Fetches node classes and prices once, for commands other than `ostler run`. Returns the configuration with the
/// resulting offerings, and a warning for each provider whose prices could not be fetched.
pub async fn with_live_prices(config: &Configuration) -> (Configuration, BTreeMap<ProviderId, String>) {
    let mut effective = EffectiveConfig::default();
    for kind in FETCH_ORDER {
        update(&mut effective.live, fetch(config, kind, |_| true).await);
    }
    let warnings =
        refresh_warnings(&effective.live, now()).map(|(provider, warning)| (provider.clone(), warning));
    (effective.configuration(config, None), warnings.collect())
}

/// When one kind of data is fetched again for one provider.
struct NextRefresh {
    at: Instant,
    consecutive_failures: u32,
}

impl NextRefresh {
    /// Schedules the refresh that follows `response`: after `interval`, or with an exponential backoff if it has
    /// failed.
    fn after(response: &Response, previous: Option<Self>, interval: Millis) -> Self {
        if !response.has_failed() {
            return Self { at: Instant::now() + duration(interval), consecutive_failures: 0 };
        }

        let consecutive_failures =
            previous.map_or(1, |previous| previous.consecutive_failures.saturating_add(1));
        let backoff = Backoff { initial: RETRY_DELAY, max: interval };
        Self {
            at: Instant::now() + duration(backoff.delay_after(consecutive_failures)),
            consecutive_failures,
        }
    }
}

/// Waits for the data that the first plan should have: the node classes, and the prices unless they are slow. `updates`
/// is the channel that [`spawn_refresh_task`] has returned, whose first two messages are for those two kinds of data.
pub(crate) async fn wait_for_first_refresh(updates: &mut mpsc::Receiver<bool>) {
    let deadline = tokio::time::Instant::now() + FIRST_PRICES_TIMEOUT;
    updates.recv().await;
    let _ = tokio::time::timeout_at(deadline, updates.recv()).await;
}

/// Starts a task that fetches live data: at once, after each reload, and whenever a refresh is due. After each kind in
/// [`FETCH_ORDER`], the task sends whether the offerings have changed. Needs a Tokio runtime.
pub(crate) fn spawn_refresh_task(connections: Arc<Connections>) -> mpsc::Receiver<bool> {
    let (sender, updates) = mpsc::channel(FETCH_ORDER.len());
    tokio::spawn(async move {
        let mut schedules: BTreeMap<DataKind, BTreeMap<ProviderId, NextRefresh>> = BTreeMap::new();
        while let Some(config) = connections.written_config() {
            for kind in FETCH_ORDER {
                let responses = fetch_due(&config, kind, schedules.entry(kind).or_default()).await;
                let has_changed = connections.update_prices(responses);
                if sender.send(has_changed).await.is_err() {
                    return;
                }
            }

            // Sleep until the next refresh is due. A reload clears the schedules, which makes everything due.
            let earliest = schedules.values().flat_map(BTreeMap::values).map(|refresh| refresh.at).min();
            let wake_at = earliest.unwrap_or_else(|| Instant::now() + PRICES_TIMEOUT);
            tokio::select! {
                () = tokio::time::sleep_until(wake_at.into()) => {}
                () = connections.reloaded_for_prices.notified() => schedules.clear(),
                () = sender.closed() => return,
            }
        }
    });
    updates
}

/// Fetches one kind of data for the providers that are due or not in `schedule` yet, and schedules their next refresh.
async fn fetch_due(
    config: &Configuration,
    kind: DataKind,
    schedule: &mut BTreeMap<ProviderId, NextRefresh>,
) -> Responses {
    let responses =
        fetch(config, kind, |id| schedule.get(id).is_none_or(|refresh| refresh.at <= Instant::now())).await;
    for (id, response) in &responses {
        let interval = config.providers[id].prices().map_or(RETRY_DELAY, |prices| prices.prices_every);
        let next = NextRefresh::after(response, schedule.remove(id), interval);
        schedule.insert(id.clone(), next);
        if let Response::Prices(Err(why)) = response {
            tracing::warn!(provider = %id, why, "cannot refresh prices");
        }
    }
    responses
}

#[cfg(test)]
mod tests;
