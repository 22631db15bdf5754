//! Implements the [`Provider`] trait for the node groups of an external gRPC server.
//!
//! Calls are passed to the reconciler of the affected group. A background task also reconciles groups that have
//! unfinished work.
//!
//! The server implements Cluster Autoscaler's `externalgrpc` protocol. Each node group serves one pool, which is
//! identified by its `workload` (the cluster that Ostler scales) and its `offering` (the kind of machine). A group's
//! *record* in the state file has its *ledger*: the launches that wait for a machine, and the launch that each machine
//! belongs to.

use crate::config::{Config, GroupBinding, bind_groups, group_id};
use crate::error::{GROUP_NOT_CONFIGURED, LAUNCH_PENDING, NO_RESPONSE};
use crate::group::{NodeGroup, Observation, Server, instant_ago, millis};
use crate::listing::MachineStatus;
use crate::state::GroupRecord;
use crate::store::{FileStorage, ReadOnlyFile, Storage, Store};
use async_trait::async_trait;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, Node, NodeKind, WorkloadId,
};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError, ServedPool, tags,
};
use ostler_replicas::parse_launch_token;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};

/// The most groups that are polled concurrently. The limit protects the server from bursts.
const CONCURRENT_POLLS_MAX: usize = 8;
/// The margin that is added to the operation timeout in the provider's capabilities.
const SLACK: Millis = Millis::secs(2);
/// The interval of the background task, as a multiple of the poll interval.
const BACKGROUND_INTERVAL_POLLS: u32 = 5;
/// The time that a slow cloud takes from accepting a deletion until the machine is gone.
const GONE_WITHIN: Millis = Millis::secs(15 * 60);

/// The provider whose machines belong to the node groups of an external gRPC server. Clones share their state. Needs a
/// Tokio runtime.
#[derive(Debug, Clone)]
pub struct ExternalGrpcProvider {
    core: Arc<Core>,
    _background_task: Arc<BackgroundTask>,
}

/// The state that the provider shares with its background task.
#[derive(Debug)]
struct Core {
    config: Config,
    server: Arc<Server>,
    store: Store,
    /// The configured groups. The server's other groups are never touched.
    groups: RwLock<Arc<Groups>>,
}

/// Node groups by the server's group id.
type Groups = BTreeMap<String, Arc<NodeGroup>>;

/// A node group with the outcome of its latest reconciliation.
struct ObservedGroup {
    node_group: Arc<NodeGroup>,
    observation: Arc<Observation>,
}

/// Aborts the background task when the last clone of the provider is dropped.
#[derive(Debug)]
struct BackgroundTask(JoinHandle<()>);

impl Drop for BackgroundTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl ExternalGrpcProvider {
    /// Locks and reads the state file, waiting up to 2 s for another Ostler that is shutting down. Makes no call, so
    /// the server may be down. Dropping the provider leaves all machines running.
    ///
    /// # Errors
    /// `OSTLER-P301` if a setting is invalid, `OSTLER-P302` if the state file cannot be used, and `OSTLER-P303` if
    /// another Ostler is using it.
    pub async fn open(config: Config) -> Result<Self, ProviderError> {
        let storage: Arc<dyn Storage> = if config.access.may_write() {
            Arc::new(FileStorage::open(&config.state_file).await?)
        } else {
            Arc::new(ReadOnlyFile(config.state_file.clone()))
        };
        Self::open_with(config, storage)
    }

    /// Like [`open`](Self::open), but keeps the state in `storage`. `config.state_file` is only used in error messages.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_with(config: Config, storage: Arc<dyn Storage>) -> Result<Self, ProviderError> {
        let server = Arc::new(Server::new(&config)?);
        let store = Store::open(storage, &config.state_file)?;
        Ok(Self::start(Core { config, server, store, groups: RwLock::default() }))
    }

    /// Creates a provider with new settings that shares this one's groups and state. `self` keeps its settings for
    /// calls in progress. Returns `None` if the state file or the access mode differs, which requires
    /// [`open`](Self::open).
    ///
    /// # Errors
    /// `OSTLER-P301` if a setting is invalid.
    pub fn reconfigured(&self, config: Config) -> Result<Option<Self>, ProviderError> {
        if config.state_file != self.core.config.state_file || config.access != self.core.config.access {
            return Ok(None);
        }

        let server = Arc::new(Server::new(&config)?);
        let mut groups = Groups::new();
        for (id, previous) in self.core.groups().iter() {
            let node_group =
                NodeGroup { server: server.clone(), timing: config.timing, ..NodeGroup::clone(previous) };
            groups.insert(id.clone(), Arc::new(node_group));
        }
        let groups = RwLock::new(Arc::new(groups));
        Ok(Some(Self::start(Core { config, server, store: self.core.store.clone(), groups })))
    }

    fn start(core: Core) -> Self {
        let core = Arc::new(core);
        let interval = core.config.timing.poll * BACKGROUND_INTERVAL_POLLS;
        let task = tokio::spawn(reconcile_periodically(Arc::downgrade(&core), interval));
        Self { core, _background_task: Arc::new(BackgroundTask(task)) }
    }
}

