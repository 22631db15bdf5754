//! Asks the providers for *offers*. An offer is the size and the price of an offering, which is one kind of machine
//! that a pool can launch. Only offerings whose configuration leaves either out need one. The results are merged into
//! the configuration that the planner uses.

use crate::clients::connections::Connections;
use crate::clock::duration;
use crate::timeouts::with_timeout;
use ostler_effective_config::OfferResults;
use ostler_model::{Backoff, Millis, Price};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How often the offers are refreshed. Spot prices change slowly.
const REFRESH_INTERVAL: Millis = Millis::secs(600);
/// The wait before the next refresh after a provider has failed to respond.
const RETRY_BACKOFF: Backoff = Backoff { initial: Millis::secs(30), max: REFRESH_INTERVAL };
/// How often the task checks whether a refresh is needed, for example because machines were added or removed.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The timeout of the call for one offering. It is short, because Ostler's startup waits for these calls.
const CALL_TIMEOUT: Millis = Millis::secs(10);

/// Fetches the offers of all offerings that have no configured price or no configured resources, in parallel.
pub(crate) async fn fetch(connections: &Connections) -> OfferResults {
    let written = connections.written_config();
    let mut calls = JoinSet::new();
    for workload in written.iter().flat_map(|config| &config.workloads) {
        for offering in workload.offerings.iter().map(|configured| &configured.offering) {
            // The offerings of a pool with `requirements` get their sizes and prices from the catalogue of instance
            // types.
            let is_from_catalogue = workload.expansion.may_offer(&offering.id);
            let is_complete = offering.price != Price::ZERO && !offering.resources.0.is_empty();
            if is_from_catalogue || is_complete {
                continue;
            }

            let Some(context) = connections.launch_context(&offering.pool.workload, &offering.id) else {
                continue;
            };
            let workload_id = offering.pool.workload.clone();
            let offering_id = offering.id.clone();
            calls.spawn(async move {
                let spec = context.launch_spec("ostler-check".into(), 1);
                let result = with_timeout(CALL_TIMEOUT, context.provider.offer(&spec)).await;
                if let Err(failure) = &result {
                    tracing::warn!(configured = %offering_id, %failure, "cannot find out the resources and price of its machines");
                }
                ((workload_id, offering_id), result)
            });
        }
    }

    let mut results = OfferResults::new();
    while let Some(joined) = calls.join_next().await {
        if let Ok((key, result)) = joined {
            results.insert(key, result);
        }
    }
    results
}

/// Starts a task that refreshes the offers: periodically, at once after a reload, and soon after machines were added or
/// removed. The returned channel gets a message whenever the offerings have changed. Needs a Tokio runtime.
pub(crate) fn spawn_refresh_task(connections: Arc<Connections>) -> mpsc::Receiver<()> {
    let (sender, changes) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut next_refresh = Instant::now();
        let mut consecutive_failures = 0_u32;
        while !sender.is_closed() {
            let was_reloaded =
                tokio::time::timeout(CHECK_INTERVAL, connections.reloaded_for_offers.notified())
                    .await
                    .is_ok();
            let machines_changed = connections.take_machines_changed();
            if !machines_changed && !was_reloaded && Instant::now() < next_refresh {
                continue;
            }

            let results = fetch(&connections).await;
            if results.values().all(Result::is_ok) {
                consecutive_failures = 0;
                next_refresh = Instant::now() + duration(REFRESH_INTERVAL);
            } else {
                consecutive_failures = consecutive_failures.saturating_add(1);
                next_refresh = Instant::now() + RETRY_BACKOFF.duration_after(consecutive_failures);
            }

            if connections.update_offers(results) {
                let _ = sender.send(()).await; // if the receiver is gone, the loop ends
            }
        }
    });
    changes
}
