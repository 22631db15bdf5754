//! Asks providers what machines have and cost, where the configuration leaves it out.

use crate::clients::connections::Connections;
use crate::clock::duration;
use crate::run::sources::within;
use ostler_effective_config::OfferAnswers;
use ostler_model::{Backoff, Millis, Price};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Spot prices change slowly.
const EVERY: Millis = Millis::secs(600);
/// If a provider did not answer.
const BACKOFF: Backoff = Backoff { first: Millis::secs(30), most: EVERY };
/// If a pool has other machines than before.
const AGAIN: Duration = Duration::from_secs(30);
/// For one pool. Ostler's start waits for this.
const LIMIT: Millis = Millis::secs(10);

/// Asks for what the configuration leaves out.
pub(crate) async fn learn(connections: &Connections) -> OfferAnswers {
    let written = connections.written();
    let mut calls = JoinSet::new();
    let workloads = written.iter().flat_map(|config| &config.workloads);
    let offerings = workloads.flat_map(|one| {
        one.offerings.iter().filter(|configured| !one.expansion.may_offer(&configured.offering.id))
    });
    for configured in offerings.map(|config| &config.offering) {
        let is_complete = configured.price != Price::ZERO && !configured.resources.0.is_empty();
        let context =
            connections.launch_context(&configured.pool.workload, &configured.id).filter(|_| !is_complete);
        let Some(context) = context else { continue };
        let key = (configured.pool.workload.clone(), configured.id.clone());
        calls.spawn(async move {
            let spec = context.spec("ostler-check".into(), 1);
            let answer = within(LIMIT, context.provider.offer(&spec)).await;
            if let Err(failure) = &answer {
                tracing::warn!(configured = %key.1, %failure, "cannot find out the resources and price of its machines");
            }
            (key, answer)
        });
    }
    let mut answers = OfferAnswers::new();
    while let Some(answer) = calls.join_next().await {
        answers.extend(answer);
    }
    answers
}

/// Keeps asking, at once after a reload and soon after machines have come or gone, and says when something has changed. Needs a Tokio runtime.
pub(crate) fn follow(connections: Arc<Connections>) -> mpsc::Receiver<()> {
    let (sender, changes) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut due = Instant::now();
        let mut failures = 0_u32;
        while !sender.is_closed() {
            let is_reloaded = tokio::time::timeout(AGAIN, connections.reloaded.notified()).await.is_ok();
            if !connections.take_machines_changed() && !is_reloaded && Instant::now() < due {
                continue;
            }
            let answers = learn(&connections).await;
            failures = if answers.values().all(Result::is_ok) { 0 } else { failures.saturating_add(1) };
            due = Instant::now() + if failures == 0 { duration(EVERY) } else { BACKOFF.pause(failures) };
            if connections.learned(answers) {
                let _ = sender.send(()).await; // if nobody listens any more, the loop ends
            }
        }
    });
    changes
}
