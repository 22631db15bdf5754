//! Looking: one task for each source, at its interval, sooner after a poke, more slowly while it fails.

use crate::clients::connections::Connections;
use crate::clock::{duration, micros, now};
use ostler_engine::{Caveats, Input, Source};
use ostler_model::{Backoff, Failure, FailureClass, Millis, Observed, ProviderId, WorkloadId, WorkloadState};
use ostler_workload::Workload;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

/// Between two listings of a provider when nothing changes. A machine that dies is noticed by its workload
/// first; the listing must only catch up.
const LIST_EVERY: Duration = Duration::from_secs(5);
/// Between two looks at a workload that signals changes.
const PROBED_EVERY: Duration = Duration::from_secs(1);
/// A poked source is looked at again after these waits: what was asked for shows a little later.
const HURRY: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_millis(300),
    Duration::from_millis(700),
    Duration::from_millis(1500),
];
/// The longest wait between two looks at a source that fails.
const BACKOFF_MAX: Millis = Millis::secs(30);
/// Listing 150,000 pods takes about a minute.
const FIRST_LOOK_WITHIN: Millis = Millis::secs(300);

/// Starts and stops pollers as the configuration changes.
#[derive(Debug)]
pub(crate) struct Sources {
    connections: Arc<Connections>,
    inputs: mpsc::Sender<Input>,
    tasks: BTreeMap<Source, JoinHandle<()>>,
}

impl Sources {
    pub(crate) fn new(connections: Arc<Connections>, inputs: mpsc::Sender<Input>) -> Self {
        Self { connections, inputs, tasks: BTreeMap::new() }
    }

    /// One poller for each connection, none for others.
    pub(crate) fn follow_connections(&mut self) {
        let wanted: BTreeMap<Source, Arc<Notify>> = self.connections.sources().into_iter().collect();
        self.tasks.retain(|source, task| {
            let keep = wanted.contains_key(source);
            if !keep {
                task.abort();
            }
            keep
        });
        for (source, poke) in wanted {
            let poller =
                || tokio::spawn(poll(source.clone(), poke, self.connections.clone(), self.inputs.clone()));
            self.tasks.entry(source.clone()).or_insert_with(poller);
        }
    }
}

impl Drop for Sources {
    fn drop(&mut self) {
        self.tasks.values().for_each(JoinHandle::abort);
    }
}

async fn poll(source: Source, poke: Arc<Notify>, connections: Arc<Connections>, inputs: mpsc::Sender<Input>) {
    let mut pace = Pace::default();
    loop {
        let Some((input, failure)) = look(&source, &connections).await else { return };
        pace.looked(&source, failure.as_ref());
        if inputs.send(input).await.is_err() {
            return;
        }
        let next = tokio::time::Instant::now() + pace.wait(interval(&source, &connections));
        tokio::select! {
            () = tokio::time::sleep_until(next) => {}
            () = woken(&source, &poke, &connections) => {
                // While it fails, a poke does not help.
                if pace.failures == 0 {
                    pace.hurry = HURRY.len();
                } else {
                    tokio::time::sleep_until(next).await;
                }
            }
        }
    }
}

/// Waits until somebody wants a look, or the workload signals a change.
async fn woken(source: &Source, poke: &Notify, connections: &Connections) {
    // The workload itself is not held: one that was replaced ends at once.
    let changes = match source {
        Source::Workload(id) => connections.workload(id).and_then(|connected| connected.workload.changes()),
        Source::Provider(_) => None,
    };
    match changes {
        Some(changes) => tokio::select! {
            () = poke.notified() => {}
            () = changes.wait() => {}
        },
        None => poke.notified().await,
    }
}

/// How soon to look again.
#[derive(Debug, Default)]
struct Pace {
    failures: u32,
    hurry: usize,
    looks: u32,
}

impl Pace {
    /// Says once that a source is gone, and once that it is back.
    fn looked(&mut self, source: &Source, failure: Option<&Failure>) {
        match failure {
            Some(failure) => {
                if self.failures == 0 {
                    tracing::warn!(source = %name(source), %failure, "cannot be reached; nothing is launched or removed there until it can");
                }
                self.failures = self.failures.saturating_add(1);
            }
            None => {
                if self.failures > 0 {
                    tracing::info!(source = %name(source), failed_looks = self.failures, "can be reached again");
                }
                self.failures = 0;
            }
        }
    }

