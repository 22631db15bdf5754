//! A node of the simulated Ray cluster: its state, and the accounting of its resources.

use crate::cluster::utilization_permille;
use ostler_model::demand::ACCELERATORS;
use ostler_model::{
    Closing, ClosingState, CloudId, Labels, Millis, Node, NodeId, NodeStatus, OfferingId, Quantity,
    Resources, Shape, Timestamp,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The prefix of Ray's implicit resources. Every node has one unit of each, and lists it only once it is used.
const IMPLICIT_RESOURCE_PREFIX: &str = "node:__internal_implicit_resource_";
/// For how long Ostler's client reports a node as reopened.
const REOPENED_FOR: Millis = Millis::secs(5);

/// The head or a worker node.
#[derive(Debug, Clone)]
pub struct SimRayNode {
    pub id: NodeId,
    /// The node's machine. `None` for the head, which no provider lists.
    pub machine: Option<CloudId>,
    /// The node's kind of machine in Ostler's configuration. `None` for the head.
    pub offering: Option<OfferingId>,
    /// The node's real state, which the GCS may not know yet.
    pub state: NodeState,
    /// After a head replacement, the time at which the node registers with the new GCS.
    pub hidden_until: Timestamp,
    /// When the node joined or last became empty.
    pub idle_since: Timestamp,
    /// The number of tasks and bundles on the node.
    pub running: u64,
    pub(super) has_run_work: bool,
    /// Whether the node accepts no new work although it appears healthy.
    pub(super) is_hung: bool,
    pub(super) is_closed: bool,
    /// When the node was last reopened.
    pub(super) reopened_at: Option<Timestamp>,
    /// How many tasks have started on the closed node since it last became smaller.
    pub(super) refills: u32,
    /// The CPUs that closing has taken away. They are part of `total`, but not of `free`.
    pub(super) withheld_cpus: Quantity,
    /// The utilization of the most used resource, in thousandths.
    pub(super) utilization: u64,
    pub(super) total: Resources,
    pub(super) free: Resources,
    pub(super) labels: Labels,
    /// For each accelerator resource, the devices that are shared, each with its fractional allocations.
    pub(super) shared_accelerators: BTreeMap<Arc<str>, Vec<Vec<Quantity>>>,
}

/// The lifecycle state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    Up,
    /// The node accepts no new work, and dies once it is empty or at the deadline.
    Draining {
        since: Timestamp,
        deadline: Option<Timestamp>,
    },
    /// The node's machine is gone, but the GCS reports the node as alive until `noticed_at`.
    Lost {
        noticed_at: Timestamp,
    },
    Dead {
        at: Timestamp,
    },
}

/// How much a node has of a resource that it does not list: one unit of an implicit resource, and none of any other.
pub(super) fn implicit_amount(name: &str) -> Quantity {
    if name.starts_with(IMPLICIT_RESOURCE_PREFIX) { Quantity::ONE } else { Quantity::ZERO }
}

/// The sum of the fractional allocations on one accelerator.
fn allocated(fractions: &[Quantity]) -> Quantity {
    fractions.iter().copied().sum()
}

impl SimRayNode {
    pub(super) fn is_head(&self) -> bool {
        self.machine.is_none()
    }

    /// Whether the node is registered with the GCS, and is neither draining, lost nor dead.
    pub fn is_up(&self, now: Timestamp) -> bool {
        self.state == NodeState::Up && self.hidden_until <= now
    }

    /// Whether the node has the labels and the free resources for a task or bundle.
    pub(super) fn fits(&self, shape: &Shape) -> bool {
        if self.is_hung {
            return false;
        }
        self.matches_labels(shape) && shape.resources.iter().all(|(name, amount)| self.has_room(name, amount))
    }

    /// Whether a task or bundle would fit on the node if that were empty and open.
    pub(super) fn is_large_enough(&self, shape: &Shape) -> bool {
        self.matches_labels(shape)
            && shape.resources.iter().all(|(name, amount)| amount <= self.total.get(name))
    }

    fn matches_labels(&self, shape: &Shape) -> bool {
        shape.selectors.is_empty() || shape.selectors.iter().any(|selector| selector.matches(&self.labels))
    }

    /// The node's CPUs as Ray's scheduler sees them.
    pub(super) fn current_cpus(&self) -> Quantity {
        self.total.get("CPU") - self.withheld_cpus
    }

