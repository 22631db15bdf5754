//! `helm install`, and Ostler with the configuration, token and service account of the release.

use crate::deploy::{helm, project};
use crate::make::{Deployment, Pool};
use crate::ostler::Ostler;
use crate::world::{PATIENCE, World};
use k8s_openapi::ByteString;
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};

/// Without pods: the replicas are processes of the test.
fn install(world: &World, release: &str, shadow: bool) -> Result<(), String> {
    let config = world.config(&[Pool::of("general", 3)], json!({}));
    let values = json!({"replicas": 0, "shadow": shadow, "config": config.to_string()});
    let file = world.ostler.path("values.json");
    std::fs::write(&file, values.to_string()).expect("a file");
    let mut helm = helm();
    helm.args(["install", release, &project("deploy/helm/ostler"), "--namespace", &world.namespace]);
    let done =
        helm.arg("--values").arg(file).env("KUBECONFIG", world.lab.kubeconfig()).output().expect("Helm runs");
    if done.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&done.stderr).into_owned()) }
}

/// Starts what a pod of the release would run, and waits until its probes pass.
async fn replica(world: &World, release: &str) -> Ostler {
    let mut ostler = Ostler::new();
    let secret = world.get("v1", "Secret", &format!("{release}-api")).await;
    let token: ByteString = serde_json::from_value(secret["data"]["token"].clone()).expect("a token");
    std::fs::write(ostler.path("token"), token.0).expect("a file");
    let map = world.get("v1", "ConfigMap", release).await;
    let mut config: Value =
        serde_saphyr::from_str(map["data"]["ostler.yaml"].as_str().expect("a text")).expect("YAML");
    let account = json!(world.lab.kubeconfig_of(&world.namespace, release).await);
    config["workloads"]["prod"]["kubeconfig"] = account.clone();
    config["store"]["kubernetes"]["kubeconfig"] = account;
    config["api"]["token_file"] = json!(ostler.path("token"));
    ostler.configure(config);
    ostler.start(&[]);
    for path in ["/healthz", "/readyz", "/metrics"] {
        let look =
            async || ostler.get(path).map(drop).map_err(|why| format!("{why}\n{}", ostler.last_words()));
        wait_until(path, PATIENCE, look).await;
    }
    ostler
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_scales_the_cluster_and_a_second_one_is_not_installed() {
    let mut world = World::without_ostler(&[Pool::of("general", 3)]).await;
    install(&world, "first", false).expect("it is installed");
    let mut leader = replica(&world, "first").await;
    world.ostler = replica(&world, "first").await;
    assert!(world.ostler.get("/api/v1/status").expect("a status").contains("Standing by"));
    world.deploy(Deployment::of("web", 1, "3")).await;
    world.until("the leader adds a node", |seen| seen.running("web") == 1).await;
    leader.stop();
    world.scale("web", 0).await;
    world.until("the standby removes it", |seen| seen.nodes.is_empty()).await;

    let said = install(&world, "second", false).expect_err("it is refused");
    assert!(said.contains("release first already scales this cluster"), "{said}");
    install(&world, "second", true).expect("a shadow does no harm");
    world.finish(&[]).await;
}

/// Tools that only render the chart get past its check.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_release_does_not_even_take_a_free_lease() {
    let pools = [Pool::of("general", 3)];
    let mut world = World::without_ostler(&pools).await;
    let mut config = world.config(&pools, json!({"lease": {"name": "ostler"}}));
    config["store"]["kubernetes"] =
        json!({"kubeconfig": world.lab.kubeconfig(), "namespace": world.namespace, "name": "first"});
    world.ostler.configure(config.clone());
    world.start();
    world.ostler.until_said("Ostler is running").await;
    world.ostler.stop();
    let lease = async || world.get("coordination.k8s.io/v1", "Lease", "ostler").await;
    let before = lease().await;

    let mut second = Ostler::new();
    config["store"]["kubernetes"]["name"] = json!("second");
    second.configure(config);
    second.start(&[]);
    second.until_said("release first already scales this cluster, so release second does nothing").await;
    assert_eq!(lease().await, before);
    world.finish(&[]).await;
}
