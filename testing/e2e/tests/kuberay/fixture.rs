//! A RayCluster in a real control plane, with the real operator and real Ray processes.

use k8s_openapi::api::core::v1::{Pod, ResourceQuota};
use kube::api::{Api, ListParams, PostParams};
use kube::{Client, ResourceExt};
use ostler_testkit::kube::{Controller, Lab, Machine, Podlet, wait_until};
use ostler_testkit::project;
use ostler_testkit::ray::{NEWEST, environment, minimal};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};

/// How long a test waits for one step. A Ray node usually starts within half a minute, but `ray start` can take more
/// than two minutes on a loaded machine. Ray itself gets the same limit, so that neither gives up before the other.
pub(crate) const PATIENCE: Duration = Duration::from_secs(300);
/// The image of the autoscaler. All other containers see this host's Ray.
pub(crate) const IMAGE: &str = concat!("registry.example/ostler:", env!("CARGO_PKG_VERSION"));
/// Pods of the group `first` need one of these.
const SPECIAL: &str = "example.com/special";

/// The label of the nodes that an autoscaler adds.
pub(crate) const AUTOSCALED: &str = "example.com/autoscaled";

/// One cluster at a time: Ray gives up on nodes that start slowly.
static TURN: Mutex<()> = Mutex::const_new(());

pub(crate) struct Rig {
    pub(crate) operator: Controller,
    pub(crate) podlet: Podlet,
    pub(crate) lab: Lab,
    pub(crate) client: Client,
    python: PathBuf,
    _image: tempfile::TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl Rig {
    pub(crate) async fn start() -> Self {
        Self::with_ray(NEWEST).await
    }

    pub(crate) async fn with_ray(version: &str) -> Self {
        let turn = TURN.lock().await;
        let image = unpacked_image();
        let lab = Lab::start().await;
        let ray = environment(version).join("bin");
        let machine = Machine::new("host-a").path(&ray).image(IMAGE, image.path()).capacity(SPECIAL, "100");
        let podlet = Podlet::start(&lab, vec![machine, Machine::pool(AUTOSCALED).path(&ray)]).await;
        let operator = Controller::kuberay(&lab).await;
        let client = lab.client().await;
        Self { operator, podlet, lab, client, python: ray.join("python"), _image: image, _turn: turn }
    }

    /// Creates a RayCluster and waits for its head. The group `first` has the higher priority, and can have `quota` pods.
    pub(crate) async fn create_cluster(&self, autoscaler: Value, quota: u32) {
        let quotas: Api<ResourceQuota> = Api::namespaced(self.client.clone(), "default");
        let quota = json!({"metadata": {"name": "special"}, "spec": {"hard": {(format!("requests.{SPECIAL}")): quota.to_string()}}});
        let quota = serde_json::from_value(quota).expect("a quota");
        quotas.create(&PostParams::default(), &quota).await.expect("it is accepted");
        let path = self.lab.directory().join("cluster.json");
        std::fs::write(&path, cluster(&autoscaler).to_string()).expect("it is written");
        self.lab.create(&path);
        self.wait_for_head().await;
    }

    pub(crate) async fn wait_for_head(&self) {
        wait_until("the head to run", PATIENCE, async || {
            let head = self.pods("head").await;
            let log = head.first().map(|head| self.podlet.log(head, "ray-head")).unwrap_or_default();
            if log.contains("block") { Ok(()) } else { Err(format!("{head:?}: {log}")) }
        })
        .await;
    }

    /// The names of the pods that do not end.
    pub(crate) async fn pods(&self, kind: &str) -> BTreeSet<String> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), "default");
        let pods = pods.list(&ListParams::default().labels(&format!("ray.io/node-type={kind}"))).await;
        let pods = pods.map(|pods| pods.items).unwrap_or_default();
        pods.into_iter()
            .filter(|pod| pod.metadata.deletion_timestamp.is_none())
            .map(|pod| pod.name_any())
            .collect()
    }

    pub(crate) async fn wait_for_workers(
        &self,
        what: &str,
        fits: impl Fn(&BTreeSet<String>) -> bool,
    ) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        wait_until(what, PATIENCE, async || {
            let pods = self.pods("worker").await;
            if fits(&pods) { Ok(()) } else { Err(format!("{pods:?}\n{}", self.autoscaler_log().await)) }
        })
        .await;
        found.extend(self.pods("worker").await);
        found
    }

    /// Until no group asks for a worker, and the operator has acted on that. It leaves a count of 0 out of the status.
    pub(crate) async fn wait_for_the_operator_to_want_none(&self) {
        wait_until("the operator to want no workers", PATIENCE, async || {
            let shown = self.lab.kubectl(&["get", "raycluster", "demo", "--output=json"]);
            let cluster: Value = serde_json::from_slice(&shown.stdout).map_err(|error| error.to_string())?;
            let groups = cluster["spec"]["workerGroupSpecs"].as_array().expect("it has groups");

            let asks_for_none = groups.iter().all(|group| group["replicas"] == 0);
            let is_seen = cluster["status"]["desiredWorkerReplicas"].is_null();
            if asks_for_none && is_seen { Ok(()) } else { Err(cluster.to_string()) }
        })
        .await;
    }

    /// How many worker pods have come to a node so far. The operator's log lacks one if it was killed while creating it.
    pub(crate) fn created(&self) -> usize {
        let pods = std::fs::read_dir(self.lab.directory().join("pods")).expect("each pod leaves a directory");
        pods.flatten().filter(|pod| pod.file_name().to_string_lossy().contains("-worker-")).count()
    }

    pub(crate) async fn head(&self) -> String {
        self.pods("head").await.pop_first().expect("there is a head")
    }

    pub(crate) async fn autoscaler_log(&self) -> String {
        self.podlet.log(&self.head().await, "autoscaler")
    }

    /// The logs of the autoscaler and of these worker pods, with the state and age of all pods.
    pub(crate) async fn logs(&self, workers: &BTreeSet<String>) -> String {
        let logs = workers.iter().map(|pod| format!("{pod}:\n{}\n", self.podlet.log(pod, "ray-worker")));
        let now = k8s_openapi::jiff::Timestamp::now();
        let pods = self.kubectl("get pods -o wide");
        format!("At {now}:\n{pods}\n{}{}", logs.collect::<String>(), self.autoscaler_log().await)
    }

    /// Starts a Ray program in the head pod.
    pub(crate) async fn program(&self, text: &str) -> Child {
        let python = self.python.display().to_string();
        let mut command = self.podlet.command(&self.head().await, "ray-head", &[&python, "-c", text]);
        command.current_dir("/").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts")
    }

    pub(crate) fn kubectl(&self, arguments: &str) -> String {
        let done = self.lab.kubectl(&arguments.split(' ').collect::<Vec<_>>());
        assert!(done.status.success(), "kubectl {arguments}: {done:?}");
        String::from_utf8_lossy(&done.stdout).into_owned()
    }

    /// `kill -9` of the Ostler that does the work.
    pub(crate) async fn kill_ostler(&self) -> bool {
        self.signal_ostler(&self.head().await, "KILL")
    }

    pub(crate) fn signal_ostler(&self, head: &str, signal: &str) -> bool {
        let script = "for p in /proc/[0-9]*; do read -r c <$p/comm; \
                      if [ \"$c\" = ostler ] && grep -q OSTLER_KUBERAY_CHILD $p/environ; then kill -$0 ${p#/proc/}; exit 0; fi; done; exit 1";
        // The image has no grep, so this runs with the files of the host.
        let mut command = self.podlet.host_command(head, "autoscaler", &["bash", "-c", script, signal]);
        command.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
    }
}

