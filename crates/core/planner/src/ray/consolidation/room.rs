//! Checks whether a Ray node can be closed to save money: whether further work like what it runs now (its
//! [`Load`]) would fit on the free resources of the other nodes, or on one cheaper replacement.
//!
//! An *offering* is one node type or other kind of machine.

use crate::draft::Draft;
use crate::ray::displaced::{divide_resources, selectable_labels};
use crate::ray::input::PreparedInput;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::demand::is_reservable;
use ostler_model::{Labels, Node, NodeId, Offering, OfferingIx, Resources, Selector};
use ostler_scaling::fleet::Stage;
use ostler_scaling::limits::LaunchLimits;
use ostler_scaling::ray::types::{Decision, KeepReason, RunningNode, ScalingInput};

/// A replacement costs a boot and leaves less room for the next peak, so it may cost at most this percentage of the old node.
const REPLACEMENT_PERCENT: i128 = 60;

/// The resources that the tasks and bundles on a node use.
pub(super) struct Load<'a> {
    node: &'a Node,
    offering: &'a Offering,
    pub(super) amounts: Resources,
    /// Into how many equal pieces the load can be divided, none smaller than its largest task or bundle.
    pieces: i128,
    selector: Selector,
}

impl<'a> Load<'a> {
    /// The node's current load, raised to `at_least`.
    pub(super) fn new(
        draft: &Draft<'_>,
        node: &'a Node,
        offering: &'a Offering,
        at_least: &Resources,
    ) -> Self {
        // A bundle counts with the resources that it reserves, and not also with those that Ray derives from them.
        // Stored objects are no load.
        let used = node
            .total
            .iter()
            .filter(|(name, _)| !name.contains("_group_") && &***name != "object_store_memory")
            .map(|(name, total)| (name.clone(), total.saturating_sub(node.available.get(name))));
        let mut amounts = at_least.clone();
        amounts.raise_to(&used.collect());
        amounts.drop_zeros();

        let largest =
            node.closing.as_ref().and_then(|closing| closing.largest_work.as_ref()).unwrap_or(&amounts);
        let mut labels = selectable_labels(&draft.snapshot.offerings, offering);
        if amounts.accelerators().is_zero() {
            labels.retain(|term| &*term.key != "ray.io/accelerator-type");
        }
        let pieces = times(largest, &amounts).unwrap_or(1).max(1);
        Self { node, offering, amounts, pieces, selector: Selector(labels) }
    }

    /// Work must not keep accelerators or a reserved type that it has no use for.
    fn may_go_to(&self, problem: &ScalingInput, offering: Option<&Offering>, labels: &Labels) -> bool {
        let Some(offering) = offering else { return self.selector.matches(labels) };
        let wastes_accelerators =
            self.amounts.accelerators().is_zero() && !offering.resources.accelerators().is_zero();
        let is_refused = problem.reserved.contains(&offering.pool.name)
            && !self.amounts.0.keys().any(|name| is_reservable(name));

        offering.id == self.offering.id
            || self.selector.matches(labels) && !wastes_accelerators && !is_refused
    }
}

/// The nodes that stay open. Those that are the least likely to be closed come first.
pub(super) struct Room<'a> {
    problem: &'a ScalingInput,
    hosts: Vec<Host<'a>>,
    supply: LaunchLimits,
}

struct Host<'a> {
    up: &'a RunningNode,
    offering: Option<&'a Offering>,
    free: Resources,
    has_taken_load: bool,
}

