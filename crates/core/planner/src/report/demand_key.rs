//! Identifies pending demand by a hash of what it requests. An index into the workload's lists would not do, because it
//! changes whenever other demand appears or disappears.

use crate::report::Report;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::PodSpec;
use ostler_model::{Demand, DemandRequest, LaunchCause, fingerprint};

/// A key that is the same in every observation that contains the demand, however many of its tasks or pods are pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct DemandKey(u64);

impl DemandKey {
    /// The key of the Kubernetes pods with this spec.
    pub fn from_pod_spec(spec: &PodSpec) -> Self {
        Self(fingerprint(spec))
    }

    /// The key of Ray demand: the id of a placement group, the shape of tasks, or all bundles of `request_resources`.
    pub fn from_ray_demand(request: DemandRequest<'_>) -> Self {
        if let Some(gang) = request.gang {
            return Self(fingerprint(&gang.id));
        }
        if request.cause == LaunchCause::Demand {
            return Self(fingerprint(&request.bundles.first().map(|task| &task.shape)));
        }
        Self(request.bundles.iter().fold(0, |hash, bundle| fingerprint(&(hash, &bundle.shape, bundle.count))))
    }
}

impl Report {
    /// A copy of the report for publishing together with an observation that may be newer than the plan. The published
    /// format refers to demand by its index in that observation, so indexes are updated, and vanished demand is
    /// dropped.
    #[must_use]
    pub fn published_with(&self, demand: &Demand, specs: &[PodSpec]) -> Self {
        let mut report = self.clone();
        if report.unplaced.is_empty() {
            return report;
        }

        // Ray may list equal tasks more than once, so a key can have several indexes.
        let mut indexes_by_key: BTreeMap<DemandKey, Vec<usize>> = BTreeMap::new();
        for request in DemandRequest::all(&demand.tasks, &demand.gangs, &demand.explicit_requests) {
            indexes_by_key.entry(DemandKey::from_ray_demand(request)).or_default().push(request.index);
        }
        for (index, spec) in specs.iter().enumerate() {
            indexes_by_key.entry(DemandKey::from_pod_spec(spec)).or_default().push(index);
        }

        for mut unplaced in core::mem::take(&mut report.unplaced) {
            let Some(indexes) = indexes_by_key.get(&unplaced.key) else { continue };
            // Keep the index if it still refers to equal demand. Otherwise, use the first that does.
            if !indexes.contains(&unplaced.index) {
                unplaced.index = indexes[0];
            }
            report.unplaced.push(unplaced);
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::DemandReport;
    use ostler_model::{Quantity, Shape, Task, Timestamp};

    fn report(keys: impl Iterator<Item = DemandKey>) -> Report {
        let unplaced = |(index, key)| DemandReport {
            kind: LaunchCause::Demand,
            key,
            index,
            demand: alloc::format!("was {index}"),
            count: 1,
            remedy: None,
            impossible: true,
            why: Vec::new(),
        };
        Report { unplaced: keys.enumerate().map(unplaced).collect(), ..Report::empty(Timestamp(0)) }
    }

    fn positions(report: &Report) -> Vec<(usize, &str)> {
        report.unplaced.iter().map(|unplaced| (unplaced.index, &*unplaced.demand)).collect()
    }

    #[test]
    fn pods_without_a_node_keep_their_reason_when_others_come_and_go() {
        let spec = |namespace: &str| PodSpec { namespace: namespace.into(), ..PodSpec::default() };
        let planned = report(["moves", "goes", "stays"].map(spec).iter().map(DemandKey::from_pod_spec));
        let published = planned.published_with(&Demand::default(), &["new", "moves", "stays"].map(spec));
        assert_eq!(positions(&published), [(1, "was 0"), (2, "was 2")]);
    }

    #[test]
    fn tasks_keep_their_reason_when_ray_lists_them_in_another_order() {
        let task = |(cpus, count)| {
            let resources = [("CPU", Quantity::units(cpus))].into_iter().collect();
            Task { shape: Shape { resources, ..Shape::default() }, count }
        };
        let planned =
            report(DemandRequest::all(&[(8, 1), (9, 1)].map(task), &[], &[]).map(DemandKey::from_ray_demand));
        let later = Demand { tasks: [(9, 5), (8, 1)].map(task).into(), ..Demand::default() };
        assert_eq!(positions(&planned.published_with(&later, &[])), [(1, "was 0"), (0, "was 1")]);
    }
}
