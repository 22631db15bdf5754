//! Implements the [`Provider`] trait for Cluster API. Launches and terminations are queued for each pool, and carried
//! out by changing the replica count of its MachineDeployment or MachineSet.
//!
//! That object is the pool's *group*. Its *ledger*, stored in an annotation, records the launches that wait for a
//! Machine and the Machines that are being removed. A pool is identified by its `workload` (the cluster that Ostler
//! scales) and its `offering` (the kind of machine).

use crate::group::{is_deleted, machine_id};
use crate::management_cluster::{MISSING_GROUP, ManagementCluster, SizeLimit};
use crate::scale::{PoolReconciler, PoolState, transient_error};
use async_trait::async_trait;
use kube::ResourceExt;
use ostler_config::ClusterApiConfig;
use ostler_kube_client::created_at;
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, LaunchToken, Millis, NodeKind};
use ostler_provider::{
    Capabilities, CheckFailure, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError, ServedPool, tags,
};
use ostler_replicas::{Ledger, Scaler, parse_launch_token};
use parking_lot::{Mutex, RwLock};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a call waits for Cluster API before it fails with a transient error. The caller then retries.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a launch waits for its Machine object, which normally appears within seconds. The limit is shorter than the
/// time for which Ostler keeps retrying the `launch` call, so that a retry receives the refusal.
const LAUNCH_TIMEOUT: Millis = Millis::secs(90);

/// The provider whose machines are Cluster API Machines.
pub struct ClusterApiProvider {
    /// The name of this installation of Ostler, which the Machines that it launches carry in an annotation.
    site: String,
    management: ManagementCluster,
    pools: RwLock<Vec<ServedPool>>,
    /// [`LAUNCH_TIMEOUT`], unless overridden.
    launch_timeout: Millis,
    /// One entry for each pool that has been used, created on demand.
    scaled: Mutex<Vec<Arc<ScaledPool>>>,
}

/// The reconciler of one pool, with the queue of calls that wait for it.
struct ScaledPool {
    reconciler: PoolReconciler,
    scaler: Scaler<PoolState>,
}

impl fmt::Debug for ClusterApiProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterApiProvider").field("site", &self.site).finish_non_exhaustive()
    }
}

impl ClusterApiProvider {
    /// Creates the provider without making any request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P645` if the client for the management cluster cannot be configured.
    pub fn open(config: ClusterApiConfig, access: Access) -> Result<Self, ProviderError> {
        let management = ManagementCluster::open(&config, access)?;
        Ok(Self {
            site: config.site,
            management,
            launch_timeout: LAUNCH_TIMEOUT,
            pools: RwLock::default(),
            scaled: Mutex::default(),
        })
    }

    fn pools(&self) -> Vec<ServedPool> {
        self.pools.read().clone()
    }

    /// Sets how long Cluster API may take to create a Machine object before its launch is refused.
    #[must_use]
    pub fn with_launch_timeout(self, launch_timeout: Millis) -> Self {
        Self { launch_timeout, ..self }
    }

    /// The entry for `served`, which is created on first use.
    fn scaled_pool(&self, served: ServedPool) -> Arc<ScaledPool> {
        let mut entries = self.scaled.lock();
        if let Some(entry) = entries.iter().find(|entry| entry.reconciler.served == served) {
            return entry.clone();
        }

        let reconciler = PoolReconciler {
            management: self.management.clone(),
            site: self.site.clone(),
            served,
            launch_timeout: self.launch_timeout,
            is_in_use: false.into(),
        };
        let entry = Arc::new(ScaledPool { reconciler, scaler: Scaler::default() });
        entries.push(entry.clone());
        entry
    }

    /// Adds the Machines of a pool to `listing`.
    fn add_machines(&self, pool: &ServedPool, state: &PoolState, listing: &mut Listing) {
        let PoolState { group, ledger, scale_down_blocker } = state;
        for machine in &group.machines {
            let id = machine_id(machine);
            let launched_for = match tags::read(&self.site, machine.annotations()) {
                Some(Ok(tagged)) => Some(tagged.launched_for),
                Some(Err(reason)) => {
                    listing.skipped.push(format!("machine {}: {reason}", machine.name_any()));
                    continue;
                }
                // Another installation of Ostler launched the Machine, so it belongs to no launch of this one.
                None if machine.annotations().contains_key(tags::SITE) => None,
                // The Machine has no tags. The reconciliation may have assigned it to a launch after reading it, which
                // only the ledger shows.
                None => ledger.launch_of(&id).and_then(parse_launch_token),
            };

            let is_terminating = is_deleted(machine) || ledger.removal_of(&id).is_some();
            let phase = if is_terminating {
                CloudPhase::Stopping
            } else if machine.data["status"]["phase"] == "Running" {
                CloudPhase::Running
            } else {
                CloudPhase::Pending
            };
            let node = machine.data["status"]["nodeRef"]["name"].as_str().filter(|name| !name.is_empty());
            listing.instances.push(CloudInstance {
                workload: pool.workload.clone(),
                offering: pool.offering.clone(),
                launched_for,
                kind: NodeKind::Worker,
                phase,
                id,
                notice: None,
                slice: None,
                in_named_group: true,
                joined_as: node.map(str::to_owned),
                outdated: None,
                termination_blocker: if is_terminating { None } else { scale_down_blocker.clone() },
                created_at: created_at(machine),
                address: node.unwrap_or_default().to_owned(),
            });
        }
    }

