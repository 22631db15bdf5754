//! Accepts or refuses the scale requests of a Polars scheduler. A request has a number of workers, and lists of workers
//! to keep and to delete. The result is a plan that only stores the request; the next plan launches and removes
//! workers.
//!
//! The last accepted request is the *target*. A request *releases* a worker if it allows its termination. A worker's
//! name is the id of the record (Ostler's stored state of a machine) that it was launched for. An offering is one kind
//! of machine of a pool.

use crate::fleet::is_starting_or_running;
use crate::memory::PolarsMemory;
use crate::memory::RefusedRequest;
use crate::plan::{Note, Plan, Severity, Subject};
use crate::polars::snapshot_view::SnapshotView;
use crate::reason::Reason;
use crate::report::Report;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{InstanceId, Millis, OfferingId, ScaleRequest, Target, Timestamp};
use ostler_scaling::polars::{Bounds, ScalingInput};
use serde::{Deserialize, Serialize};

/// The most names in one list of a request. Until the providers have been listed, all names have to be stored.
const NAMES_MAX: usize = 100_000;
/// For how long the scheduler retries a request: five attempts that time out, and the pauses between them.
const RETRY_WINDOW: Millis = Millis::secs(40);

/// Why a request is refused. The previous request then stays in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The request removes workers and keeps others, but the provider cannot choose which machines it terminates.
    CannotChoose { pool: OfferingId },
    /// The request removes workers and keeps one that Ostler does not know, which could therefore be any of them.
    UnknownWorker { name: InstanceId },
    /// The request lists more names than can be stored.
    TooManyNames,
}

/// The outcome of a scale request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleOutcome {
    /// The response to send to the scheduler.
    pub response: Result<(), Refusal>,
    /// The plan to commit before responding. `None` if nothing has changed.
    pub plan: Option<Plan>,
}

/// Why a scale-down could terminate a worker that the request keeps.
struct UnsafeScaleDown {
    /// The offering that would have to shrink.
    offering: OfferingId,
    /// A worker to keep that Ostler does not know. `None` if the cause is a provider that cannot choose machines.
    unknown_worker: Option<InstanceId>,
}

