//! Implements [`Provider`] for the worker pods of one RayCluster.
//!
//! Listings, launches and terminations all share one kind of reconcile pass, which reads the RayCluster and its pods,
//! applies the pending requests, and writes the result back in one JSON patch.
//!
//! Each worker group has a *ledger*, which records the launches that wait for a pod and the launch that each pod
//! belongs to. The ledgers are stored in an annotation of the RayCluster. A *workload* is a cluster that Ostler scales,
//! and an *offering* is a kind of machine, which here is a worker group.

use crate::api::{Api, ApiServer, FIELD_MANAGER};
use crate::error::{CONNECTION, REQUEST_FAILED, STILL_WAITING, TAKEN_OVER, error};
use crate::marker::{Marker, Marking};
use crate::node_autoscaler::ExternalAutoscalers;
use crate::object::RayCluster;
use crate::state::State;
use crate::workers::other_writer;
use async_trait::async_trait;
use ostler_config::KubeRayConfig;
use ostler_kube_client::{Connection, now};
use ostler_model::{
    Access, CloudId, FailureClass, InstanceId, LaunchToken, Millis, Node, Timestamp, WorkloadId,
};
use ostler_provider::{
    Capabilities, CheckFailure, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError, ServedPool, tags,
};
use ostler_replicas::{Requests, Responses, Scaler, Service};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The longest delay between two passes while a launch waits for its pod.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How many times one pass tries to patch the RayCluster. The operator, users and other controllers can cause
/// conflicts.
const PATCH_ATTEMPTS: usize = 10;
/// How long `ostler status` warns after another writer has changed `replicas`.
const OTHER_WRITER_WARNING_DURATION: Duration = Duration::from_secs(600);
/// How long a cancellation may take. A pod that has just been created can be removed only after several seconds.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long one call of `launch` waits if launches have no timeout, so that the call still returns eventually.
const DEFAULT_CALL_TIMEOUT: Millis = Millis::secs(600);

/// The provider for the workers of one RayCluster. Each pool maps to the worker group of the same name.
#[derive(Debug)]
pub struct KubeRayProvider {
    api: Arc<dyn Api>,
    access: Access,
    namespace: String,
    /// How long a launch may wait for a scheduled pod. `None` means no limit.
    launch_timeout: Option<Millis>,
    /// Identifies this process in the ledger annotation, so that it notices when another Ostler takes over.
    writer: String,
    /// The only workload that uses this provider. Empty until `configure` is called.
    workload: Mutex<WorkloadId>,
    /// Batches concurrent calls into shared passes.
    scaler: Scaler<State>,
    last_pass: Mutex<LastPass>,
    /// Puts do-not-disrupt annotations on busy pods, so that node autoscalers leave their nodes alone.
    marker: Arc<Marker>,
    /// The marker's background task, which is aborted on drop. It starts with the first observation of the workload,
    /// so a command that only lists machines annotates no pod.
    marker_task: OnceLock<JoinSet<()>>,
    /// What Karpenter and Cluster Autoscaler have reported about the workers and their nodes.
    external_autoscalers: tokio::sync::Mutex<ExternalAutoscalers>,
}

/// The state that is carried from one reconcile pass to the next.
#[derive(Debug, Default)]
struct LastPass {
    /// Whether this process has recorded itself as the writer of the ledger annotation.
    owns_ledger: bool,
    /// The replica count of each worker group after the pass.
    replicas: BTreeMap<String, i64>,
    /// By worker group, the latest change of `replicas` that Ostler did not make.
    other_writers: BTreeMap<String, OtherWriterWarning>,
    /// Why the pod of each waiting launch is still pending, by the id of Ostler's record of the requested machine.
    pending_reasons: BTreeMap<InstanceId, String>,
}

/// A warning that another writer, such as a GitOps tool, has changed the `replicas` of a worker group.
#[derive(Debug)]
struct OtherWriterWarning {
    detected_at: Instant,
    message: String,
}

impl KubeRayProvider {
    /// Creates the provider, which connects to the API server on its first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P501` if the kubeconfig or the service account cannot be used.
    pub fn open(config: KubeRayConfig, access: Access) -> Result<Self, ProviderError> {
        let connection = Connection::new(&config.connection, access);
        let api = ApiServer::open(&connection, &config.namespace, &config.cluster)?;
        let marking =
            if config.mark_busy { Marking::UntilIdleFor(config.unmark_after.0) } else { Marking::Off };
        let provider =
            Self::new(Arc::new(api), config.namespace, config.give_up_after.0, marking, writer_id());
        Ok(Self { access, ..provider })
    }

