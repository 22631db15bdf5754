//! A fake API server with one RayCluster, and a fake KubeRay operator that follows `reconcilePods` of version 1.6.2.

use crate::api::Api;
use crate::do_not_disrupt::AnnotationChanges;
use crate::object::{Event, Pod, RayCluster};
use crate::workers::CLUSTER_LABEL;
use async_trait::async_trait;
use json_patch::Patch;
use ostler_model::{FailureClass, Timestamp};
use ostler_provider::ProviderError;
use ostler_provider::conformance::Disturbance;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Debug, Clone, Default)]
pub(super) struct FakeCluster(Arc<Mutex<Objects>>);

#[derive(Debug, Clone, Default)]
pub(super) struct Objects {
    pub(super) cluster: Value,
    pub(super) pods: Vec<Value>,
    pub(super) now: Timestamp,
    /// The time is that of the clock.
    pub(super) is_live: bool,
    pub(super) operator_is_down: bool,
    /// How many pods may exist, by group.
    pub(super) quota: BTreeMap<String, usize>,
    /// How many pods find a node, by group.
    pub(super) nodes: BTreeMap<String, usize>,
    /// Pods that were deleted and are still stopping, with the rounds that they still need.
    pub(super) stopping: BTreeMap<String, u32>,
    /// Pods that the operator deleted because there were more than `replicas`.
    pub(super) victims: Vec<String>,
    pub(super) disturbance: Option<Disturbance>,
    pub(super) created: usize,
    pub(super) patches: usize,
    /// Requests to annotate a pod.
    pub(super) pod_patches: usize,
    pub(super) pods_are_read_only: bool,
    /// The nodes that Karpenter is removing. `None`: nodes may not be listed.
    pub(super) terminating_nodes: Option<BTreeSet<String>>,
    /// `None`: events may not be listed.
    pub(super) events: Option<Vec<Value>>,
}

impl FakeCluster {
    /// A RayCluster with these groups: name, and fields that differ from the usual ones.
    pub(super) fn new(groups: &[(&str, Value)]) -> Self {
        let group = |(name, fields): &(&str, Value)| {
            let mut group = json!({"groupName": name, "replicas": 0, "minReplicas": 0, "maxReplicas": 20, "numOfHosts": 1});
            json_patch::merge(&mut group, fields);
            group
        };
        let groups: Vec<Value> = groups.iter().map(group).collect();
        let cluster = json!({
            "metadata": {"name": "demo", "namespace": "default", "resourceVersion": "1", "generation": 1},
            "spec": {"enableInTreeAutoscaling": true, "workerGroupSpecs": groups},
        });
        let objects = Objects { cluster, now: Timestamp(1_000_000), ..Objects::default() };
        Self(Arc::new(Mutex::new(objects)))
    }

    pub(super) fn objects(&self) -> MutexGuard<'_, Objects> {
        self.0.lock().expect("no test has panicked")
    }

    pub(super) fn replicas(&self, group: usize) -> i64 {
        self.objects().cluster["spec"]["workerGroupSpecs"][group]["replicas"].as_i64().expect("a number")
    }

    /// Returns the names of the pods that are not terminating, by group.
    pub(super) fn pods(&self, group: &str) -> Vec<String> {
        let objects = self.objects();
        let pods = objects.pods.iter().filter(|pod| pod["metadata"]["labels"]["ray.io/group"] == group);
        pods.map(|pod| pod["metadata"]["name"].as_str().expect("a name").to_owned()).collect()
    }
}

impl Objects {
    /// `kubectl annotate`
    pub(super) fn annotate(&mut self, n: usize, annotations: Value) {
        let version =
            format!("{}1", self.pods[n]["metadata"]["resourceVersion"].as_str().unwrap_or_default());
        json_patch::merge(
            &mut self.pods[n]["metadata"],
            &json!({"annotations": annotations, "resourceVersion": version}),
        );
    }

