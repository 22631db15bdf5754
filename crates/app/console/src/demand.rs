//! Lists a workload's demand (its pending tasks, placement groups, `request_resources` calls or pods) for display,
//! together with whether the latest plan found capacity for each entry.
//!
//! `ostler status`, `ostler explain`, the web console and the metrics all use this list.

use crate::language::{Language, tr};
use ostler_model::{Demand, LaunchCause};
use ostler_planner::{DemandReport, PodsReport, Vocabulary};
use ostler_wire::WorkloadStatus;
use serde::Serialize;
use std::collections::BTreeMap;

/// The state of demand that the plan has placed, as `[English, Japanese]`.
const HAS_CAPACITY: [&str; 2] = ["has capacity", "置き場所がある"];

/// One entry of a workload's demand, such as a group of identical tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DemandView {
    /// `task` (Ray's tasks and actors), `gang` (a placement group), `floor` (`request_resources`) or `pod`.
    pub kind: &'static str,
    /// The entry's index in the workload's list for `kind`. For pods, it is not unique: unplaced pods have the index of
    /// their spec, an ignored pod has its position among the ignored ones, and the entry for all placed pods has 0.
    pub index: usize,
    /// The number of identical requests.
    pub count: u64,
    /// How many of the requests the plan did not place, because no pool can satisfy them or because it ignores the pod.
    pub unplaced: u64,
    /// Whether no machine of any pool could ever satisfy the requests. JSON has this in the plan's report.
    #[serde(skip)]
    pub is_impossible: bool,
    /// A description of the request, such as its resources.
    pub what: String,
    /// The planner's verdict, such as `has capacity` or `waiting for capacity`.
    pub state: String,
    /// For unplaced requests, why each pool cannot satisfy them, or why the pod is ignored.
    pub why: Vec<String>,
}

/// A workload's demand with the verdicts of the latest plan, in English.
pub fn demand_views(workload: &WorkloadStatus) -> Vec<DemandView> {
    demand_views_in(workload, Language::English)
}

/// Like [`demand_views`], in the given language.
pub(crate) fn demand_views_in(workload: &WorkloadStatus, language: Language) -> Vec<DemandView> {
    // The workload's own words for resources and demand.
    let vocabulary = Vocabulary::from_kind(&workload.kind);
    let Some(report) = &workload.report else {
        let state = language.pick(["not planned yet", "まだ判定していない"]);
        return observed_demand(&workload.demand, vocabulary, state);
    };

    // Start with all demand as placed, then substitute the entries that the plan could not place. The plan may be older
    // than the demand, so an index counts as a match only if the two descriptions, `demand` in the report and `what` in
    // the view, are the same too.
    let mut views = observed_demand(&workload.demand, vocabulary, language.pick(HAS_CAPACITY));
    let mut unplaced: BTreeMap<(&str, usize), &DemandReport> =
        report.unplaced.iter().map(|demand| ((kind_name(demand.kind), demand.index), demand)).collect();
    for view in &mut views {
        let key = (view.kind, view.index);
        if let Some(demand) = unplaced.get(&key)
            && demand.demand == view.what
        {
            *view = unplaced_view(demand, view.count, vocabulary, language);
            unplaced.remove(&key);
        }
    }

    // Unplaced demand without a match gets entries of its own at the end.
    views.extend(
        unplaced.into_values().map(|demand| unplaced_view(demand, demand.count, vocabulary, language)),
    );
    if let Some(pods) = &report.pods {
        views.extend(pod_views(pods, language));
    }
    views
}

/// The entries for Ray's tasks, placement groups and `request_resources`, all with the verdict `state`.
fn observed_demand(demand: &Demand, vocabulary: Vocabulary, state: &str) -> Vec<DemandView> {
    let new_view = |kind, index, count, what| DemandView {
        kind,
        index,
        count,
        unplaced: 0,
        is_impossible: false,
        what,
        state: state.to_owned(),
        why: Vec::new(),
    };

    let mut views = Vec::new();
    for (index, task) in demand.tasks.iter().enumerate() {
        views.push(new_view("task", index, task.count, vocabulary.shape(&task.shape)));
    }
    for (index, gang) in demand.gangs.iter().enumerate() {
        views.push(new_view("gang", index, 1, vocabulary.gang(gang)));
    }
    for (index, request) in demand.explicit_requests.iter().enumerate() {
        views.push(new_view("floor", index, 1, vocabulary.explicit_request(request)));
    }
    views
}

/// The entry for `count` identical requests, of which the plan could not place `demand.count`.
fn unplaced_view(
    demand: &DemandReport,
    count: u64,
    vocabulary: Vocabulary,
    language: Language,
) -> DemandView {
    let unplaced = demand.count;
    let verdict = language.verdict(&demand.why, vocabulary);
    DemandView {
        kind: kind_name(demand.kind),
        index: demand.index,
        count,
        unplaced,
        is_impossible: demand.impossible,
        what: demand.demand.clone(),
        state: if unplaced < count {
            tr!(language, "{unplaced} of {count} {verdict}", "{count} 件中 {unplaced} 件は{verdict}")
        } else {
            verdict
        },
        why: language.rejection_reasons(&demand.why, vocabulary),
    }
}

/// One entry for all pending pods that have capacity, and one for each pod that the planner ignores.
fn pod_views(report: &PodsReport, language: Language) -> Vec<DemandView> {
    let mut views = Vec::new();
    if report.placed > 0 {
        views.push(DemandView {
            kind: "pod",
            index: 0,
            count: report.placed,
            unplaced: 0,
            is_impossible: false,
            what: "pending pods".to_owned(),
            state: language.pick(HAS_CAPACITY).to_owned(),
            why: Vec::new(),
        });
    }
    for (index, (pod, reason)) in report.ignored.iter().enumerate() {
        views.push(DemandView {
            kind: "pod",
            index,
            count: 1,
            unplaced: 1,
            is_impossible: false,
            what: pod.clone(),
            state: language.pick(["ignored", "対象外"]).to_owned(),
            why: vec![reason.clone()],
        });
    }
    views
}

/// The [`DemandView::kind`] of demand that causes launches with `cause`.
const fn kind_name(cause: LaunchCause) -> &'static str {
    match cause {
        LaunchCause::Demand => "task",
        other => other.code(),
    }
}
