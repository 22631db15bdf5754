//! What the nodes cost that a pod keeps, by reason.

use ostler_model::Price;
use ostler_model::kube::EvictionBlocker;
use ostler_planner::{Reason, Report, Vocabulary};
use ostler_scaling::kubernetes::problem::Keep;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// One line for each reason, the most expensive first.
pub(crate) fn lines(report: &Report) -> Vec<String> {
    let mut by_reason: BTreeMap<EvictionBlocker, (Price, u64)> = BTreeMap::new();
    for machine in &report.instances {
        if let Some(Reason::NodeKept { why: Keep::Blocked { by, .. } }) = machine.reason {
            let (price, nodes) = by_reason.entry(by).or_default();
            *price += report.price_of(&machine.pool);
            *nodes += 1;
        }
    }

    let mut sorted = Vec::from_iter(by_reason);
    sorted.sort_by_key(|&(_, total)| Reverse(total));
    sorted.into_iter().map(|(reason, (price, nodes))| line(reason, price, nodes)).collect()
}

fn line(reason: EvictionBlocker, price: Price, nodes: u64) -> String {
    let cost = if price.is_zero() { String::new() } else { format!(" for {price} per hour") };
    format!(
        "Pinned: {}{cost}, by a pod that cannot be evicted: {reason}",
        Vocabulary::Kubernetes.nodes(nodes)
    )
}