    fn wait(&mut self, interval: Duration) -> Duration {
        if self.failures > 0 {
            let first = Millis(u64::try_from(interval.as_millis()).unwrap_or(u64::MAX));
            return Backoff { first, most: BACKOFF_MAX.max(first) }.pause(self.failures);
        }
        if self.hurry == 0 {
            return self.uneven(interval);
        }
        let wait = HURRY[HURRY.len() - self.hurry];
        self.hurry -= 1;
        wait.min(interval)
    }
}

impl Pace {
    /// The interval on average, from three quarters of it to five quarters. A workload refreshes what it shows at a
    /// pace of its own, often the same second; looks in step with it could be late by a whole interval, every time.
    fn uneven(&mut self, interval: Duration) -> Duration {
        const STEPS: u32 = 8;
        self.looks = self.looks.wrapping_add(1);
        let step = self.looks.wrapping_mul(5) % STEPS; // 5 visits all eight, neighbours far apart
        interval * (3 * STEPS + 2 * step + 1) / (4 * STEPS)
    }
}

fn interval(source: &Source, connections: &Connections) -> Duration {
    match source {
        Source::Provider(_) => LIST_EVERY,
        Source::Workload(id) => connections.config().map_or(LIST_EVERY, |config| {
            let kind = config.workloads.iter().find(|w| w.id == *id).map(|w| &w.kind);
            match kind {
                Some(ostler_config::WorkloadKind::Ray(ray)) => duration(ray.poll_interval),
                Some(
                    ostler_config::WorkloadKind::Polars(..) | ostler_config::WorkloadKind::Kubernetes(_),
                ) => PROBED_EVERY,
                None => LIST_EVERY,
            }
        }),
    }
}

fn name(source: &Source) -> String {
    match source {
        Source::Workload(id) => format!("workload {id}"),
        Source::Provider(id) => format!("provider {id}"),
    }
}

/// One look, as an input, and what was wrong with it. `None`: the source is no longer configured.
async fn look(source: &Source, connections: &Connections) -> Option<(Input, Option<Failure>)> {
    match source {
        Source::Workload(id) => look_at_workload(id, connections).await,
        Source::Provider(id) => look_at_provider(id, connections).await,
    }
}

async fn look_at_workload(id: &WorkloadId, connections: &Connections) -> Option<(Input, Option<Failure>)> {
    let (workload, deadlines) = (connections.workload(id)?.workload, connections.config()?.deadlines);
    let (at, begun) = (now(), Instant::now());
    let result = within(deadlines.observe, workload.observe()).await;
    tracing::debug!(workload = %id, micros = micros(begun), failed = result.is_err(), "looked");
    connections.tell_nodes(id, result.as_ref().ok().map(|state| &state.nodes));
    let failure = result.as_ref().err().cloned();
    Some((Input::Observed { workload: id.clone(), look: Observed { at, result } }, failure))
}

async fn look_at_provider(id: &ProviderId, connections: &Connections) -> Option<(Input, Option<Failure>)> {
    let provider = connections.provider(id)?;
    let at = now();
    let may_omit_machines =
        connections.config()?.providers.get(id).is_some_and(|provider| provider.machines().may_be_omitted);
    let mut caveats = Caveats { may_omit_machines, strays: Vec::new() };
    let mut result = provider.list().await.map(|listing| {
        for skipped in &listing.skipped {
            tracing::debug!(provider = %id, skipped, "a machine's record could not be understood");
        }
        caveats.strays = listing.strays;
        listing.instances
    });
    if let (Ok(machines), Some(config)) = (&mut result, connections.config())
        && !connections.is_shutting_down()
    {
        connections.cluster_autoscalers.hold(&config, id, machines).await;
    }
    let failure = result.as_ref().err().cloned();
    Some((Input::Listed { provider: id.clone(), look: Observed { at, result }, caveats }, failure))
}

/// For commands that cannot try again later. The first look at a cluster lists all of it, so `deadlines.observe` is too
/// short. A workload that is silent reports that sooner by itself.
pub(crate) async fn first_look(workload: &dyn Workload) -> Result<WorkloadState, Failure> {
    within(FIRST_LOOK_WITHIN, workload.observe()).await
}

/// The answer, or a failure when it does not come in time.
pub(crate) async fn within<T, E: Into<Failure>>(
    deadline: Millis,
    call: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(duration(deadline), call).await {
        Ok(result) => result.map_err(Into::into),
        Err(_) => {
            Err(Failure::new(FailureClass::Transient, format!("no answer within {deadline} [OSTLER-D003]")))
        }
    }
}
