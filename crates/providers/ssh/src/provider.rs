//! The provider contract on top of an inventory.

use crate::inventory::{Spot, left_out};
use crate::map::{Claim, Record};
use crate::occupants::stops_ray;
use crate::sharing::{Owner, ask_for_one, priority};
use async_trait::async_trait;
use ostler_config::SshConfig;
use ostler_install::{HostKeys, Installer, Job, Recipe, Ssh};
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis, NodeId, OfferingId, WorkloadId};
use ostler_provider::launches::{Launches, complete};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, Problem, Provider, ProviderError, ServedPool, tags, variables,
};
use parking_lot::{Mutex, RwLock};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Hosts that are looked at together.
const LOOKS: usize = 32;
/// A host that was claimed a moment ago answers at once, unless it is being restarted.
const BOOT: Duration = Duration::from_secs(300);
/// The pause before a host is asked again whether its worker has ended.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a call may take: a few operations on a host, and what waits in front of them.
const ANSWERS_WITHIN: Millis = Millis::secs(60);

/// Hosts of your own.
#[derive(Debug, Clone)]
pub struct SshProvider(pub(crate) Arc<Inner>);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: SshConfig,
    /// A read-only provider changes neither the hosts nor the records of who uses them.
    access: Access,
    /// Those of the configuration, and then those that have left it and still have a machine.
    pub(crate) spots: Vec<Arc<Spot>>,
    pub(crate) installer: Arc<Installer>,
    launches: Launches,
    pub(crate) looks: Arc<Semaphore>,
    pools: RwLock<Vec<ServedPool>>,
    /// The workers of each Ray cluster that had no machine when it was last asked.
    pub(crate) unplaced: Mutex<BTreeMap<WorkloadId, BTreeSet<NodeId>>>,
}

impl SshProvider {
    /// Prepares the state directory. Connects to no host yet.
    ///
    /// # Errors
    /// `OSTLER-P401` or `OSTLER-P727`: the state directory cannot be used. `OSTLER-P729`: a host's name is not valid.
    pub fn open(config: SshConfig, access: Access) -> Result<Self, ProviderError> {
        let ssh = Ssh::new(config.login.clone(), HostKeys::Known(config.state_dir.join("known_hosts")));
        let installer = Installer::open(ssh, config.state_dir.join("install"), BOOT)?;
        let launches = Launches::open(&config.state_dir)?;
        let dir = config.state_dir.join("hosts");
        std::fs::create_dir_all(&dir).map_err(|error| {
            let message = format!("cannot use {}: {error}", dir.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P401", message)
        })?;
        let left_out = left_out(&dir, &config.hosts);
        let spots = config
            .hosts
            .iter()
            .map(|name| &**name)
            .chain(left_out.iter().map(String::as_str))
            .map(|name| Spot::open(name, &dir, access).map(Arc::new));
        let spots = spots.collect::<Result<_, _>>()?;
        let looks = Arc::new(Semaphore::new(LOOKS));
        let (installer, pools) = (Arc::new(installer), RwLock::default());
        Ok(Self(Arc::new(Inner {
            config,
            access,
            spots,
            installer,
            launches,
            looks,
            pools,
            unplaced: Mutex::default(),
        })))
    }
}

#[async_trait]
impl Provider for SshProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: false,
            chooses_victims: false,
            answers_within: ANSWERS_WITHIN,
            appears_within: Millis(0),
            gone_within: Millis(self.0.config.stop_grace.0 + 10_000),
            shows_tags: false,
            announces_ends: true,
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        for pool in pools {
            Recipe::of(pool.pool.as_str(), &pool.template)?;
            self.0.allowed(&pool.pool, &pool.template)?;
        }
        *self.0.pools.write() = pools.to_vec();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        if self.0.access.may_write() {
            self.0.launches.forget_old();
        }
        self.0.look(Spot::is_due).await;
        let mut listing = Listing::default();
        for machine in self.0.spots.iter().filter_map(|spot| spot.machine(&self.0.config.site)) {
            match machine {
                Ok(instance) => listing.instances.push(instance),
                Err(reason) => listing.skipped.push(reason),
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        listing.warnings = self.0.spots.iter().filter_map(|spot| self.0.warning(spot)).collect();
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let (inner, spec, token) = (self.0.clone(), spec.clone(), token.clone());
        complete(async move { inner.launch(&spec, &token).await }).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.0.look(|spot| !spot.was_looked_at()).await;
        if let Some(spot) = self.0.spot_of(id) {
            let grace = Duration::from_millis(self.0.config.stop_grace.0);
            spot.end(self.0.installer.ssh(), &self.0.config.site, id, grace).await?;
        }
        Ok(())
    }

    async fn install(&self, id: &CloudId, spec: &LaunchSpec) -> Result<(), ProviderError> {
        let Some(spot) = self.0.spot_of(id) else {
            let message = format!("machine {id} has no host any more");
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P728", message));
        };
        // The token by which the machine's processes are found again.
        let claimed = spot.state().record.as_ref().and_then(|record| record.claim.token());
        let token = claimed.unwrap_or_else(|| LaunchToken::of(&spec.instance, spec.attempt));
        let known = variables::for_installation(id, spec, &token);
        let recipe = Recipe::of(spec.pool.as_str(), &spec.template)?;
        let cluster = spec.workload.as_str();
        let job = Job { id, host: &spot.host, cluster, recipe: &recipe, variables: &known };
        self.0.installer.install_if(&job, || self.0.make_way(spot, id, stops_ray(&spec.template))).await
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        if let Err(error) = self.configure(pools) {
            return vec![Problem { pool: None, error }];
        }
        let recipe = |pool: &ServedPool| Recipe::of(pool.pool.as_str(), &pool.template).unwrap_or_default();
        let copying = pools.iter().filter(|pool| recipe(pool).copies_files());
        let need_rsync: Vec<_> =
            copying.flat_map(|pool| self.0.allowed(&pool.pool, &pool.template)).flatten().collect();
        let mut checks = JoinSet::new();
        for (n, spot) in self.0.spots.iter().enumerate() {
            let needs_rsync = need_rsync.iter().any(|other| Arc::ptr_eq(other, spot));
            let (inner, spot) = (self.0.clone(), spot.clone());
            checks.spawn(async move {
                let _slot = inner.looks.acquire().await;
                (n, spot.check(inner.installer.ssh(), needs_rsync).await)
            });
        }
        let of_hosts: BTreeMap<_, _> = checks.join_all().await.into_iter().collect();
        let of_hosts =
            of_hosts.into_values().filter_map(|result| Some(Problem { pool: None, error: result.err()? }));
        let mut problems: Vec<_> = of_hosts.collect();
        for pool in pools {
            let here = self.0.installer.check(pool.pool.as_str(), &recipe(pool)).await;
            problems.extend(here.err().map(|error| Problem { pool: Some(pool.pool.clone()), error }));
        }
        problems
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        Some(self.0.installer.path(id))
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        self.0.installer.details(id)
    }
}

impl Inner {
    /// Looks at all hosts for which that is `wanted`, some at a time.
    pub(crate) async fn look(&self, wanted: impl Fn(&Spot) -> bool) {
        let mut looks = JoinSet::new();
        for spot in self.spots.iter().filter(|spot| wanted(spot)) {
            let (spot, slots) = (spot.clone(), self.looks.clone());
            let (site, installer) = (self.config.site.clone(), self.installer.clone());
            looks.spawn(async move {
                let _slot = slots.acquire_owned().await;
                let _ = spot.look(installer.ssh(), &site).await; // the host remembers its trouble
            });
        }
        while looks.join_next().await.is_some() {}
    }

