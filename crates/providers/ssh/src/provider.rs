//! Implements [`Provider`] for an inventory of SSH hosts: a launch claims a free host, and a termination releases it.
//!
//! A *machine* is one use of a host. Its *claim* is a file on the host that only one Ostler can create, and its
//! *record* is the local copy of that file. A *foreign worker* is a worker process on a host that does not belong to
//! the host's machine. `stops_ray` means that a pool's setup commands could stop all Ray nodes on a host. The `site` is
//! the name of this installation of Ostler.

use crate::claim::{Claim, ClaimRecord};
use crate::inventory::{InventoryHost, unconfigured_hosts};
use crate::occupants::stops_ray;
use crate::preemption::{Owner, preempt_host, priority};
use async_trait::async_trait;
use ostler_config::SshConfig;
use ostler_install::{HostKeys, Installer, Job, Recipe, Ssh};
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis, NodeId, OfferingId, WorkloadId};
use ostler_provider::launches::{LaunchJournal, run_detached};
use ostler_provider::{
    Capabilities, CheckFailure, LaunchSpec, Listing, Provider, ProviderError, ServedPool, tags, variables,
};
use parking_lot::{Mutex, RwLock};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// How many hosts are polled concurrently.
const CONCURRENT_POLLS_MAX: usize = 32;
/// How long an installation waits for a claimed host, which responds at once unless it is rebooting. It is also how
/// long it waits for a previous worker on the host to exit.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval between polls while waiting for a previous worker to exit.
const WORKER_EXIT_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The upper bound for one provider call: a few operations on a host, plus those that are queued before them.
const CALL_TIMEOUT: Millis = Millis::secs(60);

/// A provider whose machines are claims on the user's own hosts. Clones share their state.
#[derive(Debug, Clone)]
pub struct SshProvider(pub(crate) Arc<Inner>);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: SshConfig,
    /// A read-only provider changes neither the hosts nor the local records of claims.
    access: Access,
    /// The configured hosts, followed by those that were removed from the configuration but still have a machine.
    pub(crate) hosts: Vec<Arc<InventoryHost>>,
    pub(crate) installer: Arc<Installer>,
    /// The journal on disk that makes launches idempotent.
    launches: LaunchJournal,
    pub(crate) poll_permits: Arc<Semaphore>,
    pools: RwLock<Vec<ServedPool>>,
    /// For each Ray cluster, the worker nodes that had no machine at the previous call of [`SshProvider::take_over`],
    /// which claims the hosts of workers that are already running.
    pub(crate) unmatched_nodes: Mutex<BTreeMap<WorkloadId, BTreeSet<NodeId>>>,
}

impl SshProvider {
    /// Prepares the state directory and loads the records of claims, without connecting to any host.
    ///
    /// # Errors
    /// `OSTLER-P401` or `OSTLER-P727`: the state directory cannot be used. `OSTLER-P729`: a host's name is not valid.
    pub fn open(config: SshConfig, access: Access) -> Result<Self, ProviderError> {
        let ssh = Ssh::new(config.login.clone(), HostKeys::Known(config.state_dir.join("known_hosts")));
        let installer = Installer::open(ssh, config.state_dir.join("install"), BOOT_TIMEOUT)?;
        let launches = LaunchJournal::open(&config.state_dir)?;
        let dir = config.state_dir.join("hosts");
        std::fs::create_dir_all(&dir).map_err(|error| {
            let message = format!("cannot use {}: {error}", dir.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P401", message)
        })?;

        let removed_hosts = unconfigured_hosts(&dir, &config.hosts);
        let mut hosts = Vec::new();
        for name in config.hosts.iter().map(|name| &**name).chain(removed_hosts.iter().map(String::as_str)) {
            hosts.push(Arc::new(InventoryHost::open(name, &dir, access)?));
        }

        Ok(Self(Arc::new(Inner {
            config,
            access,
            hosts,
            installer: Arc::new(installer),
            launches,
            poll_permits: Arc::new(Semaphore::new(CONCURRENT_POLLS_MAX)),
            pools: RwLock::default(),
            unmatched_nodes: Mutex::default(),
        })))
    }
}

#[async_trait]
impl Provider for SshProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: false,
            chooses_victims: false,
            responds_within: CALL_TIMEOUT,
            appears_within: Millis(0),
            gone_within: Millis(self.0.config.stop_grace.0 + 10_000),
            shows_tags: false,
            has_termination_notices: true,
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        for pool in pools {
            Recipe::from_template(pool.offering.as_str(), &pool.template)?;
            self.0.allowed_hosts(&pool.offering, &pool.template)?;
        }
        *self.0.pools.write() = pools.to_vec();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        if self.0.access.may_write() {
            self.0.launches.remove_expired();
        }
        self.0.poll_hosts(InventoryHost::is_poll_due).await;

