//! The result, as `ostler savings --format json` writes it.

use crate::fleet::Fleet;
use crate::prepaid::prepaid_note;
use crate::restrictions::Restriction;
use crate::usage::Usage;
use crate::world::{Member, World};
use ostler_model::kube::ZONE;
use ostler_model::{NodeId, Offering, Price};
use ostler_planner::{Reason, Vocabulary};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

/// Spot nodes weigh too much in such a bill, which distorts the percentage.
pub const GUESSED_SPOT_PRICES: &str = "spot nodes at on-demand prices";

/// The nodes of a cluster now, and under Ostler.
#[derive(Debug, Clone, PartialEq, Default, Serialize)]
pub struct Savings {
    /// The nodes that are compared.
    pub now: Size,
    /// What Ostler would run in their place.
    pub ostler: Size,
    /// The same within all [`Restriction`]s, which is the headline; `None` if they make no difference.
    pub like_machines: Option<Size>,
    /// Why the headline cannot be compared with `now`.
    pub caveat: Option<String>,
    /// The steps from the headline to `ostler`.
    pub additions: Vec<Addition>,
    /// Both sides for each pool that has nodes.
    pub pools: Vec<PoolSavings>,
    /// The nodes that would go.
    pub removed: Vec<NodeId>,
    /// The number of new nodes, by kind.
    pub launched: BTreeMap<String, usize>,
    /// Pods that would move, once or more often.
    pub moved_pods: usize,
    /// Pods that are pending now. Neither side counts them.
    pub pending_pods: usize,
    /// The number of nodes that neither side counts, by reason.
    pub left_out: BTreeMap<&'static str, usize>,
    /// Pods that would move onto such nodes.
    pub pods_on_left_out_nodes: usize,
    /// Expendable pods that would have no node.
    pub pods_without_a_node: usize,
    /// Pools with offerings that get no nodes, because their price is not known.
    pub pools_without_a_price: BTreeSet<String>,
    /// Pods that request no CPU, memory or accelerator.
    pub pods_without_requests: usize,
    /// Why Ostler's nodes would not be fewer, the most common reason first.
    pub staying: Vec<Staying>,
    /// Where the prices are from. The caller knows that.
    pub prices: Vec<String>,
    /// Some spot nodes have no price of their own. The caller knows that too.
    pub guesses_spot_prices: bool,
    /// The hourly price of the reserved and prepaid nodes, which both sides pay.
    pub prepaid: f64,
    /// If not, Ostler was still changing the cluster when the estimate ended.
    pub settled: bool,
}

/// Ostler's nodes once one more restriction is lifted.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Addition {
    pub machines: Restriction,
    /// The nodes without it and without those before it.
    pub ostler: Size,
}

/// Some nodes together.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
pub struct Size {
    /// Their number.
    pub nodes: usize,
    /// Their allocatable cores.
    pub cpu: f64,
    /// Their allocatable memory, in bytes.
    pub memory: u64,
    /// Their price for an hour; `None` without prices.
    pub price: Option<f64>,
}

/// One pool now, and under Ostler.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PoolSavings {
    /// Its name.
    pub pool: String,
    /// Its nodes now.
    pub now: Size,
    /// Its nodes under Ostler.
    pub ostler: Size,
}

/// Nodes that stay for the same kind of reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Staying {
    /// The number of nodes.
    pub nodes: usize,
    /// The reason of one of them.
    pub example: String,
}

type Members = BTreeMap<NodeId, Member>;

impl Savings {
    pub(crate) fn of(fleet: &Fleet, before: &Members, world: &World) -> Self {
        let after = &world.members;
        let mut groups: BTreeMap<&str, [Vec<&Member>; 2]> = BTreeMap::new();
        for (side, members) in [before, after].into_iter().enumerate() {
            members.values().for_each(|member| {
                groups.entry(fleet.offerings[member.pool].pool.name.as_str()).or_default()[side].push(member)
            });
        }
        let unused: Price = groups.values().map(|sides| unused_prepaid(fleet, sides)).sum();
        let offering = |(offering, sides): (&str, [Vec<&Member>; 2])| PoolSavings {
            pool: offering.to_owned(),
            now: Size::of(fleet, &sides[0], Price::ZERO),
            ostler: Size::of(fleet, &sides[1], unused_prepaid(fleet, &sides)),
        };
        let mut launched = BTreeMap::new();
        for (_, member) in after.iter().filter(|(node, _)| !before.contains_key(*node)) {
            *launched.entry(kind(&fleet.offerings[member.pool])).or_default() += 1;
        }
        let requests = || crate::world::requests(&world.cluster, after);
        let moved_to =
            || world.cluster.pods.iter().filter(|pod| world.moved.contains(&pod.uid)).map(|pod| &pod.node);

        Self {
            like_machines: None,
            additions: Vec::new(),
            pods_on_left_out_nodes: moved_to().flatten().filter(|node| !after.contains_key(*node)).count(),
            pods_without_a_node: moved_to().filter(|node| node.is_none()).count(),
            pools_without_a_price: fleet.unpriced.clone(),
            caveat: requests().sum::<Usage>().difference_from(world.initial_usage),
            pods_without_requests: requests().filter(|usage| *usage == Usage::default()).count(),
            now: Size::of(fleet, &Vec::from_iter(before.values()), Price::ZERO),
            ostler: Size::of(fleet, &Vec::from_iter(after.values()), unused),
            pools: groups.into_iter().map(offering).collect(),
            removed: before.keys().filter(|node| !after.contains_key(*node)).cloned().collect(),
            launched,
            moved_pods: world.moved.len(),
            pending_pods: world.ignored,
            left_out: fleet.left_out.clone(),
            staying: staying(world),
            prices: Vec::new(),
            guesses_spot_prices: false,
            prepaid: fleet.prepaid_price(before.values().map(|member| member.pool)).0 as f64 / 1e6,
            settled: false,
        }
    }