/// Periodically reconciles the groups that have unfinished work, such as waiting launches or failed machines.
async fn reconcile_periodically(core: Weak<Core>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(core) = core.upgrade() else { return };
        for node_group in
            core.groups().values().filter(|node_group| node_group.record().needs_reconciliation())
        {
            if let Err(error) = node_group.observe(instant_ago(interval)).await {
                tracing::debug!(group = node_group.binding.id, %error, "cannot see to a group");
            }
        }
    }
}

impl Core {
    /// Runs `call` with the operation timeout. `on_timeout` builds the error from that limit.
    async fn with_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, ProviderError>>,
        on_timeout: impl FnOnce(Duration) -> ProviderError,
    ) -> Result<T, ProviderError> {
        let limit = self.config.operation_timeout();
        tokio::time::timeout(limit, call).await.unwrap_or_else(|_| Err(on_timeout(limit)))
    }

    fn timeout_error(&self, call: &str, limit: Duration) -> ProviderError {
        let message =
            format!("{}: {call} did not finish within {limit:?}. Ostler tries again", self.config.address());
        ProviderError::new(FailureClass::Transient, NO_RESPONSE, message)
    }

    fn groups(&self) -> Arc<Groups> {
        self.groups.read().clone()
    }

    /// Replaces the configured groups. A group whose assignment is unchanged keeps its reconciler and its pending
    /// calls.
    fn set_groups(&self, bindings: Vec<GroupBinding>) {
        let previous = self.groups();
        let mut groups = Groups::new();
        for binding in bindings {
            let node_group = match previous.get(&binding.id) {
                Some(node_group) if node_group.binding == binding => node_group.clone(),
                _ => Arc::new(NodeGroup {
                    binding: binding.clone(),
                    timing: self.config.timing,
                    server: self.server.clone(),
                    store: self.store.clone(),
                    scaler: Arc::default(),
                    increase: Arc::default(),
                    nodes: Arc::default(),
                }),
            };
            groups.insert(binding.id, node_group);
        }
        *self.groups.write() = Arc::new(groups);
    }

    fn node_group(&self, id: &str) -> Option<Arc<NodeGroup>> {
        self.groups().get(id).cloned()
    }

    /// The group that `spec` names. Fails unless that group is configured for the same workload and offering.
    fn group_for(&self, spec: &LaunchSpec) -> Result<Arc<NodeGroup>, ProviderError> {
        let id = group_id(&spec.offering, &spec.template)?;
        if let Some(node_group) = self.node_group(&id)
            && node_group.binding.offering == spec.offering
            && node_group.binding.workload == spec.workload
        {
            return Ok(node_group);
        }
        let message = format!(
            "pool {} of {}: group {id:?} is not configured for this pool. Check template.group",
            spec.offering, spec.workload
        );
        Err(ProviderError::new(FailureClass::Permanent, GROUP_NOT_CONFIGURED, message))
    }

    /// Reconciles all configured groups concurrently, and returns them in the order of their ids. Fails if any group
    /// does.
    async fn observe_all(&self) -> Result<Vec<ObservedGroup>, ProviderError> {
        let started_at = Instant::now();
        self.server.refresh(started_at).await?;

        let permits = Arc::new(Semaphore::new(CONCURRENT_POLLS_MAX));
        let mut tasks = JoinSet::new();
        for (index, node_group) in self.groups().values().cloned().enumerate() {
            let permits = permits.clone();
            tasks.spawn(async move {
                let _permit = permits.acquire().await;
                let observation = node_group.observe(started_at).await?;
                Ok::<_, ProviderError>((index, ObservedGroup { node_group, observation }))
            });
        }

        let mut groups = BTreeMap::new();
        while let Some(joined) = tasks.join_next().await {
            let (index, group) = joined.map_err(|error| {
                let message = format!("listing a group was interrupted: {error}. Ostler tries again");
                ProviderError::new(FailureClass::Transient, NO_RESPONSE, message)
            })??;
            groups.insert(index, group);
        }
        Ok(groups.into_values().collect())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let groups = self.observe_all().await?;
        let bounds = self.server.client.bounds().await?;

        let mut listing = Listing::default();
        let mut machines = Vec::new();
        for ObservedGroup { node_group, observation } in &groups {
            let binding = &node_group.binding;
            if let Some(bounds) = bounds.get(&binding.id)
                && let Ok(min @ 1..) = u32::try_from(bounds.min)
            {
                listing.minimums.insert((binding.workload.clone(), binding.offering.clone()), min);
            }
            listing
                .open_launches
                .extend(observation.record.ledger.open_launches(&binding.workload, &binding.offering));
            listing.skipped.extend(observation.listing.skipped.iter().cloned());
            for (id, status) in &observation.listing.machines {
                machines.push((to_instance(binding, id, status, &observation.record), &binding.id));
            }
        }

        // A machine that the server lists in several groups counts for the first of them.
        machines.sort_by(|(a, _), (b, _)| a.id.cmp(&b.id));
        for (machine, group) in machines {
            if listing.instances.last().is_some_and(|previous| previous.id == machine.id) {
                listing.skipped.push(format!("{} is listed in two groups, {group} among them", machine.id));
            } else {
                listing.instances.push(machine);
            }
        }
        Ok(listing)
    }

    /// The id and the record of the group whose ledger has the machine, as an active or a terminating one.
    fn find_record(&self, id: &CloudId) -> Option<(String, Arc<GroupRecord>)> {
        let state = self.store.state();
        let has_machine = |record: &GroupRecord| {
            record.ledger.machines.contains_key(id) || record.ledger.terminating().any(|other| other == id)
        };
        let (group, record) = state.groups.iter().find(|(_, record)| has_machine(record))?;
        Some((group.clone(), record.clone()))
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let groups = self.groups();
        let is_launch_group = |node_group: &&Arc<NodeGroup>| {
            node_group.binding.workload == launch.workload && node_group.binding.offering == launch.offering
        };
        let Some(node_group) = groups.values().find(is_launch_group) else { return Ok(()) };

        let limit = self.config.operation_timeout().saturating_sub(self.config.timeout());
        let is_withdrawn = |observation: &Observation| observation.has_withdrawn(&launch.token);
        if node_group.scaler.cancel(&**node_group, &launch.token, limit, is_withdrawn).await? {
            return Ok(());
        }
        Err(self.timeout_error(&format!("lowering the size of group {}", node_group.binding.id), limit))
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // The machine may be too new to be in a ledger.
        if self.find_record(id).is_none() && !id.as_str().is_empty() {
            self.observe_all().await?;
        }

        // Nothing is to be done if the machine is gone, or if its group is no longer configured.
        let Some(node_group) = self.find_record(id).and_then(|(group, _)| self.node_group(&group)) else {
            return Ok(());
        };
        let accepted = node_group.scaler.terminate(&*node_group, id, self.config.operation_timeout()).await?;
        if accepted { Ok(()) } else { Err(self.timeout_error("terminate", self.config.operation_timeout())) }
    }
}