impl SnapshotView<'_> {
    /// Accepts or refuses a request, and returns the plan that stores the outcome.
    pub fn handle_scale_request(&self, request: &ScaleRequest) -> ScaleOutcome {
        if request.keep.len().max(request.delete.len()) > NAMES_MAX {
            return ScaleOutcome { response: Err(Refusal::TooManyNames), plan: None };
        }

        let request = &self.resolve_machine_ids(request);
        // In shadow mode (a dry run), another autoscaler has launched the workers, so `view` has a temporary record
        // for each listed worker. Otherwise `view` is `self`.
        self.with_assumed_records(|view| match view.find_unsafe_scale_down(request) {
            Some(cause) => view.refuse(request, cause),
            None => view.store_request(request),
        })
    }

    /// Replaces machine ids by worker names. A worker may register under its EC2 instance id or the UID of its pod.
    fn resolve_machine_ids(&self, request: &ScaleRequest) -> ScaleRequest {
        let names = self.worker_names();
        let resolve = |name: &InstanceId| names.find_by_machine_id(name.as_str()).unwrap_or(name).clone();
        ScaleRequest {
            amount: request.amount,
            keep: request.keep.iter().map(resolve).collect(),
            delete: request.delete.iter().map(resolve).collect(),
        }
    }

    /// Accepts the request as the new target. The outcome has no plan if the request only repeats the target, and
    /// storing it again would have no effect.
    fn store_request(&self, request: &ScaleRequest) -> ScaleOutcome {
        let (request, unknown_names) = self.without_unknown_names(request);
        let last = self.memory.polars.target.as_ref();

        let is_scale_down = self.is_scale_down(&request, last);

        // A repeated request is stored again if it releases workers, or if it must clear a stored refusal or the flag
        // `reply_may_be_lost`.
        let is_repeated = last.is_some_and(|last| last.request == request && !last.reply_may_be_lost);
        if is_repeated && self.memory.polars.refused.is_none() && !is_scale_down {
            return ScaleOutcome { response: Ok(()), plan: None };
        }

        let seq = last.map_or(1, |last| last.seq + 1);
        let mut notes = self.acceptance_notes(&request, seq, unknown_names);
        notes.sort_by_key(|note| note.severity);
        let target =
            Some(Target { request, seq, accepted_at: self.now, is_scale_down, reply_may_be_lost: false });
        let memory = crate::Memory {
            polars: PolarsMemory { target, initial_workers: None, refused: None },
            ..self.memory.clone()
        };
        ScaleOutcome { response: Ok(()), plan: Some(self.memory_only_plan(memory, notes)) }
    }

    /// Whether the request is a scale-down, which releases the workers that it does not keep. That is so if there are
    /// surplus or newly failed workers, and no query is about to start. `last` is the current target.
    fn is_scale_down(&self, request: &ScaleRequest, last: Option<&Target>) -> bool {
        // Retrying a request that was no scale-down does not turn it into one, even if there are surplus workers.
        let is_retry = last.is_some_and(|last| !last.is_scale_down && self.is_retry(request, last));
        let has_failed_worker =
            last.is_some_and(|last| self.has_newly_failed_worker(request, last.accepted_at, is_retry));

        // A request for 2 workers that keeps 3 needs 3, so there is a surplus from the fourth worker on.
        let needed_workers = request.keep.len().max(request.amount as usize);
        let has_surplus = self.active_worker_count() > needed_workers;

        let has_workers_to_release = has_failed_worker || (has_surplus && !is_retry);
        !self.may_precede_query(request) && has_workers_to_release
    }

    /// Whether the request may exceed the size that the scheduler assumes. A query is then about to start, on any
    /// worker that is free.
    fn may_precede_query(&self, request: &ScaleRequest) -> bool {
        let Some(last) = &self.memory.polars.target else {
            return request.amount > self.inherited_worker_count();
        };

        // `reply_may_be_lost` is set if Ostler stalled just after accepting the last request. The size that the
        // scheduler assumes is then unknown, so any request for more workers than it keeps may be a scale-up.
        let wants_free_workers = request.delete.is_empty() && request.amount as usize > request.keep.len();
        request.amount > last.request.amount || (last.reply_may_be_lost && wants_free_workers)
    }

    /// Whether the scheduler may only be repeating its last request because it missed the response.
    fn is_retry(&self, request: &ScaleRequest, last: &Target) -> bool {
        request.amount == last.request.amount
            && request.delete.is_empty()
            && request.keep.is_superset(&last.request.keep)
            && self.now.since(last.accepted_at) <= RETRY_WINDOW
    }

    /// How many workers are starting or running.
    fn active_worker_count(&self) -> usize {
        self.instances.iter().filter(|instance| is_starting_or_running(instance.state().name())).count()
    }

    /// How many active workers were launched before Ostler's current state store was created. The scheduler may have
    /// read the cluster's size when only these existed.
    fn inherited_worker_count(&self) -> u32 {
        let names = self.worker_names();
        let workers =
            self.instances.iter().filter(|instance| is_starting_or_running(instance.state().name()));
        // `serial_of` is `None` for a name that the current store has not issued.
        let inherited =
            workers.filter(|instance| self.memory.serial_of(names.worker_name(instance)).is_none());
        u32::try_from(inherited.count()).unwrap_or(u32::MAX)
    }

    /// Whether a worker that the request does not keep has timed out or got an interruption notice since the last
    /// request. Even an identical request then has an effect, since it releases that worker.
    fn has_newly_failed_worker(
        &self,
        request: &ScaleRequest,
        last_request_at: Timestamp,
        is_retry: bool,
    ) -> bool {
        let names = self.worker_names();
        self.instances.iter().any(|instance| {
            let has_timed_out = self.memory.missing_since.get(instance.id()).is_some_and(|&missing_since| {
                let timeout_at = missing_since + self.policy.timeouts.node_missing;
                // A retry does not release a worker that was already missing at the original request.
                let request_covers_failure = !is_retry || missing_since >= last_request_at;
                request_covers_failure && (last_request_at..=self.now).contains(&timeout_at)
            });
            let has_new_notice =
                self.memory.interruption_notices.get(instance.id()).is_some_and(|&at| at >= last_request_at);
            (has_timed_out || has_new_notice) && !request.keep.contains(names.worker_name(instance))
        })
    }

    /// Refuses the request. The refusal is stored and logged, unless it repeats the last one.
    fn refuse(&self, request: &ScaleRequest, cause: UnsafeScaleDown) -> ScaleOutcome {
        let UnsafeScaleDown { offering, unknown_worker } = cause;
        let amount = request.amount;
        let refused = RefusedRequest {
            at: self.now,
            amount,
            kept: request.keep.len(),
            offering: offering.clone(),
            unknown: unknown_worker.clone(),
        };
        let (refusal, reason) = match unknown_worker {
            Some(name) => {
                (Refusal::UnknownWorker { name: name.clone() }, Reason::TargetNameUnknown { amount, name })
            }
            None => (
                Refusal::CannotChoose { pool: offering.clone() },
                Reason::TargetRefused { amount, pool: offering },
            ),
        };
        if self.memory.polars.refused.as_ref().is_some_and(|last| last.equals_except_time(&refused)) {
            return ScaleOutcome { response: Err(refusal), plan: None };
        }

        let mut memory = self.memory.clone();
        memory.polars.refused = Some(refused);
        let notes = alloc::vec![workload_note(Severity::Warning, reason)];
        ScaleOutcome { response: Err(refusal), plan: Some(self.memory_only_plan(memory, notes)) }
    }

    /// Checks whether carrying out the request could terminate a worker that it keeps. `None` if the request is safe.
    fn find_unsafe_scale_down(&self, request: &ScaleRequest) -> Option<UnsafeScaleDown> {
        if request.keep.is_empty() {
            return None;
        }
        let (input, records) = self.scaling_input();
        let names = self.worker_names();
        let Bounds { min, max } = Bounds::from_input(&input);
        let surplus = input.workers.len().saturating_sub(request.amount.clamp(min, max) as usize);

        // A name is unknown if no worker has it, and it does not have the form of Ostler's ids (`may_have_issued`).
        // An unknown name could be any worker. Only the workers that are listed for deletion are then safe to remove.
        let existing = self.existing_names();
        let unknown = request
            .keep
            .iter()
            .find(|name| !existing.contains(*name) && !crate::Memory::may_have_issued(name));
        let deletable =
            records.iter().filter(|record| request.delete.contains(names.worker_name(record))).count();
        if surplus > deletable
            && let (Some(unknown), Some(newest)) = (unknown, records.last())
        {
            return Some(UnsafeScaleDown {
                offering: newest.offering().clone(),
                unknown_worker: Some(unknown.clone()),
            });
        }

        // Some providers choose for themselves which machines they terminate. The surplus must fit in the other
        // offerings.
        let mut safely_removable = 0;
        let mut newest_at_risk = None;
        for (worker, record) in input.workers.iter().zip(&records) {
            if worker.offering.is_some_and(|offering| input.offerings[offering].provider_chooses_machine) {
                newest_at_risk = Some(record);
            } else if !request.keep.contains(names.worker_name(record)) {
                safely_removable += 1;
            }
        }
        let offering = newest_at_risk?.offering();
        (surplus > safely_removable)
            .then(|| UnsafeScaleDown { offering: offering.clone(), unknown_worker: None })
    }

    /// Returns the cleaned request, and the names in the original that no existing worker has. Until all providers have
    /// been listed, the request stays as it is. After that:
    ///
    /// - `keep` has only existing workers, and names that have the form of Ostler's ids.
    /// - `delete` has only existing workers that are not also in `keep`.
    fn without_unknown_names(&self, request: &ScaleRequest) -> (ScaleRequest, Vec<InstanceId>) {
        if !self.are_all_providers_listed() {
            return (request.clone(), Vec::new());
        }
        let existing = self.existing_names();

        // Keep any name that Ostler could have issued: a worker that one listing omits may be back in the next.
        let keep: BTreeSet<InstanceId> = request
            .keep
            .iter()
            .filter(|name| existing.contains(*name) || crate::Memory::may_have_issued(name))
            .cloned()
            .collect();
        let delete =
            request.delete.intersection(&existing).filter(|name| !keep.contains(*name)).cloned().collect();
        let unknown =
            request.keep.union(&request.delete).filter(|name| !existing.contains(*name)).cloned().collect();
        (ScaleRequest { amount: request.amount, keep, delete }, unknown)
    }

    /// The log entries for an accepted request: the request itself, and each way in which it is adjusted.
    fn acceptance_notes(
        &self,
        request: &ScaleRequest,
        seq: u64,
        unknown_names: Vec<InstanceId>,
    ) -> Vec<Note> {
        let amount = request.amount;
        let (input, _) = self.scaling_input();
        let Bounds { min, max } = Bounds::from_input(&ScalingInput { requested: Some(amount), ..input });
        let clamped = amount.clamp(min, max);
        let keep = u32::try_from(request.keep.len()).unwrap_or(u32::MAX);
        let delete = u32::try_from(request.delete.len()).unwrap_or(u32::MAX);

        let mut reasons = alloc::vec![Reason::TargetAccepted { seq, amount, keep, delete }];
        if clamped != amount {
            reasons.push(Reason::TargetClamped { amount, to: clamped, min, max });
        }
        if keep > clamped {
            reasons.push(Reason::KeepWins { amount: clamped, keep });
        }
        if !unknown_names.is_empty() {
            reasons.push(Reason::names_unknown(&unknown_names));
        }
        reasons.into_iter().map(|reason| workload_note(Severity::Info, reason)).collect()
    }

    /// A plan that changes no instance record, and only stores the memory and logs the notes.
    pub(crate) fn memory_only_plan(&self, memory: crate::Memory, notes: Vec<Note>) -> Plan {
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

fn workload_note(severity: Severity, reason: Reason) -> Note {
    Note { subject: Subject::Workload, severity, reason }
}
