//! Timers in the state that the planner keeps between plans ([`Memory`]), and their correction when the clock cannot be
//! trusted. The engine calls the corrections after it has loaded the state, and after the clock has jumped.
//!
//! A Polars scheduler cannot drain its workers. Instead, its scale-down request says which workers are busy, and the
//! others may be terminated for the next few seconds. To *expire* the request ends that permission at once.

use super::unneeded::TimerState;
use super::{KubeMemory, Memory, NodeMemory, OfferingMemory, PolarsMemory, RayMemory};
use alloc::collections::BTreeMap;
use core::ops::{Deref, DerefMut};
use ostler_model::{Millis, Policy, Timestamp};
use serde::{Deserialize, Serialize};

/// The time at which each key, such as a node, began to meet a condition.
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

/// Which time counts toward a timer. The two differ only after a gap in observation, such as a suspended host.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeBase {
    /// Only the time during which Ostler observed the cluster. This is for timeouts that claim that a condition has
    /// lasted, as in "the node has been NotReady for 20 minutes". The condition may not have held during a gap.
    Observed,
    /// All elapsed time. This is for the age of an event, as in "the launch failed 5 minutes ago", which a gap does not
    /// call into question. Backoffs, cooldowns and the expiry of stored data are of this kind.
    WallClock,
}

impl Memory {
    /// Replaces timestamps after `now` by `now`. They were taken before the clock was set back, and would make their
    /// timeouts last too long. A Polars scale-down request with such a timestamp also expires.
    pub fn clamp_times_to(&mut self, now: Timestamp) {
        // `target` is the last accepted request. Its real age is unknown, and clamping would make it look new.
        if self.polars.target.as_ref().is_some_and(|target| target.accepted_at > now) {
            self.expire_scale_down_request();
        }
        self.visit_timestamps(&mut |_, time| *time = now.min(*time));
    }

    /// Corrects the state after a gap of length `span` in which Ostler observed nothing:
    ///
    /// - The idle period of a Ray cluster starts over, and a Polars scale-down request expires.
    /// - Timers that count only observed time resume where they were. A node that had been NotReady for 5 minutes
    ///   before a gap of an hour has still been NotReady for 5 minutes.
    pub fn skip_unobserved_time(&mut self, span: Millis, now: Timestamp) {
        // Work may have arrived during the gap. `idle_stop` stops the whole cluster, so it needs an unbroken idle
        // period.
        self.ray.idle = None;
        self.expire_scale_down_request();

        self.visit_timestamps(&mut |time_base, time| {
            if time_base == TimeBase::Observed {
                *time = now.min(*time + span);
            }
        });
    }

    /// Resets the timers whose end terminates a machine that may still run work. Call this after loading the state: if
    /// the clock was set forward while Ostler was stopped, the timers only seem to have run out.
    ///
    /// - Kubernetes: the timer of a NotReady or missing node is deleted if it has run out. The next plan starts a new
    ///   one.
    /// - Polars: every interruption notice counts as first seen at `now`.
    /// - Ray: nothing changes.
    pub fn reset_termination_timers(&mut self, policy: &Policy, now: Timestamp) {
        if let Some(policy) = policy.kubernetes() {
            // `unready` is the timeout for nodes that are NotReady or whose Node object is missing.
            self.kube.nodes.update_each(|_, node| {
                node.unready_since.take_if(|since| now.since(*since) >= policy.unready);
            });
            self.missing_since.retain(|_, since| now.since(*since) < policy.unready);
        }

        // Other workloads drain a node after a notice. A busy Polars worker is terminated without a drain, but no
        // sooner than two minutes after the notice was first seen. Give it those two minutes again.
        if policy.polars().is_some() {
            for since in self.interruption_notices.values_mut() {
                *since = now;
            }
        }
    }

