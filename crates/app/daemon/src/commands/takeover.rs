//! Takes over the workers that a Ray cluster already has, without disturbing what runs on them.
//!
//! Each worker's machine gets the tags that Ostler gives the machines that it launches, with a name that ends in the
//! cluster's *mark*, a hash of the Ray session name. The mark is *proof of ownership*: it shows that the machine
//! belongs to this cluster, and not to another one with the same tags. The next plan therefore creates a record for the
//! machine in Ostler's store, and manages it from then on.
//!
//! Workers on the hosts of an `ssh` provider are always taken over, because the configuration assigns those hosts to
//! Ostler. Machines in a cloud are taken over only on request, during the *switch* from Ray's own autoscaler to Ostler.

use crate::clients::connections::{Connections, served_pools};
use crate::clock::now;
use crate::commands::inventory::Inventory;
use crate::commands::snapshot::observe_ray;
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

/// How long the switch from Ray's autoscaler lasts. Machines that it has requested can still appear after it has
/// stopped, and Ray itself waits this long for a machine.
const SWITCH_DURATION: Duration = Duration::from_secs(15 * 60);
/// The wait between two searches for workers to take over.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Takes over existing Ray workers: once before Ostler's first plan, and then periodically.
#[derive(Debug)]
pub struct Takeover {
    connections: Arc<Connections>,
    /// When the switch from Ray's autoscaler began. `None` if no switch was requested.
    switch_started_at: Option<Instant>,
    /// The machines that had no proof of ownership when the switch began, and still have none. A machine that an Ostler
    /// has launched is taken over only if it is in this set, because a later one belongs to another Ostler that is
    /// still running.
    unowned_at_start: BTreeSet<CloudId>,
    /// How many names have been generated, which makes each name unique.
    name_counter: u64,
}

/// The latest observation of a Ray cluster.
struct ObservedCluster<'a> {
    workload: &'a WorkloadConfig,
    /// Ray's session name.
    session: &'a str,
    nodes: &'a [Node],
    /// Whether the workload's providers may list machines without proof of ownership.
    may_have_unowned: bool,
}

impl Takeover {
    /// Takes over the workers that exist now. With `is_switch`, that includes the workers in a cloud.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if `is_switch` is set, and a cluster or a provider does not respond.
    pub async fn begin(
        connections: Arc<Connections>,
        store: &dyn Store,
        is_switch: bool,
    ) -> Result<Self, DaemonError> {
        let switch_started_at = if is_switch { Some(Instant::now()) } else { None };
        let mut takeover =
            Self { connections, switch_started_at, unowned_at_start: BTreeSet::new(), name_counter: 0 };
        match takeover.take_over_at_startup(store).await {
            Err(error) if is_switch => Err(DaemonError::Unusable(format!(
                "cannot take over the workers of Ray's autoscaler: {error} [OSTLER-D031]"
            ))),
            // Without a switch, errors are ignored, because Ostler may start before its cluster does.
            _ => Ok(takeover),
        }
    }

