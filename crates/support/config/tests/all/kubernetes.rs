//! The settings of Kubernetes workloads in `ostler.yaml`.

use crate::common::{check, general};
use expect_test::expect;
use ostler_config::{ProviderConfig, WorkloadKind};
use ostler_model::kube::{DrainReason, Expander, Filter, NodeAllowance};
use ostler_model::{Millis, Price};

const WHOLE: &str = "
workloads:
  prod:
    kind: kubernetes
    kubeconfig: admin.conf
    expander: priority
    max_nodes: 9
    filters_off: [PodTopologySpread]
    scale_down:
      unneeded: 2s
      utilization_threshold: 40
      budgets:
        night: {nodes: '10%', per: topology.kubernetes.io/zone, days: [mon, sun], from: '22:30', lasts: 8h, reasons: [underused]}
    drain: {settle: 500ms, timeout: 30s}
    lease: {duration: 10s}
    pools:
      general:
        provider: sim
        max: 10
        resources: {cpu: 3.92, memory: 15Gi}
        labels: {topology.kubernetes.io/zone: a}
        taints: ['dedicated=special:NoSchedule', 'slow:PreferNoSchedule']
        price: 0.192
        attach_limits: {disk.example: 25}
        headroom: {count: 2, shape: {cpu: 1, memory: 2Gi}}
      any:
        provider: sim
        min: 4
        max: 5
        labels: {kind: any}
        offerings:
          small: {max: 3, resources: {cpu: 2, memory: 4Gi, pods: 30}, price: 0.1, labels: {size: s}}
          large: {resources: {cpu: 8, memory: 16Gi}, price: 0.4, instance_type: x.large}
providers:
  sim: {type: kwok}
";

