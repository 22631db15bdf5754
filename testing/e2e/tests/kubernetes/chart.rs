//! `helm install`, and Ostler with the configuration, token and service account of the release.

use super::deploy::helm;
use super::fixture::{PATIENCE, World};
use super::invariant_checker::{Seen, is_ready};
use super::objects::{Deployment, Pool};
use super::ostler::Ostler;
use k8s_openapi::ByteString;
use kube::ResourceExt;
use ostler_testkit::kube::wait_until;
use ostler_testkit::project;
use serde_json::{Value, json};

const CHART: &str = "deploy/helm/ostler";

/// Without pods: the replicas are processes of the test.
fn install(world: &World, release: &str, shadow: bool) -> Result<(), String> {
    let config = world.config(&[Pool::of("general", 3)], json!({}));
    let values = json!({"replicas": 0, "shadow": shadow, "config": config.to_string()});
    run_helm(world, &["install", release, &project(CHART)], &values)
}

fn run_helm(world: &World, arguments: &[&str], values: &Value) -> Result<(), String> {
    let file = world.ostler.path("values.json");
    std::fs::write(&file, values.to_string()).expect("a file");

    let mut helm = helm();
    helm.args(arguments).args(["--namespace", &world.namespace]).arg("--values").arg(file);
    let done = helm.env("KUBECONFIG", world.lab.kubeconfig()).output().expect("Helm runs");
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
    config["api"]["admin_token_file"] = json!(ostler.path("token"));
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
    assert!(world.ostler.get("/healthz").expect("an answer").contains(r#""leads":false"#));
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

/// The pods are simulated, and an Ostler outside of the cluster does their work.
#[tokio::test(flavor = "multi_thread")]
async fn the_nodes_of_ostlers_own_replicas_are_renewed_in_turn() {
    let settings = json!({"replace_outdated": true});
    let mut world = World::with(&[Pool::of("general", 4)], settings.clone()).await;
    let values = json!({"resources": {"requests": {"cpu": "3"}}});
    run_helm(&world, &["install", "renewed", &project(CHART)], &values).expect("it is installed");
    world.until("both replicas run", |seen| ready_replicas(seen) == 2).await;
    let old: Vec<String> = world.see(|seen| seen.nodes.keys().cloned().collect());
    assert_eq!(old.len(), 2);

    let changed = Pool::of("general", 4).with("labels", json!({"image": "new"}));
    world.ostler.configure(world.config(&[changed], settings));
    let is_renewed = |seen: &Seen| {
        assert!(ready_replicas(seen) > 0, "both replicas are gone");
        ready_replicas(seen) == 2 && old.iter().all(|node| !seen.nodes.contains_key(node))
    };
    world.until("both nodes are new", is_renewed).await;
    world.finish(&[]).await;
}

fn ready_replicas(seen: &Seen) -> usize {
    let replicas = seen.pods.values().filter(|pod| pod.labels().contains_key("app.kubernetes.io/instance"));
    replicas.filter(|pod| is_ready(pod) && pod.metadata.deletion_timestamp.is_none()).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_release_is_upgraded_with_its_values() {
    for release in ["0.1.0", "0.2.0", "0.3.0"] {
        let world = World::without_ostler(&[]).await;
        let name = format!("from-{}", release.replace('.', "-"));
        // Helm reuses the values of the installed chart, whatever its templates were.
        let old = world.ostler.path("old");
        std::fs::create_dir(&old).expect("a folder");
        let about = format!("{{apiVersion: v2, name: ostler, version: {release}}}");
        std::fs::write(old.join("Chart.yaml"), about).expect("a file");
        let values = project(&format!("xtask/tests/chart-values/{release}.yaml"));
        std::fs::copy(values, old.join("values.yaml")).expect("a file");
        run_helm(&world, &["install", &name, &old.display().to_string()], &json!({}))
            .expect("it is installed");

        // Without pods, nothing is left for the next scenario to clear away.
        let upgrade = ["upgrade", &name, &project(CHART), "--reuse-values"];
        run_helm(&world, &upgrade, &json!({"replicas": 0, "persistence": {"enabled": false}}))
            .expect(release);
        let deployment = world.get("apps/v1", "Deployment", &name).await;
        assert_eq!(
            deployment["spec"]["template"]["spec"]["containers"][0]["ports"][0]["containerPort"],
            8270
        );
    }
}
