//! Ray workers on nodes that another autoscaler adds and removes: Ostler, or the real Karpenter.

use super::fixture::{AUTOSCALED, IMAGE, PATIENCE, Rig};
use crate::kubernetes::ostler::Ostler;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Api;
use ostler_testkit::kube::{Controller, wait_until};
use ostler_testkit::project;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::Child;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// Each line of the input begins the next step. Nothing is retried, so lost work ends the program.
const PROGRAM: &str = "
import os, ray, select, socket, sys, time
ray.init(address='auto', log_to_driver=False)
def say(*words): print('said:', *words, flush=True)
def is_told(): return select.select([0], [], [], 0)[0] and os.read(0, 1)
@ray.remote(num_cpus=1, max_retries=0)
def short():
    time.sleep(1)
    return socket.gethostname()
@ray.remote(num_cpus=0.5)
class Actor:
    is_over = False
    def end(self): self.is_over = True
    def has_ended(self): return self.is_over
@ray.remote(num_cpus=0.5, max_retries=0)
def long(actor):
    while not ray.get(actor.has_ended.remote()): time.sleep(0.5)
    return 'survived'
say('ready')
last = None
while not is_told():
    host = ray.get(short.remote())
    if host != last: say(host)
    last = host
say('no task failed')
os.read(0, 1)
actor = Actor.remote()
task = long.remote(actor)
ray.get(actor.has_ended.remote())
say('at work')
os.read(0, 1)
ray.get(actor.end.remote())
say(ray.get(task))
";

/// Karpenter publishes at most one `DisruptionBlocked` event for a node in this time, whatever its message. An early one,
/// such as "Node isn't initialized", therefore delays the event that names a pod.
const EVENT_DEDUPLICATION: Duration = Duration::from_secs(120);

/// The autoscaler of the nodes.
enum Layer {
    Ostler(Ostler),
    Karpenter(Controller),
}

struct Stage {
    layer: Layer,
    program: Child,
    said: mpsc::Receiver<String>,
    rig: Rig,
}

#[tokio::test(flavor = "multi_thread")]
async fn no_work_is_lost_on_ostlers_nodes() {
    let rig = with_cluster().await;
    rig.lab.create(&manifest("rbac.yaml"));
    let mut ostler = Ostler::new();
    ostler.configure(node_layer(&rig, "60s").await);
    ostler.start(&[]);
    play(Stage::begin(rig, Layer::Ostler(ostler)).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_work_is_lost_on_karpenters_nodes() {
    let rig = with_cluster().await;
    rig.lab.create(&manifest("kuberay.yaml"));
    let karpenter = Controller::karpenter(&rig.lab).await;
    let one_of = |key: &str, value: &str| json!({"key": key, "operator": "In", "values": [value]});
    let class = json!({"apiVersion": "karpenter.kwok.sh/v1alpha1", "kind": "KWOKNodeClass", "metadata": {"name": "default"}});
    let pool = json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "general"}, "spec": {
        "disruption": {"consolidateAfter": "0s", "budgets": [{"nodes": "100%"}]},
        "template": {"metadata": {"labels": {AUTOSCALED: "true"}}, "spec": {
            "nodeClassRef": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"},
            "requirements": [one_of("node.kubernetes.io/instance-type", "c-4x-amd64-linux"), one_of("karpenter.sh/capacity-type", "on-demand")],
        }},
    }});
    let file = rig.lab.directory().join("pool.yaml");
    std::fs::write(&file, format!("{class}\n{pool}")).expect("a file");
    rig.lab.create(&file);
    play(Stage::begin(rig, Layer::Karpenter(karpenter)).await).await;
}

