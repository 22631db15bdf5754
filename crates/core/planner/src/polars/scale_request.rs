//! Accepts or refuses requests of a Polars scheduler. The result is a plan that only changes the memory; the next plan
//! launches and removes workers.

use crate::fleet::stays;
use crate::memory::PolarsMemory;
use crate::memory::RefusedRequest;
use crate::plan::{Note, Plan, Severity, Subject};
use crate::polars::target_status::TargetStatus;
use crate::reason::Reason;
use crate::report::Report;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{InstanceId, Millis, OfferingId, ScaleRequest, Target, Timestamp};
use ostler_scaling::polars::{Bounds, Question};
use serde::{Deserialize, Serialize};

/// The most names in one list. Before the providers have been listed, all of them have to be remembered.
const NAMES_MAX: usize = 100_000;
/// Five attempts that time out, and the pauses between them.
const RETRIED_FOR: Millis = Millis::secs(40);

/// Why a request is not accepted. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// Workers would have to go while some are protected, and the provider cannot choose which it terminates.
    CannotChoose { pool: OfferingId },
    /// Workers would have to go, and Ostler does not know one of those to keep: it could be any of them.
    UnknownWorker { name: InstanceId },
    /// It lists more names than can be remembered.
    TooManyNames,
}

/// The result of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// Accepted, or why not.
    pub answer: Result<(), Refusal>,
    /// What to commit before answering; `None` if nothing has changed.
    pub plan: Option<Plan>,
}

