//! Nodes from a real Karpenter with its simulated cloud, with no more permissions than `deploy` grants.

use super::prices::{self, Metrics};
use super::revoked_permission::Rule;
use crate::kubernetes::ostler::Ostler;
use async_trait::async_trait;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, DynamicObject, ListParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt};
use ostler_config::provider_for_test;
use ostler_model::{Access, CloudId, FailureClass, Labels, LaunchToken, Millis, Quantity};
use ostler_provider::{LaunchSpec, Provider, ServedPool, conformance};
use ostler_provider_kwok::{KwokProvider, SITE_LABEL};
use ostler_provider_nodeclaims::{KarpenterCaches, NodeClaimsProvider};
use ostler_testkit::kube::{Controller, Lab, wait_until};
use ostler_testkit::last_lines;
use ostler_testkit::project;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};

const PATIENCE: Duration = Duration::from_secs(120);
/// The kubelets of these nodes are simulated.
pub(crate) const KUBELETS: &str = "karpenter";

/// One test at a time: each expects a cluster without nodes.
static TURN: Mutex<()> = Mutex::const_new(());

/// A control plane with Karpenter. It has no other nodes, because Karpenter would take simulated ones for its own.
pub(crate) struct Cluster {
    pub(crate) lab: Lab,
    pub(crate) admin: Client,
    account: PathBuf,
    _kubelets: KwokProvider,
    karpenter: std::sync::Mutex<Controller>,
    _turn: MutexGuard<'static, ()>,
}

impl Cluster {
    pub(crate) async fn new() -> Self {
        Self::with(Controller::karpenter).await
    }

    pub(crate) async fn with(start_karpenter: impl AsyncFnOnce(&Lab) -> Controller) -> Self {
        let turn = TURN.lock().await;
        let lab = Lab::start().await;
        let karpenter = start_karpenter(&lab).await.into();
        for manifest in ["rbac.yaml", "karpenter.yaml"] {
            let text = std::fs::read_to_string(project(&format!("deploy/{manifest}")));
            let text = text.expect("a manifest").replace("karpenter.k8s.aws", "karpenter.kwok.sh");
            let file = lab.directory().join(manifest);
            std::fs::write(&file, text.replace("ec2nodeclasses", "kwoknodeclasses")).expect("a file");
            lab.create(&file);
        }
        let admin = lab.client().await;
        let kubelets = KwokProvider::with_client(KUBELETS, admin.clone()).expect("a good site");
        let account = lab.kubeconfig_of("ostler", "ostler").await;
        let cluster = Self { lab, admin, account, _kubelets: kubelets, karpenter, _turn: turn };
        let class = json!({"apiVersion": "karpenter.kwok.sh/v1alpha1", "kind": "KWOKNodeClass", "metadata": {"name": "default"}});
        cluster.apply(&class);
        cluster
    }

    pub(crate) fn apply(&self, object: &Value) {
        let file = self.lab.directory().join("object.json");
        std::fs::write(&file, object.to_string()).expect("a file");
        let applied = self.lab.kubectl(&["apply", "-f", &file.display().to_string()]);
        assert!(applied.status.success(), "{applied:?}");
    }

    fn provider(&self, site: &str) -> NodeClaimsProvider {
        let config =
            provider_for_test(json!({"type": "nodeclaims", "site": site, "kubeconfig": self.account}));
        NodeClaimsProvider::open(config, Access::ReadWrite, &KarpenterCaches::default())
            .expect("a good configuration")
    }

    async fn claims(&self) -> BTreeSet<String> {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodeClaim"));
        let claims: Api<DynamicObject> = Api::all_with(self.admin.clone(), &kind);
        let claims = claims.list(&ListParams::default()).await.expect("a listing");
        claims.iter().map(ResourceExt::name_any).collect()
    }

    pub(crate) fn karpenter(&self) -> std::sync::MutexGuard<'_, Controller> {
        self.karpenter.lock().expect("no panic before")
    }

    pub(crate) fn karpenter_log(&self) -> String {
        last_lines(self.karpenter().log().lines(), 15)
    }
}

