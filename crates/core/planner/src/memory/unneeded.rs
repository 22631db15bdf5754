//! Measures for how long a Kubernetes node has been unneeded, which means that its pods could run elsewhere. The timer
//! counts up while the node is unneeded, and decays while it is needed again. So a short interruption only delays a
//! removal, but a node that is often needed stays.

use ostler_model::{Millis, Timestamp};

/// The timer decays this many times as fast as it counts up: 400 seconds are gone after 100. At equal speeds, simulated
/// web workloads have more evictions for the same cost.
const DECAY_SPEED: u64 = 4;

/// The unneeded time of one node. In the methods, `configured_wait` is the setting `unneeded` of the node's pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnneededTimer {
    pub(super) state: TimerState,
    /// The wait that the scaling policy last required before removing the node, if that was longer than configured.
    pub(crate) long_wait: Option<Millis>,
    /// Whether the node's utilization is above the scale-down threshold. No decision depends on this, but plans show
    /// it.
    pub(crate) is_above_threshold: bool,
    /// The node's pods. Only tracked in a pool with `consolidate_after`, which counts from their last change.
    pub(crate) pods: Option<StablePods>,
}

/// The pods that a node has had without a change for some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct StablePods {
    pub(crate) fingerprint: u64,
    pub(crate) since: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TimerState {
    /// The node is unneeded. The accumulated time is `now - since`.
    Counting { since: Timestamp },
    /// The node is needed again. The accumulated time will have decayed to zero at `until`.
    Decaying { until: Timestamp },
}

impl UnneededTimer {
    /// The timer of a node that is unneeded now. It keeps whatever time is left on the `previous` timer.
    pub(crate) fn start_or_resume(previous: Option<Self>, now: Timestamp, configured_wait: Millis) -> Self {
        let since = previous.and_then(|timer| timer.effective_since(now, configured_wait)).unwrap_or(now);
        let long_wait = previous.and_then(|timer| timer.long_wait);
        let pods = previous.and_then(|timer| timer.pods);
        Self { state: TimerState::Counting { since }, long_wait, is_above_threshold: false, pods }
    }

    /// The timer of a node that is needed now. `None` once no time is left. For example, with a wait of 600 seconds, a
    /// timer at 580 keeps 540 (see `max_retained`), and reaches zero 135 seconds later.
    pub(crate) fn decay(self, now: Timestamp, configured_wait: Millis) -> Option<Self> {
        let until = match self.state {
            TimerState::Counting { since } => {
                let retained = now.since(since).min(self.max_retained(configured_wait));
                now + Millis(retained.0 / DECAY_SPEED)
            }
            TimerState::Decaying { until } => until,
        };
        (until > now).then_some(Self {
            state: TimerState::Decaying { until },
            is_above_threshold: false,
            ..self
        })
    }

    /// `now` minus the accumulated time: the node counts as unneeded since then. `None` if the time has fully decayed.
    pub(crate) fn effective_since(self, now: Timestamp, configured_wait: Millis) -> Option<Timestamp> {
        let TimerState::Decaying { until } = self.state else { return self.running_since() };

        // Apply the cap again, or setting the clock back would add time.
        let remaining =
            Millis(until.since(now).0.saturating_mul(DECAY_SPEED)).min(self.max_retained(configured_wait));
        (until > now).then(|| now - remaining)
    }

    /// Since when the node counts as unneeded. `None` while the timer decays.
    pub const fn running_since(self) -> Option<Timestamp> {
        if let TimerState::Counting { since } = self.state { Some(since) } else { None }
    }

    /// When the timer will have decayed to zero. `None` while it counts up.
    pub(super) const fn expires_at(self) -> Option<Timestamp> {
        if let TimerState::Decaying { until } = self.state { Some(until) } else { None }
    }

    /// The most unneeded time that a node keeps when it is needed again: 90 % of the wait before its removal. When the
    /// node next becomes unneeded, it therefore waits at least the other 10 %.
    fn max_retained(self, configured_wait: Millis) -> Millis {
        Millis(self.long_wait.unwrap_or(configured_wait).0 / 10 * 9)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;
    use ostler_model::NodeId;

    const CONFIGURED_WAIT: Millis = Millis::secs(500);

    fn at(seconds: u64) -> Timestamp {
        Timestamp(seconds * 1000)
    }

    #[test]
    fn a_timer_decays_and_gains_nothing_from_a_clock_that_was_set_back() {
        let id = NodeId::new("node");
        let timer = UnneededTimer::start_or_resume(None, at(10_000), CONFIGURED_WAIT)
            .decay(at(10_400), CONFIGURED_WAIT);
        let mut memory = Memory::default();
        memory.kube.nodes.update(&id, |node| node.unneeded = timer);

        let mut effective_since = |now| {
            memory.clamp_times_to(now);
            memory.kube.nodes.get(&id).unneeded?.effective_since(now, CONFIGURED_WAIT)
        };
        assert_eq!(effective_since(at(10_425)), Some(at(10_125)));
        assert_eq!(effective_since(at(10_500)), None);
        assert_eq!(effective_since(at(5_000)), Some(at(4_550)));
    }

    #[test]
    fn a_long_wait_outlasts_an_interruption() {
        let timer = UnneededTimer {
            long_wait: Some(Millis::secs(4_000)),
            ..UnneededTimer::start_or_resume(None, at(10_000), CONFIGURED_WAIT)
        };
        let timer = timer.decay(at(13_000), CONFIGURED_WAIT).expect("time is left");
        assert_eq!(timer.effective_since(at(13_100), CONFIGURED_WAIT), Some(at(10_500)));
        assert_eq!(timer.decay(at(13_750), CONFIGURED_WAIT), None);
    }
}
