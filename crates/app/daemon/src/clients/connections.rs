//! The connections to workloads and providers, as the configuration names them.

mod launch;
mod setups;

pub(crate) use launch::LaunchContext;

use crate::clients::calls::Calls;
use crate::clients::kubernetes::wants_other_leases;
use crate::clock::now;
use crate::configuration::prices;
use crate::error::DaemonError;
use crate::handover::ClusterAutoscalers;
use ostler_config::{Configuration, OfferingConfig, ProviderConfig, WorkloadKind};
use ostler_console::Wording;
use ostler_effective_config::{EffectiveConfig, OfferAnswers};
use ostler_engine::Source;
use ostler_lifecycle::{Instance, State};
use ostler_model::{CloudInstance, Millis, Node, OfferingId, ProviderId, Timestamp, WorkloadId};
use ostler_planner::{Plan, Reason, Step, Vocabulary};
use ostler_provider::{Listing, OpenLaunch, Provider, ServedPool};
use ostler_workload::Workload;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use tokio::sync::Notify;

/// Providers by name.
pub type Providers = BTreeMap<ProviderId, Arc<dyn Provider>>;

/// Makes objects of what the configuration names. A trait, so that tests can put in others.
pub trait Connect: Send + Sync + Debug {
    /// The provider of this name. If its machines are already in the hands of one of the `running` providers, the
    /// answer takes them over.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if it cannot be used as configured.
    fn provider(
        &self,
        config: &Configuration,
        id: &ProviderId,
        running: &Providers,
    ) -> Result<Arc<dyn Provider>, DaemonError>;

    /// The workload of this name, and the variables that a machine needs to join it.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if it cannot be used as configured.
    fn workload(&self, config: &Configuration, id: &WorkloadId) -> Result<Connected, DaemonError>;
}

/// A workload, and what a machine must know to join it.
#[derive(Debug, Clone)]
pub struct Connected {
    pub workload: Arc<dyn Workload>,
    /// What kind it is, for people.
    pub kind: &'static str,
    /// Variables for each machine. May hold secrets.
    pub environment: BTreeMap<String, String>,
    /// The variable that tells a machine's program its name, where that is the record's id.
    pub name_variable: Option<&'static str>,
}

/// The connections of the newest configuration. A reload replaces those that changed.
#[derive(Debug)]
pub struct Connections {
    connect: Arc<dyn Connect>,
    /// Ostler has opened a shadow's store, in which no machine may be recorded.
    began_as_shadow: bool,
    parts: Mutex<Parts>,
    /// Notified when a new configuration replaces an earlier one.
    pub(crate) reloaded: Notify,
    /// The same for the task that asks for prices.
    pub(crate) prices_reloaded: Notify,
    pub(crate) cluster_autoscalers: ClusterAutoscalers,
}

#[derive(Debug, Default)]
struct Parts {
    /// As people wrote it.
    written: Option<Arc<Configuration>>,
    /// With the offers of the providers.
    config: Option<Arc<Configuration>>,
    effective: EffectiveConfig,
    /// Machines have come or gone since the providers were last asked for their offers.
    machines_changed: bool,
    providers: Providers,
    calls: BTreeMap<ProviderId, Arc<Calls>>,
    workloads: BTreeMap<WorkloadId, Connected>,
    pokes: BTreeMap<Source, Arc<Notify>>,
    shutdown: Option<Shutdown>,
    /// A launch may leave the listing before its cancellation is complete.
    to_cancel: BTreeSet<(ProviderId, OpenLaunch)>,
}

/// Every machine is to end.
#[derive(Debug, Clone, Copy)]
struct Shutdown {
    begun: Timestamp,
    /// Running work gets the `drain_grace` of its workload.
    drain: bool,
}

impl Connections {
    /// Connects to all that a configuration names.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a part cannot be used as configured.
    pub fn new(connect: Arc<dyn Connect>, config: Configuration) -> Result<Self, DaemonError> {
        let connections = Self {
            connect,
            began_as_shadow: config.is_shadow(),
            parts: Mutex::default(),
            reloaded: Notify::new(),
            prices_reloaded: Notify::new(),
            cluster_autoscalers: ClusterAutoscalers::default(),
        };
        connections.replace(config)?;
        Ok(connections)
    }

