//! Begins the drain of a node, and takes it back. All that must outlast a restart is on the node itself.
//!
//! 1. The node is tainted, so that no more pods come. A taint alone is a drain that is being checked;
//!    whoever finds one without going on (a crash) takes it back.
//! 2. The scheduler is given time to see it.
//! 3. What is on the node is read afresh. If it may not be moved, the taint goes again, and the answer is
//!    no.
//! 4. The go-mark says until when pods are evicted. From here on `evict` does the rest, as `ostler_drain` decides.

use crate::cache::Cache;
use crate::error::explain;
use crate::nodes::{Nodes, is_draining};
use crate::object::{self, Object};
use crate::{map, now};
use kube::Client;
use kube::api::{Api, ListParams};
use ostler_drain::Settings;
use ostler_model::NodeId;
use ostler_model::kube::moves::Surge;
use ostler_workload::{DrainAnswer, DrainCause, DrainRequest, WorkloadError};
use std::sync::Arc;
use std::time::Duration;

/// Drains, as they are asked for.
#[derive(Debug)]
pub(crate) struct Drains {
    nodes: Nodes,
    pods: Api<Object>,
    cache: Arc<Cache>,
    settings: Settings,
}

impl Drains {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, settings: Settings) -> Self {
        Self {
            pods: Api::all_with(client.clone(), &object::PODS.resource()),
            nodes: Nodes::new(client),
            cache,
            settings,
        }
    }

    /// See the module.
    pub(crate) async fn drain(
        &self,
        node: &NodeId,
        request: &DrainRequest,
    ) -> Result<DrainAnswer, WorkloadError> {
        let failed = |error: kube::Error| explain(&format!("taint node {node}"), &error);
        let Some(before) =
            self.nodes.taint(node, request, self.settings.soft_taints()).await.map_err(failed)?
        else {
            return Ok(DrainAnswer::Accepted);
        };
        if is_draining(&before) {
            // It is on its way already; only another time may be told.
            if request.deadline.is_some() {
                self.nodes.go(node, &request.marks(self.settings.timeout, now())).await.map_err(failed)?;
            }
            return Ok(DrainAnswer::Accepted);
        }

        tokio::time::sleep(Duration::from_millis(self.settings.settle_for(request.cause.motive()).0)).await;
        if let Some(why) = self.objection(node, request.cause).await? {
            self.nodes.clear(node).await.map_err(failed)?;
            return Ok(DrainAnswer::Rejected(why));
        }

        match self.nodes.go(node, &request.marks(self.settings.timeout, now())).await.map_err(failed)? {
            Some(false) => Ok(DrainAnswer::Rejected(format!("the drain of node {node} was cancelled"))),
            Some(true) | None => {
                self.cache.for_evictor.notify_one();
                Ok(DrainAnswer::Accepted)
            }
        }
    }

    /// Takes a drain back.
    pub(crate) async fn undrain(&self, node: &NodeId) -> Result<(), WorkloadError> {
        self.nodes.clear(node).await.map_err(|error| explain(&format!("untaint node {node}"), &error))
    }

    /// Why the node must stay, by what the API server says now.
    async fn objection(&self, node: &NodeId, cause: DrainCause) -> Result<Option<String>, WorkloadError> {
        if cause == DrainCause::Reclaimed {
            return Ok(None);
        }
        let on_it = ListParams::default().fields(&format!("spec.nodeName={node}"));
        let list = self
            .pods
            .list(&on_it)
            .await
            .map_err(|error| explain(&format!("list the pods of node {node}"), &error))?;
        let at = now();
        for object in list.items {
            let (namespace, name) = object.key();
            let pod = match map::pod(object.value, self.cache.release()) {
                Ok(None) => continue,
                Ok(Some(pod)) => pod,
                Err(why) => return Ok(Some(format!("pod {namespace}/{name} cannot be read: {why}"))),
            };
            let surge = self.cache.read(|facts| facts.surge_of(&pod, Surge::Impossible)).flatten();
            let objection =
                self.settings.objection(&pod.for_a_drain(surge), cause.motive(), cause.must_be_empty(), at);
            if objection.is_some() {
                return Ok(objection);
            }
        }
        Ok(None)
    }
}
