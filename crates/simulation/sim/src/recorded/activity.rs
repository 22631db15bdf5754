//! Tracks when a recorded Ray node was busy. No autoscaler could have removed it then, or moved its work. A replay of
//! the recording uses these periods to compute idle time, and to keep simulated nodes busy.

use super::timing::time_between;
use ostler_model::Millis;
use std::ops::Range;

/// Ray may report a node as busy for this long after its last task has ended.
const BUSY_LAG: Millis = Millis::secs(10);

/// The states of one Ray node, each with the time at which it began.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity(Vec<(Millis, State)>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct State {
    /// Whether any of the node's resources are in use.
    pub(super) uses_resources: bool,
    /// Whether Ray reports the node as not idle, which it also does for objects and for actors without resources.
    pub(super) is_reported_busy: bool,
}

impl State {
    const fn is_busy(self) -> bool {
        self.uses_resources || self.is_reported_busy
    }
}

impl Activity {
    /// The state from `at` on, for the caller to change. It begins as a copy of the previous state.
    pub(super) fn state_from(&mut self, at: Millis) -> &mut State {
        // The amounts in use change far more often than the state, so drop an entry that has changed nothing.
        if let [.., (_, before), (_, last)] = self.0[..]
            && before == last
        {
            self.0.pop();
        }

        let last = self.0.last().copied();
        if last.is_none_or(|(since, _)| since < at) {
            self.0.push((at, last.unwrap_or_default().1));
        }
        &mut self.0.last_mut().expect("it has a state").1
    }

    /// The periods in which the node was busy, up to `end`.
    pub(super) fn busy_spans(&self, end: Millis) -> impl Iterator<Item = Range<Millis>> {
        self.spans(end).filter(|(_, state)| state.is_busy()).map(|(span, _)| span)
    }

    /// The periods in which the node was *pinned*: it had work that the replay cannot submit as tasks. That is whatever
    /// it had when the recording began, and actors or objects without resources.
    pub(super) fn pinned_spans(&self, end: Millis) -> Vec<Range<Millis>> {
        let spans = Vec::from_iter(self.spans(end));
        let mut pinned = Vec::new();
        for busy_period in spans.split(|(_, state)| !state.is_busy()) {
            let is_initial = busy_period.first().is_some_and(|(span, _)| span.start == Millis(0));
            let shows_pin = |(span, state): &&(Range<Millis>, State)| {
                is_initial || (!state.uses_resources && time_between(span.start, span.end) >= BUSY_LAG)
            };

            // Work without resources is invisible while tasks run beside it, so assume that it lasted from the first
            // sign of it to the last.
            if let Some((first, _)) = busy_period.iter().find(shows_pin)
                && let Some((last, _)) = busy_period.iter().rfind(shows_pin)
            {
                pinned.push(first.start..last.end);
            }
        }
        pinned
    }

    /// Each state with the period for which it lasted. The last one lasts until `end`.
    fn spans(&self, end: Millis) -> impl Iterator<Item = (Range<Millis>, State)> {
        let ends = self.0.iter().skip(1).map(|&(at, _)| at).chain([end]);
        self.0.iter().zip(ends).map(|(&(from, state), to)| (from..to, state))
    }
}
