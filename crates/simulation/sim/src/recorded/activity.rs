//! When a Ray node was busy. No autoscaler may remove it then, or move its work.

use super::boots::between;
use ostler_model::Millis;
use std::ops::Range;

/// Ray may call a node busy for a moment after its last task.
const LAG: Millis = Millis::secs(10);

/// The states of one node, in order of time.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity(Vec<(Millis, State)>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct State {
    pub(super) uses_resources: bool,
    pub(super) is_called_busy: bool,
}

impl State {
    const fn is_busy(self) -> bool {
        self.uses_resources || self.is_called_busy
    }
}

impl Activity {
    /// The state from this time on, which the caller changes.
    pub(super) fn at(&mut self, at: Millis) -> &mut State {
        // The amounts in use change far more often than the state.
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

    pub(super) fn busy(&self, end: Millis) -> impl Iterator<Item = Range<Millis>> {
        self.spans(end).filter(|(_, state)| state.is_busy()).map(|(span, _)| span)
    }

    /// When the node had work that the simulated scheduler would not put there: whatever it had at the start, and actors
    /// or objects without resources. Those cannot be seen while tasks run beside them.
    pub(super) fn pinned(&self, end: Millis) -> Vec<Range<Millis>> {
        let spans = Vec::from_iter(self.spans(end));
        let busy_periods = spans.split(|(_, state)| !state.is_busy());
        let pinned_part = |period: &[(Range<Millis>, State)]| {
            let is_initial = period.first()?.0.start == Millis(0);
            let pins = |(span, state): &&(Range<Millis>, State)| {
                is_initial || !state.uses_resources && between(span.start, span.end) >= LAG
            };
            Some(period.iter().find(pins)?.0.start..period.iter().rfind(pins)?.0.end)
        };

        busy_periods.filter_map(pinned_part).collect()
    }

    fn spans(&self, end: Millis) -> impl Iterator<Item = (Range<Millis>, State)> {
        let ends = self.0.iter().skip(1).map(|&(at, _)| at).chain([end]);
        self.0.iter().zip(ends).map(|(&(from, state), to)| (from..to, state))
    }
}
