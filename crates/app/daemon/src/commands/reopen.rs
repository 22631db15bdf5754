//! Reopens the Ray nodes that a crashed Ostler has left closed, for `ostler stop`. No other autoscaler would do that.

use super::snapshot::observe_ray;
use crate::clients::connect::ray_connection;
use crate::error::DaemonError;
use ostler_config::{Configuration, WorkloadKind};
use ostler_model::Access;
use ostler_workload_ray::RayWorkload;
use std::time::Duration;

/// How long to wait for a cluster's first answer. The cluster may have been stopped before Ostler.
const OBSERVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Reopens the closed nodes of all Ray clusters that can be reached, and returns their number.
///
/// # Errors
/// [`DaemonError::Unusable`] if a cluster has closed nodes that cannot be reopened.
pub async fn reopen_ray_nodes(configuration: &Configuration) -> Result<usize, DaemonError> {
    let mut reopened = 0;
    for workload in &configuration.workloads {
        let WorkloadKind::Ray(ray) = &workload.kind else { continue };

        // A client with write access registers as the cluster's autoscaler, so look with a read-only one first.
        let observation = tokio::time::timeout(OBSERVE_TIMEOUT, observe_ray(configuration, workload)).await;
        let Ok(Ok(state)) = observation else { continue };
        let closed = state.nodes.iter().filter(|node| node.is_closed()).count();
        if closed == 0 {
            continue;
        }

        let connection = ray_connection(&workload.id, ray, configuration, Access::ReadWrite)?;
        RayWorkload::new(connection.client_config).reopen_nodes().await.map_err(|error| {
            DaemonError::Unusable(format!(
                "workload {}: closed nodes cannot be reopened: {error}",
                workload.id
            ))
        })?;
        reopened += closed;
    }
    Ok(reopened)
}
