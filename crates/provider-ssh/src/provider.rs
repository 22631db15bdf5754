//! The provider contract on top of an inventory.

use crate::inventory::{Spot, left_out};
use crate::map::Claim;
use crate::sharing::{Owner, ask_for_one, priority};
use async_trait::async_trait;
use ostler_install::{Installer, Job, Login, Recipe, Ssh};
use ostler_model::{CloudId, FailureClass, InstanceId, LaunchToken, Millis, Node, PoolId};
use ostler_provider::launches::{Launches, complete};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, Problem, Provider, ProviderError, ServedPool, tags, variables,
};
use parking_lot::RwLock;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Hosts that are looked at together.
const LOOKS: usize = 32;
/// A host that was claimed a moment ago answers at once, unless it is being restarted.
const BOOT: Duration = Duration::from_secs(300);
/// How long a call may take: two operations on a host, and what waits in front of them.
const ANSWERS_WITHIN: Millis = Millis::secs(60);

/// Which hosts, and how to use them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SshConfig {
    /// Tells the machines of several Ostlers apart that use the same hosts.
    pub site: String,
    /// `HOST`, `USER@HOST` or `HOST:PORT`, in the order in which they are used.
    pub hosts: Vec<String>,
    /// How to log in.
    pub login: Login,
    /// How long programs may take to stop after SIGTERM before they get SIGKILL.
    pub stop_grace: Millis,
    /// Remembers launches, and keeps logs.
    pub state_dir: PathBuf,
}

/// Hosts of your own.
#[derive(Debug, Clone)]
pub struct SshProvider(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    config: SshConfig,
    /// Those of the configuration, and then those that have left it and still have a machine.
    spots: Vec<Arc<Spot>>,
    installer: Arc<Installer>,
    launches: Launches,
    looks: Arc<Semaphore>,
    priorities: RwLock<BTreeMap<Owner, i64>>,
}

