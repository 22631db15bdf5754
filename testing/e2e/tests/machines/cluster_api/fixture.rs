//! Clusters of the real Cluster API. Its machines are simulated nodes, and Ostler has no more permissions than `deploy` grants.

use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt};
use ostler_config::provider_for_test;
use ostler_kube_client::age;
use ostler_model::Access;
use ostler_provider::ServedPool;
use ostler_provider_cluster_api::ClusterApiProvider;
use ostler_provider_kwok::{Behaviour, KwokProvider, NodeSpec};
use ostler_testkit::kube::{Controller, Lab, wait_until};
use ostler_testkit::last_lines;
use ostler_testkit::project;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::task::JoinHandle;

pub(super) const PATIENCE: Duration = Duration::from_secs(120);
/// Cluster API copies this label of machines to their nodes.
pub(super) const OF: &str = "node.cluster.x-k8s.io/of";
/// The kinds of the infrastructure, of which Cluster API knows no more than its contract says.
const INFRASTRUCTURE: &str = "infrastructure.cluster.x-k8s.io";

/// The control plane, which manages itself. All tests here share it.
struct Shared {
    lab: Lab,
    controller: Controller,
}

pub(super) struct Cluster {
    pub(super) lab: &'static Lab,
    pub(super) admin: Client,
    /// For the machines. For nodes and pods, there is the account `ostler` in the namespace `ostler`.
    pub(super) account: PathBuf,
    pub(super) namespace: &'static str,
    infrastructure: JoinHandle<()>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.infrastructure.abort();
    }
}

async fn shared() -> &'static Shared {
    static SHARED: OnceCell<Shared> = OnceCell::const_new();
    let start = async || {
        let lab = Lab::start().await;
        let kinds = ["LabCluster", "LabMachine", "LabMachineTemplate"].map(definition);
        write(&lab, "infrastructure", &json!({"apiVersion": "v1", "kind": "List", "items": kinds}));
        lab.create(&lab.directory().join("infrastructure.json"));
        let controller = Controller::cluster_api(&lab).await;
        lab.create(&manifest("rbac.yaml"));
        Shared { lab, controller }
    };
    SHARED.get_or_init(start).await
}

fn manifest(name: &str) -> PathBuf {
    project(&format!("deploy/{name}")).into()
}

fn write(lab: &Lab, name: &str, object: &Value) {
    let path = lab.directory().join(format!("{name}.json"));
    std::fs::write(path, object.to_string()).expect("a file can be written");
}

fn definition(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        // The label says which contract the version keeps.
        "metadata": {"name": format!("{plural}.{INFRASTRUCTURE}"), "labels": {"cluster.x-k8s.io/v1beta2": "v1beta2"}},
        "spec": {
            "group": INFRASTRUCTURE, "scope": "Namespaced",
            "names": {"kind": kind, "listKind": format!("{kind}List"), "singular": kind.to_lowercase(), "plural": plural},
            "versions": [{"name": "v1beta2", "served": true, "storage": true, "schema": schema}],
        },
    })
}

fn api(client: &Client, group: &str, kind: &str, namespace: &str) -> Api<DynamicObject> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1beta2", kind));
    Api::namespaced_with(client.clone(), namespace, &kind)
}

impl Cluster {
    pub(super) async fn new(namespace: &'static str) -> Self {
        let Shared { lab, controller } = shared().await;
        let run = |arguments: &[&str]| {
            let done = lab.kubectl(arguments);
            assert!(done.status.success(), "{arguments:?}: {done:?}");
        };
        run(&["create", "namespace", namespace]);
        run(&["create", "-n", namespace, "-f", &manifest("cluster-api.yaml").display().to_string()]);
        let (account, admin) = (lab.kubeconfig_of(namespace, "ostler").await, lab.client().await);
        let kubelets = KwokProvider::with_client(namespace, admin.clone()).expect("a good site");
        let machines = api(&admin, INFRASTRUCTURE, "LabMachine", namespace);
        let infrastructure = tokio::spawn(provide(machines, kubelets));
        let cluster = Self { lab, admin, account, namespace, infrastructure };
        wait_until("the webhooks of Cluster API", PATIENCE, async || {
            cluster
                .apply(&cluster.prod())
                .map_err(|error| format!("{error}\n{}", last_lines(controller.log().lines(), 15)))
        })
        .await;
        cluster
    }

