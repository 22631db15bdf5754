//! Tests how node classes, slow prices and a cluster's zones affect the offerings of a pool with `requirements`.

use super::*;
use crate::clients::connect::ClientFactory;
use ostler_model::kube::{ARCH, Cluster, KubeNode, NODE_POOL, ZONE, node_labels};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;

/// The responses of a mock API server, by path. It has the node class `default`, which has no image for Arm, and a
/// NodePool that uses that class.
fn mock_response(path: &str) -> Option<Value> {
    let version = json!({"groupVersion": "karpenter.k8s.aws/v1", "version": "v1"});
    let kind = json!({"name": "ec2nodeclasses", "singularName": "", "kind": "EC2NodeClass", "namespaced": false, "verbs": ["get"]});
    let image = json!({"requirements": [{"key": ARCH, "operator": "In", "values": ["amd64"]}]});
    Some(match path {
        "/apis" => json!({"groups": [{"name": "karpenter.k8s.aws", "versions": [version]}]}),
        "/apis/karpenter.k8s.aws/v1" => json!({"groupVersion": version["groupVersion"], "resources": [kind]}),
        "/apis/karpenter.k8s.aws/v1/ec2nodeclasses/default" => {
            json!({"metadata": {}, "status": {"amis": [image], "subnets": [{"zone": "eu-west-1b"}]}})
        }
        "/apis/karpenter.sh/v1/nodeclaims" => json!({"metadata": {"resourceVersion": "1"}, "items": []}),
        "/apis/karpenter.sh/v1/nodepools" => {
            let class = json!({"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"});
            let spec = json!({"template": {"spec": {"nodeClassRef": class}}});
            json!({"metadata": {"resourceVersion": "1"}, "items": [{"metadata": {"name": "general"}, "spec": spec}]})
        }
        _ => return None,
    })
}

/// Starts the mock API server, and returns its URL. Requests for prices, at `/metrics`, never get a response.
fn serve() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let path = head.split([' ', '?']).nth(1).unwrap_or_default();
            if path == "/metrics" {
                std::mem::forget(stream);
                continue;
            }

            let (status, body) =
                mock_response(path).map_or(("503 Unavailable", Value::Null), |body| ("200 OK", body));
            let _ = write!(stream, "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n{body}");
        }
    });
    format!("http://{address}")
}

/// A configuration with one pool of m6g and m6i machines, which uses the node class `class` of a new mock API server.
fn configuration(directory: &Path, class: &str) -> Configuration {
    let server = serve();
    let kubeconfig = directory.join("kubeconfig");
    let access = json!({
        "clusters": [{"name": "a", "cluster": {"server": server}}], "users": [{"name": "a", "user": {}}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}], "current-context": "a",
    });
    std::fs::write(&kubeconfig, access.to_string()).expect("a file");

    let pool = json!({
        "provider": "karpenter", "max": 1, "labels": {NODE_POOL: "general"},
        "requirements": [{"key": "karpenter.k8s.aws/instance-family", "operator": "In", "values": ["m6g", "m6i"]}],
        "template": {
            "node_class": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": class},
            "node_pool": {"name": "general"},
        },
    });
    let text = json!({
        "workloads": {"prod": {"kind": "kubernetes", "kubeconfig": kubeconfig, "pools": {"general": pool}}},
        "providers": {"karpenter": {"type": "nodeclaims", "kubeconfig": kubeconfig, "prices_url": format!("{server}/metrics")}},
    });
    crate::configuration::reload::tests::configuration(&text.to_string())
}

#[tokio::test]
async fn slow_prices_do_not_hide_the_node_class_from_the_first_plan() {
    let directory = tempfile::tempdir().expect("a directory");
    let connections =
        Connections::new(Arc::new(ClientFactory::default()), configuration(directory.path(), "default"));
    let connections = Arc::new(connections.expect("connections"));
    let offers = |family: &str| {
        let config = connections.config().expect("a configuration");
        config.workloads[0].all_offerings().any(|offering| offering.id.as_str().contains(family))
    };
    assert!(offers("m6g"));

    wait_for_first_refresh(&mut spawn_refresh_task(connections.clone())).await;
    assert!(offers("m6i") && !offers("m6g"));
    assert!(offers("eu-west-1b"));
}

#[tokio::test]
async fn a_node_class_that_cannot_be_read_is_soon_tried_again() {
    let directory = tempfile::tempdir().expect("a directory");
    for (class, is_soon) in [("default", false), ("unavailable", true)] {
        let responses = fetch(&configuration(directory.path(), class), DataKind::NodeClasses, |_| true).await;
        let due = NextRefresh::after(responses.values().next().expect("an answer"), None, Millis::secs(3600));
        assert_eq!(due.at < Instant::now() + Duration::from_secs(60), is_soon, "{class}");
    }
}

fn connect(directory: &Path, class: &str) -> Connections {
    Connections::new(Arc::new(ClientFactory::default()), configuration(directory, class))
        .expect("connections")
}

#[tokio::test]
async fn without_a_node_class_the_zones_are_those_of_the_nodes() {
    let directory = tempfile::tempdir().expect("a directory");
    let connections = connect(directory.path(), "unavailable");
    let node = |zone: &str| KubeNode {
        id: zone.into(),
        labels: [(ZONE.into(), zone.into())].into(),
        taints: Vec::new(),
        unschedulable: false,
        allocatable: Default::default(),
        attach_limits: BTreeMap::new(),
        features: BTreeSet::new(),
        ready: true,
        ready_since: now(),
        created_at: now(),
        draining: false,
        protection_reason: None,
    };

    let cluster = Cluster { nodes: vec![node("eu-west-1c"), node("0")], ..Cluster::default() };
    assert!(connections.update_from_cluster(&"prod".into(), &cluster.into()));

    let setup = connections.setups().remove(0);
    let zones: BTreeSet<_> =
        setup.offerings.iter().map(|configured| configured.labels.get(ZONE).cloned()).collect();
    assert_eq!(zones, [None, Some("eu-west-1c".into())].into());
}

#[tokio::test]
async fn the_planner_expects_no_label_of_a_node_pool_that_has_another_node_class() {
    let directory = tempfile::tempdir().expect("a directory");
    for (class, label) in [("default", "general"), ("earlier", "")] {
        let connections = connect(directory.path(), class);
        let configured = connections.setups()[0].offerings[0].clone();
        connections.provider(&"karpenter".into()).expect("a provider").list().await.expect("a listing");

        let planned = connections.setups()[0].offerings[0].clone();
        assert_eq!(&*node_labels(&planned)[NODE_POOL], label);
        assert_eq!(planned.launch_hash, configured.launch_hash);
    }
}
