//! The provider contract on top of the rules.

use crate::api::{Api, ApiServer, MANAGER};
use crate::error::{CONNECTION, REPLACED, REQUEST, STILL_WAITING, error};
use crate::map::other_writer;
use crate::marker::{Marker, Marking};
use crate::node_layer::Others;
use crate::object::RayCluster;
use crate::state::State;
use async_trait::async_trait;
use ostler_config::KubeRayConfig;
use ostler_kube_client::{Connection, now};
use ostler_model::{
    Access, CloudId, FailureClass, InstanceId, LaunchToken, Millis, Node, Timestamp, WorkloadId,
};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, OpenLaunch, Problem, Provider, ProviderError, ServedPool, tags,
};
use ostler_replicas::{Answers, Requests, Scaler, Service};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The longest wait between two passes while a pod is expected.
const POLL: Duration = Duration::from_secs(3);
/// The operator, a person and others write to the RayCluster as well.
const TRIES: usize = 10;
/// `ostler status` tells this long of others who change `replicas`.
const OTHER_WRITER: Duration = Duration::from_secs(600);
/// A pod that has just been created is removed only after some seconds.
const CANCELS_WITHIN: Duration = Duration::from_secs(20);
/// For launches without a limit, so that callers get an answer now and then.
const ANSWERS_WITHIN: Millis = Millis::secs(600);

/// The workers of one RayCluster. A pool is the worker group of the same name.
#[derive(Debug)]
pub struct KubeRayProvider {
    api: Arc<dyn Api>,
    access: Access,
    namespace: String,
    patience: Option<Millis>,
    /// Names this process in the ledger.
    writer: String,
    workload: Mutex<WorkloadId>,
    scaler: Scaler<State>,
    last: Mutex<Last>,
    marker: Arc<Marker>,
    /// The marker's task. It starts with the first observation of the workload, so a command that only lists marks nothing.
    marking: OnceLock<JoinSet<()>>,
    others: tokio::sync::Mutex<Others>,
}

/// What is remembered from one pass to the next.
#[derive(Debug, Default)]
struct Last {
    owns_ledger: bool,
    /// The replicas of each group as we left them.
    replicas: BTreeMap<String, i64>,
    /// Who else has changed them, by group.
    others: BTreeMap<String, (Instant, String)>,
    /// What the pod of each launch waits for.
    waits: BTreeMap<InstanceId, String>,
}

impl KubeRayProvider {
    /// Connects to the API server with the first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P501` if the kubeconfig or the service account cannot be used.
    pub fn open(config: KubeRayConfig, access: Access) -> Result<Self, ProviderError> {
        let connection = Connection::new(&config.connection, access);
        let api = ApiServer::open(&connection, &config.namespace, &config.cluster)?;
        let marking = if config.mark_busy { Marking::Until(config.unmark_after.0) } else { Marking::Off };
        let provider = Self::new(Arc::new(api), config.namespace, config.give_up_after.0, marking, process());
        Ok(Self { access, ..provider })
    }

    pub(crate) fn new(
        api: Arc<dyn Api>,
        namespace: String,
        patience: Option<Millis>,
        marking: Marking,
        writer: String,
    ) -> Self {
        let marker = Arc::new(Marker::new(api.clone(), marking));
        let (scaler, last, marking, others) = Default::default();
        Self {
            api,
            access: Access::ReadWrite,
            namespace,
            patience,
            writer,
            workload: Mutex::new("".into()),
            scaler,
            last,
            marker,
            marking,
            others,
        }
    }

    /// The Ostler that was started last is the one that writes.
    fn check_writer(&self, state: &State, owns_ledger: bool) -> Result<(), ProviderError> {
        let writer = &state.annotation.writer;
        if !owns_ledger || writer.is_empty() || *writer == self.writer {
            return Ok(());
        }
        let message =
            format!("another Ostler ({writer}) has taken over this RayCluster; stop one of the two");
        Err(error(FailureClass::Denied, REPLACED, message))
    }

    // Each change is one assignment, so a panic leaves no value half changed.
    fn last(&self) -> MutexGuard<'_, Last> {
        self.last.lock()
    }

    fn launch_limit(&self) -> Millis {
        // The refusal comes with the first look after the limit.
        self.patience.map_or(ANSWERS_WITHIN, |patience| Millis(patience.0 + 10_000))
    }
}

impl Last {
    fn notice_other_writer(&mut self, state: &State, cluster: &RayCluster) {
        self.others.retain(|_, (at, _)| at.elapsed() < OTHER_WRITER);
        for group in &state.groups {
            let Some(ours) = self.replicas.get(&group.name).filter(|ours| **ours != group.target()) else {
                continue;
            };
            let writer = other_writer(cluster, MANAGER).unwrap_or_else(|| "something else".to_owned());
            let warning = format!(
                "{writer} has changed `replicas` of worker group {} from {ours} to {}. Only one autoscaler may scale a RayCluster; for \
                 GitOps tools, exclude `replicas` and `scaleStrategy` from the comparison",
                group.name,
                group.target()
            );
            self.others.insert(group.name.clone(), (Instant::now(), warning));
        }
    }
}

/// All worker groups are one object, so they share each pass and its patch.
struct Groups<'a>(&'a KubeRayProvider);

