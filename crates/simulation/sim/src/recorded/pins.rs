//! Keeps a simulated Ray node busy while a recorded one was [pinned](super::activity::Activity::pinned).

use super::outcome::Lease;
use super::trial::Trial;
use crate::ray::{VirtualNode, VirtualRay};
use ostler_model::{Millis, NodeId, Offering, Timestamp};
use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Pins {
    /// The next one is the last.
    coming: Vec<Lease>,
    /// Until when each simulated node is pinned.
    current: BTreeMap<NodeId, Millis>,
}

impl Pins {
    pub(super) fn of(trial: &Trial<'_>) -> Self {
        let mut coming = Vec::new();
        for (_, node, offering) in trial.members() {
            let spans = node.activity.pinned(node.to.unwrap_or(trial.history.length));
            coming.extend(spans.into_iter().map(|span| Lease::new(offering, span)));
        }

        coming.sort_by_key(|pin| Reverse(pin.from));
        Self { coming, current: BTreeMap::new() }
    }

    /// Returns the pins for which Ostler has no node of the same type. Its side pays for those as they were.
    pub(super) fn act(
        &mut self,
        cluster: &mut VirtualRay,
        offerings: &[Offering],
        now: Timestamp,
        due: Millis,
    ) -> Vec<Lease> {
        for (node, _) in self.current.extract_if(.., |_, until| *until <= due) {
            cluster.set_pinned(&node, false, now);
        }

        let mut unplaced = Vec::new();
        while let Some(pin) = self.coming.pop_if(|pin| pin.from <= due) {
            let is_free = |node: &&VirtualNode| node.is_up(now) && !self.current.contains_key(&node.id);
            let alike =
                cluster.nodes().filter(|node| node.pool.as_ref() == Some(&offerings[pin.offering].id));
            let Some(node) =
                alike.filter(is_free).min_by_key(|node| node.running).map(|node| node.id.clone())
            else {
                unplaced.push(pin);
                continue;
            };

            cluster.set_pinned(&node, true, now);
            self.current.insert(node, pin.to);
        }
        unplaced
    }
}