    /// The cluster `prod`, with a control plane of one machine: without it, no other machine becomes ready.
    fn prod(&self) -> Value {
        let kubeconfig = std::fs::read_to_string(self.lab.kubeconfig()).expect("a kubeconfig");
        let (core, group) = ("cluster.x-k8s.io/v1beta2", format!("{INFRASTRUCTURE}/v1beta2"));
        let of_prod = json!({"cluster.x-k8s.io/cluster-name": "prod"});
        let control = format!("{}-control", self.namespace);
        let reference = json!({"apiGroup": INFRASTRUCTURE, "kind": "LabMachine", "name": control});
        let machine = json!({"clusterName": "prod", "bootstrap": {"dataSecretName": "none"}, "infrastructureRef": reference});
        let labels = json!({"cluster.x-k8s.io/cluster-name": "prod", "cluster.x-k8s.io/control-plane": ""});
        let infrastructure = json!({"apiGroup": INFRASTRUCTURE, "kind": "LabCluster", "name": "prod"});
        let provisioned = json!({"initialization": {"provisioned": true}});
        json!({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": group, "kind": "LabCluster", "metadata": {"name": "prod"}, "spec": {}, "status": provisioned},
            {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "prod-kubeconfig", "labels": of_prod},
             "type": "cluster.x-k8s.io/secret", "stringData": {"value": kubeconfig}},
            {"apiVersion": core, "kind": "Cluster", "metadata": {"name": "prod"},
             "spec": {"controlPlaneEndpoint": {"host": "127.0.0.1", "port": 6443}, "infrastructureRef": infrastructure}},
            {"apiVersion": group, "kind": "LabMachineTemplate", "metadata": {"name": "small"}, "spec": {"template": {"spec": {}}}},
            {"apiVersion": group, "kind": "LabMachine", "metadata": {"name": control, "labels": of_prod}, "spec": {}},
            {"apiVersion": core, "kind": "Machine", "metadata": {"name": control, "labels": labels}, "spec": machine},
        ]})
    }

    pub(super) fn apply(&self, object: &Value) -> Result<(), String> {
        write(self.lab, self.namespace, object);
        let path = self.lab.directory().join(format!("{}.json", self.namespace)).display().to_string();
        let applied = self.lab.kubectl(&["apply", "-n", self.namespace, "-f", &path]);
        let error = String::from_utf8_lossy(&applied.stderr).into_owned();
        if applied.status.success() { Ok(()) } else { Err(error) }
    }

    /// A MachineDeployment or MachineSet.
    pub(super) fn create(&self, kind: &str, name: &str, replicas: u64, annotations: &Value) {
        self.apply(&self.group(kind, name, replicas, annotations)).expect("it is accepted");
    }

    pub(super) fn group(&self, kind: &str, name: &str, replicas: u64, annotations: &Value) -> Value {
        let reference = json!({"apiGroup": INFRASTRUCTURE, "kind": "LabMachineTemplate", "name": "small"});
        let machine = json!({"clusterName": "prod", "bootstrap": {"dataSecretName": "none"}, "infrastructureRef": reference});
        json!({
            "apiVersion": "cluster.x-k8s.io/v1beta2", "kind": kind, "metadata": {"name": name, "annotations": annotations},
            "spec": {
                "clusterName": "prod", "replicas": replicas, "selector": {"matchLabels": {"group": name}},
                "template": {"metadata": {"labels": {"group": name, (OF): self.namespace}}, "spec": machine},
            },
        })
    }

    pub(super) fn provider(&self, pools: &[&str]) -> ClusterApiProvider {
        let config = provider_for_test(json!({
            "type": "cluster-api", "site": "ours", "kubeconfig": self.account, "namespace": self.namespace, "cluster": "prod",
        }));
        let provider = ClusterApiProvider::open(config, Access::ReadWrite).expect("a good configuration");
        ostler_provider::Provider::configure(
            &provider,
            &pools.iter().map(|name| pool(name)).collect::<Vec<_>>(),
        )
        .expect("good pools");
        provider
    }

    /// The machines of a MachineDeployment or MachineSet. Their nodes have the same names.
    pub(super) async fn names(&self, group: &str) -> BTreeSet<String> {
        let machines = api(&self.admin, "cluster.x-k8s.io", "Machine", self.namespace);
        let machines = machines.list(&ListParams::default().labels(&format!("group={group}"))).await;
        machines.expect("a listing").iter().map(ResourceExt::name_any).collect()
    }
}

pub(super) fn pool(name: &str) -> ServedPool {
    ServedPool { workload: "prod".into(), offering: name.into(), template: Value::Null }
}

/// The infrastructure: each LabMachine becomes a node after a second, and its id is known only then.
async fn provide(machines: Api<DynamicObject>, kubelets: KwokProvider) {
    const BOOT: u64 = 1000;
    let merge = async |name: &str, change: Value| {
        let (as_usual, change) = (PatchParams::default(), Patch::Merge(change));
        machines.patch(name, &as_usual, &change).await.is_ok()
    };
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        for machine in machines.list(&ListParams::default()).await.map(|all| all.items).unwrap_or_default() {
            let name = machine.name_any();
            if machine.metadata.deletion_timestamp.is_some() {
                // Cluster API removes the node.
                merge(&name, json!({"metadata": {"finalizers": null}})).await;
            } else if machine.data["spec"]["providerID"].is_null() && age(&machine).0 >= BOOT {
                let id = format!("lab:///{name}");
                let node = NodeSpec {
                    name: name.clone(),
                    provider_id: Some(id.clone()),
                    capacity: [("cpu", "3"), ("memory", "4Gi"), ("pods", "110")]
                        .map(|(name, amount)| (name.to_owned(), amount.to_owned()))
                        .into(),
                    behaviour: Behaviour { boot: ostler_model::Millis(100), ..Behaviour::default() },
                    labels: BTreeMap::new(),
                    ..NodeSpec::default()
                };
                let _ = kubelets.add_node(node).await; // it may be there already
                let up = json!({
                    "metadata": {"finalizers": ["lab.ostler.dev/node"]}, "spec": {"providerID": id},
                    "status": {"initialization": {"provisioned": true}},
                });
                merge(&name, up).await;
            }
        }
    }
}
