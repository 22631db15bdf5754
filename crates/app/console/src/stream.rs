//! The picture as a stream of changes (server-sent events), for as long as somebody watches.

use crate::picture::{Head, Machine, Picture, picture};
use crate::read_model::{JournalLine, ReadModel};
use crate::routes::Shared;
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

/// The page gets at most ten pictures a second, however much happens.
const EVERY: Duration = Duration::from_millis(100);
/// Drawing a large cluster takes at most a tenth of the time.
const REST: u32 = 10;
/// A proxy between us and the browser sees a sign of life this often.
const ALIVE: Duration = Duration::from_secs(10);
/// Machines in one message: about 100 kB, which a browser reads in a millisecond.
pub(crate) const PAGE: usize = 500;

/// What has changed since the message before. The first ones bring everything.
#[derive(Debug, Serialize)]
pub(crate) struct Change<'p> {
    at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    head: Option<&'p Head>,
    /// New and changed ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    machines: Vec<(&'p str, &'p Machine)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gone: Vec<&'p str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<&'p [JournalLine]>,
    /// More follows at once.
    more: bool,
}

impl Change<'_> {
    pub(crate) fn without_log(self) -> Self {
        Self { log: None, ..self }
    }
}

/// The newest picture, drawn once for all who watch.
#[derive(Debug)]
pub(crate) struct Pictures {
    drawn: Mutex<Option<Drawn>>,
    takes_actions: bool,
}

#[derive(Debug)]
struct Drawn {
    version: u64,
    rests_until: Instant,
    picture: Arc<Picture>,
}

impl Pictures {
    pub(crate) fn new(takes_actions: bool) -> Self {
        Self { drawn: Mutex::default(), takes_actions }
    }

    pub(crate) fn newest(&self, model: &dyn ReadModel) -> Arc<Picture> {
        let mut drawn = self.drawn.lock();
        let (version, begin) = (model.version(), Instant::now());
        if let Some(drawn) = drawn.as_ref().filter(|one| one.version == version || begin < one.rests_until) {
            return drawn.picture.clone();
        }
        let picture =
            Arc::new(picture(model, drawn.as_ref().map(|before| &*before.picture), self.takes_actions));
        let rests_until = Instant::now() + begin.elapsed() * REST;
        *drawn = Some(Drawn { version, rests_until, picture: picture.clone() });
        picture
    }
}

pub(crate) fn stream(shared: Arc<Shared>) -> Response {
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        tokio::select! {
            () = follow(&shared, &sender) => {}
            () = sender.closed() => {}
            () = shared.stopped() => {}
        }
    });
    Sse::new(ReceiverStream::new(receiver)).keep_alive(KeepAlive::new().interval(ALIVE)).into_response()
}

/// Sends what changes until nobody listens any longer. Whoever reads slowly misses the pictures between.
async fn follow(shared: &Arc<Shared>, to: &mpsc::Sender<Result<Event, Infallible>>) {
    let mut seen: Option<Arc<Picture>> = None;
    loop {
        let (from, before) = (shared.clone(), seen.clone());
        let drawn = tokio::task::spawn_blocking(move || {
            let picture = from.pictures.newest(&*from.model);
            let same = before.as_ref().is_some_and(|before| Arc::ptr_eq(before, &picture));
            let events = if same { Vec::new() } else { events(before.as_deref(), &picture) };
            (picture, events)
        });
        let Ok((picture, events)) = drawn.await else { return };
        for event in events {
            if to.send(Ok(event)).await.is_err() {
                return;
            }
        }
        seen = Some(picture);
        sleep(EVERY).await;
    }
}

fn events(before: Option<&Picture>, now: &Picture) -> Vec<Event> {
    changes(before, now).iter().filter_map(|change| Event::default().json_data(change).ok()).collect()
}

/// The way from one picture to the next, in messages of a bounded size.
pub(crate) fn changes<'p>(before: Option<&'p Picture>, now: &'p Picture) -> Vec<Change<'p>> {
    let old = |key: &String| before.and_then(|before| before.machines.get(key));
    let machines = now.machines.iter().filter(|(key, machine)| old(key) != Some(*machine));
    let machines: Vec<(&str, &Machine)> = machines.map(|(key, machine)| (key.as_str(), machine)).collect();
    let gone = before.into_iter().flat_map(|before| before.machines.keys());
    let gone: Vec<&str> = gone.filter(|key| !now.machines.contains_key(*key)).map(String::as_str).collect();
    let empty =
        |more| Change { at: now.at, head: None, machines: Vec::new(), gone: Vec::new(), log: None, more };
    let mut changes: Vec<Change<'_>> =
        machines.chunks(PAGE).map(|page| Change { machines: page.to_vec(), ..empty(true) }).collect();
    let head = Some(&*now.head).filter(|head| before.is_none_or(|before| *before.head != **head));
    let log = Some(&now.log[..]).filter(|log| before.is_none_or(|before| before.log != *log));
    if head.is_some() || log.is_some() || !gone.is_empty() || changes.is_empty() {
        changes.push(Change { head, gone, log, ..empty(false) });
    }
    if let Some(last) = changes.last_mut() {
        last.more = false;
    }
    changes
}

/// One page of the picture: at most `size` machines that come after the one of this name.
pub(crate) fn page<'p>(picture: &'p Picture, after: &str, size: usize) -> Change<'p> {
    let mut rest = picture.machines.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
    let machines = rest.by_ref().take(size).map(|(key, machine)| (key.as_str(), machine)).collect();
    let (head, log) =
        if after.is_empty() { (Some(&*picture.head), Some(&picture.log[..])) } else { (None, None) };
    Change { at: picture.at, head, machines, gone: Vec::new(), log, more: rest.next().is_some() }
}