    /// Succeeds once the commands of this machine can end no Ray node or worker that they have not started themselves.
    async fn make_way(&self, spot: &Spot, id: &CloudId, stops_ray: bool) -> Result<(), ProviderError> {
        let refusal = |class, message| Err(ProviderError::new(class, "OSTLER-P728", message));
        let began = Instant::now();
        loop {
            spot.look(self.installer.ssh(), &self.config.site).await?;
            let found_running = {
                let state = spot.state();
                let Some(record) = state.record.as_ref().filter(|record| record.claim.id == *id) else {
                    return refusal(FailureClass::Permanent, format!("machine {id} has no host any more"));
                };
                if let Some(worker) = state.stranger(Some(record), stops_ray) {
                    return refusal(FailureClass::Transient, format!("{worker} runs there"));
                }
                state.stranger(Some(&Record::new(record.claim.clone(), &spot.name)), stops_ray)
            };
            // A node that was taken over is at work until it ends by itself, as it does after a restart of its head.
            match found_running {
                None => return Ok(()),
                Some(_) if began.elapsed() < BOOT => tokio::time::sleep(PAUSE).await,
                Some(worker) => return refusal(FailureClass::Permanent, format!("{worker} runs there")),
            }
        }
    }

    /// Why a host without a claim is not used.
    pub(crate) fn warning(&self, spot: &Arc<Spot>) -> Option<String> {
        let pools = self.pools.read();
        let stops_ray = pools.iter().any(|pool| self.is_allowed(pool, spot) && stops_ray(&pool.template));
        let state = spot.state();
        let is_unclaimed = state.record.is_none()
            && !state.taken
            && self.config.hosts.iter().any(|name| **name == spot.name);
        let worker = state.stranger(None, stops_ray).filter(|_| is_unclaimed)?;
        Some(format!(
            "host {} is not used, because {worker} runs there. Stop that, or remove the host from the configuration",
            spot.name
        ))
    }

