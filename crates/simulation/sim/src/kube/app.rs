//! Deployments and Jobs, and the controllers that keep their pods.

use super::VirtualKube;
use ostler_config::scenario::{DaemonSet, Pods};
use ostler_kube_sim::replica_set::{Replica, sort_for_deletion};
use ostler_model::kube::{
    AffinityTerm, Eviction, LabelSelector, Owner, PODS, PodSpec, Spread, Taint, Toleration,
};
use ostler_model::{Millis, NodeId, Quantity, Timestamp};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// So many equal pods, made again when one is evicted.
#[derive(Debug, Clone)]
pub struct App {
    /// What each asks for.
    pub spec: PodSpec,
    /// Those of the second pod, the third and so on, in a StatefulSet whose pods have their own volumes.
    pub further_specs: Vec<Arc<PodSpec>>,
    pub replicas: usize,
    /// Its kind of controller; `None`: nothing makes them again.
    pub owner: Option<&'static str>,
    /// The controller of a recorded app, which may have other apps too.
    pub controller: Option<Arc<Owner>>,
    /// What speaks for and against moving them.
    pub eviction: Eviction,
    /// If it has one replica, that moves by starting its successor first.
    pub surges: bool,
    /// Why they wait for something else than room.
    pub ignored: Option<&'static str>,
    /// A PodDisruptionBudget: so many must be there.
    pub min_available: Option<usize>,
    /// Time from the placement of a pod until it is available.
    pub startup: Millis,
    /// Time from the deletion or eviction of a pod until it has stopped.
    pub grace_period: Millis,
    /// Its pods stay terminating after that.
    pub is_stuck: bool,
    /// The `nodeName` in its template.
    pub node_name: Option<NodeId>,
}

impl App {
    fn own_spec(&self, pod: &PodState) -> Option<&Arc<PodSpec>> {
        self.further_specs.get(pod.ordinal.checked_sub(1)?)
    }

    /// Pods of a ReplicaSet that ask for `cpu` thousandths of a core and `memory` MiB.
    pub fn new(name: &str, replicas: usize, cpu: i64, memory: i64) -> Self {
        let requests = [
            ("cpu", Quantity::ten_thousandths(i128::from(cpu) * 10)),
            ("memory", Quantity::units(memory << 20)),
            (PODS, Quantity::ONE),
        ];
        let spec = PodSpec {
            namespace: "default".into(),
            labels: [("app".into(), name.into())].into(),
            requests: requests.into_iter().collect(),
            scheduler: "default-scheduler".into(),
            ..PodSpec::default()
        };
        let (owner, eviction) = (Some("ReplicaSet"), Eviction::default());
        let (startup, grace_period) = (Millis(0), Millis(0));
        Self {
            spec,
            further_specs: Vec::new(),
            replicas,
            owner,
            controller: None,
            eviction,
            surges: false,
            ignored: None,
            min_available: None,
            startup,
            grace_period,
            is_stuck: false,
            node_name: None,
        }
    }
}

/// Where the pods of an event may run; what it does not say is as before.
fn constrain(spec: &mut PodSpec, event: &Pods) {
    let same_app = || Some(LabelSelector { labels: spec.labels.clone(), ..LabelSelector::default() });
    let apart = |topology: &String| AffinityTerm {
        selector: same_app(),
        namespaces: [spec.namespace.clone()].into(),
        namespace_selector: None,
        topology: topology.as_str().into(),
    };
    let even = |topology: &String| Spread {
        topology: topology.as_str().into(),
        max_skew: 1,
        min_domains: event.min_domains,
        selector: same_app(),
        honor_affinity: true,
        honor_taints: false,
    };
    let (anti_affinity, spread) = (event.anti_affinity.as_ref().map(apart), event.spread.as_ref().map(even));
    if let Some(term) = anti_affinity {
        spec.anti_affinity = vec![term];
    }
    if let Some(spread) = spread {
        spec.spread = vec![spread];
    }
    if !event.node_selector.is_empty() {
        spec.node_selector = event.node_selector.clone();
    }
    if !event.tolerations.is_empty() {
        spec.tolerations = event.tolerations.iter().map(toleration).collect();
    }
    if event.tolerates_all {
        spec.tolerations = vec![Toleration { key: None, value: None, effect: None, compare: None }];
    }
}

fn toleration(taint: &Taint) -> Toleration {
    let (key, value) = (Some(taint.key.clone()), Some(taint.value.clone()));
    Toleration { key, value, effect: Some(taint.effect), compare: None }
}

