//! A cluster with Karpenter, the Ostler that follows its NodePools, and what an administrator does there.

use super::manifest::{CLASSES, LARGE, SMALL};
use super::mock::merge;
use kube::api::{Api, DynamicObject, ListParams, Patch};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt};
use ostler_e2e::ostler_binary;
use ostler_model::kube::{NODE_POOL, OSTLER_POOL_LABEL};
use ostler_testkit::kube::client_of;
use ostler_testkit::last_lines;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::process::{Child, Command};

pub(super) const PATIENCE: Duration = Duration::from_secs(180);
pub(crate) const FOLLOW: &str = "follow_node_pools: true";

pub(crate) struct World {
    pub(crate) client: Client,
    /// What has happened, for the message of a failure.
    pub(super) story: Vec<String>,
    admin: PathBuf,
    account: PathBuf,
    home: tempfile::TempDir,
    api: String,
    ostler: Option<Child>,
}

pub(crate) fn api(client: &Client, kind: &str) -> Api<DynamicObject> {
    let (group, version) = match kind {
        "NodePool" | "NodeClaim" => ("karpenter.sh", "v1"),
        "KWOKNodeClass" => ("karpenter.kwok.sh", "v1alpha1"),
        "NodeOverlay" => ("karpenter.sh", "v1alpha1"),
        "Deployment" => ("apps", "v1"),
        "Job" => ("batch", "v1"),
        "PriorityClass" => ("scheduling.k8s.io", "v1"),
        _ => ("", "v1"),
    };
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    if matches!(kind, "Pod" | "Deployment" | "Job") {
        return Api::namespaced_with(client.clone(), "default", &resource);
    }
    Api::all_with(client.clone(), &resource)
}

impl World {
    /// Ostler runs with `account`, and all else with `admin`.
    pub(crate) async fn new(admin: &Path, account: &Path) -> Self {
        let world = Self {
            client: client_of(admin).await,
            story: Vec::new(),
            admin: admin.to_owned(),
            account: account.to_owned(),
            home: tempfile::tempdir().expect("a directory"),
            api: ostler_testkit::ports::free_address().to_string(),
            ostler: None,
        };
        for class in CLASSES {
            world
                .apply(class, json!({"apiVersion": "karpenter.kwok.sh/v1alpha1", "kind": "KWOKNodeClass"}))
                .await;
        }
        world.write("types.txt", &format!("{SMALL} 4 8Gi 0.1\n{LARGE} 8 16Gi 0.2\n"));
        world.configure(FOLLOW);
        world
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        let draft = self.home.path().join("draft");
        std::fs::write(&draft, text)
            .and_then(|()| std::fs::rename(draft, self.home.path().join(name)))
            .expect("a file");
    }

