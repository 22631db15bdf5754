//! Fetches live prices and node classes for pools with `requirements`.

use crate::clients::connections::Connections;
use crate::clock::now;
use ostler_catalogue::{Live, NodeClass, Prices};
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

/// For all calls to one source. EC2 needs a dozen.
const LIMIT: Duration = Duration::from_secs(60);
const NODE_CLASSES_WITHIN: Duration = Duration::from_secs(20);
/// The start waits this long for live prices, and then goes on with the built-in ones.
const FIRST_PRICES_WITHIN: Duration = Duration::from_secs(10);
/// If a source did not answer. The wait doubles, up to `prices_every`.
const AGAIN: Millis = Millis::secs(30);
/// Karpenter's metrics for all machines of a cloud have some megabytes.
const BYTES_MAX: u64 = 64 << 20;
/// Karpenter's Service also leads to replicas that stand by, and these have no prices.
const ATTEMPTS: u32 = 6;

pub(crate) type LivePrices = BTreeMap<ProviderId, Live>;
pub(crate) type Answers = BTreeMap<ProviderId, Answer>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Question {
    NodeClasses,
    Prices,
}

/// Node classes come first, because a launch can do without live prices, but not without an image.
const QUESTIONS: [Question; 2] = [Question::NodeClasses, Question::Prices];

/// What one provider's source has answered.
pub(crate) enum Answer {
    NodeClasses { read: BTreeMap<String, NodeClass>, has_failed: bool },
    Prices(Result<Prices, String>),
}

impl Answer {
    const fn has_failed(&self) -> bool {
        matches!(self, Self::NodeClasses { has_failed: true, .. } | Self::Prices(Err(_)))
    }
}

/// Takes in what the sources have answered.
pub(crate) fn update(live: &mut LivePrices, answers: Answers) {
    for (provider, answer) in answers {
        let live = live.entry(provider).or_default();
        match answer {
            Answer::NodeClasses { read, .. } => live.node_classes.extend(read),
            Answer::Prices(prices) => live.update(prices, now()),
        }
    }
}

/// Forgets the prices of sources that the new configuration does not have.
pub(crate) fn reconfigure(live: &mut LivePrices, old: &Configuration, new: &Configuration) {
    let origin = |config: &Configuration, id: &ProviderId| match sources(config).get(id)? {
        // Another address usually leads to the same prices, and these are better than none until it answers.
        ProviderConfig::Aws(aws) => Some(aws.region.clone()),
        other => has_prices(other).then(String::new),
    };
    live.retain(|id, _| origin(old, id) == origin(new, id));

    // The next plan must already know which images and zones a new node class has.
    if let Some(following) = &new.following {
        live.entry(following.provider.clone())
            .or_default()
            .node_classes
            .extend(following.node_classes.clone());
    }
}

/// What is wrong with the sources, and how old their prices are.
pub(crate) fn problems(live: &LivePrices, now: Timestamp) -> impl Iterator<Item = (&ProviderId, String)> {
    live.iter().filter_map(move |(provider, live)| {
        let problem = live.problem.as_ref()?.replace(char::is_control, " ");
        let meanwhile = match live.at {
            Some(at) => format!("The last good prices are {} old", Millis::secs(now.since(at).0 / 1000)),
            None => "There have been no live prices yet, so the built-in ones and your own apply".to_owned(),
        };
        Some((provider, format!("cannot refresh its prices: {problem}. {meanwhile} [OSTLER-D025]")))
    })
}

/// The providers that have pools with `requirements`, and can be asked for prices or node classes.
fn sources(config: &Configuration) -> BTreeMap<&ProviderId, &ProviderConfig> {
    let pools = config.workloads.iter().flat_map(|workload| workload.expansion.pools());
    let used = pools.filter_map(|pool| config.providers.get_key_value(&pool.pool.provider));
    used.filter(|(_, provider)| has_prices(provider) || matches!(provider, ProviderConfig::NodeClaims(_)))
        .collect()
}

fn has_prices(provider: &ProviderConfig) -> bool {
    matches!(provider, ProviderConfig::Aws(_))
        || provider.prices().is_some_and(|prices| prices.prices_url.is_some())
}

async fn ask(config: &Configuration, question: Question, is_due: impl Fn(&ProviderId) -> bool) -> Answers {
    let mut calls = JoinSet::new();
    for (id, provider) in sources(config).into_iter().filter(|(id, _)| is_due(id)) {
        let expansions = config.workloads.iter().map(|workload| &workload.expansion);
        let id = id.clone();

        match (question, provider) {
            (Question::NodeClasses, ProviderConfig::NodeClaims(claims)) => {
                let classes = expansions.flat_map(|expansion| expansion.node_classes(&id));
                let named = classes.map(|class| (class.to_string(), class.clone())).collect();
                let answer = node_classes(crate::clients::kubernetes::connection(&claims.connection), named);
                calls.spawn(async { (id, answer.await) });
            }
            (Question::Prices, _) if has_prices(provider) => {
                let subnets = expansions.flat_map(|expansion| expansion.subnets(&id)).cloned().collect();
                let answer = prices(provider.clone(), subnets);
                calls.spawn(async { (id, answer.await) });
            }
            _ => {}
        }
    }
    calls.join_all().await.into_iter().collect()
}

