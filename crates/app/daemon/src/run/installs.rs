//! Runs installations: the setup of a launched machine, for example over SSH, that makes it join its workload's
//! cluster.
//!
//! An installation takes minutes, so installations have a concurrency limit of their own. Each runs in a task that is
//! aborted as soon as its machine is to be terminated.

use crate::clock::duration;
use ostler_model::{Failure, FailureClass, InstanceId, Millis, WorkloadId};
use ostler_provider::{LaunchSpec, Provider};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

/// The most installations that run at once. Ray's autoscaler has the same limit.
const CONCURRENT_INSTALLS_MAX: usize = 50;

/// The installations in progress. All clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Installs {
    /// Enforces [`CONCURRENT_INSTALLS_MAX`].
    permits: Arc<Semaphore>,
    /// The task of each machine whose installation is running or waiting for a permit. The key has the id of the
    /// machine's instance record, its entry in Ostler's store.
    tasks: Arc<Mutex<BTreeMap<(WorkloadId, InstanceId), AbortHandle>>>,
}

impl Installs {
    pub(crate) fn new() -> Self {
        Self { permits: Arc::new(Semaphore::new(CONCURRENT_INSTALLS_MAX)), tasks: Arc::default() }
    }

    /// Sets up a machine, and waits for the result. The wait for a permit does not count towards `timeout`.
    pub(crate) async fn run(
        &self,
        provider: Arc<dyn Provider>,
        machine: ostler_model::CloudId,
        spec: LaunchSpec,
        timeout: Millis,
    ) -> Result<(), Failure> {
        let permits = self.permits.clone();
        let key = (spec.workload.clone(), spec.instance.clone());
        let task = tokio::spawn(async move {
            let _permit = permits.acquire_owned().await;
            match tokio::time::timeout(duration(timeout), provider.install(&machine, &spec)).await {
                Ok(result) => result.map_err(Failure::from),
                Err(_) => Err(transient_failure(format!("the installation did not finish within {timeout}"))),
            }
        });

        // Two installations must not run on one machine, so the new one replaces an earlier one.
        let earlier_task = self.tasks.lock().insert(key.clone(), task.abort_handle());
        if let Some(earlier_task) = earlier_task {
            earlier_task.abort();
        }

        let result = task.await;
        self.tasks.lock().retain(|_, task| !task.is_finished());
        result.unwrap_or_else(|_| Err(transient_failure("the installation was stopped".to_owned())))
    }

    /// Aborts the installation for an instance record, if one is in progress.
    pub(crate) fn stop(&self, workload: &WorkloadId, instance: &InstanceId) {
        let task = self.tasks.lock().remove(&(workload.clone(), instance.clone()));
        if let Some(task) = task {
            task.abort();
        }
    }
}

fn transient_failure(message: String) -> Failure {
    Failure::new(FailureClass::Transient, format!("{message} [OSTLER-D003]"))
}
