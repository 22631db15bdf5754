//! A builder with which a test describes one day of a cluster, change by change. Times are in seconds.

use ostler_kube_sim::nodes;
use ostler_kube_sim::random::Random;
use ostler_model::kube::{
    self, ARCH, CAPACITY_TYPE, DaemonSetTemplate, INSTANCE_TYPE, KubeNode, NODE_POOL, Owner, Pod, PodSpec,
    ZONE,
};
use ostler_model::{Labels, Millis, Offering, Pool, Price, Quantity, SpecIx, Timestamp, WorkloadState};
use ostler_sim::kube::App;
use ostler_sim::recorded::{History, HistoryBuilder};
use ostler_wire::changes::{Differ, Kind};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const DAY: u64 = 24 * 3600;
pub(super) const GROUP: &str = "eks.amazonaws.com/nodegroup";
/// The millicores that a node has beside its DaemonSet and its static pod.
pub(super) const ROOM: i64 = 3000;
const START: Timestamp = Timestamp(1_790_000_000_000);

pub(super) fn price(labels: &Labels) -> Option<Price> {
    let on_demand = match &*labels[INSTANCE_TYPE] {
        "m6i.xlarge" => 200_000,
        "m6a.xlarge" | "m6g.xlarge" | "t3.xlarge" => 150_000,
        _ => return None,
    };
    Some(Price(if &*labels[CAPACITY_TYPE] == "spot" { on_demand / 3 } else { on_demand }))
}

/// The versions of an object, each from its time on.
pub(super) struct Object<T>(BTreeMap<u64, Option<T>>);

impl<T: Clone> Object<T> {
    fn at(&self, second: u64) -> Option<T> {
        self.0.range(..=second).next_back()?.1.clone()
    }

    pub(super) fn change(&mut self, second: u64, change: impl FnOnce(&mut T)) -> &mut Self {
        let mut next = self.at(second).expect("it exists");
        change(&mut next);
        self.0.insert(second, Some(next));
        self
    }

    pub(super) fn delete(&mut self, second: u64) {
        self.0.insert(second, None);
    }
}

pub(super) struct Cluster {
    pub(super) random: Random,
    pub(super) nodes: Vec<Object<KubeNode>>,
    pods: Vec<Object<(Pod, PodSpec)>>,
    has_karpenter: bool,
}

impl Cluster {
    /// It begins with full nodes, whose pods would fit on fewer if the pods of DaemonSets and static ones took no room.
    pub(super) fn new(seed: u64) -> Self {
        let random = Random::stream(seed, "waste");
        let mut cluster =
            Self { random, nodes: Vec::new(), pods: Vec::new(), has_karpenter: seed.is_multiple_of(2) };
        for _ in 0..4 {
            let node = cluster.node(0, "main", &[]);
            (0..3).for_each(|_| _ = cluster.pod(0, "web", Some(node), ROOM / 3));
        }
        cluster
    }

    pub(super) fn some_time(&mut self) -> u64 {
        self.random.between(3600, DAY - 3 * 3600)
    }

    pub(super) fn node(&mut self, second: u64, pool: &str, labels: &[(&str, &str)]) -> usize {
        let is_dynamic = self.has_karpenter && labels.iter().all(|(key, _)| *key != GROUP);
        let usual = [
            (if is_dynamic { NODE_POOL } else { GROUP }, pool),
            (INSTANCE_TYPE, "m6i.xlarge"),
            (CAPACITY_TYPE, "on-demand"),
            (ARCH, "amd64"),
            (ZONE, *self.random.pick(&["us-east-1a", "us-east-1b"])),
        ];
        let resources = [("cpu", 4), ("memory", 16 << 30), ("pods", 58)];
        let offering = Offering {
            labels: usual.iter().chain(labels).map(|&(key, value)| (key.into(), value.into())).collect(),
            resources: resources.into_iter().map(|(name, amount)| (name, Quantity::units(amount))).collect(),
            ..Offering::from_plain_pool(Pool::from_name(pool))
        };

        let template = KubeNode { labels: offering.labels.clone(), ..nodes::template(&offering) };
        let node = nodes::with_name(template, &name(self.nodes.len()));
        self.nodes.push(Object([(second, Some(node))].into()));
        self.nodes.len() - 1
    }

    pub(super) fn pod(
        &mut self,
        second: u64,
        app: &str,
        node: Option<usize>,
        millicores: i64,
    ) -> &mut Object<(Pod, PodSpec)> {
        let kind = if app.starts_with("job") { "Job" } else { "ReplicaSet" };
        let pod = pod(kind, app, self.pods.len(), node, millicores);
        self.pods.push(Object([(second, Some(pod))].into()));
        self.pods.last_mut().expect("it was just added")
    }

    pub(super) fn record(&self) -> History {
        let changes = self
            .nodes
            .iter()
            .flat_map(|node| node.0.keys())
            .chain(self.pods.iter().flat_map(|pod| pod.0.keys()));
        let mut differ = Differ::default();
        let mut reading = HistoryBuilder::new("prod".into(), Kind::Kubernetes);

        for second in BTreeSet::from_iter(changes.copied().chain([DAY])) {
            let state =
                WorkloadState { cluster: Some(Arc::new(self.at(second))), ..WorkloadState::default() };
            reading.add(differ.diff_state(START + Millis::secs(second), &state));
        }
        reading.finish().expect("it has frames")
    }

    fn at(&self, second: u64) -> kube::Cluster {
        let mut cluster = kube::Cluster::default();
        let tolerations = vec![kube::Toleration { key: None, value: None, effect: None, compare: None }];
        cluster.specs.push(PodSpec { tolerations, ..App::new("agent", 0, 0, 0).spec });
        cluster.daemon_sets.push(DaemonSetTemplate { name: "default/agent".into(), spec: SpecIx(0) });

        let mut pods = Vec::from_iter(self.pods.iter().filter_map(|pod| pod.at(second)));
        for (n, node) in self.nodes.iter().enumerate().filter_map(|(n, node)| Some((n, node.at(second)?))) {
            cluster.nodes.push(node);
            pods.extend([pod("DaemonSet", "agent", n, Some(n), 900), pod("Node", "proxy", n, Some(n), 100)]);
        }
        for (pod, spec) in pods {
            cluster.pods.push(Pod { spec: SpecIx::from(cluster.specs.len()), ..pod });
            cluster.specs.push(spec);
        }
        cluster
    }
}

pub(super) fn name(node: usize) -> String {
    format!("host-{node}")
}

fn pod(kind: &str, app: &str, number: usize, node: Option<usize>, millicores: i64) -> (Pod, PodSpec) {
    let uid: Arc<str> = format!("{app}-{number}").into();
    let pod = Pod {
        name: uid.clone(),
        uid,
        spec: SpecIx(0),
        node: node.map(|node| name(node).as_str().into()),
        nominated: None,
        created_at: START,
        terminating: false,
        ignore_reason: None,
        owner: Some(Arc::new(Owner { kind: kind.into(), name: app.into(), uid: app.into() })),
        eviction: Default::default(),
    };
    (pod, App::new(app, 0, millicores, millicores).spec)
}
