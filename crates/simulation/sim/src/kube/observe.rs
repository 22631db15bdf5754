//! Converts the simulated Kubernetes cluster into the model that Ostler observes. The simulated scheduler works on the
//! same model.

use super::app::available_by_app;
use super::nodes::ManagedNode;
use super::{PodState, SimKube};
use ostler_kube_sim::nodes::daemon_pod;
use ostler_model::kube::{
    CapacityBuffer, Cluster, DaemonSetTemplate, DisruptionBudget, Eviction, KubeNode, LabelSelector,
    NodeTemplate, Owner, Pod, PodSpec,
};
use ostler_model::{Millis, Node, NodeId, NodeStatus, Resources, SpecIx, Timestamp, WorkloadState};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl SimKube {
    /// The nodes, pods and PodDisruptionBudgets at `now`. Has no side effects, and ignores an unreachable API server.
    pub(super) fn current_state(&self, now: Timestamp) -> WorkloadState {
        let mut cluster = self.cached_view.clone().unwrap_or_else(|| self.pods_and_specs());
        // The pods of apps come first, in the same order.
        for (pod, state) in cluster.pods.iter_mut().zip(self.pods.values()) {
            pod.eviction.unready_since = if state.is_available(now) { None } else { Some(state.created_at) };
        }

        let hosts: BTreeSet<&NodeId> = self.listed_pods().filter_map(|(_, pod)| pod.node.as_ref()).collect();
        let mut nodes = Vec::new();
        for (id, managed) in
            self.managed_nodes.iter().filter(|(_, managed)| !self.deleted_nodes.contains_key(&managed.id))
        {
            let kube_node = self.observe_node(now, managed);
            nodes.push(Node {
                id: kube_node.id.clone(),
                cloud: Some(id.clone()),
                // Providers do not label nodes with Ostler's id for their kind of machine (the offering).
                offering: None,
                head: false,
                status: self.status(now, &kube_node, !hosts.contains(&kube_node.id)),
                idle: Millis(0),
                total: kube_node.allocatable.clone(),
                available: Resources::default(),
                labels: kube_node.labels.clone(),
                address: String::new(),
                instance_type: String::new(),
                activity: Vec::new(),
                is_stateful: false,
                bundles: Default::default(),
                only_tasks: None,
                closing: None,
            });
            cluster.nodes.push(kube_node);
        }
        cluster.nodes.extend(self.unmanaged_nodes.iter().cloned());

        // Ostler reads only the conditions that its repair policy names.
        let conditions = self
            .conditions
            .iter()
            .filter(|(_, condition)| self.policy.repair.conditions.contains(*condition));
        cluster.conditions = conditions.map(|(node, condition)| (node.clone(), condition.clone())).collect();
        cluster.pdbs = self.budgets(now);
        WorkloadState { nodes: nodes.into(), cluster: Some(Arc::new(cluster)), ..WorkloadState::default() }
    }

    fn status(&self, now: Timestamp, node: &KubeNode, is_empty: bool) -> NodeStatus {
        if self.draining.get(&node.id).is_some_and(|drain| drain.active_annotations(now).is_some()) {
            NodeStatus::Draining
        } else if !node.ready {
            NodeStatus::NotReady
        } else if is_empty {
            NodeStatus::Idle
        } else {
            NodeStatus::Running
        }
    }

    fn observe_node(&self, now: Timestamp, managed: &ManagedNode) -> KubeNode {
        let template: NodeTemplate = managed.offering.node.as_deref().cloned().unwrap_or_default();
        let created_at = managed.ready_at.map_or(managed.registered_at, |at| at.min(now));
        let unreachable_since = self.unreachable_nodes.get(&managed.id).copied();
        let is_annotated = self.do_not_disrupt_nodes.contains(&managed.id);

        let behaviour = &managed.behaviour;
        let mut taints = behaviour.taints.clone().unwrap_or(template.taints);
        if managed.ready_at.is_some_and(|at| now < at + behaviour.startup) {
            taints.extend(template.startup_taints);
        }
        KubeNode {
            id: managed.id.clone(),
            labels: managed.labels.clone(),
            taints,
            unschedulable: false,
            allocatable: managed.allocatable.clone(),
            attach_limits: template.attach_limits,
            features: BTreeSet::new(),
            ready: managed.is_ready(now) && unreachable_since.is_none(),
            ready_since: unreachable_since.unwrap_or(created_at),
            created_at,
            draining: self.draining.contains_key(&managed.id),
            // Why the node must not be removed.
            protection_reason: if is_annotated {
                Some("annotation ostler.dev/do-not-disrupt".into())
            } else {
                None
            },
        }
    }

    /// Converts a pod into Ostler's model. `spec` is the index of its spec in the observed cluster.
    pub(super) fn observe_pod(&self, name: &Arc<str>, state: &PodState, spec: SpecIx) -> Pod {
        let app = self.apps.get(&state.app);
        let default_owner = |kind: &str| {
            Arc::new(Owner { kind: kind.into(), name: state.app.clone(), uid: state.app.clone() })
        };
        let owner = app.and_then(|app| app.controller.clone().or_else(|| app.owner_kind.map(default_owner)));
        let mut eviction = match app {
            Some(app) => Eviction { surge: self.surge_of(name, state, app), ..app.eviction.clone() },
            None => Eviction::default(),
        };
        eviction.stops_by = self.terminating.get(name).map(|terminating| terminating.until);
        // Drains know an app by its name, so the planner must too, even if the app has a recorded controller.
        if app.is_some_and(|app| app.controller.is_some()) {
            eviction.deployment = Some(state.app.clone());
        }
        // A pending pod that cannot be scheduled anyway, such as a gated one, must cause no scale-up.
        let ignored = if state.node.is_none() { app.and_then(|app| app.unschedulable_reason) } else { None };
        Pod {
            name: name.clone(),
            uid: name.clone(),
            spec,
            node: state.node.clone(),
            nominated: None,
            created_at: state.created_at,
            terminating: self.terminating.contains_key(name),
            ignore_reason: ignored.map(Arc::from),
            owner,
            eviction,
        }
    }

    /// The part of the observation that does not depend on the time, and can therefore be cached.
    pub(super) fn pods_and_specs(&self) -> Cluster {
        let mut cluster = Cluster { namespaces: self.namespaces.clone(), ..Cluster::default() };
        let mut specs = BTreeMap::new();

        // Comparing specs is slow, and the pods of an app are adjacent, so reuse the previous pod's index if possible.
        let mut previous: Option<(&PodSpec, SpecIx)> = None;
        for (name, state) in self.listed_pods() {
            let spec = self.spec_of(state);
            let index = match previous {
                Some((previous_spec, index)) if std::ptr::eq(previous_spec, spec) => index,
                _ => intern_spec(&mut specs, spec),
            };
            previous = Some((spec, index));
            cluster.pods.push(self.observe_pod(name, state, index));
        }

        for (n, spec) in self.daemon_sets.iter().enumerate() {
            cluster.daemon_sets.push(DaemonSetTemplate {
                name: format!("daemon-{n}").into(),
                spec: intern_spec(&mut specs, spec),
            });
        }
        for node in self.managed_nodes.values() {
            for &index in &node.daemon_sets {
                cluster.pods.push(daemon_pod(&cluster.daemon_sets[index], &node.id, Timestamp(0)));
            }
        }
        for (n, (spec, count)) in self.headroom.iter().enumerate() {
            let name = format!("buffer-{n}").into();
            cluster.capacity_buffers.push(CapacityBuffer {
                name,
                spec: intern_spec(&mut specs, spec),
                count: *count,
            });
        }

        let mut ordered: Vec<(&PodSpec, SpecIx)> = specs.into_iter().collect();
        ordered.sort_by_key(|(_, index)| *index);
        cluster.specs = ordered.into_iter().map(|(spec, _)| spec.clone()).collect();
        cluster
    }

    /// All PodDisruptionBudgets, each with the number of disruptions that it allows at `now`.
    pub(super) fn budgets(&self, now: Timestamp) -> Vec<DisruptionBudget> {
        let available_pods = LazyCell::new(|| available_by_app(&self.pods, now));
        let mut budgets = Vec::new();
        for (name, app) in &self.apps {
            let Some(min_available) = app.min_available else { continue };
            let available = available_pods.get(&**name).copied().unwrap_or(0);
            budgets.push(DisruptionBudget {
                namespace: app.spec.namespace.clone(),
                name: name.clone(),
                selector: Some(LabelSelector { labels: app.spec.labels.clone(), ..LabelSelector::default() }),
                allowed: u32::try_from(available.saturating_sub(min_available)).unwrap_or(u32::MAX),
                always_allows_unhealthy: false,
            });
        }
        budgets.extend(self.shared_budgets_now(now));
        budgets
    }
}

/// Returns the index of `spec`, and assigns the next free index if no equal spec has one yet.
fn intern_spec<'s>(specs: &mut BTreeMap<&'s PodSpec, SpecIx>, spec: &'s PodSpec) -> SpecIx {
    let next = SpecIx::from(specs.len());
    *specs.entry(spec).or_insert(next)
}