    /// Checks that a pool's group exists and can be scaled, and that Ostler may patch it.
    async fn check_pool(&self, pool: &ServedPool) -> Result<(), ProviderError> {
        let group = self.management.group(&pool.offering, &pool.template).await?;
        if let Some(error) = self.scaled_pool(pool.clone()).reconciler.configuration_error(&group) {
            return Err(error);
        }
        self.management.check_permissions(&group).await
    }
}

/// The transient error for an operation that Cluster API has not finished within [`WAIT_TIMEOUT`].
fn timeout_error(what: &str) -> ProviderError {
    transient_error(format!(
        "{what}: Cluster API has not finished yet. If this persists, see the log of its controllers"
    ))
}

#[async_trait]
impl Provider for ClusterApiProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            responds_within: Millis(WAIT_TIMEOUT.as_millis() as u64 + 10_000),
            // Cluster API drains the node before it deletes the Machine.
            gone_within: Millis::secs(600),
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        *self.pools.write() = pools.to_vec();
        let mut scaled = self.scaled.lock();
        scaled.retain(|entry| pools.contains(&entry.reconciler.served));
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let mut listing = Listing::default();
        let since = Instant::now();
        for pool in self.pools() {
            let scaled = self.scaled_pool(pool.clone());
            let state = match scaled.scaler.observe(&scaled.reconciler, since).await {
                Err(error) if error.code == MISSING_GROUP => {
                    listing.warnings.push(error.to_string());
                    continue;
                }
                state => state?,
            };

            self.add_machines(&pool, &state, &mut listing);
            listing.open_launches.extend(state.ledger.open_launches(&pool.workload, &pool.offering));
            if let Some(error) = scaled.reconciler.configuration_error(&state.group) {
                listing.warnings.push(error.to_string());
            } else if let Some(reason) = &state.scale_down_blocker {
                listing
                    .warnings
                    .push(format!("pool {}: no machine is removed while {reason}", pool.offering));
            }

            // Report the group's own minimum size, since terminations below it are rejected.
            let min =
                state.group.size_limit(SizeLimit::Min).ok().flatten().and_then(|min| u32::try_from(min).ok());
            if let Some(min @ 1..) = min {
                listing.minimums.insert((pool.workload, pool.offering), min);
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        // Reject reserved tags before the group is scaled.
        tags::write(&self.site, spec, token)?;

        let scaled = self.scaled_pool(ServedPool {
            workload: spec.workload.clone(),
            offering: spec.offering.clone(),
            template: spec.template.clone(),
        });
        let launched = scaled.scaler.launch(&scaled.reconciler, spec, token, WAIT_TIMEOUT).await?;
        launched.ok_or_else(|| timeout_error(&format!("pool {}: create a machine", spec.offering)))
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        let is_launch_pool =
            |pool: &ServedPool| pool.workload == launch.workload && pool.offering == launch.offering;
        let Some(pool) = self.pools().into_iter().find(is_launch_pool) else { return Ok(()) };

        let scaled = self.scaled_pool(pool);
        let is_withdrawn = |state: &PoolState| state.ledger.has_withdrawn(&launch.token);
        if scaled.scaler.cancel(&scaled.reconciler, &launch.token, WAIT_TIMEOUT, is_withdrawn).await? {
            return Ok(());
        }
        Err(timeout_error(&format!("pool {}: cancel launch {}", launch.offering, launch.token)))
    }

    async fn terminate(&self, machine: &CloudId) -> Result<(), ProviderError> {
        let since = Instant::now();
        for pool in self.pools() {
            let scaled = self.scaled_pool(pool);
            let state = match scaled.scaler.observe(&scaled.reconciler, since).await {
                Err(error) if error.code == MISSING_GROUP => continue,
                state => state?,
            };
            if let Some(found) = state.group.find(machine.as_str()) {
                let accepted = scaled.scaler.terminate(&scaled.reconciler, machine, WAIT_TIMEOUT).await?;
                return if accepted {
                    Ok(())
                } else {
                    Err(timeout_error(&format!("delete machine {}", found.name_any())))
                };
            }
        }
        Ok(())
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        CheckFailure::from_pool_checks(pools.iter().map(|pool| (pool, self.check_pool(pool)))).await
    }

    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        let Ok(group) = self.management.group(&pool.offering, &pool.template).await else {
            return Vec::new();
        };
        let mut warnings = Vec::new();
        if group.rolls_out_on_delete() {
            warnings.push(format!(
                "{} has the rollout strategy OnDelete. Once it has machines of two templates, Ostler removes none until you have \
                 deleted all the old ones. Use RollingUpdate to avoid that",
                group.object.name_any()
            ));
        }
        if let Some(reason) = group.removal_blocker() {
            warnings.push(format!("no machine is removed while {reason}"));
        }
        warnings
    }

    async fn list_read_only(&self, pools: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        let mut listing = Listing::default();
        for pool in pools {
            let group = self.management.group(&pool.offering, &pool.template).await.ok()?;
            self.add_machines(
                pool,
                &PoolState { group, ledger: Ledger::default(), scale_down_blocker: None },
                &mut listing,
            );
        }
        Some(listing.instances)
    }

    fn details(&self, _: &CloudId) -> Option<String> {
        let ManagementCluster { namespace, api_group, .. } = &self.management;
        Some(format!("kubectl --namespace {namespace} get machines.{api_group} --output wide"))
    }
}
