//! Runs the provider conformance suite against the fake cluster.

use super::fake_cluster::FakeCluster;
use crate::marker::Marking;
use crate::provider::KubeRayProvider;
use async_trait::async_trait;
use ostler_model::{CloudId, Millis, NodeKind};
use ostler_provider::{LaunchSpec, Provider, conformance};
use serde_json::json;
use std::sync::Arc;

struct Subject(FakeCluster);

pub(super) fn open(world: &FakeCluster, patience: Option<Millis>, writer: &str) -> KubeRayProvider {
    let provider = KubeRayProvider::new(
        Arc::new(world.clone()),
        "default".into(),
        patience,
        Marking::Off,
        writer.into(),
    );
    let pool = ostler_provider::ServedPool {
        workload: "demo".into(),
        offering: "small".into(),
        template: json!(null),
    };
    provider.configure(&[pool]).expect("a good configuration");
    provider
}

pub(super) fn spec(pool: &str, instance: &str) -> LaunchSpec {
    LaunchSpec {
        workload: "demo".into(),
        offering: pool.into(),
        instance: instance.into(),
        attempt: 1,
        kind: NodeKind::Worker,
        instance_type: String::new(),
        resources: Default::default(),
        labels: Default::default(),
        taints: Default::default(),
        tags: Default::default(),
        template: json!(null),
        environment: Default::default(),
    }
}

#[async_trait]
impl conformance::ProviderFixture for Subject {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(open(&self.0, None, "a test"))
    }
    fn spec(&self) -> LaunchSpec {
        spec("small", "i")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("renamed", "i"))
    }
    /// A pod that the operator has created on its own, and that nobody has listed yet, is not a machine.
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec!["demo-head".into()]
    }
    async fn announce_termination(&self, id: &CloudId) {
        let mut objects = self.0.objects();
        let n = objects.pods.iter().position(|pod| pod["metadata"]["name"] == id.as_str()).expect("the pod");
        objects.annotate(n, json!({"ostler.dev/leave": "its node is drained"}));
    }
    async fn disturb(&self, disturbance: Option<conformance::Disturbance>) -> bool {
        self.0.objects().disturbance = disturbance;
        disturbance != Some(conformance::Disturbance::Noise)
    }
    async fn stall(&self, is_stalled: bool) -> bool {
        self.0.objects().operator_is_down = is_stalled;
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.0.objects().cluster["metadata"]["name"] == "demo"
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keeps_the_contract() {
    let world = FakeCluster::new(&[("small", json!({}))]);
    world.objects().is_live = true;
    conformance::suite(&Subject(world.clone())).await;
    conformance::assert_documented("kuberay", &open(&world, None, "a test").capabilities());
}
