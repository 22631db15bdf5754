//! Closing and reopening nodes against a mock GCS.

use ostler_model::{Access, ClosingState, Node, NodeId, Quantity};
use ostler_testkit::gcs::{Gcs, Script, head, node_id, worker};
use ostler_workload::{DrainCause, DrainRequest, DrainResponse, StatusUpdate, Workload};
use ostler_workload_ray::proto::autoscaler::NodeStatus;
use ostler_workload_ray::{Config, RayWorkload, TokenSource};
use std::time::Duration;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster with one worker, of whose 16 CPUs 4 are in use.
fn cluster() -> Gcs {
    let mut busy = worker(1, "cpu", 16.0, NodeStatus::Running);
    busy.available_resources.insert("CPU".into(), 12.0);
    let mut script = Script::default();
    script.state.node_states = vec![busy, head()];
    script.registered_cpus.insert(node_id(1), 16.0);
    Gcs::start(script)
}

fn client(gcs: &Gcs, access: Access) -> RayWorkload {
    let defaults = Config::new(gcs.address());
    RayWorkload::new(Config { token: TokenSource::Disabled, call_timeout: PATIENCE, access, ..defaults })
}

fn worker_id() -> NodeId {
    NodeId::new("01".repeat(28))
}

/// Observes the cluster, and publishes a plan in which the worker is closed or open. Returns the observed worker.
async fn plan(ray: &RayWorkload, is_closed: bool) -> Node {
    let state = ray.observe().await.expect("an observation");
    publish(ray, is_closed).await;
    state.nodes[0].clone()
}

async fn publish(ray: &RayWorkload, is_closed: bool) {
    let closed_nodes = if is_closed { vec![worker_id()] } else { Vec::new() };
    let update =
        StatusUpdate { generation: 1, closed_nodes, consolidates_tasks: true, ..StatusUpdate::default() };
    ray.publish(&update).await.expect("the plan is published");
}

fn cpus_in_ray(gcs: &Gcs) -> f64 {
    gcs.lock().state.node_states[0].total_resources.get("CPU").copied().unwrap_or(0.0)
}

fn record(gcs: &Gcs) -> String {
    gcs.lock().kv.get(&("ostler".to_owned(), "closed_nodes".to_owned())).cloned().unwrap_or_default()
}

