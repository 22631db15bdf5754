//! Every command that promises to change nothing, for every workload. Each has a reason to write, and the permission.
//! The judges are the API server's audit log, the calls that a scripted GCS and a provider's command have got, and a
//! process that stands for Ray's autoscaler.

use super::kuberay::ray_cluster;
use ostler_e2e::ostler_binary;
use ostler_provider_kwok::{KwokProvider, NodeSpec};
use ostler_testkit::gcs::{Gcs, Script, head, worker};
use ostler_testkit::kube::{Controller, Lab, wait_until};
use ostler_testkit::ports::free_port;
use ostler_workload_ray::proto::autoscaler::NodeStatus;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(90);

/// Each command, and what it must say. For a shadow that is in `ostler status`.
const CASES: &[(&str, &str)] = &[
    ("check --live kubernetes.yaml", "can be used"),
    ("check --live karpenter.yaml", "can be used"),
    ("check --live ray.yaml", "can be used"),
    ("check --live kuberay.yaml", "can be used"),
    ("check --live polars.yaml", "can be used"),
    ("offerings --live kubernetes.yaml", "no offering"),
    ("offerings --live ray.yaml", "no offering"),
    ("offerings --live polars.yaml", "no offering"),
    ("savings -f kubernetes.yaml", "left out of the comparison"),
    ("init --from-karpenter", "type: nodeclaims"),
    ("snapshot --ray cluster.yaml", "c-1"),
    ("run --shadow -f kubernetes.yaml", "would launch 1 node for pending pods"),
    ("run --shadow -f karpenter.yaml", "would launch 1 node for pending pods"),
    ("run --shadow -f ray.yaml", "node c-1: would be removed"),
    ("run --shadow -f kuberay.yaml", "node c-1: would be removed"),
    ("run --shadow -f polars.yaml", "would launch 2 workers"),
    ("start --shadow -f kubernetes.yaml", "would launch 1 node for pending pods"),
    ("start --shadow -f ray.yaml", "pool gpu: would launch 1 node to reach the minimum"),
    ("start --shadow -f polars.yaml", "would launch 2 workers"),
    ("kuberay-autoscaler --shadow --cluster-name demo --cluster-namespace default", "would be removed"),
];

#[tokio::test(flavor = "multi_thread")]
async fn what_promises_to_change_nothing_writes_nothing() {
    let mut world = World::start().await;
    for (command, expected) in CASES {
        if command.contains("--shadow") {
            world.watch_shadow(command, expected).await;
        } else {
            let said = world.call(command);
            assert!(said.contains(expected), "ostler {command}: {said}");
        }
        assert_eq!(world.writes(), Vec::<String>::new(), "ostler {command}");
    }

    // The judges do notice an Ostler that acts.
    let _live = world.spawn("run -f ray.yaml");
    wait_until("a write to each side", PATIENCE, async || {
        let writes = [world.writes_to_kubernetes(), world.writes_to_ray(), world.writes_to_provider()];
        if writes.iter().any(Vec::is_empty) { Err(format!("{writes:?}")) } else { Ok(()) }
    })
    .await;
}

/// Ends with the test.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill(); // it may have ended by itself
        let _ = self.0.wait();
    }
}

struct World {
    lab: Lab,
    gcs: Gcs,
    monitor: Process,
    kubeconfig: PathBuf,
    api: String,
    dir: tempfile::TempDir,
}

impl World {
    async fn start() -> Self {
        let lab = Lab::start().await;
        fill_cluster(&lab).await;
        let mut script = Script::default();
        script.state.node_states = vec![head(), worker(1, "small", 1.0, NodeStatus::Idle)];
        let gcs = Gcs::start(script);

        // `ostler start` knows Ray's autoscaler by its command line.
        let dir = tempfile::tempdir().expect("a directory");
        let script = dir.path().join("ray/autoscaler/v2/monitor.py");
        fs::create_dir_all(script.parent().expect("a parent")).expect("a directory");
        fs::write(&script, "read line").expect("it is written");
        let mut monitor = Command::new("sh");
        monitor.arg(script).arg(format!("--gcs-address={}", gcs.address())).stdin(Stdio::piped());
        let monitor = Process(monitor.spawn().expect("it starts"));

        let kubeconfig = lab.kubeconfig_of("default", "trial").await;
        let world = Self { lab, gcs, monitor, kubeconfig, api: format!("127.0.0.1:{}", free_port()), dir };
        world.configure();
        world
    }

