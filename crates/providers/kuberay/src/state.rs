//! A snapshot of the RayCluster and its pods.
//!
//! A reconcile pass builds a [`State`] from the API objects, changes it (`scale.rs`), and derives from it the listing
//! of machines and the JSON patch that writes the changes back. Nothing here does IO.
//!
//! Each worker group has a *ledger*, stored in an annotation of the RayCluster. It records the launches that wait for a
//! pod, and the pods that Ostler counts as its *machines*, each with its launch.

use crate::error::{DAMAGED_LEDGER, error};
use crate::launch_annotation::{ANNOTATION, Annotation};
use crate::node_autoscaler::{self, ScaleUpStatus};
use crate::object::{Pod, RayCluster};
use crate::workers::{Group, PodFailure, Worker, WorkerPhase, creation_failure, worker_groups};
use json_patch::jsonptr::PointerBuf;
use json_patch::{AddOperation, Patch, PatchOperation, TestOperation};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, InstanceId, NodeKind, TerminationNotice, Timestamp,
    WorkloadId,
};
use ostler_provider::{Listing, ProviderError};
use ostler_replicas::parse_launch_token;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The worker groups, worker pods and ledgers of a RayCluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) now: Timestamp,
    /// The worker groups, in the order of `spec.workerGroupSpecs`.
    pub(crate) groups: Vec<Group>,
    /// The worker pods of all groups, oldest first.
    pub(crate) workers: Vec<Worker>,
    /// The ledgers, which record the launch that each pod belongs to.
    pub(crate) annotation: Annotation,
    pub(crate) namespace: String,
    /// Whether the operator chooses pods to delete when there are more than `replicas`. Without
    /// `enableInTreeAutoscaling`, it deletes the first pods of its list.
    pub(crate) picks_victims: bool,
    /// Why the operator cannot create pods, if it has reported a lasting reason.
    pub(crate) creation_failure: Option<PodFailure>,
}

impl State {
    /// Builds the snapshot. Fails if the ledger annotation cannot be parsed.
    pub(crate) fn new(cluster: &RayCluster, pods: &[Pod], now: Timestamp) -> Result<Self, ProviderError> {
        let groups = worker_groups(cluster);
        let mut workers: Vec<Worker> = pods.iter().filter_map(Worker::from_pod).collect();
        // A pod in `workersToDelete` counts as terminating even before the operator deletes it.
        for worker in &mut workers {
            if groups.iter().any(|group| group.to_delete.contains(&worker.name)) {
                worker.phase = WorkerPhase::Terminating;
            }
        }
        workers.sort_by(|a, b| (a.created_at, &a.name).cmp(&(b.created_at, &b.name)));

        let annotation = match stored_annotation(cluster) {
            Some(text) => Annotation::parse(text, &workers).map_err(|cause| {
                let message =
                    format!("the annotation {ANNOTATION} of the RayCluster is damaged ({cause}); remove it");
                error(FailureClass::Permanent, DAMAGED_LEDGER, message)
            })?,
            None => Annotation::from_existing_workers(&workers),
        };
        Ok(Self {
            now,
            groups,
            workers,
            annotation,
            namespace: cluster.metadata.namespace.clone().unwrap_or_default(),
            picks_victims: cluster.spec.enable_in_tree_autoscaling != Some(true),
            creation_failure: creation_failure(cluster),
        })
    }

    /// Finds a worker by the name of its pod.
    pub(crate) fn worker(&self, name: &str) -> Option<&Worker> {
        self.workers.iter().find(|worker| worker.name == name)
    }

    /// Lists the pods that the ledgers record as machines. Unscheduled pods are left out: they belong to launches in
    /// progress.
    pub(crate) fn listing(&self, workload: &WorkloadId) -> Listing {
        let notices = node_autoscaler::termination_notices(&self.workers);
        let mut instances: Vec<CloudInstance> =
            self.workers.iter().filter_map(|worker| self.machine(worker, workload, &notices)).collect();
        instances.sort_by(|a, b| a.id.cmp(&b.id));
        let warnings =
            self.groups.iter().filter_map(|group| self.missing_replica_label_warning(group)).collect();
        Listing { instances, warnings, ..Listing::default() }
    }

    /// Describes a worker as a machine. Returns `None` if its ledger records it as neither active nor being removed.
    fn machine(
        &self,
        worker: &Worker,
        workload: &WorkloadId,
        notices_by_replica: &BTreeMap<&str, TerminationNotice>,
    ) -> Option<CloudInstance> {
        let id = CloudId::from(worker.name.as_str());
        let ledger = self.annotation.groups.get(&worker.group)?;
        let is_active = ledger.machines.contains_key(&id);
        if !is_active && ledger.removal_of(&id).is_none() {
            return None;
        }

        let phase = match worker.phase {
            _ if !is_active => CloudPhase::Stopping,
            WorkerPhase::Terminating => CloudPhase::Stopping,
            WorkerPhase::Running => CloudPhase::Running,
            WorkerPhase::Starting | WorkerPhase::Unscheduled(_) => CloudPhase::Pending,
        };
        let notice = if is_active { notices_by_replica.get(worker.replica.as_str()).cloned() } else { None };
        // Only the hosts of a multi-host replica have a replica name that differs from their own.
        let slice = if worker.replica == worker.name { None } else { Some(worker.replica.clone()) };
        let termination_blocker = if is_active && self.deleting_group(&worker.group).is_none() {
            Some(format!(
                "worker group {} is no longer in the RayCluster; delete the pod with kubectl",
                worker.group
            ))
        } else {
            None
        };

        Some(CloudInstance {
            workload: workload.clone(),
            offering: worker.group.as_str().into(),
            launched_for: ledger.launch_of(&id).and_then(parse_launch_token),
            id,
            kind: NodeKind::Worker,
            phase,
            notice,
            slice,
            in_named_group: true,
            joined_as: None,
            outdated: None,
            termination_blocker,
            created_at: Some(worker.created_at),
            address: worker.address.clone(),
        })
    }

