//! Starts and cancels node drains. A drain's state is stored on its node, so it survives a restart of Ostler.
//!
//! The plan to remove a node is based on cached data, and a pod may have been scheduled there since. So a drain starts
//! in four steps:
//!
//! 1. Taint the node, so that no new pods are scheduled on it.
//! 2. Wait for the scheduler to see the taint.
//! 3. List the node's pods from the API server. If one must not be evicted, remove the taint and reject the drain.
//! 4. Write the eviction deadline ([`map::EVICT_UNTIL`]) on the node. From then on, [`crate::evict`] evicts its pods.
//!
//! A node with the taint but without a deadline is still being checked. If Ostler crashes at that point, the drain is
//! later either started again or cancelled.

use crate::cache::Cache;
use crate::error::request_error;
use crate::nodes::{NodeWriter, StartOutcome, is_draining};
use crate::object::{self, Object};
use crate::{map, now};
use kube::Client;
use kube::api::{Api, ListParams};
use ostler_drain::Settings;
use ostler_model::NodeId;
use ostler_model::kube::moves::Surge;
use ostler_workload::{DrainCause, DrainRequest, DrainResponse, WorkloadError};
use std::sync::Arc;
use std::time::Duration;

/// Starts and cancels drains on behalf of the daemon.
#[derive(Debug)]
pub(crate) struct Drainer {
    nodes: NodeWriter,
    pods: Api<Object>,
    cache: Arc<Cache>,
    settings: Settings,
}

impl Drainer {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, settings: Settings) -> Self {
        Self {
            pods: Api::all_with(client.clone(), &object::PODS.resource()),
            nodes: NodeWriter::new(client),
            cache,
            settings,
        }
    }

    /// Starts draining a node, and does not wait for the evictions. The drain is rejected if one of the node's pods
    /// prevents it, or if its taint is removed during the check. A deleted or already draining node is accepted.
    pub(crate) async fn drain(
        &self,
        node: &NodeId,
        request: &DrainRequest,
    ) -> Result<DrainResponse, WorkloadError> {
        let write_error = |error: kube::Error| request_error(&format!("taint node {node}"), &error);

        // The soft taints are `PreferNoSchedule` taints that are set along with the drain's own `NoSchedule` taint.
        let soft_taints = self.settings.soft_taints();
        let node_before_taint =
            self.nodes.add_drain_taint(node, request, soft_taints).await.map_err(write_error)?;
        let Some(node_before_taint) = node_before_taint else {
            // The node no longer exists, so there is nothing to drain.
            return Ok(DrainResponse::Accepted);
        };

        // A repeated request can only change the deadline, for example after a spot interruption notice.
        if is_draining(&node_before_taint) {
            if request.deadline.is_some() {
                self.start_evictions(node, request).await.map_err(write_error)?;
            }
            return Ok(DrainResponse::Accepted);
        }

        // The scheduler may still bind pods to the node until it has seen the taint.
        let settle_time = self.settings.settle_for(request.cause.motive());
        tokio::time::sleep(Duration::from_millis(settle_time.0)).await;

        if let Some(reason) = self.reason_not_to_drain(node, request.cause).await? {
            self.nodes.clear_drain(node).await.map_err(write_error)?;
            return Ok(DrainResponse::Rejected(reason));
        }

        match self.start_evictions(node, request).await.map_err(write_error)? {
            StartOutcome::TaintRemoved => {
                Ok(DrainResponse::Rejected(format!("the drain of node {node} was cancelled")))
            }
            StartOutcome::Started | StartOutcome::NodeDeleted => {
                self.cache.wake_evictor.notify_one();
                Ok(DrainResponse::Accepted)
            }
        }
    }

    /// Cancels a drain, and makes the node schedulable again.
    pub(crate) async fn undrain(&self, node: &NodeId) -> Result<(), WorkloadError> {
        self.nodes
            .clear_drain(node)
            .await
            .map_err(|error| request_error(&format!("untaint node {node}"), &error))
    }

    /// Writes the drain's deadline on the node, which allows the evictions to begin.
    async fn start_evictions(
        &self,
        node: &NodeId,
        request: &DrainRequest,
    ) -> Result<StartOutcome, kube::Error> {
        let annotations = request.annotations(self.settings.timeout, now());
        self.nodes.set_eviction_deadline(node, &annotations).await
    }

    /// Returns why one of the node's pods prevents the drain, or `None` if none does. The pods are listed from the API
    /// server, because the cache may not show the newest ones yet.
    async fn reason_not_to_drain(
        &self,
        node: &NodeId,
        cause: DrainCause,
    ) -> Result<Option<String>, WorkloadError> {
        // A spot interruption takes the machine away in any case, so no pod can prevent its drain.
        if cause == DrainCause::Reclaimed {
            return Ok(None);
        }

        let on_node = ListParams::default().fields(&format!("spec.nodeName={node}"));
        let pods = self
            .pods
            .list(&on_node)
            .await
            .map_err(|error| request_error(&format!("list the pods of node {node}"), &error))?;

        let listed_at = now();
        for object in pods.items {
            let (namespace, name) = object.key();
            let pod = match map::parse_pod(object.value, self.cache.release()) {
                Ok(Some(pod)) => pod,
                // The pod has already succeeded or failed.
                Ok(None) => continue,
                Err(error) => return Ok(Some(format!("pod {namespace}/{name} cannot be read: {error}"))),
            };

            // A surge moves a pod by starting its replacement first. If the pod has opted in to that and its Deployment
            // has not been read yet, assume that a surge is impossible.
            let surge = self.cache.read(|facts| facts.surge_state(&pod, Surge::Impossible)).flatten();
            let pod = pod.to_drain_pod(surge);
            if let Some(reason) =
                self.settings.reason_not_to_drain(&pod, cause.motive(), cause.must_be_empty(), listed_at)
            {
                return Ok(Some(reason));
            }
        }
        Ok(None)
    }
}
