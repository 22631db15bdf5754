//! A [`Workload`] wrapper for shadow mode and for commands that must not change the cluster.

use crate::{
    Capabilities, ChangeSignal, DrainRequest, DrainResponse, ScaleRequests, StatusUpdate, Workload,
    WorkloadError,
};
use async_trait::async_trait;
use ostler_model::access::READ_ONLY;
use ostler_model::kube::PodCounts;
use ostler_model::{CloudInstance, NodeId, ProviderId, WorkloadState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Forwards only the read-only methods to the inner workload. A method that is added to [`Workload`] is not forwarded
/// until it is listed here, so new writes are blocked by default.
#[derive(Debug)]
pub struct ReadOnlyWorkload {
    inner: Arc<dyn Workload>,
    warning: Option<String>,
}

impl ReadOnlyWorkload {
    /// Wraps `inner`. `warning` is added to its warnings, to explain what cannot be observed in read-only mode.
    pub fn new(inner: Arc<dyn Workload>, warning: Option<String>) -> Self {
        Self { inner, warning }
    }
}

#[async_trait]
impl Workload for ReadOnlyWorkload {
    async fn drain(&self, node: &NodeId, _: &DrainRequest) -> Result<DrainResponse, WorkloadError> {
        Err(WorkloadError::unsupported(format!("drain node {node}: {READ_ONLY}")))
    }

    async fn publish(&self, _: &StatusUpdate) -> Result<(), WorkloadError> {
        Err(WorkloadError::unsupported(format!("publish the plan: {READ_ONLY}")))
    }

    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
        self.inner.observe().await
    }

    fn update_machines(&self, provider: &ProviderId, listing: Option<&[CloudInstance]>) {
        self.inner.update_machines(provider, listing);
    }

    fn join_variables(&self) -> BTreeMap<String, String> {
        self.inner.join_variables()
    }

    fn session(&self) -> Option<String> {
        self.inner.session()
    }

    fn warnings(&self) -> Vec<String> {
        self.inner.warnings().into_iter().chain(self.warning.clone()).collect()
    }

    fn pod_counts(&self) -> Option<PodCounts> {
        self.inner.pod_counts()
    }

    fn cache_ages(&self) -> Vec<(&'static str, Duration)> {
        self.inner.cache_ages()
    }

    fn scale_requests(&self) -> Option<&ScaleRequests> {
        self.inner.scale_requests()
    }

    fn change_signal(&self) -> Option<Arc<ChangeSignal>> {
        self.inner.change_signal()
    }
}
