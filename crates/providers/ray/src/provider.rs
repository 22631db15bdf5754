//! The provider contract on top of a node provider of Ray.

use crate::map::{self, Machine};
use crate::memory::{Memory, Tags};
use crate::process::Bridge;
use async_trait::async_trait;
use ostler_config::RayNodesConfig;
use ostler_install::{Host, HostKeys, Installer, Job, Recipe, Ssh};
use ostler_model::{Access, CloudId, FailureClass, InstanceId, LaunchToken, Millis};
use ostler_provider::launches::{Attempt, Launches, complete, own_dir};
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

/// A machine may take this long until it can be logged in to, as with Ray.
const BOOT: Duration = Duration::from_secs(900);

/// Machines from a node provider of Ray.
#[derive(Clone)]
pub struct RayNodesProvider(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) config: RayNodesConfig,
    lists_rays_workers: bool,
    bridge: Bridge,
    launches: Launches,
    pub(crate) memory: Memory,
    pub(crate) installer: Option<Installer>,
    pools: Mutex<Vec<ServedPool>>,
    /// Our machines in the newest list, with their addresses.
    seen: Mutex<BTreeMap<CloudId, Vec<String>>>,
}

impl fmt::Debug for RayNodesProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RayNodesProvider")
            .field("cluster_name", &self.0.config.cluster_name)
            .finish_non_exhaustive()
    }
}

