//! Kubernetes clusters, and the providers that only they have, as the configuration names them.

use crate::clients::connect::{Opened, of_type};
use crate::clients::connections::{Connected, Providers};
use crate::clock::duration;
use crate::commands::live::LiveProblem;
use crate::error::DaemonError;
use crate::run::heartbeat::Heartbeat;
use crate::run::store_writer::{in_cluster, process_name};
use crate::status::standby::Standby;
use ostler_config::{
    ClusterStore, Configuration, ExternalGrpcConfig, KubeConnection, KubernetesConfig, LeaseConfig,
    ProviderConfig, WorkloadConfig, WorkloadKind,
};
use ostler_drain::{Farewell, Settings};
use ostler_kube_client::Connection;
use ostler_model::{Access, ProviderId};
use ostler_provider_externalgrpc::{self as external, ExternalGrpcProvider, Tls};
use ostler_provider_kwok::KwokProvider;
use ostler_store::LeaderError;
use ostler_store_kubernetes::Document;
use ostler_workload_kubernetes::lease::{Claim, Held, Lease, Loss};
use ostler_workload_kubernetes::{Config, KubernetesWorkload};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::path::Path;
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
    let KubeConnection { kubeconfig, context } = settings.clone();
    Connection { kubeconfig, context, access: Access::ReadOnly }
}

/// Simulated nodes; the provider's name tells those of two providers in one cluster apart.
pub(crate) fn kwok(id: &ProviderId, settings: &KubeConnection, access: Access) -> Opened {
    Ok(Arc::new(KwokProvider::open(id.to_string(), &connection(settings).with(access))?))
}

/// Opening it is async, though it waits for nothing but a file.
fn wait_here<T>(future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(future))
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

/// Machines of a server of Cluster Autoscaler's external gRPC protocol.
pub(crate) fn external(
    all: &Configuration,
    id: &ProviderId,
    config: &ExternalGrpcConfig,
    running: &Providers,
    access: Access,
) -> Opened {
    let file =
        |path: &Path| std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()));
    let identity = match (&config.cert_file, &config.key_file) {
        (Some(certificate), Some(key)) => Some((file(certificate)?, file(key)?)),
        _ => None,
    };
    let tls = config.ca_file.as_deref().map(file).transpose()?.map(|ca| Tls { ca, identity });
    // Opening a ledger in the cluster takes it over, so a read-only provider does without it.
    let store = all.store.kubernetes.as_ref().filter(|_| access.may_write());
    let ledger = store.map(|store| ledger_in_cluster(id, store)).transpose()?;
    let state_file = ledger.as_ref().map_or_else(
        || {
            let mut path = all.store.path.with_extension("").into_os_string();
            path.push(format!("-{id}.json"));
            path.into()
        },
        |ledger| ledger.0.place(),
    );
    let config = external::Config {
        address: config.address.0.clone(),
        tls,
        timeout: duration(config.timeout),
        state_file,
        timing: external::Timing::default(),
        access,
    };
    for provider in of_type::<ExternalGrpcProvider>(running) {
        if let Some(provider) = provider.reconfigured(config.clone())? {
            return Ok(Arc::new(provider));
        }
    }
    let opened = match ledger {
        Some(ledger) => ExternalGrpcProvider::open_with(config, Arc::new(ledger)),
        None => wait_here(ExternalGrpcProvider::open(config)),
    };
    Ok(Arc::new(opened?))
}

/// What the provider must remember, beside the records.
#[derive(Debug)]
struct Ledger(Document);

impl external::Storage for Ledger {
    fn load(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.load().map_err(io::Error::other)?.map(String::into_bytes))
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        self.0.save(&String::from_utf8_lossy(bytes)).map_err(io::Error::other)
    }
}

fn ledger_in_cluster(id: &ProviderId, store: &ClusterStore) -> Result<Ledger, DaemonError> {
    let opened = in_cluster(store, 1).map_err(LeaderError::from);
    let ledger = opened.and_then(|store| Document::open(&store, id.as_str(), &process_name()));
    ledger.map(Ledger).map_err(|error| match error {
        LeaderError::HeldBy { holder, .. } => {
            DaemonError::Unusable(format!("provider {id}: {holder} uses it [OSTLER-P303]"))
        }
        error => error.into(),
    })
}
