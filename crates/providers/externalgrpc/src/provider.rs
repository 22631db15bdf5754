//! The trait in front of the groups.

use crate::config::{Config, Group, group_of, groups_of};
use crate::error::{NO_ANSWER, NOT_OURS, NOT_SEEN, refuse};
use crate::group::{NodeGroup, Observed, Server, ago, millis};
use crate::look::Seen;
use crate::state::Record;
use crate::store::{FileStorage, ReadOnlyFile, Storage, Store};
use async_trait::async_trait;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, Node, NodeKind, WorkloadId,
};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError, ServedPool, tags,
};
use ostler_replicas::launched_for;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};

/// Groups that are looked at at the same time: quick with many groups, and no storm for the server.
const LOOKS_AT_ONCE: usize = 8;
/// The rest of a call beyond its longest wait.
const SLACK: Millis = Millis::secs(2);
/// Without a launch that waits, the groups are seen to after so many polls.
const POLLS_PER_ROUND: u32 = 5;
/// From an accepted end to the end, at slow clouds.
const GONE_WITHIN: Millis = Millis::secs(15 * 60);

/// Machines of a server's node groups, see the [crate]. A clone is the same provider. Needs a Tokio runtime.
#[derive(Debug, Clone)]
pub struct ExternalGrpcProvider {
    core: Arc<Core>,
    _janitor: Arc<Janitor>,
}

#[derive(Debug)]
struct Core {
    config: Config,
    server: Arc<Server>,
    store: Store,
    /// The groups that Ostler works with, by the server's id. All others of the server are left alone.
    groups: RwLock<Arc<Groups>>,
}

type Groups = BTreeMap<String, Arc<NodeGroup>>;

/// Ends with the last provider.
#[derive(Debug)]
struct Janitor(JoinHandle<()>);

impl Drop for Janitor {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl ExternalGrpcProvider {
    /// Takes over the ledger. The server is not asked yet; it may be down. Waits up to 2 s for another Ostler
    /// that is just leaving. Dropping it leaves all machines as they are.
    ///
    /// # Errors
    /// `OSTLER-P301` a knob is wrong, `OSTLER-P302` the ledger cannot be used, `OSTLER-P303` another Ostler
    /// has it.
    pub async fn open(config: Config) -> Result<Self, ProviderError> {
        let storage: Arc<dyn Storage> = if config.access.may_write() {
            Arc::new(FileStorage::open(&config.state_file).await?)
        } else {
            Arc::new(ReadOnlyFile(config.state_file.clone()))
        };
        Self::open_with(config, storage)
    }

    /// The same, with the ledger in another place than a file; `state_file` only names it in errors.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_with(config: Config, storage: Arc<dyn Storage>) -> Result<Self, ProviderError> {
        let server = Arc::new(Server::new(&config)?);
        let store = Store::open(storage, &config.state_file)?;
        Ok(Self::start(Core { config, server, store, groups: RwLock::default() }))
    }

    /// The same groups and ledger under changed settings. `self` keeps its own, for calls that are under way.
    /// `None`: the settings name another ledger, which has to be opened.
    ///
    /// # Errors
    /// `OSTLER-P301` a setting is wrong.
    pub fn reconfigured(&self, config: Config) -> Result<Option<Self>, ProviderError> {
        if config.state_file != self.core.config.state_file || config.access != self.core.config.access {
            return Ok(None);
        }
        let server = Arc::new(Server::new(&config)?);
        let over = |(id, node_group): (&String, &Arc<NodeGroup>)| {
            (
                id.clone(),
                Arc::new(NodeGroup {
                    server: server.clone(),
                    timing: config.timing,
                    ..NodeGroup::clone(node_group)
                }),
            )
        };
        let groups = RwLock::new(Arc::new(self.core.groups().iter().map(over).collect()));
        Ok(Some(Self::start(Core { config, server, store: self.core.store.clone(), groups })))
    }

    fn start(core: Core) -> Self {
        let core = Arc::new(core);
        let janitor = tokio::spawn(see_to(Arc::downgrade(&core), core.config.timing.poll * POLLS_PER_ROUND));
        Self { core, _janitor: Arc::new(Janitor(janitor)) }
    }
}

/// Sees to what waits and to what broke, whether or not anybody calls.
async fn see_to(core: Weak<Core>, round: Duration) {
    loop {
        tokio::time::sleep(round).await;
        let Some(core) = core.upgrade() else { return };
        for node_group in core.groups().values().filter(|node_group| node_group.record().needs_care()) {
            if let Err(error) = node_group.observe(ago(round)).await {
                tracing::debug!(group = node_group.group.group, %error, "cannot see to a group");
            }
        }
    }
}

