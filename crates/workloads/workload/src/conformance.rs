//! The conformance suite for implementations of [`Workload`].
//!
//! A test implements [`WorkloadFixture`] on top of a real or mock backend, and runs [`suite`]. The suite panics with
//! the first requirement that is violated.

use crate::{
    DrainCause, DrainRequest, DrainResponse, Event, Severity, StatusUpdate, Workload, WorkloadError,
};
use async_trait::async_trait;
use ostler_model::{FailureClass, Millis, NodeId, NodeStatus, Timestamp, WorkloadState};
use std::time::Duration;

/// The limit for each call, and for a change to become observable. It is generous for the sake of loaded machines.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The workload under test, and control over its backend.
#[async_trait]
pub trait WorkloadFixture: Send + Sync {
    /// The workload under test.
    fn workload(&self) -> &dyn Workload;
    /// Returns a worker node that runs nothing.
    async fn idle_node(&self) -> NodeId;
    /// Returns a worker node that has running work.
    async fn busy_node(&self) -> NodeId;
    /// Makes the backend unreachable. Returns `false` if the fixture cannot do so, which skips the outage test.
    async fn disconnect(&self) -> bool;
    /// Makes the backend reachable again.
    async fn reconnect(&self);
}

/// Runs all conformance tests in order. As a side effect, the idle node is removed and the busy one may be drained.
pub async fn suite(fixture: &dyn WorkloadFixture) {
    observations_are_stable(fixture).await;
    observe_survives_cancellation(fixture).await;
    publish_is_idempotent(fixture).await;
    recovers_from_an_outage(fixture).await;
    idle_drain_of_a_busy_node_is_rejected(fixture).await;
    drain_is_idempotent(fixture).await;
    drain_of_an_unknown_node_is_accepted(fixture).await;
    undrain_matches_the_capabilities(fixture).await;
}

/// Awaits `call`, and panics with `what` if it takes longer than [`TIMEOUT`].
async fn with_timeout<T>(what: &str, call: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, call).await.unwrap_or_else(|_| panic!("{what}: no answer in {TIMEOUT:?}"))
}

async fn observe(fixture: &dyn WorkloadFixture) -> WorkloadState {
    with_timeout("observe", fixture.workload().observe()).await.expect("observe answers")
}

async fn drain(fixture: &dyn WorkloadFixture, node: &NodeId, cause: DrainCause) -> DrainResponse {
    let request = DrainRequest { cause, message: "conformance".into(), deadline: None };
    with_timeout("drain", fixture.workload().drain(node, &request)).await.expect("drain answers")
}

const IDLE: DrainCause = DrainCause::Idle { unused: Millis(1) };

async fn observations_are_stable(fixture: &dyn WorkloadFixture) {
    let first = observe(fixture).await;
    let second = observe(fixture).await;
    assert!(first.version <= second.version, "versions do not go down");
    // The session identifies the cluster, and must not change while the backend keeps running.
    assert_eq!(first.session, second.session, "one life, one session");
    let ids = |state: &WorkloadState| state.nodes.iter().map(|node| node.id.clone()).collect::<Vec<_>>();
    assert_eq!(ids(&first), ids(&second), "the same nodes in the same order");
}

/// `observe` must be cancellation safe. The different timeouts cancel it at different await points.
async fn observe_survives_cancellation(fixture: &dyn WorkloadFixture) {
    for micros in [0, 1, 50, 500] {
        let _ = tokio::time::timeout(Duration::from_micros(micros), fixture.workload().observe()).await;
    }
    observe(fixture).await;
}

async fn publish_is_idempotent(fixture: &dyn WorkloadFixture) {
    let status_update = |generation| {
        let event = Event { at: Timestamp(1), severity: Severity::Info, text: "conformance".into() };
        StatusUpdate { generation, events: vec![event], ..StatusUpdate::default() }
    };
    // A repeated generation and an outdated one must both be accepted.
    for generation in [2, 2, 1, 3] {
        with_timeout("publish", fixture.workload().publish(&status_update(generation)))
            .await
            .expect("publish answers, also an old generation");
    }
}

async fn recovers_from_an_outage(fixture: &dyn WorkloadFixture) {
    if !fixture.disconnect().await {
        return;
    }
    let result: Result<_, WorkloadError> =
        with_timeout("observe in an outage", fixture.workload().observe()).await;
    let error = result.expect_err("an outage is an error");
    assert_eq!(error.class, FailureClass::Transient, "{error}");

    fixture.reconnect().await;
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    while let Err(error) = with_timeout("observe after an outage", fixture.workload().observe()).await {
        assert!(tokio::time::Instant::now() < deadline, "still away after the outage: {error}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn idle_drain_of_a_busy_node_is_rejected(fixture: &dyn WorkloadFixture) {
    let busy = fixture.busy_node().await;
    if !fixture.workload().capabilities().rejects_busy_drain {
        return;
    }
    match drain(fixture, &busy, IDLE).await {
        DrainResponse::Rejected(reason) => assert!(!reason.is_empty(), "a rejection says why"),
        DrainResponse::Accepted => panic!("a busy node was drained as an idle one"),
    }

    let state = observe(fixture).await;
    let node = state.nodes.iter().find(|node| node.id == busy).expect("the busy node stays");
    assert!(node.status.is_up(), "the busy node works on: {:?}", node.status);
}

async fn drain_is_idempotent(fixture: &dyn WorkloadFixture) {
    let idle = fixture.idle_node().await;
    for _ in 0..2 {
        assert_eq!(
            drain(fixture, &idle, IDLE).await,
            DrainResponse::Accepted,
            "an idle node may go, also twice"
        );
    }
    wait_until(fixture, "the drained node to leave", |state| {
        state.nodes.iter().find(|node| node.id == idle).is_none_or(|node| !node.status.is_up())
    })
    .await;
}

async fn drain_of_an_unknown_node_is_accepted(fixture: &dyn WorkloadFixture) {
    // The id is well-formed for Ray, whose node ids are 28 bytes in hex.
    let unknown = NodeId::from("00".repeat(28));
    assert_eq!(drain(fixture, &unknown, IDLE).await, DrainResponse::Accepted);
    assert_eq!(drain(fixture, &unknown, DrainCause::Preemption).await, DrainResponse::Accepted);
}

async fn undrain_matches_the_capabilities(fixture: &dyn WorkloadFixture) {
    let busy = fixture.busy_node().await;
    if !fixture.workload().capabilities().undrain {
        let error = with_timeout("undrain", fixture.workload().undrain(&busy))
            .await
            .expect_err("undrain is not declared");
        assert_eq!(error.class, FailureClass::Permanent);
        return;
    }

    assert_eq!(drain(fixture, &busy, DrainCause::Preemption).await, DrainResponse::Accepted);
    with_timeout("undrain", fixture.workload().undrain(&busy)).await.expect("undrain answers");
    wait_until(fixture, "the node to work again", |state| {
        state
            .nodes
            .iter()
            .any(|node| node.id == busy && matches!(node.status, NodeStatus::Running | NodeStatus::Idle))
    })
    .await;
}

/// Polls the workload until `condition` holds, and panics with `what` after [`TIMEOUT`].
async fn wait_until(fixture: &dyn WorkloadFixture, what: &str, condition: impl Fn(&WorkloadState) -> bool) {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    while !condition(&observe(fixture).await) {
        assert!(tokio::time::Instant::now() < deadline, "waited {TIMEOUT:?} for {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
