//! Polls the engine's sources of information: observes each workload, and lists the machines of each provider.
//!
//! Each source has a task that polls it, sends the result to the main loop, and sleeps. The length of the sleep depends
//! on the situation ([`PollSchedule`]):
//!
//! - Normally it is the source's poll interval, with some jitter.
//! - When the engine requests a poll, or a workload signals a change, the task polls at once, and then a few more times
//!   in quick succession.
//! - While polls fail, the task backs off exponentially, and ignores requests.

use crate::clients::connections::Connections;
use crate::clock::{duration, elapsed_micros, now};
use crate::timeouts::with_timeout;
use ostler_config::WorkloadKind;
use ostler_engine::{Input, ListingCaveats, Source};
use ostler_model::{Backoff, Failure, Millis, Observed, ProviderId, WorkloadId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

/// The interval at which a provider is listed while nothing changes. It can be long, because the workload is the first
/// to notice that a machine has died.
const PROVIDER_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The poll interval of workloads that also signal their changes: Kubernetes and Polars.
const WATCHED_WORKLOAD_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The waits between the extra polls after a change. The result of a launch or a drain often shows a little later.
const FAST_POLL_DELAYS: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_millis(700),
    Duration::from_millis(1500),
];
/// The longest backoff between two polls of a source that fails, unless its poll interval is longer.
const BACKOFF_MAX: Millis = Millis::secs(30);

/// The polling task of each configured workload and provider. Dropping this value stops them all.
#[derive(Debug)]
pub(crate) struct Pollers {
    connections: Arc<Connections>,
    /// The main loop's input queue, which receives the results.
    inputs: mpsc::Sender<Input>,
    tasks: BTreeMap<Source, JoinHandle<()>>,
}

impl Pollers {
    pub(crate) fn new(connections: Arc<Connections>, inputs: mpsc::Sender<Input>) -> Self {
        Self { connections, inputs, tasks: BTreeMap::new() }
    }

    /// Stops the tasks of sources that are no longer configured, and starts one for each new source.
    pub(crate) fn sync_with_configuration(&mut self) {
        let configured: BTreeMap<Source, Arc<Notify>> = self.connections.sources().into_iter().collect();
        for (source, task) in std::mem::take(&mut self.tasks) {
            if configured.contains_key(&source) {
                self.tasks.insert(source, task);
            } else {
                task.abort();
            }
        }

        for (source, poll_requests) in configured {
            if !self.tasks.contains_key(&source) {
                let poller =
                    run_poller(source.clone(), poll_requests, self.connections.clone(), self.inputs.clone());
                self.tasks.insert(source, tokio::spawn(poller));
            }
        }
    }
}

impl Drop for Pollers {
    fn drop(&mut self) {
        for task in self.tasks.values() {
            task.abort();
        }
    }
}

/// Polls one source until it is no longer configured, or the main loop stops.
async fn run_poller(
    source: Source,
    poll_requests: Arc<Notify>,
    connections: Arc<Connections>,
    inputs: mpsc::Sender<Input>,
) {
    let mut schedule = PollSchedule::default();
    loop {
        let Some(PollResult { input, failure }) = poll(&source, &connections).await else { return };
        schedule.record_result(&source, failure.as_ref());
        if inputs.send(input).await.is_err() {
            return;
        }

        let next_poll =
            tokio::time::Instant::now() + schedule.next_delay(poll_interval(&source, &connections));
        tokio::select! {
            () = tokio::time::sleep_until(next_poll) => {}
            () = wait_for_wakeup(&source, &poll_requests, &connections) => {
                if schedule.consecutive_failures == 0 {
                    schedule.fast_polls_left = FAST_POLL_DELAYS.len();
                } else {
                    // Polling a failing source sooner would not help, so the backoff stays.
                    tokio::time::sleep_until(next_poll).await;
                }
            }
        }
    }
}

/// Waits until the engine requests a poll, or the workload signals a change.
async fn wait_for_wakeup(source: &Source, poll_requests: &Notify, connections: &Connections) {
    // Keep only the signal and not the workload's client, so that a client that a reload replaces is dropped at once.
    let changes = match source {
        Source::Workload(id) => connections.workload(id).and_then(|client| client.workload.change_signal()),
        Source::Provider(_) => None,
    };
    match changes {
        Some(changes) => tokio::select! {
            () = poll_requests.notified() => {}
            () = changes.wait() => {}
        },
        None => poll_requests.notified().await,
    }
}

/// Decides how long to wait between the polls of one source.
#[derive(Debug, Default)]
struct PollSchedule {
    consecutive_failures: u32,
    /// How many of the [`FAST_POLL_DELAYS`] remain since the last wakeup.
    fast_polls_left: usize,
    /// The number of polls at the normal interval so far, from which the jitter is derived.
    normal_polls: u32,
}

impl PollSchedule {
    /// Counts consecutive failures. Logs once when the source becomes unreachable, and once when it is back.
    fn record_result(&mut self, source: &Source, failure: Option<&Failure>) {
        match failure {
            Some(failure) => {
                if self.consecutive_failures == 0 {
                    tracing::warn!(source = %source_name(source), %failure, "cannot be reached; nothing is launched or removed there until it can");
                }
                self.consecutive_failures = self.consecutive_failures.saturating_add(1);
            }
            None => {
                if self.consecutive_failures > 0 {
                    tracing::info!(source = %source_name(source), failed_looks = self.consecutive_failures, "can be reached again");
                }
                self.consecutive_failures = 0;
            }
        }
    }

