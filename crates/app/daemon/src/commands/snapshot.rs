//! Implements `ostler snapshot`: observes a Ray cluster that another autoscaler scales, and builds a snapshot (the
//! complete input of the planner) from which Ostler can plan as a dry run. The connection is read-only, so nothing in
//! the cluster changes, not even its status.

use crate::clients::connect::ray_connection;
use crate::clock::now;
use crate::error::DaemonError;
use crate::timeouts::with_timeout;
use ostler_config::{Configuration, WorkloadConfig, WorkloadKind};
use ostler_model::{Access, Observed, Offering, WorkloadState};
use ostler_planner::{Memory, Snapshot};
use ostler_workload::Workload;
use ostler_workload_ray::RayWorkload;

/// Observes the first workload of the configuration, and returns the planner's snapshot of it. All existing workers are
/// treated as Ostler's own, so that a plan also shows which of them Ostler would remove.
///
/// # Errors
/// [`DaemonError::Unusable`] if the workload is not a Ray cluster, or cannot be observed.
pub async fn take_snapshot(configuration: &Configuration) -> Result<Snapshot, DaemonError> {
    let workload = configuration.workloads.first().ok_or_else(unsupported_workload)?;
    let at = now();
    let state = observe_ray(configuration, workload).await?;

    // No provider is called. Each one gets an empty list of machines, so that the planner considers it reachable. An
    // offering is one node type.
    let offerings: Vec<Offering> = workload.all_offerings().collect();
    let empty_listing =
        |offering: &Offering| (offering.pool.provider.clone(), Observed { at, result: Ok(Vec::new()) });
    let snapshot = Snapshot {
        now: at,
        workload: workload.id.clone(),
        policy: workload.policy.clone(),
        offerings: workload.policy.offerings_at(&offerings, at),
        // The planner's stored state names the current Ray session, so that the cluster does not look restarted.
        memory: Memory { session: state.session.clone(), ..Memory::default() },
        state: Some(Observed { at, result: Ok(state) }),
        listings: offerings.iter().map(empty_listing).collect(),
        reports: Vec::new(),
        instances: Vec::new(),
        last_search: None,
    };

    // Like the daemon, drop the catalogue's offerings that are no better than a cheaper one. Then invent a machine for
    // each worker.
    Ok(snapshot.shortlisted().into_owned().with_assumed_workers())
}

/// Observes a Ray cluster once, over a read-only connection of its own.
pub(crate) async fn observe_ray(
    configuration: &Configuration,
    workload: &WorkloadConfig,
) -> Result<WorkloadState, DaemonError> {
    let WorkloadKind::Ray(ray) = &workload.kind else { return Err(unsupported_workload()) };
    let connection = ray_connection(&workload.id, ray, configuration, Access::ReadOnly)?;
    let client = RayWorkload::new(connection.client_config);
    with_timeout(configuration.deadlines.observe, client.observe())
        .await
        .map_err(|failure| DaemonError::Unusable(format!("workload {}: {failure}", workload.id)))
}

fn unsupported_workload() -> DaemonError {
    DaemonError::Unusable("`ostler snapshot` supports Ray clusters only [OSTLER-D012]".to_owned())
}
