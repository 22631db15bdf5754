//! The contract, kept by a Kubernetes cluster.

use crate::cache::Cache;
use crate::close::Closer;
use crate::config::Config;
use crate::deletion_costs::DeletionCosts;
use crate::drain::Drains;
use crate::error::{explain, translate};
use crate::look::Looks;
use crate::nodes::Nodes;
use crate::publish::Publisher;
use crate::retries::Retries;
use crate::surge::{self, Surges};
use crate::workers::Workers;
use crate::{evict, requests, watch};
use async_trait::async_trait;
use kube::Client;
use ostler_drain::Permits;
use ostler_model::kube::PodCounts;
use ostler_model::{NodeId, WorkloadState};
use ostler_workload::{
    Capabilities, ChangeSignal, DrainAnswer, DrainRequest, Eviction, Published, Workload, WorkloadError,
};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A Kubernetes cluster, through its API server. Dropping it ends its tasks.
pub struct KubernetesWorkload {
    client: Client,
    cache: Arc<Cache>,
    looks: Looks,
    drains: Drains,
    /// `None` in shadow mode.
    closer: Option<Arc<Closer>>,
    workers: Arc<Workers>,
    deletion_costs: Arc<DeletionCosts>,
    surge_warnings: surge::Warnings,
    publisher: Publisher,
    /// ProvisioningRequests that could not be answered, by their unique ids.
    unanswered: Mutex<Retries<Arc<str>>>,
    _tasks: watch::Tasks,
}

impl fmt::Debug for KubernetesWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KubernetesWorkload").field("version", &self.cache.version()).finish_non_exhaustive()
    }
}

impl KubernetesWorkload {
    /// Starts to watch the cluster, in the current Tokio runtime. A cluster that does not answer is not an error here, but when it is
    /// observed.
    ///
    /// # Errors
    /// `kubernetes.config`
    pub fn start(config: Config) -> Result<Self, WorkloadError> {
        let client = config.connection.client().map_err(translate)?;
        // The tasks that evict pods and mark nodes would only be refused.
        let shadow = config.shadow || !config.connection.access.may_write();
        Ok(Self::with(client, Config { shadow, ..config }))
    }

    /// The same with a client that is there already.
    pub fn with(client: Client, config: Config) -> Self {
        let cache = Arc::new(Cache::new(watch::kinds(), config.outage));
        let publisher = Publisher::new(client.clone(), &config);
        let mut tasks = watch::start(&client, &cache, &config);
        let closer =
            (!config.shadow).then(|| Arc::new(Closer::new(Nodes::new(client.clone()), cache.clone())));
        let workers = Arc::new(Workers::new(client.clone(), cache.clone()));
        let deletion_costs =
            Arc::new(DeletionCosts::new(client.clone(), cache.clone(), config.deletion_costs));
        let (events, surge_warnings) =
            ((!config.shadow).then(|| publisher.events()), surge::Warnings::default());
        tasks.spawn(Surges::new(client.clone(), cache.clone(), events, surge_warnings.clone()).run());
        if let Some(closer) = &closer {
            tasks.spawn(workers.clone().run());
            tasks.spawn(deletion_costs.clone().run());
            tasks.spawn(closer.clone().run());
            tasks.spawn(evict::run(client.clone(), cache.clone(), publisher.events(), config.clone()));
        }
        let drains = Drains::new(client.clone(), cache.clone(), config.drain);
        let looks = Looks::new(config.drain);
        Self {
            client,
            cache,
            looks,
            drains,
            closer,
            workers,
            deletion_costs,
            surge_warnings,
            publisher,
            unanswered: Mutex::default(),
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
        let state = self.looks.look(&self.cache).await?;
        Ok(WorkloadState { refuses_deletion_costs: self.deletion_costs.are_forbidden(), ..state })
    }

    async fn drain(&self, node: &NodeId, request: &DrainRequest) -> Result<DrainAnswer, WorkloadError> {
        self.drains.drain(node, request).await
    }

    async fn undrain(&self, node: &NodeId) -> Result<(), WorkloadError> {
        self.drains.undrain(node).await
    }

    fn permit_drains(&self, nodes: Permits) {
        self.cache.permit(nodes);
    }

    async fn publish(&self, status: &Published) -> Result<(), WorkloadError> {
        self.closer.iter().for_each(|closer| closer.want(&status.closing));
        self.deletion_costs.want(&status.emptying);
        self.workers.plan(&status.pods);
        let answered = requests::answer(&self.client, &self.cache, &status.requests, &self.unanswered).await;
        self.publisher.publish(status).await.and(answered)
    }

    async fn answer(&self, node: &NodeId, question: &str, answer: &str) -> Result<(), WorkloadError> {
        let written = Nodes::new(self.client.clone()).answer(node, question, answer).await;
        written.map_err(|error| explain(&format!("annotate node {node}"), &error))
    }

    async fn leave(&self) {
        if let Some(closer) = &self.closer {
            tokio::join!(closer.leave(), self.deletion_costs.leave());
        }
    }

    fn pod_counts(&self) -> Option<PodCounts> {
        Some(self.cache.counts().pods)
    }

    fn take_evictions(&self) -> Vec<Eviction> {
        std::mem::take(&mut self.cache.counts().evictions)
    }

    fn ages(&self) -> Vec<(&'static str, Duration)> {
        watch::kinds().map(|kind| (kind, self.cache.age(kind))).collect()
    }

    fn warnings(&self) -> Vec<String> {
        let general = [
            self.cache.release().warning(),
            self.cache.warnings(),
            self.workers.warning(),
            self.deletion_costs.warning(),
        ];
        let unstarted = self.cache.read(|facts| facts.warnings_of_unstarted_pods(crate::now()));
        general
            .into_iter()
            .flatten()
            .chain(unstarted.unwrap_or_default())
            .chain(self.surge_warnings.lock().clone())
            .collect()
    }

    fn changes(&self) -> Option<Arc<ChangeSignal>> {
        Some(self.cache.changes.clone())
    }
}
