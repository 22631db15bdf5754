//! Joins the parsed objects of all kinds into the [`WorkloadState`] that the planner sees.
//!
//! In a large cluster, very little changes between two observations. So [`StateBuilder`] keeps its earlier results, and
//! reuses each one whose inputs are still the same allocations in the cache.
//!
//! The inputs are the [`Facts`]: each Kubernetes object, reduced to the fields that Ostler needs. A "spec" is a pod's
//! requests and scheduling constraints. Equal specs are stored once in the [`SpecTable`], and pods refer to them by id.

use super::attachment::has_detaching_volumes;
use super::facts::{Facts, Key, display_key, truncate_skipped};
use super::load::{self, Load};
use super::node::NodeFacts;
use super::pod::PodFacts;
use super::provisioning;
use super::specs::{SpecId, SpecTable};
use super::templates::{BufferFacts, DaemonSetFacts, TemplateFacts};
use ostler_drain::{DrainStatus, Settings, drain_statuses};
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{CapacityBuffer, Cluster, DaemonSetTemplate, Eviction, KubeNode, Pod, PodSpec};
use ostler_model::{Millis, Node, NodeId, NodeStatus, Resources, SpecIx, Timestamp, WorkloadState};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

/// How many earlier results are kept. The caller usually still holds the last one, but has dropped the one before it,
/// whose pods can then be reused.
const RETAINED_RESULTS: usize = 2;
/// A pod's generated name starts with at least this many characters of its DaemonSet's name. The API server may
/// truncate the rest.
const POD_NAME_PREFIX_CHARS: usize = 50;

/// Builds one state from scratch, with the default drain settings. See [`StateBuilder::build`].
pub fn workload_state(
    facts: &Facts,
    idle_since: &BTreeMap<NodeId, Timestamp>,
    now: Timestamp,
) -> WorkloadState {
    StateBuilder::default().build(facts, idle_since, now)
}

/// Builds successive states of one cluster incrementally.
#[derive(Debug, Default)]
pub struct StateBuilder {
    drain: Settings,
    specs: SpecTable,
    node_usage: HashMap<NodeId, NodeUsage>,
    /// The distinct allocatable resources of nodes. Nodes of one size share an allocation, so the planner can compare
    /// them by address and reads far less memory.
    node_sizes: BTreeSet<Resources>,
    /// The most recent results, oldest first.
    retained: VecDeque<RetainedResult>,
    next_change_at: Option<Timestamp>,
}

/// A node's load, with the node and the pods from which it was computed.
#[derive(Debug)]
struct NodeUsage {
    node: Arc<NodeFacts>,
    pods: Vec<Arc<PodFacts>>,
    load: Load,
    /// Shared with other nodes through `node_sizes`.
    allocatable: Resources,
}

/// An earlier result, whose pods may be reused.
#[derive(Debug, Default)]
struct RetainedResult {
    cluster: Arc<Cluster>,
    /// One for each pod of `cluster`, in the same order.
    sources: Vec<PodSource>,
    /// The epoch of the [`SpecTable`] in which the spec ids of `sources` are valid. It rises when ids are reassigned.
    epoch: u64,
}

/// What a [`Pod`] was built from.
#[derive(Debug)]
struct PodSource {
    facts: Arc<PodFacts>,
    spec_id: SpecId,
}

/// A DaemonSet, and the spec of its pods.
struct DaemonSetEntry {
    name: Arc<str>,
    spec_id: SpecId,
}

/// A CapacityBuffer, which requests spare capacity for `count` pods.
struct HeadroomEntry {
    name: Arc<str>,
    spec_id: SpecId,
    count: u32,
}

/// Everything that refers to a pod template instead of an existing pod.
struct Templates {
    daemon_sets: Vec<DaemonSetEntry>,
    headroom: Vec<HeadroomEntry>,
    requests: Vec<provisioning::OpenRequest>,
    /// Why CapacityBuffers and ProvisioningRequests were skipped.
    errors: Vec<String>,
}

