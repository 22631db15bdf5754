//! The RayCluster and its pods at one moment: read, listed, and written back as a patch. Pure.

use crate::annotation::{ANNOTATION, Annotation};
use crate::error::{LEDGER, error};
use crate::map::{Group, Stage, Trouble, Worker, creation_failure, groups};
use crate::node_layer::{self, Answer};
use crate::object::{Pod, RayCluster};
use json_patch::jsonptr::PointerBuf;
use json_patch::{AddOperation, Patch, PatchOperation, TestOperation};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, InstanceId, NodeKind, Timestamp, WorkloadId,
};
use ostler_provider::{Listing, ProviderError};
use ostler_replicas::launched_for;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) now: Timestamp,
    /// In the order of the RayCluster.
    pub(crate) groups: Vec<Group>,
    /// The oldest first.
    pub(crate) workers: Vec<Worker>,
    pub(crate) annotation: Annotation,
    pub(crate) namespace: String,
    /// Without in-tree autoscaling, the operator deletes the first pods of its list when there are more than `replicas`.
    pub(crate) picks_victims: bool,
    /// Why the operator creates no more pods.
    pub(crate) creation_failure: Option<Trouble>,
}

impl State {
    pub(crate) fn read(cluster: &RayCluster, pods: &[Pod], now: Timestamp) -> Result<Self, ProviderError> {
        let groups = groups(cluster);
        let mut workers: Vec<Worker> = pods.iter().filter_map(Worker::new).collect();
        for worker in &mut workers {
            if groups.iter().any(|group| group.to_delete.contains(&worker.name)) {
                worker.stage = Stage::Ending;
            }
        }
        workers.sort_by(|a, b| (a.created_at, &a.name).cmp(&(b.created_at, &b.name)));
        let annotation = match annotation(cluster) {
            Some(text) => Annotation::read(text, &workers).map_err(|why| {
                let message =
                    format!("the annotation {ANNOTATION} of the RayCluster is damaged ({why}); remove it");
                error(FailureClass::Permanent, LEDGER, message)
            })?,
            None => Annotation::adopting(&workers),
        };
        let namespace = cluster.metadata.namespace.clone().unwrap_or_default();
        let picks_victims = cluster.spec.enable_in_tree_autoscaling != Some(true);
        Ok(Self {
            now,
            groups,
            workers,
            annotation,
            namespace,
            picks_victims,
            creation_failure: creation_failure(cluster),
        })
    }

    pub(crate) fn worker(&self, name: &str) -> Option<&Worker> {
        self.workers.iter().find(|worker| worker.name == name)
    }

    /// The pods that count as machines: those that have had a node. Pods that still wait for one are launches in progress.
    pub(crate) fn listing(&self, workload: &WorkloadId) -> Listing {
        let notices = node_layer::notices(&self.workers);
        let machine = |worker: &Worker| {
            let (id, ledger) =
                (CloudId::from(worker.name.as_str()), self.annotation.groups.get(&worker.group)?);
            let is_ending = !ledger.machines.contains_key(&id);
            if is_ending {
                ledger.ending(&id)?;
            }
            Some(CloudInstance {
                workload: workload.clone(),
                pool: worker.group.as_str().into(),
                launched_for: ledger.launch_of(&id).and_then(launched_for),
                id,
                kind: NodeKind::Worker,
                phase: match worker.stage {
                    _ if is_ending => CloudPhase::Stopping,
                    Stage::Ending => CloudPhase::Stopping,
                    Stage::Running => CloudPhase::Running,
                    Stage::Starting | Stage::Unscheduled(_) => CloudPhase::Pending,
                },
                notice: notices.get(worker.replica.as_str()).filter(|_| !is_ending).cloned(),
                slice: (worker.replica != worker.name).then(|| worker.replica.clone()),
                in_named_group: true,
                joined_as: None,
                outdated: None,
                cannot_end: (!is_ending && self.naming_group(&worker.group).is_none()).then(|| {
                    format!(
                        "worker group {} is no longer in the RayCluster; delete the pod with kubectl",
                        worker.group
                    )
                }),
                created_at: Some(worker.created_at),
                address: worker.address.clone(),
            })
        };
        let mut instances: Vec<CloudInstance> = self.workers.iter().filter_map(machine).collect();
        instances.sort_by(|a, b| a.id.cmp(&b.id));
        let warnings = self.groups.iter().filter_map(|group| self.unlinked_hosts(group)).collect();
        Listing { instances, warnings, ..Listing::default() }
    }

