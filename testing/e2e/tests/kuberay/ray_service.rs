//! A RayService keeps answering while it is updated, and recovers from a worker that restarts in its pod.

use super::fixture::{self, IMAGE, PATIENCE, Rig};
use ostler_testkit::kube::wait_until;
use ostler_testkit::ray::WITH_LIBRARIES;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Each replica needs a worker of its own. A request for `/crash` kills its raylet.
const APP: &str = "
import os, socket, ray
from ray import serve
@serve.deployment(ray_actor_options={'num_cpus': 1})
def answer(request):
    if request.url.path == '/crash': os.kill(int(os.environ['RAY_RAYLET_PID']), 9)
    return ' '.join([os.environ['VERSION'], socket.gethostname(), ray.get_runtime_context().get_node_id()])
app = answer.bind()
";

/// Sends requests without a pause, and prints each new answer. Failures count from the first answer on.
const LOAD: &str = "
import time, urllib.request
seen = set()
while True:
    try: answer = urllib.request.urlopen('http://demo-head-svc:8000', timeout=100).read().decode()
    except OSError as error: answer = seen and f'failed: {error}'
    if answer and answer not in seen:
        seen.add(answer)
        print(answer, flush=True)
    time.sleep(0.2)
";

fn service(version: &str, groups: usize, replicas: u32) -> Value {
    let mut cluster = fixture::cluster(&json!({"version": "v2", "image": IMAGE}))["spec"].take();
    cluster["headGroupSpec"]["rayStartParams"]["include-dashboard"] = "true".into();

    let variables = [
        ("APP", APP),
        ("VERSION", version),
        ("PYTHONPATH", "/tmp/app"),
        ("RAY_raylet_start_wait_time_s", "300"),
    ];
    for group in ["/headGroupSpec", "/workerGroupSpecs/0", "/workerGroupSpecs/1"] {
        let container =
            &mut cluster.pointer_mut(group).expect("a group")["template"]["spec"]["containers"][0];
        container["env"] = json!(variables.map(|(name, value)| json!({"name": name, "value": value})));
        container["args"] = json!(["mkdir -p /tmp/app && printenv APP >/tmp/app/demo.py"]);
    }
    cluster["workerGroupSpecs"].as_array_mut().expect("groups").truncate(groups);

    let serve = json!({"proxy_location": "HeadOnly", "applications": [
        {"name": "demo", "import_path": "demo:app", "deployments": [{"name": "answer", "num_replicas": replicas}]},
    ]});
    json!({
        "apiVersion": "ray.io/v1", "kind": "RayService", "metadata": {"name": "demo"},
        "spec": {"serveConfigV2": serve.to_string(), "rayClusterConfig": cluster, "rayClusterDeletionDelaySeconds": 3600},
    })
}

fn apply(rig: &Rig, object: &Value) {
    let file = rig.lab.directory().join("object.json");
    std::fs::write(&file, object.to_string()).expect("it is written");
    rig.kubectl(&format!("apply -f {}", file.display()));
}

/// Waits until so many Ray nodes have answered with this version, and returns their pods.
async fn answering_pods(rig: &Rig, version: &str, nodes: usize) -> BTreeSet<String> {
    let pods = || -> Vec<String> {
        let log = rig.podlet.log("load", "main");
        log.lines()
            .filter_map(|line| Some(line.strip_prefix(version)?.split(' ').nth(1)?.to_owned()))
            .collect()
    };

    wait_until(&format!("answers of {nodes} {version} nodes"), PATIENCE * 2, async || {
        if pods().len() >= nodes {
            return Ok(());
        }
        let heads = rig.pods("head").await;
        let logs: String = heads.iter().map(|head| rig.podlet.log(head, "autoscaler")).collect();
        Err(format!("{logs}\n{}", rig.podlet.log("load", "main")))
    })
    .await;
    pods().into_iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_is_updated_under_load_and_a_worker_restarts_in_place() {
    let rig = Rig::with_ray(WITH_LIBRARIES).await;
    apply(&rig, &service("old", 1, 1));
    let load =
        json!({"containers": [{"name": "main", "image": "python", "command": ["python", "-c", LOAD]}]});
    apply(&rig, &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "load"}, "spec": load}));
    answering_pods(&rig, "old", 1).await;

    // For a further group, the operator overwrites the replicas and the annotations of the running RayCluster.
    apply(&rig, &service("old", 2, 2));
    let old = answering_pods(&rig, "old", 2).await;
    assert_eq!(rig.pods("worker").await, old);

    // For another template, it creates a second RayCluster, and switches once that one serves.
    apply(&rig, &service("new", 2, 1));
    let new = answering_pods(&rig, "new", 1).await;
    assert_eq!(rig.pods("worker").await, &old | &new);
    let answers = rig.podlet.log("load", "main");
    assert!(!answers.contains("failed"), "{answers}");
    assert_eq!(rig.created(), 3, "one pod for each replica");

    // Ostler would replace a pod whose node is dead. It is held up here, so that the restarted node is at work by then.
    let heads = rig.pods("head").await;
    assert!(heads.iter().all(|head| rig.signal_ostler(head, "STOP")));
    let crash = "import urllib.request; urllib.request.urlopen('http://demo-head-svc:8000/crash', timeout=5)";
    rig.podlet.command("load", "main", &["python", "-c", crash]).output().expect("it runs");
    assert_eq!(answering_pods(&rig, "new", 2).await, new, "the same pod serves again");
    assert!(heads.iter().all(|head| rig.signal_ostler(head, "CONT")));

    apply(&rig, &service("new", 2, 2));
    let grown = answering_pods(&rig, "new", 3).await;
    assert_eq!(rig.pods("worker").await, &old | &grown);
    assert_eq!(rig.created(), 4, "no pod replaces the restarted one");
}
