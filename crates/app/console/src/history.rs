//! Records samples of the dashboard, for the web console's charts and for viewing a past state of the cluster.
//!
//! A [`Dashboard`] is everything that the web console shows at one time. A live cluster is sampled once a minute, and
//! the simulated cluster of `ostler demo` at every step.

use crate::dashboard::Dashboard;
use crate::read_model::ReadModel;
use crate::routes::AppState;
use crate::stream::paginate;
use flate2::Compression;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Timestamp};
use ostler_store::{HISTORY_RETENTION, History, StoreError};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The time between two samples of a live cluster.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// The number of points in a chart, which gives about one point for every two pixels.
const CHART_POINTS: u64 = 400;

/// Thread-safe access to the stored samples.
#[derive(Debug)]
pub(crate) struct HistoryRecorder {
    samples: Mutex<Samples>,
}

/// The part of the [`HistoryRecorder`] that is behind its lock.
#[derive(Debug)]
struct Samples {
    /// `None` if the file could not be opened. Nothing is recorded then.
    history: Option<History>,
    /// The time of the sample that was added last.
    last_at: Timestamp,
}

/// One point of the charts.
#[derive(Debug, Serialize)]
pub(crate) struct ChartPoint {
    at: Timestamp,
    #[serde(rename = "numbers")]
    metrics: Value,
}

impl HistoryRecorder {
    /// Opens the history file at `path`, or an in-memory history for `None`. A failure is only logged.
    pub(crate) fn open(path: Option<&Path>) -> Self {
        if let Some(directory) = path.and_then(Path::parent) {
            let _ = std::fs::create_dir_all(directory); // If this fails, opening the file reports the problem.
        }
        let history =
            History::open(path).inspect_err(|error| tracing::warn!("cannot record any history: {error}"));
        Self { samples: Mutex::new(Samples { history: history.ok(), last_at: Timestamp(0) }) }
    }

    /// Records the current step of a demo. Does nothing for a live cluster.
    pub(crate) fn record_demo_step(&self, model: &dyn ReadModel) -> Result<(), StoreError> {
        // Build the dashboard under the lock, so that concurrent requests record their steps in order.
        let mut samples = self.samples.lock();
        if model.demo().is_none() {
            return Ok(());
        }
        // A demo offers no operator actions.
        let actions_enabled = false;
        samples.add(&Dashboard::build(model, None, actions_enabled))
    }

    /// The metrics of the last `span`, downsampled to about [`CHART_POINTS`] points.
    pub(crate) fn chart_points(&self, span: Millis) -> Result<Vec<ChartPoint>, StoreError> {
        let samples = self.samples.lock();
        let Some(history) = &samples.history else { return Ok(Vec::new()) };
        let span = span.min(HISTORY_RETENTION);

        let mut points = Vec::new();
        for (at, json) in history.metrics(span, Millis(span.0 / CHART_POINTS))? {
            if let Ok(metrics) = serde_json::from_str(&json) {
                points.push(ChartPoint { at, metrics });
            }
        }
        Ok(points)
    }

    /// The newest stored dashboard from `at` or earlier, as gzipped JSON.
    pub(crate) fn dashboard_at(&self, at: Timestamp) -> Result<Option<Vec<u8>>, StoreError> {
        match &self.samples.lock().history {
            Some(history) => history.snapshot_at(at),
            None => Ok(None),
        }
    }
}

impl Samples {
    /// Stores a sample, unless the previous one has the same time.
    fn add(&mut self, dashboard: &Dashboard) -> Result<(), StoreError> {
        let Some(history) = &mut self.history else { return Ok(()) };
        if dashboard.is_start_of_demo() {
            // Restarting a demo resets its clock, so the old samples no longer apply.
            history.clear()?;
        } else if self.last_at == dashboard.at {
            return Ok(());
        }
        history.add(dashboard.at, &dashboard.chart_metrics(), &compress(dashboard))?;
        self.last_at = dashboard.at;
        Ok(())
    }
}

/// Records a sample of a live cluster every [`SAMPLE_INTERVAL`]. Returns at once for a demo.
pub(crate) async fn record_periodically(state: Arc<AppState>) {
    while state.model.demo().is_none() {
        let state = state.clone();
        let task = tokio::task::spawn_blocking(move || {
            let dashboard = state.dashboards.latest(&*state.model);
            if dashboard.is_empty() { Ok(()) } else { state.history.samples.lock().add(&dashboard) }
        });
        if let Ok(Err(error)) = task.await {
            tracing::warn!("cannot add to the history: {error}");
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

/// Encodes a dashboard as gzipped JSON, without the recent events, which the journal already stores.
fn compress(dashboard: &Dashboard) -> Vec<u8> {
    let update = paginate(dashboard, "", usize::MAX).without_log();
    let json = serde_json::to_vec(&update).unwrap_or_default();
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    // Writing to a `Vec` cannot fail.
    encoder.write_all(&json).and_then(|()| encoder.finish()).unwrap_or_default()
}
