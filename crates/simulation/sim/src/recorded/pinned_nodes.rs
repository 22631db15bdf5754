//! Keeps a simulated Ray node busy for as long as a recorded one had work that the simulator cannot place by itself,
//! such as an actor without resources. See [`Activity::pinned_spans`](super::activity::Activity::pinned_spans).

use super::case::ReplayCase;
use super::outcome::BilledSpan;
use crate::ray::{SimRay, SimRayNode};
use ostler_model::{Millis, NodeId, Offering, Timestamp};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The pins of one replay. A pin is a period in which one node of an offering (a kind of machine) must stay busy.
#[derive(Debug)]
pub(super) struct Pins {
    /// The pins that have not begun yet, the earliest last.
    upcoming: Vec<BilledSpan>,
    /// Until when each simulated node is pinned.
    current: BTreeMap<NodeId, Millis>,
}

impl Pins {
    pub(super) fn new(case: &ReplayCase<'_>) -> Self {
        let mut upcoming = Vec::new();
        for member in case.compared_nodes() {
            let spans = member.node.activity.pinned_spans(member.node.to.unwrap_or(case.history.length));
            upcoming.extend(spans.into_iter().map(|span| BilledSpan::new(member.offering, span)));
        }

        upcoming.sort_by_key(|pin| Reverse(pin.from));
        Self { upcoming, current: BTreeMap::new() }
    }

    /// Ends and begins the pins up to the recorded time `due`. Returns those for which the simulated cluster has no
    /// unpinned node of the same offering. The caller adds them to Ostler's bill as they were recorded.
    pub(super) fn advance(
        &mut self,
        cluster: &mut SimRay,
        offerings: &[Offering],
        now: Timestamp,
        due: Millis,
    ) -> Vec<BilledSpan> {
        for (node, _) in self.current.extract_if(.., |_, until| *until <= due) {
            cluster.set_pinned(&node, false, now);
        }

        let mut unplaced = Vec::new();
        while let Some(pin) = self.upcoming.pop_if(|pin| pin.from <= due) {
            // Pin the least busy node of the offering that has no pin yet.
            let is_candidate = |node: &&SimRayNode| {
                node.offering.as_ref() == Some(&offerings[pin.offering].id)
                    && node.is_up(now)
                    && !self.current.contains_key(&node.id)
            };
            let least_busy = cluster.nodes().filter(is_candidate).min_by_key(|node| node.running);
            let Some(node) = least_busy.map(|node| node.id.clone()) else {
                unplaced.push(pin);
                continue;
            };

            cluster.set_pinned(&node, true, now);
            self.current.insert(node, pin.to);
        }
        unplaced
    }
}