    /// Takes over a new configuration: all of it, or after an error nothing.
    pub(crate) fn replace(&self, config: Configuration) -> Result<(), DaemonError> {
        let (mut providers, mut workloads) = (BTreeMap::new(), BTreeMap::new());
        let running = self.parts.lock().providers.clone();
        let old = self.written();
        let goes_live = self.began_as_shadow && !config.is_shadow();
        if goes_live || old.as_ref().is_some_and(|old| wants_other_leases(old, &config)) {
            let what = "restart Ostler to change `lease` or `shadow`";
            return Err(DaemonError::Unusable(format!("{what} [OSTLER-D013]")));
        }
        for id in config.providers.keys() {
            let same = old.as_ref().is_some_and(|old| {
                old.providers.get(id) == config.providers.get(id) && old.access_to(id) == config.access_to(id)
            });
            let known = running.get(id).filter(|_| same).cloned();
            let provider = known.map_or_else(|| self.connect.provider(&config, id, &running), Ok)?;
            providers.insert(id.clone(), provider);
        }
        for workload in &config.workloads {
            let kind = |c: &Configuration| {
                c.workloads.iter().find(|w| w.id == workload.id).map(|w| (w.kind.clone(), w.access()))
            };
            // How the nodes of a Kubernetes cluster are emptied is part of its policy. A new client reads the whole
            // cluster again, so the rest of the policy does not count.
            let emptied = |c: &Configuration| {
                let found = c.workloads.iter().find(|w| w.id == workload.id)?;
                let WorkloadKind::Kubernetes(kind) = &found.kind else { return None };
                Some(crate::clients::kubernetes::client(found, kind))
            };
            let same = old
                .as_ref()
                .is_some_and(|old| kind(old) == kind(&config) && emptied(old) == emptied(&config));
            let known = self.workload(&workload.id).filter(|_| same);
            let connected = known.map_or_else(|| self.connect.workload(&config, &workload.id), Ok)?;
            workloads.insert(workload.id.clone(), connected);
        }
        configure(&config, &providers).inspect_err(|_| {
            // Those that took the new one already go back to what they had.
            let back = old.as_ref().map(|old| configure(old, &providers));
            tracing::debug!(?back, "the new configuration is refused by a provider");
        })?;
        let mut parts = self.parts.lock();
        let sources = providers.keys().map(|id| Source::Provider(id.clone()));
        let sources = sources.chain(workloads.keys().map(|id| Source::Workload(id.clone())));
        let poke = |source: Source| {
            let known = parts.pokes.get(&source).cloned();
            (source, known.unwrap_or_default())
        };
        let pokes: BTreeMap<Source, Arc<Notify>> = sources.map(poke).collect();
        let calls = calls(&config, &providers, &parts.calls);
        if let Some(old) = &old {
            parts.effective.offers.reconfigure(old, &config);
            prices::reconfigure(&mut parts.effective.live, old, &config);
            self.reloaded.notify_one();
            self.prices_reloaded.notify_one();
        }
        let written = Some(Arc::new(config));
        *parts = Parts { written, providers, calls, workloads, pokes, ..std::mem::take(&mut *parts) };
        parts.complete();
        Ok(())
    }

    /// Providers know what machines have and cost. True: that changes the configuration.
    pub(crate) fn learned(&self, answers: OfferAnswers) -> bool {
        let mut parts = self.parts.lock();
        parts.effective.offers.update(answers) && parts.complete()
    }

    /// Sources of prices have answered. True: that changes the configuration.
    pub(crate) fn priced(&self, answers: prices::Answers) -> bool {
        let (mut parts, has_news) = (self.parts.lock(), !answers.is_empty());
        prices::update(&mut parts.effective.live, answers);
        has_news && parts.complete()
    }

