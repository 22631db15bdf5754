//! The apps of the simulated Kubernetes cluster (Deployments, StatefulSets and Jobs), their pods, and the controller
//! that creates and deletes those pods.

use super::SimKube;
use ostler_config::scenario::{DaemonSet, Pods};
use ostler_kube_sim::replica_set::{Replica, sort_for_deletion};
use ostler_model::kube::{
    AffinityTerm, Eviction, LabelSelector, Owner, PODS, PodSpec, Taint, Toleration, TopologySpread,
};
use ostler_model::{Millis, NodeId, Quantity, Timestamp};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// A set of replicas that a controller maintains, such as a Deployment or a Job.
#[derive(Debug, Clone)]
pub struct App {
    /// The pod template.
    pub spec: PodSpec,
    /// The specs of the pods with ordinals 1, 2 and so on, in a StatefulSet whose pods have their own volumes.
    pub ordinal_specs: Vec<Arc<PodSpec>>,
    pub replicas: usize,
    /// The kind in the pods' owner reference, such as `ReplicaSet`. `None` for bare pods.
    pub owner_kind: Option<&'static str>,
    /// The full owner reference of an app from a recording, which overrides `owner_kind`. Several apps may share one.
    pub controller: Option<Arc<Owner>>,
    /// The annotations and properties that decide whether the pods may be evicted.
    pub eviction: Eviction,
    /// Whether a single replica is moved by a rolling update, which starts its replacement first.
    pub surges: bool,
    /// Why the pods cannot be scheduled regardless of capacity, such as a scheduling gate.
    pub unschedulable_reason: Option<&'static str>,
    /// The `minAvailable` of the app's PodDisruptionBudget, if it has one.
    pub min_available: Option<usize>,
    /// Time from the scheduling of a pod until it is available.
    pub startup: Millis,
    /// Time from the deletion or eviction of a pod until it has stopped.
    pub grace_period: Millis,
    /// Whether the pods remain terminating after their grace period.
    pub is_stuck: bool,
    /// Whether one replica never becomes ready. It is the next one to be scheduled, and later its successor.
    pub has_crashing_replica: bool,
    /// The `nodeName` in the pod template.
    pub node_name: Option<NodeId>,
}

/// The bounds within which a controller replaces the pods of an old revision.
#[derive(Default)]
struct RolloutLimits {
    min_available: usize,
    max_pods: usize,
}

impl App {
    /// The spec for the pod's StatefulSet ordinal, or `None` if the pod uses the common template.
    fn ordinal_spec(&self, pod: &PodState) -> Option<&Arc<PodSpec>> {
        self.ordinal_specs.get(pod.ordinal.checked_sub(1)?)
    }

    /// Whether the app is a StatefulSet, which creates a pod's successor only after the pod is gone.
    pub(super) fn is_stateful_set(&self) -> bool {
        let kind = self.controller.as_ref().map(|owner| &*owner.kind).or(self.owner_kind);
        kind == Some("StatefulSet")
    }

    /// The limits of a rolling update to the current template.
    fn rollout_limits(&self) -> RolloutLimits {
        let replicas = self.replicas;
        if self.is_stateful_set() {
            // A StatefulSet replaces one pod at a time, and never has an extra one.
            return RolloutLimits { min_available: replicas.saturating_sub(1), max_pods: replicas };
        }
        // A Deployment's `maxUnavailable` and `maxSurge` default to 25 %. With 10 replicas, at least 8 pods stay
        // available and at most 13 exist.
        RolloutLimits { min_available: replicas - replicas / 4, max_pods: replicas + replicas.div_ceil(4) }
    }

    /// Creates a ReplicaSet whose pods each request `cpu` millicores and `memory` MiB.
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
        Self {
            spec,
            ordinal_specs: Vec::new(),
            replicas,
            owner_kind: Some("ReplicaSet"),
            controller: None,
            eviction: Eviction::default(),
            surges: false,
            unschedulable_reason: None,
            min_available: None,
            startup: Millis(0),
            grace_period: Millis(0),
            is_stuck: false,
            has_crashing_replica: false,
            node_name: None,
        }
    }
}

