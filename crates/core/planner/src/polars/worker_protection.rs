//! Decides whether a Polars worker may be terminated. The protocol has no drain: the scheduler lists its busy workers
//! only when it sends a request, and that list is accurate only for a moment.
//!
//! The *target* is the scheduler's last accepted request. A worker is *released* once a request allows its termination.
//! A `Serial` is the key of Ostler's record of the worker's machine in the [`Draft`], the plan being built.

use crate::draft::{Draft, Serial};
use crate::memory::Memory;
use crate::polars::snapshot_view::WorkerNames;
use ostler_lifecycle::StateName;
use ostler_model::{InstanceId, Millis, Timestamp};

/// For this long after a scale-down request, the workers that it does not keep are assumed to run no query.
pub(crate) const KEEP_LIST_VALIDITY: Millis = Millis::secs(15);

/// Why a worker may not be terminated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protection {
    /// The last request lists the worker as one to keep.
    OnKeepList,
    /// There is no recent scale-down request, so the scheduler may have started a query on the worker.
    MayBeBusy,
}

impl Memory {
    /// Why the worker may not be terminated. `None` if it may, which requires all of the following:
    ///
    /// - The target is a scale-down request, and does not list the worker to keep.
    /// - The target is at most [`KEEP_LIST_VALIDITY`] old.
    /// - The target was accepted after `failed_at`: the time at which the worker stopped responding or got an
    ///   interruption notice. Callers pass `None` to skip this condition.
    pub(crate) fn worker_protection(
        &self,
        name: &InstanceId,
        failed_at: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Protection> {
        let Some(target) = &self.polars.target else { return Some(Protection::MayBeBusy) };
        if target.request.keep.contains(name) {
            return Some(Protection::OnKeepList);
        }

        let is_recent = now.since(target.accepted_at) <= KEEP_LIST_VALIDITY
            && failed_at.is_none_or(|failed_at| failed_at < target.accepted_at);
        if target.is_scale_down && is_recent { None } else { Some(Protection::MayBeBusy) }
    }
}

impl Draft<'_> {
    /// [`Memory::worker_protection`] for an instance record. Always `None` for other workloads than Polars.
    fn worker_protection(&self, serial: Serial, failed_at: Option<Timestamp>) -> Option<Protection> {
        let snapshot = self.snapshot;
        let instance = self.instances.get(&serial)?;
        snapshot.policy.polars()?;

        let names = WorkerNames::from_listings(&snapshot.listings, &snapshot.workload);
        self.memory.worker_protection(names.worker_name(instance), failed_at, snapshot.now)
    }

    /// Whether the last request lists the worker as one to keep.
    pub(crate) fn is_kept_by_scheduler(&self, serial: Serial) -> bool {
        self.worker_protection(serial, None) == Some(Protection::OnKeepList)
    }

    /// Whether the scheduler has asked to delete the worker, or has just requested a scale-down that does not keep it.
    pub(crate) fn is_released_by_scheduler(&self, serial: Serial) -> bool {
        let names = WorkerNames::from_listings(&self.snapshot.listings, &self.snapshot.workload);
        let name = names.worker_name(&self.instances[&serial]);
        self.memory.polars.target.as_ref().is_some_and(|target| target.request.delete.contains(name))
            || self.memory.worker_protection(name, None, self.snapshot.now).is_none()
    }

    /// Whether a request has arrived since the worker's termination began that neither scales down nor releases it.
    pub(crate) fn is_wanted_again(&self, serial: Serial) -> bool {
        let instance = &self.instances[&serial];
        let Some(target) = &self.memory.polars.target else { return false };

        let terminating = instance.history().iter().find(|entered| entered.state == StateName::Terminating);
        terminating.is_some_and(|entered| entered.at < target.accepted_at)
            && !target.is_scale_down
            && !self.is_released_by_scheduler(serial)
    }

    /// Whether a query may be running on a worker that stopped responding, or got an interruption notice, at `since`.
    /// Always `false` for other workloads than Polars.
    pub(crate) fn may_be_busy(&self, serial: Serial, since: Timestamp) -> bool {
        self.worker_protection(serial, Some(since)).is_some()
    }
}
