//! Holds the current configuration, and a client for each provider and workload in it. All tasks of the daemon share
//! one [`Connections`], and look a client up each time they need it, because a reload may replace it.
//!
//! The configuration exists in two forms. The *written* one is what the user's files say. The *effective* one adds what
//! Ostler learns while it runs, such as live prices and the offerings that result from them (see [`EffectiveConfig`]).
//!
//! An *offering* is one kind of machine that a pool can launch. An *offer* is the size and price that a provider
//! reports for an offering whose configuration omits them. An *instance record* is Ostler's stored state of one
//! machine.

mod launch;
mod setups;

pub(crate) use launch::LaunchContext;

use crate::clients::kubernetes::{self, leases_differ};
use crate::clients::provider_client::ProviderClient;
use crate::clock::now;
use crate::configuration::prices;
use crate::error::DaemonError;
use crate::handover::ClusterAutoscalers;
use ostler_config::{Configuration, OfferingConfig, ProviderConfig, WorkloadKind};
use ostler_console::PlanFormatter;
use ostler_effective_config::{EffectiveConfig, OfferResults};
use ostler_engine::Source;
use ostler_lifecycle::{Instance, State};
use ostler_model::kube::Cluster;
use ostler_model::{CloudInstance, Millis, Node, OfferingId, ProviderId, Timestamp, WorkloadId};
use ostler_planner::{Plan, Reason, Step, Vocabulary};
use ostler_provider::{Listing, OpenLaunch, Provider, ServedPool};
use ostler_workload::Workload;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Weak};
use tokio::sync::Notify;

/// Providers by name.
pub type Providers = BTreeMap<ProviderId, Arc<dyn Provider>>;

/// Creates the clients of the providers and workloads of a configuration. Tests implement this trait to inject fakes.
pub trait Connect: Send + Sync + Debug {
    /// Creates the provider `id`. If one of the `running` providers already manages its machines, the new provider
    /// takes them over.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if the provider cannot be used as configured.
    fn provider(
        &self,
        config: &Configuration,
        id: &ProviderId,
        running: &Providers,
    ) -> Result<Arc<dyn Provider>, DaemonError>;

    /// Creates the client of the workload `id`.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if the workload cannot be used as configured.
    fn workload(&self, config: &Configuration, id: &WorkloadId) -> Result<ConnectedWorkload, DaemonError>;
}

/// The client of a workload, and what a new machine needs in order to join that workload.
#[derive(Debug, Clone)]
pub struct ConnectedWorkload {
    pub workload: Arc<dyn Workload>,
    /// The kind of the workload, as users see it: `ray`, `kubernetes` or `polars`.
    pub kind: &'static str,
    /// The environment variables that each new machine gets. They may hold secrets.
    pub environment: BTreeMap<String, String>,
    /// The environment variable that gives a worker the id of its instance record as its name. `None` if the workload
    /// does not name workers in that way.
    pub name_variable: Option<&'static str>,
}

/// The current configuration and its clients. A reload replaces only the clients whose settings have changed.
#[derive(Debug)]
pub struct Connections {
    factory: Arc<dyn Connect>,
    /// Whether the process started in shadow mode, in which it only reports what it would do. That mode has a separate
    /// store, in which no launch may be recorded, so the process cannot leave the mode without a restart.
    started_in_shadow_mode: bool,
    inner: Mutex<Inner>,
    /// Wakes the task that refreshes offers after a reload.
    pub(crate) reloaded_for_offers: Notify,
    /// Wakes the task that refreshes prices after a reload.
    pub(crate) reloaded_for_prices: Notify,
    /// Tracks whether Cluster Autoscaler still manages the Auto Scaling groups of each workload.
    pub(crate) cluster_autoscalers: ClusterAutoscalers,
}

