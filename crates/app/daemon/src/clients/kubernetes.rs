//! Kubernetes clusters, and the providers that only they have, as the configuration names them.

use crate::clients::connections::Connected;
use crate::clock::duration;
use crate::commands::live::LiveProblem;
use crate::error::DaemonError;
use crate::run::heartbeat::Heartbeat;
use crate::run::store_writer::process_name;
use crate::status::standby::Standby;
use ostler_config::{
    ClusterStore, Configuration, KubeConnection, KubernetesConfig, LeaseConfig, ProviderConfig,
    WorkloadConfig, WorkloadKind,
};
use ostler_drain::{Farewell, Settings};
use ostler_kube_client::Connection;
use ostler_model::Access;
use ostler_workload_kubernetes::lease::{Claim, Held, Lease, Loss};
use ostler_workload_kubernetes::{Config, KubernetesWorkload};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::task::Poll;

pub(crate) fn workload(
    config: &WorkloadConfig,
    kind: &KubernetesConfig,
    access: Access,
) -> Result<Connected, DaemonError> {
    let started = KubernetesWorkload::start(client_with(config, kind, access));
    let workload =
        started.map_err(|error| DaemonError::Unusable(format!("workload {}: {error}", config.id)))?;
    Ok(Connected {
        workload: Arc::new(workload),
        kind: "kubernetes",
        environment: BTreeMap::new(),
        name_variable: None,
    })
}

fn client_with(config: &WorkloadConfig, kind: &KubernetesConfig, access: Access) -> Config {
    Config { connection: connection(&kind.connection).with(access), ..client(config, kind) }
}

/// The settings of a read-only client.
pub(crate) fn client(config: &WorkloadConfig, kind: &KubernetesConfig) -> Config {
    let kube = config.policy.kubernetes().cloned().unwrap_or_default();
    let farewell = Farewell { load_balancers: kind.drain.load_balancers, detach: kind.drain.detach };
    Config {
        connection: connection(&kind.connection),
        namespace: kind.namespace.clone(),
        drain: Settings::of(&config.policy, kind.drain.settle, farewell),
        needs_permits: true,
        batch_idle: duration(kind.batch.idle),
        batch_max: duration(kind.batch.max),
        conditions: kube.repair.conditions,
        deletion_costs: kube.deletion_costs.then_some(kube.unneeded),
        shadow: kube.shadow,
        ..Config::default()
    }
}

/// Asks whether Ostler may do all that it will do in the cluster of a workload. Other kinds of workloads pass.
pub(crate) async fn check_workload(config: &WorkloadConfig) -> Result<(), String> {
    let WorkloadKind::Kubernetes(kind) = &config.kind else { return Ok(()) };
    let lease = kind.lease.as_ref().map(|lease| lease.name.as_str());
    ostler_workload_kubernetes::check_permissions(&client(config, kind), lease)
        .await
        .map_err(|error| error.to_string())
}

/// The same for a store in a cluster.
pub(crate) async fn check_store(all: &Configuration) -> Option<LiveProblem> {
    let ClusterStore { connection: settings, namespace, name, .. } = all.store.kubernetes.as_ref()?;
    let keepers =
        all.providers.iter().filter(|(_, provider)| matches!(provider, ProviderConfig::ExternalGrpc(_)));
    let follower = all.following.iter().map(|following| following.provider.as_str());
    let keepers: Vec<&str> = keepers.map(|(id, _)| id.as_str()).chain(follower).collect();
    let checked =
        ostler_store_kubernetes::check_permissions(&connection(settings), namespace, name, &keepers).await;
    Some(LiveProblem { kind: "store", name: name.clone(), pool: None, message: checked.err()?.to_string() })
}

/// A read-only connection.
pub(crate) fn connection(settings: &KubeConnection) -> Connection {
    Connection::new(settings, Access::ReadOnly)
}

/// Waits until this Ostler leads by every Lease that the configuration names. The store is opened only then, so its
/// term, which fences every commit, is newer than that of every leader before. They are renewed while the loop turns.
///
/// # Errors
/// [`DaemonError::Unusable`] if a Lease cannot be had by waiting: no rights, no namespace.
pub async fn lead(
    configuration: &Configuration,
    heartbeat: &Heartbeat,
    standby: &Arc<Standby>,
) -> Result<Vec<Held>, DaemonError> {
    let mut held = Vec::new();
    for (workload, kind, lease) in leases(configuration) {
        let lease = Lease {
            name: lease.name.clone(),
            holder: process_name(),
            lasts: duration(lease.duration),
            release: configuration.store.kubernetes.as_ref().map(|store| store.name.clone()),
            api: standby.api,
        };
        tracing::info!(workload = %workload.id, lease = %lease.name, "waiting to become the leader");
        let heartbeat = heartbeat.clone();
        let alive = move || heartbeat.hangs_for().is_none();
        let client = client_with(workload, kind, workload.access());
        let standby = standby.clone();
        let got = lease.hold(&client, move |wait| standby.note(wait), alive).await;
        let got = got.map_err(|error| DaemonError::Unusable(format!("workload {}: {error}", workload.id)))?;
        tracing::info!(workload = %workload.id, term = got.term(), "this Ostler holds the Lease");
        held.push(got);
    }
    standby.elected(std::time::Instant::now());
    Ok(held)
}

/// The Leases that a configuration wants held. A shadow leads nobody: it runs beside whoever does.
fn leases(
    all: &Configuration,
) -> impl Iterator<Item = (&WorkloadConfig, &KubernetesConfig, &LeaseConfig)> + use<'_> {
    all.workloads.iter().filter(|workload| !workload.policy.is_shadow()).filter_map(|workload| {
        let WorkloadKind::Kubernetes(kind) = &workload.kind else { return None };
        Some((workload, &**kind, kind.lease.as_ref()?))
    })
}

/// Does one want other Leases held than the other?
pub(crate) fn wants_other_leases(one: &Configuration, other: &Configuration) -> bool {
    fn of(all: &Configuration) -> impl Iterator<Item = (&KubeConnection, &str, &LeaseConfig)> {
        leases(all).map(|(_, kind, lease)| (&kind.connection, &*kind.namespace, lease))
    }
    !of(one).eq(of(other))
}

/// Whether this Ostler leads still, by its own clock. Its store may be its own alone, so that the store's term fences
/// nobody out: nothing is written or begun once a Lease may be another's.
#[derive(Debug, Clone, Default)]
pub struct Claims(Vec<Claim>);

impl Claims {
    /// By these Leases.
    pub fn of(held: &[Held]) -> Self {
        Self(held.iter().map(Held::claim).collect())
    }

    /// Is every Lease ours?
    pub(crate) fn hold(&self) -> bool {
        self.0.iter().all(Claim::holds)
    }
}

/// Ends with the first Lease that is lost; never, if there is none.
pub async fn lost(held: &[Held]) -> Loss {
    let mut losses: Vec<_> = held.iter().map(|held| Box::pin(held.lost())).collect();
    std::future::poll_fn(|context| {
        let lost = losses.iter_mut().map(|loss| loss.as_mut().poll(context)).find(Poll::is_ready);
        lost.unwrap_or(Poll::Pending)
    })
    .await
}
