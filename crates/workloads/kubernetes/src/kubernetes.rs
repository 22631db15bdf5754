//! Implements [`Workload`] for a Kubernetes cluster. [`KubernetesWorkload`] starts the watches and the background
//! controllers of this crate, and passes each call of the daemon to one of them.

use crate::cache::Cache;
use crate::closing_taints::NodeCloser;
use crate::config::Config;
use crate::deletion_costs::DeletionCostWriter;
use crate::drain::Drainer;
use crate::error::{request_error, to_workload_error};
use crate::nodes::NodeWriter;
use crate::observe::Observer;
use crate::publish::Publisher;
use crate::ray_workers::WorkerNotifier;
use crate::retries::Retries;
use crate::surge::{self, SurgeController};
use crate::{evict, provisioning_requests, watch};
use async_trait::async_trait;
use kube::Client;
use ostler_drain::PermittedDrains;
use ostler_model::kube::PodCounts;
use ostler_model::{NodeId, WorkloadState};
use ostler_workload::{
    Capabilities, ChangeSignal, DrainRequest, DrainResponse, Eviction, StatusUpdate, Workload, WorkloadError,
};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A connection to a Kubernetes cluster. Dropping it aborts its watches and background tasks.
pub struct KubernetesWorkload {
    client: Client,
    cache: Arc<Cache>,
    observer: Observer,
    drainer: Drainer,
    /// Taints the nodes that should become empty with `PreferNoSchedule`. `None` in read-only shadow mode.
    closer: Option<Arc<NodeCloser>>,
    /// Annotates the pods of Ray workers, to tell them about drains and scale-ups.
    workers: Arc<WorkerNotifier>,
    deletion_costs: Arc<DeletionCostWriter>,
    /// Warnings about single-replica pods that cannot be moved by starting their replacement first (a surge).
    surge_warnings: surge::Warnings,
    publisher: Publisher,
    /// The backoff of ProvisioningRequests whose status could not be written, by UID.
    request_retries: Mutex<Retries<Arc<str>>>,
    _tasks: watch::Tasks,
}

impl fmt::Debug for KubernetesWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KubernetesWorkload").field("version", &self.cache.version()).finish_non_exhaustive()
    }
}

impl KubernetesWorkload {
    /// Starts watching the cluster in the current Tokio runtime. An unreachable cluster is reported later, by
    /// [`Workload::observe`].
    ///
    /// # Errors
    /// `kubernetes.config` if the kubeconfig or the service account is unusable.
    pub fn start(config: Config) -> Result<Self, WorkloadError> {
        let client = config.connection.client().map_err(to_workload_error)?;
        // A read-only client would reject every eviction and node update, so it implies shadow mode.
        let shadow = config.shadow || !config.connection.access.may_write();
        Ok(Self::from_client(client, Config { shadow, ..config }))
    }

    /// Like [`Self::start`], but with an existing client.
    pub fn from_client(client: Client, config: Config) -> Self {
        let cache = Arc::new(Cache::new(watch::kinds(), config.outage_limit));
        let publisher = Publisher::new(client.clone(), &config);
        let mut tasks = watch::start(&client, &cache, &config);

        let closer = if config.shadow {
            None
        } else {
            Some(Arc::new(NodeCloser::new(NodeWriter::new(client.clone()), cache.clone())))
        };
        let workers = Arc::new(WorkerNotifier::new(client.clone(), cache.clone()));
        let deletion_costs =
            Arc::new(DeletionCostWriter::new(client.clone(), cache.clone(), config.deletion_costs));

        // The surge controller also runs in shadow mode, read-only, because the planner needs its findings.
        let events = if config.shadow { None } else { Some(publisher.events()) };
        let surge_warnings = surge::Warnings::default();
        tasks
            .spawn(SurgeController::new(client.clone(), cache.clone(), events, surge_warnings.clone()).run());

        // The other controllers only write, so they do not run in shadow mode.
        if let Some(closer) = &closer {
            tasks.spawn(workers.clone().run());
            tasks.spawn(deletion_costs.clone().run());
            tasks.spawn(closer.clone().run());
            tasks.spawn(evict::run(client.clone(), cache.clone(), publisher.events(), config.clone()));
        }

        let drainer = Drainer::new(client.clone(), cache.clone(), config.drain);
        let observer = Observer::new(config.drain);
        Self {
            client,
            cache,
            observer,
            drainer,
            closer,
            workers,
            deletion_costs,
            surge_warnings,
            publisher,
            request_retries: Mutex::default(),
            _tasks: tasks,
        }
    }
}

#[async_trait]
impl Workload for KubernetesWorkload {
    fn capabilities(&self) -> Capabilities {
        Capabilities { undrain: true, rejects_busy_drain: true }
    }

    async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
        let state = self.observer.observe(&self.cache).await?;
        Ok(WorkloadState { refuses_deletion_costs: self.deletion_costs.are_forbidden(), ..state })
    }

    async fn drain(&self, node: &NodeId, request: &DrainRequest) -> Result<DrainResponse, WorkloadError> {
        self.drainer.drain(node, request).await
    }

    async fn undrain(&self, node: &NodeId) -> Result<(), WorkloadError> {
        self.drainer.undrain(node).await
    }

    fn permit_drains(&self, permits: PermittedDrains) {
        self.cache.set_permits(permits);
    }

    async fn publish(&self, status: &StatusUpdate) -> Result<(), WorkloadError> {
        if let Some(closer) = &self.closer {
            closer.set_desired(&status.scale_down_taints);
        }
        self.deletion_costs.set_node_order(&status.emptying_order);
        self.workers.set_pod_notices(&status.pods);

        // Events and the ConfigMap are written even if a ProvisioningRequest could not be updated.
        let requests_result = provisioning_requests::update_statuses(
            &self.client,
            &self.cache,
            &status.provisioning_requests,
            &self.request_retries,
        )
        .await;
        self.publisher.publish(status).await.and(requests_result)
    }

    async fn respond_to_handover(
        &self,
        node: &NodeId,
        request_id: &str,
        response: &str,
    ) -> Result<(), WorkloadError> {
        let result =
            NodeWriter::new(self.client.clone()).write_handover_response(node, request_id, response).await;
        result.map_err(|error| request_error(&format!("annotate node {node}"), &error))
    }

    async fn shut_down(&self) {
        // In shadow mode (no `closer`), no taint or deletion cost was written, so there is nothing to remove.
        if let Some(closer) = &self.closer {
            tokio::join!(closer.shut_down(), self.deletion_costs.shut_down());
        }
    }

    fn pod_counts(&self) -> Option<PodCounts> {
        Some(self.cache.pod_statistics().pods)
    }

    fn take_evictions(&self) -> Vec<Eviction> {
        std::mem::take(&mut self.cache.pod_statistics().evictions)
    }

    fn cache_ages(&self) -> Vec<(&'static str, Duration)> {
        watch::kinds().map(|kind| (kind, self.cache.age(kind))).collect()
    }

    fn warnings(&self) -> Vec<String> {
        let general = [
            self.cache.release().warning(),
            self.cache.pod_group_warning(),
            self.workers.warning(),
            self.deletion_costs.warning(),
        ];
        let unstarted_pods = self.cache.read(|facts| facts.unstarted_pod_warnings(crate::now()));

        let mut warnings: Vec<String> = general.into_iter().flatten().collect();
        warnings.extend(unstarted_pods.unwrap_or_default());
        warnings.extend(self.surge_warnings.lock().clone());
        warnings
    }

    fn change_signal(&self) -> Option<Arc<ChangeSignal>> {
        Some(self.cache.changes.clone())
    }
}
