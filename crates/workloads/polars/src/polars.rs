//! Implements [`Workload`] for a Polars cluster. Demand arrives as requests to the scaling service, and the nodes are
//! the machines that pass their readiness probe.

use crate::config::Config;
use crate::error::PolarsError;
use crate::readiness::ReadinessProber;
use crate::service::Service;
use crate::sockets::{ServiceRegistration, Sockets};
use async_trait::async_trait;
use ostler_model::{CloudInstance, NodeId, ProviderId, WorkloadState};
use ostler_workload::{
    Capabilities, ChangeSignal, DrainRequest, DrainResponse, ScaleRequests, StatusUpdate, Workload,
    WorkloadError,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A Polars cluster's scaling service and the readiness probes of its workers. Dropping it stops both.
#[derive(Debug)]
pub struct PolarsWorkload {
    requests: Arc<ScaleRequests>,
    changes: Arc<ChangeSignal>,
    prober: ReadinessProber,
    /// Keeps the REST and gRPC services registered on their sockets.
    _registrations: Vec<ServiceRegistration>,
}

impl PolarsWorkload {
    /// Starts the scaling service on the current Tokio runtime. `providers` are the providers of the workload's pools.
    ///
    /// # Errors
    /// [`PolarsError`] if an address is taken or unprotected, or if a file cannot be used.
    pub fn start(
        config: Config,
        providers: BTreeSet<ProviderId>,
        sockets: &Sockets,
    ) -> Result<Self, PolarsError> {
        let requests = Arc::new(ScaleRequests::default());
        let mut registrations = Vec::new();
        for (address, service) in Service::from_config(&config, &requests)? {
            registrations.push(sockets.serve(address, service)?);
        }

        let changes = Arc::new(ChangeSignal::default());
        let prober = ReadinessProber::new(config.probe, providers, changes.clone());
        Ok(Self { requests, changes, prober, _registrations: registrations })
    }
}

#[async_trait]
impl Workload for PolarsWorkload {
    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
        Ok(WorkloadState { nodes: self.prober.ready_nodes().await.into(), ..WorkloadState::default() })
    }

    /// Always accepts, because the scheduler has already chosen the removable workers in its scale request.
    async fn drain(&self, node: &NodeId, _request: &DrainRequest) -> Result<DrainResponse, WorkloadError> {
        self.prober.mark_draining(node);
        Ok(DrainResponse::Accepted)
    }

    async fn publish(&self, _status: &StatusUpdate) -> Result<(), WorkloadError> {
        Ok(())
    }

    fn update_machines(&self, provider: &ProviderId, listing: Option<&[CloudInstance]>) {
        self.prober.update_machines(provider, listing);
    }

    fn scale_requests(&self) -> Option<&ScaleRequests> {
        Some(&self.requests)
    }

    fn change_signal(&self) -> Option<Arc<ChangeSignal>> {
        Some(self.changes.clone())
    }
}
