//! Summarizes the cost of *pinned* nodes for `ostler status`: Kubernetes nodes that scale-down cannot remove, because
//! one of their pods cannot be evicted.

use ostler_model::Price;
use ostler_model::kube::EvictionBlocker;
use ostler_planner::{Reason, Report, Vocabulary};
use ostler_scaling::kubernetes::types::KeepReason;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The nodes that are pinned for one reason. Ordered by price, then by count.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct PinnedNodes {
    /// The total hourly price.
    price: Price,
    count: u64,
}

/// One line for each reason that blocks evictions, the most expensive first.
pub(crate) fn summary_lines(report: &Report) -> Vec<String> {
    let mut by_reason: BTreeMap<EvictionBlocker, PinnedNodes> = BTreeMap::new();
    for machine in &report.instances {
        if let Some(Reason::NodeKept { why: KeepReason::UnevictablePod { by, .. } }) = machine.reason {
            // A machine's price is that of its offering, which is its kind of machine.
            let nodes = by_reason.entry(by).or_default();
            nodes.price += report.price_of(&machine.offering);
            nodes.count += 1;
        }
    }

    let mut sorted = Vec::from_iter(by_reason);
    sorted.sort_by_key(|&(_, nodes)| Reverse(nodes));
    sorted.into_iter().map(|(reason, nodes)| summary_line(reason, nodes)).collect()
}

fn summary_line(reason: EvictionBlocker, PinnedNodes { price, count }: PinnedNodes) -> String {
    let cost = if price.is_zero() { String::new() } else { format!(" for {price} per hour") };
    format!(
        "Pinned: {}{cost}, by a pod that cannot be evicted: {reason}",
        Vocabulary::Kubernetes.nodes(count)
    )
}