async fn node_classes(connection: Connection, named: BTreeMap<String, serde_json::Value>) -> Answer {
    let deadline = tokio::time::Instant::now() + NODE_CLASSES_WITHIN;
    let mut read = BTreeMap::new();
    for (key, reference) in &named {
        let class = ostler_provider_nodeclaims::read_node_class(&connection, reference);
        if let Ok(Some(class)) = tokio::time::timeout_at(deadline, class).await {
            read.insert(key.clone(), class);
        }
    }
    Answer::NodeClasses { has_failed: read.len() < named.len(), read }
}

async fn prices(provider: ProviderConfig, subnets: BTreeSet<String>) -> Answer {
    let prices = tokio::time::timeout(LIMIT, ask_one(&provider, &subnets)).await;
    Answer::Prices(
        prices.unwrap_or_else(|_| Err(format!("there was no answer within {} s", LIMIT.as_secs()))),
    )
}

async fn ask_one(provider: &ProviderConfig, subnets: &BTreeSet<String>) -> Result<Prices, String> {
    match (provider.prices().and_then(|prices| prices.prices_url.as_ref()), provider) {
        (Some(url), _) => fetch(&url.0).await.map_err(|why| format!("{}: {why}", url.0)),
        (None, ProviderConfig::Aws(config)) => {
            ostler_provider_aws::prices(config, subnets).await.map_err(|error| error.message)
        }
        (None, _) => Ok(Prices::default()),
    }
}

async fn fetch(url: &str) -> Result<Prices, String> {
    let mut last = Err(String::new());
    for _ in 0..ATTEMPTS {
        // A new client has a new connection, which may lead to another replica.
        let client = Client::new(LIMIT / 3, None).map_err(|error| error.to_string())?;
        let request = http::Request::get(url).body(Vec::new()).map_err(|error| error.to_string())?;
        let answer = client.send(request, BYTES_MAX).await?;
        if !answer.status().is_success() {
            return Err(format!("it answers with {}", answer.status()));
        }
        let read = move || Prices::read(&String::from_utf8_lossy(answer.body()));
        last = tokio::task::spawn_blocking(read).await.map_err(|error| error.to_string())?;
        if last.is_ok() {
            break;
        }
    }
    last
}

/// The configuration at the prices that its sources give now, and what is wrong with each source.
pub async fn at_live_prices(config: &Configuration) -> (Configuration, BTreeMap<ProviderId, String>) {
    let mut effective = EffectiveConfig::default();
    for question in QUESTIONS {
        update(&mut effective.live, ask(config, question, |_| true).await);
    }
    let problems = problems(&effective.live, now()).map(|(provider, problem)| (provider.clone(), problem));
    (effective.configuration(config, None), problems.collect())
}

/// When a source is asked again.
struct Due {
    at: Instant,
    failures_in_a_row: u32,
}

impl Due {
    fn after(answer: &Answer, earlier: Option<Self>, every: Millis) -> Self {
        let from_now = |pause: Millis| Instant::now() + Duration::from_millis(pause.0);
        if !answer.has_failed() {
            return Self { at: from_now(every), failures_in_a_row: 0 };
        }

        let failures_in_a_row = earlier.map_or(1, |earlier| earlier.failures_in_a_row.saturating_add(1));
        let backoff = Backoff { first: AGAIN, most: every };
        Self { at: from_now(backoff.after(failures_in_a_row)), failures_in_a_row }
    }
}

/// Waits for what the first plan should know: the node classes, and the prices unless they are slow.
pub(crate) async fn first_answers(rounds: &mut mpsc::Receiver<bool>) {
    let deadline = tokio::time::Instant::now() + FIRST_PRICES_WITHIN;
    rounds.recv().await;
    let _ = tokio::time::timeout_at(deadline, rounds.recv()).await;
}

/// Asks at once, after each reload, and whenever a source is due. After each of `QUESTIONS`, it sends whether the
/// configuration has changed. Needs a Tokio runtime.
pub(crate) fn follow(connections: Arc<Connections>) -> mpsc::Receiver<bool> {
    let (sender, rounds) = mpsc::channel(QUESTIONS.len());
    tokio::spawn(async move {
        let mut schedule: BTreeMap<Question, BTreeMap<ProviderId, Due>> = BTreeMap::new();
        while let Some(config) = connections.written() {
            for question in QUESTIONS {
                let due = schedule.entry(question).or_default();
                let answers =
                    ask(&config, question, |id| due.get(id).is_none_or(|due| due.at <= Instant::now())).await;
                for (id, answer) in &answers {
                    let every = config.providers[id].prices().map_or(AGAIN, |prices| prices.prices_every);
                    let next = Due::after(answer, due.remove(id), every);
                    due.insert(id.clone(), next);
                    if let Answer::Prices(Err(why)) = answer {
                        tracing::warn!(provider = %id, why, "cannot refresh prices");
                    }
                }
                if sender.send(connections.priced(answers)).await.is_err() {
                    return;
                }
            }

            let next = schedule.values().flat_map(BTreeMap::values).map(|due| due.at).min();
            let next = next.unwrap_or_else(|| Instant::now() + LIMIT);
            tokio::select! {
                () = tokio::time::sleep_until(next.into()) => {}
                () = connections.prices_reloaded.notified() => schedule.clear(),
                () = sender.closed() => return,
            }
        }
    });
    rounds
}

#[cfg(test)]
mod tests;
