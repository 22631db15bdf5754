//! Puts a timeout on calls to providers and workloads, so that one that never responds cannot block its caller.

use crate::clock::duration;
use ostler_model::{Failure, FailureClass, Millis, WorkloadState};
use ostler_workload::Workload;

/// The timeout of [`observe_once`]. Listing 150,000 pods takes about a minute.
const FIRST_OBSERVATION_TIMEOUT: Millis = Millis::secs(300);

/// Observes a workload with a long timeout, for commands that cannot try again later.
///
/// The first observation lists the whole cluster, for which `deadlines.observe` is too short. If the cluster does not
/// respond at all, the workload's client fails sooner by itself.
pub(crate) async fn observe_once(workload: &dyn Workload) -> Result<WorkloadState, Failure> {
    with_timeout(FIRST_OBSERVATION_TIMEOUT, workload.observe()).await
}

/// Awaits a call to a provider or a workload. A call that takes longer than `timeout` becomes a transient failure.
pub(crate) async fn with_timeout<T, E: Into<Failure>>(
    timeout: Millis,
    call: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(duration(timeout), call).await {
        Ok(result) => result.map_err(Into::into),
        Err(_) => {
            Err(Failure::new(FailureClass::Transient, format!("no answer within {timeout} [OSTLER-D003]")))
        }
    }
}
