//! Passes the requests of Polars schedulers for a number of workers, and the actions of operators (such as pausing a
//! workload), to the engine, and the engine's replies back to the callers.
//!
//! Each request gets an id, under which its reply channel is kept. The engine replies with that id once it has
//! committed the request's effect, or has declined the request.

use crate::clients::connections::Connections;
use crate::status::admin::ActionRequest;
use ostler_engine::{DeclineReason, Engine, Input, Request, RequestKind};
use ostler_model::{CloudInstance, Millis, Observed, ProviderId, Timestamp, WorkloadId};
use ostler_planner::ScaleRefusal;
use ostler_workload::{Outcome, QueuedScaleRequest, ScaleRequests, Workload};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// The most scale requests that wait for the main loop, over all workloads. Each workload has a limit of its own too.
const REQUESTS_MAX: usize = 64;

/// A scale request, and the workload whose scheduler sent it.
pub(crate) struct WorkloadRequest {
    pub(crate) workload: WorkloadId,
    pub(crate) request: QueuedScaleRequest,
}

/// Tracks the requests that wait for a reply of the engine. Dropping the broker stops its tasks.
#[derive(Debug)]
pub(crate) struct RequestBroker {
    /// The queue through which the forwarders reach the main loop.
    requests: mpsc::Sender<WorkloadRequest>,
    /// One entry for each workload that takes scale requests.
    forwarders: BTreeMap<WorkloadId, Forwarder>,
    /// The reply channel of each open request, by the request's id.
    reply_channels: BTreeMap<u64, oneshot::Sender<Outcome>>,
    /// The id of the newest request.
    last_id: u64,
}

/// A workload's client, and the task that forwards its scale requests to the main loop.
#[derive(Debug)]
struct Forwarder {
    client: Arc<dyn Workload>,
    task: tokio::task::JoinHandle<()>,
}

impl RequestBroker {
    /// Returns the broker, and the queue from which the main loop takes the scale requests.
    pub(crate) fn new() -> (Self, mpsc::Receiver<WorkloadRequest>) {
        let (requests, receiver) = mpsc::channel(REQUESTS_MAX);
        (
            Self { requests, forwarders: BTreeMap::new(), reply_channels: BTreeMap::new(), last_id: 0 },
            receiver,
        )
    }

    /// Stops the forwarders of clients that were removed or replaced, and starts one for each new client.
    pub(crate) fn sync_with_configuration(&mut self, connections: &Connections) {
        let clients: BTreeMap<_, _> = connections.workloads().into_iter().collect();
        for (id, forwarder) in std::mem::take(&mut self.forwarders) {
            if clients.get(&id).is_some_and(|client| Arc::ptr_eq(&client.workload, &forwarder.client)) {
                self.forwarders.insert(id, forwarder);
            } else {
                forwarder.task.abort();
            }
        }

        for (id, client) in clients {
            if client.workload.scale_requests().is_some() && !self.forwarders.contains_key(&id) {
                let task = tokio::spawn(forward_requests(
                    id.clone(),
                    client.workload.clone(),
                    self.requests.clone(),
                ));
                self.forwarders.insert(id, Forwarder { client: client.workload, task });
            }
        }
    }

    /// Keeps the reply channel of a scheduler's request, and returns the request as an input for the engine.
    pub(crate) fn register_scale_request(
        &mut self,
        now: Timestamp,
        workload: WorkloadId,
        incoming: QueuedScaleRequest,
    ) -> Input {
        let id = self.keep_reply_channel(incoming.reply);
        let deadline = now + Millis(u64::try_from(incoming.timeout.as_millis()).unwrap_or(u64::MAX));
        Input::RequestReceived {
            workload,
            request: Request { id, kind: RequestKind::ScaleTo(incoming.request), deadline },
        }
    }

