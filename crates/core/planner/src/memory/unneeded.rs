//! For how long a node has been unneeded. That time adds up while it is, and runs down again while it is needed. So a
//! short interruption only delays a removal, and a node that often earns its price stays.

use ostler_model::{Millis, Timestamp};

/// The time runs down so many times as fast as it adds up. At the same speed, simulated web days have more evictions
/// for the same bill.
const RUN_DOWN_SPEED: u64 = 4;

/// In its methods, `usual_wait` is the setting `unneeded` of the node's pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnneededTimer {
    pub(super) clock: Clock,
    /// How long the change that could remove the node last had to wait, if that is longer than usual.
    pub(crate) long_wait: Option<Millis>,
    /// The node is used more than the utilization threshold. No decision rests on this, but plans show it.
    pub(crate) is_above_threshold: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    /// The node is unneeded, and has been so for as long as from then until now.
    Runs { since: Timestamp },
    /// The node is needed again, and nothing of its time will be left by then.
    RunsDown { until: Timestamp },
}

impl UnneededTimer {
    /// The timer of a node that is unneeded now.
    pub(crate) fn run(before: Option<Self>, now: Timestamp, usual_wait: Millis) -> Self {
        let since = before.and_then(|timer| timer.counts_from(now, usual_wait)).unwrap_or(now);
        let long_wait = before.and_then(|timer| timer.long_wait);
        Self { clock: Clock::Runs { since }, long_wait, is_above_threshold: false }
    }

    /// The timer of a node that is needed now. `None` once no time is left.
    pub(crate) fn run_down(self, now: Timestamp, usual_wait: Millis) -> Option<Self> {
        let until = match self.clock {
            Clock::Runs { since } => {
                now + Millis(now.since(since).min(self.most_kept(usual_wait)).0 / RUN_DOWN_SPEED)
            }
            Clock::RunsDown { until } => until,
        };
        (until > now).then_some(Self { clock: Clock::RunsDown { until }, is_above_threshold: false, ..self })
    }

    /// The node counts as unneeded for as long as from then until now.
    pub(crate) fn counts_from(self, now: Timestamp, usual_wait: Millis) -> Option<Timestamp> {
        let Clock::RunsDown { until } = self.clock else { return self.running_since() };

        // The cap also holds if the clock has been set back.
        let left = Millis(until.since(now).0.saturating_mul(RUN_DOWN_SPEED)).min(self.most_kept(usual_wait));
        (until > now).then(|| now - left)
    }

    pub const fn running_since(self) -> Option<Timestamp> {
        if let Clock::Runs { since } = self.clock { Some(since) } else { None }
    }

    pub(super) const fn runs_out_at(self) -> Option<Timestamp> {
        if let Clock::RunsDown { until } = self.clock { Some(until) } else { None }
    }

    /// A node that is needed again keeps at most nine tenths of its wait, so the same change is never due at once.
    fn most_kept(self, usual_wait: Millis) -> Millis {
        Millis(self.long_wait.unwrap_or(usual_wait).0 / 10 * 9)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;
    use ostler_model::NodeId;

    const USUAL: Millis = Millis::secs(500);

    fn at(seconds: u64) -> Timestamp {
        Timestamp(seconds * 1000)
    }

    #[test]
    fn a_wait_runs_down_and_gains_nothing_from_a_clock_that_was_set_back() {
        let id = NodeId::new("node");
        let timer = UnneededTimer::run(None, at(10_000), USUAL).run_down(at(10_400), USUAL);
        let mut memory = Memory::default();
        memory.kube.nodes.update(&id, |node| node.unneeded = timer);

        let mut counts_from = |now| {
            memory.not_after(now);
            memory.kube.nodes.get(&id).unneeded?.counts_from(now, USUAL)
        };
        assert_eq!(counts_from(at(10_425)), Some(at(10_125)));
        assert_eq!(counts_from(at(10_500)), None);
        assert_eq!(counts_from(at(5_000)), Some(at(4_550)));
    }

    #[test]
    fn a_long_wait_outlasts_an_interruption() {
        let timer = UnneededTimer {
            long_wait: Some(Millis::secs(4_000)),
            ..UnneededTimer::run(None, at(10_000), USUAL)
        };
        let timer = timer.run_down(at(13_000), USUAL).expect("time is left");
        assert_eq!(timer.counts_from(at(13_100), USUAL), Some(at(10_500)));
        assert_eq!(timer.run_down(at(13_750), USUAL), None);
    }
}