    /// Keeps the offerings of these records and machines configured. True: that changes the configuration.
    pub(crate) fn keep_offerings<'a>(
        &self,
        workload: &WorkloadId,
        records: impl Iterator<Item = &'a Instance>,
        machines: impl Iterator<Item = &'a CloudInstance>,
    ) -> bool {
        let mut parts = self.parts.lock();
        let config = parts.config.clone();
        let current =
            config.iter().flat_map(|config| &config.workloads).find(|current| current.id == *workload);
        current.is_some_and(|current| parts.effective.keep_offerings(current, records, machines))
            && parts.complete()
    }

    /// True: what the pods of this cluster select changes the configuration.
    pub(crate) fn observed(&self, workload: &WorkloadId, cluster: &ostler_model::kube::Cluster) -> bool {
        let mut parts = self.parts.lock();
        let config = parts.config.clone();
        let Some(config) = config else { return false };

        let has_new_offerings =
            parts.effective.follow_selectors(&config, workload, cluster) && parts.complete();
        let has_new_scheduler = parts.effective.follow_schedulers(&config, workload, cluster);
        has_new_offerings || has_new_scheduler
    }

    pub(crate) fn live_prices(&self) -> BTreeMap<ProviderId, ostler_catalogue::Live> {
        self.parts.lock().effective.live.clone()
    }

    /// What a pool's machines cost may depend on which ones it has.
    pub(crate) fn machines_changed(&self) {
        self.parts.lock().machines_changed = true;
    }

    pub(crate) fn take_machines_changed(&self) -> bool {
        std::mem::take(&mut self.parts.lock().machines_changed)
    }

    /// The configuration without anything that providers have added.
    pub(crate) fn written(&self) -> Option<Arc<Configuration>> {
        self.parts.lock().written.clone()
    }

    /// From now on, nothing is launched and every machine that Ostler launched ends: drained first, or at once.
    pub fn shut_down(&self, drain: bool) {
        self.parts.lock().shutdown = Some(Shutdown { begun: now(), drain });
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.parts.lock().shutdown.is_some()
    }

    /// Cancels the open launches of the configured workloads.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a provider cannot be listed, or a launch cannot be cancelled.
    pub async fn cancel_open_launches(&self) -> Result<(), DaemonError> {
        for (id, listing) in self.list_all().await? {
            let mut parts = self.parts.lock();
            for launch in listing.open_launches {
                if parts.workloads.contains_key(&launch.workload) {
                    parts.to_cancel.insert((id.clone(), launch));
                }
            }
        }

        let launches = self.parts.lock().to_cancel.clone();
        let mut calls = tokio::task::JoinSet::new();
        for (id, launch) in launches {
            let Some(provider) = self.provider(&id) else { continue };
            calls.spawn(async move { (provider.cancel(&launch).await, id, launch) });
        }

        let mut result = Ok(());
        for (answer, id, launch) in calls.join_all().await {
            if let Err(failure) = answer {
                let message =
                    format!("provider {id} may still create a machine for pool {}: {failure}", launch.pool);
                result = Err(DaemonError::Unusable(message));
            } else {
                self.parts.lock().to_cancel.remove(&(id, launch));
            }
        }
        result
    }

    /// The longest that any provider may take to list a new machine.
    pub fn appears_within(&self) -> Millis {
        self.parts
            .lock()
            .providers
            .values()
            .map(|provider| provider.capabilities().appears_within)
            .max()
            .unwrap_or_default()
    }

    /// What every provider lists now.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a provider cannot be listed.
    pub async fn list_all(&self) -> Result<BTreeMap<ProviderId, Listing>, DaemonError> {
        let providers = self.parts.lock().calls.clone();
        let mut listings = BTreeMap::new();
        for (id, provider) in providers {
            let failed = |error| DaemonError::Unusable(format!("provider {id}: {error}"));
            let listing = provider.list().await.map_err(failed)?;
            listings.insert(id, listing);
        }
        Ok(listings)
    }

    /// Every workload.
    pub(crate) fn workloads(&self) -> Vec<(WorkloadId, Connected)> {
        self.parts.lock().workloads.iter().map(|(id, connected)| (id.clone(), connected.clone())).collect()
    }

    /// Tells the workloads that Ostler stops. A cluster that does not answer must not hold that up.
    pub(crate) async fn leave(&self) {
        for (_, connected) in self.workloads() {
            let _ = tokio::time::timeout(std::time::Duration::from_secs(3), connected.workload.leave()).await;
        }
    }

    /// What is looked at.
    pub(crate) fn sources(&self) -> Vec<(Source, Arc<Notify>)> {
        self.parts.lock().pokes.iter().map(|(source, poke)| (source.clone(), poke.clone())).collect()
    }

    /// Has a source looked at soon.
    pub(crate) fn poke(&self, source: &Source) {
        if let Some(poke) = self.parts.lock().pokes.get(source) {
            poke.notify_one();
        }
    }

    pub(crate) fn config(&self) -> Option<Arc<Configuration>> {
        self.parts.lock().config.clone()
    }

    pub(crate) fn provider(&self, id: &ProviderId) -> Option<Arc<Calls>> {
        self.parts.lock().calls.get(id).cloned()
    }

    pub(crate) fn workload(&self, id: &WorkloadId) -> Option<Connected> {
        self.parts.lock().workloads.get(id).cloned()
    }

    /// How to tell a workload's users about a plan.
    pub(crate) fn wording(&self, id: &WorkloadId, plan: &Plan) -> Wording {
        let terms =
            Vocabulary::of_kind(self.parts.lock().workloads.get(id).map_or("", |connected| connected.kind));
        let failed = |step: &&Step| {
            matches!(step.reason, Reason::MachineVanished | Reason::NodeNeverJoined { .. } | Reason::NodeDead)
        };
        let details = |step: &Step| {
            let record = plan.changed.iter().find(|record| *record.id() == step.instance)?;
            let cloud = match record.state() {
                State::Terminated { cloud, .. } => cloud.as_ref(),
                state => state.cloud(),
            };
            let providers = self.providers_of(id, &step.pool);
            let details = providers.iter().find_map(|provider| provider.details(cloud?))?;
            Some((step.instance.clone(), details))
        };
        Wording { terms, failures: plan.steps.iter().filter(failed).filter_map(details).collect() }
    }

    /// The provider of a pool. A pool that the configuration no longer has belongs to the only provider, if
    /// there is only one; else its machines are found by asking each.
    pub(crate) fn providers_of(&self, workload: &WorkloadId, offering: &OfferingId) -> Vec<Arc<Calls>> {
        let parts = self.parts.lock();
        match parts.pool(workload, offering).and_then(|one| parts.calls.get(&one.offering.pool.provider)) {
            Some(provider) => vec![provider.clone()],
            None => {
                let may_write = |id| parts.config.as_ref().is_some_and(|all| all.access_to(id).may_write());
                parts.calls.iter().filter(|(id, _)| may_write(id)).map(|(_, calls)| calls.clone()).collect()
            }
        }
    }

    /// See [`Provider::nodes`].
    pub(crate) fn tell_nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        let providers: Vec<_> = self.parts.lock().providers.values().cloned().collect();
        providers.iter().for_each(|provider| provider.nodes(workload, nodes));
    }

    /// What a person should know about providers and workloads.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let parts = self.parts.lock();
        let configuration = parts.config.iter().flat_map(|config| config.warnings.clone());
        let providers = parts.calls.values().flat_map(|calls| calls.warnings());
        let providers = providers.chain(self.cluster_autoscalers.warnings());
        let workloads = parts.workloads.values().flat_map(|connected| connected.workload.warnings());
        let expansions = parts.config.iter().flat_map(|config| &config.workloads).map(|one| &one.expansion);
        let sources = prices::problems(&parts.effective.live, now())
            .map(|(provider, problem)| format!("Provider {provider}: {problem}"));
        let prices = sources.chain(expansions.flat_map(|expansion| expansion.problems.clone()));
        configuration
            .chain(parts.effective.offers.warnings())
            .chain(prices)
            .chain(providers)
            .chain(workloads)
            .collect()
    }
}

