//! Defines [`SnapshotView`], and builds from it the input of `polars::decide`, the scaling policy for Polars clusters.
//! The planner, the handling of new requests and the worker counts that are reported to the Polars scheduler all use
//! this input, so that they agree.
//!
//! An *instance record* is Ostler's stored state of one machine, and `cloud` is the provider's id of that machine. An
//! *offering* is one kind of machine of a pool. The *target* is the scheduler's last accepted request, which has a
//! number of workers and lists of workers to keep and to delete.
//!
//! A *listing* is a provider's list of its machines. [`Notices`] indexes what the listings say about single machines:
//! that one is about to be interrupted, or that the provider would refuse to terminate it. `Notices::stage` is the
//! lifecycle stage of a record, except that a machine with an interruption notice is at least `Draining`.

use crate::fleet::is_launched;
use crate::memory::Memory;
use crate::memory::former_offerings::former_offerings;
use crate::polars::worker_protection::Protection;
use crate::snapshot::notices::Notices;
use crate::supply::health::OfferingHealth;
use crate::supply::{max_within_limits, weighted_limits};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, State};
use ostler_model::{
    CloudInstance, FailureClass, InstanceId, NodeId, Observed, Offering, OfferingIx, Policy, ProviderId,
    Scale, Timestamp, WorkloadId, WorkloadState,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::limits::WeightedLimit;
use ostler_scaling::polars::{self, Bounds, ScalingInput, Worker};

/// The most recent listing of each provider's machines.
pub type Listings = BTreeMap<ProviderId, Observed<Vec<CloudInstance>>>;

/// A borrowed view of one workload at one moment, like a [`Snapshot`](crate::Snapshot) without the copying. Operator
/// commands for any kind of workload are evaluated on it too, but the methods in this file are for Polars clusters.
#[derive(Debug)]
pub struct SnapshotView<'a> {
    pub now: Timestamp,
    pub workload: &'a WorkloadId,
    /// The workload's configuration.
    pub policy: &'a Policy,
    /// The workload's offerings, in order of preference.
    pub offerings: &'a [Offering],
    /// The state that the planner keeps between plans, which includes the last accepted request.
    pub memory: &'a Memory,
    /// The workload's instance records, oldest first.
    pub instances: Vec<&'a Instance>,
    /// The providers' listings, which include the machines of other workloads.
    pub listings: &'a Listings,
    /// The most recent observation of the workload. `None` before the first.
    pub state: Option<&'a Observed<WorkloadState>>,
}

