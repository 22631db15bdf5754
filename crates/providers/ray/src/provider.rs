//! Implements [`Provider`] on top of one of Ray's Python node providers. It adds what those do not guarantee: launches
//! that are idempotent by token, persistent tags, and the setup of machines over SSH.
//!
//! `bridge` is the Python subprocess that runs the node provider, and `tag_store` is a local file with the tags of
//! machines. A *site* is one installation of Ostler, which manages only the machines with its site tag. An `offering`
//! is one of the cluster's node types, and an instance id names Ostler's stored record of one machine.

use crate::map::{self, Machine};
use crate::process::Bridge;
use crate::tag_store::{TagStore, Tags};
use async_trait::async_trait;
use ostler_config::RayNodeProviderConfig;
use ostler_install::{Host, HostKeys, Installer, Job, Recipe, Ssh};
use ostler_model::{Access, CloudId, FailureClass, InstanceId, LaunchToken, Millis};
use ostler_provider::launches::{LaunchGuard, LaunchJournal, provider_dir, run_detached};
use ostler_provider::{
    Capabilities, DryRun, LaunchSpec, Listing, Provider, ProviderError, ServedPool, tags, variables,
};
use parking_lot::Mutex;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;

/// How long a new machine may take to accept SSH logins. Ray waits equally long.
const BOOT_TIMEOUT: Duration = Duration::from_secs(900);

/// A provider that launches machines through a node provider of Ray. Clones share their state.
#[derive(Clone)]
pub struct RayNodesProvider(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) config: RayNodeProviderConfig,
    /// Whether listings include the workers that Ray's own autoscaler launched.
    lists_ray_launched_workers: bool,
    bridge: Bridge,
    /// The journal on disk that makes launches idempotent.
    launches: LaunchJournal,
    pub(crate) tag_store: TagStore,
    /// `None` if the cluster file sets `disable_node_updaters`, so that machines join by themselves.
    pub(crate) installer: Option<Installer>,
    pools: Mutex<Vec<ServedPool>>,
    /// The addresses of this site's machines in the latest listing.
    addresses_by_id: Mutex<BTreeMap<CloudId, Vec<String>>>,
}

impl fmt::Debug for RayNodesProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RayNodesProvider")
            .field("cluster_name", &self.0.config.cluster_name)
            .finish_non_exhaustive()
    }
}

impl RayNodesProvider {
    /// Prepares the state directory. The Python process is not started until the first call.
    ///
    /// If `lists_ray_launched_workers` is set, listings include the workers that Ray's own autoscaler launched under
    /// the same cluster name.
    ///
    /// # Errors
    /// `OSTLER-P401` or `OSTLER-P727`: the state directory cannot be used.
    pub fn open(
        mut config: RayNodeProviderConfig,
        lists_ray_launched_workers: bool,
        access: Access,
    ) -> Result<Self, ProviderError> {
        config.state_dir = provider_dir(&config.state_dir, access);

        // The directory is private, because the output of node providers may contain secrets.
        let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&config.state_dir);
        created.map_err(|error| {
            let message = format!("cannot use {}: {error}", config.state_dir.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P401", message)
        })?;

        let joins_by_itself = config.provider.0["disable_node_updaters"] == true;
        let installer = if joins_by_itself {
            None
        } else {
            let ssh = Ssh::new(config.login.clone(), HostKeys::Any);
            Some(Installer::open(ssh, config.state_dir.join("install"), BOOT_TIMEOUT)?)
        };
        Ok(Self(Arc::new(Inner {
            lists_ray_launched_workers,
            bridge: Bridge::new(&config, access),
            launches: LaunchJournal::open(&config.state_dir)?,
            tag_store: TagStore::open(config.state_dir.join("tags.json")),
            installer,
            pools: Mutex::default(),
            addresses_by_id: Mutex::default(),
            config,
        })))
    }
}

