//! The daemon's access to Kubernetes: creates the client of a Kubernetes workload, checks RBAC permissions for
//! `ostler check --live`, and runs leader election with Leases.

use crate::clients::connections::ConnectedWorkload;
use crate::clock::duration;
use crate::commands::live_check::LiveProblem;
use crate::error::DaemonError;
use crate::process::process_name;
use crate::run::heartbeat::Heartbeat;
use crate::status::standby::ReplicaStatus;
use ostler_config::{
    ClusterStore, Configuration, KubeConnection, KubernetesConfig, LeaseConfig, ProviderConfig,
    WorkloadConfig, WorkloadKind,
};
use ostler_drain::{Settings, TerminationDelays};
use ostler_kube_client::Connection;
use ostler_model::Access;
use ostler_workload_kubernetes::lease::{HeldLease, Lease, LeaseLoss, LeaseValidity};
use ostler_workload_kubernetes::{Config, KubernetesWorkload};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::task::Poll;

/// Starts the client of a Kubernetes workload.
pub(crate) fn connect_workload(
    config: &WorkloadConfig,
    kind: &KubernetesConfig,
    access: Access,
) -> Result<ConnectedWorkload, DaemonError> {
    let workload = KubernetesWorkload::start(client_config_with_access(config, kind, access))
        .map_err(|error| DaemonError::Unusable(format!("workload {}: {error}", config.id)))?;
    Ok(ConnectedWorkload {
        workload: Arc::new(workload),
        kind: "kubernetes",
        environment: BTreeMap::new(),
        name_variable: None,
    })
}

/// The settings of a workload's client, with the given access to the cluster.
fn client_config_with_access(config: &WorkloadConfig, kind: &KubernetesConfig, access: Access) -> Config {
    Config {
        connection: read_only_connection(&kind.connection).with_access(access),
        ..client_config(config, kind)
    }
}

/// The settings of a workload's client, with read-only access to the cluster.
pub(crate) fn client_config(config: &WorkloadConfig, kind: &KubernetesConfig) -> Config {
    let policy = config.policy.kubernetes().cloned().unwrap_or_default();
    let termination_delays =
        TerminationDelays { load_balancers: kind.drain.load_balancers, detach: kind.drain.detach };
    let deletion_costs = if policy.deletion_costs { Some(policy.unneeded) } else { None };
    Config {
        connection: read_only_connection(&kind.connection),
        namespace: kind.namespace.clone(),
        drain: Settings::from_policy(&config.policy, kind.drain.settle, termination_delays),
        // Evict pods only from the nodes that the main loop currently lists in `permit_drains`.
        needs_permits: true,
        batch_idle: duration(kind.batch.idle),
        batch_max: duration(kind.batch.max),
        broken_node_conditions: policy.repair.conditions,
        deletion_costs,
        shadow: policy.shadow,
        ..Config::default()
    }
}

/// Asks the API server whether Ostler has all the permissions that a Kubernetes workload needs. Workloads of other
/// kinds always pass.
pub(crate) async fn check_workload_permissions(config: &WorkloadConfig) -> Result<(), String> {
    let WorkloadKind::Kubernetes(kind) = &config.kind else { return Ok(()) };
    let lease = kind.lease.as_ref().map(|lease| lease.name.as_str());
    ostler_workload_kubernetes::check_permissions(&client_config(config, kind), lease)
        .await
        .map_err(|error| error.to_string())
}

/// Asks the API server whether Ostler has all the permissions to keep its state store in ConfigMaps. Returns `None` if
/// it has them, or if the store is a file.
pub(crate) async fn check_store_permissions(config: &Configuration) -> Option<LiveProblem> {
    let ClusterStore { connection: settings, namespace, name, .. } = config.store.kubernetes.as_ref()?;

    // Some providers keep state of their own in a separate ConfigMap, a "document" that is named after the provider:
    // those of type `externalgrpc`, and the one from whose Karpenter NodePools Ostler reads its pools (`following`).
    let mut documents: Vec<&str> = Vec::new();
    for (id, provider) in &config.providers {
        if matches!(provider, ProviderConfig::ExternalGrpc(_)) {
            documents.push(id.as_str());
        }
    }
    if let Some(following) = &config.following {
        documents.push(following.provider.as_str());
    }

    let result = ostler_store_kubernetes::check_permissions(
        &read_only_connection(settings),
        namespace,
        name,
        &documents,
    )
    .await;
    let error = result.err()?;
    Some(LiveProblem { kind: "store", name: name.clone(), offering: None, message: error.to_string() })
}