        let mut listing = Listing::default();
        for machine in self.0.hosts.iter().filter_map(|host| host.machine(&self.0.config.site)) {
            match machine {
                Ok(instance) => listing.instances.push(instance),
                Err(reason) => listing.skipped.push(reason),
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        listing.warnings =
            self.0.hosts.iter().filter_map(|host| self.0.foreign_worker_warning(host)).collect();
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let inner = self.0.clone();
        let spec = spec.clone();
        let token = token.clone();
        run_detached(async move { inner.launch(&spec, &token).await }).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.0.poll_hosts(|host| !host.was_polled()).await;
        if let Some(host) = self.0.host_of(id) {
            let grace = Duration::from_millis(self.0.config.stop_grace.0);
            host.terminate(self.0.installer.ssh(), &self.0.config.site, id, grace).await?;
        }
        Ok(())
    }

    async fn install(&self, id: &CloudId, spec: &LaunchSpec) -> Result<(), ProviderError> {
        let Some(host) = self.0.host_of(id) else {
            let message = format!("machine {id} has no host any more");
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P728", message));
        };

        // Use the claim's token, because termination finds the machine's processes by it.
        let claimed = host.state().record.as_ref().and_then(|record| record.claim.token());
        let token = claimed.unwrap_or_else(|| LaunchToken::from_attempt(&spec.instance, spec.attempt));
        let variables = variables::for_installation(id, spec, &token);

        let recipe = Recipe::from_template(spec.offering.as_str(), &spec.template)?;
        let cluster = spec.workload.as_str();
        let job = Job { id, host: &host.address, cluster, recipe: &recipe, variables: &variables };
        self.0
            .installer
            .install_if(&job, || self.0.wait_until_safe_to_install(host, id, stops_ray(&spec.template)))
            .await
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        if let Err(error) = self.configure(pools) {
            return vec![CheckFailure { offering: None, error }];
        }

        // A host needs rsync if any pool that may use it copies files.
        let recipe = |pool: &ServedPool| {
            Recipe::from_template(pool.offering.as_str(), &pool.template).unwrap_or_default()
        };
        let mut need_rsync = Vec::new();
        for pool in pools.iter().filter(|pool| recipe(pool).copies_files()) {
            need_rsync.extend(self.0.allowed_hosts(&pool.offering, &pool.template).unwrap_or_default());
        }

        // Check the hosts concurrently, but report their errors in the order of the inventory.
        let mut checks = JoinSet::new();
        for (index, host) in self.0.hosts.iter().enumerate() {
            let needs_rsync = need_rsync.iter().any(|other| Arc::ptr_eq(other, host));
            let inner = self.0.clone();
            let host = host.clone();
            checks.spawn(async move {
                let _permit = inner.poll_permits.acquire().await;
                (index, host.check(inner.installer.ssh(), needs_rsync).await)
            });
        }
        let results: BTreeMap<_, _> = checks.join_all().await.into_iter().collect();
        let mut failures: Vec<_> = results
            .into_values()
            .filter_map(Result::err)
            .map(|error| CheckFailure { offering: None, error })
            .collect();

        // Check the programs and files that each pool needs where Ostler runs.
        for pool in pools {
            if let Err(error) = self.0.installer.check(pool.offering.as_str(), &recipe(pool)).await {
                failures.push(CheckFailure { offering: Some(pool.offering.clone()), error });
            }
        }
        failures
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        Some(self.0.installer.log_path(id))
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        self.0.installer.details(id)
    }
}

impl Inner {
    /// Polls the hosts for which `should_poll` is true, with limited concurrency.
    pub(crate) async fn poll_hosts(&self, should_poll: impl Fn(&InventoryHost) -> bool) {
        let mut polls = JoinSet::new();
        for host in self.hosts.iter().filter(|host| should_poll(host)) {
            let host = host.clone();
            let permits = self.poll_permits.clone();
            let site = self.config.site.clone();
            let installer = self.installer.clone();
            polls.spawn(async move {
                let _permit = permits.acquire_owned().await;
                // An error is recorded in the host's state.
                let _ = host.poll(installer.ssh(), &site).await;
            });
        }
        while polls.join_next().await.is_some() {}
    }

