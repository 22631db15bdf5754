//! Passes requests of schedulers and operators to the engine, and its answers back.

use crate::clients::connections::Connections;
use crate::status::admin::ActionRequest;
use ostler_engine::{Ask, Declined, Engine, Input, Request};
use ostler_model::{CloudInstance, Millis, Observed, ProviderId, Timestamp, WorkloadId};
use ostler_planner::ScaleRefusal;
use ostler_workload::{Asked, Outcome, ScaleRequests, Workload};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// Requests that wait for the main loop, over all workloads. Each workload has a limit of its own.
const REQUESTS_MAX: usize = 64;

/// The main loop's side of all scale requests.
#[derive(Debug)]
pub(crate) struct RequestBroker {
    requests: mpsc::Sender<(WorkloadId, Asked)>,
    workloads: BTreeMap<WorkloadId, (Arc<dyn Workload>, tokio::task::JoinHandle<()>)>,
    waiting: BTreeMap<u64, oneshot::Sender<Outcome>>,
    last: u64,
}

impl RequestBroker {
    pub(crate) fn new() -> (Self, mpsc::Receiver<(WorkloadId, Asked)>) {
        let (requests, receiver) = mpsc::channel(REQUESTS_MAX);
        (Self { requests, workloads: BTreeMap::new(), waiting: BTreeMap::new(), last: 0 }, receiver)
    }

    /// Listens to workloads that are new, and no longer to those that are gone.
    pub(crate) fn follow_connections(&mut self, connections: &Connections) {
        let now: BTreeMap<_, _> = connections.workloads().into_iter().collect();
        self.workloads.retain(|id, (workload, task)| {
            let same = now.get(id).is_some_and(|connected| Arc::ptr_eq(&connected.workload, workload));
            if !same {
                task.abort();
            }
            same
        });
        for (id, connected) in now {
            if connected.workload.scale_requests().is_some() && !self.workloads.contains_key(&id) {
                let forward = forward(id.clone(), connected.workload.clone(), self.requests.clone());
                self.workloads.insert(id, (connected.workload, tokio::spawn(forward)));
            }
        }
    }

    /// A request for the engine.
    pub(crate) fn take(&mut self, now: Timestamp, workload: WorkloadId, asked: Asked) -> Input {
        self.last += 1;
        self.waiting.insert(self.last, asked.answer);
        let give_up_at = now + Millis(u64::try_from(asked.patience.as_millis()).unwrap_or(u64::MAX));
        Input::Asked {
            workload,
            request: Request { id: self.last, ask: Ask::ScaleTo(asked.request), give_up_at },
        }
    }

    /// An action for the engine.
    pub(crate) fn take_action(&mut self, request: ActionRequest) -> Input {
        let ActionRequest { workload, action, give_up_at, answer } = request;
        self.last += 1;
        self.waiting.insert(self.last, answer);
        Input::Asked { workload, request: Request { id: self.last, ask: Ask::Action(action), give_up_at } }
    }

    /// The engine's answer.
    pub(crate) fn reply(&mut self, id: u64, answer: Result<(), Declined>) {
        if let Some(waiting) = self.waiting.remove(&id) {
            let _ = waiting.send(outcome(answer)); // who asked may have gone
        }
    }

    /// Tells those who must see for themselves what a provider lists.
    pub(crate) fn tell(
        &self,
        connections: &Connections,
        provider: &ProviderId,
        look: &Observed<Vec<CloudInstance>>,
    ) {
        for (id, connected) in connections.workloads() {
            if connected.workload.scale_requests().is_none() {
                continue;
            }
            let ours = look.result.as_ref().ok().map(|machines| {
                machines
                    .iter()
                    .filter(|machine| machine.workload == id)
                    .cloned()
                    .collect::<Vec<CloudInstance>>()
            });
            connected.workload.machines(provider, ours.as_deref());
        }
    }

    /// Shows each what the engine knows of it.
    pub(crate) fn show(&self, now: Timestamp, engine: &Engine) {
        for (id, (workload, _)) in &self.workloads {
            if let Some((requests, scale)) = workload.scale_requests().zip(engine.scale(now, id)) {
                requests.show(scale);
            }
        }
    }
}

impl Drop for RequestBroker {
    fn drop(&mut self) {
        self.workloads.values().for_each(|(_, task)| task.abort());
    }
}

/// Forwards the requests of one workload to the main loop.
async fn forward(id: WorkloadId, workload: Arc<dyn Workload>, requests: mpsc::Sender<(WorkloadId, Asked)>) {
    let Some(mut inbox) = workload.scale_requests().and_then(ScaleRequests::inbox) else { return };
    while let Some(asked) = inbox.recv().await {
        if requests.send((id.clone(), asked)).await.is_err() {
            return;
        }
    }
}

fn outcome(answer: Result<(), Declined>) -> Outcome {
    match answer {
        Ok(()) => Outcome::Accepted,
        Err(Declined::Refused(ScaleRefusal::CannotChoose { pool })) => Outcome::Refused(format!(
            "pool {pool} would shrink, but its provider chooses which workers to terminate, and could choose one in \
             workers_to_keep"
        )),
        Err(Declined::Refused(ScaleRefusal::UnknownWorker { name })) => Outcome::Refused(format!(
            "workers_to_keep contains {name}, but no worker has that name. Start workers with the name in \
             OSTLER_INSTANCE_ID, or with the id of their machine"
        )),
        Err(Declined::Refused(ScaleRefusal::TooManyNames)) => Outcome::TooManyNames,
        Err(Declined::Impossible(why)) => Outcome::Refused(why.to_owned()),
        Err(Declined::Unavailable) => Outcome::Unavailable,
        Err(Declined::Overloaded) => Outcome::Overloaded,
    }
}
