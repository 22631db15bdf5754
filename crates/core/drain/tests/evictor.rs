//! Tests of the evictor on a single node, for cases that whole simulated scenarios rarely reach.

use ostler_drain::{
    ApiResponse, App, ClusterView, Drain, DrainAnnotations, DrainPod, Evictor, Replica, Roster, Settings,
    Step, drain_statuses,
};
use ostler_model::kube::{DisruptionBudget, Eviction, LabelSelector, Owner, Pod, PodSpec, Toleration};
use ostler_model::{DrainMotive, Millis, RemovalCause, SpecIx, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const NOTHING: [&str; 0] = [];

/// A node whose drain times out after ten minutes.
struct Node {
    drain: Drain,
    evictor: Evictor,
    /// What a budget for all pods allows, if there is one.
    allowed: Option<u32>,
    cause: RemovalCause,
    now: Timestamp,
}

impl ClusterView for Node {
    fn replicas(&self, _: &BTreeSet<&App>) -> BTreeMap<App, Vec<Replica>> {
        BTreeMap::new()
    }

    fn budgets(&self) -> Vec<DisruptionBudget> {
        let selector = Some(LabelSelector::default());
        let budget = |allowed| DisruptionBudget {
            namespace: "shop".into(),
            name: "all".into(),
            selector,
            allowed,
            always_allows_unhealthy: false,
        };
        self.allowed.map(budget).into_iter().collect()
    }
}

/// `web-1` belongs to the ReplicaSet `web`. Those of `operator` tolerate every taint.
fn pod(name: &str) -> DrainPod {
    let app = name.split('-').next().expect("a name");
    let everything = Toleration { key: None, value: None, effect: None, compare: None };
    let tolerations = if app == "operator" { vec![everything] } else { Vec::new() };
    let pod = Pod {
        name: name.into(),
        uid: name.into(),
        spec: SpecIx(0),
        node: Some("n".into()),
        nominated: None,
        created_at: Timestamp(0),
        terminating: false,
        ignore_reason: None,
        owner: Some(Arc::new(Owner { kind: "ReplicaSet".into(), name: app.into(), uid: app.into() })),
        eviction: Eviction::default(),
    };
    let spec = Arc::new(PodSpec { namespace: "shop".into(), tolerations, ..PodSpec::default() });
    DrainPod { pod, spec, app: None, is_ready: true, deletion_timestamp: None, wants_daemon_eviction: false }
}

fn stopping(name: &str, seconds: u64) -> DrainPod {
    let mut pod = DrainPod { deletion_timestamp: Some(Timestamp(seconds * 1000)), ..pod(name) };
    pod.pod.terminating = true;
    pod
}

impl Node {
    fn with(pods: Vec<DrainPod>) -> Self {
        let marks = DrainAnnotations {
            started_at: Some(Timestamp(0)),
            deadline: Timestamp(600_000),
            ..DrainAnnotations::default()
        };
        let drain = Drain {
            node: "n".into(),
            annotations: marks,
            is_unreachable: false,
            is_protected: false,
            pods,
            unreadable_pod: None,
        };
        Self {
            drain,
            evictor: Evictor::default(),
            allowed: None,
            cause: RemovalCause::Underused,
            now: Timestamp(0),
        }
    }

    /// Takes a step after so many seconds. Returns the evicted pods, which are gone at once, or why the drain is
    /// cancelled.
    fn after(&mut self, seconds: u64) -> Vec<String> {
        self.now = self.now + Millis::secs(seconds);
        let mut evictor = std::mem::take(&mut self.evictor);
        let permits =
            ostler_drain::PermittedDrains { nodes: [("n".into(), self.cause)].into(), ..Default::default() };

        let mut said = Vec::new();
        for step in
            evictor.step(&Settings::default(), vec![self.drain.clone()], self, &permits, true, self.now)
        {
            let mut answer = ApiResponse::Accepted;
            match step.clone() {
                Step::Evict { .. } if self.allowed == Some(0) => {
                    answer = ApiResponse::Refused { message: "no".into(), retry_after: None }
                }
                Step::Evict { pod, .. } => {
                    self.drain.pods.retain(|other| *other != *pod);
                    said.push(pod.pod.name.to_string());
                }
                Step::Annotate { annotations: marks, .. } => {
                    self.drain.annotations =
                        DrainAnnotations { roster: Roster::parse(&marks.roster.to_string()), ..marks }
                }
                Step::Cancel { reason: why, .. } => said.push(why),
                Step::RequestMove { .. } => {}
            }
            evictor.record_response(&step, answer, self.now);
        }
        self.evictor = evictor;
        said
    }

    fn is_empty(&self) -> bool {
        drain_statuses(std::slice::from_ref(&self.drain), self, &Settings::default(), self.now)[0].is_empty()
    }
}

#[test]
fn a_pod_that_comes_back_is_evicted_last_and_once_also_after_a_restart() {
    let mut node = Node::with(vec![pod("operator-1"), pod("web-1")]);
    assert_eq!(node.after(0), ["web-1"]);
    assert_eq!(node.after(1), ["operator-1"]);

    node.evictor = Evictor::default();
    node.drain.pods.push(pod("operator-2"));
    assert_eq!(node.after(1), NOTHING);
    assert!(node.is_empty());

    node.drain.pods.push(pod("operator-3"));
    assert!(!node.is_empty(), "a pod has only one successor");
    assert_eq!(node.after(1), ["operator-3"]);
}

#[test]
fn a_successor_that_its_budget_needs_keeps_the_node() {
    let mut node = Node::with(vec![pod("operator-1")]);
    node.after(0);
    node.drain.pods.push(pod("operator-2"));
    node.allowed = Some(1);
    assert!(node.is_empty());

    node.allowed = Some(0);
    assert_eq!(node.after(599), NOTHING);
    assert!(!node.is_empty());
    let why = node.after(1).concat();
    assert!(
        why.starts_with("pod shop/operator-2") && why.ends_with("the disruption budget all needs it"),
        "{why}"
    );
}

#[test]
fn pods_that_keep_arriving_cancel_the_drain() {
    let mut node = Node::with(Vec::new());
    for name in ["a", "b", "c", "d"] {
        node.drain.pods.push(pod(name));
        assert_eq!(node.after(1), [name]);
    }
    node.drain.pods.push(pod("e"));
    assert_eq!(node.after(1), ["new pods keep starting on it, such as pod shop/e"]);
}

#[test]
fn a_terminating_pod_is_awaited_until_its_deadline_whatever_the_motive() {
    for motive in [DrainMotive::Saving, DrainMotive::Mandatory] {
        let mut node = Node::with(vec![stopping("worker-1", 6000), pod("operator-1")]);
        node.drain.annotations.motive = motive;
        assert_eq!(node.after(6060), NOTHING);
        assert_eq!(node.after(1), ["operator-1"]);
        assert!(node.is_empty());
    }
}

#[test]
fn a_refused_eviction_times_out_beside_a_slow_pod() {
    let mut node = Node::with(vec![stopping("worker-1", 6000), pod("web-1")]);
    node.allowed = Some(0);
    assert_eq!(node.after(599), NOTHING);
    assert_eq!(node.after(1), ["pod shop/web-1 could not be evicted in time: no"]);
}

#[test]
fn an_annotation_on_the_node_stops_only_a_voluntary_drain() {
    let mut node = Node::with(vec![pod("web-1")]);
    node.drain.is_protected = true;
    assert_eq!(node.after(0), NOTHING);

    node.cause = RemovalCause::Requested;
    assert_eq!(node.after(0), ["web-1"]);
}

#[test]
fn a_damaged_roster_is_read_as_far_as_it_goes() {
    assert_eq!(Roster::parse("1:2,x,3:4;;:;5:6;123456789:1").to_string(), "1:2,3:4;5:6");
}