#[async_trait]
impl Service for Groups<'_> {
    type State = State;

    async fn reconcile(&self, requests: &Requests) -> Result<(State, Answers), ProviderError> {
        let Self(provider) = self;
        for _ in 0..TRIES {
            let began = Instant::now();
            let (cluster, pods) = provider.api.read().await?;
            let mut state = State::read(&cluster, &pods, now())?;
            let may_write = provider.check_writer(&state, provider.last().owns_ledger);
            provider.marker.listed(if may_write.is_ok() { &pods } else { &[] }, began);
            may_write?;
            provider.others.lock().await.tell(&*provider.api, &mut state.workers).await;
            if !provider.access.may_write() {
                // The ledger stays with whoever scales the RayCluster, and their changes are expected.
                let answers = state.apply(requests, provider.patience);
                return Ok((state, answers));
            }

            state.annotation.writer.clone_from(&provider.writer);
            provider.last().notice_other_writer(&state, &cluster);
            let answers = state.apply(requests, provider.patience);
            if let Some(patch) = state.patch(&cluster)
                && !provider.api.patch(patch, false).await?
            {
                continue;
            }
            let mut last = provider.last();
            (last.owns_ledger, last.waits) = (true, state.waits());
            last.replicas = state.groups.iter().map(|group| (group.name.clone(), group.target())).collect();
            return Ok((state, answers));
        }
        let message = "the RayCluster keeps changing while Ostler writes to it; Ostler will try again";
        Err(error(FailureClass::Transient, REQUEST, message))
    }

    fn poll(&self) -> Duration {
        POLL
    }
}

#[async_trait]
impl Provider for KubeRayProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            answers_within: Millis(self.launch_limit().0 + 10_000),
            appears_within: Millis(0),
            // Pods may have long grace periods.
            gone_within: Millis::secs(600),
            announces_ends: true,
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
        let state = self.scaler.observe(&Groups(self), Instant::now()).await?;
        let workload = self.workload.lock().clone();
        let mut listing = state.listing(&workload);
        for (group, ledger) in &state.annotation.groups {
            listing.open_launches.extend(ledger.open_launches(&workload, &group.as_str().into()));
        }
        listing.warnings.extend(self.last().others.values().map(|(_, warning)| warning.clone()));
        listing
            .warnings
            .extend(self.marking.get().into_iter().flat_map(|_| self.marker.warnings(Instant::now())));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        tags::write("", spec, token)?; // the operator creates the pods, so there are no tags; ours would be refused all the same
        let deadline = Instant::now() + Duration::from_millis(self.launch_limit().0);
        loop {
            let limit = deadline.saturating_duration_since(Instant::now());
            match self.scaler.launch(&Groups(self), spec, token, limit).await {
                // An API server that is away for a moment does not fail the launch.
                Err(error) if error.class == FailureClass::Transient && Instant::now() + POLL < deadline => {
                    tokio::time::sleep(POLL).await;
                }
                answer => {
                    return answer?.ok_or_else(|| {
                        error(FailureClass::Transient, STILL_WAITING, "the pod has no node yet")
                    });
                }
            }
        }
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let is_withdrawn = |state: &State| {
            let ledger = state.annotation.groups.get(launch.pool.as_str());
            ledger.is_none_or(|ledger| ledger.has_withdrawn(&launch.token))
        };
        if self.scaler.cancel(&Groups(self), &launch.token, CANCELS_WITHIN, is_withdrawn).await? {
            return Ok(());
        }

        let message = format!("`replicas` of worker group {} cannot be lowered yet", launch.pool);
        Err(error(FailureClass::Transient, STILL_WAITING, message))
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // The first pass answers every termination.
        self.scaler.terminate(&Groups(self), id, Duration::ZERO).await.map(drop)
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        let general = |error| vec![Problem { pool: None, error }];
        let (cluster, pods) = match self.api.read().await {
            Ok(read) => read,
            Err(error) => return general(error),
        };
        // The same request as for a launch, but the API server does not carry it out.
        let mut state = match State::read(&cluster, &pods, now()) {
            Ok(state) => state,
            Err(error) => return general(error),
        };
        state.annotation.writer = format!("{} (check)", self.writer);
        if let Some(patch) = state.patch(&cluster)
            && let Err(error) = self.api.patch(patch, true).await
        {
            return general(error);
        }
        let missing = pools.iter().filter_map(|pool| {
            let error = state.missing_group(pool.pool.as_str())?;
            Some(Problem { pool: Some(pool.pool.clone()), error })
        });
        missing.collect()
    }

    fn launch_details(&self, instance: &InstanceId) -> Option<String> {
        self.last().waits.get(instance).cloned()
    }

    fn nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        if *workload != *self.workload.lock() {
            return;
        }
        nodes.into_iter().for_each(|nodes| self.marker.observed(nodes.clone(), Instant::now()));
        self.marking.get_or_init(|| JoinSet::from_iter([self.marker.clone().run()]));
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        Some(format!("kubectl -n {} describe pod {id}", self.namespace))
    }
}

/// This process: a new one after each start.
fn process() -> String {
    static STARTED: OnceLock<Timestamp> = OnceLock::new();
    let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "unknown host".to_owned());
    format!("{host}, started {}", STARTED.get_or_init(now).0)
}
