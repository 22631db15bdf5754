//! Tests for the `apply` event, which adds Kubernetes manifests to a scenario.

use ostler_sim::{Score, Simulation, load_scenario};
use std::path::Path;

const WORLD: &str = "
end: 20min
speed: {poll: 10s}
providers: {cloud: {}}
workloads: {prod: {kind: kubernetes, pools: {small: {provider: cloud, max: 9, resources: {cpu: 2, memory: 8Gi}}}}}
timeline:
";

/// As `helm template` writes it.
const CHART: &str = "
---
# Source: db/templates/empty.yaml
---
apiVersion: v1
kind: Service
metadata: {name: db}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disks, annotations: {storageclass.kubernetes.io/is-default-class: 'true'}}
provisioner: disk.example.com
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db, namespace: shop}
spec: {maxUnavailable: 25%, selector: {matchLabels: {role: db}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  replicas: 3
  template:
    metadata: {labels: {role: db}}
    spec: {containers: [{name: db, resources: {limits: {cpu: 2}}}]}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOncePod]}}]
";

fn apply(at: &str, manifests: &str) -> String {
    format!("  - {{at: {at}, event: apply, manifests: {manifests:?}}}\n")
}

fn play(timeline: &str) -> Simulation {
    let scenario = load_scenario(&format!("{WORLD}{timeline}"), Path::new("s.yaml"));
    let mut simulation = Simulation::new(scenario.unwrap_or_else(|problems| panic!("{problems}")));
    simulation.run().expect("no promise is broken");
    assert_eq!(simulation.unmet_expectations(), [""; 0]);
    simulation
}

#[test]
fn a_chart_gets_its_requests_claims_and_budget() {
    let played = play(&(apply("0s", CHART) + "expect: {machines: {small: 3}, available: {shop/db: 3}}"));
    let cluster = played.env.workloads.values().find_map(|site| site.cluster.kube()).expect("a cluster");
    assert_eq!(cluster.apps["shop/db"].min_available, Some(2));
}

#[test]
fn applying_it_again_changes_only_what_differs() {
    let fewer = CHART.replace("replicas: 3", "replicas: 1");
    let played = play(&(apply("0s", CHART) + &apply("5min", &fewer) + "expect: {machines: {small: 1}}"));
    assert_eq!(Score::from_environment(&played.env).served, 3);
}

#[test]
fn mistakes_name_their_object() {
    for (wrong, error) in [
        (CHART.replace("cpu: 2", "cpu: lots"), "StatefulSet db: "),
        (CHART.replace("replicas: 3", "replicas: 1000000"), "`replicas` must be a number from 0 to 1000"),
        (CHART.replace("kind: Service", "kind: CronJob"), "CronJob db: it cannot be simulated"),
        (CHART.replace("{name: db}", "{}"), "a Service has no `metadata.name`"),
        (CHART.replace("{name: db}", "{name: db"), "document 1 is not valid YAML"),
        ("just words".to_owned(), "an object has no `kind`"),
    ] {
        let said = load_scenario(&format!("{WORLD}{}", apply("0s", &wrong)), Path::new("s.yaml"))
            .unwrap_err()
            .to_string();
        assert!(said.contains(error), "{said}");
    }
}
