//! The provider contract on top of the number of replicas.

use crate::group::{id, is_deleted};
use crate::place::{MISSING, Place};
use crate::scale::{Pool, State, not_yet};
use async_trait::async_trait;
use kube::ResourceExt;
use ostler_config::ClusterApiConfig;
use ostler_kube_client::created_at;
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, LaunchToken, Millis, NodeKind};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, OpenLaunch, Problem, Provider, ProviderError, ServedPool, tags,
};
use ostler_replicas::{Ledger, Scaler, launched_for};
use parking_lot::{Mutex, RwLock};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a call waits for Cluster API. It is repeated.
const PATIENCE: Duration = Duration::from_secs(30);
/// A Machine object normally appears within seconds. This is shorter than the time for which a launch is repeated.
const GIVE_UP_AFTER: Millis = Millis::secs(90);

/// Machines of Cluster API.
pub struct ClusterApiProvider {
    site: String,
    place: Place,
    pools: RwLock<Vec<ServedPool>>,
    give_up_after: Millis,
    scaled: Mutex<Vec<Arc<Scaled>>>,
}

/// A pool and its callers.
struct Scaled {
    pool: Pool,
    scaler: Scaler<State>,
}

impl fmt::Debug for ClusterApiProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterApiProvider").field("site", &self.site).finish_non_exhaustive()
    }
}

impl ClusterApiProvider {
    /// Prepares the connection. Needs a Tokio runtime. Nothing is requested yet.
    ///
    /// # Errors
    /// `OSTLER-P645` if there is no way to connect.
    pub fn open(config: ClusterApiConfig, access: Access) -> Result<Self, ProviderError> {
        let place = Place::open(&config, access)?;
        let (pools, scaled) = Default::default();
        Ok(Self { site: config.site, place, give_up_after: GIVE_UP_AFTER, pools, scaled })
    }

    fn pools(&self) -> Vec<ServedPool> {
        self.pools.read().clone()
    }

    /// Sets how long Cluster API may take to create a Machine object before its launch is refused.
    #[must_use]
    pub fn giving_up_after(self, give_up_after: Millis) -> Self {
        Self { give_up_after, ..self }
    }

    fn scaled(&self, served: ServedPool) -> Arc<Scaled> {
        let mut all = self.scaled.lock();
        if let Some(known) = all.iter().find(|known| known.pool.served == served) {
            return known.clone();
        }
        let (place, site, give_up_after) = (self.place.clone(), self.site.clone(), self.give_up_after);
        let pool = Pool { place, site, served, give_up_after, is_in_use: false.into() };
        let new = Arc::new(Scaled { pool, scaler: Scaler::default() });
        all.push(new.clone());
        new
    }

    fn add_machines(&self, pool: &ServedPool, state: &State, listing: &mut Listing) {
        let State { group, ledger, cannot_shrink } = state;
        for machine in &group.machines {
            let id = id(machine);
            let launched_for = match tags::read(&self.site, machine.annotations()) {
                Some(Ok(tagged)) => Some(tagged.launched_for),
                Some(Err(reason)) => {
                    listing.skipped.push(format!("machine {}: {reason}", machine.name_any()));
                    continue;
                }
                None if machine.annotations().contains_key(tags::SITE) => None,
                None => ledger.launch_of(&id).and_then(launched_for),
            };
            let is_ending = is_deleted(machine) || ledger.ending(&id).is_some();
            let node = machine.data["status"]["nodeRef"]["name"].as_str().filter(|name| !name.is_empty());
            listing.instances.push(CloudInstance {
                workload: pool.workload.clone(),
                pool: pool.pool.clone(),
                launched_for,
                kind: NodeKind::Worker,
                phase: match machine.data["status"]["phase"].as_str() {
                    _ if is_ending => CloudPhase::Stopping,
                    Some("Running") => CloudPhase::Running,
                    _ => CloudPhase::Pending,
                },
                id,
                notice: None,
                slice: None,
                in_named_group: true,
                joined_as: node.map(str::to_owned),
                outdated: None,
                cannot_end: cannot_shrink.clone().filter(|_| !is_ending),
                created_at: created_at(machine),
                address: node.unwrap_or_default().to_owned(),
            });
        }
    }

    async fn try_out(&self, pool: &ServedPool) -> Result<(), ProviderError> {
        let group = self.place.group(&pool.pool, &pool.template).await?;
        self.scaled(pool.clone()).pool.unusable(&group).map_or(Ok(()), Err)?;
        self.place.check_permissions(&group).await
    }
}

