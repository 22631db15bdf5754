//! The result of a savings estimate, as `ostler savings --format json` writes it, and its sentences for the terminal.
//!
//! The estimate has two *sides*: the nodes of a Kubernetes cluster now, and those that Ostler would run. Its *headline*
//! is the result under all [`Restriction`]s, which keep things such as the use of spot machines as they are, so that
//! only the autoscaler differs. An offering is one kind of machine of a pool, and a [`Member`] is a node that is
//! compared.

use crate::fleet::Fleet;
use crate::prepaid::prepaid_note;
use crate::restrictions::Restriction;
use crate::usage::Usage;
use crate::what_if::{Member, WhatIfCluster, pod_requests};
use ostler_model::kube::ZONE;
use ostler_model::{NodeId, Offering, Price};
use ostler_planner::{KubeKeepReason, Reason, Vocabulary};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::{Discriminant, discriminant};

/// The warning for an estimate without spot prices. Spot nodes then weigh too much, which distorts the percentage.
pub const GUESSED_SPOT_PRICES: &str = "spot nodes at on-demand prices";

/// The nodes of a cluster now, and under Ostler.
#[derive(Debug, Clone, PartialEq, Default, Serialize)]
pub struct Savings {
    /// The nodes that are compared.
    pub now: NodeTotals,
    /// What Ostler would run in their place, with all restrictions lifted.
    pub ostler: NodeTotals,
    /// What Ostler would run within all [`Restriction`]s, which is the headline. `None` if they make no difference.
    pub like_machines: Option<NodeTotals>,
    /// Why the headline cannot be compared with `now`, if it cannot.
    pub caveat: Option<String>,
    /// The steps from the headline to `ostler`, one for each restriction whose lifting makes a difference.
    pub additions: Vec<LiftedRestriction>,
    /// The comparison for each pool that has nodes on either side.
    pub pools: Vec<PoolSavings>,
    /// The nodes that Ostler would remove.
    pub removed: Vec<NodeId>,
    /// The number of nodes that Ostler would launch, by a description of their offering.
    pub launched: BTreeMap<String, usize>,
    /// Pods that would move, once or more often.
    pub moved_pods: usize,
    /// Pods that are pending now. Neither side counts them.
    pub pending_pods: usize,
    /// The number of nodes that neither side counts, by reason.
    pub left_out: BTreeMap<&'static str, usize>,
    /// Pods that would move onto nodes that are left out.
    pub pods_on_left_out_nodes: usize,
    /// Pods that would have no node, because their priority is so low that Ostler keeps and launches none for them.
    pub pods_without_a_node: usize,
    /// Pools with offerings that get no nodes, because their price is not known.
    pub pools_without_a_price: BTreeSet<String>,
    /// Pods that request no CPU, memory or accelerator.
    pub pods_without_requests: usize,
    /// Why Ostler would keep its remaining nodes, the most common reason first.
    pub staying: Vec<KeptNodes>,
    /// Where the prices are from. The caller of `estimate` fills this in.
    pub prices: Vec<String>,
    /// Whether some spot nodes are priced as on-demand nodes. The caller of `estimate` fills this in.
    pub guesses_spot_prices: bool,
    /// The hourly price of the reserved and prepaid nodes, which both sides pay.
    pub prepaid: f64,
    /// False if Ostler was still changing the cluster when the estimate ended.
    pub settled: bool,
}

/// Ostler's nodes once one more restriction is lifted.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct LiftedRestriction {
    /// The restriction that is lifted.
    pub machines: Restriction,
    /// Ostler's nodes without this restriction and all earlier ones.
    pub ostler: NodeTotals,
}

/// The totals of a set of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
pub struct NodeTotals {
    /// The number of nodes.
    pub nodes: usize,
    /// Allocatable cores.
    pub cpu: f64,
    /// Allocatable memory, in bytes.
    pub memory: u64,
    /// The hourly price. `None` if no prices are known.
    pub price: Option<f64>,
}

/// The nodes of one pool now, and under Ostler.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PoolSavings {
    pub pool: String,
    pub now: NodeTotals,
    pub ostler: NodeTotals,
}

/// Nodes that Ostler would keep for the same kind of reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KeptNodes {
    /// The number of nodes.
    pub nodes: usize,
    /// The full reason for one of the nodes.
    pub example: String,
}

/// The nodes of one pool on both sides of the comparison.
#[derive(Default)]
struct PoolMembers<'a> {
    now: Vec<&'a Member>,
    ostler: Vec<&'a Member>,
}

impl PoolMembers<'_> {
    /// The price of the pool's prepaid machines that Ostler would no longer use, but that are still billed.
    fn unused_prepaid_price(&self, fleet: &Fleet) -> Price {
        let prepaid = |members: &[&Member]| fleet.prepaid_price(members.iter().map(|member| member.offering));
        Price(prepaid(&self.now).0.saturating_sub(prepaid(&self.ostler).0))
    }
}