    /// Creates a provider with write access. Tests pass a fake `api`.
    pub(crate) fn new(
        api: Arc<dyn Api>,
        namespace: String,
        launch_timeout: Option<Millis>,
        marking: Marking,
        writer: String,
    ) -> Self {
        let marker = Arc::new(Marker::new(api.clone(), marking));
        Self {
            api,
            access: Access::ReadWrite,
            namespace,
            launch_timeout,
            writer,
            workload: Mutex::new("".into()),
            scaler: Scaler::default(),
            last_pass: Mutex::default(),
            marker,
            marker_task: OnceLock::new(),
            external_autoscalers: tokio::sync::Mutex::default(),
        }
    }

    /// Fails if another Ostler has written the ledger annotation after this one. A new process always takes over, so
    /// the one that started last wins.
    fn check_writer(&self, state: &State, owns_ledger: bool) -> Result<(), ProviderError> {
        let writer = &state.annotation.writer;
        if !owns_ledger || writer.is_empty() || *writer == self.writer {
            return Ok(());
        }
        let message =
            format!("another Ostler ({writer}) has taken over this RayCluster; stop one of the two");
        Err(error(FailureClass::Denied, TAKEN_OVER, message))
    }

    fn last_pass(&self) -> MutexGuard<'_, LastPass> {
        self.last_pass.lock()
    }

    /// Returns how long one call of `launch` waits for its pod.
    fn launch_call_timeout(&self) -> Millis {
        // The margin lets the call receive the refusal, which comes with the first pass after the launch times out.
        self.launch_timeout.map_or(DEFAULT_CALL_TIMEOUT, |launch_timeout| Millis(launch_timeout.0 + 10_000))
    }

    /// Reads the cluster, and sends the kind of patch that a launch needs as a server-side dry run.
    async fn dry_run_patch(&self) -> Result<State, ProviderError> {
        let (cluster, pods) = self.api.read().await?;
        let mut state = State::new(&cluster, &pods, now())?;
        // Change the writer, so that there is always something to patch.
        state.annotation.writer = format!("{} (check)", self.writer);
        if let Some(patch) = state.patch(&cluster) {
            let dry_run = true;
            self.api.patch(patch, dry_run).await?;
        }
        Ok(state)
    }
}

impl LastPass {
    /// Records a warning for each worker group whose `replicas` have changed since the last pass.
    fn detect_other_writers(&mut self, state: &State, cluster: &RayCluster) {
        self.other_writers.retain(|_, warning| warning.detected_at.elapsed() < OTHER_WRITER_WARNING_DURATION);
        for group in &state.groups {
            let Some(&expected) = self.replicas.get(&group.name) else { continue };
            if expected == group.target() {
                continue;
            }

            let writer = other_writer(cluster, FIELD_MANAGER).unwrap_or_else(|| "something else".to_owned());
            let message = format!(
                "{writer} has changed `replicas` of worker group {} from {expected} to {}. Only one autoscaler may scale a RayCluster; for \
                 GitOps tools, exclude `replicas` and `scaleStrategy` from the comparison",
                group.name,
                group.target()
            );
            self.other_writers
                .insert(group.name.clone(), OtherWriterWarning { detected_at: Instant::now(), message });
        }
    }
}

/// All worker groups as one [`Service`]. They are part of one API object, so they share each pass and its patch.
struct WorkerGroups<'a>(&'a KubeRayProvider);

#[async_trait]
impl Service for WorkerGroups<'_> {
    type State = State;

    async fn reconcile(&self, requests: &Requests) -> Result<(State, Responses), ProviderError> {
        let Self(provider) = self;
        for _ in 0..PATCH_ATTEMPTS {
            let read_at = Instant::now();
            let (cluster, pods) = provider.api.read().await?;
            let mut state = State::new(&cluster, &pods, now())?;

            // A process that another Ostler has replaced must also stop annotating pods.
            let writer_check = provider.check_writer(&state, provider.last_pass().owns_ledger);
            provider.marker.update_pods(if writer_check.is_ok() { &pods } else { &[] }, read_at);
            writer_check?;

            provider.external_autoscalers.lock().await.add_signals(&*provider.api, &mut state.workers).await;
            if !provider.access.may_write() {
                // With read-only access, another autoscaler scales the RayCluster. Write nothing, and do not warn about
                // that autoscaler's changes.
                let responses = state.apply(requests, provider.launch_timeout);
                return Ok((state, responses));
            }

            // Apply the requests, and write the result back as the owner of the ledger.
            state.annotation.writer.clone_from(&provider.writer);
            provider.last_pass().detect_other_writers(&state, &cluster);
            let responses = state.apply(requests, provider.launch_timeout);
            let dry_run = false;
            if let Some(patch) = state.patch(&cluster)
                && !provider.api.patch(patch, dry_run).await?
            {
                // The RayCluster has changed since it was read.
                continue;
            }

            let mut last_pass = provider.last_pass();
            last_pass.owns_ledger = true;
            last_pass.pending_reasons = state.pending_reasons();
            last_pass.replicas =
                state.groups.iter().map(|group| (group.name.clone(), group.target())).collect();
            return Ok((state, responses));
        }
        let message = "the RayCluster keeps changing while Ostler writes to it; Ostler will try again";
        Err(error(FailureClass::Transient, REQUEST_FAILED, message))
    }

    fn poll_interval(&self) -> Duration {
        POLL_INTERVAL
    }
}

