//! Two nodes for add-ons, on which the chart's pods really run: each is a process with the pod's arguments, volumes, service
//! account and address. This needs `tools/suite/sandbox.sh --as namespace-root`.

use super::account::Account;
use crate::on_call::new_address;
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod, Secret};
use kube::api::{Api, DeleteParams, Patch};
use kube::{Client, ResourceExt};
use ostler_e2e::ostler_binary;
use ostler_testkit::last_lines;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::process::{Child, Command};

const NODES: [&str; 2] = ["system-a", "system-b"];
const NAMESPACE: &str = "ostler";
/// A node that says nothing for 40 seconds counts as dead.
const HEARTBEAT: Duration = Duration::from_secs(8);

struct Process {
    child: Child,
    address: String,
    is_ready: bool,
    is_stopping: bool,
}

/// Acts as their kubelet for ever. In the pods, `service` is the name of this host.
pub(super) async fn serve(account: &Account, service: &str) {
    std::fs::write(account.path("hosts"), format!("127.0.0.1 localhost {service}\n")).expect("a file");
    let client = account.lab.client().await;
    let pods: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
    let (mut processes, mut beat_at) = (BTreeMap::<String, Process>::new(), None::<Instant>);

    loop {
        if beat_at.is_none_or(|at| at.elapsed() > HEARTBEAT) {
            beat_at = Some(Instant::now());
            report_nodes(&client).await;
        }

        for pod in pods.list(&Default::default()).await.expect("the pods") {
            let (name, node) = (pod.name_any(), pod.spec.as_ref().and_then(|spec| spec.node_name.clone()));
            let Some(node) = node else { continue };
            assert!(NODES.contains(&&*node), "pod {name} runs on {node}, which Ostler may manage");

            if !processes.contains_key(&name) {
                processes.insert(name.clone(), start(account, &client, &json!(pod)).await);
            }
            let process = processes.get_mut(&name).expect("it was started");
            let exit = process.child.try_wait().expect("a child");
            match (pod.metadata.deletion_timestamp.is_some(), exit) {
                (true, Some(_)) => _ = pods.delete(&name, &DeleteParams::default().grace_period(0)).await,
                (true, None) => process.stop().await,
                (false, Some(exit)) => {
                    panic!(
                        "pod {name} has ended with {exit}\n{}",
                        last_lines(account.ostler_log().lines(), 14)
                    )
                }
                (false, None) => process.probe(&pods, &name).await,
            }
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// The end of what the pods have logged, with the newest line first.
async fn report_nodes(client: &Client) {
    let nodes: Api<Node> = Api::all(client.clone());
    for (name, zone) in NODES.into_iter().zip(["us-east-1a", "us-east-1b"]) {
        let node = json!({
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
            "spec": {"taints": [{"key": "CriticalAddonsOnly", "effect": "NoSchedule"}]},
        });
        let _ = nodes.create(&Default::default(), &serde_json::from_value(node).expect("a node")).await; // it may exist

        let size = json!({"cpu": "2", "memory": "8Gi", "pods": "29"});
        let ready = json!({"type": "Ready", "status": "True", "lastHeartbeatTime": k8s_openapi::jiff::Timestamp::now().to_string()});
        let status = json!({"status": {"capacity": size, "allocatable": size, "conditions": [ready]}});
        nodes.patch_status(name, &Default::default(), &Patch::Strategic(status)).await.expect("the node");
    }
}

/// The volumes are below a directory of the pod, so their paths are changed wherever they are named.
async fn start(account: &Account, client: &Client, pod: &Value) -> Process {
    let (spec, address) = (&pod["spec"], new_address());
    let (container, root) = (&spec["containers"][0], account.path(text(&pod["metadata"]["name"])));
    let moved = |text: &str| {
        let below = |text: String, top: &str| text.replace(top, &format!("{}{top}", root.display()));
        ["/etc/ostler", "/var/lib/ostler", "/run/ostler"]
            .into_iter()
            .fold(text.to_owned(), below)
            .replace("0.0.0.0", &address)
    };

    for mount in items(&container["volumeMounts"]) {
        let volume =
            items(&spec["volumes"]).find(|volume| volume["name"] == mount["name"]).expect("its volume");
        let directory = root.join(text(&mount["mountPath"]).trim_start_matches('/'));
        std::fs::create_dir_all(&directory).expect("a directory");
        for (file, content) in files(client, volume).await {
            std::fs::write(directory.join(file), moved(&content)).expect("a file");
        }
    }

    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-ec", r#"mount --bind "$0" /etc/hosts; exec "$@""#])
        .arg(account.path("hosts"));
    command.arg(ostler_binary()).args(items(&container["args"]).map(|word| moved(text(word)))).env_clear();
    for variable in items(&container["env"]) {
        command
            .env(text(&variable["name"]), variable["value"].as_str().map_or_else(|| address.clone(), &moved));
    }
    command.env("KUBECONFIG", account.lab.kubeconfig_of(NAMESPACE, text(&spec["serviceAccountName"])).await);
    command.env("PATH", "/usr/bin:/bin").stderr(appended(&account.path("ostler.log"))).kill_on_drop(true);
    Process { child: command.spawn().expect("it starts"), address, is_ready: false, is_stopping: false }
}

async fn files(client: &Client, volume: &Value) -> BTreeMap<String, String> {
    if let Some(name) = volume["configMap"]["name"].as_str() {
        let map =
            Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE).get(name).await.expect("the ConfigMap");
        return map.data.unwrap_or_default();
    }

    let Some(name) = volume["secret"]["secretName"].as_str() else { return BTreeMap::new() };
    let secret = Api::<Secret>::namespaced(client.clone(), NAMESPACE).get(name).await.expect("the Secret");
    secret
        .data
        .into_iter()
        .flatten()
        .map(|(key, value)| (key, String::from_utf8_lossy(&value.0).into_owned()))
        .collect()
}

impl Process {
    async fn probe(&mut self, pods: &Api<Pod>, name: &str) {
        let url = format!("http://{}:8270/readyz", self.address);
        if self.is_ready
            || !tokio::task::spawn_blocking(|| ureq::get(url).call().is_ok()).await.expect("no panic")
        {
            return;
        }

        let conditions = [json!({"type": "Ready", "status": "True"})];
        let status = json!({"phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": conditions});
        self.is_ready = pods
            .patch_status(name, &Default::default(), &Patch::Merge(json!({"status": status})))
            .await
            .is_ok();
    }

    async fn stop(&mut self) {
        if let Some(id) = self.child.id().filter(|_| !std::mem::replace(&mut self.is_stopping, true)) {
            Command::new("sh").args(["-c", &format!("kill -TERM {id}")]).status().await.expect("a shell");
        }
    }
}

fn appended(path: &Path) -> std::fs::File {
    std::fs::File::options().create(true).append(true).open(path).expect("a file")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}