    /// Explains why the pod of each waiting launch is still pending. The keys are the ids of Ostler's records of the
    /// requested machines. Within a group, the oldest launch is matched with the oldest unscheduled pod.
    pub(crate) fn pending_reasons(&self) -> BTreeMap<InstanceId, String> {
        let mut reasons = BTreeMap::new();
        for (group, ledger) in &self.annotation.groups {
            let mut launches = ledger.waiting.iter();
            for worker in self.workers.iter().filter(|worker| worker.group == *group) {
                let WorkerPhase::Unscheduled(scheduling_failure) = &worker.phase else { continue };
                let Some(waiting) = launches.next() else { break };
                let Some((instance, _)) = parse_launch_token(&waiting.launch) else { continue };

                // Prefer the node autoscaler's explanation to kube-scheduler's.
                let reason = match &worker.signals.scale_up {
                    Some(ScaleUpStatus::Launching(text) | ScaleUpStatus::Refused(text)) => text,
                    None => &scheduling_failure.text,
                };
                let name = &worker.name;
                let text = format!(
                    "pod {name} waits for a node: {reason}; kubectl -n {} describe pod {name}",
                    self.namespace
                );
                reasons.insert(instance, text);
            }
        }
        reasons
    }

    /// Returns a warning if pods of a multi-host group lack the operator's label that links the hosts of a replica.
    fn missing_replica_label_warning(&self, group: &Group) -> Option<String> {
        let is_unlabelled = |worker: &Worker| worker.group == group.name && worker.replica == worker.name;
        if group.hosts <= 1 || !self.workers.iter().any(is_unlabelled) {
            return None;
        }
        Some(format!(
            "KubeRay does not say which pods of worker group {} form a replica, so Ostler may remove an idle host beside a busy \
             one. Use KubeRay 1.6 or newer, or the feature gate RayMultiHostIndexing of 1.5",
            group.name
        ))
    }

    /// Returns the JSON patch that changes `cluster` to this state, or `None` if nothing differs. The patch is atomic:
    /// if another writer has changed a relevant field meanwhile, a `test` operation fails and nothing is applied.
    pub(crate) fn patch(&self, cluster: &RayCluster) -> Option<Patch> {
        let mut changes = Vec::new();
        for (index, (group, old)) in self.groups.iter().zip(worker_groups(cluster)).enumerate() {
            if *group != old {
                // Creating `scaleStrategy` must not erase one that another controller has just written.
                if !old.has_scale_strategy {
                    changes.push(test_op(
                        pointer(["metadata", "resourceVersion"]),
                        &cluster.metadata.resource_version,
                    ));
                }
                changes.extend(self.group_patch(index, group, &old));
            }
        }

        let text = serde_json::to_string(&self.annotation).unwrap_or_default(); // Serializing plain data cannot fail.
        let stored = stored_annotation(cluster);
        if changes.is_empty() && stored == Some(&text) {
            return None;
        }

        // Guard against a concurrent write of the annotation. JSON Patch cannot test that a field is absent, so the
        // first write tests the version of the whole object.
        let path = pointer(["metadata", "annotations", ANNOTATION]);
        let guard = match stored {
            Some(stored) => test_op(path.clone(), stored),
            None => test_op(pointer(["metadata", "resourceVersion"]), &cluster.metadata.resource_version),
        };
        let mut patch = vec![guard];
        if cluster.metadata.annotations.is_none() {
            patch.push(add_op(pointer(["metadata", "annotations"]), json!({})));
        }
        patch.push(add_op(path, text));
        patch.extend(changes);
        Some(Patch(patch))
    }

    /// Returns the operations that change the worker group at `index` from `old` to `group`.
    fn group_patch(&self, index: usize, group: &Group, old: &Group) -> Vec<PatchOperation> {
        let path = |field| pointer(["spec", "workerGroupSpecs", &index.to_string(), field]);
        // Another writer may have reordered the groups or changed the count since the RayCluster was read.
        let mut patch = vec![test_op(path("groupName"), &group.name)];
        if let Some(replicas) = old.replicas {
            patch.push(test_op(path("replicas"), replicas));
        }
        if group.replicas != old.replicas {
            patch.push(add_op(path("replicas"), json!(group.replicas)));
        }

        // Drop the names of pods that are gone, which the operator never does.
        let to_delete: Vec<&String> =
            group.to_delete.iter().filter(|name| self.worker(name).is_some()).collect();
        patch.push(if old.has_scale_strategy {
            add_op(path("scaleStrategy").with_trailing_token("workersToDelete"), json!(to_delete))
        } else {
            add_op(path("scaleStrategy"), json!({ "workersToDelete": to_delete }))
        });
        patch
    }
}

fn pointer<const N: usize>(tokens: [&str; N]) -> PointerBuf {
    PointerBuf::from_tokens(tokens)
}

/// Returns a JSON Patch `test` operation, which fails the whole patch unless `path` has this value.
fn test_op(path: PointerBuf, value: impl Serialize) -> PatchOperation {
    PatchOperation::Test(TestOperation { path, value: json!(value) })
}

/// Returns a JSON Patch `add` operation, which also replaces an existing field.
fn add_op(path: PointerBuf, value: impl Into<Value>) -> PatchOperation {
    PatchOperation::Add(AddOperation { path, value: value.into() })
}

fn stored_annotation(cluster: &RayCluster) -> Option<&String> {
    cluster.metadata.annotations.as_ref()?.get(ANNOTATION)
}