/// How each provider is called. One that stays as it was keeps its pace.
fn calls(
    config: &Configuration,
    providers: &Providers,
    before: &BTreeMap<ProviderId, Arc<Calls>>,
) -> BTreeMap<ProviderId, Arc<Calls>> {
    let calls = |(id, provider): (&ProviderId, &Arc<dyn Provider>)| {
        let limits = config.call_limits.get(id).cloned().unwrap_or_default();
        let same = before.get(id).filter(|calls| calls.is_like(provider, &limits, &config.deadlines));
        let new = || Arc::new(Calls::new(provider.clone(), limits.clone(), config.deadlines));
        (id.clone(), same.cloned().unwrap_or_else(new))
    };
    providers.iter().map(calls).collect()
}

/// Tells each provider the pools that it serves.
fn configure(config: &Configuration, providers: &Providers) -> Result<(), DaemonError> {
    for (id, provider) in providers {
        let told = provider.configure(&served(config, id));
        told.map_err(|error| DaemonError::Unusable(format!("provider {id}: {error}")))?;
    }
    Ok(())
}

/// The pools that a provider serves.
pub(crate) fn served(config: &Configuration, provider: &ProviderId) -> Vec<ServedPool> {
    let is_karpenter = matches!(config.providers.get(provider), Some(ProviderConfig::NodeClaims(_)));
    let mut served = Vec::new();
    for workload in &config.workloads {
        for one in workload.offerings.iter().filter(|one| one.offering.pool.provider == *provider) {
            let mut template = one.template.clone();
            if is_karpenter && workload.policy.replace_outdated {
                ostler_provider_nodeclaims::replace_outdated(&mut template);
            }
            served.push(ServedPool {
                workload: workload.id.clone(),
                pool: one.offering.id.clone(),
                template,
            });
        }
    }
    served
}