impl StateBuilder {
    /// The drain settings determine when a draining node counts as drained.
    pub fn new(drain: Settings) -> Self {
        Self { drain, ..Self::default() }
    }

    pub(crate) const fn settings(&self) -> Settings {
        self.drain
    }

    /// Builds the current state. `idle_since` says since when nodes have been idle, as far as that is known. The caller
    /// must set the state's `version`, and its `session` (the cluster's id).
    ///
    /// Objects that cannot be parsed or resolved are left out, and are listed in the state's `skipped`.
    pub fn build(
        &mut self,
        facts: &Facts,
        idle_since: &BTreeMap<NodeId, Timestamp>,
        now: Timestamp,
    ) -> WorkloadState {
        let mut skipped = facts.parse_errors();
        self.next_change_at = None;
        self.specs.begin(facts);

        // Build the pods, and then set the fields that depend on other objects.
        let (mut sources, mut pods) = self.build_pods(facts, now);
        self.apply_provisioning_requests(facts, &mut pods, &sources, now);
        // Record which single-replica pods can be moved by starting their replacement first (a surge).
        if !facts.surges.is_empty() {
            for (pod, source) in pods.iter_mut().zip(&sources) {
                pod.eviction.surge = facts.surge_state(&source.facts, Surge::Impossible);
            }
        }
        set_budget_exemptions(facts, &mut pods, &sources);

        // List the distinct specs, and replace each spec id with its index in that list.
        let templates = self.register_specs(facts, &mut sources, now);
        skipped.extend(templates.errors);
        let (specs, indices) = self.specs.used_specs();
        let spec_index = |id: SpecId| indices[id as usize];
        for (pod, source) in pods.iter_mut().zip(&sources) {
            pod.spec = spec_index(source.spec_id);
        }
        let requests = templates.requests.into_iter().map(|request| request.with_specs(spec_index)).collect();
        let daemon_sets = templates
            .daemon_sets
            .into_iter()
            .map(|entry| DaemonSetTemplate { name: entry.name, spec: spec_index(entry.spec_id) })
            .collect();
        let headroom = templates
            .headroom
            .into_iter()
            .map(|entry| CapacityBuffer {
                name: entry.name,
                spec: spec_index(entry.spec_id),
                count: entry.count,
            })
            .collect();

        // Build the nodes.
        self.update_node_usage(facts, &pods, &sources);
        let (workload_nodes, kube_nodes) = self.build_nodes(facts, idle_since, now);
        let broken_conditions = facts
            .nodes
            .iter()
            .filter_map(|(_, node)| Some((node.node.id.clone(), node.conditions.first()?.clone())));
        let handover_requests = facts.nodes.iter().filter_map(|(_, node)| {
            node.handover_request.clone().map(|request| (node.node.id.clone(), request))
        });

        let cluster = Arc::new(Cluster {
            nodes: kube_nodes,
            specs,
            pods,
            namespaces: facts
                .namespaces
                .iter()
                .map(|((_, name), labels)| (name.clone(), labels.clone()))
                .collect(),
            daemon_sets,
            pdbs: facts.budgets.iter().map(|(_, budget)| budget.clone()).collect(),
            capacity_buffers: headroom,
            provisioning_requests: requests,
            pod_groups: facts.pod_groups.iter().map(|(_, group)| group.clone()).collect(),
            conditions: broken_conditions.collect(),
            device_classes: self.specs.devices.extended_resources(),
            withheld_devices: self.specs.devices.withheld(facts),
            handover_requests: handover_requests.collect(),
        });
        self.retained.push_back(RetainedResult {
            cluster: cluster.clone(),
            sources,
            epoch: self.specs.epoch(),
        });
        WorkloadState {
            nodes: workload_nodes.into(),
            cluster: Some(cluster),
            skipped: truncate_skipped(skipped),
            ..WorkloadState::default()
        }
    }