/// The mutable part of [`Connections`]. Both configurations are `None` only during [`Connections::new`].
#[derive(Debug, Default)]
struct Inner {
    /// The configuration as the user wrote it.
    written: Option<Arc<Configuration>>,
    /// The effective configuration: the result of applying `effective` to `written`.
    config: Option<Arc<Configuration>>,
    /// What Ostler has learned while running, such as live prices.
    effective: EffectiveConfig,
    /// The cluster of each workload from which `effective` has last read what pods select, for the present `config`.
    /// Polls repeat an unchanged cluster every second, and reading it looks at every pod and node.
    clusters_read: BTreeMap<WorkloadId, Weak<Cluster>>,
    /// Whether instance records have changed since the providers were last asked for their offers.
    machines_changed: bool,
    providers: Providers,
    /// Each of `providers` behind its rate limits and timeouts.
    provider_clients: BTreeMap<ProviderId, Arc<ProviderClient>>,
    workloads: BTreeMap<WorkloadId, ConnectedWorkload>,
    /// The signal that wakes the poller of each provider and workload.
    poll_requests: BTreeMap<Source, Arc<Notify>>,
    /// Set once `ostler down` has asked to remove all machines.
    shutdown: Option<Shutdown>,
    /// The open launches (requests that have no machine yet, but may still get one) that have to be cancelled. They are
    /// remembered here, because a launch may disappear from the provider's listing before its cancellation is complete.
    launches_to_cancel: BTreeSet<(ProviderId, OpenLaunch)>,
}

/// A request to remove all machines.
#[derive(Debug, Clone, Copy)]
struct Shutdown {
    requested_at: Timestamp,
    /// Whether running work gets the `drain_grace` of its workload to finish.
    drain: bool,
}

impl Connections {
    /// Creates a client for each provider and workload of a configuration.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a provider or workload cannot be used as configured.
    pub fn new(factory: Arc<dyn Connect>, config: Configuration) -> Result<Self, DaemonError> {
        let connections = Self {
            factory,
            started_in_shadow_mode: config.is_shadow(),
            inner: Mutex::default(),
            reloaded_for_offers: Notify::new(),
            reloaded_for_prices: Notify::new(),
            cluster_autoscalers: ClusterAutoscalers::default(),
        };
        connections.reload(config)?;
        Ok(connections)
    }

    /// Switches to a new configuration. After an error, the previous configuration and all its clients stay in use.
    pub(crate) fn reload(&self, config: Configuration) -> Result<(), DaemonError> {
        let running = self.inner.lock().providers.clone();
        let old = self.written_config();

        // The store and the Leases are opened only at startup.
        let leaves_shadow_mode = self.started_in_shadow_mode && !config.is_shadow();
        if leaves_shadow_mode || old.as_ref().is_some_and(|old| leases_differ(old, &config)) {
            let remedy = "restart Ostler to change `lease` or `shadow`";
            return Err(DaemonError::Unusable(format!("{remedy} [OSTLER-D013]")));
        }

        // Reuse each client whose settings are unchanged, and create the others.
        let mut providers = BTreeMap::new();
        for id in config.providers.keys() {
            let is_unchanged = old.as_ref().is_some_and(|old| is_same_provider(old, &config, id));
            let provider = match running.get(id) {
                Some(provider) if is_unchanged => provider.clone(),
                _ => self.factory.provider(&config, id, &running)?,
            };
            providers.insert(id.clone(), provider);
        }
        let mut workloads = BTreeMap::new();
        for id in config.workloads.iter().map(|workload| &workload.id) {
            let is_unchanged = old.as_ref().is_some_and(|old| is_same_workload(old, &config, id));
            let reusable = if is_unchanged { self.workload(id) } else { None };
            let client = match reusable {
                Some(client) => client,
                None => self.factory.workload(&config, id)?,
            };
            workloads.insert(id.clone(), client);
        }

        // If one provider rejects its pools, roll back the providers that have already accepted theirs.
        if let Err(error) = configure_providers(&config, &providers) {
            let rollback = old.as_ref().map(|old| configure_providers(old, &providers));
            tracing::debug!(back = ?rollback, "the new configuration is refused by a provider");
            return Err(error);
        }

        // Nothing can fail from here on. Pollers keep running through a reload, so they keep their wakeup signals.
        let mut inner = self.inner.lock();
        let provider_sources = providers.keys().map(|id| Source::Provider(id.clone()));
        let workload_sources = workloads.keys().map(|id| Source::Workload(id.clone()));
        let mut poll_requests = BTreeMap::new();
        for source in provider_sources.chain(workload_sources) {
            let signal = inner.poll_requests.get(&source).cloned().unwrap_or_default();
            poll_requests.insert(source, signal);
        }
        let provider_clients = wrap_providers(&config, &providers, &inner.provider_clients);

        // Forget the offers and prices that no longer apply, and have them fetched again.
        if let Some(old) = &old {
            inner.effective.offers.reconfigure(old, &config);
            prices::reconfigure(&mut inner.effective.live, old, &config);
            self.reloaded_for_offers.notify_one();
            self.reloaded_for_prices.notify_one();
        }

        // A Ray client that is replaced, as by the read-only one of shadow mode, first reopens the nodes that it
        // closed.
        for (id, old) in inner.workloads.iter().filter(|(_, old)| old.kind == "ray") {
            let is_kept = workloads.get(id).is_some_and(|new| Arc::ptr_eq(&new.workload, &old.workload));
            if !is_kept && let Ok(runtime) = tokio::runtime::Handle::try_current() {
                let client = old.workload.clone();
                runtime.spawn(async move { client.shut_down().await });
            }
        }

        let written = Some(Arc::new(config));
        *inner = Inner {
            written,
            providers,
            provider_clients,
            workloads,
            poll_requests,
            ..std::mem::take(&mut *inner)
        };
        inner.rebuild_config();
        Ok(())
    }

