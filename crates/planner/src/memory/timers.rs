//! Every "since" and "until" of the memory, and the only code of the planner that knows about clock jumps.

use super::{KubeMemory, Memory, OfferingMemory};
use alloc::collections::BTreeMap;
use core::ops::{Deref, DerefMut};
use ostler_model::{Millis, Policy, Timestamp};
use serde::{Deserialize, Serialize};

/// Since when a condition has held, for each node or record for which it does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timers<K: Ord>(BTreeMap<K, Timestamp>);

impl<K: Ord> Timers<K> {
    /// The condition holds for exactly these keys. Their timers start or keep running, and all others stop.
    pub(crate) fn observe(&mut self, holds: impl IntoIterator<Item = K>, now: Timestamp) {
        let since = |key: K| {
            let since = self.0.get(&key).copied().unwrap_or(now);
            (key, since)
        };
        self.0 = holds.into_iter().map(since).collect();
    }

    /// For how long the condition has held, if it does.
    pub fn elapsed(&self, key: &K, now: Timestamp) -> Option<Millis> {
        self.0.get(key).map(|&since| now.since(since))
    }

    /// Is no timer running?
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<K: Ord> Default for Timers<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Deref for Timers<K> {
    type Target = BTreeMap<K, Timestamp>;
    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<K: Ord> DerefMut for Timers<K> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

/// Which time counts toward a timer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Counts {
    /// Only the time in which Ostler observed the workload.
    Observed,
    /// All of it.
    Always,
}

impl Memory {
    /// Visits every timestamp of the past. The patterns name every field, so a new one does not compile until it is classified.
    #[rustfmt::skip]
    fn each_time(&mut self, mut visit: impl FnMut(Counts, &mut Timestamp)) {
        let Self {
            offerings, needed_until, passed_over, fragmented_since, missing_since, spending, idle, announced, target,
            refused, kube, growth, trials, unneeded_since: never_needed,
            seed: _, serial: _, session: _, needed: _, reported: _, overrides: _, found: _, last_launch: _,
            mark: _, sites: _, identity: _, measured: _, known_offerings: _, on_trial: _, task_retries: _,
        } = self;
        let KubeMemory {
            // These times are in the future, so `not_after` would erase them. `wastes_since` caps them instead.
            waste_fades_at: _, long_waits: _,
            unneeded_since, unready_since, drain_failed, disruptions, not_taken, replacing, turn, consolidation, other_consolidations,
            broken_since, growth: pod_growth, devices: _, used: _, moves: _, seats: _,
            failed_drains, learned, healed_at, partition: _,
        } = kube;
        [unneeded_since, unready_since, broken_since, fragmented_since].into_iter().flat_map(|timers| timers.values_mut())
            .chain([missing_since, announced, never_needed].into_iter().flat_map(|timers| timers.values_mut()))
            .chain(healed_at.as_mut())
            .chain(passed_over.values_mut().map(|one| &mut one.since))
            .chain(replacing.iter_mut().map(|one| &mut one.since))
            .chain(consolidation.iter_mut().chain(other_consolidations).map(|one| &mut one.since))
            .for_each(|time| visit(Counts::Observed, time));
        let offerings = offerings.values_mut().flat_map(|offering| {
            let OfferingMemory { refusal, shortage, losses, smaller, timed_out_at, pending_unneeded_since, reclaimed_at, late: _ } = offering;
            timed_out_at.iter_mut().chain(pending_unneeded_since).chain(reclaimed_at)
                .chain(refusal.as_mut().map(|one| &mut one.at))
                .chain(shortage.as_mut().map(|one| &mut one.at))
                .chain(losses.as_mut().map(|one| &mut one.at))
                .chain(smaller.as_mut().map(|one| &mut one.at))
        });
        offerings.chain([needed_until, drain_failed].into_iter().flat_map(|timers| timers.values_mut()))
            .chain(target.as_mut().map(|one| &mut one.accepted_at))
            .chain(refused.as_mut().map(|one| &mut one.at))
            .chain(spending.as_mut().map(|one| &mut one.since))
            .chain(idle.iter_mut().flat_map(|one| one.warned_at.iter_mut().chain([&mut one.since])))
            .chain(trials.values_mut().map(|one| &mut one.at))
            .chain(failed_drains.values_mut().map(|one| &mut one.at))
            .chain(learned.values_mut().filter_map(|one| one.vacant_since.as_mut()))
            .chain(not_taken.iter_mut().map(|one| &mut one.at))
            .chain(disruptions.iter_mut().map(|one| &mut one.at))
            .chain(growth.times_mut().chain(pod_growth.times_mut()))
            .chain(turn.as_mut().map(|one| &mut one.at))
            .for_each(|time| visit(Counts::Always, time));
    }

    /// Takes times after `now` for now, see [`Instance::not_after`](ostler_lifecycle::Instance::not_after).
    pub fn not_after(&mut self, now: Timestamp) {
        if self.target.as_ref().is_some_and(|target| target.accepted_at > now) {
            self.expire_request();
        }
        self.each_time(|_, time| *time = now.min(*time));
    }

    /// Leaves out a span in which nothing was observed: whatever must be seen for long enough was not seen in it.
    pub fn skip(&mut self, span: Millis, now: Timestamp) {
        self.idle = None;
        self.expire_request();
        self.each_time(|counts, time| {
            if counts == Counts::Observed {
                *time = now.min(*time + span);
            }
        });
    }

    /// After a restart, timers that can end running work start again. The clock may just have been set forward.
    pub fn restart_timeouts(&mut self, policy: &Policy, now: Timestamp) {
        if let Some(policy) = policy.kubernetes() {
            self.kube.unready_since.retain(|_, since| now.since(*since) < policy.unready);
            self.missing_since.retain(|_, since| now.since(*since) < policy.unready);
        }
        if policy.polars().is_some() {
            self.announced.values_mut().for_each(|since| *since = now);
        }
    }
}