    fn configure(&self) {
        let class =
            json!({"node_class": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"}});
        let nodes = |template: Value| {
            let pool = json!({"provider": "p", "max": 5, "resources": {"cpu": 4, "memory": "8Gi"}, "template": template});
            json!({"kind": "kubernetes", "namespace": "default", "lease": {"name": "ostler"}, "pools": {"general": pool}})
        };
        let small = json!({"provider": "p", "max": 5, "resources": {"CPU": 1}, "idle_timeout": "5s"});
        let gpu = json!({"provider": "p", "min": 1, "max": 5, "resources": {"GPU": 1}});
        let ray = |pools: Value| json!({"kind": "ray", "pools": pools});
        let listen = format!("127.0.0.1:{}", free_port());
        let workers = json!({"workers": {"provider": "p", "min": 2, "max": 5}});
        let polars = json!({"kind": "polars", "rest": {"listen": listen}, "pools": workers});
        let command = json!({"type": "exec", "command": ["sh", "-c", "echo $1 >>calls", "sh"], "working_dir": self.dir.path()});

        let files = [
            ("kubernetes", nodes(json!({})), json!({"type": "kwok"})),
            ("karpenter", nodes(class), json!({"type": "nodeclaims"})),
            ("ray", ray(json!({"small": small, "gpu": gpu})), command.clone()),
            (
                "kuberay",
                ray(json!({"small": small})),
                json!({"type": "kuberay", "cluster": "demo", "namespace": "default"}),
            ),
            ("polars", polars, command),
        ];
        for (name, workload, provider) in files {
            let store = json!({"kubernetes": {"namespace": "default"}});
            let all = json!({"workloads": {name: workload}, "providers": {"p": provider}, "store": store, "api": {"listen": self.api}});
            fs::write(self.dir.path().join(format!("{name}.yaml")), all.to_string()).expect("it is written");
        }

        let types = json!({"head": {"resources": {"CPU": 0}, "node_config": {}}, "small": {"max_workers": 5, "resources": {"CPU": 1}, "node_config": {}}});
        let provider = json!({"type": "external", "module": "none.Provider"});
        let cluster = json!({"cluster_name": "ray", "provider": provider, "head_node_type": "head", "available_node_types": types});
        fs::write(self.dir.path().join("cluster.yaml"), cluster.to_string()).expect("it is written");
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(ostler_binary());
        command.args(words.split(' ')).current_dir(self.dir.path()).stdin(Stdio::null());
        command.env("XDG_STATE_HOME", self.dir.path()).env("KUBECONFIG", &self.kubeconfig);
        command.env("RAY_ADDRESS", self.gcs.address()).env("OSTLER_API", format!("http://{}", self.api));
        if words.starts_with("kuberay-autoscaler") {
            command.args(["--listen", &self.api, "--store", "ostler/sidecar.db"]);
        }
        command
    }

    fn call(&self, words: &str) -> String {
        let output = self.command(words).output().expect("it runs");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    fn spawn(&self, words: &str) -> Process {
        Process(self.command(words).spawn().expect("it starts"))
    }

    /// Runs a shadow until it says what it would do, and stops it in the usual way, which may write too.
    async fn watch_shadow(&self, words: &str, expected: &str) {
        let mut shadow = self.spawn(words);
        let _background = words.strip_prefix("start ").map(|options| Background(self, options));
        wait_until(&format!("ostler {words} to say {expected:?}"), PATIENCE, async || {
            let status = self.call("status");
            if status.contains(expected) && status.contains("[shadow]") { Ok(()) } else { Err(status) }
        })
        .await;

        if !words.starts_with("start ") {
            let stopped = ostler_testkit::kill().arg(shadow.0.id().to_string()).status();
            assert!(stopped.expect("kill runs").success());
        }
        assert!(shadow.0.wait().expect("it ends").success(), "ostler {words}");
    }

    fn writes(&mut self) -> Vec<String> {
        let monitor = self.monitor.0.try_wait().expect("it can be asked");
        let stopped = monitor.map(|status| format!("Ray's autoscaler has ended: {status}"));
        let files = fs::read_dir(self.dir.path().join("ostler")).into_iter().flatten().flatten();
        let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
        let live_stores = names.filter(|name| name.contains(".db") && !name.contains(".shadow.db"));

        let mut writes =
            [self.writes_to_kubernetes(), self.writes_to_ray(), self.writes_to_provider()].concat();
        writes.extend(stopped.into_iter().chain(live_stores));
        writes
    }

    fn writes_to_kubernetes(&self) -> Vec<String> {
        let log = fs::read_to_string(self.lab.directory().join("audit.log")).expect("an audit log");
        let mut writes = Vec::new();
        for event in log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            let [verb, uri] = ["verb", "requestURI"].map(|field| event[field].as_str().unwrap_or_default());
            let is_harmless = matches!(verb, "get" | "list" | "watch")
                || uri.contains("dryRun=All")
                || uri.contains("/selfsubjectaccessreviews");
            if event["user"]["username"] == "system:serviceaccount:default:trial" && !is_harmless {
                writes.push(format!("{verb} {uri}"));
            }
        }
        writes
    }

    fn writes_to_ray(&self) -> Vec<String> {
        let is_write = |call: &&&str| !call.contains("Get") && **call != "CheckAlive";
        self.gcs.lock().calls.keys().filter(is_write).map(ToString::to_string).collect()
    }

    fn writes_to_provider(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.dir.path().join("calls")).unwrap_or_default();
        calls.lines().filter(|call| *call != "list").map(str::to_owned).collect()
    }
}

/// A shadow that `ostler start` has left running, with the options of that command.
struct Background<'a>(&'a World, &'a str);

impl Drop for Background<'_> {
    fn drop(&mut self) {
        self.0.call(&format!("stop {}", self.1));
    }
}