impl Parts {
    /// Adds what the providers know to the written configuration. Returns whether its pools have changed.
    fn complete(&mut self) -> bool {
        let Some(written) = &self.written else { return false };
        let config = self.effective.configuration(written, self.config.as_deref());
        let before = self.config.iter().flat_map(|config| &config.workloads).map(|one| &one.offerings);
        let has_changed = before.ne(config.workloads.iter().map(|one| &one.offerings));
        self.config = Some(Arc::new(config));
        has_changed
    }

    fn pool(&self, workload: &WorkloadId, offering: &OfferingId) -> Option<&OfferingConfig> {
        let workload = self.config.as_ref()?.workloads.iter().find(|w| w.id == *workload)?;
        workload.offerings.iter().find(|p| p.offering.id == *offering)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::connect::RealOutside;
    use crate::configuration::reload::tests::configuration;

    #[tokio::test]
    async fn a_reload_takes_the_right_to_write_away_but_never_gives_it_to_a_shadow() {
        let dir = tempfile::tempdir().expect("a directory");
        let with = |shadow: bool| {
            configuration(&format!(
                "workloads: {{w: {{kind: ray, shadow: {shadow}, address: '127.0.0.1:1', pools: {{p: {{provider: here, max: 3, resources: {{CPU: 1}}}}}}}}}}\n\
                 providers: {{here: {{type: process, command: 'true', state_dir: {}}}}}",
                dir.path().display()
            ))
        };
        let may_terminate = async |connections: &Connections| {
            let provider = connections.provider(&"here".into()).expect("it is configured");
            provider.terminate(&"unknown".into()).await.is_ok()
        };

        let live = Connections::new(Arc::new(RealOutside::default()), with(false)).expect("it can be used");
        let shadow =
            Connections::new(Arc::new(RealOutside::default()), with(true)).expect("it needs no lock");
        let refusal = shadow.replace(with(false)).expect_err("it has a shadow's store").to_string();
        assert!(refusal.contains("restart Ostler"), "{refusal}");
        assert!(may_terminate(&live).await && !may_terminate(&shadow).await);

        live.replace(with(true)).expect("it is taken over");
        assert!(!may_terminate(&live).await);
        live.replace(with(false)).expect("it still has its own store");
        assert!(may_terminate(&live).await);
    }

    #[tokio::test]
    async fn the_settings_of_a_running_provider_can_change() {
        let dir = tempfile::tempdir().expect("a directory");
        let text = |settings: &str| {
            let dir = dir.path().display();
            format!(
                "workloads: {{w: {{kind: ray, address: '127.0.0.1:1', pools: {{p: {{provider: here, max: 3, resources: {{CPU: 1}}}}}}}}}}\n\
                 providers: {{here: {{type: process, state_dir: {dir}, {settings}}}}}"
            )
        };
        let first = configuration(&text("command: 'true'"));
        let connections = Connections::new(Arc::new(RealOutside::default()), first).expect("it can be used");
        let changed = configuration(&text("command: 'false', stop_grace: 3s"));
        connections.replace(changed).expect("the state directory is its own");
        let provider = connections.provider(&"here".into()).expect("it is configured");
        assert_eq!(provider.capabilities().gone_within, ostler_model::Millis::secs(8));
    }
}
