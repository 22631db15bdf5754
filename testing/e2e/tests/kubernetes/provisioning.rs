//! A ProvisioningRequest, from its creation to the end of its booking.

use super::fixture::{PATIENCE, World};
use super::invariant_checker::node_is_ready;
use super::objects::{Deployment, Pool, request, template};
use kube::api::{Patch, PatchParams};
use ostler_testkit::kube::wait_until;
use serde_json::json;

const VERSION: &str = "autoscaling.x-k8s.io/v1";
const KIND: &str = "ProvisioningRequest";

async fn until_condition(world: &World, name: &str, kind: &str, status: &str) {
    let look = async || {
        let request = world.get(VERSION, KIND, name).await;
        let mut conditions = request["status"]["conditions"].as_array().into_iter().flatten();
        let found = conditions.any(|one| one["type"] == kind && one["status"] == status);
        if found { Ok(()) } else { Err(format!("{request}\n{}", world.ostler.last_words())) }
    };
    wait_until(&format!("{kind}={status} of {name}"), PATIENCE, look).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_gets_all_of_its_nodes_or_none() {
    let pools = [Pool::of("general", 3)];
    let mut world = World::without_ostler(&pools).await;
    world.serve(KIND, "v1").await;
    world.ostler.configure(world.config(&pools, json!({})));
    world.start();
    world.apply(template("worker", "3")).await;
    world.apply(request("large", "worker", 4)).await;
    until_condition(&world, "large", "Provisioned", "False").await;
    until_condition(&world, "large", "Failed", "True").await;
    world.apply(request("job", "worker", 2)).await;
    until_condition(&world, "job", "Provisioned", "True").await;
    world
        .until("two ready nodes", |seen| seen.nodes.values().filter(|node| node_is_ready(node)).count() == 2)
        .await;
    let consumes = "autoscaling.x-k8s.io/consume-provisioning-request";
    world.deploy(Deployment::of("job", 1, "3").annotated(consumes, "job")).await;
    world.until("one of its pods runs", |seen| seen.running("job") == 1).await;

    let long_ago =
        json!({"type": "Provisioned", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"});
    let patch = Patch::Merge(json!({"status": {"conditions": [long_ago]}}));
    world
        .api_of(VERSION, KIND)
        .patch_status("job", &PatchParams::default(), &patch)
        .await
        .expect("it is written");
    until_condition(&world, "job", "BookingExpired", "True").await;
    world.until("the unused node goes", |seen| seen.nodes.len() == 1).await;
    assert_eq!(world.see(|seen| seen.most["general"]), 2);
    world.finish(&[]).await;
}
