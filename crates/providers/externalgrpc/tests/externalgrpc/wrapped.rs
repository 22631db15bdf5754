//! Servers that wrap a built-in provider of Cluster Autoscaler. They ignore that a call was cancelled, and
//! report every failure as UNKNOWN.

use crate::common::{PATIENCE, Place, launch, launch_all, ms, try_launch, until};
use ostler_model::{FailureClass, Labels, Millis, Node, NodeStatus, Resources};
use ostler_provider::Provider;
use ostler_provider_externalgrpc::mock::{Fault, MockGroup};
use std::sync::Arc;
use tonic::Code;

#[tokio::test]
async fn a_slow_increase_is_not_repeated_even_after_a_restart() {
    let mut place = Place::new(MockGroup::default()).await;
    place.config.settings.timeout = Millis(500);
    place.config.timing.increase_within = PATIENCE;
    place.cloud.with_state(|world| world.inject_faults("NodeGroupIncreaseSize", &[Fault::Late(ms(3_000))]));

    let provider = place.open().await;
    until("the server has the call", async || {
        let _unanswered = try_launch(&provider, "i", 1).await;
        place.count("NodeGroupIncreaseSize") > 0
    })
    .await;
    drop(provider);

    launch(&place.open().await, "i").await;
    assert_eq!((place.count("NodeGroupIncreaseSize"), place.target()), (1, 1));
}

#[tokio::test]
async fn an_increase_that_has_failed_refuses_its_launch() {
    let mut place = Place::new(MockGroup::default().with_machines(&["a"])).await;
    place.config.timing.increase_within = PATIENCE * 2;
    place
        .cloud
        .with_state(|world| world.inject_faults("NodeGroupIncreaseSize", &[Fault::Status(Code::Unknown)]));
    let provider = place.open().await;

    until("the launch is refused", async || {
        let error = try_launch(&provider, "i", 1).await.expect_err("no machine comes");
        error.class == FailureClass::OutOfCapacity && error.message.contains("as it was told to")
    })
    .await;
    assert_eq!((place.waiting(), place.target()), (0, 1));

    launch_all(&provider, &["j", "k"]).await;
    assert_eq!(place.target(), 3);
}

#[tokio::test]
async fn a_deletion_has_the_name_and_the_labels_of_the_node() {
    let place = Place::new(MockGroup::default().with_machines(&["cloud:///vm-1"])).await;
    let provider = place.open().await;
    let node = Node {
        id: "worker-1".into(),
        cloud: Some("cloud:///vm-1".into()),
        offering: None,
        head: false,
        status: NodeStatus::Drained,
        idle: Millis(0),
        total: Resources::default(),
        available: Resources::default(),
        labels: Labels::from([("cloud.example/node-id".into(), "7".into())]),
        address: String::new(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    };
    provider.observe_nodes(&"w".into(), Some(&Arc::new(vec![node])));
    provider.observe_nodes(&"w".into(), None);
    provider.observe_nodes(&"another".into(), Some(&Arc::default()));

    provider.terminate(&"cloud:///vm-1".into()).await.expect("accepted");
    let sent = place.cloud.with_state(|world| world.deleted.remove(0));
    assert_eq!((&*sent.name, &*sent.labels["cloud.example/node-id"]), ("worker-1", "7"));
}

#[tokio::test]
async fn a_failed_deletion_keeps_the_servers_reason() {
    let mut place = Place::new(MockGroup::default().with_machines(&["a"])).await;
    place.config.timing.settle = PATIENCE;
    place
        .cloud
        .with_state(|world| world.inject_faults("NodeGroupDeleteNodes", &[Fault::Status(Code::Unknown)]));
    let provider = place.open().await;

    for _ in 0..2 {
        let error = provider.terminate(&"a".into()).await.expect_err("it has failed");
        assert!(error.message.contains("as it was told to"), "{error}");
    }
}