    /// Keeps taking over the workers that appear later, using the main loop's observations in `status`. Never returns.
    pub async fn run(mut self, status: Arc<StatusStore>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(config) = self.connections.config() else { continue };
            let workloads = self.eligible_workloads(&config);
            if workloads.is_empty() {
                continue;
            }

            for observed in
                status.status().workloads.into_iter().filter(|observed| observed.failure.is_none())
            {
                let Some(workload) = workloads.iter().find(|workload| workload.id == observed.workload)
                else {
                    continue;
                };
                let Some(report) = observed.report else { continue };

                // Forget the machines that have gone, or have got proof of ownership in the meantime.
                let may_have_unowned = !report.unowned.is_empty();
                if may_have_unowned {
                    self.unowned_at_start
                        .retain(|id| report.unowned.iter().any(|machine| machine.cloud == *id));
                }

                let nodes: Vec<Node> = observed.nodes.into_iter().map(|line| line.node).collect();
                let cluster =
                    ObservedCluster { workload, session: &observed.session, nodes: &nodes, may_have_unowned };
                if let Err(error) = self.take_over_workers(&config, &cluster).await {
                    tracing::warn!(%error, "cannot take over workers, trying again");
                }
            }
        }
    }

    /// Takes over the existing workers before the main loop runs, so each cluster is observed over a separate
    /// connection.
    async fn take_over_at_startup(&mut self, store: &dyn Store) -> Result<(), Box<dyn Error>> {
        let Some(config) = self.connections.config() else { return Ok(()) };
        let has_cloud = config.providers.values().any(|provider| matches!(provider, ProviderConfig::Ray(_)));
        if self.is_switching() && has_cloud {
            let unowned = Inventory::load(store, &self.connections).await?.unowned_machines();
            self.unowned_at_start = unowned.into_iter().map(|(_, machine)| machine.cloud).collect();
        }

        for workload in self.eligible_workloads(&config) {
            let state = observe_ray(&config, workload).await?;
            let cluster = ObservedCluster {
                workload,
                session: &state.session,
                nodes: &state.nodes,
                may_have_unowned: true,
            };
            self.take_over_workers(&config, &cluster).await?;
        }
        Ok(())
    }

    /// Whether the switch from Ray's autoscaler was requested, and is not over yet.
    fn is_switching(&self) -> bool {
        self.switch_started_at.is_some_and(|at| at.elapsed() < SWITCH_DURATION)
    }

    /// The Ray workloads outside shadow mode that may have workers to take over: all of them during the switch, and
    /// otherwise those with an `ssh` provider.
    fn eligible_workloads<'c>(&self, config: &'c Configuration) -> Vec<&'c WorkloadConfig> {
        ray_workloads(config)
            .filter(|workload| workload.access().may_write())
            .filter(|workload| self.is_switching() || uses_ssh_provider(config, workload))
            .collect()
    }

    /// Has each provider of a cluster tag the machines of the workers that Ostler does not own yet.
    async fn take_over_workers(
        &mut self,
        config: &Configuration,
        cluster: &ObservedCluster<'_>,
    ) -> Result<(), ProviderError> {
        // Without a session or a node, nothing of the cluster has been observed yet.
        if cluster.session.is_empty() && cluster.nodes.is_empty() {
            return Ok(());
        }

        let mark = ClusterMark::from_identity(cluster.session);
        let unix_seconds = now().0 / 1000;
        let is_switching = self.is_switching();
        let mut workers = 0;
        for id in config.providers.keys() {
            let Some(provider) = self.provider(cluster.workload, id) else { continue };
            let next_name = || new_instance_id(&mut self.name_counter, unix_seconds, &mark);

            if let Some(ssh) = provider.downcast_ref::<SshProvider>() {
                // During the switch, take over all workers, even beyond the maximums of their pools.
                let mut description = describe_for_ssh(config, cluster.workload, id, cluster.nodes);
                if is_switching {
                    description.maximums.clear();
                }
                workers += ssh.take_over(&description, next_name).await?;
            } else if let Some(cloud) = provider.downcast_ref::<RayNodesProvider>()
                && is_switching
                && cluster.may_have_unowned
            {
                let taken_over = cloud.take_over(cluster.nodes, &self.unowned_at_start, next_name).await?;
                self.unowned_at_start.retain(|id| !taken_over.contains(id));
                workers += taken_over.len();
            }
        }

        if workers > 0 {
            tracing::info!(workload = %cluster.workload.id, workers, "took over workers");
        }
        Ok(())
    }

    /// The running provider `id`, ready to be downcast to its type. `None` if the workload does not use that provider.
    fn provider(&self, workload: &WorkloadConfig, id: &ProviderId) -> Option<Arc<dyn Any + Send + Sync>> {
        let configured =
            workload.offerings.iter().find(|configured| configured.offering.pool.provider == *id)?;
        Some(self.connections.launch_context(&workload.id, &configured.offering.id)?.provider)
    }
}

/// Increments `counter`, and returns a unique name for a machine of the cluster with this `mark`.
fn new_instance_id(counter: &mut u64, unix_seconds: u64, mark: &ClusterMark) -> InstanceId {
    *counter += 1;
    InstanceId::new(format!("i-{:08x}-{}-{mark}", unix_seconds as u32, counter))
}

/// Warnings for `ostler check --live` about the hosts of an `ssh` provider that Ostler would not use, because somebody
/// else's worker runs there. Empty for a provider of another type.
pub(crate) async fn skipped_hosts(config: &Configuration, id: &ProviderId) -> Vec<String> {
    let Some(ProviderConfig::Ssh(settings)) = config.providers.get(id) else { return Vec::new() };

    // Errors are ignored here, because the rest of the check reports a provider or a cluster that cannot be used.
    let Ok(provider) = SshProvider::open(settings.clone(), Access::ReadOnly) else { return Vec::new() };
    if provider.configure(&served_pools(config, id)).is_err() {
        return Vec::new();
    }
    let mut clusters = Vec::new();
    for workload in ray_workloads(config) {
        if let Ok(state) = observe_ray(config, workload).await {
            clusters.push(describe_for_ssh(config, workload, id, &state.nodes));
        }
    }
    provider.unusable_host_warnings(&clusters).await
}

fn ray_workloads(config: &Configuration) -> impl Iterator<Item = &WorkloadConfig> {
    config.workloads.iter().filter(|workload| matches!(workload.kind, WorkloadKind::Ray(_)))
}

fn uses_ssh_provider(config: &Configuration, workload: &WorkloadConfig) -> bool {
    workload
        .offerings
        .iter()
        .filter_map(|configured| config.providers.get(&configured.offering.pool.provider))
        .any(|provider| matches!(provider, ProviderConfig::Ssh(_)))
}

/// What the `ssh` provider `id` needs to know of a Ray cluster: the offerings (node types) that it serves there, their
/// maximums, and the cluster's nodes.
fn describe_for_ssh(
    config: &Configuration,
    workload: &WorkloadConfig,
    id: &ProviderId,
    nodes: &[Node],
) -> RayCluster {
    let offerings = workload.offerings.iter().map(|configured| &configured.offering);
    RayCluster {
        pools: served_pools(config, id).into_iter().filter(|served| served.workload == workload.id).collect(),
        maximums: offerings.map(|offering| (offering.id.clone(), offering.max)).collect(),
        nodes: nodes.to_vec(),
    }
}
