//! Detecting a Polars scheduler that sends scale requests but no longer reads the scale.

use ostler_model::{Scale, ScaleRequest};
use ostler_workload::ScaleRequests;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::advance;

const MINUTE: Duration = Duration::from_secs(60);

async fn ask(requests: &ScaleRequests) {
    // Nobody answers, which does not matter here.
    requests.submit(ScaleRequest { amount: 1, keep: BTreeSet::new(), delete: BTreeSet::new() }).await;
}

#[tokio::test(start_paused = true)]
async fn a_scheduler_that_stopped_reading_the_scale_is_noticed() {
    let requests = ScaleRequests::default();
    requests.set_scale(Scale::default());
    advance(20 * MINUTE).await;
    assert_eq!(requests.unread_for(), None, "it may not have started yet");
    ask(&requests).await;
    assert!(requests.unread_for().is_some_and(|time| time >= 20 * MINUTE));

    drop(requests.subscribe());
    assert_eq!(requests.unread_for(), None, "it reads again");
    advance(5 * MINUTE).await;
    ask(&requests).await;
    assert_eq!(requests.unread_for(), None, "it reads every five minutes");
}

#[tokio::test(start_paused = true)]
async fn an_open_stream_reads_all_the_time() {
    let requests = ScaleRequests::default();
    let stream = requests.subscribe();
    advance(20 * MINUTE).await;
    ask(&requests).await;
    assert_eq!(requests.unread_for(), None);
    drop(stream);
    assert!(requests.unread_for().is_some());
}
