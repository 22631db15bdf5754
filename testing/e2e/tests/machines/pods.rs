//! Workers that are pods, with no more permissions than `deploy/polars.yaml` grants.

use super::revoked_permission::Rule;
use crate::kubernetes::ostler::Ostler;
use async_trait::async_trait;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, ServiceAccount};
use kube::api::{Api, DynamicObject, ListParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt};
use ostler_config::{PodsConfig, provider_for_test};
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis};
use ostler_polars_scheduler::{Call, Response};
use ostler_provider::{LaunchSpec, Provider, ProviderError, ServedPool, conformance};
use ostler_provider_kwok::{KwokProvider, NodeSpec};
use ostler_provider_pods::PodsProvider;
use ostler_testkit::kube::{Lab, wait_until};
use ostler_testkit::polars::Client as Scheduler;
use ostler_testkit::ports::free_address;
use ostler_testkit::project;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// A namespace with a worker Deployment as Polars' chart creates it, and a node for its pods.
struct Cluster {
    lab: &'static Lab,
    namespace: &'static str,
    admin: Client,
    account: PathBuf,
    _node: KwokProvider,
}

impl Cluster {
    async fn new(namespace: &'static str) -> Self {
        let lab = Lab::shared().await;
        let admin = lab.client().await;
        assert!(lab.kubectl(&["create", "namespace", namespace]).status.success());
        let manifest = project("deploy/polars.yaml");
        let applied = lab.kubectl(&["apply", "--namespace", namespace, "-f", &manifest]);
        assert!(applied.status.success(), "{applied:?}");
        let accounts: Api<ServiceAccount> = Api::namespaced(admin.clone(), namespace);
        wait_until("the account of pods", PATIENCE, async || {
            accounts.get("default").await.map(drop).map_err(|error| error.to_string())
        })
        .await;
        let node = KwokProvider::with_client(namespace, admin.clone()).expect("a good site");
        let amounts = [("cpu", "64"), ("memory", "256Gi"), ("pods", "110")];
        let spec = NodeSpec {
            name: format!("{namespace}-node"),
            labels: BTreeMap::from([("place".into(), namespace.into())]),
            capacity: amounts.map(|(name, amount)| (name.to_owned(), amount.to_owned())).into(),
            ..NodeSpec::default()
        };
        node.add_node(spec).await.expect("a node");
        let account = lab.kubeconfig_of(namespace, "ostler").await;
        let cluster = Self { lab, namespace, admin, account, _node: node };
        cluster.create("apps/v1", "Deployment", cluster.worker("polars-worker", 0)).await;
        cluster
    }

    fn worker(&self, name: &str, replicas: u32) -> Value {
        let uid = json!({"fieldRef": {"fieldPath": "metadata.uid"}});
        json!({
            "metadata": {"name": name},
            "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {
                    "nodeSelector": {"place": self.namespace},
                    "containers": [{
                        "name": "worker", "image": "polars",
                        "env": [{"name": "PC_CUBLET__instance_id", "valueFrom": uid}],
                        "resources": {"requests": {"cpu": "1"}},
                    }],
                },
            }},
        })
    }

    async fn create(&self, version: &str, kind: &str, mut object: Value) {
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        object["apiVersion"] = kind.api_version.clone().into();
        object["kind"] = kind.kind.clone().into();
        let object: DynamicObject = serde_json::from_value(object).expect("an object");
        let api: Api<DynamicObject> = Api::namespaced_with(self.admin.clone(), self.namespace, &kind);
        api.create(&PostParams::default(), &object).await.expect("it is created");
    }

    /// All pods but that of the manifest's own Ostler.
    async fn pods(&self) -> Vec<Pod> {
        let pods: Api<Pod> = Api::namespaced(self.admin.clone(), self.namespace);
        pods.list(&ListParams::default().labels("app.kubernetes.io/name!=ostler"))
            .await
            .expect("a listing")
            .items
    }

    fn provider(&self, site: &str, start_timeout: Millis) -> PodsProvider {
        let config = provider_for_test(json!({
            "type": "pods", "site": site, "kubeconfig": self.account, "namespace": self.namespace,
        }));
        PodsProvider::open(PodsConfig { start_timeout, ..config }, Access::ReadWrite)
            .expect("a good configuration")
    }
}