impl TargetStatus<'_> {
    /// Judges a request.
    pub fn accept(&self, request: &ScaleRequest) -> Verdict {
        if request.keep.len().max(request.delete.len()) > NAMES_MAX {
            return Verdict { answer: Err(Refusal::TooManyNames), plan: None };
        }
        let request = &self.by_our_names(request);
        self.with_assumed_records(|status| match status.blocked(request) {
            Some((offering, unknown)) => status.refuse(request, offering, unknown),
            None => status.take(request),
        })
    }

    /// Workers may register under the id of their machine (an EC2 instance id, the uid of a pod).
    fn by_our_names(&self, request: &ScaleRequest) -> ScaleRequest {
        let names = self.names();
        let own = |name: &InstanceId| names.of_machine(name.as_str()).unwrap_or(name).clone();
        let (keep, delete) =
            (request.keep.iter().map(own).collect(), request.delete.iter().map(own).collect());
        ScaleRequest { amount: request.amount, keep, delete }
    }

    fn take(&self, request: &ScaleRequest) -> Verdict {
        let (request, unknown) = self.known(request);
        let last = self.memory.polars.target.as_ref();
        let is_retry = last.is_some_and(|last| !last.fewer && self.is_retry(&request, last));
        let silent = last.is_some_and(|last| self.fell_silent(&request, last.accepted_at, is_retry));
        let grows = self.may_grow(&request);
        let surplus = self.workers() > request.keep.len().max(request.amount as usize);
        let fewer = !grows && (silent || surplus && !is_retry);
        let again = last.is_some_and(|last| last.request == request && !last.is_in_doubt);
        if again && self.memory.polars.refused.is_none() && !fewer {
            return Verdict { answer: Ok(()), plan: None };
        }
        let seq = last.map_or(1, |last| last.seq + 1);
        let mut notes = self.notes(&request, seq, unknown);
        notes.sort_by_key(|note| note.severity);
        let target = Some(Target { request, seq, accepted_at: self.now, fewer, is_in_doubt: false });
        let memory = crate::Memory {
            polars: PolarsMemory { target, found: None, refused: None },
            ..self.memory.clone()
        };
        Verdict { answer: Ok(()), plan: Some(self.plan(memory, notes)) }
    }

    /// A number above the scheduler's own size means that a query is about to start, on any worker that is free.
    fn may_grow(&self, request: &ScaleRequest) -> bool {
        let Some(last) = &self.memory.polars.target else { return request.amount > self.inherited() };
        let wants_free_workers = request.delete.is_empty() && request.amount as usize > request.keep.len();
        request.amount > last.request.amount || last.is_in_doubt && wants_free_workers
    }

    /// Might the scheduler only have missed the answer to the last request?
    fn is_retry(&self, request: &ScaleRequest, last: &Target) -> bool {
        request.amount == last.request.amount
            && request.delete.is_empty()
            && request.keep.is_superset(&last.request.keep)
            && self.now.since(last.accepted_at) <= RETRIED_FOR
    }

    /// How many workers are starting or running.
    fn workers(&self) -> usize {
        self.instances.iter().filter(|instance| stays(instance.state().name())).count()
    }

    /// How many workers an earlier store has launched. The scheduler may have read its size before any other was there.
    fn inherited(&self) -> u32 {
        let names = self.names();
        let workers = self.instances.iter().filter(|instance| stays(instance.state().name()));
        let inherited = workers.filter(|instance| self.memory.serial_of(names.of(instance)).is_none());
        u32::try_from(inherited.count()).unwrap_or(u32::MAX)
    }

    /// Has a worker that is not to be kept stopped answering since then, or will it be taken away? Then it makes a
    /// difference that the same is asked again: it may go now.
    fn fell_silent(&self, request: &ScaleRequest, since: Timestamp, is_retry: bool) -> bool {
        let names = self.names();
        let wait = self.policy.timeouts.node_missing;
        let silent = |i: &&&Instance| {
            let missing = self.memory.missing_since.get(i.id()).filter(|&&at| !is_retry || at >= since);
            let missing = missing.map(|&at| at + wait).filter(|&at| at <= self.now);
            let announced = self.memory.announced.get(i.id()).copied();
            missing.into_iter().chain(announced).any(|at| at >= since)
        };
        self.instances.iter().filter(silent).any(|instance| !request.keep.contains(names.of(instance)))
    }

    fn refuse(&self, request: &ScaleRequest, offering: OfferingId, unknown: Option<InstanceId>) -> Verdict {
        let (amount, kept) = (request.amount, request.keep.len());
        let refused = RefusedRequest {
            at: self.now,
            amount,
            kept,
            offering: offering.clone(),
            unknown: unknown.clone(),
        };
        let again = self.memory.polars.refused.as_ref().is_some_and(|last| last.is_like(&refused));
        let (why, reason) = match unknown {
            Some(name) => {
                (Refusal::UnknownWorker { name: name.clone() }, Reason::TargetNameUnknown { amount, name })
            }
            None => (
                Refusal::CannotChoose { pool: offering.clone() },
                Reason::TargetRefused { amount, pool: offering },
            ),
        };
        let mut memory = self.memory.clone();
        memory.polars.refused = Some(refused);
        let plan = (!again).then(|| self.plan(memory, alloc::vec![note(Severity::Warning, reason)]));
        Verdict { answer: Err(why), plan }
    }

    /// The offering that would have to shrink but must not, because a protected worker might go: its provider cannot
    /// choose, or Ostler does not know the worker.
    fn blocked(&self, request: &ScaleRequest) -> Option<(OfferingId, Option<InstanceId>)> {
        if request.keep.is_empty() {
            return None;
        }
        let (question, records) = self.question();
        let names = self.names();
        let Bounds { min, max } = Bounds::of(&question);
        let kept = |n: &usize| request.keep.contains(names.of(records[*n]));
        let blind = |n: &usize| {
            question.workers[*n]
                .offering
                .is_some_and(|offering| question.offerings[offering].provider_picks_victims)
        };
        let of = |wanted: &dyn Fn(&usize) -> bool| (0..question.workers.len()).filter(wanted).count();
        let surplus = question.workers.len().saturating_sub(request.amount.clamp(min, max) as usize);
        let known = self.known_names();
        let unknown =
            request.keep.iter().find(|name| !known.contains(*name) && !crate::Memory::may_have_issued(name));
        let listed = of(&|n| request.delete.contains(names.of(records[*n])));
        if let Some((unknown, last)) = unknown.zip(records.last()).filter(|_| surplus > listed) {
            return Some((last.offering().clone(), Some(unknown.clone())));
        }
        let free = of(&|n| !kept(n) && !blind(n));
        let in_danger = (0..question.workers.len()).rev().find(blind)?;
        (surplus > free).then(|| (records[in_danger].offering().clone(), None))
    }

    /// The request without unknown names, and those names.
    fn known(&self, request: &ScaleRequest) -> (ScaleRequest, Vec<InstanceId>) {
        if !self.all_seen() {
            return (request.clone(), Vec::new());
        }
        let known = self.known_names();
        // A worker that a listing has left out may be back in the next one.
        let may_exist = |name: &&InstanceId| known.contains(*name) || crate::Memory::may_have_issued(name);
        let keep: BTreeSet<InstanceId> = request.keep.iter().filter(may_exist).cloned().collect();
        let delete =
            request.delete.intersection(&known).filter(|name| !keep.contains(*name)).cloned().collect();
        let unknown =
            request.keep.union(&request.delete).filter(|name| !known.contains(*name)).cloned().collect();
        (ScaleRequest { amount: request.amount, keep, delete }, unknown)
    }

    fn notes(&self, request: &ScaleRequest, seq: u64, unknown: Vec<InstanceId>) -> Vec<Note> {
        let (question, _) = self.question();
        let Bounds { min, max } = Bounds::of(&Question { amount: Some(request.amount), ..question });
        let count = |names: &BTreeSet<_>| u32::try_from(names.len()).unwrap_or(u32::MAX);
        let (keep, delete) = (count(&request.keep), count(&request.delete));
        let to = request.amount.clamp(min, max);
        let mut notes = alloc::vec![note(
            Severity::Info,
            Reason::TargetAccepted { seq, amount: request.amount, keep, delete }
        )];
        if to != request.amount {
            notes.push(note(Severity::Info, Reason::TargetClamped { amount: request.amount, to, min, max }));
        }
        if keep > to {
            notes.push(note(Severity::Info, Reason::KeepWins { amount: to, keep }));
        }
        if !unknown.is_empty() {
            notes.push(note(Severity::Info, Reason::names_unknown(&unknown)));
        }
        notes
    }

    pub(crate) fn plan(&self, memory: crate::Memory, notes: Vec<Note>) -> Plan {
        let report = Report::empty(self.now);
        Plan {
            steps: Vec::new(),
            changed: Vec::new(),
            forgotten: Vec::new(),
            memory: Some(memory),
            notes,
            report,
        }
    }
}

fn note(severity: Severity, reason: Reason) -> Note {
    Note { subject: Subject::Workload, severity, reason }
}