/// Applies the scheduling constraints of a `pods` event. Constraints that the event does not set are kept.
fn apply_constraints(spec: &mut PodSpec, event: &Pods) {
    let same_app = LabelSelector { labels: spec.labels.clone(), ..LabelSelector::default() };
    if let Some(topology) = &event.anti_affinity {
        // At most one pod of the app may run in each domain of the topology key.
        spec.anti_affinity = vec![AffinityTerm {
            selector: Some(same_app.clone()),
            namespaces: [spec.namespace.clone()].into(),
            namespace_selector: None,
            topology: topology.as_str().into(),
        }];
    }
    if let Some(topology) = &event.spread {
        spec.spread = vec![TopologySpread {
            topology: topology.as_str().into(),
            max_skew: 1,
            min_domains: event.min_domains,
            selector: Some(same_app),
            honor_affinity: true,
            honor_taints: false,
        }];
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

/// The toleration that matches exactly this taint.
fn toleration(taint: &Taint) -> Toleration {
    Toleration {
        key: Some(taint.key.clone()),
        value: Some(taint.value.clone()),
        effect: Some(taint.effect),
        compare: None,
    }
}

/// The pod template of the DaemonSet that an event creates.
pub(super) fn daemon_set_spec(event: &DaemonSet) -> PodSpec {
    let mut spec = App::new("daemon", 0, 0, 0).spec;
    spec.requests.0.extend(event.requests.0.0.clone());
    let tolerations = event.tolerations.iter().map(toleration).collect();
    PodSpec { node_selector: event.node_selector.clone(), tolerations, ..spec }
}

/// A pod of an [`App`].
#[derive(Debug, Clone)]
pub struct PodState {
    pub(super) app: Arc<str>,
    /// Pods are numbered in the order in which they were created.
    pub(super) number: usize,
    /// The StatefulSet ordinal if the app has a spec for each ordinal, and otherwise 0.
    ordinal: usize,
    pub(super) created_at: Timestamp,
    /// The pod's own spec if it belongs to an old revision, as during a rolling update. `None` for a current pod.
    pub(super) old_spec: Option<Arc<PodSpec>>,
    /// When the pod becomes ready. `None` while it is pending, and if it keeps crashing.
    pub(super) available_at: Option<Timestamp>,
    /// `None` while the pod is pending.
    pub node: Option<NodeId>,
    /// The value of the `controller.kubernetes.io/pod-deletion-cost` annotation.
    pub(super) deletion_cost: i32,
}

impl PodState {
    pub(super) fn is_available(&self, now: Timestamp) -> bool {
        self.available_at.is_some_and(|at| at <= now)
    }
}

impl SimKube {
    /// Creates or updates an app from a `pods` event.
    pub(super) fn apply_pods_event(&mut self, event: &Pods) {
        if event.rollout {
            self.begin_rollout(&event.app);
        }

        let node_name = self.pods_of(&event.app).find_map(|(_, pod)| pod.node.clone());
        let new = || App::new(&event.app, 0, 0, 0);
        let app = self.apps.entry(event.app.as_str().into()).or_insert_with(new);
        app.replicas = event.replicas as usize;
        app.min_available = event.min_available.map(|min| min as usize).or(app.min_available);
        app.owner_kind = if event.job {
            Some("Job")
        } else if event.runs_once {
            Some("Workflow")
        } else if app.is_stateful_set() {
            app.owner_kind
        } else {
            Some("ReplicaSet")
        };
        app.eviction.runs_once = event.runs_once;
        app.spec.requests.0.extend(event.requests.0.0.clone());
        app.spec.priority = event.priority.unwrap_or(app.spec.priority);
        app.surges = event.surge.unwrap_or(app.surges) && !event.job && !event.runs_once;
        app.startup = event.startup.unwrap_or(app.startup);
        app.grace_period = event.grace_period.unwrap_or(app.grace_period);
        app.eviction.grace = event.grace_period.unwrap_or(app.eviction.grace);
        app.is_stuck = event.stuck.unwrap_or(app.is_stuck);
        // Pin all pods to the node of the app's first scheduled pod.
        if event.node_name {
            app.node_name = node_name;
        }
        app.unschedulable_reason = if event.gated { Some("it has a scheduling gate") } else { None };
        app.spec.pod_group = if event.gang { Some(event.app.as_str().into()) } else { None };
        apply_constraints(&mut app.spec, event);
    }

    /// Starts a rolling update. The existing pods keep their spec, and [`Self::reconcile`] replaces them gradually.
    pub(super) fn begin_rollout(&mut self, name: &str) {
        let Some(app) = self.apps.get(name) else { return };
        let spec = Arc::new(app.spec.clone());
        for pod in self.pods.values_mut().filter(|pod| *pod.app == *name) {
            let current = app.ordinal_spec(pod).unwrap_or(&spec);
            pod.old_spec.get_or_insert_with(|| current.clone());
        }
    }

    pub(super) fn spec_of<'s>(&'s self, pod: &'s PodState) -> &'s PodSpec {
        pod.old_spec.as_deref().unwrap_or_else(|| {
            let app = &self.apps[&pod.app];
            app.ordinal_spec(pod).map_or(&app.spec, |spec| spec)
        })
    }

    /// The lowest StatefulSet ordinal that no current pod of the app has, or 0 if there is none.
    fn free_ordinal(&self, app: &str) -> usize {
        let last = self.apps.get(app).map_or(0, |app| app.ordinal_specs.len());
        if last == 0 {
            return 0;
        }

        let current = self.pods.values().filter(|pod| *pod.app == *app && pod.old_spec.is_none());
        let taken: BTreeSet<usize> = current.map(|pod| pod.ordinal).collect();
        (0..=last).find(|ordinal| !taken.contains(ordinal)).unwrap_or(0)
    }

    /// Runs the controllers: deletes surplus pods, advances rolling updates, and creates missing pods.
    pub(super) fn reconcile(&mut self, now: Timestamp) {
        let mut by_app: BTreeMap<&Arc<str>, Vec<(&Arc<str>, &PodState)>> =
            self.apps.keys().map(|name| (name, Vec::new())).collect();
        for (name, pod) in &self.pods {
            by_app.entry(&pod.app).or_default().push((name, pod));
        }

        let mut to_delete = Vec::new();
        let mut to_create = Vec::new();
        for (app, pods) in by_app {
            let replicas = self.apps.get(app).map_or(0, |app| app.replicas);
            let available = pods.iter().filter(|(_, pod)| pod.is_available(now)).count();
            let (old, new): (Vec<_>, Vec<_>) = pods.into_iter().partition(|(_, pod)| pod.old_spec.is_some());

            // Old pods that are not available can always be deleted.
            let limits = self.apps.get(app).map(App::rollout_limits).unwrap_or_default();
            let old_unavailable = old.iter().filter(|(_, pod)| !pod.is_available(now)).count();
            let old_to_delete =
                (old_unavailable + available.saturating_sub(limits.min_available)).min(old.len());

            // In a StatefulSet, a pod keeps its name until it is gone, so it has no successor before then.
            let without_successor = if self.apps.get(app).is_some_and(App::is_stateful_set) {
                old.len() + self.terminating_count(app)
            } else {
                old.len() - old_to_delete
            };
            let max_new = limits.max_pods.saturating_sub(without_successor);
            to_create.push((app.clone(), replicas.min(max_new).saturating_sub(new.len())));

            let surplus = new.len().saturating_sub(replicas);
            to_delete.extend(self.choose_pods_to_delete(new, surplus, now));
            to_delete.extend(self.choose_pods_to_delete(old, old_to_delete, now));
        }

        for name in &to_delete {
            self.terminate_pod(now, name);
        }
        for (app, count) in to_create {
            for _ in 0..count {
                self.create_pod(now, &app);
            }
        }
    }

    /// Creates a pending pod of the app, and returns its name.
    pub(super) fn create_pod(&mut self, now: Timestamp, app: &Arc<str>) -> Arc<str> {
        self.pods_created += 1;
        let number = self.pods_created;
        let app = app.clone();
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
        self.audit_created_pod(now, &name);
        self.mark_changed();
        name
    }

    /// Deletes a pod at once, without a grace period.
    pub(super) fn force_delete_pod(&mut self, pod: &str) {
        self.pods.remove(pod);
        self.terminating.remove(pod);
        self.mark_changed();
    }

    /// Updates the lowest number of available pods of each app, once the app has been fully available.
    pub(super) fn record_availability(&mut self, now: Timestamp) {
        let available = available_by_app(&self.pods, now);
        for (name, app) in &self.apps {
            let available = available.get(&**name).copied().unwrap_or(0);
            if available >= app.replicas || self.lowest_available.contains_key(name) {
                let fewest = self.lowest_available.entry(name.clone()).or_insert(available);
                *fewest = available.min(*fewest);
            }
        }
    }

    pub(super) fn available_count(&self, app: &str, now: Timestamp) -> usize {
        self.pods_of(app).filter(|(_, pod)| pod.is_available(now)).count()
    }

    /// The pods of an app, with their names. A range scan is enough, because each name starts with the app's name.
    pub(super) fn pods_of<'s>(&'s self, app: &'s str) -> impl Iterator<Item = (&'s Arc<str>, &'s PodState)> {
        let from_app_name = self.pods.range::<str, _>((Bound::Included(app), Bound::Unbounded));
        from_app_name
            .take_while(move |(name, _)| name.starts_with(app))
            .filter(move |(_, pod)| *pod.app == *app)
    }

    /// The number of the app's pods that have a node.
    pub fn scheduled_count(&self, app: &str) -> usize {
        self.pods.values().filter(|pod| &*pod.app == app && pod.node.is_some()).count()
    }

    /// The number of pending pods.
    pub fn pending_count(&self) -> usize {
        self.pods.values().filter(|pod| pod.node.is_none()).count()
    }

    /// Returns the names of the `count` pods that their controller would delete first.
    fn choose_pods_to_delete(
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

/// The number of available pods of each app that has any.
pub(super) fn available_by_app(pods: &BTreeMap<Arc<str>, PodState>, now: Timestamp) -> BTreeMap<&str, usize> {
    // The pods of an app are adjacent in the map, so counting runs saves most lookups.
    let apps: Vec<&Arc<str>> =
        pods.values().filter(|pod| pod.is_available(now)).map(|pod| &pod.app).collect();
    let mut available = BTreeMap::new();
    for run in apps.chunk_by(|a, b| a == b) {
        *available.entry(&**run[0]).or_default() += run.len();
    }
    available
}
