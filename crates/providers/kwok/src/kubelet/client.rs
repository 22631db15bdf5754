//! Carries out the actions of the simulated kubelet as requests to the API server. Every action is idempotent.

use super::cache::Action;
use super::pod::{Container, Pod};
use crate::node::{self, SITE_LABEL};
use crate::provider::LEASE_NAMESPACE;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, Pod as FullPod};
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Client, Error, Resource, ResourceExt};
use ostler_model::{Millis, Timestamp};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// How long the Lease of a deleted node is kept as a tombstone: a retried launch that finds the Lease does not create
/// the node again.
const LEASE_RETENTION: Millis = Millis::secs(3600);

/// The API client of the simulated kubelet of one site (one installation of Ostler), whose nodes and Leases carry the
/// site's name in a label.
#[derive(Clone)]
pub(super) struct KubeletClient {
    pub(super) client: Client,
    pub(super) site: String,
}

impl KubeletClient {
    /// Carries out an action on the node `name`. Ignores actions that are meant for pods.
    pub(super) async fn apply_to_node(&self, name: &str, action: &Action) -> Result<(), Error> {
        let nodes: Api<Node> = Api::all(self.client.clone());
        match action {
            Action::MarkNodeReady => {
                self.renew_lease(name).await?;
                let ready = node::ready_condition(
                    "True",
                    "KubeletReady",
                    "the simulated kubelet is running",
                    node::now(),
                );
                let patch = json!({ "status": { "conditions": [ready] } });
                let result =
                    nodes.patch_status(name, &PatchParams::default(), &Patch::Strategic(patch)).await;
                ignore_not_found(result)
            }
            Action::Renew | Action::WriteTombstone => self.renew_lease(name).await,
            Action::Untaint { at, key } => {
                // Test the key first, because another controller may have changed the list of taints.
                let path = format!("/spec/taints/{at}");
                let patch = json!([
                    { "op": "test", "path": format!("{path}/key"), "value": key },
                    { "op": "remove", "path": path },
                ]);
                let patch: kube::core::params::Patch<Value> =
                    Patch::Json(serde_json::from_value(patch).map_err(Error::SerdeError)?);
                ignore_not_found(nodes.patch(name, &PatchParams::default(), &patch).await)
            }
            Action::DeleteNode => {
                // Write the Lease first. Once the node is deleted, the Lease stops a retried launch from recreating it.
                self.renew_lease(name).await?;
                ignore_not_found(nodes.delete(name, &DeleteParams::default()).await)
            }
            Action::Run { .. } | Action::Ready | Action::Succeed | Action::Remove => Ok(()),
        }
    }

    /// Carries out an action on a pod. Ignores actions that are meant for nodes.
    pub(super) async fn apply_to_pod(&self, pod: &Pod, action: &Action) -> Result<(), Error> {
        let namespace = pod.namespace().unwrap_or_default();
        let pods: Api<FullPod> = Api::namespaced(self.client.clone(), &namespace);
        match action {
            Action::Run { ready } => patch_status(&pods, pod, running_status(pod, *ready)).await,
            Action::Ready => patch_status(&pods, pod, running_status(pod, true)).await,
            Action::Succeed => patch_status(&pods, pod, finished_status(pod, "Succeeded")).await,
            Action::Remove => delete_pod(&pods, pod).await,
            Action::MarkNodeReady
            | Action::Renew
            | Action::Untaint { .. }
            | Action::DeleteNode
            | Action::WriteTombstone => Ok(()),
        }
    }

    /// Renews a node's Lease, or creates it if it does not exist.
    async fn renew_lease(&self, name: &str) -> Result<(), Error> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), LEASE_NAMESPACE);
        let now = format_micro_time(node::now());
        let spec = json!({ "holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": now });
        let patch = Patch::Merge(json!({ "spec": spec }));
        match leases.patch(name, &PatchParams::default(), &patch).await {
            Err(Error::Api(status)) if status.code == 404 => {}
            other => return other.map(|_| ()),
        }

        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": { "name": name, "labels": { (SITE_LABEL): self.site } },
            "spec": spec,
        });
        let lease: Lease = serde_json::from_value(lease).map_err(Error::SerdeError)?;
        match leases.create(&PostParams::default(), &lease).await {
            // Another kubelet of the same site has just created the Lease.
            Err(Error::Api(status)) if status.code == 409 => Ok(()),
            other => other.map(|_| ()),
        }
    }

    /// Deletes the expired Leases of deleted nodes. Returns the names of the deleted nodes whose Leases are still kept.
    pub(super) async fn sweep_leases(&self) -> Result<Vec<String>, Error> {
        let lease_api: Api<Lease> = Api::namespaced(self.client.clone(), LEASE_NAMESPACE);
        let in_site = ListParams::default().labels(&format!("{SITE_LABEL}={}", self.site));

        // List the Leases first, so that a node that is created between the two lists is not mistaken for a deleted
        // one.
        let leases = lease_api.list(&in_site).await?;
        let nodes = Api::<Node>::all(self.client.clone()).list_metadata(&in_site).await?;
        let node_names: BTreeSet<_> = nodes.items.iter().map(ResourceExt::name_any).collect();

        let now = node::now();
        let mut recently_deleted = Vec::new();
        for lease in leases.items.iter().filter(|lease| !node_names.contains(&lease.name_any())) {
            let renew_time = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref());
            let renewed_at = renew_time.map_or(0, |time| u64::try_from(time.0.as_millisecond()).unwrap_or(0));
            if now.since(Timestamp(renewed_at)) > LEASE_RETENTION {
                ignore_not_found(lease_api.delete(&lease.name_any(), &DeleteParams::default()).await)?;
            } else {
                recently_deleted.push(lease.name_any());
            }
        }
        Ok(recently_deleted)
    }
}