/// An account that may do everything, a pending pod, a simulated node without a kubelet, a NodePool and a RayCluster.
async fn fill_cluster(lab: &Lab) {
    // Only their kinds of objects are needed.
    drop((Controller::kuberay(lab).await, Controller::karpenter(lab).await));
    let nodes = KwokProvider::with_client("p", lab.client().await).expect("a good site");
    let capacity = [("cpu", "1"), ("pods", "110")].map(|(name, amount)| (name.to_owned(), amount.to_owned()));
    let node = NodeSpec { name: "old".into(), capacity: capacity.into(), ..NodeSpec::default() };
    nodes.add_node(node).await.expect("a node");

    let mut cluster = ray_cluster();
    cluster["spec"]["autoscalerOptions"] = json!({"idleTimeoutSeconds": 5});
    cluster["spec"]["workerGroupSpecs"][0]["rayStartParams"] = json!({"num-cpus": "1"});
    let account = json!({"kind": "ServiceAccount", "name": "trial", "namespace": "default"});
    let role =
        json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"});
    let container = json!({"name": "web", "image": "web", "resources": {"requests": {"cpu": "3"}}});
    let class = json!({"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"});
    let types = json!({"key": "node.kubernetes.io/instance-type", "operator": "In", "values": ["m5.large"]});
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        cluster,
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "trial"}},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": {"name": "trial"},
         "roleRef": role, "subjects": [account]},
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": [container]}},
        {"apiVersion": "karpenter.kwok.sh/v1alpha1", "kind": "KWOKNodeClass", "metadata": {"name": "default"}},
        {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "default"},
         "spec": {"template": {"spec": {"nodeClassRef": class, "requirements": [types]}}}},
    ]});
    let file = lab.directory().join("objects.json");
    fs::write(&file, objects.to_string()).expect("it is written");
    lab.create(&file);
}
