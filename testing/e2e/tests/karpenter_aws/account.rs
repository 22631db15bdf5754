//! A control plane whose Karpenter launches instances in moto, and kubelets that register for them.

use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DynamicObject};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt};
use ostler_e2e::ostler_binary;
use ostler_provider_kwok::{KwokProvider, SITE_LABEL};
use ostler_testkit::kube::{Controller, Lab, wait_until};
use ostler_testkit::last_lines;
use ostler_testkit::ports::free_port;
use ostler_testkit::project;
use ostler_testkit::ray::{NEWEST, environment};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use tokio::process::{Child, Command};

pub(crate) const PATIENCE: Duration = Duration::from_secs(300);
const KUBELETS: &str = "ec2";
/// Only the machines of these node classes get a node.
pub(crate) const JOINING: &str = "default";
const ALSO_JOINING: &str = "large-disk";

pub(crate) struct Account {
    pub(crate) lab: Lab,
    pub(crate) prices_url: String,
    admin: Client,
    karpenter: Controller,
    _kubelets: KwokProvider,
    _moto: Child,
}

impl Account {
    pub(crate) async fn new() -> Self {
        let lab = Lab::start().await;
        let aws = free_port();
        let mut moto = Command::new(environment(NEWEST).with_file_name("moto").join("bin/python"));
        moto.args(["-B", &project("tools/moto/for_karpenter.py"), &aws.to_string()]).arg(lab.directory());
        let moto = moto.kill_on_drop(true).spawn().expect("moto: run `make moto-env`");
        wait_until("moto answers", PATIENCE, async || resources(&lab).map(drop)).await;

        let metrics = free_port();
        let karpenter = Controller::karpenter_on_aws(&lab, aws, metrics).await;

        let admin = lab.client().await;
        let kubelets = KwokProvider::with_client(KUBELETS, admin.clone()).expect("a good site");
        tokio::spawn(register_nodes(admin.clone()));
        let prices_url = format!("http://127.0.0.1:{metrics}/metrics");
        Self { lab, prices_url, admin, karpenter, _kubelets: kubelets, _moto: moto }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.lab.directory().join(name)
    }

    pub(crate) fn kubectl(&self, arguments: &str) -> String {
        let output = self.lab.kubectl(&arguments.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "kubectl {arguments}: {output:?}\n{}", self.logs());
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub(crate) fn create(&self, object: &Value) {
        std::fs::write(self.path("object.json"), object.to_string()).expect("a file");
        self.lab.create(&self.path("object.json"));
    }

    /// Returns a reference to it, once it is ready. The architectures are in EC2's words.
    pub(crate) fn node_class(&self, name: &str, architectures: &[&str]) -> Value {
        let account = resources(&self.lab).expect("the account");
        let images: Vec<&Value> = architectures.iter().map(|one| &account["images"][one]).collect();
        self.create(&json!({
            "apiVersion": "karpenter.k8s.aws/v1", "kind": "EC2NodeClass", "metadata": {"name": name},
            "spec": {
                "amiFamily": "Custom", "amiSelectorTerms": images, "instanceProfile": "nodes",
                "subnetSelectorTerms": account["subnets"], "securityGroupSelectorTerms": account["groups"],
            },
        }));
        self.kubectl(&format!("wait --for=condition=Ready --timeout=300s ec2nodeclass/{name}"));
        json!({"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": name})
    }

    pub(crate) async fn claims(&self) -> Vec<DynamicObject> {
        claims(&self.admin).list(&Default::default()).await.expect("the claims").items
    }

    /// A line of the manual, as the administrator would type it.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", &format!("exec {line}")])
            .current_dir(self.path(""))
            .kill_on_drop(true)
            .env_clear();
        command.env("PATH", ostler_binary().with_file_name("")).env("HOME", self.path(""));
        command.env("KUBECONFIG", self.lab.kubeconfig());
        command
    }

    pub(crate) async fn try_run(&self, line: &str) -> Result<String, String> {
        let output = self.command(line).output().await.expect("a shell");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(format!("{line}:\n{text}\n{}", self.logs())) }
    }

    pub(crate) async fn run(&self, line: &str) -> String {
        self.try_run(line).await.unwrap_or_else(|failure| panic!("{failure}"))
    }

    pub(crate) fn ostler_log(&self) -> String {
        std::fs::read_to_string(self.path("ostler.log")).unwrap_or_default()
    }

    /// The ends of Karpenter's and Ostler's.
    pub(crate) fn logs(&self) -> String {
        let end = |log: String| last_lines(log.lines(), 15);
        [self.karpenter.log(), self.ostler_log()].map(end).join("\n")
    }
}

fn resources(lab: &Lab) -> Result<Value, String> {
    let text = std::fs::read(lab.directory().join("account.json")).map_err(|error| error.to_string())?;
    serde_json::from_slice(&text).map_err(|error| error.to_string())
}

fn claims(client: &Client) -> Api<DynamicObject> {
    Api::all_with(
        client.clone(),
        &ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodeClaim")),
    )
}

/// Each instance registers once, as its kubelet would.
async fn register_nodes(client: Client) {
    let mut registered = BTreeSet::new();
    loop {
        for claim in claims(&client).list(&Default::default()).await.into_iter().flatten() {
            if [JOINING, ALSO_JOINING]
                .iter()
                .any(|class| claim.data["spec"]["nodeClassRef"]["name"] == *class)
                && !registered.contains(&claim.name_any())
                && let Some(node) = node_of(&claim)
                && Api::all(client.clone()).create(&Default::default(), &node).await.is_ok()
            {
                registered.insert(claim.name_any());
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// As in most clusters, it offers no branch interfaces.
fn node_of(claim: &DynamicObject) -> Option<Node> {
    let mut status = claim.data["status"].clone();
    for amounts in ["capacity", "allocatable"] {
        status[amounts].as_object_mut()?.remove(ostler_model::kube::POD_ENI);
    }

    let name = status["providerID"].as_str()?.rsplit('/').next()?;
    let node = json!({
        "metadata": {"name": name, "labels": {SITE_LABEL: KUBELETS, "kubernetes.io/hostname": name}},
        "spec": {"providerID": status["providerID"], "taints": [{"key": "karpenter.sh/unregistered", "effect": "NoExecute"}]},
        "status": {"capacity": status["capacity"], "allocatable": status["allocatable"]},
    });
    Some(serde_json::from_value(node).expect("a node"))
}