impl Core {
    /// Nobody waits longer than was said.
    async fn bounded<T>(
        &self,
        call: impl Future<Output = Result<T, ProviderError>>,
        late: impl FnOnce(Duration) -> ProviderError,
    ) -> Result<T, ProviderError> {
        let limit = self.config.patience();
        tokio::time::timeout(limit, call).await.unwrap_or_else(|_| Err(late(limit)))
    }

    fn slow(&self, call: &str, limit: Duration) -> ProviderError {
        let text =
            format!("{}: {call} did not finish within {limit:?}. Ostler tries again", self.config.address());
        refuse(FailureClass::Transient, NO_ANSWER, text)
    }

    fn groups(&self) -> Arc<Groups> {
        self.groups.read().clone()
    }

    /// A group that stays keeps what it has under way.
    fn serve(&self, served: Vec<Group>) {
        let old = self.groups();
        let node_group = |group: Group| {
            let same = old.get(&group.group).filter(|node_group| node_group.group == group).cloned();
            let new = || {
                let (timing, server, store) = (self.config.timing, self.server.clone(), self.store.clone());
                Arc::new(NodeGroup {
                    group: group.clone(),
                    timing,
                    server,
                    store,
                    scaler: Arc::default(),
                    increase: Arc::default(),
                    nodes: Arc::default(),
                })
            };
            (group.group.clone(), same.unwrap_or_else(new))
        };
        let groups = Arc::new(served.into_iter().map(node_group).collect());
        *self.groups.write() = groups;
    }

    fn node_group(&self, group: &str) -> Option<Arc<NodeGroup>> {
        self.groups().get(group).cloned()
    }

    /// The group that a launch is for.
    fn group_for(&self, spec: &LaunchSpec) -> Result<Arc<NodeGroup>, ProviderError> {
        let id = group_of(&spec.pool, &spec.template)?;
        let node_group =
            self.node_group(&id).filter(|h| h.group.pool == spec.pool && h.group.workload == spec.workload);
        node_group.ok_or_else(|| {
            let text = format!(
                "pool {} of {}: group {id:?} is not configured for this pool. Check template.group",
                spec.pool, spec.workload
            );
            refuse(FailureClass::Permanent, NOT_OURS, text)
        })
    }

    /// All groups, or none.
    async fn look_at_all(&self) -> Result<Vec<(Arc<NodeGroup>, Arc<Observed>)>, ProviderError> {
        let asked = Instant::now();
        self.server.refresh(asked).await?;
        let permits = Arc::new(Semaphore::new(LOOKS_AT_ONCE));
        let mut tasks = JoinSet::new();
        for (n, node_group) in self.groups().values().cloned().enumerate() {
            let permits = permits.clone();
            tasks.spawn(async move {
                let _permit = permits.acquire().await;
                let look = node_group.observe(asked).await?;
                Ok::<_, ProviderError>((n, node_group, look))
            });
        }
        let mut looks = BTreeMap::new();
        while let Some(done) = tasks.join_next().await {
            let (n, node_group, look) = done.map_err(|why| {
                let text = format!("listing a group was interrupted: {why}. Ostler tries again");
                refuse(FailureClass::Transient, NO_ANSWER, text)
            })??;
            looks.insert(n, (node_group, look));
        }
        Ok(looks.into_values().collect())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let looks = self.look_at_all().await?;
        let bounds = self.server.client.bounds().await?;
        let minimum = |(node_group, _): &(Arc<NodeGroup>, Arc<Observed>)| {
            let group = &node_group.group;
            let min = u32::try_from(bounds.get(&group.group)?.min).ok().filter(|min| *min > 0)?;
            Some(((group.workload.clone(), group.pool.clone()), min))
        };
        let minimums = looks.iter().filter_map(minimum).collect();
        let (mut listed, mut skipped) = (Vec::new(), Vec::new());
        let mut open_launches = Vec::new();
        for (node_group, observed) in &looks {
            let (group, machines) = (&node_group.group, observed.look.machines.iter());
            open_launches.extend(observed.record.ledger.open_launches(&group.workload, &group.pool));
            skipped.extend(observed.look.odd.iter().cloned());
            listed.extend(
                machines.map(|(id, seen)| (describe(group, id, seen, &observed.record), &group.group)),
            );
        }
        listed.sort_by(|(a, _), (b, _)| a.id.cmp(&b.id));
        listed.dedup_by(|(machine, group), (first, _)| {
            let is_double = machine.id == first.id;
            if is_double {
                skipped.push(format!("{} is listed in two groups, {group} among them", machine.id));
            }
            is_double
        });
        let instances = listed.into_iter().map(|(machine, _)| machine).collect();
        Ok(Listing { instances, open_launches, skipped, minimums, ..Listing::default() })
    }

