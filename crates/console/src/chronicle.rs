//! Takes down what the page shows, so that people can look back.

use crate::picture::Picture;
use crate::routes::Shared;
use crate::stream::{EVERY, page};
use flate2::Compression;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Timestamp};
use ostler_store::{HISTORY_KEPT, History, StoreError};
use serde::Serialize;
use serde_json::Value;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Time between two moments that are kept.
const MINUTE: Duration = Duration::from_secs(60);
/// Points of a chart: about one for every second pixel.
const POINTS: u64 = 400;

/// The history of this cluster.
#[derive(Debug)]
pub(crate) struct Chronicle(Mutex<Chapter>);

#[derive(Debug)]
struct Chapter {
    /// `None`: it cannot be written, and the log says why.
    history: Option<History>,
    begun_at: Timestamp,
    last: Timestamp,
}

/// What charts are made of.
#[derive(Debug, Serialize)]
pub(crate) struct Point {
    at: Timestamp,
    numbers: Value,
}

impl Chronicle {
    /// In this file, or in memory.
    pub(crate) fn open(path: Option<&Path>) -> Self {
        let history =
            History::open(path).inspect_err(|error| tracing::warn!("cannot record any history: {error}"));
        Self(Mutex::new(Chapter { history: history.ok(), begun_at: Timestamp(0), last: Timestamp(0) }))
    }

    fn chapter(&self) -> MutexGuard<'_, Chapter> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a moment, unless it is known.
    pub(crate) fn keep(&self, picture: &Picture) -> Result<(), StoreError> {
        let mut chapter = self.chapter();
        let (begun_at, at) = (picture.begun_at(), picture.at);
        let is_new = chapter.begun_at != begun_at || at < chapter.last;
        let Chapter { history: Some(history), last, .. } = &mut *chapter else { return Ok(()) };
        // A demo began anew: its clock did too.
        if is_new && picture.is_demo() {
            history.clear()?;
        } else if *last == at {
            return Ok(());
        }
        history.add(at, &picture.numbers(), &compressed(picture))?;
        (chapter.begun_at, chapter.last) = (begun_at, at);
        Ok(())
    }

    /// The numbers of the last `span`, as many as a chart can show.
    pub(crate) fn points(&self, span: Millis) -> Result<Vec<Point>, StoreError> {
        let chapter = self.chapter();
        let Some(history) = &chapter.history else { return Ok(Vec::new()) };
        let span = span.min(HISTORY_KEPT);
        let rows = history.numbers(span, Millis(span.0 / POINTS))?;
        let point = |(at, numbers): (Timestamp, String)| {
            Some(Point { at, numbers: serde_json::from_str(&numbers).ok()? })
        };
        Ok(rows.into_iter().filter_map(point).collect())
    }

    /// The picture as it was then: JSON, compressed.
    pub(crate) fn picture(&self, at: Timestamp) -> Result<Option<Vec<u8>>, StoreError> {
        self.chapter().history.as_ref().map_or(Ok(None), |history| history.picture(at))
    }
}

/// Keeps a moment each minute; of a demo, each step.
pub(crate) async fn keep(shared: Arc<Shared>) {
    let every = if shared.model.stage().is_some() { EVERY } else { MINUTE };
    loop {
        let from = shared.clone();
        let kept = tokio::task::spawn_blocking(move || {
            let picture = from.pictures.newest(&*from.model);
            if picture.is_empty() { Ok(()) } else { from.chronicle.keep(&picture) }
        });
        if let Ok(Err(error)) = kept.await {
            tracing::warn!("cannot add to the history: {error}");
        }
        tokio::time::sleep(every).await;
    }
}

fn compressed(picture: &Picture) -> Vec<u8> {
    // The journal knows what had happened by then.
    let whole = page(picture, "", usize::MAX).without_log();
    let json = serde_json::to_vec(&whole).unwrap_or_default();
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    // Memory takes everything.
    encoder.write_all(&json).and_then(|()| encoder.finish()).unwrap_or_default()
}