impl SshProvider {
    /// Prepares the state directory. Connects to no host yet.
    ///
    /// # Errors
    /// `OSTLER-P401` or `OSTLER-P727`: the state directory cannot be used. `OSTLER-P729`: a host's name is not valid.
    pub fn open(config: SshConfig) -> Result<Self, ProviderError> {
        let installer =
            Installer::open(Ssh::new(config.login.clone()), config.state_dir.join("install"), BOOT)?;
        let launches = Launches::open(&config.state_dir)?;
        let dir = config.state_dir.join("hosts");
        std::fs::create_dir_all(&dir).map_err(|error| {
            let message = format!("cannot use {}: {error}", dir.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P401", message)
        })?;
        let left_out = left_out(&dir, &config.hosts);
        let spots = config.hosts.iter().chain(&left_out).map(|name| Spot::open(name, &dir).map(Arc::new));
        let spots = spots.collect::<Result<_, _>>()?;
        let looks = Arc::new(Semaphore::new(LOOKS));
        let (installer, priorities) = (Arc::new(installer), RwLock::default());
        Ok(Self(Arc::new(Inner { config, spots, installer, launches, looks, priorities })))
    }

    /// Claims the free hosts on which a worker among `nodes` runs already, each under a new `name`. Returns how many there are.
    ///
    /// # Errors
    /// Such a host cannot be reached. Later it would pass for a free one, and its worker would be restarted.
    pub async fn take_over(
        &self,
        pools: &[ServedPool],
        nodes: &[Node],
        mut name: impl FnMut() -> InstanceId,
    ) -> Result<usize, ProviderError> {
        self.0.look(|_| true).await;
        let heads: Vec<&str> =
            nodes.iter().filter(|node| node.head).map(|node| node.address.as_str()).collect();
        let mut count = 0;
        for spot in self.0.spots.iter().filter(|spot| spot.state().record.is_none() && !spot.state().taken) {
            let found = tokio::net::lookup_host((spot.name.as_str(), 0)).await;
            let addresses: Vec<String> =
                found.into_iter().flatten().map(|found| found.ip().to_string()).collect();
            let is_here = |node: &&Node| match &node.cloud {
                Some(cloud) => cloud.as_str() == spot.name,
                None => addresses.contains(&node.address) && !heads.contains(&node.address.as_str()),
            };
            let Some(node) = nodes.iter().filter(|node| !node.head && node.status.is_up()).find(is_here)
            else {
                continue;
            };
            let own = pools.iter().find(|pool| node.pool.as_ref() == Some(&pool.pool));
            let Some(pool) = own.or(pools.first()) else { continue };
            let spec = LaunchSpec { instance: name(), ..pool.trial() };
            let claim = Claim {
                // This is Ray's id for the machine, which its node reports.
                id: CloudId::new(spot.name.as_str()),
                tags: tags::write(
                    &self.0.config.site,
                    &spec,
                    &LaunchToken::of(&spec.instance, spec.attempt),
                )?,
                stop: Recipe::of(pool.pool.as_str(), &pool.template)?.stop_command(),
                address: Some(node.address.clone()),
            };
            if let Some(error) = spot.state().trouble.clone() {
                return Err(error);
            }
            count += usize::from(spot.claim(self.0.installer.ssh(), &claim).await);
        }
        Ok(count)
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
        let owner = |pool: &ServedPool| (pool.workload.clone(), pool.pool.clone());
        let priorities = pools.iter().map(|pool| (owner(pool), priority(&pool.template))).collect();
        *self.0.priorities.write() = priorities;
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        self.0.launches.forget_old();
        self.0.look(Spot::is_due).await;
        let mut listing = Listing::default();
        for machine in self.0.spots.iter().filter_map(|spot| spot.machine(&self.0.config.site)) {
            match machine {
                Ok(instance) => listing.instances.push(instance),
                Err(reason) => listing.skipped.push(reason),
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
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
            spot.end(self.0.installer.ssh(), id, grace).await?;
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
        self.0.installer.install(&job).await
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
    async fn look(&self, wanted: impl Fn(&Spot) -> bool) {
        let mut looks = JoinSet::new();
        for spot in self.spots.iter().filter(|spot| wanted(spot)) {
            let (spot, slots) = (spot.clone(), self.looks.clone());
            let (site, installer) = (self.config.site.clone(), self.installer.clone());
            looks.spawn(async move {
                let _slot = slots.acquire_owned().await;
                spot.look(installer.ssh(), &site).await;
            });
        }
        while looks.join_next().await.is_some() {}
    }

    fn spot_of(&self, id: &CloudId) -> Option<&Arc<Spot>> {
        let has = |spot: &&Arc<Spot>| {
            spot.state().record.as_ref().is_some_and(|record| !record.ended && record.claim.id == *id)
        };
        self.spots.iter().find(has)
    }

    /// The hosts of a pool: all, or those that its template names.
    fn allowed(&self, pool: &PoolId, template: &Value) -> Result<Vec<&Arc<Spot>>, ProviderError> {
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
        for spot in &spots {
            if !reserve(spot, &owner) {
                continue;
            }
            let claim = Claim {
                id: CloudId::new(format!("{token}@{}", spot.name)),
                tags: tags.clone(),
                stop: stop.clone(),
                address: None,
            };
            let is_ours = spot.claim(self.installer.ssh(), &claim).await;
            spot.state().reserved = false;
            if is_ours {
                self.launches.remember(token, &claim.id)?;
                return Ok(claim.id);
            }
        }
        self.launches.forget(token);
        let mut refusal = none_free(&spots);
        let priorities = self.priorities.read();
        if let Some(host) = ask_for_one(&spots, &owner, priority(&spec.template), &priorities) {
            refusal.message.push_str(&format!("; {host} will be free within ten minutes"));
        }
        Err(refusal)
    }
}

/// A host that seems free, for one launch alone.
fn reserve(spot: &Spot, owner: &Owner) -> bool {
    let mut state = spot.state();
    let is_free = !state.reserved && state.record.is_none() && !state.taken && state.trouble.is_none();
    let is_free = is_free && state.is_for(owner);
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
        _ => format!("{used} hosts are in use, and {} cannot be used", troubles.len()),
    };
    if let Some(first) = troubles.first() {
        message.push_str(&format!(": {first}"));
    }
    ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P728", message)
}