impl<'a> Room<'a> {
    /// `candidates` are the nodes that could be closed, the first to close in front.
    pub(super) fn new<'s: 'a, 'n>(
        draft: &Draft<'s>,
        prepared: &'a PreparedInput,
        decision: &Decision,
        candidates: impl Iterator<Item = &'n NodeId>,
    ) -> Self {
        let mut hosts = Vec::new();
        for &(index, keep) in &decision.kept {
            let machine = &prepared.input.machines[index];
            if let Some(up) = machine
                .node
                .as_ref()
                .filter(|_| machine.stage == Stage::Running && keep != KeepReason::Headroom)
            {
                let offering = draft.offering(&machine.offering);
                hosts.push(Host { up, offering, free: up.available.clone(), has_taken_load: false });
            }
        }
        let turns: BTreeMap<&NodeId, usize> = candidates.zip(0..).collect();
        hosts.sort_by_key(|host| turns.get(&host.up.id).map(Reverse));

        Self { problem: &prepared.input, hosts, supply: draft.launch_limits(|_| true) }
    }

    /// Whether the node may be closed: no other node's load counts on it, and its pool keeps its minimum of open nodes.
    pub(super) fn can_lose(&self, node: &Node, offering: &Offering) -> bool {
        if self.hosts.iter().any(|host| host.up.id == node.id && host.has_taken_load) {
            return false;
        }

        let in_pool = self.other_nodes(node).filter(|other| other.pool.name == offering.pool.name);
        let min = offering.pool.min as usize;
        in_pool.take(min).count() == min
    }

    /// The offering of each open node, apart from this one and from those that accept no work.
    pub(super) fn other_nodes(&self, node: &Node) -> impl Iterator<Item = &'a Offering> {
        let others = self.hosts.iter().filter(|host| host.up.id != node.id && !host.up.total.0.is_empty());
        others.filter_map(|host| host.offering)
    }

    pub(super) fn lose(&mut self, node: &Node) {
        self.hosts.retain(|host| host.up.id != node.id);
    }

    /// Books room for the whole load, or returns false.
    pub(super) fn take(&mut self, load: &Load<'_>) -> bool {
        let piece = divide_resources(&load.amounts, load.pieces);
        if piece.0.is_empty() {
            return true;
        }

        let mut left = load.pieces;
        let mut shares = Vec::new();
        for host in &mut self.hosts {
            let count = times(&piece, &host.free).unwrap_or(0).min(left);
            if count > 0 && host.accepts(self.problem, load) {
                left -= count;
                shares.push((host, count));
            }
        }
        if left > 0 {
            return false;
        }

        for (host, count) in shares {
            host.has_taken_load = true;
            for (name, amount) in piece.iter() {
                let free = host.free.get(name) - amount.times(count as u64);
                host.free.0.insert(name.clone(), free);
            }
        }
        true
    }

    /// The cheapest type of which one node holds the load, if that saves enough.
    pub(super) fn cheaper_offering(&self, load: &Load<'_>) -> Option<OfferingIx> {
        let problem = self.problem;
        let ceiling = cost(problem, load.offering) * REPLACEMENT_PERCENT / 100;
        let suitable = OfferingIx::enumerate(problem.configured_offerings()).filter(|(index, option)| {
            let offering = &option.offering;
            cost(problem, offering) < ceiling
                && offering.max > 0
                && !option.backing_off
                && !problem.last_resort.contains(index)
                && offering.pool.priority >= load.offering.pool.priority
                && times(&load.amounts, &offering.resources) > Some(0)
                && load.may_go_to(problem, Some(offering), &offering.labels)
        });

        let best = suitable.min_by_key(|&(index, option)| {
            (self.supply.remaining(index) == 0, cost(problem, &option.offering))
        });
        best.map(|(index, _)| index)
    }
}

impl Host<'_> {
    /// An idle node that is more expensive had better reach its timeout.
    fn accepts(&self, problem: &ScalingInput, load: &Load<'_>) -> bool {
        let is_dearer =
            |own: &Offering| own.min == 0 && own.max > 0 && cost(problem, own) > cost(problem, load.offering);
        self.up.id != load.node.id
            && (self.up.busy || !self.offering.is_some_and(is_dearer))
            && load.may_go_to(problem, self.offering, &self.up.labels)
    }
}

/// The price of a node, or its size if there are no prices.
pub(in crate::ray) fn cost(problem: &ScalingInput, offering: &Offering) -> i128 {
    if problem.offerings.iter().all(|option| option.offering.price.is_zero()) {
        return offering.resources.ray_size().as_ten_thousandths();
    }
    offering.price.0.into()
}

/// How often the part fits into the whole. `None` if it is empty.
fn times(part: &Resources, whole: &Resources) -> Option<i128> {
    part.iter()
        .filter_map(|(name, amount)| {
            whole.get(name).as_ten_thousandths().checked_div(amount.as_ten_thousandths())
        })
        .min()
}
