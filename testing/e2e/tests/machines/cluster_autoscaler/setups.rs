//! Deployments as the Helm chart, eksctl's manual and Terraform modules shape them. Their groups are in `aws/eks.py`.

use serde_json::{Value, json};

fn deployment(mut container: Value) -> Value {
    let labels = json!({"app.kubernetes.io/name": "aws-cluster-autoscaler"});
    container["name"] = "main".into();
    container["image"] = "registry.example/autoscaling/cluster-autoscaler:v1.35.0".into();
    container["env"] =
        json!([{"name": "AWS_REGION", "value": "us-west-2"}, {"name": "CLUSTER", "value": "terraform"}]);

    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "autoscaler", "namespace": "kube-system"},
        "spec": {"replicas": 2, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}}},
    })
}

fn discovery(cluster: &str) -> String {
    format!(
        "--node-group-auto-discovery=asg:tag=k8s.io/cluster-autoscaler/enabled,k8s.io/cluster-autoscaler/{cluster}"
    )
}

pub(super) fn helm() -> Value {
    deployment(json!({"command": [
        "./cluster-autoscaler", "--cloud-provider=aws", "--namespace=kube-system", discovery("helm"), "--logtostderr=true",
        "--stderrthreshold=info", "--v=4", "--scale-down-unneeded-time=2s", "--scale-down-delay-after-add=0s",
    ]}))
}

/// Each with its name.
pub(super) fn all() -> [(&'static str, Vec<Value>); 5] {
    let eksctl = json!({"command": [
        "./cluster-autoscaler", "--cloud-provider=aws", "--skip-nodes-with-local-storage=false", "--expander=least-waste",
        discovery("eksctl"), "--balance-similar-node-groups", "--skip-nodes-with-system-pods=false",
    ]});
    let terraform = json!({"command": ["./cluster-autoscaler"], "args": [discovery("$(CLUSTER)"), "--expander", "priority,least-waste"]});
    let priorities = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "cluster-autoscaler-priority-expander"},
        "data": {"priorities": "10:\n  - .*\n50:\n  - .*-arm-.*\n"},
    });
    let listed = json!({"command": ["sh", "-c", "./cluster-autoscaler \\\n --nodes=1:10:workers --cores-total=0:64 --memory-total=0:512 --max-nodes-total 9"]});
    let tuned = json!({"args": [
        "--node-group-auto-discovery=asg:tag=team=ml", "--scale-down-gpu-utilization-threshold=0.3", "--expander=random",
        "--scale-down-utilization-threshold=70", "--expendable-pods-priority-cutoff", "-1", "--gpu-total=t4:0:4",
        "--startup-taint=node.cilium.io/agent-not-ready", "--max-graceful-termination-sec=120",
    ]});

    [
        ("helm", vec![helm()]),
        ("eksctl", vec![deployment(eksctl)]),
        ("terraform", vec![deployment(terraform), priorities]),
        ("listed", vec![deployment(listed)]),
        ("tuned", vec![deployment(tuned)]),
    ]
}