    pub(crate) fn is_allowed(&self, pool: &ServedPool, spot: &Arc<Spot>) -> bool {
        let allowed = self.allowed(&pool.pool, &pool.template).unwrap_or_default();
        allowed.iter().any(|other| Arc::ptr_eq(other, spot))
    }

    pub(crate) fn spot_of(&self, id: &CloudId) -> Option<&Arc<Spot>> {
        let has = |spot: &&Arc<Spot>| {
            spot.state().record.as_ref().is_some_and(|record| !record.ended && record.claim.id == *id)
        };
        self.spots.iter().find(has)
    }

    /// The hosts of a pool: all, or those that its template names.
    fn allowed(&self, pool: &OfferingId, template: &Value) -> Result<Vec<&Arc<Spot>>, ProviderError> {
        let configured = || self.spots.iter().take(self.config.hosts.len());
        let Some(names) = template.get("hosts").and_then(Value::as_array) else {
            return Ok(configured().collect());
        };
        let find = |name: &Value| {
            configured().find(|spot| name.as_str() == Some(&spot.name)).ok_or_else(|| {
                let message = format!("pool {pool}: the provider has no host {name}; add it to its `hosts`");
                ProviderError::new(FailureClass::Permanent, "OSTLER-P729", message)
            })
        };
        names.iter().map(find).collect()
    }

    /// Claims a host for this token, unless that has been done before.
    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let tags = tags::write(&self.config.site, spec, token)?;
        let spots = self.allowed(&spec.pool, &spec.template)?;
        let stop = Recipe::of(spec.pool.as_str(), &spec.template)?.stop_command();
        if let Some(id) = self.launches.made(token)? {
            return Ok(id);
        }
        let _attempt = self.launches.begin(token, ANSWERS_WITHIN).await?;
        if let Some(id) = self.launches.made(token)? {
            return Ok(id);
        }
        self.look(|spot| !spot.was_looked_at()).await;
        let claimed_before = self.spots.iter().find_map(|spot| {
            let record = spot.state().record.clone().filter(|record| !record.ended)?;
            (record.claim.token().as_ref() == Some(token)).then_some(record.claim.id)
        });
        if let Some(id) = claimed_before {
            self.launches.remember(token, &id)?;
            return Ok(id);
        }
        let owner = (spec.workload.clone(), spec.pool.clone());
        let stops_ray = stops_ray(&spec.template);
        for spot in &spots {
            if !reserve(spot, &owner, stops_ray) {
                continue;
            }
            let claim = Claim {
                id: CloudId::new(format!("{token}@{}", spot.name)),
                tags: tags.clone(),
                stop: stop.clone(),
                address: None,
            };
            let record = Record::new(claim.clone(), &spot.name);
            let is_ours = spot.claim(self.installer.ssh(), &self.config.site, record, stops_ray).await;
            spot.state().reserved = false;
            if is_ours {
                self.launches.remember(token, &claim.id)?;
                return Ok(claim.id);
            }
        }
        self.launches.forget(token);
        let mut refusal = none_free(&spots);
        let of = |pool: &ServedPool| ((pool.workload.clone(), pool.pool.clone()), priority(&pool.template));
        let priorities = self.pools.read().iter().map(of).collect();
        if let Some(host) = ask_for_one(&spots, &owner, priority(&spec.template), &priorities) {
            refusal.message.push_str(&format!("; {host} will be free within ten minutes"));
        }
        Err(refusal)
    }
}

/// A host that seems free, for one launch alone.
fn reserve(spot: &Spot, owner: &Owner, stops_ray: bool) -> bool {
    let mut state = spot.state();
    let is_free = !state.reserved && state.record.is_none() && !state.taken && state.trouble.is_none();
    let is_free = is_free && state.is_for(owner) && state.stranger(None, stops_ray).is_none();
    state.reserved |= is_free;
    is_free
}

fn none_free(spots: &[&Arc<Spot>]) -> ProviderError {
    let troubles: Vec<String> =
        spots.iter().filter_map(|spot| Some(spot.state().trouble.as_ref()?.message.clone())).collect();
    let used = spots.len() - troubles.len();
    let mut message = match (used, troubles.len()) {
        (0, 0) => "there are no hosts".to_owned(),
        (1, 0) => "the only host is in use".to_owned(),
        (_, 0) => format!("all {used} hosts are in use"),
        (0, _) => "no host can be used".to_owned(),
        (1, _) => format!("1 host is in use, and {} cannot be used", troubles.len()),
        _ => format!("{used} hosts are in use, and {} cannot be used", troubles.len()),
    };
    if let Some(first) = troubles.first() {
        message.push_str(&format!(": {first}"));
    }
    ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P728", message)
}