    /// Stores the sizes and prices that providers have reported. Returns whether the offerings have changed.
    pub(crate) fn update_offers(&self, results: OfferResults) -> bool {
        let mut inner = self.inner.lock();
        inner.effective.offers.update(results) && inner.rebuild_config()
    }

    /// Stores newly fetched prices and node classes. Returns whether the offerings have changed.
    pub(crate) fn update_prices(&self, responses: prices::Responses) -> bool {
        let mut inner = self.inner.lock();
        let has_responses = !responses.is_empty();
        prices::update(&mut inner.effective.live, responses);
        has_responses && inner.rebuild_config()
    }

    /// Keeps the offerings of these records and machines in the effective configuration, even if current prices or
    /// availability would drop them. Returns whether the offerings have changed.
    pub(crate) fn keep_offerings<'a>(
        &self,
        workload: &WorkloadId,
        records: impl Iterator<Item = &'a Instance>,
        machines: impl Iterator<Item = &'a CloudInstance>,
    ) -> bool {
        let mut inner = self.inner.lock();
        let Some(config) = inner.config.clone() else { return false };
        let Some(configured) = config.workloads.iter().find(|configured| configured.id == *workload) else {
            return false;
        };
        inner.effective.keep_offerings(configured, records, machines) && inner.rebuild_config()
    }

    /// Records the labels and devices that the pods of an observed cluster ask for. Returns whether that changes the
    /// workload's offerings.
    pub(crate) fn update_from_cluster(&self, workload: &WorkloadId, cluster: &Arc<Cluster>) -> bool {
        let mut inner = self.inner.lock();
        let Some(config) = inner.config.clone() else { return false };

        let previous = inner.clusters_read.insert(workload.clone(), Arc::downgrade(cluster));
        if previous.is_some_and(|previous| previous.as_ptr() == Arc::as_ptr(cluster)) {
            return false;
        }
        inner.effective.update_selectors(&config, workload, cluster) && inner.rebuild_config()
    }

    /// The live prices and node classes of each provider.
    pub(crate) fn live_prices(&self) -> BTreeMap<ProviderId, ostler_catalogue::LiveSource> {
        self.inner.lock().effective.live.clone()
    }

    /// Requests an early refresh of the offers, because a pool's price may depend on which machines it has.
    pub(crate) fn mark_machines_changed(&self) {
        self.inner.lock().machines_changed = true;
    }

    /// Whether [`mark_machines_changed`](Self::mark_machines_changed) was called since the last call of this function.
    pub(crate) fn take_machines_changed(&self) -> bool {
        std::mem::take(&mut self.inner.lock().machines_changed)
    }

    /// The configuration as the user wrote it, without live prices and offers.
    pub(crate) fn written_config(&self) -> Option<Arc<Configuration>> {
        self.inner.lock().written.clone()
    }

    /// Stops all launches, and has every machine that Ostler launched terminated, as `ostler down` does. With `drain`,
    /// running work first gets its workload's `drain_grace` to finish.
    pub fn shut_down(&self, drain: bool) {
        self.inner.lock().shutdown = Some(Shutdown { requested_at: now(), drain });
    }

    /// Whether [`shut_down`](Self::shut_down) has been called.
    pub(crate) fn is_shutting_down(&self) -> bool {
        self.inner.lock().shutdown.is_some()
    }

    /// Cancels the open launches of the configured workloads: the requests that could still become machines. The next
    /// call retries the cancellations that have failed.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a provider cannot be listed, or a launch cannot be cancelled.
    pub async fn cancel_open_launches(&self) -> Result<(), DaemonError> {
        for (id, listing) in self.list_all().await? {
            let mut inner = self.inner.lock();
            for launch in listing.open_launches {
                if inner.workloads.contains_key(&launch.workload) {
                    inner.launches_to_cancel.insert((id.clone(), launch));
                }
            }
        }

        let launches = self.inner.lock().launches_to_cancel.clone();
        let mut calls = tokio::task::JoinSet::new();
        for (id, launch) in launches {
            let Some(provider) = self.provider(&id) else { continue };
            calls.spawn(async move { (provider.cancel(&launch).await, id, launch) });
        }

        let mut result = Ok(());
        for (outcome, id, launch) in calls.join_all().await {
            if let Err(failure) = outcome {
                let message = format!(
                    "provider {id} may still create a machine for pool {}: {failure}",
                    launch.offering
                );
                result = Err(DaemonError::Unusable(message));
            } else {
                self.inner.lock().launches_to_cancel.remove(&(id, launch));
            }
        }
        result
    }

    /// The longest time that a new machine may take to appear in its provider's listing, over all providers.
    pub fn appears_within(&self) -> Millis {
        self.inner
            .lock()
            .providers
            .values()
            .map(|provider| provider.capabilities().appears_within)
            .max()
            .unwrap_or_default()
    }

    /// Lists the machines of all providers, one provider after another.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a provider cannot be listed.
    pub async fn list_all(&self) -> Result<BTreeMap<ProviderId, Listing>, DaemonError> {
        let providers = self.inner.lock().provider_clients.clone();
        let mut listings = BTreeMap::new();
        for (id, provider) in providers {
            let listing = provider
                .list()
                .await
                .map_err(|error| DaemonError::Unusable(format!("provider {id}: {error}")))?;
            listings.insert(id, listing);
        }
        Ok(listings)
    }

    /// The clients of all workloads.
    pub(crate) fn workloads(&self) -> Vec<(WorkloadId, ConnectedWorkload)> {
        self.inner.lock().workloads.iter().map(|(id, client)| (id.clone(), client.clone())).collect()
    }

    /// Tells the workloads that this process is exiting. Each gets three seconds, so that an unreachable cluster does
    /// not block the exit.
    pub(crate) async fn notify_workloads_of_exit(&self) {
        for (_, client) in self.workloads() {
            let _ =
                tokio::time::timeout(std::time::Duration::from_secs(3), client.workload.shut_down()).await;
        }
    }

    /// All providers and workloads, each with the signal that wakes its poller.
    pub(crate) fn sources(&self) -> Vec<(Source, Arc<Notify>)> {
        self.inner
            .lock()
            .poll_requests
            .iter()
            .map(|(source, signal)| (source.clone(), signal.clone()))
            .collect()
    }

    /// Asks the poller of a provider or workload to poll now, instead of at its next interval.
    pub(crate) fn request_poll(&self, source: &Source) {
        if let Some(signal) = self.inner.lock().poll_requests.get(source) {
            signal.notify_one();
        }
    }

    /// The effective configuration, with live prices and offers.
    pub(crate) fn config(&self) -> Option<Arc<Configuration>> {
        self.inner.lock().config.clone()
    }

    pub(crate) fn provider(&self, id: &ProviderId) -> Option<Arc<ProviderClient>> {
        self.inner.lock().provider_clients.get(id).cloned()
    }

    pub(crate) fn workload(&self, id: &WorkloadId) -> Option<ConnectedWorkload> {
        self.inner.lock().workloads.get(id).cloned()
    }

    /// Collects what is needed to describe a plan to users: the terms of the workload's kind, and the providers'
    /// details on the machines that have failed.
    pub(crate) fn plan_formatter(&self, id: &WorkloadId, plan: &Plan) -> PlanFormatter {
        let vocabulary =
            Vocabulary::from_kind(self.inner.lock().workloads.get(id).map_or("", |client| client.kind));
        let mut failures = BTreeMap::new();
        for step in &plan.steps {
            if matches!(
                step.reason,
                Reason::MachineVanished | Reason::NodeNeverJoined { .. } | Reason::NodeDead
            ) && let Some(details) = self.machine_details(id, plan, step)
            {
                failures.insert(step.instance.clone(), details);
            }
        }
        PlanFormatter { vocabulary, failures }
    }

    /// What the provider can say about the machine that a step of a plan concerns, if anything.
    fn machine_details(&self, workload: &WorkloadId, plan: &Plan, step: &Step) -> Option<String> {
        let record = plan.changed.iter().find(|record| *record.id() == step.instance)?;
        let machine = match record.state() {
            // `cloud` is the provider's id of the machine. `State::cloud` does not return it once the machine is gone.
            State::Terminated { cloud, .. } => cloud.as_ref(),
            state => state.cloud_id(),
        }?;
        self.providers_for(workload, &step.offering).iter().find_map(|provider| provider.details(machine))
    }

    /// The providers that may have machines of an offering. A configured offering has exactly one. For an offering that
    /// is no longer configured, the provider is unknown, so all providers with write access are returned.
    pub(crate) fn providers_for(
        &self,
        workload: &WorkloadId,
        offering: &OfferingId,
    ) -> Vec<Arc<ProviderClient>> {
        let inner = self.inner.lock();
        if let Some(configured) = inner.offering(workload, offering)
            && let Some(client) = inner.provider_clients.get(&configured.offering.pool.provider)
        {
            return vec![client.clone()];
        }

        let may_write = |id| inner.config.as_ref().is_some_and(|config| config.access_to(id).may_write());
        inner
            .provider_clients
            .iter()
            .filter(|(id, _)| may_write(id))
            .map(|(_, client)| client.clone())
            .collect()
    }

    /// Passes a workload's nodes to all providers, or `None` if the observation has failed. See
    /// [`Provider::observe_nodes`].
    pub(crate) fn report_nodes(&self, workload: &WorkloadId, nodes: Option<&Arc<Vec<Node>>>) {
        let providers: Vec<_> = self.inner.lock().providers.values().cloned().collect();
        for provider in &providers {
            provider.observe_nodes(workload, nodes);
        }
    }

    /// The current warnings about the configuration, prices, providers and workloads, for `ostler status`.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let inner = self.inner.lock();
        let mut warnings = Vec::new();
        if let Some(config) = &inner.config {
            warnings.extend(config.warnings.iter().cloned());
        }

        warnings.extend(inner.effective.offers.warnings());
        for (provider, problem) in prices::refresh_warnings(&inner.effective.live, now()) {
            warnings.push(format!("Provider {provider}: {problem}"));
        }
        for workload in inner.config.iter().flat_map(|config| &config.workloads) {
            warnings.extend(workload.expansion.problems.iter().cloned());
        }

        warnings.extend(inner.provider_clients.values().flat_map(|client| client.warnings()));
        warnings.extend(self.cluster_autoscalers.warnings());
        warnings.extend(inner.workloads.values().flat_map(|client| client.workload.warnings()));
        warnings
    }
}

