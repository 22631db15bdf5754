//! Serves watches as an API server does, with timeouts, bookmarks and expired resource versions, and breaks them on
//! request.

use super::server::{Options, is_selected, status, status_body};
use super::store::Store;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;

/// The timeout of a watch that asks for none.
const DEFAULT_TIMEOUT_SECS: u64 = 1800;

/// What is wrong with the watches of one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::following) enum WatchFault {
    /// Open watches end, and new ones get this HTTP status.
    Refused(u16),
    /// Watches stay open and deliver nothing, not even their end, as behind a proxy that buffers them.
    Silent,
}

pub(super) fn watch(store: &Arc<Mutex<Store>>, resource: String, options: Options) -> Response {
    if let Some(&WatchFault::Refused(code)) = store.lock().watch_faults.get(&resource) {
        return status(code, "Refused");
    }

    let (lines, body) = mpsc::unbounded_channel();
    tokio::spawn(send_events(store.clone(), resource, options, lines));
    Body::from_stream(UnboundedReceiverStream::new(body)).into_response()
}

/// Sends the events after the requested resource version, until the watch ends or its client is gone.
async fn send_events(
    store: Arc<Mutex<Store>>,
    resource: String,
    options: Options,
    lines: mpsc::UnboundedSender<Result<String, Infallible>>,
) {
    let number = |option: &str| options.get(option).and_then(|text| text.parse::<u64>().ok());
    let ends_at =
        Instant::now() + Duration::from_secs(number("timeoutSeconds").unwrap_or(DEFAULT_TIMEOUT_SECS));
    let send = |event: &Value| drop(lines.send(Ok(event.to_string() + "\n")));
    let mut sent = number("resourceVersion").unwrap_or(0) as usize;
    let mut changes = store.lock().changed.subscribe();

    loop {
        let fault = store.lock().watch_faults.get(&resource).copied();
        match fault {
            Some(WatchFault::Refused(_)) => return,
            Some(WatchFault::Silent) => return lines.closed().await,
            None => {}
        }

        {
            let store = store.lock();
            if store.compacted_at.get(&resource).is_some_and(|&oldest| sent < oldest) {
                return send(&json!({"type": "ERROR", "object": status_body(410, "Expired")}));
            }
            for (own, event) in &store.events[sent..] {
                if *own == resource && is_selected(&event["object"], &options) {
                    send(event);
                }
            }
            sent = store.events.len();
        }

        if Instant::now() >= ends_at {
            if options.contains_key("allowWatchBookmarks") {
                let object = json!({"apiVersion": "v1", "kind": "", "metadata": {"resourceVersion": sent.to_string()}});
                send(&json!({"type": "BOOKMARK", "object": object}));
            }
            return;
        }
        tokio::select! {
            _ = tokio::time::timeout_at(ends_at, changes.changed()) => {}
            () = lines.closed() => return,
        }
    }
}
