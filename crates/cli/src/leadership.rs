//! Takes the place of a stopped Ostler, for commands that change its store.

use crate::exit::Trouble;
use crate::owner::Claimant;
use crate::run::trouble;
use ostler_config::{Configuration, StoreConfig, WorkloadKind};
use ostler_daemon::{Heartbeat, Held, Standby};
use ostler_store::{LeaderError, Store, Term};
use std::sync::Arc;
use std::time::Duration;

/// Runs `work` while this process holds the Leases of the configuration. It waits for them only as long as an Ostler
/// that has died may hold them.
pub(crate) async fn with_leases<T>(
    configuration: &Configuration,
    work: impl AsyncFnOnce(&[Held], Heartbeat) -> Result<T, Trouble>,
) -> Result<T, Trouble> {
    let duration = |kind: &WorkloadKind| match kind {
        WorkloadKind::Kubernetes(kind) => kind.lease.as_ref().map(|lease| lease.duration.0),
        _ => None,
    };
    let longest = configuration.workloads.iter().filter_map(|workload| duration(&workload.kind)).max();
    let wait = Duration::from_millis(2 * longest.unwrap_or_default());
    let (heartbeat, standby) = (Heartbeat::default(), Arc::new(Standby::default()));
    let held =
        match tokio::time::timeout(wait, ostler_daemon::lead(configuration, &heartbeat, &standby)).await {
            Ok(held) => held.map_err(trouble)?,
            Err(_) => return Err(why_not_leading(&standby)),
        };
    let result = work(&held, heartbeat).await;
    for lease in held {
        lease.release().await;
    }
    result
}

fn why_not_leading(standby: &Standby) -> Trouble {
    match standby.failure() {
        Some(failure) => Trouble::NoLease { failure },
        None => Trouble::StillRunning { holder: "it holds the Lease".to_owned() },
    }
}

/// Opens the store and becomes its only writer.
pub(crate) async fn take_store(
    configuration: &Configuration,
    claimant: &Claimant,
    held: &[Held],
) -> Result<(Box<dyn Store>, Term), Trouble> {
    let mut store = ostler_daemon::open_store(&configuration.store).await?;
    let lease = ostler_daemon::lease(&configuration.store, held);
    let term = ostler_daemon::acquire(&mut *store, lease).await.map_err(|error| match error {
        LeaderError::HeldBy { holder, .. } => Trouble::StillRunning { holder },
        error => trouble(error),
    })?;
    keep_if_usable(store, term, &configuration.store, configuration, Some(claimant))
}

/// Gives the store up again if the configuration would lose its machines, or if another configuration has become its
/// owner while this process waited.
pub(crate) fn keep_if_usable(
    mut store: Box<dyn Store>,
    term: Term,
    store_config: &StoreConfig,
    configuration: &Configuration,
    claimant: Option<&Claimant>,
) -> Result<(Box<dyn Store>, Term), Trouble> {
    let check = || {
        if let Some(claimant) = claimant {
            claimant.check_as_holder(store_config)?;
        }
        ostler_daemon::check_sites(&*store, configuration).map_err(trouble)
    };
    if let Err(refusal) = check() {
        store.release(term).map_err(trouble)?;
        return Err(refusal);
    }
    Ok((store, term))
}