/// The image that `make dist` makes, as a container runtime would unpack it.
fn unpacked_image() -> tempfile::TempDir {
    let tools = PathBuf::from(project("tools/dist"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let archive = dir.path().join("image.tar");
    let run = |program: &str, arguments: &[&Path]| {
        let status = Command::new(tools.join(program)).args(arguments).env("GZIP_LEVEL", "1").status();
        assert!(status.expect("python3 is there").success(), "{program}");
    };
    run("image.py", &[ostler_e2e::ostler_binary(), &archive]);
    run("unpack-image.py", &[&archive, dir.path()]);
    std::fs::remove_file(archive).expect("it was there");
    dir
}

pub(crate) fn cluster(autoscaler: &Value) -> Value {
    let patient = json!({"name": "RAY_raylet_start_wait_time_s", "value": PATIENCE.as_secs().to_string()});
    let minimal = json!({"name": "PYTHONPATH", "value": minimal(&environment(NEWEST))});
    let container = |name: &str, variables: Value, resources: Value| {
        json!({"spec": {"containers": [{"name": name, "image": format!("rayproject/ray:{NEWEST}"), "env": variables,
            "resources": {"limits": resources}}]}})
    };
    // A raylet waits 15 seconds for each port that an agent chooses. Only the wait for the listen port cannot be avoided.
    let start = |mut options: Value| {
        options["object-store-memory"] = "100000000".into();
        options["dashboard-agent-grpc-port"] = "52366".into();
        options["runtime-env-agent-port"] = "52367".into();
        options
    };
    let group = |name: &str, priority: i32, resources: Value| {
        json!({"groupName": name, "replicas": 0, "minReplicas": 0, "maxReplicas": 8,
            "priority": priority, "rayStartParams": start(json!({})),
            "template": container("ray-worker", json!([patient, minimal]), resources)})
    };
    json!({
        "apiVersion": "ray.io/v1", "kind": "RayCluster", "metadata": {"name": "demo", "namespace": "default"},
        "spec": {
            "rayVersion": NEWEST, "authOptions": {"mode": "token"}, "enableInTreeAutoscaling": true, "autoscalerOptions": autoscaler,
            "headGroupSpec": {
                "rayStartParams": start(json!({"num-cpus": "0", "include-dashboard": "false"})),
                "template": container("ray-head", json!([patient]), json!({"cpu": "1", "memory": "2Gi"})),
            },
            "workerGroupSpecs": [
                group("first", 1, json!({"cpu": "1", "memory": "1Gi", (SPECIAL): "1"})),
                group("second", 0, json!({"cpu": "1", "memory": "1Gi"})),
            ],
        },
    })
}
