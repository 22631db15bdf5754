//! Nodes whose pods really run, without a kubelet or a container runtime: each container is a process of this host.
//! It needs `tools/suite/sandbox.sh --as namespace-root`.
//! `testing/e2e/tests/kuberay/fixture.rs` shows how to use it.
//!
//! A pod has its own network with its own address, its own process ids and its own `/tmp`, which its containers share. It finds the API
//! server, its service account and the Services whose pods run here. `env`, `initContainers`, `restartPolicy`, exit codes and grace periods
//! work as usual. Images are ignored: containers see the files of this host, unless [`Machine::image`] gives an image a root directory.
//! Volumes, probes and resource limits do not exist; a pod is ready while all of its containers run.
#![allow(clippy::print_stderr, reason = "a test that fails shows why its pods did not start")]

mod container;
mod network;
mod pod;
mod pools;

use super::Lab;
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use network::Network;
use parking_lot::Mutex;
use pod::RunningPod;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

/// Between two looks for new and deleted pods.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A node that says nothing for 40 seconds counts as dead.
const HEARTBEAT: Duration = Duration::from_secs(8);

/// A node.
#[derive(Debug, Clone)]
pub struct Machine {
    name: String,
    /// It stands for all nodes that have the label `name`.
    is_pool: bool,
    labels: BTreeMap<String, String>,
    capacity: BTreeMap<String, String>,
    path: String,
    images: BTreeMap<String, PathBuf>,
}

impl Machine {
    /// A node with 64 CPUs and 128 GiB. Nothing enforces what pods use.
    pub fn new(name: &str) -> Self {
        let capacity = [("cpu", "64"), ("memory", "128Gi"), ("pods", "200"), ("ephemeral-storage", "50Gi")];
        Self {
            name: name.to_owned(),
            is_pool: false,
            labels: BTreeMap::from([("kubernetes.io/hostname".to_owned(), name.to_owned())]),
            capacity: capacity.map(|(name, amount)| (name.to_owned(), amount.to_owned())).into(),
            path: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned(),
            images: BTreeMap::new(),
        }
    }

    /// All nodes with this label, which an autoscaler creates and deletes. They must have no other kubelet.
    pub fn pool(label: &str) -> Self {
        Self { is_pool: true, ..Self::new(label) }
    }

    /// Sets a label.
    #[must_use]
    pub fn label(mut self, key: &str, value: &str) -> Self {
        self.labels.insert(key.to_owned(), value.to_owned());
        self
    }

    /// Sets the capacity of a resource, as in `cpu`, `4`.
    #[must_use]
    pub fn capacity(mut self, resource: &str, amount: &str) -> Self {
        self.capacity.insert(resource.to_owned(), amount.to_owned());
        self
    }

    /// Containers look for programs in this directory first.
    #[must_use]
    pub fn path(mut self, dir: &Path) -> Self {
        self.path = format!("{}:{}", dir.display(), self.path);
        self
    }

    /// Containers with this image see this directory as `/`.
    #[must_use]
    pub fn image(mut self, image: &str, root: &Path) -> Self {
        self.images.insert(image.to_owned(), root.to_owned());
        self
    }
}

/// Runs the pods of its nodes. When it is dropped, and when this process ends, however it does, so do all containers.
#[derive(Debug)]
pub struct Podlet {
    dir: PathBuf,
    pods: Pods,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// By name. Names must be unique over all namespaces.
type Pods = Arc<Mutex<BTreeMap<String, Arc<RunningPod>>>>;

impl Podlet {
    /// Adds the nodes to the cluster, and waits until they are ready.
    pub async fn start(lab: &Lab, machines: Vec<Machine>) -> Self {
        let dir = lab.directory().join("pods");
        std::fs::create_dir_all(&dir).expect("a directory for pods");
        let names: Vec<String> =
            machines.iter().filter(|machine| !machine.is_pool).map(|machine| machine.name.clone()).collect();
        let (kubeconfig, pods, place) = (lab.kubeconfig().to_owned(), Pods::default(), dir.clone());
        let (authority, api_port) = (lab.authority(), lab.api_port());
        let (stop, stopped) = oneshot::channel();
        let running = pods.clone();
        // The containers end with the thread that has started them, so it must live as long as this object.
        let thread = std::thread::spawn(move || {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                let client = super::client_of(&kubeconfig).await;
                let network = Network::create(api_port).await;
                let world = Arc::new(World {
                    client,
                    network,
                    dir: place,
                    authority,
                    machines,
                    pooled: Mutex::default(),
                });
                tokio::select! {
                    () = world.clone().keep_nodes_ready() => {}
                    () = world.serve_pools() => {}
                    () = world.clone().follow_pods(&running) => {}
                    _ = stopped => {}
                }
                world.network.remove().await;
            });
        });
        let nodes: Api<Node> = Api::all(lab.client().await);
        let is_ready = |node: &Node| {
            let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
            let taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).count();
            taints == 0 && conditions.into_iter().any(|it| it.type_ == "Ready" && it.status == "True")
        };
        for name in names {
            super::wait_until("the node to be ready", Duration::from_secs(60), async || {
                let node = nodes.get_opt(&name).await.map_err(|error| error.to_string())?;
                if node.as_ref().is_some_and(is_ready) { Ok(()) } else { Err(format!("{node:?}")) }
            })
            .await;
        }
        Self { dir, pods, stop: Some(stop), thread: Some(thread) }
    }

    /// What a container has written so far, also if its pod is gone.
    pub fn log(&self, pod: &str, container: &str) -> String {
        std::fs::read_to_string(self.dir.join(pod).join(format!("{container}.log"))).unwrap_or_default()
    }

    /// A command that runs beside the processes of a container, with the container's environment and files.
    pub fn command(&self, pod: &str, container: &str, words: &[&str]) -> Command {
        self.pod(pod).command(container, true, words)
    }

    /// The same with the files of this host, for images that lack the tools.
    pub fn host_command(&self, pod: &str, container: &str, words: &[&str]) -> Command {
        self.pod(pod).command(container, false, words)
    }

    fn pod(&self, name: &str) -> Arc<RunningPod> {
        let pods = self.pods.lock();
        pods.get(name).unwrap_or_else(|| panic!("pod {name} does not run here")).clone()
    }
}

