//! Fault injection for the simulated Ray cluster: an unreachable or replaced head, invalid observations, rejected
//! drains, and nodes that hang or never join.

use super::{NodeState, SimRay};
use ostler_config::scenario::{
    BadRecords, Event, Hang, NeverJoin, OddNodes, RejectDrains, Rejoin, ReplaceHead, Silence,
};
use ostler_model::{Millis, Node, NodeId, NodeStatus, OfferingId, Quantity, Timestamp};

/// The faults that a scenario has injected and that are still in effect.
#[derive(Debug, Clone, Default)]
pub(super) struct Faults {
    /// When the current head started, or will start after a replacement.
    head_up_at: Timestamp,
    /// Until when the head does not respond to Ostler, although it keeps scheduling.
    unreachable_until: Timestamp,
    /// Until when observations contain invalid nodes.
    corrupt_until: Timestamp,
    /// How many of the next machines never join.
    never_join: u32,
    /// How many of the next drains of idle nodes are rejected.
    reject_drains: u32,
    /// Faults that give new nodes other resources than are configured for their kind of machine.
    pub(super) odd_nodes: Vec<OddNodes>,
}

impl Faults {
    pub(super) fn is_head_up(&self, now: Timestamp) -> bool {
        self.head_up_at <= now
    }

    pub(super) fn is_head_reachable(&self, now: Timestamp) -> bool {
        self.is_head_up(now) && self.unreachable_until <= now
    }

    /// Uses up one `never_join` fault. Returns `false` if none is left.
    pub(super) const fn take_never_join(&mut self) -> bool {
        try_decrement(&mut self.never_join)
    }

    /// Uses up one `reject_drains` fault. Returns `false` if none is left.
    pub(super) const fn take_rejected_drain(&mut self) -> bool {
        try_decrement(&mut self.reject_drains)
    }

    /// During a `bad_records` fault, gives the first live worker an unknown status and more available resources than it
    /// has in total. Returns descriptions of the entries that the observation skips as unreadable.
    pub(super) fn corrupt_observation(&self, now: Timestamp, nodes: &mut [Node]) -> Vec<String> {
        if now >= self.corrupt_until {
            return Vec::new();
        }
        if let Some(node) = nodes.iter_mut().find(|node| !node.head && node.status.is_up()) {
            node.status = NodeStatus::Unknown(99);
            node.available = node.total.clone();
            for amount in node.available.0.values_mut() {
                *amount += Quantity::ONE;
            }
        }
        vec!["a node without an id".to_owned()]
    }
}

/// Decrements a counter unless it is zero, and returns whether it did.
const fn try_decrement(counter: &mut u32) -> bool {
    let was_positive = *counter > 0;
    *counter = counter.saturating_sub(1);
    was_positive
}

impl SimRay {
    /// Applies a fault event. Returns when the fault ends, or `now` if it has no duration.
    pub(super) fn inject_fault(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        let faults = &mut self.faults;
        match event {
            Event::NeverJoin(NeverJoin { count, .. }) => faults.never_join += count,
            Event::OddNodes(fault) => faults.odd_nodes.push(fault.clone()),
            Event::RejectDrains(RejectDrains { count, .. }) => faults.reject_drains += count,
            Event::Silence(Silence { lasts, .. }) => {
                faults.unreachable_until = faults.unreachable_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::BadRecords(BadRecords { lasts, .. }) => {
                faults.corrupt_until = faults.corrupt_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::ReplaceHead(ReplaceHead { down, nodes, after, .. }) => {
                self.replace_head(now, *down, *nodes, *after);
                return now + *down + *after;
            }
            Event::Hang(Hang { pool, .. }) => self.hang_node(&OfferingId::from(pool.as_str())),
            _ => {}
        }
        now
    }

    /// Makes one more node of the offering (one kind of machine of a pool) accept no new work, although it still
    /// appears healthy.
    fn hang_node(&mut self, offering: &OfferingId) {
        let node =
            self.nodes.values_mut().find(|node| node.offering.as_ref() == Some(offering) && !node.is_hung);
        if let Some(node) = node {
            node.is_hung = true;
        }
    }

    /// Ends all faults, except that a replaced head still takes its time to start.
    pub(super) fn clear_injected_faults(&mut self) {
        self.faults = Faults { head_up_at: self.faults.head_up_at, ..Faults::default() };
        for node in self.nodes.values_mut() {
            node.is_hung = false;
        }
    }

    /// Replaces the head with one that is up after `downtime`, which starts a new Ray session. That has no workers
    /// until they rejoin, which takes another `rejoin_delay`. `rejoin` says whether and how they do.
    fn replace_head(&mut self, now: Timestamp, downtime: Millis, rejoin: Rejoin, rejoin_delay: Millis) {
        let up_at = now + downtime;
        self.session += 1;
        self.faults.head_up_at = up_at;

        let workers: Vec<_> = self.nodes.values().filter(|node| !node.is_head()).cloned().collect();
        for node in workers {
            match rejoin {
                // The node registers again under its id, and its work continues.
                Rejoin::Same if matches!(node.state, NodeState::Up) => {
                    if let Some(node) = self.nodes.get_mut(&node.id) {
                        node.hidden_until = up_at + rejoin_delay;
                    }
                }
                // The node's work fails, and a new node joins from the same machine.
                Rejoin::New if matches!(node.state, NodeState::Up | NodeState::Draining { .. }) => {
                    self.remove_node(&node.id, now);
                    if let Some(machine) = node.machine.as_ref().and_then(|id| self.machines.get_mut(id)) {
                        machine.joins_at = Some(up_at + rejoin_delay);
                    }
                }
                _ => self.remove_node(&node.id, now),
            }
        }
    }

    /// Kills a node and forgets it at once, because the new head has never known it.
    fn remove_node(&mut self, id: &NodeId, now: Timestamp) {
        self.kill_node(id, now, None);
        self.nodes.remove(id);
    }
}
