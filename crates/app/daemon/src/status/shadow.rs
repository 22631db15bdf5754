//! Counts, for the metrics, the launches and removals that Ostler would have made if it were not in shadow mode.
//!
//! In shadow mode, Ostler plans beside another autoscaler and carries nothing out, so every plan proposes the same
//! changes again. Only the new ones are counted, by offering, which is one kind of machine of a pool.

use ostler_console::Counters;
use ostler_model::{NodeId, OfferingId, WorkloadId};
use ostler_planner::{HoldReason, Report, WouldChange};
use std::collections::{BTreeMap, BTreeSet};

/// Remembers which hypothetical changes of one workload have already been counted.
#[derive(Debug, Default)]
pub(crate) struct ShadowCounter {
    /// How many machines of each offering the previous plan would have launched.
    launches: BTreeMap<OfferingId, u64>,
    /// The nodes whose removal has been counted.
    removals: BTreeSet<NodeId>,
}

impl ShadowCounter {
    /// Adds the new launches and removals in a plan's report to `counters`. Does nothing outside shadow mode.
    pub(crate) fn count(&mut self, counters: &mut Counters, workload: &WorkloadId, report: &Report) {
        // Shadow mode is one of the reasons for which a report says that scaling is on hold.
        if report.hold != Some(HoldReason::Shadow) {
            return;
        }

        // Export every counter from the start, because Prometheus sees a first increase only after a sample of zero.
        for offering in &report.pools {
            counters.shadow.entry((workload.to_string(), offering.pool.to_string())).or_default();
        }

        // Forget the nodes that no longer exist, so that the set does not grow forever.
        let nodes: BTreeSet<&NodeId> =
            report.instances.iter().filter_map(|record| record.node.as_ref()).collect();
        self.removals.retain(|node| nodes.contains(node) || report.would_change.remove.contains_key(node));

        self.count_new_changes(counters, workload, &report.would_change);
    }

    /// Counts the launches beyond those of the previous plan, and the removals of nodes that were not counted before.
    fn count_new_changes(&mut self, counters: &mut Counters, workload: &WorkloadId, change: &WouldChange) {
        let labels = |offering: &OfferingId| (workload.to_string(), offering.to_string());

        // Plans that would launch 2, 2 and then 3 machines count as 3 launches in all.
        for (offering, count) in &change.launch {
            let previous = self.launches.get(offering).copied().unwrap_or(0);
            counters.shadow.entry(labels(offering)).or_default().launches += count.saturating_sub(previous);
        }
        self.launches.clone_from(&change.launch);

        for (node, offering) in &change.remove {
            let is_new = self.removals.insert(node.clone());
            counters.shadow.entry(labels(offering)).or_default().removals += u64::from(is_new);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_every_plan_repeats_is_counted_once() {
        let (mut counter, mut counters) = (ShadowCounter::default(), Counters::default());
        for (launches, node) in [(2, "a"), (2, "a"), (3, "b"), (0, "a"), (1, "a")] {
            let change = WouldChange {
                launch: [("pool".into(), launches)].into(),
                remove: [(node.into(), "pool".into())].into(),
            };
            counter.count_new_changes(&mut counters, &"prod".into(), &change);
        }
        let counts: Vec<_> = counters.shadow.values().map(|count| (count.launches, count.removals)).collect();
        assert_eq!(counts, [(4, 2)]);
    }
}
