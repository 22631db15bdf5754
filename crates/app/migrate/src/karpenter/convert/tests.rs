//! Tests that NodePools are converted to a configuration that Ostler accepts.

use crate::common::convert::Converted;
use crate::karpenter::convert::{InstanceTypes, configuration, convert_followed, notes_for_preview};
use crate::karpenter::installation::Installation;
use expect_test::expect;
use ostler_config::{WorkloadConfig, load_manifests};
use ostler_model::Offering;
use ostler_model::kube::{DrainBudget, DrainReason, NodeAllowance};
use serde_json::{Value, json};
use std::collections::BTreeSet;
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
karpenter_cloudprovider_instance_type_offering_available{capacity_type="on-demand",instance_type="m7i.large",zone="a"} 1
karpenter_cloudprovider_instance_type_offering_available{capacity_type="on-demand",instance_type="m7i.large",zone="no-subnet"} 0
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7i.large",zone="a"} 0.1008
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7i.large",zone="no-subnet"} 0.1008
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="spot",instance_type="m7i.large",zone="a"} 0
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="reserved",instance_type="m7i.large",zone="a"} 0
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7a.large",zone="a"} 0.1159
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="spot",instance_type="m7a.large",zone="a"} 0.04
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="m7g.large",zone="a"} 0.08
karpenter_cloudprovider_instance_type_offering_price_estimate{capacity_type="on-demand",instance_type="c4.xlarge",zone="a"} 0.05
"#;

const TABLE: &str = "
t3.large 2 8Gi 0.08 a
t4g.large 2 8Gi 0.06 a
m4.xlarge 4 16Gi 0.1 a
m6a.xlarge 4 16Gi 0.17 a
m6a.48xlarge 192 768Gi 8.3 a
g4ad.xlarge 4 16Gi 0.38 a amd.com/gpu=1
g5.12xlarge 48 192Gi 5.7 a
g99.xlarge 4 16Gi 1 a
";

const NODE_POOLS: &str = r#"
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: general}
spec:
  weight: 10
  limits: {cpu: 1000, memory: 1000Gi}
  disruption:
    consolidateAfter: 1m
    budgets:
    - {nodes: 10%}
    - {nodes: "0", schedule: "0 9 * * mon-fri", duration: 8h, reasons: [Underutilized]}
  template:
    metadata: {labels: {team: blue}, annotations: {example.com/owner: blue}}
    spec:
      nodeClassRef: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
      expireAfter: 168h
      taints: [{key: dedicated, value: x, effect: NoSchedule}]
      startupTaints: [{key: cni, effect: NoExecute}]
      requirements:
      - {key: kubernetes.io/arch, operator: In, values: [amd64]}
      - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: ["4"], minValues: 2}
      - {key: karpenter.sh/capacity-type, operator: In, values: [reserved, spot, on-demand]}
---
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: database}
spec:
  limits: {nodes: 3}
  disruption: {consolidationPolicy: WhenEmpty, consolidateAfter: Never}
  template:
    spec:
      nodeClassRef: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
      expireAfter: Never
      requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [m7g.large]}]
"#;

/// A NodePool with these fields, which requires nothing unless they say so.
fn node_pool(mut spec: Value) -> Value {
    spec["template"]["spec"]["nodeClassRef"] =
        json!({"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"});
    json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "one"}, "spec": spec})
}

fn requiring(requirements: &[(&str, &str, &[&str])]) -> Value {
    let all = requirements
        .iter()
        .map(|(key, operator, values)| json!({"key": key, "operator": operator, "values": values}));
    node_pool(json!({"template": {"spec": {"requirements": all.collect::<Vec<_>>()}}}))
}

