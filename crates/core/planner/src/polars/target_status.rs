//! The state of a Polars cluster, as a question for `scaling::polars`. The planner, new requests and the scale that the
//! scheduler sees all use the same question.

use crate::fleet::exists;
use crate::memory::Memory;
use crate::memory::former_offerings::former_offerings;
use crate::polars::worker_stays::WorkerStays;
use crate::snapshot::notices::Notices;
use crate::supply::health::OfferingHealth;
use crate::supply::{allowances, max_within};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, State};
use ostler_model::{
    CloudInstance, FailureClass, InstanceId, NodeId, Observed, Offering, OfferingIx, Policy, ProviderId,
    Scale, Timestamp, WorkloadId, WorkloadState,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::polars::{self, Bounds, Question, Worker};
use ostler_scaling::supply::Allowance;

/// What each provider lists.
pub type Listings = BTreeMap<ProviderId, Observed<Vec<CloudInstance>>>;

/// One workload at one moment, for requests from outside. Only Polars clusters have a scale.
#[derive(Debug)]
pub struct TargetStatus<'a> {
    /// The moment.
    pub now: Timestamp,
    /// Whose.
    pub workload: &'a WorkloadId,
    /// How it is scaled.
    pub policy: &'a Policy,
    /// Its offerings, in order of preference.
    pub offerings: &'a [Offering],
    /// What the planner remembers, the target among it.
    pub memory: &'a Memory,
    /// Its records, oldest first.
    pub instances: Vec<&'a Instance>,
    /// What the providers list, of other workloads too.
    pub listings: &'a Listings,
    /// The newest look at it.
    pub state: Option<&'a Observed<WorkloadState>>,
}

