//! Installations. They take minutes, so they have slots of their own, and each ends at once when its machine is to end.

use crate::clock::duration;
use ostler_model::{Failure, FailureClass, InstanceId, Millis, WorkloadId};
use ostler_provider::{LaunchSpec, Provider};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

/// Installations at the same time, as with Ray.
const AT_ONCE: usize = 50;

#[derive(Debug, Clone)]
pub(crate) struct Installs {
    slots: Arc<Semaphore>,
    running: Arc<Mutex<BTreeMap<(WorkloadId, InstanceId), AbortHandle>>>,
}

impl Installs {
    pub(crate) fn new() -> Self {
        Self { slots: Arc::new(Semaphore::new(AT_ONCE)), running: Arc::default() }
    }

    /// Makes a machine join its workload.
    pub(crate) async fn run(
        &self,
        provider: Arc<dyn Provider>,
        cloud: ostler_model::CloudId,
        spec: LaunchSpec,
        limit: Millis,
    ) -> Result<(), Failure> {
        let slots = self.slots.clone();
        let key = (spec.workload.clone(), spec.instance.clone());
        let task = tokio::spawn(async move {
            let _slot = slots.acquire_owned().await;
            match tokio::time::timeout(duration(limit), provider.install(&cloud, &spec)).await {
                Ok(result) => result.map_err(Failure::from),
                Err(_) => Err(failure(format!("the installation did not finish within {limit}"))),
            }
        });
        let before = self.running.lock().insert(key.clone(), task.abort_handle());
        if let Some(before) = before {
            before.abort();
        }
        let result = task.await;
        self.running.lock().retain(|_, task| !task.is_finished());
        result.unwrap_or_else(|_| Err(failure("the installation was stopped".to_owned())))
    }

    /// Ends the installation of this record's machine, if there is one.
    pub(crate) fn stop(&self, workload: &WorkloadId, instance: &InstanceId) {
        let running = self.running.lock().remove(&(workload.clone(), instance.clone()));
        if let Some(running) = running {
            running.abort();
        }
    }
}

fn failure(message: String) -> Failure {
    Failure::new(FailureClass::Transient, format!("{message} [OSTLER-D003]"))
}