    /// Returns the wait before the next poll of a source whose normal poll interval is `interval`.
    fn next_delay(&mut self, interval: Duration) -> Duration {
        if self.consecutive_failures > 0 {
            let initial = Millis(u64::try_from(interval.as_millis()).unwrap_or(u64::MAX));
            return Backoff { initial, max: BACKOFF_MAX.max(initial) }
                .duration_after(self.consecutive_failures);
        }
        if self.fast_polls_left == 0 {
            return self.with_jitter(interval);
        }
        let delay = FAST_POLL_DELAYS[FAST_POLL_DELAYS.len() - self.fast_polls_left];
        self.fast_polls_left -= 1;
        delay.min(interval)
    }

    /// Returns a wait between 3/4 and 5/4 of `interval`, and `interval` on average.
    ///
    /// A workload refreshes its own state periodically, often also once a second. Without jitter, every poll could come
    /// just before a refresh, and so be late by a whole interval.
    fn with_jitter(&mut self, interval: Duration) -> Duration {
        const STEPS: u32 = 8;
        self.normal_polls = self.normal_polls.wrapping_add(1);
        // A stride of 5 visits all eight steps, and consecutive ones are far apart: 5, 2, 7, 4, 1, 6, 3, 0.
        let step = self.normal_polls.wrapping_mul(5) % STEPS;
        interval * (3 * STEPS + 2 * step + 1) / (4 * STEPS)
    }
}

/// The normal interval between two polls of a source.
fn poll_interval(source: &Source, connections: &Connections) -> Duration {
    let Source::Workload(id) = source else { return PROVIDER_POLL_INTERVAL };
    let Some(config) = connections.config() else { return PROVIDER_POLL_INTERVAL };
    match config.workloads.iter().find(|workload| workload.id == *id).map(|workload| &workload.kind) {
        Some(WorkloadKind::Ray(ray)) => duration(ray.poll_interval),
        Some(WorkloadKind::Polars(..) | WorkloadKind::Kubernetes(_)) => WATCHED_WORKLOAD_POLL_INTERVAL,
        // The workload has just been removed, so any interval will do.
        None => PROVIDER_POLL_INTERVAL,
    }
}

/// The name of a source in the log.
fn source_name(source: &Source) -> String {
    match source {
        Source::Workload(id) => format!("workload {id}"),
        Source::Provider(id) => format!("provider {id}"),
    }
}

/// The result of one poll.
struct PollResult {
    /// The result for the engine, which is also told about failures.
    input: Input,
    /// Why the poll failed. `None` if it succeeded.
    failure: Option<Failure>,
}

/// Polls a source once. Returns `None` if the source is no longer configured.
async fn poll(source: &Source, connections: &Connections) -> Option<PollResult> {
    match source {
        Source::Workload(id) => poll_workload(id, connections).await,
        Source::Provider(id) => poll_provider(id, connections).await,
    }
}

/// Observes a workload's nodes and demand, and passes the nodes on to the providers.
async fn poll_workload(id: &WorkloadId, connections: &Connections) -> Option<PollResult> {
    let workload = connections.workload(id)?.workload;
    let deadlines = connections.config()?.deadlines;

    let at = now();
    let start = Instant::now();
    let result = with_timeout(deadlines.observe, workload.observe()).await;
    tracing::debug!(workload = %id, micros = elapsed_micros(start), failed = result.is_err(), "looked");

    connections.report_nodes(id, result.as_ref().ok().map(|state| &state.nodes));
    let failure = result.as_ref().err().cloned();
    Some(PollResult {
        input: Input::Observed { workload: id.clone(), observation: Observed { at, result } },
        failure,
    })
}

/// Lists a provider's machines.
async fn poll_provider(id: &ProviderId, connections: &Connections) -> Option<PollResult> {
    let provider = connections.provider(id)?;
    let at = now();
    let may_omit_machines = connections
        .config()?
        .providers
        .get(id)
        .is_some_and(|provider| provider.listing_properties().may_be_incomplete);

    // The engine uses these caveats to correct the listing from its records: some providers can omit a machine that
    // exists, and strays have the right tags but are in an unexpected place, such as another Auto Scaling group.
    let mut caveats = ListingCaveats { may_omit_machines, strays: Vec::new() };
    let mut result = match provider.list().await {
        Ok(listing) => {
            for skipped in &listing.skipped {
                tracing::debug!(provider = %id, skipped, "a machine's record could not be understood");
            }
            caveats.strays = listing.strays;
            Ok(listing.instances)
        }
        Err(failure) => Err(failure),
    };

    // Protect the machines that Cluster Autoscaler still manages, unless `ostler down` is removing all machines.
    if let Ok(machines) = &mut result
        && let Some(config) = connections.config()
        && !connections.is_shutting_down()
    {
        connections.cluster_autoscalers.protect_machines(&config, id, machines).await;
    }

    let failure = result.as_ref().err().cloned();
    Some(PollResult {
        input: Input::Listed { provider: id.clone(), listing: Observed { at, result }, caveats },
        failure,
    })
}
