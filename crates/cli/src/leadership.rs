//! Acquires the Leases and the store in place of a stopped Ostler, for `ostler down` and `ostler adopt`.
//!
//! The Kubernetes Leases elect the leader among Ostler's replicas. The *store*, the database with Ostler's state,
//! admits one writer at a time. It also belongs to one configuration file, and a [`Claimant`] is the file with which a
//! command wants to use it.

use crate::exit::CliError;
use crate::owner::Claimant;
use ostler_config::{Configuration, StoreConfig, WorkloadKind};
use ostler_daemon::{Heartbeat, HeldLease, ReplicaStatus};
use ostler_store::{LeaderError, Store, Term};
use std::sync::Arc;
use std::time::Duration;

/// Runs `work` while this process holds the configuration's Leases. It waits for them for twice the longest Lease
/// duration, which is enough for the Leases of a crashed Ostler to expire.
pub(crate) async fn with_leases<T>(
    configuration: &Configuration,
    work: impl AsyncFnOnce(&[HeldLease], Heartbeat) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let duration_ms = |kind: &WorkloadKind| match kind {
        WorkloadKind::Kubernetes(kind) => kind.lease.as_ref().map(|lease| lease.duration.0),
        _ => None,
    };
    let longest = configuration.workloads.iter().filter_map(|workload| duration_ms(&workload.kind)).max();
    let timeout = Duration::from_millis(2 * longest.unwrap_or_default());

    let heartbeat = Heartbeat::default();
    let replica_status = Arc::new(ReplicaStatus::default());
    let leases = match tokio::time::timeout(
        timeout,
        ostler_daemon::acquire_leases(configuration, &heartbeat, &replica_status),
    )
    .await
    {
        Ok(leases) => leases.map_err(CliError::daemon)?,
        Err(_) => return Err(lease_timeout_error(&replica_status)),
    };
    let result = work(&leases, heartbeat).await;
    for lease in leases {
        lease.release().await;
    }
    result
}

/// The error for Leases that were not acquired in time: either the request failed, or another Ostler holds them.
fn lease_timeout_error(replica_status: &ReplicaStatus) -> CliError {
    match replica_status.failure() {
        Some(failure) => CliError::NoLease { failure },
        None => CliError::StillRunning { holder: "it holds the Lease".to_owned() },
    }
}

/// Opens the store and becomes its only writer. Returns the store and the fencing token for its commits.
pub(crate) async fn acquire_store(
    configuration: &Configuration,
    claimant: &Claimant,
    leases: &[HeldLease],
) -> Result<(Box<dyn Store>, Term), CliError> {
    let mut store = ostler_daemon::open_store(&configuration.store).await?;
    let lease_duration = ostler_daemon::store_lease_duration(&configuration.store, leases);
    let term =
        ostler_daemon::acquire_store(&mut *store, lease_duration).await.map_err(|error| match error {
            LeaderError::HeldBy { holder, .. } => CliError::StillRunning { holder },
            error => CliError::daemon(error),
        })?;
    validate_or_release(store, term, &configuration.store, configuration, Some(claimant))
}

/// Validates a store that was just acquired. Releases it and fails if another configuration file became its owner while
/// this process waited, or if the configured providers would no longer find its machines.
pub(crate) fn validate_or_release(
    mut store: Box<dyn Store>,
    term: Term,
    store_config: &StoreConfig,
    configuration: &Configuration,
    claimant: Option<&Claimant>,
) -> Result<(Box<dyn Store>, Term), CliError> {
    let check = || {
        if let Some(claimant) = claimant {
            claimant.check_as_holder(store_config)?;
        }
        ostler_daemon::check_provider_locations(&*store, configuration).map_err(CliError::daemon)
    };
    if let Err(error) = check() {
        store.release(term).map_err(CliError::daemon)?;
        return Err(error);
    }
    Ok((store, term))
}
