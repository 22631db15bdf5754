//! An operator drains a node through the API.

use super::fixture::World;
use super::objects::{Deployment, Pool};
use serde_json::{Value, json};

const TOKEN: &str = "the-token-of-the-admin";

#[tokio::test(flavor = "multi_thread")]
async fn the_pod_of_a_drained_node_moves_to_a_new_one() {
    let pools = [Pool::of("general", 3)];
    let mut world = World::without_ostler(&pools).await;
    let (mut config, file) = (world.config(&pools, json!({})), world.ostler.path("admin-token"));
    std::fs::write(&file, TOKEN).expect("the token is written");
    config["api"]["admin_token_file"] = json!(file);
    world.ostler.configure(config);
    world.start();
    world.deploy(Deployment::of("web", 1, "3")).await;
    world.until("the pod runs", |seen| seen.running("web") == 1).await;
    world.until_ostler_says("status", "1 running").await;

    let api = format!("http://{}/api/v1", world.ostler.api);
    let status = ureq::get(format!("{api}/status")).call().expect("an answer");
    let status: Value = serde_json::from_reader(status.into_body().into_reader()).expect("JSON");
    let record = &status["workloads"][0]["report"]["instances"][0];
    let node = record["node"].as_str().expect("it has a node");
    let drain = json!({"workload": "prod", "action": {"drain": record["instance"]}}).to_string();
    let post = || ureq::post(format!("{api}/admin/actions"));
    post().send(&drain).expect_err("reading needs no token here, but acting does");
    post().header("Authorization", format!("Bearer {TOKEN}")).send(&drain).expect("it is accepted");

    world
        .until("the node is replaced", |seen| !seen.nodes.contains_key(node) && seen.running("web") == 1)
        .await;
    assert!(world.ostler.decisions().contains("an operator asked to drain it"), "{}", world.report());
    world.finish(&[]).await;
}
