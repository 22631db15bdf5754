//! The cluster as Ostler sees it.

use super::app::available_by_app;
use super::nodes::Member;
use super::{App, PodState, VirtualKube};
use ostler_kube_sim::nodes::daemon_pod;
use ostler_model::kube::{
    Budget, Cluster, Daemon, Eviction, Headroom, KubeNode, LabelSelector, NodeTemplate, Owner, Pod, PodSpec,
};
use ostler_model::{Millis, Node, NodeId, NodeStatus, Resources, SpecIx, Timestamp, WorkloadState};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl VirtualKube {
    pub(super) fn look(&self, now: Timestamp) -> WorkloadState {
        let mut cluster = self.view.clone().unwrap_or_else(|| self.pods_and_specs());
        let hosts: BTreeSet<&NodeId> = self.listed_pods().filter_map(|(_, pod)| pod.node.as_ref()).collect();
        let mut nodes = Vec::new();
        for (id, member) in self.members.iter().filter(|(_, member)| !self.deleted.contains_key(&member.node))
        {
            let kube = self.node(now, member);
            nodes.push(Node {
                id: kube.id.clone(),
                cloud: Some(id.clone()),
                // Providers do not label nodes as we would.
                pool: None,
                head: false,
                status: self.status(now, &kube, !hosts.contains(&kube.id)),
                idle: Millis(0),
                total: kube.allocatable.clone(),
                available: Resources::default(),
                labels: kube.labels.clone(),
                address: String::new(),
                instance_type: String::new(),
                activity: Vec::new(),
                is_stateful: false,
                only_tasks: None,
            });
            cluster.nodes.push(kube);
        }
        cluster.nodes.extend(self.foreign.iter().cloned());
        let named = self
            .conditions
            .iter()
            .filter(|(_, condition)| self.policy.repair.conditions.contains(*condition));
        cluster.conditions = named.map(|(node, condition)| (node.clone(), condition.clone())).collect();
        cluster.budgets = self.budgets(now);
        WorkloadState { nodes: nodes.into(), cluster: Some(Arc::new(cluster)), ..WorkloadState::default() }
    }

    fn status(&self, now: Timestamp, node: &KubeNode, empty: bool) -> NodeStatus {
        match self.draining.get(&node.id) {
            Some(drain) if drain.marks(now).is_some() => NodeStatus::Draining,
            _ if !node.ready => NodeStatus::NotReady,
            _ if empty => NodeStatus::Idle,
            _ => NodeStatus::Running,
        }
    }

    fn node(&self, now: Timestamp, member: &Member) -> KubeNode {
        let (pool, habits) = (&member.made_of, &member.habits);
        let template: NodeTemplate = pool.node.as_deref().cloned().unwrap_or_default();
        let created_at = member.ready_at.map_or(member.registered_at, |at| at.min(now));
        let lost = self.lost.get(&member.node).copied();
        let mut taints = habits.taints.clone().unwrap_or(template.taints);
        if member.ready_at.is_some_and(|at| now < at + habits.startup) {
            taints.extend(template.startup_taints);
        }
        KubeNode {
            id: member.node.clone(),
            labels: member.labels.clone(),
            taints,
            unschedulable: false,
            allocatable: member.allocatable.clone(),
            attach_limits: template.attach_limits,
            features: BTreeSet::new(),
            ready: member.is_ready(now) && lost.is_none(),
            ready_since: lost.unwrap_or(created_at),
            created_at,
            draining: self.draining.contains_key(&member.node),
            held: self
                .annotated
                .contains(&member.node)
                .then(|| "annotation ostler.dev/do-not-disrupt".into()),
        }
    }

    /// `spec`: its place among the specs of the cluster.
    pub(super) fn pod(&self, name: &Arc<str>, state: &PodState, spec: SpecIx) -> Pod {
        let app = self.apps.get(&state.app);
        let named_as_app = |kind: &str| {
            Arc::new(Owner { kind: kind.into(), name: state.app.clone(), uid: state.app.clone() })
        };
        let owner = app.and_then(|app| app.controller.clone().or_else(|| app.owner.map(named_as_app)));
        let eviction =
            |app: &App| Eviction { surge: self.surge_of(name, state, app), ..app.eviction.clone() };
        Pod {
            name: name.clone(),
            uid: name.clone(),
            spec,
            node: state.node.clone(),
            nominated: None,
            created_at: state.created_at,
            terminating: self.terminating.contains_key(name),
            ignored: app.and_then(|app| app.ignored).filter(|_| state.node.is_none()).map(Arc::from),
            owner,
            eviction: app.map(eviction).unwrap_or_default(),
        }
    }

    /// The part of the cluster that does not depend on the time.
    pub(super) fn pods_and_specs(&self) -> Cluster {
        let mut cluster = Cluster { namespaces: self.namespaces.clone(), ..Cluster::default() };
        let mut specs: BTreeMap<&PodSpec, SpecIx> = BTreeMap::new();
        let mut place = |spec| {
            let next = SpecIx::from(specs.len());
            *specs.entry(spec).or_insert(next)
        };
        // The pods of an app follow each other, and comparing specs takes time.
        let mut last: Option<(&PodSpec, SpecIx)> = None;
        for (name, state) in self.listed_pods() {
            let spec = self.spec_of(state);
            let known = last.filter(|(last, _)| std::ptr::eq(*last, spec));
            let (_, at) = *last.insert(known.unwrap_or_else(|| (spec, place(spec))));
            cluster.pods.push(self.pod(name, state, at));
        }
        for (n, spec) in self.daemons.iter().enumerate() {
            cluster.daemons.push(Daemon { name: format!("daemon-{n}").into(), spec: place(spec) });
        }
        for member in self.members.values() {
            let pod = |&n: &usize| daemon_pod(&cluster.daemons[n], &member.node, Timestamp(0));
            cluster.pods.extend(member.daemons.iter().map(pod));
        }
        for (n, (spec, count)) in self.headroom.iter().enumerate() {
            let name = format!("buffer-{n}").into();
            cluster.headroom.push(Headroom { name, spec: place(spec), count: *count });
        }
        let mut ordered: Vec<(&PodSpec, SpecIx)> = specs.into_iter().collect();
        ordered.sort_by_key(|(_, n)| *n);
        cluster.specs = ordered.into_iter().map(|(spec, _)| spec.clone()).collect();
        cluster
    }

    pub(super) fn budgets(&self, now: Timestamp) -> Vec<Budget> {
        let available = LazyCell::new(|| available_by_app(&self.pods, now));
        let budget = |(name, app): (&Arc<str>, &App)| {
            let least = app.min_available?;
            let labels = app.spec.labels.clone();
            Some(Budget {
                namespace: app.spec.namespace.clone(),
                name: name.clone(),
                selector: Some(LabelSelector { labels, ..LabelSelector::default() }),
                allowed: u32::try_from(available.get(&**name).unwrap_or(&0).saturating_sub(least))
                    .unwrap_or(u32::MAX),
                always_allows_unhealthy: false,
            })
        };
        self.apps.iter().filter_map(budget).chain(self.shared_budgets_now(now)).collect()
    }
}