/// The connection to an API server. It stays read-only unless the caller grants write access with
/// [`Connection::with_access`].
pub(crate) fn read_only_connection(settings: &KubeConnection) -> Connection {
    Connection::new(settings, Access::ReadOnly)
}

/// Waits until this process holds every Lease that the configuration names. The Leases are then renewed in the
/// background for as long as `heartbeat` shows no hung main loop.
///
/// The caller must open the store only afterwards, so that its fencing token is newer than that of every earlier
/// leader.
///
/// # Errors
/// [`DaemonError::Unusable`] if waiting cannot help, because a permission or the namespace is missing.
pub async fn acquire_leases(
    configuration: &Configuration,
    heartbeat: &Heartbeat,
    replica: &Arc<ReplicaStatus>,
) -> Result<Vec<HeldLease>, DaemonError> {
    let mut held_leases = Vec::new();
    for RequiredLease { workload, kind, settings } in required_leases(configuration) {
        let lease = Lease {
            name: settings.name.clone(),
            holder: process_name(),
            duration: duration(settings.duration),
            helm_release: configuration.store.kubernetes.as_ref().map(|store| store.name.clone()),
            api: replica.api,
        };
        tracing::info!(workload = %workload.id, lease = %lease.name, "waiting to become the leader");

        let heartbeat = heartbeat.clone();
        let is_alive = move || heartbeat.hung_for().is_none();
        let client = client_config_with_access(workload, kind, workload.access());
        let replica = replica.clone();
        let held = lease
            .acquire(&client, move |wait| replica.record_wait(wait), is_alive)
            .await
            .map_err(|error| DaemonError::Unusable(format!("workload {}: {error}", workload.id)))?;
        tracing::info!(workload = %workload.id, term = held.term(), "this Ostler holds the Lease");
        held_leases.push(held);
    }
    replica.record_election(std::time::Instant::now());
    Ok(held_leases)
}

/// A Lease that the leader must hold, and the workload that asks for it.
struct RequiredLease<'a> {
    workload: &'a WorkloadConfig,
    kind: &'a KubernetesConfig,
    settings: &'a LeaseConfig,
}

/// The Leases that a configuration requires. A workload in shadow mode needs none, because it only reports what it
/// would do, and may run beside the leader.
fn required_leases(config: &Configuration) -> impl Iterator<Item = RequiredLease<'_>> {
    config.workloads.iter().filter(|workload| !workload.policy.is_shadow()).filter_map(|workload| {
        let WorkloadKind::Kubernetes(kind) = &workload.kind else { return None };
        Some(RequiredLease { workload, kind, settings: kind.lease.as_ref()? })
    })
}

/// Whether two configurations require different Leases: in another cluster or namespace, or with other settings.
pub(crate) fn leases_differ(old: &Configuration, new: &Configuration) -> bool {
    fn identity(lease: RequiredLease<'_>) -> (&KubeConnection, &str, &LeaseConfig) {
        (&lease.kind.connection, &lease.kind.namespace, lease.settings)
    }
    !required_leases(old).map(identity).eq(required_leases(new).map(identity))
}

/// Tells whether this process still holds its Leases, by its own clock and without a call to the API server.
///
/// Each replica may have a store of its own, and the store's fencing token then cannot stop a former leader. So once a
/// Lease may have expired, the daemon begins no commit to the store, and no launch, drain or termination.
#[derive(Debug, Clone, Default)]
pub struct HeldLeases(Vec<LeaseValidity>);

impl HeldLeases {
    /// Tracks the Leases that [`acquire_leases`] has returned.
    pub fn new(held: &[HeldLease]) -> Self {
        Self(held.iter().map(HeldLease::validity).collect())
    }

    /// Whether none of the Leases can have expired. Always true if the configuration requires no Lease.
    pub(crate) fn are_valid(&self) -> bool {
        self.0.iter().all(LeaseValidity::is_held)
    }
}

/// Waits until one of the Leases is lost, and returns why. Waits forever if there are no Leases.
pub async fn wait_for_lease_loss(held: &[HeldLease]) -> LeaseLoss {
    let mut losses: Vec<_> = held.iter().map(|held| Box::pin(held.lost())).collect();
    std::future::poll_fn(|context| {
        for loss in &mut losses {
            if let Poll::Ready(loss) = loss.as_mut().poll(context) {
                return Poll::Ready(loss);
            }
        }
        Poll::Pending
    })
    .await
}