    /// `kubectl delete pod` of a pod that needs some rounds to stop.
    pub(super) fn delete_slowly(&mut self, n: usize, rounds: u32) {
        self.pods[n]["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:00:00Z");
        self.stopping.insert(name_of(&self.pods[n]), rounds);
    }

    /// One round of the operator, the scheduler and the kubelets.
    pub(super) fn reconcile(&mut self) {
        if self.is_live {
            self.now = ostler_kube_client::now();
        }
        self.stopping.values_mut().for_each(|rounds| *rounds = rounds.saturating_sub(1));
        self.pods.retain(|pod| self.stopping.get(&name_of(pod)) != Some(&0));
        if self.operator_is_down {
            return;
        }
        let failure = self.create_and_delete();
        let generation = self.cluster["metadata"]["generation"].clone();
        let condition =
            |message: String| json!({"type": "ReplicaFailure", "status": "True", "message": message});
        let conditions: Vec<Value> = failure.map(condition).into_iter().collect();
        self.cluster["status"] = json!({"observedGeneration": generation, "conditions": conditions});
        self.schedule();
    }

    fn create_and_delete(&mut self) -> Option<String> {
        let groups = self.cluster["spec"]["workerGroupSpecs"].as_array().cloned().unwrap_or_default();
        for group in groups {
            let name = group["groupName"].as_str().expect("a name");
            let number = |field: &str| group[field].as_i64().expect("a number");
            let to_delete: Vec<Value> =
                group["scaleStrategy"]["workersToDelete"].as_array().cloned().unwrap_or_default();
            let replicas_to_delete: Vec<Value> = self
                .pods
                .iter()
                .filter(|pod| {
                    to_delete.contains(&pod["metadata"]["name"]) || pod["status"]["phase"] == "Failed"
                })
                .map(replica)
                .collect();
            let is_deleted = |pod: &Value| replicas_to_delete.contains(&replica(pod));
            self.pods.retain(|pod| !is_deleted(pod) || self.stopping.contains_key(&name_of(pod)));
            let counts = |pod: &&Value| pod["metadata"]["labels"]["ray.io/group"] == name && !is_deleted(pod);
            let counted: Vec<String> = self.pods.iter().filter(counts).map(name_of).collect();
            let (there, hosts) = (counted.len(), number("numOfHosts"));
            let wanted = number("replicas").clamp(number("minReplicas"), number("maxReplicas"));
            if self.cluster["spec"]["enableInTreeAutoscaling"] != true {
                let victims = &counted[..there.saturating_sub((wanted * hosts) as usize)];
                self.pods.retain(|pod| !victims.contains(&name_of(pod)));
                self.victims.extend_from_slice(victims);
            }
            for _ in (there as i64 / hosts)..wanted {
                let quota = self.quota.get(name).copied().unwrap_or(usize::MAX);
                let there =
                    self.pods.iter().filter(|pod| pod["metadata"]["labels"]["ray.io/group"] == name).count();
                if there + hosts as usize > quota {
                    return Some(format!("pods \"demo-{name}-worker-\" is forbidden: exceeded quota: small"));
                }
                self.create(name, hosts);
            }
        }
        None
    }

    fn create(&mut self, group: &str, hosts: i64) {
        self.created += 1;
        let replica = format!("{group}-{}", self.created);
        for host in 0..hosts {
            let created = k8s_openapi::jiff::Timestamp::from_millisecond(self.now.0 as i64).expect("a time");
            let labels = json!({CLUSTER_LABEL: "demo", "ray.io/group": group, "ray.io/worker-group-replica-name": replica});
            self.pods.push(json!({
                "metadata": {"name": format!("{replica}-{host}"), "labels": labels, "creationTimestamp": created.to_string()},
                "spec": {"containers": [{"name": "ray-worker"}], "restartPolicy": "Never"},
                "status": {"phase": "Pending"},
            }));
        }
    }

