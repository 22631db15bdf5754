//! An admission policy that is newer than the pods, and changes their image with any write.

use super::make::{Deployment, Pool};
use super::watch::Seen;
use super::world::{PATIENCE, World};
use ostler_testkit::kube::wait_until;
use serde_json::json;

const MIRROR: &str = "mirror.example/none";

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_cost_never_changes_an_image() {
    let pools = [Pool::of("general", 3)];
    let mut world = World::with(&pools, json!({"scale_down": {"deletion_costs": false}})).await;
    world.deploy(Deployment::of("web", 7, "1200m")).await;
    world.until("the pods run", |seen| seen.running("web") == 7).await;
    world.kill();

    let patch = format!("[JSONPatch{{op: 'replace', path: '/spec/containers/0/image', value: '{MIRROR}'}}]");
    let policy = json!({
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": world.namespace}},
            "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"]}],
        },
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    });
    for (kind, spec) in [
        ("MutatingAdmissionPolicy", policy),
        ("MutatingAdmissionPolicyBinding", json!({"policyName": "mirror"})),
    ] {
        let version = "admissionregistration.k8s.io/v1";
        world
            .apply(json!({"apiVersion": version, "kind": kind, "metadata": {"name": "mirror"}, "spec": spec}))
            .await;
    }
    let is_in_force = async || {
        let write =
            ["annotate", "pods", "--all", "a=b", "--dry-run=server", "--output=json", "-n", &world.namespace];
        let output = world.lab.kubectl(&write);
        if String::from_utf8_lossy(&output.stdout).contains(MIRROR) {
            Ok(())
        } else {
            Err(format!("{output:?}"))
        }
    };
    wait_until("the policy is in force", PATIENCE, is_in_force).await;

    world.ostler.configure(world.config(&pools, json!({})));
    world.start();
    world.until_ostler_says("status", "admission").await;
    assert!(!world.see(|seen: &Seen| json!(seen.app("web")).to_string().contains(MIRROR)));
    world.finish(&[]).await;
}