    /// When the last state becomes outdated even if no object changes, for example because a scale-up delay ends.
    /// `None` if it never does.
    pub fn next_change_at(&self) -> Option<Timestamp> {
        self.next_change_at
    }

    /// Records that the state changes at this time.
    fn schedule_change(&mut self, time: Timestamp) {
        self.next_change_at = Some(self.next_change_at.map_or(time, |next| next.min(time)));
    }

    /// Returns the sources of all pods and the pods themselves, both sorted by namespace and name.
    ///
    /// If nobody else holds the oldest retained result, its unchanged pods are moved out of it. That is faster than
    /// building them, because it reads neither their names nor their facts.
    fn build_pods(&mut self, facts: &Facts, now: Timestamp) -> (Vec<PodSource>, Vec<Pod>) {
        let oldest = if self.retained.len() >= RETAINED_RESULTS { self.retained.pop_front() } else { None };
        let oldest = oldest.unwrap_or_default();
        // If the caller still holds the old cluster, `old_pods` is empty and every pod is built anew.
        let old_pods = Arc::try_unwrap(oldest.cluster).map(|cluster| cluster.pods).unwrap_or_default();
        let mut old = oldest.sources.into_iter().zip(old_pods).peekable();

        let mut sources = Vec::with_capacity(facts.pods.parsed.len());
        let mut pods = Vec::with_capacity(facts.pods.parsed.len());
        for pod_facts in facts.pods.parsed.values() {
            // Both lists are sorted, so skip the old pods that have been deleted or changed up to this one.
            let is_unchanged = |source: &PodSource| Arc::ptr_eq(&source.facts, pod_facts);
            let is_outdated =
                |source: &PodSource| !is_unchanged(source) && sort_key(&source.facts) <= sort_key(pod_facts);
            while old.next_if(|(source, _)| is_outdated(source)).is_some() {}

            match old.next_if(|(source, _)| is_unchanged(source)) {
                // An ignored pod (a pending one that must not trigger a scale-up) is always rebuilt, because the reason
                // for ignoring it may have ended.
                Some((mut source, pod)) if pod.ignore_reason.is_none() => {
                    if oldest.epoch != self.specs.epoch() {
                        source.spec_id = self.specs.id_for_pod(&source.facts);
                    }
                    sources.push(source);
                    pods.push(pod);
                }
                _ => {
                    sources.push(PodSource {
                        facts: pod_facts.clone(),
                        spec_id: self.specs.id_for_pod(pod_facts),
                    });
                    pods.push(build_pod(pod_facts, now));
                    if let Some(delay_end) = pod_facts.scale_up_delay_end
                        && now < delay_end
                    {
                        self.schedule_change(delay_end);
                    }
                }
            }
        }
        (sources, pods)
    }

    /// Keeps the pending pods of unprovisioned ProvisioningRequests from triggering a scale-up by themselves. Also
    /// schedules a rebuild for when the capacity that is booked for a provisioned request expires.
    fn apply_provisioning_requests(
        &mut self,
        facts: &Facts,
        pods: &mut [Pod],
        sources: &[PodSource],
        now: Timestamp,
    ) {
        for (pod, source) in pods.iter_mut().zip(sources) {
            if pod.is_pending() && pod.ignore_reason.is_none() {
                pod.ignore_reason = provisioning::hold_reason(facts, &source.facts);
            }
        }
        for (_, request) in facts.provisioning_requests.iter() {
            if let Some(expiry) = request.booked_until
                && now < expiry
            {
                self.schedule_change(expiry);
            }
        }
    }