impl RayNodesProvider {
    /// Prepares the state directory. Python is started by the first call.
    ///
    /// With `lists_rays_workers`, the list includes the workers that Ray's own autoscaler launched under this cluster name.
    ///
    /// # Errors
    /// `OSTLER-P401` or `OSTLER-P727`: the state directory cannot be used.
    pub fn open(
        mut config: RayNodesConfig,
        lists_rays_workers: bool,
        access: Access,
    ) -> Result<Self, ProviderError> {
        config.state_dir = own_dir(&config.state_dir, access);

        // What node providers print may hold secrets.
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&config.state_dir);
        made.map_err(|error| {
            let message = format!("cannot use {}: {error}", config.state_dir.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P401", message)
        })?;

        let joins_by_itself = config.provider.0["disable_node_updaters"] == true;
        let installer = if joins_by_itself {
            None
        } else {
            let ssh = Ssh::new(config.login.clone(), HostKeys::Any);
            Some(Installer::open(ssh, config.state_dir.join("install"), BOOT)?)
        };
        Ok(Self(Arc::new(Inner {
            lists_rays_workers,
            bridge: Bridge::new(&config, access),
            launches: Launches::open(&config.state_dir)?,
            memory: Memory::open(config.state_dir.join("tags.json")),
            installer,
            pools: Mutex::default(),
            seen: Mutex::default(),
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
            // A repeated launch may have to wait for the call before it.
            answers_within: Millis(2 * config.timeout.0),
            appears_within: config.appears_within,
            gone_within: config.gone_within,
            shows_tags: true,
            announces_ends: false,
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        pools.iter().try_for_each(|pool| Recipe::of(pool.pool.as_str(), &pool.template).map(drop))?;
        *self.0.pools.lock() = pools.to_vec();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let inner = self.0.clone();
        // Python may need longer to start than a caller waits, and would have to start again for the next one.
        complete(async move { inner.list().await }).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let (inner, spec, token) = (self.0.clone(), spec.clone(), token.clone());
        complete(async move { inner.launch(&spec, &token).await }).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        // Only machines of this site may be terminated, whatever the id says.
        if self.0.addresses(id).is_none() {
            self.0.list().await?;
        }
        if self.0.addresses(id).is_some() {
            self.0.bridge.call("terminate", json!({ "node": id })).await?;
            self.0.memory.mark_terminated(id);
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
        // The hosts of a TPU slice may wait for each other while they start.
        let mut installations = JoinSet::new();
        for (index, host) in hosts.into_iter().enumerate() {
            let (inner, id, spec) = (self.0.clone(), id.clone(), spec.clone());
            installations.spawn(async move { inner.install(&id, &spec, index, &host).await });
        }
        installations.join_all().await.into_iter().collect()
    }

    async fn dry_run(&self, spec: &LaunchSpec) -> Result<DryRun, ProviderError> {
        if spec.template["awaits_ray_up"] == true {
            return Ok(DryRun::Passed);
        }
        let (config, pool) = (&self.0.config, spec.pool.as_str());
        if let Some(installer) = &self.0.installer {
            installer.check(pool, &Recipe::of(pool, &spec.template)?).await?;
        }
        let token = LaunchToken::of(&spec.instance, spec.attempt);
        let ours = tags::write(&config.site, spec, &token)?;
        let mut with = map::machine_settings(spec);
        with.insert("tags".into(), json!(map::all_tags(&config.cluster_name, spec, &token, &ours)));
        let skipped_because = self.0.bridge.call("check", with.into()).await?;
        Ok(skipped_because.as_str().map_or(DryRun::Passed, |why| DryRun::Skipped(why.to_owned())))
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        Some(self.0.installer.as_ref()?.path(id))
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
        self.launches.forget_old();
        let machines = self.machines().await?;
        self.bridge.has_listed.store(true, Ordering::Relaxed);
        self.memory.keep(&machines.iter().map(|machine| &machine.id).collect());
        let (mut listing, mut seen) = (Listing::default(), BTreeMap::new());
        for machine in machines {
            let (remembered, addresses) = (self.memory.tags(&machine.id), machine.addresses());
            let is_unknown = remembered.is_none() && self.lists_rays_workers;
            let assumed = self.tags_for_rays(&machine, || "".into()).filter(|_| is_unknown);
            let is_launched = assumed.is_none();
            match machine.read(&self.config.site, remembered.or(assumed)) {
                Some(Ok(mut instance)) => {
                    instance.launched_for.take_if(|_| !is_launched);
                    seen.insert(instance.id.clone(), addresses);
                    listing.instances.push(instance);
                }
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        *self.seen.lock() = seen;
        Ok(listing)
    }

    /// The tags that a worker of Ray's own autoscaler would have if Ostler had launched it.
    pub(crate) fn tags_for_rays(&self, machine: &Machine, name: impl FnOnce() -> InstanceId) -> Option<Tags> {
        let node_type = machine.rays_node_type()?;
        let pools = self.pools.lock();
        // Its node type may have left the file since.
        let pool = pools.iter().find(|pool| pool.pool.as_str() == node_type).or(pools.first())?;
        let spec = LaunchSpec { pool: node_type.into(), instance: name(), ..pool.trial() };
        tags::write(&self.config.site, &spec, &LaunchToken::of(&spec.instance, spec.attempt)).ok()
    }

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
        let token = LaunchToken::of(&spec.instance, spec.attempt);
        let variables = variables::for_installation(id, &map::of_host(spec, index), &token);
        let recipe = Recipe::of(spec.pool.as_str(), &spec.template)?;
        let id = host_id(id, index);
        let cluster = &self.config.cluster_name;
        installer.install(&Job { id: &id, host, cluster, recipe: &recipe, variables: &variables }).await
    }

    /// Launches a machine for this token, unless that has been done before.
    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let ours = tags::write(&self.config.site, spec, token)?;
        if let Some(id) = self.launches.made(token)? {
            return Ok(id);
        }
        let attempt = self.launches.begin(token, self.config.timeout).await?;
        if let Some(id) = self.launches.made(token)? {
            return Ok(id);
        }
        let mut with = map::machine_settings(spec);
        with.insert("tags".into(), json!(map::all_tags(&self.config.cluster_name, spec, token, &ours)));
        with.insert("lock".into(), json!(self.launches.path(token, "call")));
        with.insert("look_for_s".into(), json!(self.may_appear_for(&attempt)));
        let answer = self.bridge.call("launch", with.into()).await;
        match answer {
            Ok(id) => {
                let id = CloudId::new(id.as_str().unwrap_or_default());
                self.memory.remember(&id, ours);
                self.launches.remember(token, &id)?;
                Ok(id)
            }
            Err(error) => {
                if error.class != FailureClass::Transient {
                    self.launches.forget(token);
                }
                Err(error)
            }
        }
    }

    /// How many seconds longer the machine of an earlier call may be missing from the list; `None` if there was no call.
    fn may_appear_for(&self, attempt: &Attempt) -> Option<u64> {
        let begun = attempt.log.metadata().and_then(|metadata| metadata.modified()).ok();
        let age = begun.and_then(|begun| begun.elapsed().ok()).unwrap_or_default();
        let left = Duration::from_millis(self.config.appears_within.0).saturating_sub(age);
        attempt.is_repeated.then_some(left.as_secs())
    }

    fn addresses(&self, id: &CloudId) -> Option<Vec<String>> {
        self.seen.lock().get(id).cloned()
    }
}

/// Each host of a machine has a log and files of its own, under this name.
pub(crate) fn host_id(id: &CloudId, index: usize) -> CloudId {
    if index == 0 { id.clone() } else { CloudId::new(format!("{id}-host-{index}")) }
}
