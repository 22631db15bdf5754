//! Takes down what the page shows, so that people can look back.

use crate::picture::{Picture, picture};
use crate::read_model::ReadModel;
use crate::routes::Shared;
use crate::stream::page;
use flate2::Compression;
use flate2::write::GzEncoder;
use ostler_model::{Millis, Timestamp};
use ostler_store::{HISTORY_KEPT, History, StoreError};
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use serde_json::Value;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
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
        if let Some(directory) = path.and_then(Path::parent) {
            let _ = std::fs::create_dir_all(directory); // opening the file reports any problem
        }
        let history =
            History::open(path).inspect_err(|error| tracing::warn!("cannot record any history: {error}"));
        Self(Mutex::new(Chapter { history: history.ok(), last: Timestamp(0) }))
    }

    fn chapter(&self) -> MutexGuard<'_, Chapter> {
        self.0.lock()
    }

    /// Keeps the present step of a demo. It is drawn under the lock, so steps arrive in order.
    pub(crate) fn keep_step(&self, model: &dyn ReadModel) -> Result<(), StoreError> {
        let mut chapter = self.chapter();
        model.stage().map_or(Ok(()), |_| Self::add(&mut chapter, &picture(model, None, false)))
    }

    /// Keeps a moment, unless it is known.
    fn add(chapter: &mut Chapter, picture: &Picture) -> Result<(), StoreError> {
        let at = picture.at;
        let Chapter { history: Some(history), last } = chapter else { return Ok(()) };
        // A demo began anew: its clock did too.
        if picture.is_start_of_demo() {
            history.clear()?;
        } else if *last == at {
            return Ok(());
        }
        history.add(at, &picture.numbers(), &compressed(picture))?;
        *last = at;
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

/// Keeps a moment of a live cluster each minute.
pub(crate) async fn keep(shared: Arc<Shared>) {
    while shared.model.stage().is_none() {
        let from = shared.clone();
        let kept = tokio::task::spawn_blocking(move || {
            let picture = from.pictures.newest(&*from.model);
            if picture.is_empty() { Ok(()) } else { Chronicle::add(&mut from.chronicle.chapter(), &picture) }
        });
        if let Ok(Err(error)) = kept.await {
            tracing::warn!("cannot add to the history: {error}");
        }
        tokio::time::sleep(MINUTE).await;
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