    /// Assigns spec ids to all templates, and marks the specs of all pods and templates as used.
    ///
    /// Specs keep only the labels that some selector reads, but the selectors are themselves part of the specs. If the
    /// set of those label keys turns out to have changed, all ids are invalid, and the loop assigns them again.
    fn register_specs(&mut self, facts: &Facts, sources: &mut [PodSource], now: Timestamp) -> Templates {
        loop {
            let mut errors = Vec::new();
            let daemon_sets = self.daemon_sets(facts);
            let headroom = self.headroom(facts, &mut errors);
            let requests = provisioning::open_requests(facts, &mut self.specs, now, &mut errors);

            let pod_ids = sources.iter().map(|source| source.spec_id);
            let daemon_set_ids = daemon_sets.iter().map(|entry| entry.spec_id);
            let headroom_ids = headroom.iter().map(|entry| entry.spec_id);
            let request_ids = requests.iter().flat_map(|request| &request.pod_sets).map(|&(id, _)| id);
            for id in pod_ids.chain(daemon_set_ids).chain(headroom_ids).chain(request_ids) {
                self.specs.mark_used(id);
            }

            let are_ids_invalidated = self.specs.update_selector_keys();
            if !are_ids_invalidated {
                return Templates { daemon_sets, headroom, requests, errors };
            }
            for source in sources.iter_mut() {
                source.spec_id = self.specs.id_for_pod(&source.facts);
            }
        }
    }

    /// Recomputes the usage of each node that has changed or whose pods have changed.
    fn update_node_usage(&mut self, facts: &Facts, pods: &[Pod], sources: &[PodSource]) {
        // Group the indices of the pods by node. A node usually has as many pods as last time.
        let mut pods_by_node: HashMap<&str, Vec<usize>> = HashMap::with_capacity(facts.nodes.parsed.len());
        for node in facts.nodes.parsed.values() {
            let last_count = self.node_usage.get(&node.node.id).map_or(0, |usage| usage.pods.len());
            pods_by_node.insert(node.node.id.as_str(), Vec::with_capacity(last_count));
        }
        for (index, pod) in pods.iter().enumerate() {
            if let Some(indices) = pod.node.as_ref().and_then(|node| pods_by_node.get_mut(node.as_str())) {
                indices.push(index);
            }
        }

        self.node_usage.retain(|node, _| pods_by_node.contains_key(node.as_str()));
        for node in facts.nodes.parsed.values() {
            let node_pods = pods_by_node[node.node.id.as_str()].iter().map(|&index| &sources[index].facts);
            // The cache replaces an object's allocation whenever it changes, so equal addresses mean no change.
            let is_current = self.node_usage.get(&node.node.id).is_some_and(|usage| {
                Arc::ptr_eq(&usage.node, node)
                    && usage.pods.iter().map(Arc::as_ptr).eq(node_pods.clone().map(Arc::as_ptr))
            });
            if !is_current {
                let pods: Vec<_> = node_pods.cloned().collect();
                let allocatable = self.intern_node_size(&node.node.allocatable);
                let usage = NodeUsage { node: node.clone(), load: Load::new(node, &pods), pods, allocatable };
                self.node_usage.insert(node.node.id.clone(), usage);
            }
        }
    }

    /// Returns equal resources that share their allocation with the other nodes of this size.
    fn intern_node_size(&mut self, allocatable: &Resources) -> Resources {
        // There can be more sizes than nodes only if some sizes belong to deleted nodes.
        if self.node_sizes.len() > self.node_usage.len() {
            self.node_sizes.clear();
        }
        self.node_sizes.insert(allocatable.clone());
        self.node_sizes.get(allocatable).unwrap_or(allocatable).clone()
    }