fn convert(objects: &[Value], types: &str) -> (Converted, WorkloadConfig) {
    let types =
        (!types.is_empty()).then(|| InstanceTypes::read("/types.txt", types).expect("instance types"));
    let converted = configuration(objects, types.as_ref(), &Default::default())
        .expect("valid NodePools")
        .expect("a NodePool");
    let read = |_: &Path| Err("there is no other file".to_owned());
    let loaded =
        ostler_config::load(&converted.text, Path::new("ostler.yaml"), &|_| None, &read, &Default::default());
    let mut loaded = loaded.unwrap_or_else(|mistakes| panic!("{mistakes}\n{}", converted.text));
    (converted, loaded.configuration.workloads.remove(0).with_all_offerings())
}

fn pools(object: Value, types: &str) -> (Vec<Offering>, String) {
    let (converted, workload) = convert(&[object], types);
    (workload.offerings.into_iter().map(|one| one.offering).collect(), converted.notes.join("\n"))
}

fn types(pools: &[Offering]) -> Vec<&str> {
    pools.iter().map(|pool| pool.instance_type.as_str()).collect::<BTreeSet<_>>().into_iter().collect()
}

fn objects() -> Vec<Value> {
    let manifests = load_manifests(NODE_POOLS, Path::new("nodepools.yaml")).expect("manifests");
    manifests.into_iter().map(|manifest| manifest.object).collect()
}

#[test]
fn each_node_pool_keeps_its_settings() {
    expect![[r##"
        # Converted from Karpenter's NodePools. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
        # docs/providers/karpenter.md shows how to switch with `ostler handover`, and how to go back.
        #
        # Not converted, or not exactly:
        # - NodePools general, database: EC2NodeClass default was not found, so the default disk and pod limit are assumed. If it has others, set `resources` of the pool
        # - NodePool general: it has a weight and a limit. If these stand for a Savings Plan or Reserved Instances, add `prepaid: true`; see docs/guides/machines.md
        # - NodePool general: If a requirement has `minValues`, Karpenter launches a node only if that many values suit the pod. Ostler ignores it, and tries other types if the cheapest are refused. To change that: `max_spot_share` spreads spot nodes over types and zones
        # - NodePool general: If Karpenter has the feature gate `NodeRepair`, which Ostler could not find out, Karpenter replaces nodes with conditions such as `KernelReady=False`. Ostler keeps those nodes. To change that: list the conditions in `repair.conditions`
        # - Unlike Karpenter, Ostler lets Jobs finish and keeps pods without a controller. See `scale_down.let_jobs_finish` and `uncontrolled`
        # - Nodes that have drifted from their NodePool are renewed only with `replace_outdated`, also if they did so before the switch
        # - Live prices come from http://karpenter.kube-system:8080/metrics, which works only inside the cluster. Correct `prices_url` if Karpenter is elsewhere
        # - The prices of --instance-types are not copied. To use them, set `prices_file`
        workloads:
          cluster:
            buy_for_preferences: true
            expander: priority
            kind: kubernetes
            pools:
              database:
                labels: {karpenter.sh/nodepool: database, ostler.dev/nodepool: database}
                max: 3
                provider: karpenter
                requirements:
                - {key: node.kubernetes.io/instance-type, operator: In, values: [m7g.large]}
                - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand, spot]}
                scale_down: {consolidate: false, utilization_threshold: 0}
                template:
                  node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
                  node_pool: {name: database}
              general:
                labels: {karpenter.sh/nodepool: general, ostler.dev/nodepool: general, team: blue}
                limits: {resources: {cpu: 1000, memory: "1000Gi"}}
                max: 125
                max_age: "168h"
                priority: 10
                provider: karpenter
                requirements:
                - {key: kubernetes.io/arch, operator: In, values: [amd64]}
                - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: ["4"]}
                - {key: karpenter.sh/capacity-type, operator: In, values: [reserved, spot, on-demand]}
                scale_down: {consolidate_after: "1min"}
                startup_taints: ["cni:NoExecute"]
                taints: ["dedicated=x:NoSchedule"]
                template:
                  annotations: {example.com/owner: blue}
                  node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
                  node_pool: {name: general}
            scale_down:
              budgets:
                database-1: {labels: {ostler.dev/nodepool: database}, nodes: "10%"}
                database-2: {labels: {ostler.dev/nodepool: database}, nodes: "0", reasons: [empty, underused, over_max]}
                database-3: {labels: {ostler.dev/nodepool: database}, nodes: "0", reasons: [unready]}
                general-1: {labels: {ostler.dev/nodepool: general}, nodes: "10%"}
                general-2:
                  labels: {ostler.dev/nodepool: general}
                  lasts: "8h"
                  nodes: "0"
                  reasons: [underused]
                  schedule: "0 9 * * mon-fri"
              local_storage: true
        providers:
          karpenter:
            prices_url: "http://karpenter.kube-system:8080/metrics"
            type: nodeclaims
    "##]].assert_eq(&convert(&objects(), METRICS).0.text);
}