impl Savings {
    /// Compares the nodes `before` the first plan with those that `what_if` has now.
    pub(crate) fn compare(fleet: &Fleet, before: &BTreeMap<NodeId, Member>, what_if: &WhatIfCluster) -> Self {
        let after = &what_if.members;

        let pool_name = |member: &Member| fleet.offerings[member.offering].pool.name.as_str();
        let mut members_by_pool: BTreeMap<&str, PoolMembers<'_>> = BTreeMap::new();
        for member in before.values() {
            members_by_pool.entry(pool_name(member)).or_default().now.push(member);
        }
        for member in after.values() {
            members_by_pool.entry(pool_name(member)).or_default().ostler.push(member);
        }
        let unused_prepaid: Price =
            members_by_pool.values().map(|members| members.unused_prepaid_price(fleet)).sum();
        let pools = members_by_pool.iter().map(|(&pool, members)| PoolSavings {
            pool: pool.to_owned(),
            now: NodeTotals::from_members(fleet, &members.now, Price::ZERO),
            ostler: NodeTotals::from_members(fleet, &members.ostler, members.unused_prepaid_price(fleet)),
        });

        let mut launched = BTreeMap::new();
        for (_, member) in after.iter().filter(|(node, _)| !before.contains_key(*node)) {
            *launched.entry(describe_offering(&fleet.offerings[member.offering])).or_default() += 1;
        }

        let requests: Vec<Usage> = pod_requests(&what_if.cluster, after).collect();
        let moved_pods = what_if.cluster.pods.iter().filter(|pod| what_if.moved.contains(&pod.uid));
        let destinations = moved_pods.map(|pod| &pod.node);

        Self {
            like_machines: None,
            additions: Vec::new(),
            pods_on_left_out_nodes: destinations
                .clone()
                .flatten()
                .filter(|node| !after.contains_key(*node))
                .count(),
            pods_without_a_node: destinations.filter(|node| node.is_none()).count(),
            pools_without_a_price: fleet.unpriced.clone(),
            caveat: requests.iter().copied().sum::<Usage>().difference_from(what_if.initial_usage),
            pods_without_requests: requests.iter().filter(|usage| **usage == Usage::default()).count(),
            now: NodeTotals::from_members(fleet, &Vec::from_iter(before.values()), Price::ZERO),
            ostler: NodeTotals::from_members(fleet, &Vec::from_iter(after.values()), unused_prepaid),
            pools: pools.collect(),
            removed: before.keys().filter(|node| !after.contains_key(*node)).cloned().collect(),
            launched,
            moved_pods: what_if.moved.len(),
            pending_pods: what_if.initially_pending,
            left_out: fleet.left_out.clone(),
            staying: count_keep_reasons(what_if),
            prices: Vec::new(),
            guesses_spot_prices: false,
            prepaid: fleet.prepaid_price(before.values().map(|member| member.offering)).0 as f64 / 1e6,
            settled: false,
        }
    }

    /// A line for each restriction, with the result of lifting it.
    pub fn additions(&self) -> Vec<String> {
        let line = |LiftedRestriction { machines, ostler }: &LiftedRestriction| {
            let (amount, change) = match self.now.price.zip(ostler.price) {
                Some((now, price)) => (format!("{price:.2} for"), describe_difference(now, price)),
                None => {
                    (format!("{:.0} cores in", ostler.cpu), describe_difference(self.now.cpu, ostler.cpu))
                }
            };
            let nodes = Vocabulary::Kubernetes.nodes(ostler.nodes as u64);
            format!("{}: {amount} {nodes} ({change})", machines.when_lifted())
        };
        self.additions.iter().map(line).collect()
    }

    /// Ostler's nodes if only the autoscaler changes.
    pub fn headline(&self) -> NodeTotals {
        self.like_machines.unwrap_or(self.ostler)
    }

    /// A line for each kind of node or pod that the figures leave out.
    pub fn omissions(&self) -> Vec<String> {
        let nodes = self
            .left_out
            .iter()
            .map(|(why, count)| format!("Nodes {why}, left out of the comparison: {count}"));
        let pools = self
            .pools_without_a_price
            .iter()
            .map(|pool| format!("Machines of pool {pool} without a price are left out"));
        let pods = [
            ("Pods that would move onto nodes that are left out", self.pods_on_left_out_nodes),
            ("Expendable pods that would have no node", self.pods_without_a_node),
            ("Pending pods, left out of the comparison", self.pending_pods),
            ("Pods without requests, which are packed as if they used nothing", self.pods_without_requests),
        ];
        let pods =
            pods.into_iter().filter(|&(_, count)| count > 0).map(|(what, count)| format!("{what}: {count}"));
        nodes.chain(pods).chain(pools).chain(prepaid_note(self.prepaid)).collect()
    }