    /// Takes the free CPUs away.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        if let Some(free) = self.free.0.remove("CPU")
            && !free.is_zero()
        {
            self.withheld_cpus += free;
            self.refills = 0;
        }
    }

    /// Gives the withheld CPUs back.
    pub(super) fn reopen(&mut self, now: Timestamp) {
        if self.is_closed {
            self.is_closed = false;
            self.reopened_at = Some(now);
            self.refills = 0;
        }
        if !self.withheld_cpus.is_zero() {
            self.free = self.free_if_open();
            self.withheld_cpus = Quantity::ZERO;
        }
    }

    fn free_if_open(&self) -> Resources {
        let mut free = self.free.clone();
        if !self.withheld_cpus.is_zero() {
            free.0.insert("CPU".into(), self.free.get("CPU") + self.withheld_cpus);
        }
        free
    }

    fn has_room(&self, name: &str, amount: Quantity) -> bool {
        let Some(devices) = self.shared_accelerators.get(name) else {
            return amount <= self.free.0.get(name).copied().unwrap_or_else(|| implicit_amount(name));
        };

        // As in Ray, a fraction must fit on a single accelerator, and a request for whole ones needs unshared ones.
        // With two GPUs that are each 0.6 used, 0.8 is free in total, but a request for 0.5 does not fit.
        let free_on = |fractions: &Vec<Quantity>| Quantity::ONE - allocated(fractions);
        let unshared = self.free.get(name) - devices.iter().map(free_on).sum();
        amount <= unshared || devices.iter().any(|fractions| amount <= free_on(fractions))
    }

    /// Allocates the resources for one task or bundle. The caller must have checked [`Self::fits`].
    pub(super) fn allocate(&mut self, shape: &Shape) {
        if self.is_closed && !shape.resources.get("CPU").is_zero() {
            self.refills += 1;
        }
        for (name, amount) in shape.resources.iter() {
            if name.starts_with(IMPLICIT_RESOURCE_PREFIX) {
                self.total.0.insert(name.clone(), Quantity::ONE);
            }
            let free = self.free.0.entry(name.clone()).or_insert_with(|| implicit_amount(name));
            *free = free.saturating_sub(amount);

            // Ray puts a fractional request on the fullest accelerator that has room.
            if ACCELERATORS.contains(&&**name) && Quantity::ZERO < amount && amount < Quantity::ONE {
                let devices = self.shared_accelerators.entry(name.clone()).or_default();
                let with_room =
                    devices.iter_mut().filter(|fractions| allocated(fractions) + amount <= Quantity::ONE);
                match with_room.max_by_key(|fractions| allocated(fractions)) {
                    Some(fractions) => fractions.push(amount),
                    None => devices.push(vec![amount]),
                }
            }
        }

        // Ray omits exhausted resources from the available ones.
        self.free.0.retain(|name, free| !free.is_zero() || name.starts_with(IMPLICIT_RESOURCE_PREFIX));
        self.running += 1;
        self.update_utilization();
    }

    /// Releases the resources of one task or bundle.
    pub(super) fn release(&mut self, shape: &Shape, now: Timestamp) {
        self.free.add(&shape.resources);
        for (name, devices) in &mut self.shared_accelerators {
            let amount = shape.resources.get(name);
            for fractions in devices.iter_mut() {
                if let Some(index) = fractions.iter().position(|fraction| *fraction == amount) {
                    fractions.remove(index);
                    break;
                }
            }
            devices.retain(|fractions| !fractions.is_empty());
        }

        self.update_utilization();
        self.running = self.running.saturating_sub(1);
        if self.running == 0 {
            self.idle_since = now;
        }
    }

    fn update_utilization(&mut self) {
        let free = self.free_if_open();
        let used =
            self.total.iter().map(|(name, total)| (name.clone(), total.saturating_sub(free.get(name))));
        let no_ignored_resource = "";
        self.utilization = utilization_permille(&used.collect(), &self.total, no_ignored_resource);
    }

    /// How long the node has had no work. Zero while it has any.
    fn idle(&self, now: Timestamp) -> Millis {
        if self.running == 0 { now.since(self.idle_since) } else { Millis(0) }
    }

    /// The node as Ostler observes it, with its full size, or `None` while it is not registered.
    pub(super) fn observe(&self, now: Timestamp) -> Option<Node> {
        if now < self.hidden_until {
            return None;
        }
        let status = match self.state {
            NodeState::Dead { .. } => NodeStatus::Dead,
            NodeState::Draining { .. } => NodeStatus::Draining,
            NodeState::Up | NodeState::Lost { .. } if self.running > 0 => NodeStatus::Running,
            NodeState::Up | NodeState::Lost { .. } => NodeStatus::Idle,
        };
        let can_be_closed = !self.is_head() && status != NodeStatus::Dead && !self.total.get("CPU").is_zero();
        let state = if self.is_closed {
            ClosingState::Closed
        } else if self.reopened_at.is_some_and(|at| now.since(at) <= REOPENED_FOR) {
            ClosingState::Reopened
        } else {
            ClosingState::Open
        };
        let closing = Closing { state, holds_results: false, refills: self.refills, largest_work: None };
        Some(Node {
            id: self.id.clone(),
            cloud: self.machine.clone(),
            offering: self.offering.clone(),
            head: self.is_head(),
            status,
            idle: self.idle(now),
            total: self.total.clone(),
            available: self.free_if_open(),
            labels: self.labels.clone(),
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
            is_stateful: false,
            bundles: Default::default(),
            only_tasks: None,
            closing: can_be_closed.then_some(closing),
        })
    }
}