/// Deletes a pod without a grace period, as a kubelet does once the pod's containers have stopped.
async fn delete_pod(pods: &Api<FullPod>, pod: &Pod) -> Result<(), Error> {
    // The owner of a finalizer, such as the Job controller, waits for the pod to reach a terminal phase.
    let has_finalizers = pod.meta().finalizers.as_ref().is_some_and(|finalizers| !finalizers.is_empty());
    if has_finalizers && !pod.has_finished() {
        patch_status(pods, pod, finished_status(pod, "Failed")).await?;
    }

    let same_uid = Preconditions { uid: pod.uid(), resource_version: None };
    let params = DeleteParams::default().grace_period(0).preconditions(same_uid);
    ignore_missing_pod(pods.delete(&pod.name_any(), &params).await)
}

/// Patches the status of a pod. The patch includes the UID, so that it cannot apply to a new pod of the same name.
async fn patch_status(pods: &Api<FullPod>, pod: &Pod, status: Value) -> Result<(), Error> {
    let patch = Patch::Strategic(json!({ "status": status, "metadata": { "uid": pod.uid() } }));
    ignore_missing_pod(pods.patch_status(&pod.name_any(), &PatchParams::default(), &patch).await)
}

/// Builds the `status` of a running pod.
fn running_status(pod: &Pod, is_ready: bool) -> Value {
    let started_at = pod.status.start_time.clone().unwrap_or_else(|| node::to_kube_time(node::now()));
    let address = pod_address(pod);
    let ready_status = if is_ready { "True" } else { "False" };
    let running_container = |container: &Container| {
        json!({
            "name": container.name, "image": container.image, "imageID": "", "ready": is_ready, "started": true,
            "restartCount": 0, "state": { "running": { "startedAt": started_at } },
        })
    };

    // Init containers have completed, except for sidecars, which keep running.
    let mut init_statuses = Vec::new();
    for container in &pod.spec.init_containers {
        if container.restart_policy == "Always" {
            init_statuses.push(running_container(container));
        } else {
            init_statuses.push(terminated_container(container, 0, &json!(started_at)));
        }
    }

    let statuses = [("Initialized", "True"), ("ContainersReady", ready_status), ("Ready", ready_status)];
    json!({
        "phase": "Running",
        "conditions": pod_conditions(&statuses, None),
        "containerStatuses": pod.spec.containers.iter().map(running_container).collect::<Vec<_>>(),
        "initContainerStatuses": init_statuses,
        "hostIP": node::host_address(&pod.spec.node_name),
        "podIP": address,
        "podIPs": [{ "ip": address }],
        "startTime": started_at,
    })
}

/// Builds the `status` of a pod in the phase `Succeeded` or `Failed`.
fn finished_status(pod: &Pod, phase: &str) -> Value {
    // 137 is the exit code of a container that was killed with SIGKILL.
    let exit_code = if phase == "Succeeded" { 0 } else { 137 };
    let started_at = json!(pod.status.start_time.clone().unwrap_or_else(|| node::to_kube_time(node::now())));
    let containers: Vec<_> = pod
        .spec
        .containers
        .iter()
        .map(|container| terminated_container(container, exit_code, &started_at))
        .collect();
    let reason = if exit_code == 0 { "PodCompleted" } else { "NodeGone" };
    json!({
        "phase": phase,
        "conditions": pod_conditions(&[("ContainersReady", "False"), ("Ready", "False")], Some(reason)),
        "containerStatuses": containers,
    })
}

/// Builds the status of a container that has just exited.
fn terminated_container(container: &Container, exit_code: i32, started_at: &Value) -> Value {
    let reason = if exit_code == 0 { "Completed" } else { "Error" };
    let now = node::to_kube_time(node::now());
    json!({
        "name": container.name, "image": container.image, "imageID": "", "ready": exit_code == 0, "started": false,
        "restartCount": 0,
        "state": {
            "terminated": { "exitCode": exit_code, "reason": reason, "startedAt": started_at, "finishedAt": now },
        },
    })
}

/// Builds pod conditions from pairs of type and status.
fn pod_conditions(statuses: &[(&str, &str)], reason: Option<&str>) -> Vec<Value> {
    let now = node::to_kube_time(node::now());
    statuses
        .iter()
        .map(|(type_, status)| json!({ "type": type_, "status": status, "reason": reason, "lastTransitionTime": now }))
        .collect()
}

/// Derives a fake IP address in 100.64.0.0/10 from the pod's UID. A collision is harmless, since nothing listens there.
fn pod_address(pod: &Pod) -> String {
    let digest = Sha256::digest(pod.uid().unwrap_or_default());
    format!("100.{}.{}.{}", 64 + digest[0] % 64, digest[1], 1 + digest[2] % 254)
}

/// Formats a time as a Kubernetes `MicroTime`: RFC 3339 with six fractional digits.
fn format_micro_time(at: Timestamp) -> String {
    let time = k8s_openapi::jiff::Timestamp::from_millisecond(at.0 as i64).unwrap_or_default();
    format!("{time:.6}")
}

/// Treats a request as successful if its pod was deleted (404), or was replaced by a pod with another UID (409).
fn ignore_missing_pod<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(Error::Api(status)) if status.code == 409 => Ok(()),
        other => ignore_not_found(other),
    }
}

/// Treats a request as successful if its object no longer exists.
fn ignore_not_found<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(Error::Api(status)) if status.code == 404 => Ok(()),
        other => other.map(|_| ()),
    }
}
