//! Tests that the archive records the pods of a removed node, whether Ostler or somebody else has removed it.

use super::{ArchiveRecorder, ClusterView};
use expect_test::expect;
use ostler_lifecycle::{Event, Instance};
use ostler_model::kube::{Cluster, KubeNode, Pod};
use ostler_model::{CloudId, Labels, NodeKind, RemovalCause, Resources, SpecIx, Timestamp};
use ostler_planner::Report;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// One managed node, and the archive that follows it.
struct World {
    archive: ArchiveRecorder,
    record: Instance,
    cluster: Cluster,
    notice: Option<&'static str>,
    journal: Vec<String>,
}

impl World {
    /// The node `n` runs the pods `web` and `job`.
    fn new() -> Self {
        let mut record =
            Instance::adopted("i".into(), 1, "p".into(), NodeKind::Worker, "m".into(), Timestamp(0));
        record.transition(&Event::NodeUp { node: "n".into() }, Timestamp(0)).expect("it is legal");
        let node = KubeNode {
            id: "n".into(),
            labels: Labels::new(),
            taints: Vec::new(),
            unschedulable: false,
            allocatable: Resources::default(),
            attach_limits: BTreeMap::new(),
            features: BTreeSet::new(),
            ready: true,
            ready_since: Timestamp(0),
            created_at: Timestamp(0),
            draining: false,
            protection_reason: None,
        };
        let cluster = Cluster { nodes: vec![node], pods: vec![pod("web"), pod("job")], ..Cluster::default() };
        let mut world =
            Self { archive: ArchiveRecorder::default(), record, cluster, notice: None, journal: Vec::new() };
        world.plan_at(0);
        world
    }

    fn delete_pod(&mut self, name: &str) {
        self.cluster.pods.retain(|pod| *pod.name != *name);
    }

    fn apply(&mut self, event: &Event) {
        self.record.transition(event, Timestamp(1)).expect("it is legal");
    }

    fn drain(&mut self, cause: RemovalCause) {
        self.apply(&Event::DrainRequested { cause, deadline: None, starting: None });
    }

    fn plan_at(&mut self, seconds: u64) {
        let report =
            json!({"at": seconds * 1000, "pools": [], "instances": [], "unplaced": [], "faults": []});
        let report: Report = serde_json::from_value(report).expect("a report");
        let machine = CloudId::from("m");
        let lines = self.archive.update_disruptions(&ClusterView {
            workload: &"prod".into(),
            cluster: &Arc::new(self.cluster.clone()),
            notices: self.notice.iter().map(|&notice| (&machine, notice)).collect(),
            records: &BTreeMap::from([(self.record.id(), &self.record)]),
            changes: &[],
            report: &report,
        });
        self.journal.extend(lines.into_iter().map(|line| format!("{seconds} s: {}\n", line.message)));
    }

    fn archived_pods(&self) -> Vec<String> {
        let disruptions = self.archive.snapshot().head.recent;
        let nodes = disruptions.into_iter().flat_map(|disruption| disruption.nodes);
        nodes.flat_map(|node| node.pods).map(|pod| pod.name).collect()
    }
}

fn pod(name: &str) -> Pod {
    Pod {
        name: name.into(),
        uid: name.into(),
        spec: SpecIx(0),
        node: Some("n".into()),
        nominated: None,
        created_at: Timestamp(0),
        terminating: false,
        ignore_reason: None,
        owner: None,
        eviction: Default::default(),
    }
}

#[test]
fn a_pod_that_karpenter_evicts_before_ostler_hears_of_the_interruption_is_recorded() {
    let mut world = World::new();
    world.delete_pod("job");
    world.plan_at(100);
    world.delete_pod("web");
    world.plan_at(200);
    world.notice = Some("spot interruption");
    world.plan_at(205);
    world.drain(RemovalCause::Reclaimed);
    world.plan_at(300);
    world.apply(&Event::MachineGone { cause: RemovalCause::Reclaimed });
    world.plan_at(310);

    assert_eq!(world.archived_pods(), ["/web"], "the Job had finished long before");
    expect![[r#"
        300 s: draining node n of p: spot interruption
        300 s: pod /web left node n: spot interruption
    "#]]
    .assert_eq(&world.journal.concat());
}

#[test]
fn the_pods_of_a_deleted_node_are_recorded_without_a_drain() {
    let mut world = World::new();
    world.cluster.nodes.clear();
    world.plan_at(100);
    world.delete_pod("web");
    world.plan_at(140);
    world.apply(&Event::NodeGone { cause: RemovalCause::NodeLost });
    world.plan_at(900);
    world.plan_at(910);

    assert_eq!(world.archived_pods(), ["/web", "/job"]);
    expect![[r#"
        900 s: pod /web left node n: the node disappeared from the cluster
        900 s: pod /job left node n: the node disappeared from the cluster
    "#]]
    .assert_eq(&world.journal.concat());
}

#[test]
fn a_pod_that_left_before_a_drain_of_ostlers_choice_is_not_recorded() {
    let mut world = World::new();
    world.delete_pod("job");
    world.plan_at(100);
    world.drain(RemovalCause::Underused);
    world.plan_at(101);
    assert_eq!(world.archived_pods(), ["/web"]);
}

#[test]
fn a_node_that_is_handed_back_is_no_disruption() {
    let mut world = World::new();
    world.apply(&Event::MachineGone { cause: RemovalCause::HandedBack });
    world.plan_at(100);
    assert_eq!((world.archived_pods(), world.journal), (vec![], vec![]));
}