/// Whether a provider has the same settings and the same access in both configurations.
fn is_same_provider(old: &Configuration, new: &Configuration, id: &ProviderId) -> bool {
    old.providers.get(id) == new.providers.get(id) && old.access_to(id) == new.access_to(id)
}

/// Whether a workload's client would be the same under both configurations.
fn is_same_workload(old: &Configuration, new: &Configuration, id: &WorkloadId) -> bool {
    let Some(old) = old.workloads.iter().find(|workload| workload.id == *id) else { return false };
    let Some(new) = new.workloads.iter().find(|workload| workload.id == *id) else { return false };
    if old.kind != new.kind || old.access() != new.access() {
        return false;
    }

    // A Kubernetes client also depends on a part of the policy, such as how nodes are drained. A new client has to list
    // the whole cluster again, so compare only that part.
    let WorkloadKind::Kubernetes(kind) = &new.kind else { return true };
    kubernetes::client_config(old, kind) == kubernetes::client_config(new, kind)
}

/// Puts each provider behind its configured limits. If neither the provider nor its limits have changed, its `previous`
/// client is reused, so that any throttling stays in effect.
fn wrap_providers(
    config: &Configuration,
    providers: &Providers,
    previous: &BTreeMap<ProviderId, Arc<ProviderClient>>,
) -> BTreeMap<ProviderId, Arc<ProviderClient>> {
    let mut clients = BTreeMap::new();
    for (id, provider) in providers {
        let limits = config.call_limits.get(id).cloned().unwrap_or_default();
        let client = match previous.get(id) {
            Some(client) if client.matches(provider, &limits, &config.deadlines) => client.clone(),
            _ => Arc::new(ProviderClient::new(provider.clone(), limits, config.deadlines)),
        };
        clients.insert(id.clone(), client);
    }
    clients
}

