//! Requests of schedulers and operators: judged in order, committed together, and answered once that is on disk. They wait
//! for a plan or commit in progress, but not for machines.

use crate::input::{Ask, Request};
use crate::output::{Declined, Output};
use crate::workload_session::{Stage, WorkloadSession};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::Timestamp;
use ostler_planner::{Listings, Plan, TargetStatus};

/// Waiting requests of one workload. A scheduler sends one at a time, so more than these are its fault.
const REQUESTS_MAX: usize = 256;

/// A request, and its answer once what it changes is on disk.
#[derive(Debug)]
pub(crate) struct Answered {
    request: Request,
    answer: Result<(), Declined>,
}

impl WorkloadSession {
    /// Only Polars clusters are scaled by request, and nothing is accepted during `ostler down`.
    pub(crate) fn takes(&self, ask: &Ask) -> bool {
        let policy = &self.setup.policy;
        policy.shutdown.is_none() && (matches!(ask, Ask::Action(_)) || policy.polars().is_some())
    }

    /// Adds a request to the queue.
    pub(crate) fn ask(&mut self, now: Timestamp, request: Request, outputs: &mut Vec<Output>) {
        self.drop_late(now, outputs);
        if self.requests.len() < REQUESTS_MAX {
            self.requests.push_back(request);
        } else {
            reply(request.id, Err(Declined::Overloaded), outputs);
        }
    }

    /// Judges all waiting requests, each on top of the earlier ones, and has the result committed. Call it only while
    /// nothing is in progress.
    pub(crate) fn answer(&mut self, now: Timestamp, listings: &Listings, outputs: &mut Vec<Output>) {
        self.drop_late(now, outputs);
        let mut whole: Option<Plan> = None;
        let mut answered = Vec::new();
        while let Some(request) = self.requests.pop_front() {
            let memory = whole.as_ref().and_then(|plan| plan.memory.as_ref()).unwrap_or(&self.memory);
            let (answer, plan) = judge(&self.target_status(now, memory, listings), &request.ask);
            whole = join(whole, plan);
            answered.push(Answered { request, answer });
        }
        match whole {
            Some(plan) => {
                let plan = Arc::new(plan);
                let (workload, expected_version) = (self.setup.workload.clone(), self.version);
                outputs.push(Output::Commit { workload, expected_version, plan: plan.clone() });
                self.stage = Stage::Accepting(plan, answered);
                self.stalled_at = None;
            }
            None => answered.into_iter().for_each(|one| reply(one.request.id, one.answer, outputs)),
        }
    }

    /// Drops a finished plan if requests have arrived since it was begun, because it does not know them. This happens
    /// twice in a row only to save a worker, or a stream of requests would stop all planning.
    pub(crate) fn gives_way(
        &mut self,
        now: Timestamp,
        plan: &Plan,
        listings: &Listings,
        outputs: &mut Vec<Output>,
    ) -> bool {
        let before = core::mem::take(&mut self.gave_way);
        if self.requests.is_empty() || before && !self.may_end_a_kept_worker(plan) {
            return false;
        }
        self.answer(now, listings, outputs);
        self.gave_way = matches!(self.stage, Stage::Accepting(..));
        self.dirty |= self.gave_way;
        self.gave_way
    }

    /// Does the plan terminate a worker, while a waiting request keeps one that the last request did not?
    fn may_end_a_kept_worker(&self, plan: &Plan) -> bool {
        let kept = self.memory.polars.target.as_ref().map(|target| &target.request.keep);
        let keeps_more = |request: &Request| match &request.ask {
            Ask::ScaleTo(new) => new.keep.iter().any(|name| kept.is_none_or(|kept| !kept.contains(name))),
            Ask::Action(_) => false,
        };
        plan.changed.iter().any(|record| record.state().name() == StateName::Terminating)
            && self.requests.iter().any(keeps_more)
    }

    /// The effect of the requests is on disk.
    pub(crate) fn accepted(
        &mut self,
        plan: &Plan,
        version: u64,
        answered: Vec<Answered>,
        outputs: &mut Vec<Output>,
    ) {
        self.apply(plan, version);
        self.dirty = true;
        answered.into_iter().for_each(|one| reply(one.request.id, one.answer, outputs));
    }

    /// The commit failed. The requests go back into the queue and are judged again once the records have been read.
    pub(crate) fn take_back(&mut self) {
        if let Stage::Accepting(_, answered) = core::mem::replace(&mut self.stage, Stage::Loading) {
            for one in answered.into_iter().rev() {
                self.requests.push_front(one.request);
            }
        }
    }

    /// The workload has left the configuration.
    pub(crate) fn decline_all(&mut self, outputs: &mut Vec<Output>) {
        self.take_back();
        self.requests.drain(..).for_each(|request| reply(request.id, Err(Declined::Unavailable), outputs));
    }

    fn drop_late(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        if self.requests.iter().any(|request| request.give_up_at <= now) {
            self.was_deaf(now);
        }
        self.requests.retain(|request| {
            let late = request.give_up_at <= now;
            if late {
                reply(request.id, Err(Declined::Unavailable), outputs);
            }
            !late
        });
    }
}

/// The answer, and what to commit before it is given.
fn judge(status: &TargetStatus<'_>, ask: &Ask) -> (Result<(), Declined>, Option<Plan>) {
    match ask {
        Ask::ScaleTo(request) => {
            let verdict = status.accept(request);
            (verdict.answer.map_err(Declined::Refused), verdict.plan)
        }
        Ask::Action(action) => match status.act(action) {
            Ok(plan) => (Ok(()), Some(plan)),
            Err(why) => (Err(Declined::Impossible(why)), None),
        },
    }
}

/// Joins two plans that only change the memory: the later memory, and the notes of both.
fn join(first: Option<Plan>, second: Option<Plan>) -> Option<Plan> {
    match (first, second) {
        (Some(mut first), Some(second)) => {
            first.memory = second.memory;
            first.notes.extend(second.notes);
            Some(first)
        }
        (first, second) => first.or(second),
    }
}

fn reply(id: u64, answer: Result<(), Declined>, outputs: &mut Vec<Output>) {
    outputs.push(Output::Reply { id, answer });
}