    /// Returns two views of all nodes: their status and usage as for any workload, and what the scheduler needs.
    fn build_nodes(
        &mut self,
        facts: &Facts,
        idle_since: &BTreeMap<NodeId, Timestamp>,
        now: Timestamp,
    ) -> (Vec<Node>, Vec<KubeNode>) {
        let unreadable_pods = load::unreadable_pods(facts);

        // Find the draining nodes that have no pods left to wait for.
        let draining = self.node_usage.values().filter(|usage| usage.node.drain.is_some());
        let drains = facts.drains(draining.flat_map(|usage| &usage.pods));
        let statuses = drain_statuses(&drains, facts, &self.drain, now);
        let emptied: BTreeMap<_, _> = statuses
            .iter()
            .filter(|status| status.is_empty())
            .map(|status| (&status.drain.node, status))
            .collect();
        let mut deadlines: Vec<Timestamp> = statuses.iter().filter_map(DrainStatus::next_deadline).collect();

        let mut workload_nodes = Vec::new();
        let mut kube_nodes = Vec::new();
        for node in facts.nodes.parsed.values() {
            let usage = &self.node_usage[&node.node.id];
            let unreadable_pod = unreadable_pods.get(&node.node.id);
            let mut workload_node = load::workload_node(node, &usage.load, unreadable_pod, idle_since, now);

            // An empty node counts as drained only after the delays for load balancers and for detaching volumes.
            if let Some(status) = emptied.get(&workload_node.id) {
                let empty_since = idle_since.get(&workload_node.id).copied().unwrap_or(now);
                let has_volumes = has_detaching_volumes(facts, node, &usage.pods);
                let drained_at = self.drain.termination_delays.terminate_at(status, has_volumes, empty_since);
                workload_node.activity.clear();
                if now < drained_at {
                    deadlines.push(drained_at);
                } else {
                    workload_node.status = NodeStatus::Drained;
                }
            }
            workload_nodes.push(workload_node);

            let kube_node = KubeNode {
                allocatable: usage.allocatable.clone(),
                ..load::kube_node(facts, node, unreadable_pod)
            };
            kube_nodes.push(self.specs.devices.add_to_node(kube_node));
        }

        // Rebuild the state just after each deadline, because a terminating pod counts as stuck only once its deadline
        // is in the past.
        for deadline in deadlines {
            self.schedule_change(deadline + Millis(1));
        }
        (workload_nodes, kube_nodes)
    }

    /// The DaemonSets, each with the id of the spec that its pod would have on a new node.
    fn daemon_sets(&mut self, facts: &Facts) -> Vec<DaemonSetEntry> {
        let mut entries = Vec::new();
        for (key, daemon_set) in facts.daemon_sets.iter() {
            let spec = spec_with_live_priority(key, daemon_set, facts);
            let spec_id = self.specs.id_for_template(&spec, &daemon_set.claims, &daemon_set.devices);
            entries.push(DaemonSetEntry { name: display_key(key).into(), spec_id });
        }
        entries
    }

    /// The headroom that CapacityBuffers request. A message for each invalid buffer is added to `errors`.
    fn headroom(&mut self, facts: &Facts, errors: &mut Vec<String>) -> Vec<HeadroomEntry> {
        let mut entries = Vec::new();
        for (key, buffer) in facts.buffers.iter() {
            match resolve_buffer(key, buffer, facts) {
                Ok((_, 0)) => {}
                Ok((template, count)) => {
                    let spec_id =
                        self.specs.id_for_template(&template.spec, &template.claims, &template.devices);
                    entries.push(HeadroomEntry { name: display_key(key).into(), spec_id, count });
                }
                Err(error) => errors.push(format!("CapacityBuffer {}: {error}", display_key(key))),
            }
        }
        entries
    }
}

/// The order of pods in the cache.
fn sort_key(pod: &PodFacts) -> (&str, &str) {
    (&pod.spec.namespace, &pod.name)
}

/// Converts a pod to the model. The caller must set its spec index. If the pod has opted in to being moved by starting
/// its replacement first (a surge), that is assumed to be impossible.
pub(super) fn build_pod(pod: &PodFacts, now: Timestamp) -> Pod {
    let surge = if pod.surge.is_some() && pod.is_ready { Some(Surge::Impossible) } else { None };
    Pod {
        name: pod.name.clone(),
        uid: pod.uid.clone(),
        spec: SpecIx::default(),
        node: pod.node.clone(),
        nominated: pod.nominated.clone(),
        created_at: pod.created_at,
        terminating: pod.deletion_timestamp.is_some(),
        ignore_reason: reason_to_ignore(pod, now),
        owner: pod.owner.clone(),
        eviction: Eviction { surge, ..pod.eviction.clone() },
    }
}

