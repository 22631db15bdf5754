//! Names demand by what it asks for. Its position in a workload's lists changes whenever other demand comes or goes.

use crate::report::Report;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::PodSpec;
use ostler_model::{Demand, LaunchCause, Want, fingerprint};

/// The same in every observation that has this demand, however many tasks or pods of it wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct DemandKey(u64);

impl DemandKey {
    pub fn of_pods(spec: &PodSpec) -> Self {
        Self(fingerprint(spec))
    }

    pub fn of_want(want: Want<'_>) -> Self {
        Self(match (want.gang, want.cause) {
            (Some(gang), _) => fingerprint(&gang.id),
            (None, LaunchCause::Demand) => fingerprint(&want.bundles.first().map(|task| &task.shape)),
            (None, _) => want.bundles.iter().fold(0, |hash, one| fingerprint(&(hash, &one.shape, one.count))),
        })
    }
}

impl Report {
    /// The report as it is published beside an observation, which may be newer than the plan. The published format
    /// points into the lists of that observation, so demand that is no longer there is left out.
    #[must_use]
    pub fn published_with(&self, demand: &Demand, specs: &[PodSpec]) -> Self {
        let mut report = self.clone();
        if report.unplaced.is_empty() {
            return report;
        }

        let wants = Want::all(&demand.tasks, &demand.gangs, &demand.floors);
        let wants = wants.map(|want| (DemandKey::of_want(want), want.index));
        let mut positions: BTreeMap<DemandKey, Vec<usize>> = BTreeMap::new();
        for (key, index) in wants.chain(specs.iter().map(DemandKey::of_pods).zip(0..)) {
            positions.entry(key).or_default().push(index);
        }

        report.unplaced.retain_mut(|left| {
            let Some(equal) = positions.get(&left.key) else { return false };
            // Ray may list equal tasks more than once.
            if !equal.contains(&left.index) {
                left.index = equal[0];
            }
            true
        });
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::DemandReport;
    use ostler_model::{Quantity, Shape, Task, Timestamp};

    fn report(keys: impl Iterator<Item = DemandKey>) -> Report {
        let left = |(index, key)| DemandReport {
            kind: LaunchCause::Demand,
            key,
            index,
            demand: alloc::format!("was {index}"),
            count: 1,
            remedy: None,
            impossible: true,
            why: Vec::new(),
        };
        Report { unplaced: keys.enumerate().map(left).collect(), ..Report::empty(Timestamp(0)) }
    }

    fn positions(report: &Report) -> Vec<(usize, &str)> {
        report.unplaced.iter().map(|left| (left.index, &*left.demand)).collect()
    }

    #[test]
    fn pods_without_a_node_keep_their_reason_when_others_come_and_go() {
        let spec = |namespace: &str| PodSpec { namespace: namespace.into(), ..PodSpec::default() };
        let planned = report(["moves", "goes", "stays"].map(spec).iter().map(DemandKey::of_pods));
        let published = planned.published_with(&Demand::default(), &["new", "moves", "stays"].map(spec));
        assert_eq!(positions(&published), [(1, "was 0"), (2, "was 2")]);
    }

    #[test]
    fn tasks_keep_their_reason_when_ray_lists_them_in_another_order() {
        let task = |(cpus, count)| {
            let resources = [("CPU", Quantity::units(cpus))].into_iter().collect();
            Task { shape: Shape { resources, ..Shape::default() }, count }
        };
        let planned = report(Want::all(&[(8, 1), (9, 1)].map(task), &[], &[]).map(DemandKey::of_want));
        let later = Demand { tasks: [(9, 5), (8, 1)].map(task).into(), ..Demand::default() };
        assert_eq!(positions(&planned.published_with(&later, &[])), [(1, "was 0"), (0, "was 1")]);
    }
}