    /// Calls `visit` for every timestamp of a past event, with the kind of time that counts for it.
    ///
    /// The patterns here and in the functions below name every field, so that a new field does not compile until its
    /// timestamps are classified. A field that is bound to `_` has no timestamp that needs a correction.
    #[rustfmt::skip]
    fn visit_timestamps(&mut self, visit: &mut impl FnMut(TimeBase, &mut Timestamp)) {
        let Self {
            offerings, attempts, missing_since, spending, interruption_notices, overrides, ray, kube,
            polars: PolarsMemory { target, refused, initial_workers: _ },
            seed: _, serial: _, session: _, reported: _, last_launch: _, cluster_mark: _, sites: _,
            identity: _, known_offerings: _, trial_instance: _,
        } = self;
        ray.visit_timestamps(visit);
        kube.visit_timestamps(visit);

        for time in missing_since.values_mut().chain(interruption_notices.values_mut()) {
            visit(TimeBase::Observed, time);
        }

        let wall_clock = offerings.values_mut().flat_map(OfferingMemory::wall_clock_timestamps)
            .chain(target.as_mut().map(|target| &mut target.accepted_at))
            .chain(refused.as_mut().map(|request| &mut request.at))
            .chain(spending.as_mut().map(|spending| &mut spending.since))
            .chain(attempts.wall_clock_timestamps())
            .chain(overrides.paused_at.as_mut());
        for time in wall_clock {
            visit(TimeBase::WallClock, time);
        }
    }
}

impl OfferingMemory {
    /// The timestamps of the offering's launch problems, and of when its starting machines became unneeded.
    #[rustfmt::skip]
    fn wall_clock_timestamps(&mut self) -> impl Iterator<Item = &mut Timestamp> {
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
            last_needed_at, unneeded_since, unscheduled_tasks, fragmented_since, underused, growth, idle,
            parked_groups, measured: _, needed: _, task_retries: _,
        } = self;

        let observed = fragmented_since.values_mut().chain(unneeded_since.values_mut())
            .chain(parked_groups.values_mut())
            .chain(underused.values_mut().map(|period| &mut period.since))
            .chain(unscheduled_tasks.values_mut().map(|tasks| &mut tasks.since));
        for time in observed {
            visit(TimeBase::Observed, time);
        }

        // `idle` needs no shift after a gap, because `skip_unobserved_time` deletes it.
        let wall_clock = last_needed_at.values_mut().chain(growth.wall_clock_timestamps())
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
            nodes, changes, partition_ended_at, recent_drains, learned, unscheduled_pods, growth, last_scan,
            last_moves, moving_apps, partition: _, planned_placements: _, retired: _,
        } = self;
        nodes.update_each(|_, node| node.visit_timestamps(visit));

        // The end of a network partition restarts the `unready` timeout, and a replacement of nodes times out when it
        // makes no progress.
        for time in partition_ended_at.iter_mut().chain(changes.iter_mut().map(|change| &mut change.progress_at)) {
            visit(TimeBase::Observed, time);
        }

        let wall_clock = growth.wall_clock_timestamps()
            .chain(learned.values_mut().filter_map(|learned| learned.vacant_since.as_mut()))
            .chain(unscheduled_pods.iter_mut().map(|pods| &mut pods.at))
            .chain(last_moves.values_mut().flat_map(|last| [&mut last.at, &mut last.bounced_at]))
            .chain(moving_apps.0.values_mut().flat_map(|app| [&mut app.incomplete_since, &mut app.done_since]).flatten())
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

        // Skip `TimerState::Decaying`, in which the node is needed again and its unneeded time is running down. That
        // state stores the future time at which it reaches zero, which `clamp_times_to` must not change.
        if let Some(TimerState::Counting { since }) = unneeded.as_mut().map(|timer| &mut timer.state) {
            visit(TimeBase::Observed, since);
        }
        let observed = unready_since
            .iter_mut()
            .chain(unneeded.as_mut().and_then(|timer| timer.pods.as_mut()).map(|pods| &mut pods.since))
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
