//! May a Polars worker go? The protocol has no drain. The scheduler names its busy workers only with a request, and that
//! list is true only for a moment.

use crate::draft::{Draft, Serial};
use crate::memory::Memory;
use crate::polars::target_status::Names;
use ostler_lifecycle::StateName;
use ostler_model::{InstanceId, Millis, Timestamp};

/// For so long after a request for fewer workers, those that it does not keep have no query.
pub(crate) const FRESH: Millis = Millis::secs(15);

/// Why a worker may not be terminated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkerStays {
    /// The last request names it as one to keep.
    Kept,
    /// The scheduler has not just asked for fewer workers, so it may have started a query on this one.
    MayBeBusy,
}

impl Memory {
    /// `None` if the worker may go. For one that has been silent or announced to end `since` some time, only a later
    /// request counts.
    pub(crate) fn why_worker_stays(
        &self,
        name: &InstanceId,
        since: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<WorkerStays> {
        let Some(target) = &self.polars.target else { return Some(WorkerStays::MayBeBusy) };
        if target.request.keep.contains(name) {
            return Some(WorkerStays::Kept);
        }
        let is_fresh = now.since(target.accepted_at) <= FRESH && since < Some(target.accepted_at);
        (!(target.fewer && is_fresh)).then_some(WorkerStays::MayBeBusy)
    }
}

impl Draft<'_> {
    fn why_worker_stays(&self, serial: Serial, since: Option<Timestamp>) -> Option<WorkerStays> {
        let (snapshot, instance) = (self.snapshot, self.instances.get(&serial)?);
        snapshot.policy.polars()?;
        let names = Names::of_listings(&snapshot.listings, &snapshot.workload);
        self.memory.why_worker_stays(names.of(instance), since, snapshot.now)
    }

    /// Did the last request name this worker to keep?
    pub(crate) fn is_protected(&self, serial: Serial) -> bool {
        self.why_worker_stays(serial, None) == Some(WorkerStays::Kept)
    }

    /// Has the scheduler just asked for fewer workers, or asked to delete this one?
    pub(crate) fn is_released(&self, serial: Serial) -> bool {
        let names = Names::of_listings(&self.snapshot.listings, &self.snapshot.workload);
        let name = names.of(&self.instances[&serial]);
        self.memory.polars.target.as_ref().is_some_and(|target| target.request.delete.contains(name))
            || self.memory.why_worker_stays(name, None, self.snapshot.now).is_none()
    }

    /// Has a request come since this worker's termination began, which does not give it up?
    pub(crate) fn is_wanted_again(&self, serial: Serial) -> bool {
        let (instance, Some(target)) = (&self.instances[&serial], &self.memory.polars.target) else {
            return false;
        };
        let began = instance.history().iter().find(|entered| entered.state == StateName::Terminating);
        began.is_some_and(|began| began.at < target.accepted_at) && !target.fewer && !self.is_released(serial)
    }

    /// May a query run on this worker, which has not answered or is to end since then?
    pub(crate) fn may_be_busy(&self, serial: Serial, since: Timestamp) -> bool {
        self.why_worker_stays(serial, Some(since)).is_some()
    }
}