#[async_trait]
impl Provider for KubeRayProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            responds_within: Millis(self.launch_call_timeout().0 + 10_000),
            appears_within: Millis(0),
            // Pods may have long grace periods.
            gone_within: Millis::secs(600),
            has_termination_notices: true,
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        let workloads: BTreeSet<&WorkloadId> = pools.iter().map(|pool| &pool.workload).collect();
        if workloads.len() > 1 {
            let message =
                "two workloads use this provider, but it serves one RayCluster; give each its own provider";
            return Err(error(FailureClass::Permanent, CONNECTION, message));
        }
        if let Some(workload) = workloads.first() {
            *self.workload.lock() = (*workload).clone();
        }
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let state = self.scaler.observe(&WorkerGroups(self), Instant::now()).await?;
        let workload = self.workload.lock().clone();
        let mut listing = state.listing(&workload);
        for (group, ledger) in &state.annotation.groups {
            listing.open_launches.extend(ledger.open_launches(&workload, &group.as_str().into()));
        }

        listing
            .warnings
            .extend(self.last_pass().other_writers.values().map(|warning| warning.message.clone()));
        if self.marker_task.get().is_some() {
            listing.warnings.extend(self.marker.warnings(Instant::now()));
        }
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        // The operator creates the pods, so they get no tags. Still reject a spec that tagging providers would reject.
        tags::write("", spec, token)?;

        let deadline = Instant::now() + Duration::from_millis(self.launch_call_timeout().0);
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            match self.scaler.launch(&WorkerGroups(self), spec, token, remaining).await {
                Ok(Some(id)) => return Ok(id),
                Ok(None) => {
                    return Err(error(FailureClass::Transient, STILL_WAITING, "the pod has no node yet"));
                }
                // A short outage of the API server does not fail the launch.
                Err(error)
                    if error.class == FailureClass::Transient
                        && Instant::now() + POLL_INTERVAL < deadline =>
                {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let is_withdrawn = |state: &State| {
            let ledger = state.annotation.groups.get(launch.offering.as_str());
            ledger.is_none_or(|ledger| ledger.has_withdrawn(&launch.token))
        };
        if self.scaler.cancel(&WorkerGroups(self), &launch.token, CANCEL_TIMEOUT, is_withdrawn).await? {
            return Ok(());
        }

        let message = format!("`replicas` of worker group {} cannot be lowered yet", launch.offering);
        Err(error(FailureClass::Transient, STILL_WAITING, message))
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // One pass accepts or refuses every termination, so there is no need to wait.
        self.scaler.terminate(&WorkerGroups(self), id, Duration::ZERO).await.map(drop)
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        let state = match self.dry_run_patch().await {
            Ok(state) => state,
            Err(error) => return vec![CheckFailure { offering: None, error }],
        };

        let mut failures = Vec::new();
        for served in pools {
            if let Some(error) = state.missing_group_error(served.offering.as_str()) {
                failures.push(CheckFailure { offering: Some(served.offering.clone()), error });
            }
        }
        failures
    }

    fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        self.last_pass().pending_reasons.get(instance).cloned()
    }

    fn observe_nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        if *workload != *self.workload.lock() {
            return;
        }
        if let Some(nodes) = nodes {
            self.marker.update_nodes(nodes.clone(), Instant::now());
        }
        // Start the marker even if Ray could not be observed: it then marks all workers as busy.
        self.marker_task.get_or_init(|| JoinSet::from_iter([self.marker.clone().run()]));
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        Some(format!("kubectl -n {} describe pod {id}", self.namespace))
    }
}

/// Returns a name for this process that differs after each restart: its host name and start time.
fn writer_id() -> String {
    static STARTED: OnceLock<Timestamp> = OnceLock::new();
    let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "unknown host".to_owned());
    format!("{host}, started {}", STARTED.get_or_init(now).0)
}
