//! Counts what a shadow would have done. It repeats itself in every plan, so only what is new counts.

use ostler_console::Counters;
use ostler_model::{NodeId, OfferingId, WorkloadId};
use ostler_planner::{HoldReason, Report, WouldChange};
use std::collections::{BTreeMap, BTreeSet};

/// What was already counted for one workload.
#[derive(Debug, Default)]
pub(crate) struct Counted {
    launches: BTreeMap<OfferingId, u64>,
    removals: BTreeSet<NodeId>,
}

impl Counted {
    pub(crate) fn count(&mut self, counters: &mut Counters, workload: &WorkloadId, report: &Report) {
        if report.hold != Some(HoldReason::Shadow) {
            return;
        }
        // Prometheus sees the first increase only of a counter that began at zero.
        for pool in &report.pools {
            counters.shadow.entry((workload.to_string(), pool.pool.to_string())).or_default();
        }
        let nodes: BTreeSet<&NodeId> = report.instances.iter().filter_map(|one| one.node.as_ref()).collect();
        self.removals.retain(|node| nodes.contains(node) || report.would_change.remove.contains_key(node));
        self.add(counters, workload, &report.would_change);
    }

    fn add(&mut self, counters: &mut Counters, workload: &WorkloadId, change: &WouldChange) {
        let key = |pool: &OfferingId| (workload.to_string(), pool.to_string());
        for (pool, count) in &change.launch {
            let before = self.launches.get(pool).copied().unwrap_or(0);
            counters.shadow.entry(key(pool)).or_default().launches += count.saturating_sub(before);
        }
        self.launches.clone_from(&change.launch);
        for (node, pool) in &change.remove {
            let new = self.removals.insert(node.clone());
            counters.shadow.entry(key(pool)).or_default().removals += u64::from(new);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_every_plan_repeats_counts_once() {
        let (mut counted, mut counters) = (Counted::default(), Counters::default());
        for (launches, node) in [(2, "a"), (2, "a"), (3, "b"), (0, "a"), (1, "a")] {
            let change = WouldChange {
                launch: [("pool".into(), launches)].into(),
                remove: [(node.into(), "pool".into())].into(),
            };
            counted.add(&mut counters, &"prod".into(), &change);
        }
        let counts: Vec<_> = counters.shadow.values().map(|count| (count.launches, count.removals)).collect();
        assert_eq!(counts, [(4, 2)]);
    }
}