fn template(class: &str) -> Value {
    json!({"node_class": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": class}})
}

fn spec(instance: &str, class: &str) -> LaunchSpec {
    LaunchSpec {
        workload: "prod".into(),
        offering: "general".into(),
        instance: instance.into(),
        attempt: 1,
        kind: Default::default(),
        instance_type: "c-4x-amd64-linux".into(),
        resources: [(Arc::from("cpu"), Quantity::units(3))].into_iter().collect(),
        labels: Labels::from([
            (SITE_LABEL.into(), KUBELETS.into()),
            ("karpenter.sh/capacity-type".into(), "spot".into()),
        ]),
        taints: Default::default(),
        tags: BTreeMap::from([("team".into(), "blue".into())]),
        template: template(class),
        environment: BTreeMap::new(),
    }
}

#[async_trait]
impl conformance::ProviderFixture for Cluster {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.provider("ours"))
    }
    fn spec(&self) -> LaunchSpec {
        spec("i", "default")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("i", "missing"))
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        let spec = spec("theirs", "default");
        let launched =
            self.provider("theirs").launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1)).await;
        vec![launched.expect("a good launch")]
    }
    /// As Karpenter does after a spot interruption.
    async fn announce_termination(&self, id: &CloudId) {
        let deleted = self.lab.kubectl(&["delete", "nodeclaim", id.as_str(), "--wait=false"]);
        assert!(deleted.status.success(), "{deleted:?}");
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.provider("second")))
    }
    async fn disturb(&self, disturbance: Option<conformance::Disturbance>) -> bool {
        let (role, resource) = ("clusterrole/ostler-karpenter", "nodeclaims");
        let rule = Rule { namespace: "ostler", role, index: 0, verb: "delete", resource };
        rule.disturb(&self.lab, &["get", "list", "watch", "create"], disturbance).await
    }
    async fn stall(&self, is_stalled: bool) -> bool {
        if is_stalled {
            self.karpenter().kill();
        } else {
            self.karpenter().revive();
        }
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.claims().await == BTreeSet::from(["theirs-1".to_owned()])
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodeclaims_keep_the_contract() {
    let cluster = Cluster::new().await;
    conformance::assert_documented("nodeclaims", &cluster.provider("ours").capabilities());
    conformance::suite(&cluster).await;

    // Karpenter sends no event when it deletes a claim because of its node class.
    let unready = json!({"status": {"conditions": [{
        "type": "Ready", "status": "False", "reason": "NoSubnets", "message": "no subnet matches", "lastTransitionTime": "2020-01-01T00:00:00Z",
    }]}});
    let patch = [
        "patch",
        "kwoknodeclass",
        "default",
        "--subresource=status",
        "--type=merge",
        "-p",
        &unready.to_string(),
    ];
    assert!(cluster.lab.kubectl(&patch).status.success());
    let (provider, spec) = (cluster.provider("ours"), spec("late", "default"));
    let error = provider
        .launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1))
        .await
        .expect_err("the class is not ready");
    assert!(error.class == FailureClass::Permanent && error.message.contains("no subnet matches"), "{error}");

    claims_do_not_pile_up_while_karpenter_is_down(&cluster).await;
}

async fn claims_do_not_pile_up_while_karpenter_is_down(cluster: &Cluster) {
    cluster.karpenter().kill();
    let provider = cluster.provider("ours").with_launch_wait(Duration::ZERO);
    let launch = async |provider: &NodeClaimsProvider, attempt| {
        let spec = LaunchSpec { attempt, ..spec("waits", "default") };
        let answer = provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, attempt)).await;
        let claims = cluster.claims().await.into_iter().filter(|name| name.starts_with("waits"));
        (answer.expect_err("Karpenter is down").class, claims.collect::<Vec<_>>())
    };

    for attempt in 1..=2 {
        assert_eq!(
            launch(&provider, attempt).await,
            (FailureClass::Transient, vec![format!("waits-{attempt}")])
        );
    }
    let impatient = provider.with_give_up_after(Millis(0));
    assert_eq!(launch(&impatient, 2).await, (FailureClass::OutOfCapacity, vec![]));
}