#[allow(clippy::print_stdout, reason = "the manual states these times")]
async fn play(mut stage: Stage) {
    // Only the head's host has what the preferred group needs. Without word from the autoscaler of the nodes, Ostler would
    // wait five minutes for that worker, which is longer than this test does.
    stage.until_worker_of("first").await;
    let began = Instant::now();
    stage.until_worker_of("second").await;
    println!("the next group was tried after {:?}", began.elapsed());

    let worker = stage.next_words().await;
    let old = stage.node_of(&worker).await;
    match &stage.layer {
        // This is what Karpenter does itself after `expireAfter`.
        Layer::Karpenter(_) => drop(stage.rig.kubectl("delete nodeclaims --all --wait=false")),
        Layer::Ostler(ostler) => {
            stage
                .until("the node to be too old", async || ostler.log().contains("older than `max_age`"))
                .await;
            // One renewal is enough.
            ostler.configure(node_layer(&stage.rig, "1h").await);
        }
    }
    let worker = stage.next_words().await;
    stage.until_gone(&old).await;
    stage.go_on();
    assert_eq!(stage.next_words().await, "no task failed");

    let node = stage.node_of(&worker).await;
    stage.until_marked(&worker, false).await;
    stage.go_on();
    let began = Instant::now();
    stage.until_marked(&worker, true).await;
    println!("the marks were back after {:?}", began.elapsed());
    assert_eq!(stage.next_words().await, "at work");

    // From now on the worker would fit beside the head.
    stage.rig.kubectl("uncordon host-a");
    if let Layer::Karpenter(_) = stage.layer {
        // Karpenter may have examined the node while the worker was idle, and found no other place for it. It remembers
        // that for five minutes. An uncordoned node does not make it look again, but a changed NodePool does.
        stage.rig.kubectl(r#"patch nodepool general --type=merge --patch={"spec":{"weight":1}}"#);
    }
    stage.until_blocked(&node).await;
    stage.go_on();
    assert_eq!(stage.next_words().await, "survived");
    stage.until_gone(&node).await;
    let _ = stage.program.wait();
}

/// Workers never go for being idle, so only the autoscaler of the nodes can move them.
async fn with_cluster() -> Rig {
    let rig = Rig::start().await;
    let soon = json!([{"name": "OSTLER_UNMARK_AFTER", "value": "3s"}]);
    rig.create_cluster(json!({"version": "v2", "image": IMAGE, "idleTimeoutSeconds": 3600, "env": soon}), 8)
        .await;
    rig.kubectl("cordon host-a");
    rig
}

async fn node_layer(rig: &Rig, max_age: &str) -> Value {
    // The provider's own kubelet leaves these nodes to the one that runs Ray.
    let pool = json!({"provider": "sim", "max": 3, "resources": {"cpu": 4, "memory": "8Gi"}, "price": 0.2, "max_age": max_age,
        "labels": {AUTOSCALED: "true"}, "tags": {"ostler.dev/kwok-fault": "dead"}});
    json!({
        "workloads": {"nodes": {"kind": "kubernetes", "kubeconfig": rig.lab.kubeconfig_of("ostler", "ostler").await,
            "scale_down": {"unneeded": "3s"}, "drain": {"load_balancers": "0s"}, "pools": {"general": pool}}},
        "providers": {"sim": {"type": "kwok", "kubeconfig": rig.lab.kubeconfig()}},
    })
}

fn manifest(name: &str) -> std::path::PathBuf {
    project(&format!("deploy/{name}")).into()
}

impl Stage {
    async fn begin(rig: Rig, layer: Layer) -> Self {
        let mut program = rig.program(PROGRAM).await;
        let output = BufReader::new(program.stdout.take().expect("a pipe"));
        let (sender, said) = mpsc::channel(16);
        std::thread::spawn(move || {
            let mut words = output
                .lines()
                .map_while(Result::ok)
                .filter_map(|line| Some(line.split_once("said: ")?.1.to_owned()));
            let _ = words.try_for_each(|words| sender.blocking_send(words)); // the test may be over
        });
        let mut stage = Self { layer, program, said, rig };
        assert_eq!(stage.next_words().await, "ready");
        stage
    }

    fn go_on(&mut self) {
        self.program.stdin.as_mut().expect("a pipe").write_all(b"\n").expect("it reads");
    }

    async fn next_words(&mut self) -> String {
        match tokio::time::timeout(PATIENCE, self.said.recv()).await {
            Ok(Some(words)) => words,
            Ok(None) => panic!("work was lost\n{}", self.logs().await),
            Err(_) => panic!("the program does not go on\n{}", self.logs().await),
        }
    }

    async fn logs(&self) -> String {
        let layer = match &self.layer {
            Layer::Ostler(ostler) => ostler.last_words() + &ostler.says("status"),
            Layer::Karpenter(karpenter) => {
                karpenter.log().split_inclusive('\n').filter(|line| !line.contains("Starting")).collect()
            }
        };
        let workers = self.rig.pods("worker").await;
        format!("{}\n{layer}", self.rig.logs(&workers).await)
    }

    /// The logs are gathered only if that fails, because it takes longer than some of what is timed.
    async fn until(&self, what: &str, is_so: impl AsyncFn() -> bool) {
        let began = Instant::now();
        while !is_so().await {
            assert!(began.elapsed() < PATIENCE, "waiting for {what}\n{}", self.logs().await);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    async fn pod(&self, name: &str) -> Pod {
        Api::namespaced(self.rig.client.clone(), "default").get(name).await.expect("the pod")
    }

    async fn node_of(&self, worker: &str) -> String {
        self.pod(worker).await.spec.and_then(|spec| spec.node_name).expect("it has a node")
    }

    async fn until_worker_of(&self, group: &str) {
        let is_there = async || self.rig.pods("worker").await.iter().any(|pod| pod.contains(group));
        self.until(&format!("a worker of group {group}"), is_there).await;
    }

    async fn until_marked(&self, worker: &str, is_marked: bool) {
        let is_so = async || {
            self.pod(worker).await.annotations().contains_key("karpenter.sh/do-not-disrupt") == is_marked
        };
        self.until("the marks to change", is_so).await;
    }

    async fn until_gone(&self, node: &str) {
        let nodes: Api<k8s_openapi::api::core::v1::Node> = Api::all(self.rig.client.clone());
        self.until(&format!("node {node} to go"), async || matches!(nodes.get_opt(node).await, Ok(None)))
            .await;
    }

    /// Until the autoscaler says that it would remove the node but for the worker.
    async fn until_blocked(&self, node: &str) {
        wait_until("the node to be kept for its worker", EVENT_DEDUPLICATION + PATIENCE, async || {
            let (said, wanted) = match &self.layer {
                Layer::Ostler(ostler) => {
                    (ostler.says(&format!("explain {node}")), ["may be at work", "wasted"])
                }
                Layer::Karpenter(_) => {
                    let events = format!("get events --field-selector involvedObject.name={node}");
                    (self.rig.kubectl(&events), ["DisruptionBlocked", "do-not-disrupt"])
                }
            };
            if wanted.iter().all(|words| said.contains(words)) { Ok(()) } else { Err(said) }
        })
        .await;
    }
}