fn late(what: &str) -> ProviderError {
    not_yet(format!(
        "{what}: Cluster API has not finished yet. If this persists, see the log of its controllers"
    ))
}

#[async_trait]
impl Provider for ClusterApiProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            answers_within: Millis(PATIENCE.as_millis() as u64 + 10_000),
            // Cluster API drains the node before it ends the machine.
            gone_within: Millis::secs(600),
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        *self.pools.write() = pools.to_vec();
        let mut scaled = self.scaled.lock();
        scaled.retain(|known| pools.contains(&known.pool.served));
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let (mut listing, since) = (Listing::default(), Instant::now());
        for pool in self.pools() {
            let scaled = self.scaled(pool.clone());
            let state = match scaled.scaler.observe(&scaled.pool, since).await {
                Err(error) if error.code == MISSING => {
                    listing.warnings.push(error.to_string());
                    continue;
                }
                state => state?,
            };
            self.add_machines(&pool, &state, &mut listing);
            listing.open_launches.extend(state.ledger.open_launches(&pool.workload, &pool.pool));
            if let Some(error) = scaled.pool.unusable(&state.group) {
                listing.warnings.push(error.to_string());
            } else if let Some(why) = &state.cannot_shrink {
                listing.warnings.push(format!("pool {}: no machine is removed while {why}", pool.pool));
            }
            let min = state.group.bound("min").ok().flatten().and_then(|min| u32::try_from(min).ok());
            listing.minimums.extend(min.filter(|min| *min > 0).map(|min| ((pool.workload, pool.pool), min)));
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        tags::write(&self.site, spec, token)?;
        let (workload, pool, template) = (spec.workload.clone(), spec.pool.clone(), spec.template.clone());
        let scaled = self.scaled(ServedPool { workload, pool, template });
        let launched = scaled.scaler.launch(&scaled.pool, spec, token, PATIENCE).await?;
        launched.ok_or_else(|| late(&format!("pool {}: create a machine", spec.pool)))
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let is_its_pool = |pool: &ServedPool| pool.workload == launch.workload && pool.pool == launch.pool;
        let Some(pool) = self.pools().into_iter().find(is_its_pool) else { return Ok(()) };

        let scaled = self.scaled(pool);
        let is_withdrawn = |state: &State| state.ledger.has_withdrawn(&launch.token);
        if scaled.scaler.cancel(&scaled.pool, &launch.token, PATIENCE, is_withdrawn).await? {
            return Ok(());
        }
        Err(late(&format!("pool {}: cancel launch {}", launch.pool, launch.token)))
    }

    async fn terminate(&self, machine: &CloudId) -> Result<(), ProviderError> {
        let since = Instant::now();
        for pool in self.pools() {
            let scaled = self.scaled(pool);
            let state = match scaled.scaler.observe(&scaled.pool, since).await {
                Err(error) if error.code == MISSING => continue,
                state => state?,
            };
            if let Some(found) = state.group.find(machine.as_str()) {
                let accepted = scaled.scaler.terminate(&scaled.pool, machine, PATIENCE).await?;
                return if accepted {
                    Ok(())
                } else {
                    Err(late(&format!("delete machine {}", found.name_any())))
                };
            }
        }
        Ok(())
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        Problem::of_pools(pools.iter().map(|pool| (pool, self.try_out(pool)))).await
    }

    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        let Ok(group) = self.place.group(&pool.pool, &pool.template).await else { return Vec::new() };
        let on_delete = group.rolls_out_on_delete().then(|| {
            format!(
                "{} has the rollout strategy OnDelete. Once it has machines of two templates, Ostler removes none until you have \
                 deleted all the old ones. Use RollingUpdate to avoid that",
                group.object.name_any()
            )
        });
        let blocker = group.blocker().map(|why| format!("no machine is removed while {why}"));
        on_delete.into_iter().chain(blocker).collect()
    }

    async fn peek(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        let mut listing = Listing::default();
        for pool in pools {
            let group = self.place.group(&pool.pool, &pool.template).await.ok()?;
            self.add_machines(
                pool,
                &State { group, ledger: Ledger::default(), cannot_shrink: None },
                &mut listing,
            );
        }
        Some(listing.instances)
    }

    fn details(&self, _: &CloudId) -> Option<String> {
        let Place { namespace, api_group, .. } = &self.place;
        Some(format!("kubectl --namespace {namespace} get machines.{api_group} --output wide"))
    }
}
