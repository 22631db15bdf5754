//! `ostler init --from-karpenter` and `--from-cluster-api` with manifests in files.

use crate::harness::TestEnv;
use expect_test::expect;

const NODE_POOL: &str = "# Our nodes.
---
{apiVersion: karpenter.k8s.aws/v1, kind: EC2NodeClass, metadata: {name: default}}
---
apiVersion: karpenter.sh/v1
kind: NodePool
metadata:
  name: general
spec:
  template:
    spec:
      nodeClassRef: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
      expireAfter: 168h
  limits:
    memory: 1000Gi
";

fn test_env(manifests: &str) -> TestEnv {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("nodes.yaml"), manifests).expect("a file");
    std::fs::write(test_env.path().join("types.txt"), "m7i.large 2 8Gi 0.1 a\n").expect("a file");
    test_env
}

const CONVERT: &str = "init --from-karpenter -f nodes.yaml --instance-types types.txt";

#[test]
fn node_pools_are_read_from_a_file() {
    test_env(NODE_POOL).check(CONVERT, expect![[r##"
        # Converted from Karpenter's NodePools. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
        # docs/providers/karpenter.md shows how to switch with `ostler handover`, and how to go back.
        #
        # Not converted, or not exactly:
        # - NodePool general: If Karpenter has the feature gate `NodeRepair`, which Ostler could not find out, Karpenter replaces nodes with conditions such as `KernelReady=False`. Ostler keeps those nodes. To change that: list the conditions in `repair.conditions`
        # - Unlike Karpenter, Ostler lets Jobs finish and keeps pods without a controller. See `scale_down.let_jobs_finish` and `uncontrolled`
        # - Nodes that have drifted from their NodePool are renewed only with `replace_outdated`, also if they did so before the switch
        workloads:
          cluster:
            buy_for_preferences: true
            expander: cost
            kind: kubernetes
            pools:
              general:
                labels: {karpenter.sh/nodepool: general, ostler.dev/nodepool: general}
                limits: {resources: {memory: "1000Gi"}}
                max: 125
                max_age: "168h"
                provider: karpenter
                requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [m7i.large]}]
                scale_down: {consolidate_after: "0s"}
                template:
                  node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
                  node_pool: {name: general}
            scale_down:
              budgets: {general-1: {labels: {ostler.dev/nodepool: general}, nodes: "10%"}}
              local_storage: true
        providers:
          karpenter:
            type: nodeclaims
            prices: |
              m7i.large 2 8Gi 0.1 a
        --- stderr
        note: NodePool general: If Karpenter has the feature gate `NodeRepair`, which Ostler could not find out, Karpenter replaces nodes with conditions such as `KernelReady=False`. Ostler keeps those nodes. To change that: list the conditions in `repair.conditions`
        note: Unlike Karpenter, Ostler lets Jobs finish and keeps pods without a controller. See `scale_down.let_jobs_finish` and `uncontrolled`
        note: Nodes that have drifted from their NodePool are renewed only with `replace_outdated`, also if they did so before the switch
        --- exit 0
    "##]]);
}

#[test]
fn a_list_and_no_break_spaces_give_the_same() {
    let converted = |manifests: &str| {
        let test_env = test_env(manifests);
        test_env.shown(&test_env.command(CONVERT).output().expect("it runs"))
    };
    let pool = NODE_POOL.rsplit("---\n").next().expect("a document");
    let class = NODE_POOL.lines().nth(2).expect("the node class");
    let list = format!("kind: List\nitems:\n- {class}\n- {}", pool.replace('\n', "\n  "));
    for other in [list, NODE_POOL.replace("  ", "\u{a0}\u{a0}"), NODE_POOL.replace('\n', "\r\n")] {
        assert_eq!(converted(&other), converted(NODE_POOL), "{other}");
    }
}

#[test]
fn bad_manifests_are_refused_with_their_line() {
    let refusal = |(good, bad): (&str, &str)| {
        let test_env = test_env(&NODE_POOL.replace(good, bad));
        test_env.shown(&test_env.command(CONVERT).output().expect("it runs"))
    };
    let mistakes = [
        ("1000Gi", "1000"),
        ("168h", "5M"),
        ("168h", "168h: ["),
        ("sh/v1", "sh/v1beta1"),
        ("kind: NodePool", "kind: Other"),
        ("nodeClassRef", "nodeClass"),
    ];
    expect![[r#"
        --- stderr
        error: nodes.yaml:15: NodePool general: spec.limits.memory is `1000`, which is 1000 bytes in Kubernetes, but may mean 1000Gi; write the unit [OSTLER-U030]
        --- exit 3
        --- stderr
        error: nodes.yaml:13: NodePool general: spec.template.spec.expireAfter is `5M`, which may mean minutes or months; write `m` for minutes, or `h` for hours [OSTLER-U030]
        --- exit 3
        --- stderr
        error: not valid YAML: mapping values are not allowed in this context [OSTLER-C002]
          --> nodes.yaml:13:24
        13 |       expireAfter: 168h: [
           |                        ^
         hint: check this line and the one above it for indentation, a missing `:`, or an open quote or bracket

        1 error
        --- exit 3
        --- stderr
        error: nodes.yaml:5: NodePool general: apiVersion must be karpenter.sh/v1; upgrade Karpenter first [OSTLER-U030]
        --- exit 3
        --- stderr
        error: there is no NodePool of karpenter.sh/v1 to convert [OSTLER-U030]
        --- exit 3
        --- stderr
        error: nodes.yaml:11: NodePool general: spec.template.spec.nodeClassRef has no `group` [OSTLER-U030]
        --- exit 3
    "#]].assert_eq(&mistakes.map(refusal).concat());
}

#[test]
fn machine_deployments_are_read_from_a_file() {
    let deployment = "apiVersion: cluster.x-k8s.io/v1beta2
kind: MachineDeployment
metadata:
  name: general
  namespace: clusters
  annotations:
    cluster.x-k8s.io/cluster-api-autoscaler-node-group-min-size: '1'
    cluster.x-k8s.io/cluster-api-autoscaler-node-group-max-size: '5'
    capacity.cluster-autoscaler.kubernetes.io/cpu: '4'
    capacity.cluster-autoscaler.kubernetes.io/memory: 16Gi
spec: {clusterName: prod}
";
    test_env(deployment).check("init --from-cluster-api -f .", expect![[r##"
        # Nodes from Cluster API, see docs/providers/cluster-api.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.
        # Before you start Ostler without --shadow, stop Cluster Autoscaler.
        #
        # Not converted, or not exactly:
        # - the workload has no `kubeconfig`, so Ostler watches the default context or the cluster that it runs in. If the machines join another cluster, set it to a file from `clusterctl get kubeconfig prod`
        workloads:
          cluster:
            kind: kubernetes
            pools:
              general:
                max: 5
                min: 1
                provider: machines
                resources: {cpu: 4, memory: "16Gi"}
                template: {machine_deployment: general}
        providers:
          machines: {namespace: clusters, type: cluster-api}
        --- stderr
        note: the workload has no `kubeconfig`, so Ostler watches the default context or the cluster that it runs in. If the machines join another cluster, set it to a file from `clusterctl get kubeconfig prod`
        --- exit 0
    "##]]);
    test_env(&deployment.replace("16Gi", "16GB")).check("init --from-cluster-api -f nodes.yaml", expect![[r#"
        --- stderr
        error: nodes.yaml:10: MachineDeployment general: metadata.annotations.capacity.cluster-autoscaler.kubernetes.io/memory is `16GB`, which may mean `16G` (powers of 1000) or `16Gi` (powers of 1024); write one of them [OSTLER-U030]
        --- exit 3
    "#]]);
}