    /// One sentence that compares the current nodes with the headline.
    pub fn summary(&self) -> String {
        let now = self.now;
        let ostler = self.headline();
        let before = Vocabulary::Kubernetes.nodes(now.nodes as u64);
        let after = Vocabulary::Kubernetes.nodes(ostler.nodes as u64);
        if let Some(caveat) = &self.caveat {
            return format!("Now {before}; with Ostler {after}, but on those {caveat}");
        }

        match now.price.zip(ostler.price) {
            Some((now, ostler)) => {
                let guess = if self.guesses_spot_prices {
                    format!(", with {GUESSED_SPOT_PRICES}")
                } else {
                    String::new()
                };
                format!(
                    "Now {now:.2} per hour for {before}; with Ostler {ostler:.2} for {after} ({}){guess}",
                    describe_difference(now, ostler)
                )
            }
            None => format!(
                "Now {:.0} cores and {:.0} GiB in {before}; with Ostler {:.0} cores ({}) and {:.0} GiB ({}) in {after}",
                now.cpu,
                now.gibibytes(),
                ostler.cpu,
                describe_difference(now.cpu, ostler.cpu),
                ostler.gibibytes(),
                describe_difference(now.gibibytes(), ostler.gibibytes()),
            ),
        }
    }
}

/// Describes a change as a percentage, such as `35% less`.
pub fn describe_difference(before: f64, after: f64) -> String {
    let percent = if before > 0.0 { ((before - after) / before * 100.0).round() } else { 0.0 };
    match percent {
        1.0.. => format!("{percent}% less"),
        ..0.0 => format!("{}% more", -percent),
        _ => "the same".to_owned(),
    }
}

/// Names an offering for the report, such as `general: m7i.large in us-east-1a`.
fn describe_offering(offering: &Offering) -> String {
    // A configured offering has an id that the user knows. Only inferred ones have a `~` in theirs.
    if !offering.id.as_str().contains('~') {
        return offering.id.to_string();
    }
    let size = format!("{:.0} cores", offering.resources.get("cpu").to_f64());
    let zone = offering.labels.get(ZONE).map(|zone| format!(" in {zone}")).unwrap_or_default();
    let name = if offering.instance_type.is_empty() { &size } else { &offering.instance_type };
    if name == offering.pool.name.as_str() {
        format!("{name}{zone}")
    } else {
        format!("{}: {name}{zone}", offering.pool.name.as_str())
    }
}

/// Groups the remaining nodes by the kind of reason for which the last plan kept them, the largest group first.
fn count_keep_reasons(what_if: &WhatIfCluster) -> Vec<KeptNodes> {
    let mut groups: Vec<(_, KeptNodes)> = Vec::new();
    for record in what_if.report.iter().flat_map(|report| &report.instances) {
        let is_member = record.node.as_ref().is_some_and(|node| what_if.members.contains_key(node));
        if !is_member {
            continue;
        }
        let Some(reason) = &record.reason else { continue };

        let kind = (reason.code(), keep_reason_kind(reason));
        if let Some((_, group)) = groups.iter_mut().find(|(known, _)| *known == kind) {
            group.nodes += 1;
        } else {
            let example = reason.text(Vocabulary::Kubernetes, what_if.snapshot.now);
            groups.push((kind, KeptNodes { nodes: 1, example }));
        }
    }

    let mut groups: Vec<KeptNodes> = groups.into_iter().map(|(_, group)| group).collect();
    groups.sort_by_key(|group| Reverse(group.nodes));
    groups
}

/// Tells apart the reasons for keeping a node, which all have the same reason code.
fn keep_reason_kind(reason: &Reason) -> Option<Discriminant<KubeKeepReason>> {
    if let Reason::NodeKept { why } = reason { Some(discriminant(why)) } else { None }
}

impl NodeTotals {
    /// Adds up the members. `unused_prepaid` is billed on top of their price.
    fn from_members(fleet: &Fleet, members: &[&Member], unused_prepaid: Price) -> Self {
        let total = |name: &str| {
            members.iter().map(|member| member.allocatable.get(name).as_ten_thousandths()).sum::<i128>()
        };
        let price: Price = members.iter().map(|member| fleet.offerings[member.offering].price).sum();
        Self {
            nodes: members.len(),
            cpu: total("cpu") as f64 / 1e4,
            memory: (total("memory") / 10_000) as u64,
            price: if fleet.has_prices { Some((price + unused_prepaid).0 as f64 / 1e6) } else { None },
        }
    }

    /// The memory in GiB.
    pub fn gibibytes(&self) -> f64 {
        self.memory as f64 / f64::from(1 << 30)
    }
}