#[test]
fn without_types_of_another_cloud_the_limits_stay_and_a_note_says_what_is_missing() {
    let mut objects = objects();
    objects[0]["spec"]["template"]["spec"]["nodeClassRef"]["group"] = "karpenter.azure.com".into();
    let text = convert(&objects, "").0.text;
    assert!(
        text.contains("limits: {resources: {cpu: 1000") && text.contains("it has no offerings"),
        "{text}"
    );
}

#[test]
fn a_stopped_node_pool_gives_the_same_file() {
    let mut stopped = objects();
    let budgets = stopped[0]["spec"]["disruption"]["budgets"].to_string();
    stopped[0]["metadata"]["annotations"] =
        json!({"ostler.dev/limits": r#"{"cpu":"1000"}"#, "ostler.dev/budgets": budgets});
    stopped[0]["spec"]["limits"]["cpu"] = "0".into();
    stopped[0]["spec"]["disruption"]["budgets"] = json!([{"nodes": "0"}]);
    assert_eq!(convert(&stopped, METRICS).0, convert(&objects(), METRICS).0);

    stopped[0]["metadata"]["annotations"] = json!({"ostler.dev/limits": r#"{"cpu":"1000"}"#});
    let (converted, workload) = convert(&stopped, METRICS);
    assert!(converted.text.contains("stopped without saving its budgets"), "{}", converted.text);
    let policy = workload.policy.kubernetes().expect("Kubernetes");
    for offering in workload.offerings.iter().map(|config| &config.offering) {
        let rules = policy.rules(&offering.id).expect("its rules");
        assert_eq!(rules.is_scale_down_disabled, offering.pool.name.as_str() == "general", "{}", offering.id);
    }
}

#[test]
fn the_default_reasons_of_a_budget_change_nothing() {
    let freeze = json!({"nodes": "0", "schedule": "0 0 * * sat", "duration": "48h"});
    for budgets in [json!([{"nodes": "20%"}, freeze]), json!([{"nodes": "0"}])] {
        let plain = node_pool(json!({"disruption": {"budgets": budgets}}));
        for reasons in [["Empty", "Drifted", "Underutilized"], ["Underutilized", "Empty", "Drifted"]] {
            let mut defaulted = plain.clone();
            for budget in defaulted["spec"]["disruption"]["budgets"].as_array_mut().expect("a list") {
                budget["reasons"] = json!(reasons);
            }
            assert_eq!(convert(&[defaulted], TABLE).0, convert(std::slice::from_ref(&plain), TABLE).0);
        }
    }
}

#[test]
fn a_new_field_that_the_api_server_adds_to_a_budget_is_only_noted() {
    let mut pool = node_pool(json!({"disruption": {"budgets": [{"nodes": "2", "scope": "NodePool"}]}}));
    pool["metadata"]["uid"] = "1234".into();
    let (converted, workload) = convert(&[pool], TABLE);
    assert!(converted.text.contains("`scope` of a budget is left out"), "{}", converted.text);
    assert_eq!(
        workload.policy.kubernetes().expect("Kubernetes").drain_budgets[0].nodes,
        NodeAllowance::Count(2)
    );
}

#[test]
fn no_protection_is_weakened_or_given_to_another_pool() {
    let zero = |reasons: &[&str]| json!({"disruption": {"budgets": [{"nodes": "0", "reasons": reasons}]}});
    // Whether its empty nodes are kept, and whether those with pods are.
    for (spec, expected) in [
        (json!({}), (false, false)),
        (zero(&["Drifted"]), (false, false)),
        (zero(&["Underutilized", "Drifted"]), (false, true)),
        (json!({"disruption": {"consolidationPolicy": "WhenEmpty"}}), (false, true)),
        (json!({"replicas": 2}), (false, true)),
        (zero(&[]), (true, true)),
        (zero(&["Empty"]), (true, false)),
        (json!({"disruption": {"budgets": [{"nodes": "0%"}]}}), (true, true)),
        (json!({"disruption": {"consolidateAfter": "Never"}}), (true, true)),
        (json!({"disruption": {"consolidateAfter": "48h"}}), (false, false)),
        (
            json!({"template": {"metadata": {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}}}),
            (true, true),
        ),
    ] {
        let mut other = node_pool(json!({}));
        other["metadata"]["name"] = "other".into();
        let (_, workload) = convert(&[node_pool(spec.clone()), other], TABLE);
        let policy = workload.policy.kubernetes().expect("Kubernetes");
        for pool in workload.offerings.iter().map(|one| &one.offering) {
            let rules = policy.rules(&pool.id).expect("its rules");
            let keeps_empty_nodes = |budget: &DrainBudget| {
                *budget.labels["ostler.dev/nodepool"] == *pool.pool.name.as_str()
                    && budget.nodes == NodeAllowance::Count(0)
                    && budget.covers(DrainReason::Empty)
            };
            assert!(!rules.is_scale_down_disabled, "{spec}: nodes still expire");
            let found = (
                policy.drain_budgets.iter().any(keeps_empty_nodes),
                rules.consolidate == Some(false) && rules.utilization_threshold_percent == Some(0),
            );
            assert_eq!(
                found,
                if pool.pool.name.as_str() == "one" { expected } else { (false, false) },
                "{spec}: {}",
                pool.id
            );
        }
        let is_of_other = |budget: &&DrainBudget| &*budget.labels["ostler.dev/nodepool"] == "other";
        let of_other: Vec<_> =
            policy.drain_budgets.iter().filter(is_of_other).map(|budget| budget.nodes).collect();
        assert_eq!(of_other, [NodeAllowance::Percent(10)], "{spec}: only its own default applies");
        assert!(policy.drain.evict_local_storage);
    }
}

#[test]
fn limits_on_repairs_carry_over() {
    let budget = |nodes: &str, reasons: &[&str]| json!({"disruption": {"budgets": [{"nodes": nodes, "reasons": reasons}]}});
    let marked = |value: &str| json!({"template": {"metadata": {"annotations": {"karpenter.sh/do-not-repair": value}}}});
    let (none, default) = (NodeAllowance::Count(0), NodeAllowance::Percent(10));
    for (spec, on_repairs, on_empty_nodes) in [
        (budget("2", &["Unhealthy"]), vec![NodeAllowance::Count(2)], vec![]),
        (budget("0", &["Unhealthy"]), vec![none], vec![]),
        (budget("0%", &["Underutilized", "Unhealthy"]), vec![none], vec![]),
        (budget("0", &["Drifted"]), vec![], vec![]),
        (marked("true"), vec![default, none], vec![default]),
        (marked("false"), vec![default], vec![default]),
    ] {
        let (_, workload) = convert(&[node_pool(spec.clone())], TABLE);
        let budgets = &workload.policy.kubernetes().expect("Kubernetes").drain_budgets;
        let limits = |reason| -> Vec<NodeAllowance> {
            let of_pool = budgets.iter().filter(|budget| !budget.labels.is_empty());
            of_pool.filter(|budget| budget.covers(reason)).map(|budget| budget.nodes).collect()
        };
        assert_eq!(limits(DrainReason::Unready), on_repairs, "{spec}");
        assert_eq!(limits(DrainReason::Empty), on_empty_nodes, "{spec}");
    }
}

#[test]
fn a_schedule_is_kept_as_it_is() {
    for schedule in ["0 9 1 * *", "*/5 9 * * *", "@yearly"] {
        let budgets = json!([{"nodes": "0", "schedule": schedule, "duration": "1h"}]);
        let (converted, workload) = convert(&[node_pool(json!({"disruption": {"budgets": budgets}}))], TABLE);
        assert!(!converted.notes.iter().any(|note| note.contains(schedule)), "{:?}", converted.notes);
        let windows = &workload.policy.kubernetes().expect("Kubernetes").drain_budgets[0].windows;
        assert_eq!(windows[0].cron, ostler_model::cron::Cron::parse(schedule));
    }
}

#[test]
fn a_schedule_without_gaps_is_a_permanent_budget() {
    let budgets = json!([{"nodes": "0", "schedule": "*/5 * * * *", "duration": "1h"}]);
    let (_, workload) = convert(&[node_pool(json!({"disruption": {"budgets": budgets}}))], TABLE);
    let budget = &workload.policy.kubernetes().expect("Kubernetes").drain_budgets[0];
    assert!(budget.nodes.is_zero() && budget.windows.is_empty(), "{budget:?}");
}

#[test]
fn offerings_meet_the_requirements_and_have_their_gpus() {
    let (found, _) =
        pools(requiring(&[("eks.amazonaws.com/instance-gpu-manufacturer", "In", &["nvidia"])]), TABLE);
    assert_eq!(
        (types(&found), found[0].resources.get("nvidia.com/gpu").to_f64()),
        (vec!["g5.12xlarge"], 4.0)
    );
    assert_eq!(&*ostler_model::kube::node_labels(&found[0])["karpenter.k8s.aws/instance-gpu-name"], "a10g");
    let (_, notes) = pools(requiring(&[]), TABLE);
    assert!(notes.contains("the accelerators of g99.xlarge are not known"), "{notes}");

    let nitro = [
        ("karpenter.k8s.aws/instance-hypervisor", "In", &["nitro"][..]),
        ("karpenter.k8s.aws/instance-category", "In", &["m"]),
    ];
    assert_eq!(types(&pools(requiring(&nitro), TABLE).0), ["m6a.48xlarge", "m6a.xlarge"]);
    let families = requiring(&[("karpenter.k8s.aws/instance-family", "In", &["t3", "t4g", "m4", "m6a"])]);
    assert_eq!(
        types(&pools(families, TABLE).0),
        ["m4.xlarge", "m6a.48xlarge", "m6a.xlarge", "t3.large", "t4g.large"]
    );

    let azure = "Standard_D4s_v5 4 16Gi 0.2\nStandard_D4ps_v5 4 16Gi 0.1\nStandard_E4s_v5 4 16Gi 0.1\nStandard_NC4 4 28Gi 1 nvidia.com/gpu=1";
    let family = |name| {
        requiring(&[
            ("karpenter.azure.com/sku-family", "In", &[name]),
            ("beta.kubernetes.io/arch", "In", &["amd64"]),
        ])
    };
    assert_eq!(types(&pools(family("D"), azure).0), ["Standard_D4s_v5"]);
    assert_eq!(pools(family("N"), azure).0[0].resources.get("nvidia.com/gpu").to_f64(), 1.0);
}

#[test]
fn karpenter_judges_a_requirement_that_no_type_is_known_to_meet() {
    let mut premium = requiring(&[("karpenter.azure.com/sku-storage-premium-capable", "In", &["true"])]);
    premium["spec"]["template"]["spec"]["nodeClassRef"]["group"] = "karpenter.azure.com".into();
    let table = "Standard_D4s_v5 4 16Gi 0.2\nStandard_D4_v5 4 16Gi 0.2";
    let (converted, workload) = convert(&[premium.clone()], table);
    assert!(converted.text.contains("Karpenter refuses those that do not"), "{}", converted.text);
    assert_eq!(
        workload.offerings[0].template["requirements"],
        premium["spec"]["template"]["spec"]["requirements"]
    );
    let told = table.replacen("0.2", "0.2 karpenter.azure.com/sku-storage-premium-capable=true", 1);
    assert_eq!(types(&pools(premium, &told).0), ["Standard_D4s_v5"]);
}

#[test]
fn disks_and_pod_limits_come_from_the_node_class() {
    let volume = |device: &str, size: &str| json!({"deviceName": device, "ebs": {"volumeSize": size}});
    let volumes = [volume("/dev/xvda", "100Gi"), volume("/dev/xvdb", "200Gi")];
    let image = |alias: &str| json!({"amiSelectorTerms": [{"alias": alias}], "blockDeviceMappings": volumes});
    // The gibibytes and the pods of an m6id.large, which has a local disk of 118 GB.
    for (spec, expected) in [
        (json!({}), (17, 29)),
        (image("al2023@latest"), (89, 29)),
        (image("bottlerocket@latest"), (179, 29)),
        (json!({"instanceStorePolicy": "RAID0", "kubelet": {"maxPods": 110}}), (97, 110)),
    ] {
        let class = json!({"kind": "EC2NodeClass", "metadata": {"name": "default"}, "spec": spec});
        let pool = requiring(&[("node.kubernetes.io/instance-type", "In", &["m6id.large"])]);
        let resources = convert(&[pool, class], "").1.offerings.remove(0).offering.resources;
        let amount = |name: &str| resources.get(name).to_f64() as u64;
        assert_eq!((amount("ephemeral-storage") >> 30, amount("pods")), expected, "{spec}");
    }
}

/// The conversion of a NodePool with these instance types, and one offering of each type.
fn with_class(spec: &Value, instance_types: &[&str]) -> (String, Vec<Offering>) {
    let class = json!({"kind": "EC2NodeClass", "metadata": {"name": "default"}, "spec": spec});
    let pool = requiring(&[
        ("node.kubernetes.io/instance-type", "In", instance_types),
        ("karpenter.sh/capacity-type", "In", &["on-demand"]),
    ]);
    let (converted, workload) = convert(&[pool, class], "");
    (converted.text, workload.offerings.into_iter().map(|one| one.offering).collect())
}

#[test]
fn the_kubelets_reservations_are_subtracted_as_karpenter_does() {
    let reserved = json!({"cpu": "0.5", "memory": "2Gi", "ephemeral-storage": "3Gi", "pid": "1000"});
    let thresholds = |memory, disk| json!({"memory.available": memory, "nodefs.available": disk});
    let usual = with_class(&json!({}), &["m6i.large"]).1.remove(0);

    // The node has 2 cores, 7,577 MiB and a disk of 20 GiB. By default it reserves 70m, 574 MiB and 1 GiB.
    for (kubelet, expected) in [
        (json!({"evictionSoft": thresholds("1Gi", "20%")}), (1930, 6903, 17, 29)),
        (json!({"kubeReserved": reserved}), (1500, 5429, 15, 29)),
        (json!({"kubeReserved": {"cpu": "0"}}), (2000, 6903, 17, 29)),
        (json!({"systemReserved": reserved}), (1430, 4855, 14, 29)),
        (json!({"evictionHard": thresholds("2.5%", "5Gi")}), (1930, 6813, 14, 29)),
        (json!({"evictionHard": thresholds("1Gi", "100%")}), (1930, 5979, 19, 29)),
        (json!({"podsPerCore": 4}), (1930, 6903, 17, 8)),
    ] {
        let pool = with_class(&json!({"kubelet": kubelet}), &["m6i.large"]).1.remove(0);
        let amount = |name: &str| pool.resources.get(name).to_f64() as u64;
        let millicpus = pool.resources.get("cpu").times(1000).to_f64() as u64;

        let found = (millicpus, amount("memory") >> 20, amount("ephemeral-storage") >> 30, amount("pods"));
        assert_eq!(found, expected, "{kubelet}");
        assert_eq!(pool.launch_hash, usual.launch_hash, "a description makes no node outdated");
    }
}

#[test]
fn reservations_apply_to_every_disk_and_exclude_types_that_are_too_small() {
    let spec = json!({
        "blockDeviceMappings": [{"deviceName": "/dev/xvda", "ebs": {"volumeSize": "100Gi"}}],
        "instanceStorePolicy": "RAID0",
        "kubelet": {
            "systemReserved": {"cpu": "1", "memory": "2Gi", "ephemeral-storage": "10Gi"},
            "kubeReserved": {"memory": "max_pods * 11"},
        },
    });
    let (text, pools) = with_class(&spec, &["t3.small", "r6g.medium", "m6i.large", "m6id.large"]);

    let disk = |pool: &Offering| pool.resources.get("ephemeral-storage").to_f64() as u64 >> 30;
    let disks: Vec<_> = pools.iter().map(|pool| (&*pool.instance_type, disk(pool))).collect();
    assert_eq!(disks, [("m6i.large", 79), ("m6id.large", 87)]);
    assert!(text.contains("kubeReserved.memory"), "{text}");
}

#[test]
fn limits_count_whole_machines_and_leave_out_those_that_are_too_large() {
    let (found, _) = pools(node_pool(json!({"limits": {"cpu": 20, "nvidia.com/gpu": 0}})), TABLE);
    assert_eq!(
        types(&found),
        ["g4ad.xlarge", "g99.xlarge", "m4.xlarge", "m6a.xlarge", "t3.large", "t4g.large"]
    );
    let small = found.iter().find(|pool| pool.instance_type == "t3.large").expect("it is there");
    assert_eq!((small.max, small.capacity("cpu").to_f64(), small.pool.limits.iter().count()), (10, 2.0, 2));
}

#[test]
fn requirements_that_pods_select_become_labels() {
    let requirements: [(&str, &str, &[&str]); 5] = [
        ("kubernetes.io/os", "In", &["windows"]),
        ("topology.kubernetes.io/zone", "In", &["a", "b"]),
        ("capacity-spread", "In", &["2", "3"]),
        ("karpenter.sh/capacity-type", "In", &["spot"]),
        ("team", "Exists", &[]),
    ];
    let (found, notes) = pools(requiring(&requirements), "m7i.large 2 8Gi 0.1\nm7g.large 2 8Gi 0.08\n");
    let labels = |pool: &Offering| {
        requirements[..4].iter().map(|(key, ..)| &*pool.labels[*key]).collect::<Vec<_>>().join(" ")
    };
    let expected = ["windows a 2 spot", "windows a 3 spot", "windows b 2 spot", "windows b 3 spot"];
    assert_eq!(found.iter().map(labels).collect::<Vec<_>>(), expected);
    assert!(!notes.contains("team"), "{notes}");
}

#[test]
fn a_preview_has_the_notes_of_a_followed_node_pool() {
    let mut object = requiring(&[("kubernetes.io/os", "In", &["linux", "windows"])]);
    object["spec"]["surge"] = 1.into();
    let installation = Installation::default();

    let notes = notes_for_preview(&object, &[], &installation);
    assert_eq!(notes, convert_followed(&object, &[], None, &installation).unwrap().notes);
    assert!(
        notes.concat().contains("only Linux nodes") && notes.concat().contains("spec.surge"),
        "{notes:?}"
    );
}

#[test]
fn more_than_200_node_pools_are_refused_at_the_first_one_too_many() {
    let mut node_pool = objects().remove(0);
    let mut node_pools = Vec::new();
    for number in 1..=202 {
        node_pool["metadata"]["name"] = format!("team-{number}").into();
        node_pools.push(node_pool.clone());
    }
    let types = InstanceTypes::read("/types.txt", TABLE).expect("instance types");
    let convert = |count: usize| configuration(&node_pools[..count], Some(&types), &Default::default());

    assert!(convert(200).is_ok());
    expect!["NodePool team-201: metadata.name is that of one NodePool too many: Ostler manages at most 200 NodePools"]
        .assert_eq(&convert(202).expect_err("a refusal").message);
}