    /// Succeeds once the installation of machine `id` cannot stop any worker that it has not started itself.
    /// `stops_ray` is whether its commands would stop all Ray nodes on the host.
    async fn wait_until_safe_to_install(
        &self,
        host: &InventoryHost,
        id: &CloudId,
        stops_ray: bool,
    ) -> Result<(), ProviderError> {
        let fail = |class, message| Err(ProviderError::new(class, "OSTLER-P728", message));
        let started_at = Instant::now();
        loop {
            host.poll(self.installer.ssh(), &self.config.site).await?;
            let previous_worker = {
                let state = host.state();
                let Some(record) = state.record.as_ref().filter(|record| record.claim.id == *id) else {
                    return fail(FailureClass::Permanent, format!("machine {id} has no host any more"));
                };
                if let Some(worker) = state.foreign_worker(Some(record), stops_ray) {
                    return fail(FailureClass::Transient, format!("{worker} runs there"));
                }

                // Look for a Ray node that was already running when its host was claimed. Only the record's node ids
                // link it to the machine, so it counts as foreign to a copy of the record without them.
                state.foreign_worker(Some(&ClaimRecord::new(record.claim.clone(), &host.name)), stops_ray)
            };

            // Such a node may still have work, so wait until it exits by itself, as it does after a restart of its
            // head.
            match previous_worker {
                None => return Ok(()),
                Some(_) if started_at.elapsed() < BOOT_TIMEOUT => {
                    tokio::time::sleep(WORKER_EXIT_POLL_INTERVAL).await
                }
                Some(worker) => return fail(FailureClass::Permanent, format!("{worker} runs there")),
            }
        }
    }

    /// Returns a warning if a configured host has no claim, but cannot be used because a foreign worker runs there.
    pub(crate) fn foreign_worker_warning(&self, host: &Arc<InventoryHost>) -> Option<String> {
        let pools = self.pools.read();
        let stops_ray = pools.iter().any(|pool| self.is_allowed(pool, host) && stops_ray(&pool.template));
        let state = host.state();
        let is_configured = self.config.hosts.iter().any(|name| **name == host.name);
        if state.record.is_some() || state.has_foreign_claim || !is_configured {
            return None;
        }

        let worker = state.foreign_worker(None, stops_ray)?;
        Some(format!(
            "host {} is not used, because {worker} runs there. Stop that, or remove the host from the configuration",
            host.name
        ))
    }

    /// Whether `pool` may use the host.
    pub(crate) fn is_allowed(&self, pool: &ServedPool, host: &Arc<InventoryHost>) -> bool {
        let allowed_hosts = self.allowed_hosts(&pool.offering, &pool.template).unwrap_or_default();
        allowed_hosts.iter().any(|other| Arc::ptr_eq(other, host))
    }

    /// Finds the host of a machine that has not been terminated.
    pub(crate) fn host_of(&self, id: &CloudId) -> Option<&Arc<InventoryHost>> {
        self.hosts.iter().find(|host| {
            host.state().record.as_ref().is_some_and(|record| !record.terminated && record.claim.id == *id)
        })
    }

    /// The hosts that a pool may use: those in its template's `hosts`, or else all configured ones.
    fn allowed_hosts(
        &self,
        pool: &OfferingId,
        template: &Value,
    ) -> Result<Vec<&Arc<InventoryHost>>, ProviderError> {
        let configured = || self.hosts.iter().take(self.config.hosts.len());
        let Some(names) = template.get("hosts").and_then(Value::as_array) else {
            return Ok(configured().collect());
        };
        let find = |name: &Value| {
            configured().find(|host| name.as_str() == Some(&host.name)).ok_or_else(|| {
                let message = format!("pool {pool}: the provider has no host {name}; add it to its `hosts`");
                ProviderError::new(FailureClass::Permanent, "OSTLER-P729", message)
            })
        };
        names.iter().map(find).collect()
    }