    /// What lifting each restriction adds to the summary, a line each.
    pub fn additions(&self) -> Vec<String> {
        let line = |Addition { machines, ostler }: &Addition| {
            let (amount, change) = match self.now.price.zip(ostler.price) {
                Some((now, price)) => (format!("{price:.2} for"), difference(now, price)),
                None => (format!("{:.0} cores in", ostler.cpu), difference(self.now.cpu, ostler.cpu)),
            };
            let nodes = Vocabulary::Kubernetes.nodes(ostler.nodes as u64);
            format!("{}: {amount} {nodes} ({change})", machines.when_lifted())
        };
        self.additions.iter().map(line).collect()
    }

    /// Ostler's nodes if only the autoscaler changes.
    pub fn headline(&self) -> Size {
        self.like_machines.unwrap_or(self.ostler)
    }

    /// What the figures leave out, a line each.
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

    /// One sentence with both sides of the headline.
    pub fn summary(&self) -> String {
        let (now, ostler, words) = (self.now, self.headline(), Vocabulary::Kubernetes);
        let (before, after) = (words.nodes(now.nodes as u64), words.nodes(ostler.nodes as u64));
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
                    difference(now, ostler)
                )
            }
            None => format!(
                "Now {:.0} cores and {:.0} GiB in {before}; with Ostler {:.0} cores ({}) and {:.0} GiB ({}) in {after}",
                now.cpu,
                now.gibibytes(),
                ostler.cpu,
                difference(now.cpu, ostler.cpu),
                ostler.gibibytes(),
                difference(now.gibibytes(), ostler.gibibytes()),
            ),
        }
    }
}

/// The price of the prepaid machines of a pool that Ostler would no longer use.
fn unused_prepaid(fleet: &Fleet, sides: &[Vec<&Member>; 2]) -> Price {
    let [now, ostler] =
        sides.each_ref().map(|side| fleet.prepaid_price(side.iter().map(|member| member.pool)));
    Price(now.0.saturating_sub(ostler.0))
}

/// `35% less`
pub fn difference(before: f64, after: f64) -> String {
    let percent = if before > 0.0 { ((before - after) / before * 100.0).round() } else { 0.0 };
    match percent {
        1.0.. => format!("{percent}% less"),
        ..0.0 => format!("{}% more", -percent),
        _ => "the same".to_owned(),
    }
}

/// `general: m7i.large in us-east-1a`
fn kind(offering: &Offering) -> String {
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

fn staying(world: &World) -> Vec<Staying> {
    let records = world.report.iter().flat_map(|report| &report.instances);
    let kept =
        records.filter(|record| record.node.as_ref().is_some_and(|node| world.members.contains_key(node)));
    let mut kinds: Vec<(_, Staying)> = Vec::new();
    for reason in kept.filter_map(|record| record.reason.as_ref()) {
        let kind = (
            reason.code(),
            if let Reason::NodeKept { why } = reason { Some(discriminant(why)) } else { None },
        );
        match kinds.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, staying)) => staying.nodes += 1,
            None => kinds.push((
                kind,
                Staying { nodes: 1, example: reason.text(Vocabulary::Kubernetes, world.snapshot.now) },
            )),
        }
    }
    let mut all: Vec<Staying> = kinds.into_iter().map(|(_, staying)| staying).collect();
    all.sort_by_key(|one| Reverse(one.nodes));
    all
}

impl Size {
    fn of(fleet: &Fleet, members: &[&Member], unused_prepaid: Price) -> Self {
        let total = |name: &str| {
            members.iter().map(|member| member.allocatable.get(name).as_ten_thousandths()).sum::<i128>()
        };
        let price: Price = members.iter().map(|member| fleet.offerings[member.pool].price).sum();
        Self {
            nodes: members.len(),
            cpu: total("cpu") as f64 / 1e4,
            memory: (total("memory") / 10_000) as u64,
            price: fleet.has_prices.then_some((price + unused_prepaid).0 as f64 / 1e6),
        }
    }

    /// The memory in GiB.
    pub fn gibibytes(&self) -> f64 {
        self.memory as f64 / f64::from(1 << 30)
    }
}
