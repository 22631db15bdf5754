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
        let pieces = times_that_fit(largest, &amounts).unwrap_or(1).max(1);
        Self { node, offering, amounts, pieces, selector: Selector(labels) }
    }

    /// Work must not keep accelerators or a reserved type that it has no use for.
    fn may_go_to(&self, input: &ScalingInput, offering: Option<&Offering>, labels: &Labels) -> bool {
        let Some(offering) = offering else { return self.selector.matches(labels) };
        let wastes_accelerators =
            self.amounts.accelerators().is_zero() && !offering.resources.accelerators().is_zero();
        let is_refused = input.reserved.contains(&offering.pool.name)
            && !self.amounts.0.keys().any(|name| is_reservable(name));

        offering.id == self.offering.id
            || self.selector.matches(labels) && !wastes_accelerators && !is_refused
    }
}

/// The nodes that stay open. Those that are the least likely to be closed come first.
pub(super) struct Room<'a> {
    input: &'a ScalingInput,
    hosts: Vec<Host<'a>>,
    limits: LaunchLimits,
}

struct Host<'a> {
    node: &'a RunningNode,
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
            if let Some(node) = &machine.node
                && machine.stage == Stage::Running
                && keep != KeepReason::Headroom
            {
                let offering = draft.offering(&machine.offering);
                hosts.push(Host { node, offering, free: node.available.clone(), has_taken_load: false });
            }
        }
        let closing_order: BTreeMap<&NodeId, usize> = candidates.zip(0..).collect();
        hosts.sort_by_key(|host| closing_order.get(&host.node.id).map(Reverse));

        Self { input: &prepared.input, hosts, limits: draft.launch_limits(|_| true) }
    }

    /// Whether the node may be closed: no other node's load counts on it, and its pool keeps its minimum of open nodes.
    pub(super) fn can_lose(&self, node: &Node, offering: &Offering) -> bool {
        if self.hosts.iter().any(|host| host.node.id == node.id && host.has_taken_load) {
            return false;
        }

        let in_pool = self.other_nodes(node).filter(|other| other.pool.name == offering.pool.name);
        let min = offering.pool.min as usize;
        in_pool.take(min).count() == min
    }

    /// The offering of each open node, apart from this one and from those that accept no work.
    pub(super) fn other_nodes(&self, node: &Node) -> impl Iterator<Item = &'a Offering> {
        let others =
            self.hosts.iter().filter(|host| host.node.id != node.id && !host.node.total.0.is_empty());
        others.filter_map(|host| host.offering)
    }

    /// Stops counting on a node that is closed or replaced.
    pub(super) fn lose(&mut self, node: &Node) {
        self.hosts.retain(|host| host.node.id != node.id);
    }

    /// Reserves room for the whole load on the other nodes. Returns whether there was enough.
    pub(super) fn take(&mut self, load: &Load<'_>) -> bool {
        let piece = divide_resources(&load.amounts, load.pieces);
        if piece.0.is_empty() {
            return true;
        }

        let mut left = load.pieces;
        let mut shares = Vec::new();
        for host in &mut self.hosts {
            let count = times_that_fit(&piece, &host.free).unwrap_or(0).min(left);
            if count > 0 && host.accepts(self.input, load) {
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
        let input = self.input;
        let ceiling = cost(input, load.offering) * REPLACEMENT_PERCENT / 100;
        let suitable = OfferingIx::enumerate(input.configured_offerings()).filter(|(index, option)| {
            let offering = &option.offering;
            cost(input, offering) < ceiling
                && offering.max > 0
                && !option.backing_off
                && !input.last_resort.contains(index)
                && offering.pool.priority >= load.offering.pool.priority
                && times_that_fit(&load.amounts, &offering.resources) > Some(0)
                && load.may_go_to(input, Some(offering), &offering.labels)
        });

        let best = suitable.min_by_key(|&(index, option)| {
            (self.limits.remaining(index) == 0, cost(input, &option.offering))
        });
        best.map(|(index, _)| index)
    }
}

impl Host<'_> {
    /// Whether the load may go to this node. It may not to an idle one that is more expensive, which should be removed.
    fn accepts(&self, input: &ScalingInput, load: &Load<'_>) -> bool {
        let is_more_expensive =
            |own: &Offering| own.min == 0 && own.max > 0 && cost(input, own) > cost(input, load.offering);
        self.node.id != load.node.id
            && (self.node.busy || !self.offering.is_some_and(is_more_expensive))
            && load.may_go_to(input, self.offering, &self.node.labels)
    }
}

/// The price of a node, or its size if there are no prices.
pub(in crate::ray) fn cost(input: &ScalingInput, offering: &Offering) -> i128 {
    if input.offerings.iter().all(|option| option.offering.price.is_zero()) {
        return offering.resources.ray_size().as_ten_thousandths();
    }
    offering.price.0.into()
}

/// How often the part fits into the whole. `None` if it is empty.
fn times_that_fit(part: &Resources, whole: &Resources) -> Option<i128> {
    part.iter()
        .filter_map(|(name, amount)| {
            whole.get(name).as_ten_thousandths().checked_div(amount.as_ten_thousandths())
        })
        .min()
}