    /// Keeps the reply channel of an operator's action, and returns the action as an input for the engine.
    pub(crate) fn register_action(&mut self, request: ActionRequest) -> Input {
        let ActionRequest { workload, action, deadline, reply } = request;
        let id = self.keep_reply_channel(reply);
        Input::RequestReceived {
            workload,
            request: Request { id, kind: RequestKind::Action(action), deadline },
        }
    }

    /// Stores a reply channel under a new request id, and returns that id.
    fn keep_reply_channel(&mut self, channel: oneshot::Sender<Outcome>) -> u64 {
        self.last_id += 1;
        self.reply_channels.insert(self.last_id, channel);
        self.last_id
    }

    /// Sends the engine's reply to the caller that is waiting for request `id`.
    pub(crate) fn reply(&mut self, id: u64, result: Result<(), DeclineReason>) {
        if let Some(channel) = self.reply_channels.remove(&id) {
            let _ = channel.send(to_outcome(result)); // fails if the caller has stopped waiting
        }
    }

    /// Passes a provider's listing to the workloads that take scale requests. Polars has no cluster to observe, so its
    /// client derives the nodes from the machines. Each workload gets only its own, or `None` if the listing has
    /// failed.
    pub(crate) fn report_machines(
        &self,
        connections: &Connections,
        provider: &ProviderId,
        listing: &Observed<Vec<CloudInstance>>,
    ) {
        for (id, client) in connections.workloads() {
            if client.workload.scale_requests().is_none() {
                continue;
            }
            let own_machines: Option<Vec<CloudInstance>> = match &listing.result {
                Ok(machines) => {
                    Some(machines.iter().filter(|machine| machine.workload == id).cloned().collect())
                }
                Err(_) => None,
            };
            client.workload.update_machines(provider, own_machines.as_deref());
        }
    }

    /// Updates the scale, such as the target number of workers, that each workload's scheduler can read.
    pub(crate) fn publish_scales(&self, now: Timestamp, engine: &Engine) {
        for (id, forwarder) in &self.forwarders {
            if let Some(requests) = forwarder.client.scale_requests()
                && let Some(scale) = engine.scale(now, id)
            {
                requests.set_scale(scale);
            }
        }
    }
}

impl Drop for RequestBroker {
    fn drop(&mut self) {
        for forwarder in self.forwarders.values() {
            forwarder.task.abort();
        }
    }
}

/// Forwards the scale requests of one workload to the main loop, until either side closes its channel.
async fn forward_requests(
    id: WorkloadId,
    client: Arc<dyn Workload>,
    requests: mpsc::Sender<WorkloadRequest>,
) {
    let Some(mut inbox) = client.scale_requests().and_then(ScaleRequests::take_inbox) else { return };
    while let Some(request) = inbox.recv().await {
        if requests.send(WorkloadRequest { workload: id.clone(), request }).await.is_err() {
            return;
        }
    }
}

/// Converts the engine's reply to the outcome that the caller receives, with a message for each refusal.
fn to_outcome(result: Result<(), DeclineReason>) -> Outcome {
    match result {
        Ok(()) => Outcome::Accepted,
        Err(DeclineReason::Refused(ScaleRefusal::CannotChoose { pool })) => Outcome::Refused(format!(
            "pool {pool} would shrink, but its provider chooses which workers to terminate, and could choose one in \
             workers_to_keep"
        )),
        Err(DeclineReason::Refused(ScaleRefusal::UnknownWorker { name })) => Outcome::Refused(format!(
            "workers_to_keep contains {name}, but no worker has that name. Start workers with the name in \
             OSTLER_INSTANCE_ID, or with the id of their machine"
        )),
        Err(DeclineReason::Refused(ScaleRefusal::TooManyNames)) => Outcome::TooManyNames,
        Err(DeclineReason::Impossible(why)) => Outcome::Refused(why.to_owned()),
        Err(DeclineReason::Unavailable) => Outcome::Unavailable,
        Err(DeclineReason::Overloaded) => Outcome::Overloaded,
    }
}
