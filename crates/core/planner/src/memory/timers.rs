//! Timers in the state that the planner keeps between plans ([`Memory`]), and their adjustment after a clock jump or a
//! gap in observation. No other code in the planner needs to know about either.

use super::unneeded::TimerState;
use super::{KubeMemory, Memory, NodeMemory, OfferingMemory, PolarsMemory, RayMemory};
use alloc::collections::BTreeMap;
use core::ops::{Deref, DerefMut};
use ostler_model::{Millis, Policy, Timestamp};
use serde::{Deserialize, Serialize};

/// For each node or instance that meets some condition, since when it has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timers<K: Ord>(BTreeMap<K, Timestamp>);

impl<K: Ord> Timers<K> {
    /// Starts or continues the timers of the `active` keys, and stops all others.
    pub(crate) fn observe(&mut self, active: impl IntoIterator<Item = K>, now: Timestamp) {
        let mut timers = BTreeMap::new();
        for key in active {
            let since = self.0.get(&key).copied().unwrap_or(now);
            timers.insert(key, since);
        }
        self.0 = timers;
    }

    /// For how long the key's timer has been running. `None` if it is not running.
    pub fn elapsed(&self, key: &K, now: Timestamp) -> Option<Millis> {
        self.0.get(key).map(|&since| now.since(since))
    }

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
enum TimeBase {
    /// Only the time during which Ostler observed the workload.
    Observed,
    /// All elapsed time.
    WallClock,
}

impl Memory {
    /// Replaces timestamps after `now` by `now`. They were taken before the clock was set back, and would make their
    /// timeouts last too long.
    pub fn clamp_times_to(&mut self, now: Timestamp) {
        // The age of the last Polars request is then unknown, so it must not release any further worker.
        if self.polars.target.as_ref().is_some_and(|target| target.accepted_at > now) {
            self.expire_scale_down_request();
        }
        self.visit_timestamps(&mut |_, time| *time = now.min(*time));
    }

    /// Excludes a `span` without observations from the timers of conditions that must be observed for a certain time.
    pub fn skip_unobserved_time(&mut self, span: Millis, now: Timestamp) {
        self.ray.idle = None;
        self.expire_scale_down_request();
        self.visit_timestamps(&mut |time_base, time| {
            if time_base == TimeBase::Observed {
                *time = now.min(*time + span);
            }
        });
    }

    /// Resets timers that could terminate running work. This is for after a restart, when they may only seem to have
    /// run out because the clock was set forward.
    pub fn restart_timeouts(&mut self, policy: &Policy, now: Timestamp) {
        if let Some(policy) = policy.kubernetes() {
            self.kube.nodes.update_each(|_, node| {
                node.unready_since.take_if(|since| now.since(*since) >= policy.unready);
            });
            // `unready` is the timeout for nodes that are not Ready or whose Node object is missing.
            self.missing_since.retain(|_, since| now.since(*since) < policy.unready);
        }
        if policy.polars().is_some() {
            for since in self.interruption_notices.values_mut() {
                *since = now;
            }
        }
    }

    /// Calls `visit` for every timestamp of a past event. The patterns here and in the functions below name every
    /// field, so that a new field does not compile until its timestamps are classified.
    #[rustfmt::skip]
    fn visit_timestamps(&mut self, visit: &mut impl FnMut(TimeBase, &mut Timestamp)) {
        let Self {
            offerings, attempts, missing_since, spending, interruption_notices, overrides, ray, kube,
            polars: PolarsMemory { target, refused, initial_workers: _ },
            seed: _, serial: _, session: _, reported: _, last_launch: _, mark: _, sites: _,
            identity: _, known_offerings: _, trial_instance: _,
        } = self;
        ray.visit_timestamps(visit);
        kube.visit_timestamps(visit);

        for time in missing_since.values_mut().chain(interruption_notices.values_mut()) {
            visit(TimeBase::Observed, time);
        }

        let wall_clock = offerings.values_mut().flat_map(OfferingMemory::times_mut)
            .chain(target.as_mut().map(|target| &mut target.accepted_at))
            .chain(refused.as_mut().map(|request| &mut request.at))
            .chain(spending.as_mut().map(|spending| &mut spending.since))
            .chain(attempts.times_mut())
            .chain(overrides.paused_at.as_mut());
        for time in wall_clock {
            visit(TimeBase::WallClock, time);
        }
    }
}

impl OfferingMemory {
    #[rustfmt::skip]
    fn times_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let Self { shortage, size_shortfall, timed_out_at, pending_unneeded_since, timeout_doublings: _ } = self;
        timed_out_at.iter_mut().chain(pending_unneeded_since)
            .chain(shortage.as_mut().map(|shortage| &mut shortage.at))
            .chain(size_shortfall.as_mut().map(|shortfall| &mut shortfall.at))
    }
}