    fn schedule(&mut self) {
        let mut used: BTreeMap<String, usize> = BTreeMap::new();
        for pod in &mut self.pods {
            let group = pod["metadata"]["labels"]["ray.io/group"].as_str().expect("a group").to_owned();
            let nodes = self.nodes.get(&group).copied().unwrap_or(usize::MAX);
            let used = used.entry(group).or_default();
            *used += 1;
            if *used <= nodes && pod["spec"]["nodeName"].is_null() {
                pod["spec"]["nodeName"] = json!("host-a");
            } else if pod["spec"]["nodeName"].is_null() {
                let message = "0/1 nodes are available: 1 Insufficient cpu.";
                pod["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}]);
            } else if pod["status"]["phase"] == "Pending" {
                pod["status"]["phase"] = json!("Running");
            }
        }
    }

    pub(super) fn read(&self) -> (RayCluster, Vec<Pod>) {
        let pods = self.pods.iter().map(|pod| Pod::deserialize(pod).expect("a pod")).collect();
        (RayCluster::deserialize(&self.cluster).expect("a RayCluster"), pods)
    }

    /// Applies a JSON patch to the RayCluster. Returns `false` if one of its `test` operations fails.
    pub(super) fn patch(&mut self, patch: &Patch) -> bool {
        let mut changed = self.cluster.clone();
        if json_patch::patch(&mut changed, patch).is_err() {
            return false;
        }
        let count = |value: &Value| value.as_i64().expect("a number") + 1;
        if changed["spec"] != self.cluster["spec"] {
            changed["metadata"]["generation"] = json!(count(&changed["metadata"]["generation"]));
        }
        self.patches += 1;
        changed["metadata"]["resourceVersion"] = json!(format!("{}", self.patches + 1));
        self.cluster = changed;
        true
    }
}

fn forbidden() -> ProviderError {
    ProviderError::new(FailureClass::Denied, crate::error::REQUEST_FAILED, "it is forbidden")
}

fn name_of(pod: &Value) -> String {
    pod["metadata"]["name"].as_str().expect("a name").to_owned()
}

fn replica(pod: &Value) -> Value {
    pod["metadata"]["labels"]["ray.io/worker-group-replica-name"].clone()
}

#[async_trait]
impl Api for FakeCluster {
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError> {
        let mut objects = self.objects();
        let mut seen = objects.read();
        if objects.disturbance == Some(Disturbance::EmptyListing) {
            seen.1.clear();
        }
        objects.reconcile();
        Ok(seen)
    }

    async fn patch(&self, patch: Patch, dry_run: bool) -> Result<bool, ProviderError> {
        if self.objects().disturbance == Some(Disturbance::DeniedTermination) {
            return Err(ProviderError::new(
                FailureClass::Denied,
                crate::error::REQUEST_FAILED,
                "patch is forbidden",
            ));
        }
        Ok(dry_run || self.objects().patch(&patch))
    }

    async fn annotate(
        &self,
        pod: &str,
        version: &str,
        changes: &AnnotationChanges,
    ) -> Result<Option<Pod>, ProviderError> {
        let mut objects = self.objects();
        objects.pod_patches += 1;
        if objects.pods_are_read_only {
            return Err(forbidden());
        }
        let Some(n) = objects.pods.iter().position(|one| one["metadata"]["name"] == pod) else {
            return Ok(None);
        };
        if objects.pods[n]["metadata"]["resourceVersion"].as_str().unwrap_or_default() == version {
            objects.annotate(n, json!(changes));
        }
        Ok(Some(Pod::deserialize(&objects.pods[n]).expect("a pod")))
    }

    async fn terminating_nodes(&self) -> Result<BTreeSet<String>, ProviderError> {
        self.objects().terminating_nodes.clone().ok_or_else(forbidden)
    }

    async fn pod_events(&self, source: &str) -> Result<Vec<Event>, ProviderError> {
        let events = self.objects().events.clone().ok_or_else(forbidden)?;
        let of_source = events.iter().filter(|event| event["source"]["component"] == source);
        Ok(of_source.map(|event| Event::deserialize(event).expect("an event")).collect())
    }
}