impl SnapshotView<'_> {
    /// The desired, available, minimum and maximum numbers of workers, as reported to the scheduler.
    pub fn scale(&self) -> Scale {
        // In shadow mode (a dry run), another autoscaler has launched the workers, so `view` has a temporary record
        // for each listed worker. Otherwise `view` is `self`.
        self.with_assumed_records(|view| view.scale_from_records())
    }

    /// The result of [`Self::scale`], counting only the workers that have an instance record in this view.
    fn scale_from_records(&self) -> Scale {
        let (input, _) = self.scaling_input();
        let Bounds { min, max } = Bounds::from_input(&input);
        let available = u32::try_from(self.ready_worker_count()).unwrap_or(u32::MAX);

        // Surplus workers that may be busy count as desired. Only a scale-down request can release them, and the
        // scheduler would not send one if it did not know about them.
        let decision = polars::decide(&input);
        let remaining = input.workers.iter().enumerate().filter(|(index, worker)| {
            // A worker that is not running yet counts only while its provider can be reached.
            let is_expected_to_run = worker.stage == Stage::Running || !worker.cannot_be_terminated;
            is_expected_to_run && !decision.removals.contains_key(index)
        });
        let remaining = u32::try_from(remaining.count()).unwrap_or(u32::MAX);
        Scale { desired: decision.goal.max(remaining), available, min, max }
    }

    /// Returns the input of `polars::decide` and, by the same index as its workers, their instance records.
    pub(crate) fn scaling_input(&self) -> (ScalingInput, Vec<&Instance>) {
        let names = self.worker_names();
        let notices = self.notices();
        let request = self.memory.polars.target.as_ref().map(|target| &target.request);

        let mut workers = Vec::new();
        let mut records = Vec::new();
        for instance in &self.instances {
            let stage = match notices.stage(instance) {
                // The scheduler may give a worker a query before Ostler has observed that it is ready.
                Stage::Allocated | Stage::Installing => Stage::Running,
                stage => stage,
            };
            if is_shutting_down(stage)
                || self.is_presumed_dead(instance)
                || self.is_gone_after_interruption(instance, &names)
            {
                continue;
            }

            // There are two levels of protection. A worker must stay if the target lists it to keep, or if an operator
            // has protected it or paused removals. Any other worker may be busy, unless the target is a recent
            // scale-down request.
            let name = names.worker_name(instance);
            let unresponsive_since = None;
            let protection = self.memory.worker_protection(name, unresponsive_since, self.now);
            let must_stay =
                protection == Some(Protection::OnKeepList) || self.memory.overrides.forbids_removal(instance);

            let cannot_be_terminated =
                !self.is_provider_reachable(instance) || notices.cannot_terminate(instance);
            workers.push(Worker {
                offering: OfferingIx::find(self.offerings, |offering| offering.id == *instance.offering()),
                stage,
                protected: must_stay,
                may_be_busy: protection.is_some(),
                delete_requested: !must_stay && request.is_some_and(|request| request.delete.contains(name)),
                cannot_be_terminated,
            });
            records.push(*instance);
        }

        // Find what remains of the limits that all offerings share, such as total CPUs or cost. The machines of
        // former offerings, which were removed from the configuration, still count toward these limits.
        let instances = self.instances.iter().copied();
        let state = self.state.and_then(|observed| observed.result.as_ref().ok());
        let former = former_offerings(self.offerings, self.memory, state, instances.clone());
        let limits = weighted_limits(self.policy, self.offerings, &former, self.memory, self.now, instances);
        let offerings = OfferingIx::all(self.offerings.len())
            .map(|index| self.describe_offering(index, &limits))
            .collect();
        let input = ScalingInput {
            // Before the first request, maintain the number of workers that already existed.
            requested: request.map(|request| request.amount).or(self.memory.polars.initial_workers),
            max_total: self.policy.max_workers,
            weighted_limits: limits,
            offerings,
            workers,
        };
        (input, records)
    }

    /// Whether the worker has had an interruption notice, and its provider no longer lists its machine.
    fn is_gone_after_interruption(&self, instance: &Instance, names: &WorkerNames<'_>) -> bool {
        self.memory.interruption_notices.contains_key(instance.id()) && !names.has_machine_of(instance)
    }

    /// Whether the worker should be replaced, even if it cannot be terminated yet. A worker that the target lists to
    /// keep is never presumed dead. Any other worker is, in two cases:
    ///
    /// - It is overdue in starting.
    /// - It had not responded for longer than the timeout `node_missing` when the target was accepted.
    fn is_presumed_dead(&self, instance: &Instance) -> bool {
        let target = self.memory.polars.target.as_ref();
        if self.memory.attempts.is_overdue(instance.id()) {
            return target.is_none_or(|target| !target.request.keep.contains(instance.name()));
        }

        let Some(target) = target else { return false };
        let Some(&missing_since) = self.memory.missing_since.get(instance.id()) else { return false };
        missing_since + self.policy.timeouts.node_missing < target.accepted_at
            && !target.request.keep.contains(instance.name())
    }

    pub(crate) fn worker_names(&self) -> WorkerNames<'_> {
        WorkerNames::from_listings(self.listings, self.workload)
    }

    fn notices(&self) -> Notices<'_> {
        Notices::from_listings(self.listings, self.policy)
    }

    /// The names of all existing workers, whether they have a live instance record or only a listed machine.
    pub(crate) fn existing_names(&self) -> BTreeSet<InstanceId> {
        let names = self.worker_names();
        let live = self.instances.iter().filter(|instance| !instance.state().name().is_final());
        let mut existing: BTreeSet<InstanceId> =
            live.map(|instance| names.worker_name(instance).clone()).collect();
        existing.extend(names.by_machine.values().map(|name| (*name).clone()));
        existing
    }

    /// Whether the providers of all offerings have been listed. Until then, an unknown name may still belong to a
    /// worker.
    pub(crate) fn are_all_providers_listed(&self) -> bool {
        self.offerings.iter().all(|offering| self.is_provider_listed(offering))
    }

    fn is_provider_listed(&self, offering: &Offering) -> bool {
        self.listings.get(&offering.pool.provider).is_some_and(|listing| listing.result.is_ok())
    }

    /// Whether the last listing of the instance's provider has succeeded.
    pub(crate) fn is_provider_reachable(&self, instance: &Instance) -> bool {
        match self.offerings.iter().find(|offering| offering.id == *instance.offering()) {
            Some(offering) => self.is_provider_listed(offering),
            // Any provider may have the machines of a removed offering, so all listings must have succeeded.
            None => !self.listings.is_empty() && self.listings.values().all(|listing| listing.result.is_ok()),
        }
    }

    /// How many workers are running, have no interruption notice, and responded in the last observation. If that
    /// observation failed, the instance records alone decide.
    fn ready_worker_count(&self) -> usize {
        let state = self.state.and_then(|observed| observed.result.as_ref().ok());
        let responding: Option<BTreeSet<&NodeId>> = state.map(|state| {
            state.nodes.iter().filter(|node| node.status.is_up()).map(|node| &node.id).collect()
        });
        let notices = self.notices();

        let ready = self.instances.iter().filter(|instance| {
            let State::Running { node, .. } = instance.state() else { return false };
            notices.termination_notice(instance).is_none()
                && responding.as_ref().is_none_or(|nodes| nodes.contains(node))
        });
        ready.count()
    }

    /// The current bounds and availability of one offering. `limits` is what remains of the shared limits.
    fn describe_offering(&self, index: OfferingIx, limits: &[WeightedLimit]) -> polars::Offering {
        let offering = &self.offerings[index];
        let health = OfferingHealth { memory: self.memory, offering, policy: self.policy, now: self.now };
        let backoff = health.active_backoff();

        // For Polars, the minimums of all offerings are added up. So in a pool with `requirements`, which has many
        // offerings, only the first gets the pool's minimum.
        let is_later_offering_of_pool = offering.is_from_catalogue()
            && self.offerings[..index.0].iter().rev().any(|earlier| earlier.pool.name == offering.pool.name);
        let min = if is_later_offering_of_pool { 0 } else { self.policy.min_at(offering, self.now) };

        // The scheduler understands only numbers of workers, so convert the shared limits into one. With 3 live workers
        // and CPUs left for 2 more, the result is 5, or the configured maximum if that is lower. See
        // `count_above_maximums` for the workers that are added to this.
        let live = self
            .instances
            .iter()
            .filter(|instance| *instance.offering() == offering.id && !instance.state().name().is_final());
        let max_by_limits =
            max_within_limits(limits, index, offering, || live.clone().count() + self.count_above_maximums());

        // The shared limits never push the maximum below the minimum. For example, a pool's minimum of 4 may be met by
        // workers of its second offering, which use up the limits. `max_by_limits` of its first offering is then 0, and
        // would cancel the minimum.
        let effective_min = min.min(offering.max);
        let mut max = max_by_limits.max(effective_min);

        // After a quota error, the machines that exist are all that the quota allows.
        let refusal = backoff.as_ref().and_then(|backoff| backoff.refusal);
        if refusal.is_some_and(|refusal| refusal.class == FailureClass::Quota) {
            max = max.min(self.count_existing(offering));
        }

        polars::Offering {
            min,
            max,
            is_launch_paused: backoff.is_some() || !self.is_provider_listed(offering),
            // An offering that is sold out or has failed recently is used only if no other can launch.
            recently_failed: health.is_last_resort(),
            terminating: self.count_terminating(offering),
            // An offering is untargetable if its provider cannot be told which machine to terminate.
            provider_chooses_machine: self
                .policy
                .polars()
                .is_some_and(|polars| polars.untargetable_offerings.contains(&offering.id)),
        }
    }

    /// How many workers exceed the maximum of their offering, or belong to an offering that is no longer configured.
    ///
    /// These workers stay while they may be busy, so they are added to the maximums that the shared limits give. For
    /// example, the limits allow 10 workers, and offering A has 4 but a maximum of 2. Offering B may launch 6. If its
    /// maximum were 6, the maximums would add up to 8, and 2 of its launches would be withdrawn as surplus. So B gets a
    /// maximum of 6 + 2.
    fn count_above_maximums(&self) -> usize {
        let above_maximum: usize = self
            .offerings
            .iter()
            .map(|offering| self.count_existing(offering).saturating_sub(offering.max) as usize)
            .sum();
        let unconfigured = self.instances.iter().filter(|instance| {
            is_launched(instance) && self.offerings.iter().all(|offering| offering.id != *instance.offering())
        });
        above_maximum + unconfigured.count()
    }

    /// How many machines of the offering still exist, but are being terminated or are presumed dead.
    fn count_terminating(&self, offering: &Offering) -> u32 {
        let notices = self.notices();
        let terminating = self.instances.iter().filter(|instance| {
            *instance.offering() == offering.id
                && is_launched(instance)
                && (is_shutting_down(notices.stage(instance)) || self.is_presumed_dead(instance))
        });
        u32::try_from(terminating.count()).unwrap_or(u32::MAX)
    }

    /// How many machines of the offering exist or have been requested.
    fn count_existing(&self, offering: &Offering) -> u32 {
        let existing = self
            .instances
            .iter()
            .filter(|instance| *instance.offering() == offering.id && is_launched(instance));
        u32::try_from(existing.count()).unwrap_or(u32::MAX)
    }
}

