//! One look at a cluster that somebody else scales, as a snapshot: a dry run beside the old autoscaler. Nothing is
//! changed, not even in the cluster's own notes.

use crate::clock::now;
use crate::error::DaemonError;
use crate::run::sources::within;
use ostler_config::{Configuration, WorkloadConfig, WorkloadKind};
use ostler_model::{Access, Observed, Offering, WorkloadState};
use ostler_planner::{Memory, Snapshot};
use ostler_workload::Workload;
use ostler_workload_ray::RayWorkload;

/// Looks at the first workload of the configuration. Its nodes are taken for machines of ours, as the old
/// autoscaler's would be, so that a plan also says which of them should go.
///
/// # Errors
/// [`DaemonError::Unusable`] if the cluster cannot be seen.
pub async fn look(configuration: &Configuration) -> Result<Snapshot, DaemonError> {
    let workload = configuration.workloads.first().ok_or_else(not_ray)?;
    let at = now();
    let state = observe_ray(configuration, workload).await?;

    let offerings: Vec<Offering> = workload.offerings.iter().map(|one| one.offering.clone()).collect();
    let empty_listing =
        |offering: &Offering| (offering.pool.provider.clone(), Observed { at, result: Ok(Vec::new()) });
    let snapshot = Snapshot {
        now: at,
        workload: workload.id.clone(),
        policy: workload.policy.clone(),
        offerings: workload.policy.offerings_at(&offerings, at),
        memory: Memory { session: state.session.clone(), ..Memory::default() },
        state: Some(Observed { at, result: Ok(state) }),
        listings: offerings.iter().map(empty_listing).collect(),
        reports: Vec::new(),
        instances: Vec::new(),
    };
    Ok(snapshot.shortlisted().into_owned().with_all_workers_as_ours())
}

/// Observes a Ray cluster once, over a read-only connection of its own.
pub(crate) async fn observe_ray(
    configuration: &Configuration,
    workload: &WorkloadConfig,
) -> Result<WorkloadState, DaemonError> {
    let WorkloadKind::Ray(ray) = &workload.kind else { return Err(not_ray()) };
    let (client, _) =
        crate::clients::connect::ray_client(&workload.id, ray, configuration, Access::ReadOnly)?;
    let seen = within(configuration.deadlines.observe, RayWorkload::new(client).observe()).await;
    seen.map_err(|failure| DaemonError::Unusable(format!("workload {}: {failure}", workload.id)))
}

fn not_ray() -> DaemonError {
    DaemonError::Unusable("`ostler snapshot` supports Ray clusters only [OSTLER-D012]".to_owned())
}
