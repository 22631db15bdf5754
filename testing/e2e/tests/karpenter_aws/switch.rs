//! The way of `docs/providers/karpenter.md`: convert, switch, grow, be refused, shrink, and go back.

use super::account::{Account, JOINING, PATIENCE};
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_model::kube::{CAPACITY_TYPE, EFA, INSTANCE_TYPE, OSTLER_POOL_LABEL};
use ostler_testkit::kube::wait_until;
use ostler_testkit::project;
use serde_json::{Value, json};

const FAMILY: &str = "karpenter.k8s.aws/instance-family";

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_leads_there_and_back() {
    let account = Account::new().await;
    for manifest in ["rbac.yaml", "karpenter.yaml"] {
        account.lab.create(project(&format!("deploy/{manifest}")).as_ref());
    }
    // The NodePool allows Arm, which is cheaper, but its node class has no image for that.
    let class = account.node_class(JOINING, &["x86_64"]);
    account.create(&json!({
        "apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "general"},
        "spec": {
            "disruption": {"consolidationPolicy": "WhenEmpty", "consolidateAfter": "10s", "budgets": [{"nodes": "100%"}]},
            "template": {"spec": {"nodeClassRef": class, "requirements": [
                {"key": "karpenter.k8s.aws/instance-category", "operator": "In", "values": ["c", "m", "r"]},
                {"key": "karpenter.k8s.aws/instance-generation", "operator": "Gt", "values": ["4"]},
            ]}},
        },
    }));
    deploy(&account, "web", json!({"cpu": "1500m"}), json!({FAMILY: "r6a"})).await;
    convert(&account).await;

    let mut run = account.command("ostler run -f ostler.yaml 2> ostler.log");
    run.env("KUBECONFIG", account.lab.kubeconfig_of("ostler", "ostler").await);
    let mut ostler = run.spawn().expect("a shell");
    let running = account.kubectl("get pods,nodes -o name");
    account.run("ostler handover --from-karpenter --in-place").await;
    assert_eq!(account.kubectl("get pods,nodes -o name"), running);
    let claim = claim_under(&account, "web").await;
    assert!(
        claim.labels().contains_key(OSTLER_POOL_LABEL) && claim.labels()[INSTANCE_TYPE] == "r6a.large",
        "{claim:?}"
    );

    ec2_may_choose_a_spot_type(&account).await;
    deploy(&account, "mpi", json!({EFA: "1"}), json!({"topology.k8s.aws/zone-id": "use1-az6"})).await;
    on_demand_follows_the_spot_quota(&account).await;

    account.kubectl("delete deployment api mpi batch");
    wait_until("the empty nodes are gone", PATIENCE, async || match account.claims().await.len() {
        1 => Ok(()),
        _ => Err(account.run("ostler status").await),
    })
    .await;

    a_new_node_class_renews_the_node(&account, &claim).await;

    ostler.kill().await.expect("it ends");
    let said = account.run("ostler handover --to-karpenter --in-place").await;
    assert!(said.contains("Handed 1 node over") && !said.contains("drifted"), "{said}");
    assert_eq!(claim_under(&account, "web").await.owner_references()[0].name, "general");
}

async fn convert(account: &Account) {
    deploy(account, "tied", json!({}), json!({"karpenter.sh/nodepool": "general"})).await;
    let init = format!("ostler init --from-karpenter --instance-types {} > ostler.yaml", account.prices_url);
    wait_until("Karpenter exports its prices", PATIENCE, async || {
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        account.try_run(&init).await.map(drop)
    })
    .await;

    for line in [&init, "ostler check --live ostler.yaml"] {
        let said = account.run(line).await;
        assert!(!said.contains("default/tied"), "{line}: {said}");
    }

    let converted = std::fs::read_to_string(account.path("ostler.yaml")).expect("a configuration");
    std::fs::write(account.path("old.yaml"), converted.replace("karpenter.sh/nodepool: general, ", ""))
        .expect("a file");
    assert!(account.run("ostler check --live old.yaml").await.contains("default/tied"));
    account.kubectl("delete deployment tied --cascade=foreground");

    let savings = account.run("ostler savings -f ostler.yaml").await;
    assert!(savings.contains("general"), "{savings}");
}

/// The stand-in never takes the cheapest of several.
async fn ec2_may_choose_a_spot_type(account: &Account) {
    let claim = deploy(account, "api", json!({"cpu": "3"}), json!({})).await;
    let launched = &claim.labels()[INSTANCE_TYPE];
    assert_ne!(&claim.annotations()["ostler.dev/asked-for"], launched);
    let offered = std::fs::read_to_string(account.path("offered-types")).expect("a fleet was requested");
    assert!(offered.lines().count() >= 10, "{offered}");

    let has_type = |line: &str| line.contains(&format!(" {launched} ")) && line.contains(" spot ");
    wait_until("a short status shows the type that came", PATIENCE, async || {
        let status = account.run("ostler status").await;
        let is_shown = status.lines().any(has_type) && status.lines().count() < 30;
        is_shown.then_some(()).ok_or(status)
    })
    .await;
    let journal = account.run("ostler journal --subject pool:general").await;
    let is_adopted = journal.contains(&format!("machine_adopted  general/{launched}-"));
    assert!(journal.contains("machine_appeared") && !is_adopted, "{journal}");
}

async fn on_demand_follows_the_spot_quota(account: &Account) {
    std::fs::write(account.path("no-spot-quota"), "").expect("a file");
    let claim = deploy(account, "batch", json!({"cpu": "7"}), json!({FAMILY: "m7i"})).await;
    assert_eq!([CAPACITY_TYPE, INSTANCE_TYPE].map(|key| &claim.labels()[key]), ["on-demand", "m7i.2xlarge"]);

    let journal = account.run("ostler journal --subject pool:general").await;
    assert_eq!(journal.matches("launch_refused").count(), 1, "{journal}");
    std::fs::remove_file(account.path("no-spot-quota")).expect("the file");
}

/// Returns the claim of the node on which its one pod runs.
pub(crate) async fn deploy(account: &Account, app: &str, limits: Value, selector: Value) -> DynamicObject {
    let labels = json!({"app": app});
    account.create(&json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": app, "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels},
            "spec": {"nodeSelector": selector, "containers": [{"name": "c", "image": "none", "resources": {"limits": limits}}]},
        }},
    }));
    claim_under(account, app).await
}

async fn claim_under(account: &Account, app: &str) -> DynamicObject {
    let find = async || {
        let available =
            account.kubectl(&format!("get deployment {app} -o jsonpath={{.status.availableReplicas}}"));
        if available != "1" {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            return Err(account.logs());
        }

        let node = account.kubectl(&format!("get pods -l app={app} -o jsonpath={{.items[*].spec.nodeName}}"));
        account.claims().await.into_iter().find(|claim| claim.data["status"]["nodeName"] == node).ok_or(node)
    };
    wait_until("the pod runs, and a claim names its node", PATIENCE, async || find().await.map(drop)).await;
    find().await.expect("the claim")
}

async fn a_new_node_class_renews_the_node(account: &Account, old: &DynamicObject) {
    assert_eq!(claim_under(account, "web").await.name_any(), old.name_any());
    account
        .kubectl(&format!(r#"patch ec2nodeclass {JOINING} --type=merge -p {{"spec":{{"userData":"new"}}}}"#));

    wait_until("the node is renewed", PATIENCE, async || match &account.claims().await[..] {
        [only] if only.name_any() != old.name_any() => Ok(()),
        _ => Err(account.logs()),
    })
    .await;
    assert!(account.run("ostler journal").await.contains("NodeClassDrift"));
}
