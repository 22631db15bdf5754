//! Every "since" and "until" of the memory, and the only code of the planner that knows about clock jumps.

use super::unneeded::Clock;
use super::{KubeMemory, Memory, NodeMemory, OfferingMemory, PolarsMemory, RayMemory};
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
    /// Visits every timestamp of the past. The patterns name every field, so a new one does not compile until it is
    /// classified.
    #[rustfmt::skip]
    fn each_time(&mut self, mut visit: impl FnMut(Counts, &mut Timestamp)) {
        let Self {
            offerings, attempts, missing_since, spending, announced, overrides, ray, kube,
            polars: PolarsMemory { target, refused, found: _ },
            seed: _, serial: _, session: _, reported: _, last_launch: _, mark: _, sites: _,
            identity: _, known_offerings: _, on_trial: _,
        } = self;
        ray.each_time(&mut visit);
        kube.each_time(&mut visit);

        missing_since.values_mut().chain(announced.values_mut()).for_each(|time| visit(Counts::Observed, time));
        offerings.values_mut().flat_map(OfferingMemory::times_mut)
            .chain(target.as_mut().map(|one| &mut one.accepted_at))
            .chain(refused.as_mut().map(|one| &mut one.at))
            .chain(spending.as_mut().map(|one| &mut one.since))
            .chain(attempts.times_mut())
            .chain(overrides.paused_at.as_mut())
            .for_each(|time| visit(Counts::Always, time));
    }

    /// Takes times after `now` for now, see [`Instance::not_after`](ostler_lifecycle::Instance::not_after).
    pub fn not_after(&mut self, now: Timestamp) {
        if self.polars.target.as_ref().is_some_and(|target| target.accepted_at > now) {
            self.expire_request();
        }
        self.each_time(|_, time| *time = now.min(*time));
    }

    /// Leaves out a span in which nothing was observed: whatever must be seen for long enough was not seen in it.
    pub fn skip(&mut self, span: Millis, now: Timestamp) {
        self.ray.idle = None;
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
            self.kube.nodes.update_each(|_, node| {
                node.unready_since.take_if(|since| now.since(*since) >= policy.unready);
            });
            self.missing_since.retain(|_, since| now.since(*since) < policy.unready);
        }
        if policy.polars().is_some() {
            self.announced.values_mut().for_each(|since| *since = now);
        }
    }
}

impl OfferingMemory {
    #[rustfmt::skip]
    fn times_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let Self { shortage, smaller, timed_out_at, pending_unneeded_since, late: _ } = self;
        timed_out_at.iter_mut().chain(pending_unneeded_since)
            .chain(shortage.as_mut().map(|one| &mut one.at))
            .chain(smaller.as_mut().map(|one| &mut one.at))
    }
}

impl RayMemory {
    #[rustfmt::skip]
    fn each_time(&mut self, visit: &mut impl FnMut(Counts, &mut Timestamp)) {
        let Self {
            needed_until, unneeded_since, passed_over, fragmented_since, underused, growth, idle,
            measured: _, needed: _, task_retries: _,
        } = self;
        fragmented_since.values_mut().chain(unneeded_since.values_mut())
            .chain(underused.values_mut().map(|one| &mut one.since))
            .chain(passed_over.values_mut().map(|one| &mut one.since))
            .for_each(|time| visit(Counts::Observed, time));
        needed_until.values_mut().chain(growth.times_mut())
            .chain(idle.iter_mut().flat_map(|one| one.warned_at.iter_mut().chain([&mut one.since])))
            .for_each(|time| visit(Counts::Always, time));
    }
}

impl KubeMemory {
    #[rustfmt::skip]
    fn each_time(&mut self, visit: &mut impl FnMut(Counts, &mut Timestamp)) {
        let Self {
            nodes, changes, healed_at, recent_drains, learned, not_taken, growth, turn,
            last_moves, partition: _, seats: _, retired: _,
        } = self;
        nodes.update_each(|_, node| node.each_time(visit));

        healed_at.iter_mut()
            .chain(changes.iter_mut().map(|one| &mut one.progress_at))
            .for_each(|time| visit(Counts::Observed, time));
        growth.times_mut()
            .chain(learned.values_mut().filter_map(|one| one.vacant_since.as_mut()))
            .chain(not_taken.iter_mut().map(|one| &mut one.at))
            .chain(last_moves.values_mut().flat_map(|one| [&mut one.at, &mut one.bounced_at]))
            .chain(recent_drains.iter_mut().map(|one| &mut one.at))
            .chain(turn.as_mut().map(|one| &mut one.at))
            .for_each(|time| visit(Counts::Always, time));
    }
}

impl NodeMemory {
    fn each_time(&mut self, visit: &mut impl FnMut(Counts, &mut Timestamp)) {
        let Self {
            unneeded,
            overspend,
            unready_since,
            broken_since,
            drain_failed_at,
            failed_drains,
            released_at,
            most_devices: _,
        } = self;

        // A timer that runs down ends in the future, so `not_after` would erase it. It caps its time itself.
        if let Some(Clock::Runs { since }) = unneeded.as_mut().map(|timer| &mut timer.clock) {
            visit(Counts::Observed, since);
        }
        for time in unready_since
            .iter_mut()
            .chain(broken_since)
            .chain(overspend.iter_mut().flat_map(|one| [&mut one.since, &mut one.at]))
        {
            visit(Counts::Observed, time);
        }
        for time in drain_failed_at
            .iter_mut()
            .chain(released_at)
            .chain(failed_drains.as_mut().map(|failed| &mut failed.at))
        {
            visit(Counts::Always, time);
        }
    }
}