/// Converts a listed machine for a [`Listing`]. A machine that the ledger does not count as active is reported as
/// stopping.
fn to_instance(
    binding: &GroupBinding,
    id: &CloudId,
    status: &MachineStatus,
    record: &GroupRecord,
) -> CloudInstance {
    let is_active = record.ledger.machines.contains_key(id);
    let launch = record.ledger.launch_of(id);
    let is_head = launch.is_some_and(|launch| record.heads.contains(launch));
    CloudInstance {
        id: id.clone(),
        workload: binding.workload.clone(),
        offering: binding.offering.clone(),
        launched_for: launch.and_then(parse_launch_token),
        kind: if is_head { NodeKind::Head } else { NodeKind::Worker },
        phase: if is_active { status.phase } else { CloudPhase::Stopping },
        notice: None,
        slice: None,
        in_named_group: true,
        joined_as: None,
        outdated: None,
        termination_blocker: None,
        created_at: None,
        address: id.as_str().rsplit('/').next().unwrap_or_default().to_owned(),
    }
}

#[async_trait]
impl Provider for ExternalGrpcProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            responds_within: Millis(millis(self.core.config.operation_timeout()).0.saturating_add(SLACK.0)),
            // A launch only returns a machine that the server has listed, but an older listing may still be in flight.
            appears_within: millis(self.core.config.timeout()),
            gone_within: GONE_WITHIN,
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        self.core.set_groups(bind_groups(pools)?);
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        self.core.with_timeout(self.core.list(), |limit| self.core.timeout_error("list", limit)).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        // The protocol has no tags. They are built only to reject reserved keys, as every provider must.
        tags::write("", spec, token)?;
        let node_group = self.core.group_for(spec)?;
        let on_timeout = |limit| {
            let group = &node_group.binding.id;
            let message = format!(
                "group {group}: the machine for launch {token} has not appeared after {limit:?}. Ostler keeps waiting for it"
            );
            ProviderError::new(FailureClass::Transient, LAUNCH_PENDING, message)
        };
        // Stop waiting one gRPC timeout early, so that the last reconciliation is not cut off.
        let limit = self.core.config.operation_timeout().saturating_sub(self.core.config.timeout());
        self.core
            .with_timeout(node_group.scaler.launch(&*node_group, spec, token, limit), on_timeout)
            .await?
            .ok_or_else(|| on_timeout(limit))
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.core
            .with_timeout(self.core.terminate(id), |limit| self.core.timeout_error("terminate", limit))
            .await
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        self.core
            .with_timeout(self.core.cancel(launch), |limit| self.core.timeout_error("cancel", limit))
            .await
    }

    fn observe_nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        let Some(nodes) = nodes else { return };
        for node_group in
            self.core.groups().values().filter(|node_group| node_group.binding.workload == *workload)
        {
            *node_group.nodes.lock() = nodes.clone();
        }
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let (group, record) = self.core.find_record(id)?;
        let creation_error = record.failures.get(id).map(|error| format!(", could not be made: {error}"));
        Some(format!(
            "node group {group} of {}{}",
            self.core.config.address(),
            creation_error.unwrap_or_default()
        ))
    }
}