/// The spec of the pods of a DaemonSet.
pub(super) fn daemon(event: &DaemonSet) -> PodSpec {
    let mut spec = App::new("daemon", 0, 0, 0).spec;
    spec.requests.0.extend(event.requests.0.0.clone());
    let tolerations = event.tolerations.iter().map(toleration).collect();
    PodSpec { node_selector: event.node_selector.clone(), tolerations, ..spec }
}

/// A pod.
#[derive(Debug, Clone)]
pub struct PodState {
    pub(super) app: Arc<str>,
    /// Pods are numbered in the order in which they were created.
    pub(super) number: usize,
    /// Its place in the app's `further_specs`, counted from 1. Other pods have 0.
    ordinal: usize,
    pub(super) created_at: Timestamp,
    /// The pod's old spec, during a rolling update.
    pub(super) old_spec: Option<Arc<PodSpec>>,
    /// When it has started, once it has a node.
    pub(super) available_at: Option<Timestamp>,
    /// Where it is.
    pub node: Option<NodeId>,
    pub(super) deletion_cost: i32,
}

impl PodState {
    pub(super) fn is_available(&self, now: Timestamp) -> bool {
        self.available_at.is_some_and(|at| at <= now)
    }
}

impl VirtualKube {
    pub(super) fn scale(&mut self, event: &Pods) {
        if event.rollout {
            self.begin_rollout(&event.app);
        }

        let node_name = self.pods_of(&event.app).find_map(|(_, pod)| pod.node.clone());
        let new = || App::new(&event.app, 0, 0, 0);
        let app = self.apps.entry(event.app.as_str().into()).or_insert_with(new);
        app.replicas = event.replicas as usize;
        app.min_available = event.min_available.map(|least| least as usize).or(app.min_available);
        app.owner = Some(match () {
            () if event.job => "Job",
            () if event.runs_once => "Workflow",
            () => "ReplicaSet",
        });
        app.eviction.runs_once = event.runs_once;
        app.spec.requests.0.extend(event.requests.0.0.clone());
        app.spec.priority = event.priority.unwrap_or(app.spec.priority);
        app.surges = event.surge.unwrap_or(app.surges) && !event.job && !event.runs_once;
        app.startup = event.startup.unwrap_or(app.startup);
        app.grace_period = event.grace_period.unwrap_or(app.grace_period);
        app.is_stuck = event.stuck.unwrap_or(app.is_stuck);
        if event.node_name {
            app.node_name = node_name;
        }
        app.ignored = event.gated.then_some("it has a scheduling gate");
        app.spec.group = event.gang.then(|| event.app.as_str().into());
        constrain(&mut app.spec, event);
    }

    /// The pods that exist keep their spec, and are replaced by and by.
    pub(super) fn begin_rollout(&mut self, name: &str) {
        let Some(app) = self.apps.get(name) else { return };
        let spec = Arc::new(app.spec.clone());
        for pod in self.pods.values_mut().filter(|pod| *pod.app == *name) {
            let own = app.own_spec(pod).unwrap_or(&spec);
            pod.old_spec.get_or_insert_with(|| own.clone());
        }
    }

    pub(super) fn spec_of<'s>(&'s self, pod: &'s PodState) -> &'s PodSpec {
        pod.old_spec.as_deref().unwrap_or_else(|| {
            let app = &self.apps[&pod.app];
            app.own_spec(pod).map_or(&app.spec, |own| own)
        })
    }

    fn free_ordinal(&self, app: &str) -> usize {
        let last = self.apps.get(app).map_or(0, |app| app.further_specs.len());
        if last == 0 {
            return 0;
        }

        let current = self.pods.values().filter(|pod| *pod.app == *app && pod.old_spec.is_none());
        let taken: BTreeSet<usize> = current.map(|pod| pod.ordinal).collect();
        (0..=last).find(|ordinal| !taken.contains(ordinal)).unwrap_or(0)
    }