fn resize_by_hand(gcs: &Gcs, cpus: f64) {
    gcs.lock().resize(&node_id(1), &[("CPU".to_owned(), cpus)].into());
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns a client that has closed the worker.
async fn close(gcs: &Gcs) -> RayWorkload {
    let ray = client(gcs, Access::ReadWrite);
    plan(&ray, true).await;
    until("the node is closed", || record(gcs).contains(r#""left":4.0"#)).await;
    assert_eq!(cpus_in_ray(gcs), 4.0);
    ray
}

/// A cluster whose worker was closed by a client that is gone. It is a copy of the one that the client has used,
/// because a resize that was already sent could still arrive there, and undo what the test does next.
async fn cluster_after_a_crash() -> Gcs {
    let gcs = cluster();
    drop(close(&gcs).await);
    let script = gcs.lock().clone();
    Gcs::start(script)
}

#[tokio::test]
async fn a_closed_node_is_observed_at_its_full_size_and_loses_freed_cpus() {
    let gcs = cluster();
    let ray = close(&gcs).await;
    let node = plan(&ray, true).await;
    assert!(node.is_closed());
    assert_eq!(
        (node.total.get("CPU"), node.available.get("CPU")),
        (Quantity::units(16), Quantity::units(12))
    );

    gcs.lock().state.node_states[0].available_resources.insert("CPU".into(), 4.0);
    until("the freed CPUs are taken away", || cpus_in_ray(&gcs) == 0.0).await;

    plan(&ray, false).await;
    until("the node is reopened", || cpus_in_ray(&gcs) == 16.0).await;
    until("its record is dropped", || record(&gcs) == "{}").await;
    assert_eq!(plan(&ray, false).await.closing.map(|closing| closing.state), Some(ClosingState::Open));
}

/// A task that returns from `ray.get` takes its CPU back even on a full node.
#[tokio::test]
async fn a_node_that_closing_has_enlarged_gets_its_size_back() {
    let gcs = cluster();
    let ray = client(&gcs, Access::ReadWrite);
    plan(&ray, false).await;

    // Only the raylet knows of a negative amount, so no observation may see it.
    gcs.lock().state.node_states[0].available_resources.insert("CPU".into(), -1.0);
    publish(&ray, true).await;
    until("the node has grown", || record(&gcs).contains(r#""left":17.0"#)).await;

    plan(&ray, false).await;
    let resizes = || gcs.lock().calls["ResizeRayletResourceInstances"];
    let before = resizes();
    until("two rounds have run", || resizes() >= before + 4).await;
    gcs.lock().state.node_states[0].available_resources.insert("CPU".into(), 17.0);
    until("the node has its size back", || cpus_in_ray(&gcs) == 16.0).await;
}

#[tokio::test]
async fn resizes_that_keep_failing_are_reported_until_one_succeeds() {
    let gcs = cluster();
    let ray = close(&gcs).await;
    let is_reported = || ray.warnings().concat().contains("does not answer the calls that close or reopen");

    // Only a resize times out after a second. The clock skips ahead, since the warning takes half a minute.
    gcs.lock().delay = Duration::from_millis(1100);
    let deadline = Instant::now() + 5 * PATIENCE;
    while !is_reported() {
        assert!(Instant::now() < deadline, "no warning");
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(12)).await;
        tokio::time::resume();
        ray.observe().await.expect("an observation");
    }

    gcs.lock().delay = Duration::ZERO;
    let deadline = Instant::now() + PATIENCE;
    while is_reported() {
        assert!(Instant::now() < deadline, "the warning stays");
        tokio::time::sleep(Duration::from_millis(100)).await;
        ray.observe().await.expect("an observation");
    }
}

#[tokio::test]
async fn a_client_that_stops_reopens_its_nodes() {
    let gcs = cluster();
    close(&gcs).await.shut_down().await;
    assert_eq!(cpus_in_ray(&gcs), 16.0);
}

#[tokio::test]
async fn after_a_crash_another_client_finds_the_node() {
    let gcs = cluster_after_a_crash().await;

    let shadow = client(&gcs, Access::ReadOnly);
    assert_eq!(
        shadow.observe().await.expect("an observation").nodes[0].total.get("CPU"),
        Quantity::units(16)
    );
    assert!(shadow.warnings().concat().contains("[ray.closed]"));

    let restarted = client(&gcs, Access::ReadWrite);
    assert!(plan(&restarted, false).await.is_closed());
    until("the node is reopened", || cpus_in_ray(&gcs) == 16.0).await;
}

#[tokio::test]
async fn nodes_can_be_reopened_without_a_plan() {
    let gcs = cluster_after_a_crash().await;
    client(&gcs, Access::ReadWrite).reopen_nodes().await.expect("the nodes are reopened");
    assert_eq!(cpus_in_ray(&gcs), 16.0);
}

#[tokio::test]
async fn an_open_node_that_somebody_else_has_resized_is_left_alone() {
    let gcs = cluster();
    resize_by_hand(&gcs, 10.0);
    let ray = client(&gcs, Access::ReadWrite);
    assert_eq!(plan(&ray, true).await.closing, None);

    let resizes = || gcs.lock().calls.get("ResizeRayletResourceInstances").copied().unwrap_or(0);
    until("two rounds have run", || resizes() >= 2).await;
    ray.shut_down().await;
    assert_eq!((cpus_in_ray(&gcs), record(&gcs)), (10.0, String::new()));
}

#[tokio::test]
async fn a_closed_node_that_somebody_else_has_resized_is_left_alone() {
    let gcs = cluster_after_a_crash().await;
    resize_by_hand(&gcs, 10.0);

    let restarted = client(&gcs, Access::ReadWrite);
    plan(&restarted, true).await;
    until("its record is dropped", || record(&gcs) == "{}").await;
    restarted.shut_down().await;
    assert_eq!(cpus_in_ray(&gcs), 10.0);
}

#[tokio::test]
async fn an_old_ray_gets_a_warning_and_no_resize() {
    let gcs = cluster();
    gcs.lock().ray_version = "2.54.1".into();
    let ray = client(&gcs, Access::ReadWrite);
    plan(&ray, false).await;
    assert_eq!(plan(&ray, false).await.closing, None);
    assert!(ray.warnings().concat().contains("`consolidate` has no effect with Ray 2.54.1"));
}

#[tokio::test]
async fn a_node_with_an_unused_bundle_is_not_idle() {
    let gcs = cluster();
    gcs.lock().state.node_states[0] = worker(1, "cpu", 16.0, NodeStatus::Idle);
    gcs.lock().state.node_states[0].dynamic_labels.insert("_PG_ab".into(), String::new());
    let node = plan(&client(&gcs, Access::ReadWrite), false).await;
    assert_eq!((node.status, node.idle.0), (ostler_model::NodeStatus::Running, 0));
}

/// A store of release 0.6 can hold such a request, for a busy node that it was about to consolidate.
#[tokio::test]
async fn a_voluntary_drain_without_a_deadline_is_refused_by_a_busy_node() {
    let gcs = cluster();
    let ray = client(&gcs, Access::ReadWrite);
    for cause in [DrainCause::Saving, DrainCause::Renewal { drain_first: false }, DrainCause::Reclaimed] {
        let request = DrainRequest { cause, message: String::new(), deadline: None };
        std::assert_matches!(ray.drain(&worker_id(), &request).await, Ok(DrainResponse::Rejected(_)));
    }
}
