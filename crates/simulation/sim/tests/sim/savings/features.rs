//! What ordinary clusters have that looks like waste. Each feature adds at most six nodes that no autoscaler could save.

use super::cluster::{Cluster, GROUP, Object, ROOM, name};
use ostler_model::kube::{
    ARCH, CAPACITY_TYPE, Field, HOSTNAME, INSTANCE_TYPE, KubeNode, NodeOperator, NodeRequirement,
    NodeSelector, NodeSelectorTerm, Pod, PodSpec, Taint, TaintEffect, Toleration, VolumeConstraint,
};
use ostler_sim::kube::App;

type Feature = (&'static str, fn(&mut Cluster));

pub(super) const FEATURES: [Feature; 14] = [
    ("classes", several_classes),
    ("jobs", burst_of_jobs),
    ("upgrade", |cluster| upgrade(cluster, "upgraded", ["m6i.xlarge"; 2])),
    ("move to an unpriced type", |cluster| upgrade(cluster, "moved", ["m6i.xlarge", "unknown"])),
    ("move to a cheaper type", |cluster| upgrade(cluster, "cheaper", ["m6i.xlarge", "m6a.xlarge"])),
    ("move to a dearer type", |cluster| upgrade(cluster, "dearer", ["m6a.xlarge", "m6i.xlarge"])),
    ("system group", system_group),
    ("no requests", |cluster| (0..8).for_each(|n| _ = cluster.pod(0, "bare", Some(n % 4), 0))),
    ("resize", |cluster| late_change(cluster, "resized", ROOM, None)),
    ("annotation", |cluster| late_change(cluster, "annotated", ROOM / 3, Some(false))),
    ("leaving and stopped nodes", leaving_and_stopped_nodes),
    ("held nodes", held_nodes),
    ("local volume", local_volume),
    ("maximum", maximum),
];

pub(super) fn several_classes(cluster: &mut Cluster) {
    let classes: [(&str, &[_]); 3] = [
        ("spot", &[(CAPACITY_TYPE, "spot")]),
        ("arm", &[(ARCH, "arm64"), (INSTANCE_TYPE, "m6g.xlarge")]),
        ("burstable", &[(INSTANCE_TYPE, "t3.xlarge")]),
    ];
    for (pool, labels) in classes {
        let pool = if cluster.random.chance(50) { pool } else { "main" };
        let node = cluster.node(0, pool, labels);
        (0..3).for_each(|_| _ = cluster.pod(0, "web", Some(node), ROOM / 3));
    }
}

/// They run on spot nodes, and have another scheduler.
pub(super) fn burst_of_jobs(cluster: &mut Cluster) {
    let start = cluster.some_time();
    for n in 0..cluster.random.between(2, 5) {
        let end = start + cluster.random.between(600, 7200);
        let node = cluster.node(start + 60, "main", &[(CAPACITY_TYPE, "spot")]);
        cluster.nodes[node].delete(end);

        let job = cluster.pod(start, &format!("job-{n}"), None, ROOM);
        job.change(start, |(_, spec)| spec.scheduler = "volcano".into());
        job.change(start + 65, |(pod, _)| pod.node = Some(name(node).as_str().into())).delete(end);
    }
}

/// So many empty nodes, and so many pairs of half-full ones.
pub(super) fn waste(cluster: &mut Cluster, empty: u64, pairs: u64) {
    (0..empty).for_each(|_| _ = cluster.node(0, "main", &[]));
    for _ in 0..2 * pairs {
        let node = cluster.node(0, "main", &[]);
        cluster.pod(0, "spread", Some(node), ROOM / 2);
    }
}

fn upgrade(cluster: &mut Cluster, pool: &str, [before, after]: [&str; 2]) {
    let start = cluster.some_time();
    for at in [start, start + 600] {
        let old = dedicated_node(cluster, 0, pool, &[(INSTANCE_TYPE, before)]);
        let new = dedicated_node(cluster, at, pool, &[(INSTANCE_TYPE, after)]);
        cluster.nodes[old].change(at + 60, |node| node.unschedulable = true).delete(at + 500);

        dedicated_pod(cluster, 0, pool, old, ROOM).delete(at + 200);
        dedicated_pod(cluster, at + 200, pool, new, ROOM);
    }
}

/// It has three nodes, except while a lost one is replaced.
fn system_group(cluster: &mut Cluster) {
    let lost_at = cluster.some_time();
    let nodes =
        [0, 0, 0, lost_at + 300].map(|at| dedicated_node(cluster, at, "system", &[(GROUP, "system")]));

    dedicated_pod(cluster, 0, "system", nodes[0], 100);
    cluster.nodes[nodes[2]].delete(lost_at);
}

/// Three pods need a node each, until they are small and may be evicted. A rollout then puts them on one.
fn late_change(cluster: &mut Cluster, pool: &str, millicores: i64, safe: Option<bool>) {
    let at = cluster.some_time();
    let nodes = [0; 3].map(|_| dedicated_node(cluster, 0, pool, &[]));
    for node in nodes {
        let pod = dedicated_pod(cluster, 0, pool, node, millicores)
            .change(0, |(pod, _)| pod.eviction.safe_to_evict = safe);
        pod.change(at, |(pod, spec)| {
            pod.eviction.safe_to_evict = None;
            spec.requests = App::new(pool, 0, ROOM / 3, ROOM / 3).spec.requests;
        });
        pod.delete(at + 600);
        dedicated_pod(cluster, at + 600, pool, nodes[0], ROOM / 3);
    }
    nodes[1..].iter().for_each(|&node| cluster.nodes[node].delete(at + 660));
}

fn leaving_and_stopped_nodes(cluster: &mut Cluster) {
    let [leaving, stopped] = [0; 2].map(|_| cluster.node(0, "main", &[]));
    let leave = |node: &mut KubeNode| {
        add_taint(node, "ToBeDeletedByClusterAutoscaler");
        node.protection_reason = Some("another autoscaler removes it".into());
    };
    cluster.nodes[leaving].change(0, leave).delete(60);

    let at = cluster.some_time();
    cluster.pod(0, "nightly", Some(stopped), ROOM).delete(at);
    cluster.nodes[stopped].change(at + 60, |node| {
        add_taint(node, "node.cloudprovider.kubernetes.io/shutdown");
        node.ready = false;
    });
}

fn held_nodes(cluster: &mut Cluster) {
    let at = cluster.some_time();
    let protected = dedicated_node(cluster, at, "held", &[]);
    cluster.nodes[protected].change(at + 30, |node| node.protection_reason = Some("an annotation".into()));

    let cordoned = cluster.node(0, "main", &[]);
    cluster.nodes[cordoned].change(at, |node| node.unschedulable = true);
    cluster.pod(0, "debugged", Some(cordoned), ROOM).delete(at + 7200);
}

fn local_volume(cluster: &mut Cluster) {
    let at = cluster.some_time();
    let node = cluster.node(at, "main", &[]);
    let on_host = NodeRequirement {
        field: Field::Label(HOSTNAME.into()),
        operator: NodeOperator::In,
        values: vec![name(node).into()],
    };
    let nodes = Some(NodeSelector(vec![NodeSelectorTerm { requirements: vec![on_host] }]));
    let volume =
        VolumeConstraint::Bound { volume: "data".into(), driver: "".into(), nodes, exclusive: false };

    cluster.pod(at + 10, "database", Some(node), ROOM).change(at + 10, |(_, spec)| spec.volumes.push(volume));
}

/// One pod waits all day, and another until the maximum is raised.
fn maximum(cluster: &mut Cluster) {
    let at = cluster.some_time();
    let node = cluster.node(at, "main", &[]);

    cluster.pod(0, "queued", None, ROOM);
    cluster
        .pod(600, "queued", None, ROOM)
        .change(at + 5, |(pod, _)| pod.node = Some(name(node).as_str().into()));
}

fn add_taint(node: &mut KubeNode, key: &str) {
    node.taints.push(Taint { key: key.into(), value: "".into(), effect: TaintEffect::NoSchedule });
}

fn dedicated_node(cluster: &mut Cluster, at: u64, pool: &str, labels: &[(&str, &str)]) -> usize {
    let node = cluster.node(at, pool, &[labels, &[("team", pool)]].concat());
    cluster.nodes[node].change(at, |node| add_taint(node, "dedicated"));
    node
}

fn dedicated_pod<'c>(
    cluster: &'c mut Cluster,
    at: u64,
    pool: &str,
    node: usize,
    millicores: i64,
) -> &'c mut Object<(Pod, PodSpec)> {
    cluster.pod(at, pool, Some(node), millicores).change(at, |(_, spec)| {
        spec.node_selector.insert("team".into(), pool.into());
        spec.tolerations.push(Toleration {
            key: Some("dedicated".into()),
            value: None,
            effect: None,
            compare: None,
        });
    })
}