/// Whether a machine in this stage is draining or being terminated. Those are the stages after `Running`.
fn is_shutting_down(stage: Stage) -> bool {
    stage > Stage::Running
}

/// The names by which the scheduler knows its workers. A worker is named after the instance record for which its
/// machine was launched, which may not be the machine's current record.
pub(crate) struct WorkerNames<'a> {
    /// The name of each listed machine, by the provider's id of the machine and by its offering.
    by_machine: BTreeMap<(&'a str, &'a str), &'a InstanceId>,
}

impl<'a> WorkerNames<'a> {
    pub(crate) fn from_listings(listings: &'a Listings, workload: &WorkloadId) -> Self {
        let machines = listings.values().filter_map(|listing| listing.result.as_ref().ok()).flatten();
        let named = machines.filter(|machine| machine.workload == *workload).filter_map(|machine| {
            let (name, _) = machine.launched_for.as_ref()?;
            Some(((machine.id.as_str(), machine.offering.as_str()), name))
        });
        Self { by_machine: named.collect() }
    }

    /// The name of the worker on the machine with this id. The id `i-0abc` also matches `aws:///zone/i-0abc`.
    pub(crate) fn find_by_machine_id(&self, id: &str) -> Option<&'a InstanceId> {
        self.by_machine
            .iter()
            .find(|((machine_id, _), _)| *machine_id == id || machine_id.rsplit('/').next() == Some(id))
            .map(|(_, name)| *name)
    }

    /// Whether a provider lists the instance's machine with a worker name.
    pub(crate) fn has_machine_of(&self, instance: &Instance) -> bool {
        instance.state().cloud_id().is_some_and(|cloud| {
            self.by_machine.contains_key(&(cloud.as_str(), instance.offering().as_str()))
        })
    }

    /// The name of the instance's worker. If its machine is not listed, returns the name in the instance record.
    pub(crate) fn worker_name<'b>(&self, instance: &'b Instance) -> &'b InstanceId
    where
        'a: 'b,
    {
        let key = instance.state().cloud_id().map(|cloud| (cloud.as_str(), instance.offering().as_str()));
        key.and_then(|key| self.by_machine.get(&key).copied()).unwrap_or_else(|| instance.name())
    }
}
