//! Reopens the Ray nodes that a crashed Ostler has left closed, for `ostler stop`. No other autoscaler would do that.

use crate::clients::connect::ray_connection;
use crate::error::DaemonError;
use ostler_config::{Configuration, WorkloadKind};
use ostler_model::Access;
use ostler_workload::Workload;
use ostler_workload_ray::RayWorkload;
use std::time::Duration;

/// How long to wait for a cluster's first answer. The cluster may have been stopped before Ostler.
const OBSERVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of [`reopen_ray_nodes`].
#[derive(Debug, Default)]
pub struct Reopening {
    /// How many nodes were reopened.
    pub nodes: usize,
    /// A warning for each cluster that may be running, but could not be asked for closed nodes.
    pub warnings: Vec<String>,
}

/// Reopens the closed nodes of all Ray clusters that can be reached.
///
/// # Errors
/// [`DaemonError::Unusable`] if a cluster has closed nodes that cannot be reopened.
pub async fn reopen_ray_nodes(configuration: &Configuration) -> Result<Reopening, DaemonError> {
    let mut reopening = Reopening::default();
    for workload in &configuration.workloads {
        let WorkloadKind::Ray(ray) = &workload.kind else { continue };
        let id = &workload.id;
        let connect = |access: Access| {
            ray_connection(id, ray, configuration, access)
                .map(|connection| RayWorkload::new(connection.client_config))
        };

        // A client with write access registers as the cluster's autoscaler, so look with a read-only one first.
        let closed = match count_closed_nodes(connect(Access::ReadOnly)).await {
            Ok(0) => continue,
            Ok(closed) => closed,
            Err(why) => {
                reopening.warnings.push(format!(
                    "workload {id}: Ostler cannot check whether Ray nodes are still closed: {why}. If it had crashed, \
                     reopen them: see docs/reference/ray.md [ray.closed]"
                ));
                continue;
            }
        };

        connect(Access::ReadWrite)?.reopen_nodes().await.map_err(|error| {
            DaemonError::Unusable(format!("workload {id}: closed nodes cannot be reopened: {error}"))
        })?;
        reopening.nodes += closed;
    }
    Ok(reopening)
}

/// The number of a cluster's closed nodes, or why it is not known. A cluster that is not running has none.
async fn count_closed_nodes(client: Result<RayWorkload, DaemonError>) -> Result<usize, String> {
    let client = client.map_err(|error| error.to_string())?;
    match tokio::time::timeout(OBSERVE_TIMEOUT, client.observe()).await {
        Ok(Ok(state)) => Ok(state.nodes.iter().filter(|node| node.is_closed()).count()),
        Ok(Err(error)) if error.code == "ray.unreachable" => Ok(0),
        Ok(Err(error)) => Err(error.message),
        Err(_) => Err("the GCS does not answer".to_owned()),
    }
}