fn spec(instance: &str, template: Value) -> LaunchSpec {
    LaunchSpec {
        workload: "analytics".into(),
        offering: "worker".into(),
        instance: instance.into(),
        attempt: 1,
        kind: Default::default(),
        instance_type: String::new(),
        resources: Default::default(),
        labels: Default::default(),
        taints: Default::default(),
        tags: BTreeMap::from([("team".into(), "blue".into())]),
        template,
        environment: BTreeMap::new(),
    }
}

async fn launch(provider: &PodsProvider, instance: &str, template: Value) -> Result<CloudId, ProviderError> {
    let spec = spec(instance, template);
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).await
}

#[async_trait]
impl conformance::ProviderFixture for Cluster {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.provider("ours", Millis::secs(60)))
    }
    fn spec(&self) -> LaunchSpec {
        spec("i", json!({"deployment": "polars-worker"}))
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("i", json!({"deployment": "missing"})))
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        let theirs = self.provider("theirs", Millis::secs(60));
        let pod = json!({"metadata": {"name": "by-hand"}, "spec": {"containers": [{"name": "c", "image": "none"}]}});
        self.create("v1", "Pod", pod).await;
        let launched = launch(&theirs, "theirs", json!({"deployment": "polars-worker"})).await;
        vec![launched.expect("a good launch"), "by-hand".into()]
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.provider("second", Millis::secs(60))))
    }
    async fn disturb(&self, disturbance: Option<conformance::Disturbance>) -> bool {
        let rule = Rule {
            namespace: self.namespace,
            role: "role/ostler",
            index: 0,
            verb: "delete",
            resource: "pods",
        };
        rule.disturb(self.lab, &["get", "list", "create"], disturbance).await
    }
    async fn foreign_machines_exist(&self) -> bool {
        let names: BTreeSet<_> = self.pods().await.iter().map(ResourceExt::name_any).collect();
        names == BTreeSet::from(["by-hand".to_owned(), "theirs-1".to_owned()])
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_keep_the_contract() {
    let cluster = Cluster::new("pods-contract").await;
    conformance::suite(&cluster).await;
    let provider = conformance::ProviderFixture::connect(&cluster).await;
    conformance::assert_documented("pods", &provider.capabilities());
}

#[tokio::test(flavor = "multi_thread")]
async fn what_keeps_pods_from_starting_is_said() {
    let cluster = Cluster::new("pods-trouble").await;
    let provider = cluster.provider("ours", Millis::secs(1));
    let mut huge = cluster.worker("huge", 0);
    huge["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "1000".into();
    cluster.create("apps/v1", "Deployment", huge).await;
    let stuck =
        launch(&provider, "stuck", json!({"deployment": "huge"})).await.expect("it is accepted at first");
    wait_until("a notice on the pod", PATIENCE, async || {
        let machines = provider.list().await.expect("a listing").instances;
        let notice = machines[0].notice.as_ref().map(|notice| notice.reason.clone()).unwrap_or_default();
        if notice.contains("Insufficient cpu") { Ok(()) } else { Err(format!("{machines:?}")) }
    })
    .await;
    let again = launch(&provider, "stuck", json!({"deployment": "huge"})).await;
    assert_eq!(again.as_ref(), Ok(&stuck), "its own launch is no other one");
    let error = launch(&provider, "next", json!({"deployment": "huge"}))
        .await
        .expect_err("it would not start either");
    assert_eq!((error.class, error.code), (FailureClass::OutOfCapacity, "OSTLER-P606"), "{error}");
    provider.terminate(&stuck).await.expect("it ends");
    wait_until("the pool to be used again", PATIENCE, async || {
        provider.list().await.expect("a listing");
        launch(&provider, "next", json!({"deployment": "polars-worker"}))
            .await
            .map(drop)
            .map_err(|e| e.to_string())
    })
    .await;

    let quota = json!({"metadata": {"name": "small"}, "spec": {"hard": {"pods": "1"}}});
    cluster.create("v1", "ResourceQuota", quota).await;
    wait_until("the quota to be counted", PATIENCE, async || {
        match launch(&provider, "more", json!({"deployment": "polars-worker"})).await {
            Err(error) if error.class == FailureClass::Quota => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_finds_mistakes_before_the_first_launch() {
    let cluster = Cluster::new("pods-check").await;
    let provider = cluster.provider("ours", Millis::secs(60));
    cluster.create("apps/v1", "Deployment", cluster.worker("busy", 2)).await;
    let pool = |name: &str, template| ServedPool { workload: "w".into(), offering: name.into(), template };
    let no_image = json!({"spec": {"containers": [{"name": "c"}]}});
    let pools = [
        pool("good", json!({"deployment": "polars-worker"})),
        pool("gone", json!({"deployment": "missing"})),
        pool("busy", json!({"deployment": "busy"})),
        pool("invalid", json!({"pod": no_image})),
    ];
    let found = provider.check(&pools).await;
    let found: Vec<_> = found
        .iter()
        .map(|one| (one.offering.as_ref().map_or("", |pool| pool.as_str()), one.error.code))
        .collect();
    assert_eq!(found, [("gone", "OSTLER-P603"), ("busy", "OSTLER-P608"), ("invalid", "OSTLER-P605")]);
    assert_eq!(provider.list().await.expect("a listing").instances, [], "a check launches nothing");

    let account = Lab::shared().await.kubeconfig_of(cluster.namespace, "default").await;
    let poor = Cluster { account, ..cluster };
    let found = poor.provider("ours", Millis::secs(60)).check(&pools[..1]).await;
    assert_eq!(found.len(), 1);
    let error = &found[0].error;
    assert!(error.class == FailureClass::Denied && error.message.contains("create pods"), "{error}");
}

/// The configuration of `deploy/polars.yaml`, for an Ostler on this host.
async fn configuration(cluster: &Cluster, rest: SocketAddr) -> Value {
    let maps: Api<ConfigMap> = Api::namespaced(cluster.admin.clone(), cluster.namespace);
    let data = maps.get("ostler").await.expect("the ConfigMap").data.expect("data");
    let mut all: Value = serde_saphyr::from_str(&data["ostler.yaml"]).expect("YAML");
    let workload = &mut all["workloads"]["analytics"];
    workload["rest"]["listen"] = rest.to_string().into();
    workload["access"] = json!({});
    all["providers"]["pods"]["kubeconfig"] = cluster.account.display().to_string().into();
    all["providers"]["pods"]["namespace"] = cluster.namespace.into();
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn polars_workers_come_and_go_as_pods() {
    let cluster = Cluster::new("pods-polars").await;
    let rest = free_address();
    let scheduler = Scheduler::Rest(rest);
    let mut ostler = Ostler::new();
    ostler.configure(configuration(&cluster, rest).await);
    ostler.start(&[]);
    let ask = async |amount: u32, keep: &BTreeSet<String>| {
        let call = Call::ScaleTo { amount, keep: keep.clone(), delete: BTreeSet::new() };
        wait_until("an answer", PATIENCE, async || match scheduler.call(&call).await {
            Response::Accepted => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await;
    };
    let until = async |wanted: u32| {
        wait_until(&format!("{wanted} workers"), PATIENCE, async || {
            let (answer, pods) = (scheduler.call(&Call::Config).await, workers(&cluster).await.len());
            let is_there = answer == Response::Config(wanted, wanted, 0, 20) && pods == wanted as usize;
            if is_there { Ok(()) } else { Err(format!("{answer:?}, {pods} pods")) }
        })
        .await;
    };

    ask(8, &BTreeSet::new()).await;
    until_some(&cluster).await;
    super::crash(&mut ostler).await;
    until(8).await;
    let all = workers(&cluster).await;
    assert!(all.iter().all(|name| name.starts_with("i-")), "the chart's own name is replaced: {all:?}");

    let busy: BTreeSet<_> = all.iter().rev().step_by(3).cloned().collect();
    assert_eq!(busy.len(), 3);
    ask(3, &busy).await;
    super::crash(&mut ostler).await;
    until(3).await;
    assert_eq!(workers(&cluster).await, busy, "exactly those that the scheduler keeps");

    ask(0, &BTreeSet::new()).await;
    until(0).await;
    let launched =
        Ostler::journal(&ostler.store()).iter().filter(|entry| entry["code"] == "launch_target").count();
    assert!(launched <= 8, "{launched} launches for 8 workers\n{}", ostler.decisions());
}

async fn until_some(cluster: &Cluster) {
    wait_until("the first pods", PATIENCE, async || {
        if workers(cluster).await.is_empty() { Err("none".to_owned()) } else { Ok(()) }
    })
    .await;
}

/// The names that the workers register with.
async fn workers(cluster: &Cluster) -> BTreeSet<String> {
    let name = |pod: &Pod| {
        let env = pod.spec.as_ref()?.containers[0].env.as_ref()?;
        env.iter().find(|variable| variable.name == "PC_CUBLET__instance_id")?.value.clone()
    };
    let pods = cluster.pods().await;
    let names: BTreeSet<_> = pods.iter().filter_map(name).collect();
    assert_eq!(names.len(), pods.len(), "each pod has a name of its own");
    names
}
