//! Handles the requests of Polars schedulers and of operators.
//!
//! Requests are queued while a load, plan or commit is in progress. The whole queue is then evaluated in order, and the
//! resulting changes are written in one commit. Replies are sent after that commit, without waiting for any machine to
//! start or stop. If the commit fails, the requests return to the queue.
//!
//! A [`WorkloadSession`] is the engine's state for one cluster, and its `memory` is the planner's stored state. A
//! request changes only that state, by a [`Plan`] that is committed to the store like those of the planner.

use crate::input::{Request, RequestKind};
use crate::output::{DeclineReason, Output};
use crate::workload_session::{Stage, WorkloadSession};
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::Timestamp;
use ostler_planner::{Listings, Plan, SnapshotView};

/// The maximum number of queued requests of one workload. A scheduler sends one request at a time, so only a faulty
/// client reaches this limit.
const REQUESTS_MAX: usize = 256;

/// An evaluated request whose reply waits for the commit. The request is kept, so that it can be queued again.
#[derive(Debug)]
pub(crate) struct PendingReply {
    request: Request,
    result: Result<(), DeclineReason>,
}

/// The result of evaluating one request.
struct Evaluation {
    result: Result<(), DeclineReason>,
    /// The change to commit before replying. `None` if the request changes nothing.
    plan: Option<Plan>,
}

impl WorkloadSession {
    /// Whether the workload accepts this kind of request. Only Polars clusters accept scale requests, and no request is
    /// accepted during `ostler down`.
    pub(crate) fn accepts_request(&self, kind: &RequestKind) -> bool {
        let policy = &self.setup.policy;
        policy.shutdown.is_none() && (matches!(kind, RequestKind::Action(_)) || policy.polars().is_some())
    }

    /// Adds a request to the queue, or declines it if the queue is full.
    pub(crate) fn enqueue_request(&mut self, now: Timestamp, request: Request, outputs: &mut Vec<Output>) {
        self.decline_expired_requests(now, outputs);
        if self.requests.len() < REQUESTS_MAX {
            self.requests.push_back(request);
        } else {
            decline(&request, DeclineReason::Overloaded, outputs);
        }
    }

    /// Evaluates all queued requests, and requests one commit for their changes. If they change nothing, the replies
    /// are sent at once. Expired requests are declined. The session must be idle.
    pub(crate) fn process_requests(
        &mut self,
        now: Timestamp,
        listings: &Listings,
        outputs: &mut Vec<Output>,
    ) {
        self.decline_expired_requests(now, outputs);

        let mut combined: Option<Plan> = None;
        let mut replies = Vec::new();
        while let Some(request) = self.requests.pop_front() {
            // Each request is evaluated on top of the changes of the earlier ones.
            let memory = combined.as_ref().and_then(|plan| plan.memory.as_ref()).unwrap_or(&self.memory);
            let evaluation = evaluate(&self.view(now, memory, listings), &request.kind);
            combined = merge_plans(combined, evaluation.plan);
            replies.push(PendingReply { request, result: evaluation.result });
        }

        let Some(plan) = combined else {
            send_replies(replies, outputs);
            return;
        };
        let plan = Arc::new(plan);
        outputs.push(Output::Commit {
            workload: self.setup.workload.clone(),
            expected_version: self.version,
            plan: plan.clone(),
        });
        self.stage = Stage::CommittingRequests { plan, replies };
        // A stall (the process handled no input for several seconds) can make a scheduler time out on a reply. An
        // earlier stall cannot delay the replies to these requests, so forget it.
        self.stalled_at = None;
    }

    /// Processes the requests that arrived while `plan` was being made. Returns `true` if they change anything, in
    /// which case the caller must drop the plan, because it does not account for them. If the previous plan was dropped
    /// too, the requests usually stay queued instead.
    pub(crate) fn preempt_plan_for_requests(
        &mut self,
        now: Timestamp,
        plan: &Plan,
        listings: &Listings,
        outputs: &mut Vec<Output>,
    ) -> bool {
        let was_previous_preempted = core::mem::take(&mut self.was_plan_preempted);
        if self.requests.is_empty() {
            return false;
        }
        // A steady stream of requests must not stop all planning. So a second plan in a row is dropped only if it may
        // terminate a worker that a request keeps.
        if was_previous_preempted && !self.may_terminate_kept_worker(plan) {
            return false;
        }

        self.process_requests(now, listings, outputs);
        if !matches!(self.stage, Stage::CommittingRequests { .. }) {
            return false;
        }
        self.was_plan_preempted = true;
        self.is_dirty = true;
        true
    }