impl Drop for Podlet {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // its panic has been printed
        }
    }
}

/// What the thread works with.
struct World {
    client: Client,
    network: Network,
    dir: PathBuf,
    authority: String,
    machines: Vec<Machine>,
    /// The nodes of pools, by name.
    pooled: Mutex<BTreeMap<String, Machine>>,
}

impl World {
    async fn keep_nodes_ready(self: Arc<Self>) {
        let nodes: Api<Node> = Api::all(self.client.clone());
        loop {
            for machine in self.machines.iter().filter(|machine| !machine.is_pool) {
                let now = k8s_openapi::jiff::Timestamp::now().to_string();
                let node = json!({"metadata": {"name": machine.name, "labels": machine.labels}});
                let node: Node = serde_json::from_value(node).expect("a node");
                let _ = nodes.create(&PostParams::default(), &node).await; // from the second time on, it exists
                let ready = json!({"type": "Ready", "status": "True", "reason": "Podlet", "lastHeartbeatTime": now,
                    "lastTransitionTime": now});
                let status = json!({"status": {"capacity": machine.capacity, "allocatable": machine.capacity,
                    "conditions": [ready], "addresses": [{"type": "InternalIP", "address": self.network.host()}]}});
                let patched = nodes
                    .patch_status(&machine.name, &PatchParams::default(), &Patch::Strategic(status))
                    .await;
                if let Err(error) = patched {
                    eprintln!("node {}: {error}", machine.name);
                }
            }
            tokio::time::sleep(HEARTBEAT).await;
        }
    }

    async fn follow_pods(self: Arc<Self>, running: &Pods) {
        let (pods, services): (Api<Pod>, Api<Service>) =
            (Api::all(self.client.clone()), Api::all(self.client.clone()));
        let everything = ListParams::default();
        loop {
            if let Ok((pods, services)) = tokio::try_join!(pods.list(&everything), services.list(&everything))
            {
                self.follow(pods.items, &services.items, running).await;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn follow(self: &Arc<Self>, pods: Vec<Pod>, services: &[Service], running: &Pods) {
        let mut known = running.lock().clone();
        known.retain(|_, running| pods.iter().any(|pod| pod.uid().as_deref() == Some(running.uid())));
        for pod in pods {
            let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
            let own = self.machines.iter().find(|machine| Some(&machine.name) == node).cloned();
            let Some(machine) = own.or_else(|| self.pooled.lock().get(node?).cloned()) else { continue };
            let name = pod.name_any();
            match (known.get(&name), &pod.metadata.deletion_timestamp) {
                (None, None) => {
                    let pod = RunningPod::start(self.clone(), machine, pod);
                    known.insert(name, pod);
                }
                (Some(running), Some(_)) => {
                    running.end(pod.metadata.deletion_grace_period_seconds.unwrap_or(30))
                }
                (None, Some(_)) => self.forget(&pod).await,
                (Some(_), None) => {}
            }
        }
        let hosts = self.network.hosts(services, known.values());
        known.values().for_each(|pod| pod.write_hosts(&hosts));
        *running.lock() = known;
    }

    /// The last step of a deletion, which is the kubelet's.
    async fn forget(&self, pod: &Pod) {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &pod.namespace().unwrap_or_default());
        let mut now = DeleteParams::default().grace_period(0);
        now.preconditions = Some(kube::api::Preconditions { uid: pod.uid(), ..Default::default() });
        let _ = pods.delete(&pod.name_any(), &now).await; // it may be gone
    }
}