    /// What the pod of each launch waits for, by its record. The oldest launch gets the oldest pod.
    pub(crate) fn waits(&self) -> BTreeMap<InstanceId, String> {
        let mut waits = BTreeMap::new();
        for (group, ledger) in &self.annotation.groups {
            let pods = self.workers.iter().filter(|worker| worker.group == *group);
            let pending = pods.filter_map(|worker| match &worker.stage {
                Stage::Unscheduled(trouble) => Some((worker, trouble)),
                _ => None,
            });
            for (waiting, (Worker { name, told, .. }, trouble)) in ledger.waiting.iter().zip(pending) {
                let why = match &told.answer {
                    Some(Answer::Coming(text) | Answer::Refused(text)) => text,
                    None => &trouble.text,
                };
                let text = format!(
                    "pod {name} waits for a node: {why}; kubectl -n {} describe pod {name}",
                    self.namespace
                );
                waits.extend(launched_for(&waiting.launch).map(|(instance, _)| (instance, text)));
            }
        }
        waits
    }

    /// Only a label of the operator says which hosts form a replica.
    fn unlinked_hosts(&self, group: &Group) -> Option<String> {
        let is_alone = |worker: &Worker| worker.group == group.name && worker.replica == worker.name;
        (group.hosts > 1 && self.workers.iter().any(is_alone)).then(|| {
            format!(
                "KubeRay does not say which pods of worker group {} form a replica, so Ostler may remove an idle host beside a busy \
                 one. Use KubeRay 1.6 or newer, or the feature gate RayMultiHostIndexing of 1.5",
                group.name
            )
        })
    }

    /// What turns the RayCluster into this state. The API server applies it as a whole or, if a `test` fails because somebody else
    /// has written meanwhile, not at all. `None`: there is nothing to change.
    pub(crate) fn patch(&self, cluster: &RayCluster) -> Option<Patch> {
        let mut changes = Vec::new();
        for (index, (group, old)) in self.groups.iter().zip(groups(cluster)).enumerate() {
            if *group != old {
                // Creating `scaleStrategy` must not erase one that another controller has just written.
                if !old.has_scale_strategy {
                    changes.push(test(
                        pointer(["metadata", "resourceVersion"]),
                        &cluster.metadata.resource_version,
                    ));
                }
                changes.extend(self.group_patch(index, group, &old));
            }
        }
        let text = serde_json::to_string(&self.annotation).unwrap_or_default(); // plain data: it cannot fail
        let written = annotation(cluster);
        if changes.is_empty() && written == Some(&text) {
            return None;
        }
        let path = pointer(["metadata", "annotations", ANNOTATION]);
        let mut patch = vec![match written {
            Some(written) => test(path.clone(), written),
            None => test(pointer(["metadata", "resourceVersion"]), &cluster.metadata.resource_version),
        }];
        if cluster.metadata.annotations.is_none() {
            patch.push(add(pointer(["metadata", "annotations"]), json!({})));
        }
        patch.push(add(path, text));
        patch.extend(changes);
        Some(Patch(patch))
    }

    fn group_patch(&self, index: usize, group: &Group, old: &Group) -> Vec<PatchOperation> {
        let path = |field| pointer(["spec", "workerGroupSpecs", &index.to_string(), field]);
        // The list may have been reordered.
        let mut patch = vec![test(path("groupName"), &group.name)];
        if let Some(replicas) = old.replicas {
            patch.push(test(path("replicas"), replicas));
        }
        if group.replicas != old.replicas {
            patch.push(add(path("replicas"), json!(group.replicas)));
        }
        // The operator never removes the names of pods that are gone.
        let to_delete: Vec<&String> =
            group.to_delete.iter().filter(|name| self.worker(name).is_some()).collect();
        patch.push(if old.has_scale_strategy {
            add(path("scaleStrategy").with_trailing_token("workersToDelete"), json!(to_delete))
        } else {
            add(path("scaleStrategy"), json!({ "workersToDelete": to_delete }))
        });
        patch
    }
}

fn pointer<const N: usize>(tokens: [&str; N]) -> PointerBuf {
    PointerBuf::from_tokens(tokens)
}

fn test(path: PointerBuf, value: impl Serialize) -> PatchOperation {
    PatchOperation::Test(TestOperation { path, value: json!(value) })
}

fn add(path: PointerBuf, value: impl Into<Value>) -> PatchOperation {
    PatchOperation::Add(AddOperation { path, value: value.into() })
}

fn annotation(cluster: &RayCluster) -> Option<&String> {
    cluster.metadata.annotations.as_ref()?.get(ANNOTATION)
}