    pub(super) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.home.path().join(name)).unwrap_or_default()
    }

    /// A file whose timers are short, with these further settings of the workload.
    pub(crate) fn configure(&self, settings: &str) {
        let quick = "node_settle: 2s, batch: {idle: 200ms}, drain: {settle: 500ms, load_balancers: 500ms}";
        let provider = "karpenter: {type: nodeclaims, prices_file: types.txt}";
        self.write("ostler.yaml", &format!("workloads: {{cluster: {{kind: kubernetes, {quick}, {settings}}}}}\nproviders: {{{provider}}}\n"));
    }

    pub(super) fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(ostler_binary());
        command.args(arguments.split(' ')).current_dir(&self.home).kill_on_drop(true).env_clear();
        command.env("HOME", self.home.path()).env("KUBECONFIG", &self.admin).stdin(Stdio::null());
        command
    }

    /// Whether the command has succeeded, and what it has said.
    pub(crate) async fn run(&self, arguments: &str) -> (bool, String) {
        let output = self.command(arguments).output().await.expect("Ostler starts");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    pub(crate) async fn hand_over(&self, node_pool: &str) {
        let (is_done, said) = self.run(&format!("handover --from-karpenter --in-place {node_pool}")).await;
        assert!(is_done, "{said}\n{}", self.report().await);
    }

    /// With `kill -9`, if it runs.
    pub(crate) async fn restart(&mut self) {
        self.stop().await;

        let log =
            std::fs::File::options().create(true).append(true).open(self.home.path().join("ostler.log"));
        let mut command = self.command(&format!("run -f ostler.yaml --store store.db --listen {}", self.api));
        command.env("KUBECONFIG", &self.account).stderr(log.expect("a file"));
        self.ostler = Some(command.spawn().expect("Ostler starts"));
    }

    pub(super) async fn stop(&mut self) {
        if let Some(mut ostler) = self.ostler.take() {
            assert_eq!(ostler.try_wait().ok(), Some(None), "Ostler has ended\n{}", self.report().await);
            ostler.kill().await.expect("it ends");
        }
    }

    /// The most memory that the running Ostler has had resident.
    pub(super) fn peak_memory_mib(&self) -> u64 {
        let pid = self.ostler.as_ref().and_then(Child::id).expect("Ostler runs");
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("its status");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a peak");
        peak.trim_end_matches("kB").trim().parse::<u64>().expect("a number") / 1024
    }

    pub(crate) async fn status(&self) -> String {
        self.run(&format!("status -v --api http://{}", self.api)).await.1
    }

    /// Creates the object, or applies it as a merge patch.
    pub(crate) async fn apply(&self, name: &str, patch: Value) {
        let objects = api(&self.client, patch["kind"].as_str().expect("a kind"));
        if objects.get_opt(name).await.expect("an answer").is_some() {
            objects.patch(name, &Default::default(), &Patch::Merge(patch)).await.expect("a valid patch");
            return;
        }

        let mut object = json!({"metadata": {"name": name}});
        merge(&mut object, &patch);
        let object = serde_json::from_value(object).expect("an object");
        objects.create(&Default::default(), &object).await.expect("a valid object");
    }

    pub(super) async fn delete(&self, kind: &str, name: &str) {
        api(&self.client, kind).delete(name, &Default::default()).await.expect("it exists");
    }

    /// Each NodePool has an app of its name. A small node holds one of its pods, and a large one two.
    pub(super) async fn scale(&self, node_pool: &str, replicas: usize) {
        let labels = json!({"app": node_pool});
        let pod = json!({"metadata": {"labels": labels}, "spec": {
            "nodeSelector": {NODE_POOL: node_pool},
            "containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": "3"}}}],
        }});
        let spec = json!({"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod});
        self.apply(node_pool, json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec})).await;
    }

    /// Those that are not being deleted.
    pub(crate) async fn list(&self, kind: &str, labels: &str) -> Vec<DynamicObject> {
        let all = api(&self.client, kind).list(&ListParams::default().labels(labels)).await.expect("a list");
        all.into_iter().filter(|object| object.metadata.deletion_timestamp.is_none()).collect()
    }

    /// Ostler's NodeClaims of a NodePool.
    pub(super) async fn claims(&self, node_pool: &str) -> Vec<DynamicObject> {
        self.list("NodeClaim", &format!("{OSTLER_POOL_LABEL},{NODE_POOL}={node_pool}")).await
    }

    /// The nodes of the app's pods that have one.
    pub(super) async fn placed(&self, app: &str) -> Vec<String> {
        let pods = self.list("Pod", &format!("app={app}")).await;
        pods.iter().filter_map(|pod| Some(pod.data["spec"]["nodeName"].as_str()?.to_owned())).collect()
    }

    pub(crate) async fn until(&self, what: &str, is_so: impl AsyncFn() -> bool) {
        let began = Instant::now();
        while !is_so().await {
            assert!(began.elapsed() < PATIENCE, "waited in vain until {what}\n{}", self.report().await);
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    pub(crate) async fn report(&self) -> String {
        let describe = |claim: &DynamicObject| format!("{} {:?}", claim.name_any(), claim.labels());
        let claims: Vec<String> = self.list("NodeClaim", "").await.iter().map(describe).collect();
        let log = last_lines(self.read("ostler.log").lines(), 100);
        let journal = self.run(&format!("journal --api http://{}", self.api)).await.1;
        [self.story.join("\n"), claims.join("\n"), self.status().await, journal, log].join("\n\n")
    }
}