#[async_trait]
impl Provider for RayNodesProvider {
    fn capabilities(&self) -> Capabilities {
        let config = &self.0.config;
        Capabilities {
            joins_by_itself: self.0.installer.is_none(),
            chooses_victims: false,
            // A retried launch may have to wait for the previous call first.
            responds_within: Millis(2 * config.timeout.0),
            appears_within: config.appears_within,
            gone_within: config.gone_within,
            shows_tags: true,
            has_termination_notices: false,
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        for pool in pools {
            Recipe::from_template(pool.offering.as_str(), &pool.template)?;
        }
        *self.0.pools.lock() = pools.to_vec();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let inner = self.0.clone();
        // Python may take longer to start than the caller waits. If the start were cancelled, no call would succeed.
        run_detached(async move { inner.list().await }).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let inner = self.0.clone();
        let spec = spec.clone();
        let token = token.clone();
        run_detached(async move { inner.launch(&spec, &token).await }).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // Terminate only machines that a listing shows as belonging to this site, whatever id is passed.
        if self.0.addresses(id).is_none() {
            self.0.list().await?;
        }
        if self.0.addresses(id).is_some() {
            self.0.bridge.call("terminate", json!({ "node": id })).await?;
            self.0.tag_store.mark_terminated(id);
        }
        Ok(())
    }

    async fn install(&self, id: &CloudId, spec: &LaunchSpec) -> Result<(), ProviderError> {
        if self.0.installer.is_none() {
            return Ok(());
        }
        let addresses = self.0.addresses(id).unwrap_or_default();
        let hosts: Result<Vec<Host>, ()> = addresses.iter().map(|address| address.parse()).collect();
        let Some(hosts) = hosts.ok().filter(|hosts| !hosts.is_empty()) else {
            let message = format!("machine {id} has no address yet");
            return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P705", message));
        };

        // The hosts of a TPU slice may wait for each other during startup, so they are set up concurrently.
        let mut installations = JoinSet::new();
        for (index, host) in hosts.into_iter().enumerate() {
            let inner = self.0.clone();
            let id = id.clone();
            let spec = spec.clone();
            installations.spawn(async move { inner.install(&id, &spec, index, &host).await });
        }
        installations.join_all().await.into_iter().collect()
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        // Until `ray up` has added the network and the SSH key to the cluster file, no launch can be tested.
        if spec.template["awaits_ray_up"] == true {
            return Ok(DryRun::Passed);
        }

        let config = &self.0.config;
        let pool = spec.offering.as_str();
        if let Some(installer) = &self.0.installer {
            installer.check(pool, &Recipe::from_template(pool, &spec.template)?).await?;
        }

        let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
        let spec_tags = tags::write(&config.site, spec, &token)?;
        let mut arguments = map::launch_arguments(spec);
        arguments.insert(
            "tags".into(),
            json!(map::tags_for_launch(&config.cluster_name, spec, &token, &spec_tags)),
        );
        let skipped_because = self.0.bridge.call("check", arguments.into()).await?;
        Ok(skipped_because.as_str().map_or(DryRun::Passed, |reason| DryRun::Skipped(reason.to_owned())))
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        Some(self.0.installer.as_ref()?.log_path(id))
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let installed = self.0.installer.as_ref().and_then(|installer| installer.details(id));
        installed
            .or_else(|| Some(format!("log of the node provider: {}", self.0.bridge.log_path().display())))
    }
}

impl Inner {
    async fn list(&self) -> Result<Listing, ProviderError> {
        self.bridge.trim_log();
        self.launches.remove_expired();
        let machines = self.machines().await?;
        self.bridge.has_listed.store(true, Ordering::Relaxed);
        self.tag_store.prune(&machines.iter().map(|machine| &machine.id).collect());

        let mut listing = Listing::default();
        let mut addresses_by_id = BTreeMap::new();
        for machine in machines {
            let stored_tags = self.tag_store.tags(&machine.id);
            let addresses = machine.addresses();

            // A worker of Ray's own autoscaler has none of Ostler's tags. List it with the tags that it would have, but
            // as belonging to no launch.
            let synthetic_tags = if stored_tags.is_none() && self.lists_ray_launched_workers {
                self.synthesize_tags(&machine, || "".into())
            } else {
                None
            };
            let is_launched_by_ray = synthetic_tags.is_some();

            match machine.into_instance(&self.config.site, stored_tags.or(synthetic_tags)) {
                Some(Ok(mut instance)) => {
                    if is_launched_by_ray {
                        instance.launched_for = None;
                    }
                    addresses_by_id.insert(instance.id.clone(), addresses);
                    listing.instances.push(instance);
                }
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }

        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        *self.addresses_by_id.lock() = addresses_by_id;
        Ok(listing)
    }

    /// The tags that a worker of Ray's own autoscaler would have if Ostler had launched it under the instance id from
    /// `new_instance_id`. Returns `None` for any other machine.
    pub(crate) fn synthesize_tags(
        &self,
        machine: &Machine,
        new_instance_id: impl FnOnce() -> InstanceId,
    ) -> Option<Tags> {
        let node_type = machine.node_type_if_launched_by_ray()?;
        let pools = self.pools.lock();
        // The node type may have been removed from the cluster file since the launch, and then any pool will do.
        let pool = pools.iter().find(|pool| pool.offering.as_str() == node_type).or(pools.first())?;
        let spec =
            LaunchSpec { offering: node_type.into(), instance: new_instance_id(), ..pool.dry_run_spec() };
        tags::write(&self.config.site, &spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).ok()
    }

    /// Lists all machines of the cluster, including those that Ostler does not own.
    pub(crate) async fn machines(&self) -> Result<Vec<Machine>, ProviderError> {
        let machines = self.bridge.call("list", json!({})).await?;
        serde_json::from_value(machines).map_err(|error| {
            let message =
                format!("list: Ray's node provider returned something that is not a machine: {error}");
            ProviderError::new(FailureClass::Transient, "OSTLER-P706", message)
        })
    }

    /// Sets up the host at `index` of a machine.
    async fn install(
        &self,
        id: &CloudId,
        spec: &LaunchSpec,
        index: usize,
        host: &Host,
    ) -> Result<(), ProviderError> {
        let Some(installer) = &self.installer else { return Ok(()) };
        let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
        let variables = variables::for_installation(id, &map::spec_for_host(spec, index), &token);
        let recipe = Recipe::from_template(spec.offering.as_str(), &spec.template)?;
        let id = host_id(id, index);
        let cluster = &self.config.cluster_name;
        installer.install(&Job { id: &id, host, cluster, recipe: &recipe, variables: &variables }).await
    }

    /// Launches a machine for `token`, or returns the one that an earlier call launched for it.
    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let spec_tags = tags::write(&self.config.site, spec, token)?;
        if let Some(id) = self.launches.launched_id(token)? {
            return Ok(id);
        }

        // Check again under the token's lock, since a concurrent call may have finished in the meantime.
        let attempt = self.launches.begin(token, self.config.timeout).await?;
        if let Some(id) = self.launches.launched_id(token)? {
            return Ok(id);
        }

        let mut arguments = map::launch_arguments(spec);
        arguments.insert(
            "tags".into(),
            json!(map::tags_for_launch(&self.config.cluster_name, spec, token, &spec_tags)),
        );
        // `bridge.py` holds `lock` during the call, so that a retry waits for a subprocess that Ostler has timed out
        // on. For a retry, it first searches for the earlier call's machine for `look_for_s` seconds.
        arguments.insert("lock".into(), json!(self.launches.path(token, "call")));
        arguments.insert("look_for_s".into(), json!(self.remaining_listing_delay_secs(&attempt)));
        match self.bridge.call("launch", arguments.into()).await {
            Ok(id) => {
                let id = CloudId::new(id.as_str().unwrap_or_default());
                self.tag_store.insert(&id, spec_tags);
                self.launches.record_success(token, &id)?;
                Ok(id)
            }
            Err(error) => {
                // After a transient error the machine may exist, so the journal entry stays for the retry.
                if error.class != FailureClass::Transient {
                    self.launches.forget(token);
                }
                Err(error)
            }
        }
    }

    /// For how many more seconds a machine from an earlier call with the same token could still be missing from
    /// listings. Returns `None` if this is the first call.
    fn remaining_listing_delay_secs(&self, attempt: &LaunchGuard) -> Option<u64> {
        let started_at = attempt.log.metadata().and_then(|metadata| metadata.modified()).ok();
        let age = started_at.and_then(|started_at| started_at.elapsed().ok()).unwrap_or_default();
        let remaining = Duration::from_millis(self.config.appears_within.0).saturating_sub(age);
        attempt.is_repeated.then_some(remaining.as_secs())
    }

    fn addresses(&self, id: &CloudId) -> Option<Vec<String>> {
        self.addresses_by_id.lock().get(id).cloned()
    }
}

/// The id under which the installer keeps the log and files of the host at `index` of a machine.
pub(crate) fn host_id(id: &CloudId, index: usize) -> CloudId {
    if index == 0 { id.clone() } else { CloudId::new(format!("{id}-host-{index}")) }
}
