//! NodePools become a configuration that Ostler accepts.

use expect_test::expect;
use ostler_provider_nodeclaims::init::{configuration, instance_types};
use serde_json::{Value, json};
use std::path::Path;

const METRICS: &str = r#"
# TYPE karpenter_cloudprovider_instance_type_cpu_cores gauge
karpenter_cloudprovider_instance_type_cpu_cores{instance_type="m7i.large"} 2
karpenter_cloudprovider_instance_type_cpu_cores{instance_type="m7a.large"} 2
karpenter_cloudprovider_instance_type_cpu_cores{instance_type="m7g.large"} 2
karpenter_cloudprovider_instance_type_cpu_cores{instance_type="c4.xlarge"} 4
karpenter_cloudprovider_instance_type_memory_bytes{instance_type="m7i.large"} 8.589934592e+09
karpenter_cloudprovider_instance_type_memory_bytes{instance_type="m7a.large"} 8.589934592e+09
karpenter_cloudprovider_instance_type_memory_bytes{instance_type="m7g.large"} 8.589934592e+09
karpenter_cloudprovider_instance_type_memory_bytes{instance_type="c4.xlarge"} 8.0530636e+09
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7i.large",zone="a"} 0.1008
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7a.large",zone="a"} 0.1159
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="spot",instance_type="m7a.large",zone="a"} 0.04
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7g.large",zone="a"} 0.08
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="c4.xlarge",zone="a"} 0.05
"#;

fn node_pool() -> Value {
    json!({
        "metadata": {"name": "general"},
        "spec": {
            "weight": 10,
            "limits": {"cpu": "100"},
            "disruption": {
                "consolidationPolicy": "WhenEmptyOrUnderutilized", "consolidateAfter": "1m",
                "budgets": [
                    {"nodes": "10%"},
                    {"nodes": "0", "schedule": "0 9 * * mon-fri", "duration": "8h", "reasons": ["Underutilized"]},
                    {"nodes": "0", "schedule": "0 9 1 * *", "duration": "1h"},
                ],
            },
            "template": {
                "metadata": {"labels": {"team": "blue"}},
                "spec": {
                    "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
                    "taints": [{"key": "dedicated", "value": "x", "effect": "NoSchedule"}],
                    "startupTaints": [{"key": "cni", "effect": "NoExecute"}],
                    "requirements": [
                        {"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]},
                        {"key": "karpenter.k8s.aws/instance-generation", "operator": "Gt", "values": ["4"]},
                        {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["spot", "on-demand"]},
                    ],
                },
            },
        },
    })
}

#[test]
fn a_node_pool_becomes_a_pool() {
    let text = configuration(&[node_pool()], &instance_types(METRICS).expect("metrics"));
    expect![[r##"
        # Nodes from Karpenter, see docs/karpenter.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.
        #
        # Before you start Ostler without --shadow, stop the NodePools. Karpenter keeps running.
        #   kubectl patch nodepool general --type=merge -p '{"metadata":{"annotations":{"ostler.dev/limits":"{\"cpu\":\"100\"}"}},"spec":{"disruption":{"budgets":[{"nodes":"0"}]},"limits":{"cpu":"0"}}}'
        #
        # To go back, stop Ostler, run `ostler down`, and then:
        #   kubectl patch nodepool general --type=merge -p '{"metadata":{"annotations":{"ostler.dev/limits":null}},"spec":{"disruption":{"budgets":[{"nodes":"10%"},{"duration":"8h","nodes":"0","reasons":["Underutilized"],"schedule":"0 9 * * mon-fri"},{"duration":"1h","nodes":"0","schedule":"0 9 1 * *"}]},"limits":{"cpu":"100"}}}'
        # This budget of NodePool general has a schedule that Ostler does not know: {"duration":"1h","nodes":"0","schedule":"0 9 1 * *"}
        workloads:
          cluster:
            expander: priority
            kind: kubernetes
            pools:
              general:
                labels: {kubernetes.io/arch: amd64, team: blue}
                max: 50
                offerings:
                  m7a.large-spot-a:
                    instance_type: m7a.large
                    labels:
                      karpenter.sh/capacity-type: spot
                      kubernetes.io/arch: amd64
                      topology.kubernetes.io/zone: a
                    price: 0.04
                    resources: {cpu: 1.92, memory: "6772Mi"}
                  m7i.large-on-demand-a:
                    instance_type: m7i.large
                    labels:
                      karpenter.sh/capacity-type: on-demand
                      kubernetes.io/arch: amd64
                      topology.kubernetes.io/zone: a
                    price: 0.1008
                    resources: {cpu: 1.92, memory: "6772Mi"}
                priority: 10
                provider: karpenter
                startup_taints: ["cni:NoExecute"]
                taints: ["dedicated=x:NoSchedule"]
                template:
                  node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
                  requirements: [{key: kubernetes.io/arch, operator: In, values: [amd64]}, {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: ["4"]}]
            scale_down:
              budgets:
                general-1: {nodes: "10%"}
                general-2:
                  days: [mon, tue, wed, thu, fri]
                  from: "09:00"
                  lasts: "28800s"
                  nodes: "0"
                  reasons: [underused]
              unneeded: "60s"
        providers:
          karpenter: {type: nodeclaims}
    "##]].assert_eq(&text);
    accepted(&text);
}

#[test]
fn a_stopped_node_pool_is_still_known() {
    let mut pool = node_pool();
    pool["metadata"]["annotations"] = json!({"ostler.dev/limits": "{\"cpu\":\"100\"}"});
    pool["spec"]["limits"] = json!({"cpu": "0"});
    pool["spec"]["disruption"]["budgets"] = json!([{"nodes": "0"}]);
    let text = configuration(&[pool], &instance_types("# of our own\nbig 50 200Gi 1.5\n").expect("a table"));
    assert!(text.contains("max: 2\n") && text.contains(r#""limits":{"cpu":"100"}"#), "{text}");
    assert!(!text.contains("budgets:"), "{text}");
    accepted(&text);
    accepted(&configuration(&[node_pool()], &[]));
    assert!(instance_types("big many 1Gi 1").expect_err("a mistake").contains("line 1"));
}

#[test]
fn requirements_that_pods_select_become_labels() {
    let mut pool = node_pool();
    pool["spec"]["template"]["spec"]["requirements"] = json!([
        {"key": "kubernetes.io/os", "operator": "In", "values": ["windows"]},
        {"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64", "arm64"]},
        {"key": "capacity-spread", "operator": "In", "values": ["2", "3"]},
    ]);
    let types = instance_types("m7i.large 2 8Gi 0.1\nm7g.large 2 8Gi 0.08\n").expect("a table");
    let text = configuration(&[pool], &types);
    assert!(text.contains("labels: {kubernetes.io/os: windows, team: blue}"), "{text}");
    for (spread, arch) in [(2, "amd64"), (3, "amd64"), (2, "arm64"), (3, "arm64")] {
        let labels =
            format!("\"{spread}\", karpenter.sh/capacity-type: on-demand, kubernetes.io/arch: {arch}}}");
        assert!(text.contains(&labels), "{labels} in {text}");
    }
    accepted(&text);
}

fn accepted(text: &str) {
    let path = Path::new("ostler.yaml");
    let read = |_: &Path| Err("there is no other file".to_owned());
    let loaded = ostler_config::load(text, path, &|_| None, &read, &ostler_config::Overrides::default());
    if let Err(mistakes) = loaded {
        panic!("{mistakes}\n{text}");
    }
}