    /// Whether the plan may terminate a worker that the Polars scheduler has just asked to keep. The check is coarse:
    /// the plan terminates any machine, and a queued request adds any worker to the `keep` list of the last accepted
    /// request (`target`).
    fn may_terminate_kept_worker(&self, plan: &Plan) -> bool {
        let already_kept = self.memory.polars.target.as_ref().map(|target| &target.request.keep);
        let keeps_new_worker = |request: &Request| match &request.kind {
            RequestKind::ScaleTo(scale) => {
                scale.keep.iter().any(|name| already_kept.is_none_or(|kept| !kept.contains(name)))
            }
            RequestKind::Action(_) => false,
        };
        plan.changed.iter().any(|record| record.state().name() == StateName::Terminating)
            && self.requests.iter().any(keeps_new_worker)
    }

    /// Applies the committed changes of a batch of requests, and sends the replies.
    pub(crate) fn finish_requests(
        &mut self,
        plan: &Plan,
        version: u64,
        replies: Vec<PendingReply>,
        outputs: &mut Vec<Output>,
    ) {
        self.apply_commit(plan, version);
        self.is_dirty = true;
        send_replies(replies, outputs);
    }

    /// Abandons the commit in progress, and enters [`Stage::Loading`]. Requests that were part of the commit return to
    /// the front of the queue, and are evaluated again once the records have been reloaded.
    pub(crate) fn abort_commit(&mut self) {
        if let Stage::CommittingRequests { replies, .. } = core::mem::replace(&mut self.stage, Stage::Loading)
        {
            for reply in replies.into_iter().rev() {
                self.requests.push_front(reply.request);
            }
        }
    }

    /// Declines every request that has no reply yet, because the workload was removed from the configuration.
    pub(crate) fn decline_all_requests(&mut self, outputs: &mut Vec<Output>) {
        self.abort_commit();
        for request in self.requests.drain(..) {
            decline(&request, DeclineReason::Unavailable, outputs);
        }
    }

    /// Declines the queued requests whose clients have stopped waiting, and records that requests were missed.
    fn decline_expired_requests(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        let is_expired = |request: &Request| request.deadline <= now;
        if !self.requests.iter().any(is_expired) {
            return;
        }
        self.record_missed_requests(now);

        let mut unexpired = VecDeque::new();
        for request in self.requests.drain(..) {
            if is_expired(&request) {
                decline(&request, DeclineReason::Unavailable, outputs);
            } else {
                unexpired.push_back(request);
            }
        }
        self.requests = unexpired;
    }
}

/// Decides the reply to one request, and the change that must be committed first.
fn evaluate(view: &SnapshotView<'_>, kind: &RequestKind) -> Evaluation {
    match kind {
        RequestKind::ScaleTo(request) => {
            let outcome = view.handle_scale_request(request);
            Evaluation { result: outcome.response.map_err(DeclineReason::Refused), plan: outcome.plan }
        }
        RequestKind::Action(action) => match view.plan_action(action) {
            Ok(plan) => Evaluation { result: Ok(()), plan: Some(plan) },
            Err(reason) => Evaluation { result: Err(DeclineReason::Impossible(reason)), plan: None },
        },
    }
}

/// Merges the plans of two consecutive requests, which change only the planner's state. The result has the later state,
/// and the notes (messages for users) of both.
fn merge_plans(earlier: Option<Plan>, later: Option<Plan>) -> Option<Plan> {
    match (earlier, later) {
        (Some(mut earlier), Some(later)) => {
            earlier.memory = later.memory;
            earlier.notes.extend(later.notes);
            Some(earlier)
        }
        (earlier, later) => earlier.or(later),
    }
}

fn send_replies(replies: Vec<PendingReply>, outputs: &mut Vec<Output>) {
    for reply in replies {
        outputs.push(Output::Reply { id: reply.request.id, result: reply.result });
    }
}

fn decline(request: &Request, reason: DeclineReason, outputs: &mut Vec<Output>) {
    outputs.push(Output::Reply { id: request.id, result: Err(reason) });
}