#[test]
fn everything_is_understood() {
    let configuration = general(WHOLE).expect("nothing is wrong").configuration;
    let workload = &configuration.workloads[0];
    let WorkloadKind::Kubernetes(kubernetes) = &workload.kind else { panic!("a Kubernetes cluster") };
    assert_eq!(kubernetes.drain.settle, Millis(500));
    assert_eq!(kubernetes.lease.as_ref().map(|lease| lease.name.as_str()), Some("ostler"));
    std::assert_matches!(&configuration.providers["sim"], ProviderConfig::Kwok(_));
    let policy = &workload.policy;
    assert_eq!(policy.max_workers, Some(9));
    assert_eq!(policy.drain_grace, Millis::secs(30));
    let kube = policy.kubernetes().expect("it is a Kubernetes cluster");
    assert_eq!((kube.expander, kube.utilization_threshold_percent), (Expander::Priority, 40));
    assert!(kube.filters_off.contains(&Filter::PodTopologySpread));
    let budget = &kube.drain_budgets[0];
    assert_eq!(budget.reasons, [DrainReason::Underused].into());
    assert_eq!(
        (budget.nodes, budget.windows[0].from),
        (NodeAllowance::Percent(10), Millis::secs(22 * 3600 + 1800))
    );
    assert_eq!(kube.headroom[0].pool.as_str(), "general");
    let mut text = String::new();
    for configured in &workload.offerings {
        let node = configured.offering.node.as_deref().expect("it is a pool of nodes");
        let taints: Vec<String> = node.taints.iter().map(ToString::to_string).collect();
        let labels: Vec<String> =
            configured.offering.labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        text += &format!(
            "{} {}..{} {} | {} | {} | {} {:?} {:?} {}\n",
            configured.offering.id,
            configured.offering.min,
            configured.offering.max,
            configured.offering.resources,
            labels.join(" "),
            taints.join(" "),
            configured.offering.price,
            (!configured.offering.pool.is_plain()).then(|| configured.offering.pool.name.as_str()),
            configured.offering.pool.max,
            configured.offering.instance_type,
        );
    }
    expect![[r#"
        general 0..10 cpu 3.92, memory 16106127360, pods 110 | topology.kubernetes.io/zone=a | dedicated=special:NoSchedule slow:PreferNoSchedule | 0.192 None None 
        any/small 3..3 cpu 2, memory 4294967296, pods 30 | kind=any size=s |  | 0.1 Some("any") Some(5) 
        any/large 1..5 cpu 8, memory 17179869184, pods 110 | kind=any |  | 0.4 Some("any") Some(5) x.large
    "#]]
    .assert_eq(&text);
    assert_eq!(workload.offerings[0].offering.price, Price(192_000));
}

#[test]
fn what_is_wrong_is_said_with_its_place() {
    let text = "
workloads:
  prod:
    kind: kubernetes
    filters_off: [PodTopologySpred]
    scale_down:
      budgets:
        a: {nodes: many, days: [monday], from: '25:00', reasons: [emty]}
    pools:
      general: {provider: sim, max: 1, taints: [dedicated], price: cheap, template: {boot: soon}}
      few: {provider: sim, min: 3, max: 5, offerings: {a: {max: 1}, b: {max: 1}}}
providers:
  sim: {type: kwok}
  ext: {type: externalgrpc, address: 'localhost:1', cert_file: a}
";
    check(
        general(text),
        expect![[r#"
            error: `workloads.prod.filters_off`: `PodTopologySpred` is not a valid value [OSTLER-C016]
             --> ostler.yaml:5:19
            5 |     filters_off: [PodTopologySpred]
              |                   ^^^^^^^^^^^^^^^^
             hint: did you mean `PodTopologySpread`?

            error: `workloads.prod.scale_down.budgets.a.nodes`: `many` is not a valid number of nodes [OSTLER-C015]
             --> ostler.yaml:8:20
            8 |         a: {nodes: many, days: [monday], from: '25:00', reasons: [emty]}
              |                    ^^^^
             hint: write it like `10%`

            error: `workloads.prod.scale_down.budgets.a.days`: `monday` is not a valid value [OSTLER-C016]
             --> ostler.yaml:8:33
            8 |         a: {nodes: many, days: [monday], from: '25:00', reasons: [emty]}
              |                                 ^^^^^^
             hint: use `mon`, `tue`, `wed`, `thu`, `fri`, `sat` or `sun`

            error: `workloads.prod.scale_down.budgets.a.from`: `25:00` is not a valid time of day [OSTLER-C015]
             --> ostler.yaml:8:48
            8 |         a: {nodes: many, days: [monday], from: '25:00', reasons: [emty]}
              |                                                ^^^^^^^
             hint: write it like `22:30`

            error: `workloads.prod.scale_down.budgets.a.reasons`: `emty` is not a valid value [OSTLER-C016]
             --> ostler.yaml:8:67
            8 |         a: {nodes: many, days: [monday], from: '25:00', reasons: [emty]}
              |                                                                   ^^^^
             hint: did you mean `empty`?

            error: `workloads.prod.pools.general.taints`: `dedicated` is not a valid taint [OSTLER-C015]
              --> ostler.yaml:10:49
            10 |       general: {provider: sim, max: 1, taints: [dedicated], price: cheap, template: {boot: soon}}
               |                                                 ^^^^^^^^^
             hint: write it like `dedicated=special:NoSchedule`

            error: `workloads.prod.pools.general.price` must be a number, not text [OSTLER-C013]
              --> ostler.yaml:10:68
            10 |       general: {provider: sim, max: 1, taints: [dedicated], price: cheap, template: {boot: soon}}
               |                                                                    ^^^^^

            error: `workloads.prod.pools.general.template.boot`: `soon` is not a valid duration [OSTLER-C015]
              --> ostler.yaml:10:92
            10 |       general: {provider: sim, max: 1, taints: [dedicated], price: cheap, template: {boot: soon}}
               |                                                                                            ^^^^
             hint: write a number and a unit, such as `500ms`, `30s`, `5min`, `1h30m` or `1d`

            error: `workloads.prod.pools.few.min` is 3, but the sum of the offerings' `max` is only 2 [OSTLER-C020]
              --> ostler.yaml:11:33
            11 |       few: {provider: sim, min: 3, max: 5, offerings: {a: {max: 1}, b: {max: 1}}}
               |                                 ^

            error: `providers.ext`: `cert_file` and `key_file` must be set together [OSTLER-C012]
              --> ostler.yaml:14:3
            14 |   ext: {type: externalgrpc, address: 'localhost:1', cert_file: a}
               |   ^^^
             hint: set both or neither

            10 errors"#]],
    );
}

#[test]
fn amounts_are_read_as_kubernetes_writes_them() {
    let text = "
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: sim
        max: 1
        resources: {cpu: 3920m, memory: 14Gi, ephemeral-storage: 2P, pods: '110', example.com/big: 2k}
providers:
  sim: {type: kwok}
";
    let loaded = general(text).expect("nothing is wrong");
    let resources = &loaded.configuration.workloads[0].offerings[0].offering.resources;
    let said: Vec<String> = resources.iter().map(|(name, amount)| format!("{name}={amount}")).collect();
    expect![[r#"
        cpu=3.92
        ephemeral-storage=2000000000000000
        example.com/big=2000
        memory=15032385536
        pods=110"#]]
    .assert_eq(&said.join("\n"));
    check(
        general(&text.replace("3920m", "3920u").replace("14Gi", "1.5m")),
        expect![[r#"
            error: `workloads.prod.pools.general.resources.cpu`: `3920u` is not a valid quantity [OSTLER-C015]
             --> ostler.yaml:9:26
            9 |         resources: {cpu: 3920u, memory: 1.5m, ephemeral-storage: 2P, pods: '110', example.com/big: 2k}
              |                          ^^^^^
             hint: write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`

            1 error"#]],
    );
}

#[test]
fn resources_are_those_of_kubernetes() {
    let text = "
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: sim, max: 1, resources: {cpus: 2, memory: 8GB, GPU: 1}}
      other: {provider: sim, max: 1, resources: {CPU: 2, memory: 8GiB, example.com/disk: 1}}
providers:
  sim: {type: kwok}
";
    check(
        general(text),
        expect![[r#"
            error: `workloads.prod.pools.general.resources.cpus`: Kubernetes has no such resource [OSTLER-C016]
             --> ostler.yaml:6:52
            6 |       general: {provider: sim, max: 1, resources: {cpus: 2, memory: 8GB, GPU: 1}}
              |                                                    ^^^^
             hint: did you mean `cpu`?

            error: `workloads.prod.pools.general.resources.memory`: `8GB` is not a valid quantity in Kubernetes [OSTLER-C015]
             --> ostler.yaml:6:69
            6 |       general: {provider: sim, max: 1, resources: {cpus: 2, memory: 8GB, GPU: 1}}
              |                                                                     ^^^
             hint: write `8G`, or `8Gi` for powers of 1024

            error: `workloads.prod.pools.general.resources.GPU`: Kubernetes has no such resource [OSTLER-C016]
             --> ostler.yaml:6:74
            6 |       general: {provider: sim, max: 1, resources: {cpus: 2, memory: 8GB, GPU: 1}}
              |                                                                          ^^^
             hint: did you mean `nvidia.com/gpu`?

            error: `workloads.prod.pools.other.resources.CPU`: Kubernetes has no such resource [OSTLER-C016]
             --> ostler.yaml:7:50
            7 |       other: {provider: sim, max: 1, resources: {CPU: 2, memory: 8GiB, example.com/disk: 1}}
              |                                                  ^^^
             hint: did you mean `cpu`?

            error: `workloads.prod.pools.other.resources.memory`: `8GiB` is not a valid quantity in Kubernetes [OSTLER-C015]
             --> ostler.yaml:7:66
            7 |       other: {provider: sim, max: 1, resources: {CPU: 2, memory: 8GiB, example.com/disk: 1}}
              |                                                                  ^^^^
             hint: write `8Gi`

            5 errors"#]],
    );
}

/// Of simulated nodes all that they are made of, of an offering its own; of other providers' machines nothing.
#[test]
fn the_launch_hash_follows_what_a_node_is_made_of() {
    let hashes = |text: &str| -> Vec<String> {
        let configuration = general(text).unwrap_or_else(|errors| panic!("{errors}")).configuration;
        configuration.workloads[0].offerings.iter().map(|one| one.offering.launch_hash.clone()).collect()
    };
    let text = |pool: &str, offering: &str, provider: &str| {
        format!(
            "workloads: {{prod: {{kind: kubernetes, pools: {{
               p: {{provider: x, max: 9, resources: {{cpu: 4}}, labels: {{a: b}}, taints: ['a=b:NoSchedule']{pool}}},
               g: {{provider: x, max: 9, labels: {{a: b}}, offerings: {{s: {{resources: {{cpu: 2}}{offering}}}, l: {{}}}}}}
             }}}}}}
providers: {{x: {{{provider}}}}}
"
        )
    };
    let kwok = "type: kwok";
    let first = hashes(&text("", "", kwok));
    for (same, with) in [("max: 9", "max: 8"), ("max: 9", "min: 1, max: 9, price: 7, priority: 3")] {
        assert_eq!(hashes(&text("", "", kwok).replace(same, with)), first, "{with}");
    }
    let headroom = ", headroom: {count: 1, shape: {cpu: 1}}";
    assert_eq!(hashes(&text(headroom, "", kwok)), first);
    for (what, with) in [("cpu: 4", "cpu: 8"), ("NoSchedule", "NoExecute"), ("['a=b:NoSchedule']", "[]")] {
        let changed = hashes(&text("", "", kwok).replace(what, with));
        assert_ne!(changed[0], first[0], "{with}");
        assert_eq!(changed[1..], first[1..], "{with}");
    }
    for more in [", instance_type: big", ", template: {boot: 2s}"] {
        let changed = hashes(&text(more, "", kwok));
        assert!(changed[0] != first[0] && changed[1..] == first[1..], "{more}");
        let changed = hashes(&text("", more, kwok));
        assert!(changed[0] == first[0] && changed[1] != first[1] && changed[2] == first[2], "{more}");
    }
    let changed = hashes(&text("", "", kwok).replace("labels: {a: b}", "labels: {a: c}"));
    assert!(changed.iter().zip(&first).all(|(new, old)| new != old));
    let changed = hashes(&text("", "", kwok).replace("cpu: 2", "cpu: 3"));
    assert!(changed[0] == first[0] && changed[1] != first[1] && changed[2] == first[2]);
    let external = "type: externalgrpc, address: 'localhost:1'";
    let first = hashes(&text("", "", external));
    assert_eq!(hashes(&text("", "", external).replace("cpu: 4", "cpu: 8").replace("a: b", "a: c")), first);
}

#[test]
fn nodes_from_the_node_classes_of_aws_and_azure_have_an_empty_node_pool_label() {
    let label = |group: &str| {
        let text = format!(
            "workloads: {{prod: {{kind: kubernetes, pools: {{general: {{provider: karpenter, max: 1, resources: {{cpu: 4}}, \
             template: {{node_class: {{group: {group}, kind: NodeClass, name: default}}}}}}}}}}}}\n\
             providers: {{karpenter: {{type: nodeclaims}}}}"
        );
        let configuration = general(&text).expect("nothing is wrong").configuration;
        let labels = ostler_model::kube::node_labels(&configuration.workloads[0].offerings[0].offering);
        let own = labels.get("ostler.dev/pool").map(|offering| &**offering);
        assert_eq!(own, labels.contains_key("karpenter.sh/nodepool").then_some("general"));
        labels.get("karpenter.sh/nodepool").cloned()
    };
    let found = ["karpenter.k8s.aws", "karpenter.azure.com", "karpenter.kwok.sh"].map(label);
    assert_eq!(found, [Some("".into()), Some("".into()), None]);
}

#[test]
fn broken_nodes_are_named_by_a_condition_and_its_status() {
    let with = |repair: &str| {
        let pools = "pools: {p: {provider: sim, max: 1, drain_first: true}}";
        general(&format!(
            "workloads: {{w: {{kind: kubernetes, repair: {repair}, {pools}}}}}\nproviders: {{sim: {{type: kwok}}}}"
        ))
    };
    let loaded = with("{conditions: [KernelDeadlock=True], after: 1min}").expect("nothing is wrong");
    let repair = &loaded.configuration.workloads[0].policy.kubernetes().expect("a Kubernetes cluster").repair;
    assert!(repair.conditions.contains("KernelDeadlock=True") && repair.after == Millis::secs(60));
    for invalid in ["KernelDeadlock", "KernelDeadlock=true", "Ready=False", "=True"] {
        let error = with(&format!("{{conditions: ['{invalid}']}}")).expect_err(invalid).to_string();
        assert!(error.contains("write it like `KernelDeadlock=True`"), "{error}");
    }
}

#[test]
fn a_template_key_without_a_value_gets_the_taints_of_the_pool() {
    let text = "
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: sim
        max: 1
        resources: {cpu: 4, memory: 16Gi}
        taints: ['dedicated=special:NoSchedule']
        template:
          taints:
providers:
  sim: {type: kwok}
";
    let configuration = general(text).expect("nothing is wrong").configuration;
    let template = &configuration.workloads[0].offerings[0].template;
    assert_eq!(template["taints"], serde_json::json!(["dedicated=special:NoSchedule"]));
}