impl RayMemory {
    #[rustfmt::skip]
    fn visit_timestamps(&mut self, visit: &mut impl FnMut(TimeBase, &mut Timestamp)) {
        let Self {
            needed_until, unneeded_since, unscheduled_tasks, fragmented_since, underused, growth, idle,
            measured: _, needed: _, task_retries: _,
        } = self;

        let observed = fragmented_since.values_mut().chain(unneeded_since.values_mut())
            .chain(underused.values_mut().map(|period| &mut period.since))
            .chain(unscheduled_tasks.values_mut().map(|tasks| &mut tasks.since));
        for time in observed {
            visit(TimeBase::Observed, time);
        }

        let wall_clock = needed_until.values_mut().chain(growth.times_mut())
            .chain(idle.iter_mut().flat_map(|idle| idle.warned_at.iter_mut().chain([&mut idle.since])));
        for time in wall_clock {
            visit(TimeBase::WallClock, time);
        }
    }
}

impl KubeMemory {
    #[rustfmt::skip]
    fn visit_timestamps(&mut self, visit: &mut impl FnMut(TimeBase, &mut Timestamp)) {
        let Self {
            nodes, changes, healed_at, recent_drains, learned, unscheduled_pods, growth, last_scan,
            last_moves, partition: _, planned_placements: _, retired: _,
        } = self;
        nodes.update_each(|_, node| node.visit_timestamps(visit));

        for time in healed_at.iter_mut().chain(changes.iter_mut().map(|change| &mut change.progress_at)) {
            visit(TimeBase::Observed, time);
        }

        let wall_clock = growth.times_mut()
            .chain(learned.values_mut().filter_map(|learned| learned.vacant_since.as_mut()))
            .chain(unscheduled_pods.iter_mut().map(|pods| &mut pods.at))
            .chain(last_moves.values_mut().flat_map(|last| [&mut last.at, &mut last.bounced_at]))
            .chain(recent_drains.iter_mut().map(|drain| &mut drain.at))
            .chain(last_scan.as_mut().map(|scan| &mut scan.at));
        for time in wall_clock {
            visit(TimeBase::WallClock, time);
        }
    }
}

impl NodeMemory {
    fn visit_timestamps(&mut self, visit: &mut impl FnMut(TimeBase, &mut Timestamp)) {
        let Self {
            unneeded,
            overspend,
            unready_since,
            broken_since,
            drain_failed_at,
            failed_drains,
            released_at,
            peak_devices: _,
        } = self;

        // A decaying timer is skipped. It stores a time in the future, which clamping would erase, and has its own cap.
        if let Some(TimerState::Counting { since }) = unneeded.as_mut().map(|timer| &mut timer.state) {
            visit(TimeBase::Observed, since);
        }
        let observed = unready_since
            .iter_mut()
            .chain(broken_since)
            .chain(overspend.iter_mut().flat_map(|overspend| [&mut overspend.since, &mut overspend.at]));
        for time in observed {
            visit(TimeBase::Observed, time);
        }

        let wall_clock = drain_failed_at
            .iter_mut()
            .chain(released_at)
            .chain(failed_drains.as_mut().map(|failed| &mut failed.at));
        for time in wall_clock {
            visit(TimeBase::WallClock, time);
        }
    }
}
