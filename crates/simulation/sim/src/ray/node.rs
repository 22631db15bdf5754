//! A node of the virtual cluster.

use crate::cluster::used_share;
use ostler_model::demand::ACCELERATORS;
use ostler_model::{
    CloudId, Labels, Millis, Node, NodeId, NodeStatus, OfferingId, Quantity, Resources, Shape, Timestamp,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Every node has one of each resource whose name begins with this, and lists it only while it is in use.
const IMPLICIT: &str = "node:__internal_implicit_resource_";

/// One member of the cluster.
#[derive(Debug, Clone)]
pub struct VirtualNode {
    pub id: NodeId,
    /// Its machine; the head has none that a provider lists.
    pub cloud: Option<CloudId>,
    pub pool: Option<OfferingId>,
    /// How it is, in truth.
    pub life: Life,
    /// The control plane does not know it again before this time.
    pub hidden_until: Timestamp,
    /// Since when nothing runs on it.
    pub idle_since: Timestamp,
    /// Requests that run on it.
    pub running: u64,
    /// Its machine is known to have had work.
    pub(super) worked: bool,
    /// It takes no more work, and nobody notices.
    pub(super) hangs: bool,
    /// In thousandths.
    pub(super) in_use: u64,
    pub(super) total: Resources,
    pub(super) free: Resources,
    pub(super) labels: Labels,
    /// The fractions that run on each accelerator that is shared, by resource.
    pub(super) shared: BTreeMap<Arc<str>, Vec<Vec<Quantity>>>,
}

/// How a node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Life {
    /// Takes work.
    Up,
    /// Takes no new work, and dies once it is empty or at the deadline.
    Draining {
        /// When the drain began.
        since: Timestamp,
        /// When what still runs is cut off.
        deadline: Option<Timestamp>,
    },
    /// Its machine is gone, and nobody has noticed.
    Lost {
        /// When it is noticed.
        noticed_at: Timestamp,
    },
    /// Gone.
    Dead { at: Timestamp },
}

/// How much is free of a resource that a node does not list.
pub(super) fn unlisted(name: &str) -> Quantity {
    if name.starts_with(IMPLICIT) { Quantity::ONE } else { Quantity::ZERO }
}

impl VirtualNode {
    pub(super) fn is_head(&self) -> bool {
        self.cloud.is_none()
    }

    /// Takes work, and the control plane knows it.
    pub fn is_up(&self, now: Timestamp) -> bool {
        self.life == Life::Up && self.hidden_until <= now
    }

    pub(super) fn fits(&self, shape: &Shape) -> bool {
        if self.hangs {
            return false;
        }
        let labels = shape.selectors.is_empty() || shape.selectors.iter().any(|s| s.matches(&self.labels));
        labels && shape.resources.iter().all(|(name, amount)| self.has_room(name, amount))
    }

    /// As in Ray, a fraction of an accelerator must fit on one, and a whole one is not shared.
    fn has_room(&self, name: &str, amount: Quantity) -> bool {
        let Some(shared) = self.shared.get(name) else {
            return amount <= self.free.0.get(name).copied().unwrap_or_else(|| unlisted(name));
        };
        let room = |parts: &Vec<Quantity>| Quantity::ONE - parts.iter().copied().sum();
        let whole = self.free.get(name) - shared.iter().map(room).sum();
        amount <= whole || shared.iter().any(|parts| amount <= room(parts))
    }

    pub(super) fn take(&mut self, shape: &Shape) {
        for (name, amount) in shape.resources.iter() {
            if name.starts_with(IMPLICIT) {
                self.total.0.insert(name.clone(), Quantity::ONE);
            }
            let free = self.free.0.entry(name.clone()).or_insert_with(|| unlisted(name));
            *free = free.saturating_sub(amount);
            if ACCELERATORS.contains(&&**name) && Quantity::ZERO < amount && amount < Quantity::ONE {
                // Ray takes the fullest accelerator that has room.
                let shared = self.shared.entry(name.clone()).or_default();
                let used = |parts: &Vec<Quantity>| parts.iter().copied().sum::<Quantity>();
                let with_room = shared.iter_mut().filter(|parts| used(parts) + amount <= Quantity::ONE);
                match with_room.max_by_key(|parts| used(parts)) {
                    Some(parts) => parts.push(amount),
                    None => shared.push(vec![amount]),
                }
            }
        }
        self.free.0.retain(|name, free| !free.is_zero() || name.starts_with(IMPLICIT)); // as Ray does
        self.running += 1;
        self.measure();
    }

    pub(super) fn give_back(&mut self, shape: &Shape, now: Timestamp) {
        self.free.add(&shape.resources);
        for (name, shared) in &mut self.shared {
            let amount = shape.resources.get(name);
            if let Some(parts) = shared.iter_mut().find(|parts| parts.contains(&amount)) {
                parts.iter().position(|part| *part == amount).map(|n| parts.remove(n));
            }
            shared.retain(|parts| !parts.is_empty());
        }
        self.measure();
        self.running = self.running.saturating_sub(1);
        if self.running == 0 {
            self.idle_since = now;
        }
    }

    fn measure(&mut self) {
        let used =
            self.total.iter().map(|(name, total)| (name.clone(), total.saturating_sub(self.free.get(name))));
        self.in_use = used_share(&used.collect(), &self.total, "");
    }

    fn idle(&self, now: Timestamp) -> Millis {
        if self.running == 0 { now.since(self.idle_since) } else { Millis(0) }
    }

    /// As the control plane shows it; `None` if it does not know it.
    pub(super) fn shown(&self, now: Timestamp) -> Option<Node> {
        if now < self.hidden_until {
            return None;
        }
        let status = match self.life {
            Life::Dead { .. } => NodeStatus::Dead,
            Life::Draining { .. } => NodeStatus::Draining,
            Life::Up | Life::Lost { .. } if self.running > 0 => NodeStatus::Running,
            Life::Up | Life::Lost { .. } => NodeStatus::Idle,
        };
        Some(Node {
            id: self.id.clone(),
            cloud: self.cloud.clone(),
            pool: self.pool.clone(),
            head: self.is_head(),
            status,
            idle: self.idle(now),
            total: self.total.clone(),
            available: self.free.clone(),
            labels: self.labels.clone(),
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
            is_stateful: false,
            only_tasks: None,
        })
    }
}
