//! An admission policy that is newer than the pods, and changes their image with any write.

use super::fixture::{PATIENCE, World};
use super::invariant_checker::Seen;
use super::objects::{Deployment, Pool};
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};

const MIRROR: &str = "mirror.example/none";

/// Applies a `Mutating` or `Validating` policy to the updates of a resource in the scenario's namespace.
pub(super) async fn apply_policy(world: &mut World, kind: &str, resource: &str, mut policy: Value) {
    let name = world.namespace.clone();
    policy["matchConstraints"] = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
        "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": [resource]}],
    });
    let mut binding = json!({"policyName": name});
    if kind == "Validating" {
        binding["validationActions"] = json!(["Deny"]);
    }

    for (part, spec) in [("AdmissionPolicy", policy), ("AdmissionPolicyBinding", binding)] {
        let object = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": format!("{kind}{part}"),
            "metadata": {"name": name}, "spec": spec,
        });
        world.apply(object).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_cost_never_changes_an_image() {
    let pools = [Pool::of("general", 3)];
    let mut world = World::with(&pools, json!({"scale_down": {"deletion_costs": false}})).await;
    world.deploy(Deployment::of("web", 7, "1200m")).await;
    world.until("the pods run", |seen| seen.running("web") == 7).await;
    world.kill();

    let patch = format!("[JSONPatch{{op: 'replace', path: '/spec/containers/0/image', value: '{MIRROR}'}}]");
    let policy = json!({
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    });
    apply_policy(&mut world, "Mutating", "pods", policy).await;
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
    world.until_ostler_says("status -v", "admission").await;
    assert!(!world.see(|seen: &Seen| json!(seen.app("web")).to_string().contains(MIRROR)));
    world.finish(&[]).await;
}
