//! What goes wrong with the cluster, on order.

use super::{Life, VirtualRay};
use ostler_config::scenario::{
    BadRecords, Event, Hang, NeverJoin, OddNodes, RejectDrains, Rejoin, ReplaceHead, Silence,
};
use ostler_model::{Millis, Node, NodeId, NodeStatus, OfferingId, Quantity, Timestamp};

/// Orders that are open.
#[derive(Debug, Clone, Default)]
pub(super) struct Trouble {
    head_up_at: Timestamp,
    silent_until: Timestamp,
    bad_until: Timestamp,
    never_join: u32,
    reject_drains: u32,
    pub(super) odd_nodes: Vec<OddNodes>,
}

impl Trouble {
    pub(super) fn is_head_up(&self, now: Timestamp) -> bool {
        self.head_up_at <= now
    }
    pub(super) fn answers(&self, now: Timestamp) -> bool {
        self.is_head_up(now) && self.silent_until <= now
    }
    pub(super) const fn takes_never_join(&mut self) -> bool {
        take(&mut self.never_join)
    }
    pub(super) const fn takes_rejected_drain(&mut self) -> bool {
        take(&mut self.reject_drains)
    }

    /// Spoils what is shown, and names what cannot be shown at all. The first worker stands for any.
    pub(super) fn distort(&self, now: Timestamp, nodes: &mut [Node]) -> Vec<String> {
        let first = nodes.iter_mut().find(|node| !node.head && node.status.is_up());
        if let Some(node) = first.filter(|_| now < self.bad_until) {
            node.status = NodeStatus::Unknown(99);
            node.available = node.total.clone();
            for amount in node.available.0.values_mut() {
                *amount += Quantity::ONE;
            }
        }
        if now < self.bad_until { vec!["a node without an id".to_owned()] } else { Vec::new() }
    }
}

const fn take(left: &mut u32) -> bool {
    let any = *left > 0;
    *left = left.saturating_sub(1);
    any
}

impl VirtualRay {
    /// Takes an order. Returns when the trouble is over.
    pub(super) fn order(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        let trouble = &mut self.trouble;
        match event {
            Event::NeverJoin(NeverJoin { count, .. }) => trouble.never_join += count,
            Event::OddNodes(order) => trouble.odd_nodes.push(order.clone()),
            Event::RejectDrains(RejectDrains { count, .. }) => trouble.reject_drains += count,
            Event::Silence(Silence { lasts, .. }) => {
                trouble.silent_until = trouble.silent_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::BadRecords(BadRecords { lasts, .. }) => {
                trouble.bad_until = trouble.bad_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::ReplaceHead(ReplaceHead { down, nodes, after, .. }) => {
                self.replace_head(now, *down, *nodes, *after);
                return now + *down + *after;
            }
            Event::Hang(Hang { pool, .. }) => self.hang(&OfferingId::from(pool.as_str())),
            _ => {}
        }
        now
    }

    fn hang(&mut self, pool: &OfferingId) {
        let node = self.nodes.values_mut().find(|node| node.pool.as_ref() == Some(pool) && !node.hangs);
        if let Some(node) = node {
            node.hangs = true;
        }
    }

    /// Takes back every order that is open.
    pub(super) fn end_trouble(&mut self) {
        self.trouble = Trouble { head_up_at: self.trouble.head_up_at, ..Trouble::default() };
        self.nodes.values_mut().for_each(|node| node.hangs = false);
    }

    /// The head goes, and a new one is up after `down`: a new session that knows no node before it rejoins.
    fn replace_head(&mut self, now: Timestamp, down: Millis, nodes: Rejoin, after: Millis) {
        let up_at = now + down;
        self.session += 1;
        self.trouble.head_up_at = up_at;
        let workers: Vec<_> = self.nodes.values().filter(|node| !node.is_head()).cloned().collect();
        for node in workers {
            match nodes {
                Rejoin::Same if matches!(node.life, Life::Up) => {
                    if let Some(node) = self.nodes.get_mut(&node.id) {
                        node.hidden_until = up_at + after;
                    }
                }
                Rejoin::New if matches!(node.life, Life::Up | Life::Draining { .. }) => {
                    self.vanish(&node.id, now);
                    if let Some((_, joins_at)) = node.cloud.as_ref().and_then(|c| self.met.get_mut(c)) {
                        *joins_at = Some(up_at + after);
                    }
                }
                _ => self.vanish(&node.id, now),
            }
        }
    }

    /// A node that the new head never hears of.
    fn vanish(&mut self, id: &NodeId, now: Timestamp) {
        self.die(id, now, None);
        self.nodes.remove(id);
    }
}