impl TargetStatus<'_> {
    /// The scale that the scheduler sees.
    pub fn scale(&self) -> Scale {
        self.with_assumed_records(|status| status.scale_on_record())
    }

    fn scale_on_record(&self) -> Scale {
        let (question, _) = self.question();
        let Bounds { min, max } = Bounds::of(&question);
        let available = u32::try_from(self.available()).unwrap_or(u32::MAX);
        // What is too many and may be busy counts until the scheduler asks for fewer. It would not if it did not know.
        let answer = polars::decide(&question);
        let stays = |(n, worker): &(usize, &Worker)| {
            (worker.stage == Stage::Up || !worker.unseen) && !answer.removals.contains_key(n)
        };
        let staying = question.workers.iter().enumerate().filter(stays).count();
        Scale { desired: answer.goal.max(u32::try_from(staying).unwrap_or(u32::MAX)), available, min, max }
    }

    /// The question, and which record each of its workers is.
    pub(crate) fn question(&self) -> (Question, Vec<&Instance>) {
        let (names, notices) = (self.names(), self.notices());
        let request = self.memory.polars.target.as_ref().map(|target| &target.request);
        let (mut workers, mut records) = (Vec::new(), Vec::new());
        for instance in &self.instances {
            let stage = match notices.stage(instance) {
                // The scheduler may give it a query before it is seen to be ready.
                Stage::Allocated | Stage::Installing => Stage::Up,
                stage => stage,
            };
            if stage > Stage::Up
                || self.is_written_off(instance)
                || self.memory.announced.contains_key(instance.id()) && !names.lists(instance)
            {
                continue;
            }
            let name = names.of(instance);
            let stays = self.memory.why_worker_stays(name, None, self.now);
            let keep = stays == Some(WorkerStays::Kept) || self.memory.overrides.keeps(instance);
            workers.push(Worker {
                offering: OfferingIx::find(self.offerings, |offering| offering.id == *instance.offering()),
                stage,
                keep,
                may_be_busy: stays.is_some(),
                listed: !keep && request.is_some_and(|request| request.delete.contains(name)),
                unseen: !self.is_seen(instance) || notices.cannot_end(instance),
            });
            records.push(*instance);
        }
        let instances = || self.instances.iter().copied();
        let state = self.state.and_then(|observed| observed.result.as_ref().ok());
        let former = former_offerings(self.offerings, self.memory, state, instances());
        let allowances = allowances(self.policy, self.offerings, &former, self.memory, self.now, instances());
        let offerings =
            OfferingIx::all(self.offerings.len()).map(|n| self.offering(n, &allowances)).collect();
        let amount = request.map(|request| request.amount).or(self.memory.polars.found);
        (Question { amount, max_total: self.policy.max_workers, allowances, offerings, workers }, records)
    }

    /// Is the worker overdue, or had it stopped answering before the last request? Then another takes its place, even if
    /// it cannot go yet.
    fn is_written_off(&self, instance: &Instance) -> bool {
        if self.memory.attempts.is_overdue(instance.id()) {
            let target = self.memory.polars.target.as_ref();
            return target.is_none_or(|target| !target.request.keep.contains(instance.name()));
        }

        let since = self.memory.missing_since.get(instance.id()).zip(self.memory.polars.target.as_ref());
        since.is_some_and(|(&since, target)| {
            since + self.policy.timeouts.node_missing < target.accepted_at
                && !target.request.keep.contains(instance.name())
        })
    }

    pub(crate) fn names(&self) -> Names<'_> {
        Names::of_listings(self.listings, self.workload)
    }

    fn notices(&self) -> Notices<'_> {
        Notices::of(self.listings, self.policy)
    }

    /// Names of existing workers: of live records and of listed machines.
    pub(crate) fn known_names(&self) -> BTreeSet<InstanceId> {
        let names = self.names();
        let live = self.instances.iter().filter(|i| !i.state().name().is_final());
        let mut known: BTreeSet<InstanceId> = live.map(|i| names.of(i).clone()).collect();
        known.extend(names.0.values().map(|name| (*name).clone()));
        known
    }

    /// Has every provider of its offerings been listed? Before that, an unknown name may still belong to a worker.
    pub(crate) fn all_seen(&self) -> bool {
        let seen = |offering: &Offering| {
            self.listings.get(&offering.pool.provider).is_some_and(|look| look.result.is_ok())
        };
        self.offerings.iter().all(seen)
    }

    /// Ready workers: those that run, answered at the newest look that saw anything, and will not be taken away.
    fn available(&self) -> usize {
        let seen = self.state.and_then(|look| look.result.as_ref().ok());
        let up: Option<BTreeSet<&NodeId>> =
            seen.map(|state| state.nodes.iter().filter(|n| n.status.is_up()).map(|n| &n.id).collect());
        let notices = self.notices();
        let ready = |i: &&&Instance| match i.state() {
            _ if notices.get(i).is_some() => false,
            State::Running { node, .. } => up.as_ref().is_none_or(|up| up.contains(node)),
            _ => false,
        };
        self.instances.iter().filter(ready).count()
    }

    pub(crate) fn is_seen(&self, instance: &Instance) -> bool {
        let of = self.offerings.iter().find(|offering| offering.id == *instance.offering());
        let ok = |look: &Observed<_>| look.result.is_ok();
        match of {
            Some(offering) => self.listings.get(&offering.pool.provider).is_some_and(ok),
            // Any provider may have the machines of a removed offering, so all listings must have succeeded.
            None => !self.listings.is_empty() && self.listings.values().all(ok),
        }
    }

    fn offering(&self, n: OfferingIx, allowances: &[Allowance]) -> polars::Offering {
        let offering = &self.offerings[n];
        let health = OfferingHealth { memory: self.memory, offering, policy: self.policy, now: self.now };
        let unavailable = health.closed();
        let seen = self.listings.get(&offering.pool.provider).is_some_and(|look| look.result.is_ok());
        let refusal = unavailable.as_ref().and_then(|one| one.refusal);
        let quota = refusal.is_some_and(|refusal| refusal.class == FailureClass::Quota);
        let there =
            self.instances.iter().filter(|i| *i.offering() == offering.id && !i.state().name().is_final());
        // The minimums of Polars hold for all pools together, so it is enough that one offering carries its pool's.
        let is_further_offering = offering.is_from_catalogue()
            && self.offerings[..n.0].iter().rev().any(|before| before.pool.name == offering.pool.name);
        let min = if is_further_offering { 0 } else { self.policy.min_at(offering, self.now) };
        // Other offerings may stand in for this minimum, so the limits that they use up must not lower it.
        let max = max_within(allowances, n, offering, || there.clone().count() + self.above_maximums())
            .max(min.min(offering.max));
        polars::Offering {
            min,
            max: if quota { max.min(self.existing(offering)) } else { max },
            unavailable: unavailable.is_some() || !seen,
            recently_failed: health.is_last_resort(),
            leaving: self.leaving(offering),
            provider_picks_victims: self
                .policy
                .polars()
                .is_some_and(|polars| polars.blind_pools.contains(&offering.id)),
        }
    }

    /// Workers above the maximum of their offering, or of a former offering, stay while they may be busy. The maximums of the other
    /// offerings must leave room for them in the total, or launches that the limits allow would be withdrawn as surplus.
    fn above_maximums(&self) -> usize {
        let above = |offering: &Offering| self.existing(offering).saturating_sub(offering.max) as usize;
        let is_of_former_offering =
            |i: &&&Instance| exists(i) && self.offerings.iter().all(|offering| offering.id != *i.offering());
        self.offerings.iter().map(above).sum::<usize>()
            + self.instances.iter().filter(is_of_former_offering).count()
    }

    fn leaving(&self, offering: &Offering) -> u32 {
        let notices = self.notices();
        let leaves = |i: &&&Instance| {
            *i.offering() == offering.id
                && exists(i)
                && (notices.stage(i) > Stage::Up || self.is_written_off(i))
        };
        u32::try_from(self.instances.iter().filter(leaves).count()).unwrap_or(u32::MAX)
    }

    /// Machines that an offering has or is about to get. With a quota, this is what it allows.
    fn existing(&self, offering: &Offering) -> u32 {
        let here = self.instances.iter().filter(|i| *i.offering() == offering.id && exists(i));
        u32::try_from(here.count()).unwrap_or(u32::MAX)
    }
}