#[tokio::test(flavor = "multi_thread")]
async fn karpenter_launches_refuses_and_takes_back_what_ostler_wants() {
    let cluster = Cluster::new().await;
    let pool = |class: &str, price: f64| {
        json!({
            "provider": "cloud", "max": 6, "price": price, "instance_type": "c-4x-amd64-linux",
            "resources": {"cpu": "3", "memory": "4Gi"}, "labels": {(SITE_LABEL): KUBELETS}, "template": template(class),
        })
    };
    let mut ostler = Ostler::new();
    ostler.configure(json!({
        "workloads": {"prod": {
            "kind": "kubernetes", "kubeconfig": cluster.account,
            "scale_down": {"unneeded": "2s", "delay_after_add": "1s", "delay_after_failure": "2s"},
            "drain": {"settle": "500ms", "timeout": "30s", "load_balancers": "0s"},
            "batch": {"idle": "200ms", "max": "2s"},
            "pools": {"scarce": pool("missing", 0.1), "general": pool("default", 0.2)},
        }},
        "providers": {"cloud": {"type": "nodeclaims", "kubeconfig": cluster.account}},
    }));
    let checked = cluster.provider("cloud");
    let pools = ["missing", "default"].map(|class| ServedPool {
        workload: "prod".into(),
        offering: class.into(),
        template: template(class),
    });
    let problems = checked.check(&pools).await;
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert_eq!((problems[0].error.class, problems[0].error.code), (FailureClass::Permanent, "OSTLER-P623"));

    ostler.start(&[]);
    let app = |replicas: u32| {
        cluster.apply(&json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app", "namespace": "default"},
            "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "app"}}, "template": {
                "metadata": {"labels": {"app": "app"}},
                "spec": {"containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": "2"}}}]},
            }},
        }));
    };
    let pods: Api<Pod> = Api::namespaced(cluster.admin.clone(), "default");
    let until = async |what: &str, running: usize, so: &dyn Fn(&BTreeSet<String>) -> bool| {
        wait_until(what, PATIENCE, async || {
            let all = pods.list(&ListParams::default()).await.map_err(|error| error.to_string())?.items;
            let runs = |pod: &&Pod| {
                pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
            };
            let (running_now, claims) = (all.iter().filter(runs).count(), cluster.claims().await);
            let is_so = (running_now, all.len()) == (running, running) && so(&claims);
            let seen = || {
                format!("{running_now} of {} pods run on {claims:?}\n{}", all.len(), cluster.karpenter_log())
            };
            if is_so { Ok(()) } else { Err(seen()) }
        })
        .await;
    };

    app(3);
    wait_until("the first claims", PATIENCE, async || {
        if cluster.claims().await.is_empty() { Err(ostler.last_words()) } else { Ok(()) }
    })
    .await;
    super::crash(&mut ostler).await;
    until("a node for each pod", 3, &|claims| claims.len() == 3).await;
    assert!(ostler.decisions().contains("scarce"), "the cheaper pool was refused:\n{}", ostler.decisions());

    let named = cluster.lab.kubectl(&["get", "nodeclaims,nodes", "-o", "name", "-l", "ostler.dev/machine"]);
    assert!(
        named.status.success() && named.stdout.is_empty(),
        "no label differs from claim to claim: {named:?}"
    );
    wait_until("every claim names its node", PATIENCE, async || {
        let machines = checked.list().await.expect("a listing").instances;
        let joined = machines.iter().filter(|machine| machine.joined_as.is_some()).count();
        if joined == 3 { Ok(()) } else { Err(format!("{machines:?}")) }
    })
    .await;

    let before = cluster.claims().await;
    let lost = before.first().expect("three").clone();
    assert!(cluster.lab.kubectl(&["delete", "nodeclaim", &lost, "--wait=false"]).status.success());
    super::crash(&mut ostler).await;
    until("a node in place of the interrupted one", 3, &|claims| {
        claims.len() == 3 && !claims.contains(&lost)
    })
    .await;

    app(0);
    super::crash(&mut ostler).await;
    until("no node", 0, &BTreeSet::is_empty).await;

    // The same cluster from zero, with a pool that names no type and no price.
    let metrics = Metrics::serve([0.1, 0.11]).await;
    ostler.configure(json!({
        "workloads": {"prod": {
            "kind": "kubernetes", "kubeconfig": cluster.account, "replace_outdated": true,
            "batch": {"idle": "200ms", "max": "2s"},
            "pools": {"general": {
                "provider": "cloud", "max": 6, "labels": {(SITE_LABEL): KUBELETS}, "template": template("default"),
                "requirements": [{"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]}],
            }},
        }},
        "providers": {"cloud": {
            "type": "nodeclaims", "kubeconfig": cluster.account, "prices_url": metrics.url, "prices_every": "1s",
        }},
    }));
    super::crash(&mut ostler).await;
    let types = || {
        let column = r"jsonpath={.items[*].metadata.labels.node\.kubernetes\.io/instance-type}";
        let listed = String::from_utf8(cluster.lab.kubectl(&["get", "nodes", "-o", column]).stdout);
        listed.expect("text").split(' ').map(str::to_owned).collect::<BTreeSet<_>>()
    };
    app(1);
    until("a node of the cheaper type", 1, &|claims| claims.len() == 1).await;
    assert_eq!(types(), [prices::TYPES[0].to_owned()].into());
    let first = cluster.claims().await;

    // Its type is no longer sold, so only the machine reminds the next Ostler of its offering.
    metrics.set(Some([0.0, 0.11]));
    super::crash(&mut ostler).await;
    app(2);
    until("a node of the other type", 2, &|claims| claims.len() == 2).await;
    assert_eq!(types(), prices::TYPES.map(str::to_owned).into());

    metrics.set(None);
    wait_until("a word about the prices", PATIENCE, async || {
        let status = ostler.says("status -v");
        if status.contains("The last good prices are") { Ok(()) } else { Err(status) }
    })
    .await;
    let (status, claims) = (ostler.says("status -v"), cluster.claims().await);
    assert!(claims.is_superset(&first) && !status.contains("no longer configured"), "{status}");
}
