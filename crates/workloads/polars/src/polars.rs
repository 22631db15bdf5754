//! The workload.

use crate::config::Config;
use crate::error::PolarsError;
use crate::machines::Machines;
use crate::service::Service;
use crate::sockets::{Serving, Sockets};
use async_trait::async_trait;
use ostler_model::{CloudInstance, NodeId, ProviderId, WorkloadState};
use ostler_workload::{
    Capabilities, ChangeSignal, DrainAnswer, DrainRequest, Published, ScaleRequests, Workload, WorkloadError,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A Polars cluster: its scaling service and the probes of its workers. Both end when it is dropped.
#[derive(Debug)]
pub struct PolarsWorkload {
    requests: Arc<ScaleRequests>,
    changes: Arc<ChangeSignal>,
    machines: Machines,
    _serving: Vec<Serving>,
}

impl PolarsWorkload {
    /// Starts to serve. `providers` are those of its pools. Needs a Tokio runtime.
    ///
    /// # Errors
    /// [`PolarsError`] if an address is taken or unprotected, or if a file cannot be used.
    pub fn start(
        config: Config,
        providers: BTreeSet<ProviderId>,
        sockets: &Sockets,
    ) -> Result<Self, PolarsError> {
        let (requests, changes) = (Arc::new(ScaleRequests::default()), Arc::new(ChangeSignal::default()));
        let services = Service::all(&config, &requests)?.into_iter();
        let serving = services.map(|(address, service)| sockets.serve(address, service));
        let serving = serving.collect::<Result<_, _>>()?;
        let machines = Machines::new(config.probe, providers, changes.clone());
        Ok(Self { requests, changes, machines, _serving: serving })
    }
}

#[async_trait]
impl Workload for PolarsWorkload {
    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
        Ok(WorkloadState { nodes: self.machines.ready().await.into(), ..WorkloadState::default() })
    }

    /// The scheduler has said which workers may go before it asked for fewer: there is nobody to ask.
    async fn drain(&self, node: &NodeId, _request: &DrainRequest) -> Result<DrainAnswer, WorkloadError> {
        self.machines.drain(node);
        Ok(DrainAnswer::Accepted)
    }

    async fn publish(&self, _status: &Published) -> Result<(), WorkloadError> {
        Ok(())
    }

    fn machines(&self, provider: &ProviderId, listed: Option<&[CloudInstance]>) {
        self.machines.listed(provider, listed);
    }

    fn scale_requests(&self) -> Option<&ScaleRequests> {
        Some(&self.requests)
    }

    fn changes(&self) -> Option<Arc<ChangeSignal>> {
        Some(self.changes.clone())
    }
}