/// Why a pending pod must not trigger a scale-up now: a lasting reason such as scheduling gates, or its scale-up delay.
/// `None` if it may, or if it is bound to a node.
fn reason_to_ignore(pod: &PodFacts, now: Timestamp) -> Option<Arc<str>> {
    if pod.node.is_some() {
        return None;
    }
    if pod.hold_reason.is_some() {
        return pod.hold_reason.clone();
    }
    let delay_end = pod.scale_up_delay_end?;
    (now < delay_end).then(|| format!("its scale-up delay ends in {}", delay_end.since(now)).into())
}

/// A DaemonSet's pod spec. Unless its template determines the priority, that is copied from one of its existing pods,
/// if there is one. Ostler does not watch PriorityClasses, but the API server has resolved the class in each pod.
fn spec_with_live_priority(
    (namespace, name): &Key,
    daemon_set: &DaemonSetFacts,
    facts: &Facts,
) -> Arc<PodSpec> {
    if daemon_set.has_priority {
        return daemon_set.spec.clone();
    }

    // The pods are named after the DaemonSet, so only a small range of the sorted pods must be searched.
    let prefix: Arc<str> = format!("{name}-").chars().take(POD_NAME_PREFIX_CHARS).collect::<String>().into();
    let live_pod = facts
        .pods
        .parsed
        .range((namespace.clone(), prefix.clone())..)
        .take_while(|((pod_namespace, pod_name), _)| {
            pod_namespace == namespace && pod_name.starts_with(&*prefix)
        })
        .find(|(_, pod)| pod.owner.as_ref().is_some_and(|owner| owner.uid == daemon_set.uid));

    match live_pod.map(|(_, pod)| pod.spec.priority) {
        Some(priority) if priority != daemon_set.spec.priority => {
            Arc::new(PodSpec { priority, ..PodSpec::clone(&daemon_set.spec) })
        }
        _ => daemon_set.spec.clone(),
    }
}

/// Returns a CapacityBuffer's pod template, and for how many such pods it requests room.
fn resolve_buffer<'a>(
    key: &Key,
    buffer: &BufferFacts,
    facts: &'a Facts,
) -> Result<(&'a TemplateFacts, u32), String> {
    let (template, replicas) = match (&buffer.scalable, &buffer.template) {
        (Some(reference), _) => {
            let scalable = facts
                .scalables
                .get(reference)
                .ok_or_else(|| format!("{} {} cannot be read", reference.kind, reference.name))?;
            (&scalable.template, Some(scalable.replicas))
        }
        (None, Some(name)) => {
            let template = facts.templates.get(&key.0, name);
            (&**template.ok_or_else(|| format!("PodTemplate {name} does not exist"))?, None)
        }
        (None, None) => return Err("it refers to neither a PodTemplate nor a scalable workload".to_owned()),
    };
    Ok((template, buffer.pod_count(&template.spec, replicas)))
}

/// Marks the unready pods that a PodDisruptionBudget with `unhealthyPodEvictionPolicy: AlwaysAllow` lets be evicted.
fn set_budget_exemptions(facts: &Facts, pods: &mut [Pod], sources: &[PodSource]) {
    let budgets = facts.budgets.iter().map(|(_, budget)| budget);
    let always_allow: Vec<_> = budgets.filter(|budget| budget.always_allows_unhealthy).collect();

    for (pod, source) in pods.iter_mut().zip(sources) {
        pod.eviction.is_exempt_from_budget = !always_allow.is_empty()
            && !source.facts.is_ready
            && pod.node.is_some()
            && always_allow.iter().any(|budget| budget.covers(&source.facts.spec));
    }
}
