//! Streams the dashboard to the web console as server-sent events.
//!
//! A [`Dashboard`] is everything that the web console shows at one time. A client first receives the whole dashboard,
//! and then only what has changed. All clients share one cached dashboard.

use crate::dashboard::{Dashboard, Machine, Overview};
use crate::read_model::{JournalLine, ReadModel};
use crate::routes::AppState;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use ostler_model::Timestamp;
use parking_lot::Mutex;
use serde::Serialize;
use std::convert::Infallible;
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;

/// The time between two checks for changes, which limits a client to ten dashboards a second.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A dashboard is reused for this multiple of the time that it took to build. Even for a large cluster, building
/// therefore takes at most about a tenth of one core.
const COOLDOWN_FACTOR: u32 = 10;
/// The interval of keep-alive messages, which stop proxies from closing an idle stream.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of machines in one message. That is about 100 kB, which a browser parses in a millisecond.
pub(crate) const MACHINES_PER_UPDATE: usize = 500;

/// One message of the stream, or one page of the dashboard. Absent parts are unchanged.
#[derive(Debug, Serialize)]
pub(crate) struct Update<'a> {
    at: Timestamp,
    #[serde(rename = "head", skip_serializing_if = "Option::is_none")]
    overview: Option<&'a Overview>,
    /// The new and changed machines, each with its key.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    machines: Vec<(&'a str, &'a Machine)>,
    /// The keys of the machines that no longer exist.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gone: Vec<&'a str>,
    /// The latest journal entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<&'a [JournalLine]>,
    /// Whether further messages or pages of the same dashboard follow.
    more: bool,
}

impl Update<'_> {
    fn empty(at: Timestamp) -> Self {
        Self { at, overview: None, machines: Vec::new(), gone: Vec::new(), log: None, more: false }
    }

    pub(crate) fn without_log(self) -> Self {
        Self { log: None, ..self }
    }
}

/// Caches the latest dashboard, so that it is built once for all clients.
#[derive(Debug)]
pub(crate) struct DashboardCache {
    cached: Mutex<Option<CacheEntry>>,
    /// Whether an admin token is configured, so that the web console can offer operator actions.
    actions_enabled: bool,
}

/// A dashboard, and what decides whether it may be reused.
#[derive(Debug)]
struct CacheEntry {
    /// The [`ReadModel::version`] that the dashboard was built from.
    version: u64,
    /// The dashboard is reused until this time, even if the version has changed.
    cooldown_until: Instant,
    dashboard: Arc<Dashboard>,
}

impl DashboardCache {
    pub(crate) fn new(actions_enabled: bool) -> Self {
        Self { cached: Mutex::default(), actions_enabled }
    }

    /// The cached dashboard. Rebuilds it first if the model has changed and the cooldown has passed.
    pub(crate) fn latest(&self, model: &dyn ReadModel) -> Arc<Dashboard> {
        let mut cached = self.cached.lock();
        let version = model.version();
        let started = Instant::now();
        if let Some(entry) = cached.as_ref()
            && (entry.version == version || started < entry.cooldown_until)
        {
            return entry.dashboard.clone();
        }

        let previous = cached.as_ref().map(|entry| &*entry.dashboard);
        let dashboard = Arc::new(Dashboard::build(model, previous, self.actions_enabled));
        let cooldown_until = Instant::now() + started.elapsed() * COOLDOWN_FACTOR;
        *cached = Some(CacheEntry { version, cooldown_until, dashboard: dashboard.clone() });
        dashboard
    }
}

/// The response to `GET /api/v1/stream`. The stream ends when the client disconnects or the server shuts down.
pub(crate) fn event_stream(state: Arc<AppState>) -> Response {
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        tokio::select! {
            () = send_updates(&state, &sender) => {}
            () = sender.closed() => {}
            () = state.stopped() => {}
        }
    });
    Sse::new(ReceiverStream::new(receiver))
        .keep_alive(KeepAlive::new().interval(KEEP_ALIVE_INTERVAL))
        .into_response()
}

/// Sends updates until the client disconnects. A slow client skips the dashboards that are built in the meantime.
async fn send_updates(state: &Arc<AppState>, sender: &mpsc::Sender<Result<Event, Infallible>>) {
    let mut last_sent: Option<Arc<Dashboard>> = None;
    loop {
        let state = state.clone();
        let previous = last_sent.clone();
        let task = tokio::task::spawn_blocking(move || {
            let dashboard = state.dashboards.latest(&*state.model);
            let is_unchanged = previous.as_ref().is_some_and(|previous| Arc::ptr_eq(previous, &dashboard));
            let events = if is_unchanged { Vec::new() } else { diff_events(previous.as_deref(), &dashboard) };
            (dashboard, events)
        });
        let Ok((dashboard, events)) = task.await else { return };

        for event in events {
            if sender.send(Ok(event)).await.is_err() {
                return;
            }
        }
        last_sent = Some(dashboard);
        sleep(POLL_INTERVAL).await;
    }
}

fn diff_events(previous: Option<&Dashboard>, current: &Dashboard) -> Vec<Event> {
    diff(previous, current).iter().filter_map(|update| Event::default().json_data(update).ok()).collect()
}

/// The updates that turn `previous` into `current`. There is always at least one, which carries the new time.
fn diff<'a>(previous: Option<&'a Dashboard>, current: &'a Dashboard) -> Vec<Update<'a>> {
    // First come the new and changed machines, in chunks.
    let mut changed_machines: Vec<(&str, &Machine)> = Vec::new();
    for (key, machine) in &current.machines {
        if previous.and_then(|previous| previous.machines.get(key)) != Some(machine) {
            changed_machines.push((key, machine));
        }
    }
    let mut updates: Vec<Update<'_>> = changed_machines
        .chunks(MACHINES_PER_UPDATE)
        .map(|chunk| Update { machines: chunk.to_vec(), more: true, ..Update::empty(current.at) })
        .collect();

    // All other changes go into one final update.
    let mut rest = Update::empty(current.at);
    if let Some(previous) = previous {
        rest.gone = previous
            .machines
            .keys()
            .filter(|key| !current.machines.contains_key(*key))
            .map(String::as_str)
            .collect();
    }
    if previous.is_none_or(|previous| *previous.overview != *current.overview) {
        rest.overview = Some(&current.overview);
    }
    if previous.is_none_or(|previous| previous.log != current.log) {
        rest.log = Some(&current.log);
    }
    if rest.overview.is_some() || rest.log.is_some() || !rest.gone.is_empty() || updates.is_empty() {
        updates.push(rest);
    }

    if let Some(last) = updates.last_mut() {
        last.more = false;
    }
    updates
}

/// One page of a dashboard: up to `size` machines whose keys sort after `after`.
/// The first page, for which `after` is empty, also has the overview and the latest journal entries.
pub(crate) fn paginate<'a>(dashboard: &'a Dashboard, after: &str, size: usize) -> Update<'a> {
    let mut remaining = dashboard.machines.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
    let mut update = Update::empty(dashboard.at);
    update.machines = remaining.by_ref().take(size).map(|(key, machine)| (key.as_str(), machine)).collect();
    update.more = remaining.next().is_some();
    if after.is_empty() {
        update.overview = Some(&dashboard.overview);
        update.log = Some(&dashboard.log);
    }
    update
}
