//! Makes the workers that a Ray cluster has already Ostler's, without touching what runs on them.
//!
//! Each gets the tags of a launch, under a name that ends with the mark of the cluster. That is proof of ownership, so the next plan
//! gives it a record like any machine that Ostler finds again. Workers on listed hosts are always taken over, because the configuration
//! gives those hosts to Ostler. Machines of a cloud are taken over only on request, at the switch from Ray's autoscaler.

use crate::clients::connections::{Connections, served};
use crate::clock::now;
use crate::commands::inventory::Inventory;
use crate::commands::look::observe_ray;
use crate::error::DaemonError;
use crate::status::status_store::StatusStore;
use ostler_config::{Configuration, ProviderConfig, WorkloadConfig, WorkloadKind};
use ostler_console::ReadModel;
use ostler_model::{Access, CloudId, ClusterMark, InstanceId, Node, ProviderId};
use ostler_provider::{Provider, ProviderError};
use ostler_provider_ray::RayNodesProvider;
use ostler_provider_ssh::{RayCluster, SshProvider};
use ostler_store::Store;
use std::any::Any;
use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A request of Ray's autoscaler outlives it. Ray itself waits this long for a machine.
const SWITCH_LASTS: Duration = Duration::from_secs(15 * 60);
/// The pause between two searches for workers to take over.
const PAUSE: Duration = Duration::from_secs(5);

/// Takes over workers, before Ostler's first plan and while it runs.
#[derive(Debug)]
pub struct Takeover {
    connections: Arc<Connections>,
    /// When the switch from Ray's autoscaler began, if it was asked for.
    switched_at: Option<Instant>,
    /// The machines that had no proof of ownership then. If Ostler launches one later, that is another Ostler which still runs.
    earlier: BTreeSet<CloudId>,
    names: u64,
}

/// A Ray cluster as it was last observed.
struct Cluster<'a> {
    workload: &'a WorkloadConfig,
    session: &'a str,
    nodes: &'a [Node],
    /// Whether its cloud may have machines to take over.
    has_unowned: bool,
}

impl Takeover {
    /// Takes over the workers that are there now. `is_switch`: also those in a cloud.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if this is the switch, and the cluster or its provider does not answer.
    pub async fn begin(
        connections: Arc<Connections>,
        store: &dyn Store,
        is_switch: bool,
    ) -> Result<Self, DaemonError> {
        let switched_at = is_switch.then(Instant::now);
        let mut this = Self { connections, switched_at, earlier: BTreeSet::new(), names: 0 };
        match this.first(store).await {
            Err(error) if is_switch => Err(DaemonError::Unusable(format!(
                "cannot take over the workers of Ray's autoscaler: {error} [OSTLER-D031]"
            ))),
            // Ostler may start before its cluster does.
            _ => Ok(this),
        }
    }

    /// Takes over the workers that appear later, for as long as Ostler runs.
    pub async fn follow(mut self, status: Arc<StatusStore>) {
        loop {
            tokio::time::sleep(PAUSE).await;
            let Some(config) = self.connections.config() else { continue };
            let workloads = self.workloads(&config);
            if workloads.is_empty() {
                continue;
            }
            for seen in status.status().workloads.into_iter().filter(|seen| seen.failure.is_none()) {
                let workload = workloads.iter().find(|workload| workload.id == seen.workload);
                let Some((workload, report)) = workload.zip(seen.report) else { continue };
                let nodes: Vec<Node> = seen.nodes.into_iter().map(|line| line.node).collect();
                let has_unowned = !report.unowned.is_empty();
                if has_unowned {
                    self.earlier.retain(|id| report.unowned.iter().any(|machine| machine.cloud == *id));
                }
                let cluster = Cluster { workload, session: &seen.session, nodes: &nodes, has_unowned };
                if let Err(error) = self.take(&config, &cluster).await {
                    tracing::warn!(%error, "cannot take over workers, trying again");
                }
            }
        }
    }

    async fn first(&mut self, store: &dyn Store) -> Result<(), Box<dyn Error>> {
        let Some(config) = self.connections.config() else { return Ok(()) };
        let has_cloud = config.providers.values().any(|provider| matches!(provider, ProviderConfig::Ray(_)));
        if self.is_switching() && has_cloud {
            let unowned = Inventory::take(store, &self.connections).await?.unowned();
            self.earlier = unowned.into_iter().map(|(_, machine)| machine.cloud).collect();
        }
        for workload in self.workloads(&config) {
            let state = observe_ray(&config, workload).await?;
            let cluster =
                Cluster { workload, session: &state.session, nodes: &state.nodes, has_unowned: true };
            self.take(&config, &cluster).await?;
        }
        Ok(())
    }