    /// The group of a machine, by the server's id.
    fn recorded(&self, id: &CloudId) -> Option<(String, Arc<Record>)> {
        let state = self.store.state();
        let has = |record: &Record| {
            record.ledger.machines.contains_key(id) || record.ledger.terminating().any(|it| it == id)
        };
        state
            .groups
            .iter()
            .find(|(_, record)| has(record))
            .map(|(group, record)| (group.clone(), record.clone()))
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let groups = self.groups();
        let is_its_group =
            |one: &&Arc<NodeGroup>| one.group.workload == launch.workload && one.group.pool == launch.pool;
        let Some(node_group) = groups.values().find(is_its_group) else { return Ok(()) };

        let limit = self.config.patience().saturating_sub(self.config.timeout());
        let is_withdrawn = |observed: &Observed| observed.has_withdrawn(&launch.token);
        if node_group.scaler.cancel(&**node_group, &launch.token, limit, is_withdrawn).await? {
            return Ok(());
        }
        Err(self.slow(&format!("lowering the size of group {}", node_group.group.group), limit))
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        if self.recorded(id).is_none() && !id.as_str().is_empty() {
            self.look_at_all().await?;
        }
        // The machine is gone, or no pool has its group any more.
        let Some(node_group) = self.recorded(id).and_then(|(group, _)| self.node_group(&group)) else {
            return Ok(());
        };
        let accepted = node_group.scaler.terminate(&*node_group, id, self.config.patience()).await?;
        if accepted { Ok(()) } else { Err(self.slow("terminate", self.config.patience())) }
    }
}

fn describe(group: &Group, id: &CloudId, seen: &Seen, record: &Record) -> CloudInstance {
    let counted = record.ledger.machines.get(id);
    let launch = counted.map_or_else(|| record.ledger.launch_of(id), Option::as_ref);
    let is_head = launch.is_some_and(|launch| record.heads.contains(launch));
    CloudInstance {
        id: id.clone(),
        workload: group.workload.clone(),
        pool: group.pool.clone(),
        launched_for: launch.and_then(launched_for),
        kind: if is_head { NodeKind::Head } else { NodeKind::Worker },
        phase: if counted.is_some() { seen.phase } else { CloudPhase::Stopping },
        notice: None,
        slice: None,
        in_named_group: true,
        joined_as: None,
        outdated: None,
        cannot_end: None,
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
            answers_within: Millis(millis(self.core.config.patience()).0.saturating_add(SLACK.0)),
            // A launch is answered by what was listed; a look that began before may end after it.
            appears_within: millis(self.core.config.timeout()),
            gone_within: GONE_WITHIN,
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        self.core.serve(groups_of(pools)?);
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        self.core.bounded(self.core.list(), |limit| self.core.slow("list", limit)).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        // The wire carries no tags; ours are in the ledger, and the user's are for clouds that have them.
        tags::write("", spec, token)?;
        let node_group = self.core.group_for(spec)?;
        let late = |limit| {
            let group = &node_group.group.group;
            let text = format!(
                "group {group}: the machine for launch {token} has not appeared after {limit:?}. Ostler keeps waiting for it"
            );
            refuse(FailureClass::Transient, NOT_SEEN, text)
        };
        // The last pass gets the time for one call, so that it is not cut off.
        let limit = self.core.config.patience().saturating_sub(self.core.config.timeout());
        self.core
            .bounded(node_group.scaler.launch(&*node_group, spec, token, limit), late)
            .await?
            .ok_or_else(|| late(limit))
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.core.bounded(self.core.terminate(id), |limit| self.core.slow("terminate", limit)).await
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        self.core.bounded(self.core.cancel(launch), |limit| self.core.slow("cancel", limit)).await
    }

    fn nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        let Some(nodes) = nodes else { return };
        for node_group in self.core.groups().values().filter(|one| one.group.workload == *workload) {
            *node_group.nodes.lock() = nodes.clone();
        }
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let (group, record) = self.core.recorded(id)?;
        let trouble = record.failures.get(id).map(|why| format!(", could not be made: {why}"));
        Some(format!("node group {group} of {}{}", self.core.config.address(), trouble.unwrap_or_default()))
    }
}