    /// Controllers create the pods that are missing, and delete those that are too many.
    pub(super) fn reconcile(&mut self, now: Timestamp) {
        let mut by_app: BTreeMap<&Arc<str>, Vec<(&Arc<str>, &PodState)>> =
            self.apps.keys().map(|name| (name, Vec::new())).collect();
        self.pods.iter().for_each(|(name, pod)| by_app.entry(&pod.app).or_default().push((name, pod)));
        let (mut deleted, mut missing) = (Vec::new(), Vec::new());
        for (app, pods) in by_app {
            let replicas = self.apps.get(app).map_or(0, |app| app.replicas);
            let available = pods.iter().filter(|(_, pod)| pod.is_available(now)).count();
            let (old, new): (Vec<_>, Vec<_>) = pods.into_iter().partition(|(_, pod)| pod.old_spec.is_some());
            let starting = old.iter().filter(|(_, pod)| !pod.is_available(now)).count();
            let may_go = (starting + available.saturating_sub(replicas - replicas / 4)).min(old.len());
            let room = (replicas + replicas.div_ceil(4)).saturating_sub(old.len() - may_go);
            missing.push((app.clone(), replicas.min(room).saturating_sub(new.len())));
            let surplus = new.len().saturating_sub(replicas);
            deleted.extend(self.first_to_go(new, surplus, now).chain(self.first_to_go(old, may_go, now)));
        }
        deleted.iter().for_each(|name| self.terminate(now, name));
        for (app, count) in missing {
            for _ in 0..count {
                self.create(now, &app);
            }
        }
    }

    /// Returns the name of the new pod.
    pub(super) fn create(&mut self, now: Timestamp, app: &Arc<str>) -> Arc<str> {
        self.made += 1;
        let (app, number) = (app.clone(), self.made);
        let name: Arc<str> = format!("{app}-{number:05}").into();
        let ordinal = self.free_ordinal(&app);
        let pod = PodState {
            app,
            number,
            ordinal,
            created_at: now,
            old_spec: None,
            available_at: None,
            node: None,
            deletion_cost: 0,
        };
        self.pods.insert(name.clone(), pod);
        self.touch();
        name
    }

    /// Without a grace period.
    pub(super) fn delete(&mut self, pod: &str) {
        self.pods.remove(pod);
        self.terminating.remove(pod);
        self.touch();
    }

    /// Records how many pods of each app are available.
    pub(super) fn count(&mut self, now: Timestamp) {
        let available = available_by_app(&self.pods, now);
        for (name, app) in &self.apps {
            let available = available.get(&**name).copied().unwrap_or(0);
            if available >= app.replicas || self.fewest.contains_key(name) {
                let fewest = self.fewest.entry(name.clone()).or_insert(available);
                *fewest = available.min(*fewest);
            }
        }
    }

    pub(super) fn available(&self, app: &str, now: Timestamp) -> usize {
        self.pods_of(app).filter(|(_, pod)| pod.is_available(now)).count()
    }

    /// The names of an app's pods begin with its own.
    pub(super) fn pods_of<'s>(&'s self, app: &'s str) -> impl Iterator<Item = (&'s Arc<str>, &'s PodState)> {
        let later = self.pods.range::<str, _>((Bound::Included(app), Bound::Unbounded));
        later.take_while(move |(name, _)| name.starts_with(app)).filter(move |(_, pod)| *pod.app == *app)
    }

    /// Pods of an app that have a node.
    pub fn placed(&self, app: &str) -> usize {
        self.pods.values().filter(|pod| &*pod.app == app && pod.node.is_some()).count()
    }

    /// Pods without a node.
    pub fn waiting(&self) -> usize {
        self.pods.values().filter(|pod| pod.node.is_none()).count()
    }

    fn first_to_go(
        &self,
        mut pods: Vec<(&Arc<str>, &PodState)>,
        count: usize,
        now: Timestamp,
    ) -> impl Iterator<Item = Arc<str>> {
        if count > 0 {
            sort_for_deletion(&mut pods, |&(_, pod)| Replica {
                node: pod.node.as_ref().map(NodeId::as_str),
                is_ready: pod.is_available(now),
                deletion_cost: pod.deletion_cost,
                number: pod.number,
            });
            // A StatefulSet deletes its last pod first.
            pods.sort_by_key(|(_, pod)| Reverse(pod.ordinal));
        }
        pods.into_iter().take(count).map(|(name, _)| name.clone())
    }
}

pub(super) fn available_by_app(pods: &BTreeMap<Arc<str>, PodState>, now: Timestamp) -> BTreeMap<&str, usize> {
    // The pods of an app follow each other, which saves most lookups.
    let apps: Vec<&Arc<str>> =
        pods.values().filter(|pod| pod.is_available(now)).map(|pod| &pod.app).collect();
    let mut available = BTreeMap::new();
    for same in apps.chunk_by(|a, b| a == b) {
        *available.entry(&**same[0]).or_default() += same.len();
    }
    available
}