    fn is_switching(&self) -> bool {
        self.switched_at.is_some_and(|at| at.elapsed() < SWITCH_LASTS)
    }

    /// The Ray clusters that may have workers to take over.
    fn workloads<'c>(&self, config: &'c Configuration) -> Vec<&'c WorkloadConfig> {
        let has_hosts = |workload: &WorkloadConfig| {
            let mut providers =
                workload.offerings.iter().filter_map(|one| config.providers.get(&one.offering.pool.provider));
            providers.any(|provider| matches!(provider, ProviderConfig::Ssh(_)))
        };
        let scaled = ray_workloads(config).filter(|workload| workload.access().may_write());
        scaled.filter(|workload| self.is_switching() || has_hosts(workload)).collect()
    }

    async fn take(&mut self, config: &Configuration, cluster: &Cluster<'_>) -> Result<(), ProviderError> {
        if cluster.session.is_empty() && cluster.nodes.is_empty() {
            return Ok(());
        }
        let (mark, seed, is_switching) =
            (ClusterMark::of(cluster.session), now().0 / 1000, self.is_switching());
        let mut workers = 0;
        for id in config.providers.keys() {
            let Some(provider) = self.provider(cluster.workload, id) else { continue };
            let name = || {
                self.names += 1;
                InstanceId::new(format!("i-{:08x}-{}-{mark}", seed as u32, self.names))
            };
            if let Some(hosts) = provider.downcast_ref::<SshProvider>() {
                let mut on_hosts = on_hosts(config, cluster.workload, id, cluster.nodes);
                if is_switching {
                    on_hosts.maximums.clear();
                }
                workers += hosts.take_over(&on_hosts, name).await?;
            } else if let Some(cloud) = provider.downcast_ref::<RayNodesProvider>()
                && is_switching
                && cluster.has_unowned
            {
                let taken = cloud.take_over(cluster.nodes, &self.earlier, name).await?;
                self.earlier.retain(|id| !taken.contains(id));
                workers += taken.len();
            }
        }
        if workers > 0 {
            tracing::info!(workload = %cluster.workload.id, workers, "took over workers");
        }
        Ok(())
    }

    /// The running provider of this name, if the workload uses it.
    fn provider(&self, workload: &WorkloadConfig, id: &ProviderId) -> Option<Arc<dyn Any + Send + Sync>> {
        let configured = workload.offerings.iter().find(|one| one.offering.pool.provider == *id)?;
        Some(self.connections.launch_context(&workload.id, &configured.offering.id)?.provider)
    }
}

/// For `ostler check --live`: the listed hosts that Ostler would leave alone, because somebody else's worker runs there.
pub(crate) async fn skipped_hosts(config: &Configuration, id: &ProviderId) -> Vec<String> {
    let Some(ProviderConfig::Ssh(hosts)) = config.providers.get(id) else { return Vec::new() };
    // The rest of the check reports a provider or a cluster that cannot be used.
    let provider = SshProvider::open(hosts.clone(), Access::ReadOnly).ok();
    let Some(provider) = provider.filter(|provider| provider.configure(&served(config, id)).is_ok()) else {
        return Vec::new();
    };
    let mut clusters = Vec::new();
    for workload in ray_workloads(config) {
        if let Ok(state) = observe_ray(config, workload).await {
            clusters.push(on_hosts(config, workload, id, &state.nodes));
        }
    }
    provider.skipped(&clusters).await
}

fn ray_workloads(config: &Configuration) -> impl Iterator<Item = &WorkloadConfig> {
    config.workloads.iter().filter(|workload| matches!(workload.kind, WorkloadKind::Ray(_)))
}

fn on_hosts(
    config: &Configuration,
    workload: &WorkloadConfig,
    id: &ProviderId,
    nodes: &[Node],
) -> RayCluster {
    RayCluster {
        pools: served(config, id).into_iter().filter(|served| served.workload == workload.id).collect(),
        maximums: workload.offerings.iter().map(|one| (one.offering.id.clone(), one.offering.max)).collect(),
        nodes: nodes.to_vec(),
    }
}