    /// Claims a free host for `token`, or returns the machine that an earlier call created for it.
    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let tags = tags::write(&self.config.site, spec, token)?;
        let hosts = self.allowed_hosts(&spec.offering, &spec.template)?;
        let stop = Recipe::from_template(spec.offering.as_str(), &spec.template)?.stop_command();
        if let Some(id) = self.launches.launched_id(token)? {
            return Ok(id);
        }

        // Check again under the token's lock, since a concurrent call may have finished in the meantime.
        let _attempt = self.launches.begin(token, CALL_TIMEOUT).await?;
        if let Some(id) = self.launches.launched_id(token)? {
            return Ok(id);
        }

        // An earlier call may have claimed a host, and crashed before it wrote the journal.
        self.poll_hosts(|host| !host.was_polled()).await;
        let claimed_before = self.hosts.iter().find_map(|host| {
            let record = host.state().record.clone().filter(|record| !record.terminated)?;
            (record.claim.token().as_ref() == Some(token)).then_some(record.claim.id)
        });
        if let Some(id) = claimed_before {
            self.launches.record_success(token, &id)?;
            return Ok(id);
        }

        // Try the hosts that appear to be free, in order. The claim on the host itself decides.
        let owner = Owner { workload: spec.workload.clone(), offering: spec.offering.clone() };
        let stops_ray = stops_ray(&spec.template);
        for host in &hosts {
            if !try_reserve(host, &owner, stops_ray) {
                continue;
            }
            let claim = Claim {
                id: CloudId::new(format!("{token}@{}", host.name)),
                tags: tags.clone(),
                stop: stop.clone(),
                address: None,
            };
            let record = ClaimRecord::new(claim.clone(), &host.name);
            let is_claimed = host.try_claim(self.installer.ssh(), &self.config.site, record, stops_ray).await;
            host.state().reserved = false;
            if is_claimed {
                self.launches.record_success(token, &claim.id)?;
                return Ok(claim.id);
            }
        }

        // No host is free. Fail, and preempt a pool with a lower priority so that a later launch can succeed.
        self.launches.forget(token);
        let mut error = no_free_host_error(&hosts);
        let priorities =
            self.pools.read().iter().map(|pool| (Owner::from_pool(pool), priority(&pool.template))).collect();
        if let Some(host) = preempt_host(&hosts, &owner, priority(&spec.template), &priorities) {
            error.message.push_str(&format!("; {host} will be free within ten minutes"));
        }
        Err(error)
    }
}

/// Reserves a host for one launch if its cached state says that it is free, so that concurrent launches try different
/// hosts. The caller must clear `reserved` afterwards.
fn try_reserve(host: &InventoryHost, owner: &Owner, stops_ray: bool) -> bool {
    let mut state = host.state();
    let is_free = !state.reserved
        && state.record.is_none()
        && !state.has_foreign_claim
        && state.last_error.is_none()
        && state.is_available_to(owner)
        && state.foreign_worker(None, stops_ray).is_none();
    if is_free {
        state.reserved = true;
    }
    is_free
}

/// The out-of-capacity error, which says how many of the hosts are in use and how many have errors.
fn no_free_host_error(hosts: &[&Arc<InventoryHost>]) -> ProviderError {
    let errors: Vec<String> =
        hosts.iter().filter_map(|host| Some(host.state().last_error.as_ref()?.message.clone())).collect();
    let used = hosts.len() - errors.len();
    let mut message = match (used, errors.len()) {
        (0, 0) => "there are no hosts".to_owned(),
        (1, 0) => "the only host is in use".to_owned(),
        (_, 0) => format!("all {used} hosts are in use"),
        (0, _) => "no host can be used".to_owned(),
        (1, _) => format!("1 host is in use, and {} cannot be used", errors.len()),
        _ => format!("{used} hosts are in use, and {} cannot be used", errors.len()),
    };
    if let Some(first) = errors.first() {
        message.push_str(&format!(": {first}"));
    }
    ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P728", message)
}