/// Tells each provider which offerings it serves. Stops at the first provider that rejects them.
fn configure_providers(config: &Configuration, providers: &Providers) -> Result<(), DaemonError> {
    for (id, provider) in providers {
        provider
            .configure(&served_pools(config, id))
            .map_err(|error| DaemonError::Unusable(format!("provider {id}: {error}")))?;
    }
    Ok(())
}

/// The offerings of all workloads that use a provider, each with its launch template. Despite its name, a
/// [`ServedPool`] is one offering. A pool with `requirements` has only one, which represents it.
pub(crate) fn served_pools(config: &Configuration, provider: &ProviderId) -> Vec<ServedPool> {
    let is_karpenter = matches!(config.providers.get(provider), Some(ProviderConfig::NodeClaims(_)));
    let mut served = Vec::new();
    for workload in &config.workloads {
        for configured in
            workload.offerings.iter().filter(|configured| configured.offering.pool.provider == *provider)
        {
            // A provider does not see the workload's policy, so `replace_outdated` reaches it through the template.
            let mut template = configured.template.clone();
            if is_karpenter && workload.policy.replace_outdated {
                ostler_provider_nodeclaims::enable_replace_outdated(&mut template);
            }
            served.push(ServedPool {
                workload: workload.id.clone(),
                offering: configured.offering.id.clone(),
                template,
            });
        }
    }
    served
}

impl Inner {
    /// Computes the effective configuration again. Returns whether its offerings have changed.
    fn rebuild_config(&mut self) -> bool {
        let Some(written) = &self.written else { return false };
        let config = self.effective.configuration(written, self.config.as_deref());

        let old_workloads = self.config.as_ref().map_or(&[][..], |old| &old.workloads);
        let has_changed = old_workloads.len() != config.workloads.len()
            || old_workloads.iter().zip(&config.workloads).any(|(old, new)| !old.has_same_offerings(new));
        self.config = Some(Arc::new(config));
        self.clusters_read.clear();
        has_changed
    }

    /// Finds an offering in the effective configuration.
    fn offering(&self, workload: &WorkloadId, offering: &OfferingId) -> Option<OfferingConfig> {
        let workload =
            self.config.as_ref()?.workloads.iter().find(|configured| configured.id == *workload)?;
        workload.offering(offering)
    }
}

#[cfg(test)]
mod tests;