/// The names of workers: the id of the record that their machine was launched for, which may not be its present one.
pub(crate) struct Names<'a>(BTreeMap<(&'a str, &'a str), &'a InstanceId>);

impl<'a> Names<'a> {
    pub(crate) fn of_listings(listings: &'a Listings, workload: &WorkloadId) -> Self {
        let machines = listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
        let named = machines.filter(|machine| machine.workload == *workload).filter_map(|machine| {
            let (name, _) = machine.launched_for.as_ref()?;
            Some(((machine.id.as_str(), machine.pool.as_str()), name))
        });
        Self(named.collect())
    }

    /// The name of the worker on the machine with this id, or with an id that ends with it: `aws:///zone/i-0abc`.
    pub(crate) fn of_machine(&self, id: &str) -> Option<&'a InstanceId> {
        let is_it = |machine: &str| machine == id || machine.rsplit('/').next() == Some(id);
        self.0.iter().find(|((machine, _), _)| is_it(machine)).map(|(_, name)| *name)
    }

    pub(crate) fn lists(&self, instance: &Instance) -> bool {
        instance
            .state()
            .cloud()
            .is_some_and(|cloud| self.0.contains_key(&(cloud.as_str(), instance.offering().as_str())))
    }

    pub(crate) fn of<'b>(&self, instance: &'b Instance) -> &'b InstanceId
    where
        'a: 'b,
    {
        let machine = instance.state().cloud().map(|cloud| (cloud.as_str(), instance.offering().as_str()));
        machine.and_then(|machine| self.0.get(&machine).copied()).unwrap_or_else(|| instance.name())
    }
}
