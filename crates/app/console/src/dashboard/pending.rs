//! The pending demand that the web console displays: Kubernetes pods, Ray's resource requests and Polars workers.
//!
//! Requests are grouped if they need the same resources and the latest plan has the same verdict for them.
//!
//! An *offering* is one kind of machine that a pool can launch. A plan's report lists the demand for which it found no
//! capacity as `unplaced`, with the reason why each offering rejects it.

use crate::demand::demand_views;
use crate::inventory::{capacity_resources, thousandths};
use crate::language::{BilingualText, Language};
use ostler_lifecycle::StateName;
use ostler_model::{OfferingId, Resources, SpecIx, Timestamp};
use ostler_planner::{DemandReport, Vocabulary};
use ostler_wire::{PodStatusLine, WorkloadStatus};
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};

/// The maximum number of pod names listed for one group.
const NAMES_MAX: usize = 12;

/// Pending requests with the same resources and the same verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct PendingGroup {
    workload: String,
    /// A description of one request, such as its resources.
    #[serde(rename = "what")]
    description: String,
    pub(super) count: u64,
    verdict: Verdict,
    /// The offering of the new node that the pods are planned on.
    #[serde(rename = "pool", skip_serializing_if = "Option::is_none")]
    offering: Option<String>,
    /// When the oldest request was created, or first displayed if its creation time is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) since: Option<Timestamp>,
    /// The smallest share of a machine that one pod would take, in thousandths. Above 1000, it fits no offering.
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<u16>,
    /// The names of the first [`NAMES_MAX`] pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    names: Vec<String>,
    /// Why the requests are ignored, or why each pool cannot satisfy them.
    #[serde(rename = "why", skip_serializing_if = "Vec::is_empty")]
    reasons: Vec<BilingualText>,
    /// Whether the pods have a negative priority, which marks placeholders for overprovisioning.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) placeholder: bool,
}

/// The outlook for pending requests. Groups are listed in this order, the most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    /// No configured offering can ever run the requests.
    Impossible,
    /// No pool can satisfy the requests at the moment.
    NoRoom,
    /// Polars has requested workers for which no machine is starting.
    Missing,
    /// The pods are pending for a reason that a new node would not fix.
    Ignored,
    /// A new node is starting for the pods.
    #[serde(rename = "node_coming")]
    NodeStarting,
    /// There is capacity, so the workload's scheduler should place the requests.
    Fits,
    /// No plan has considered the requests yet.
    New,
}

impl PendingGroup {
    fn new(workload: &WorkloadStatus, description: String, count: u64, verdict: Verdict) -> Self {
        Self {
            workload: workload.workload.to_string(),
            description,
            count,
            verdict,
            offering: None,
            since: None,
            share: None,
            names: Vec::new(),
            reasons: Vec::new(),
            placeholder: false,
        }
    }
}

/// The pending demand of a workload, sorted by verdict.
pub(super) fn pending_groups(workload: &WorkloadStatus) -> Vec<PendingGroup> {
    match Vocabulary::from_kind(&workload.kind) {
        Vocabulary::Kubernetes => pending_pods(workload),
        Vocabulary::Ray => pending_ray_requests(workload),
        Vocabulary::Polars => missing_polars_workers(workload).into_iter().collect(),
    }
}

/// Sets `since` where the workload reports no creation time, as with Ray's requests. Such a group keeps the time that
/// it has in `previous`, the groups of the previous dashboard, or starts at `now`.
pub(super) fn fill_start_times(groups: &mut [PendingGroup], previous: &[PendingGroup], now: Timestamp) {
    for group in groups.iter_mut().filter(|group| group.since.is_none()) {
        let earlier = previous
            .iter()
            .find(|old| old.workload == group.workload && old.description == group.description);
        group.since = earlier.and_then(|old| old.since).or(Some(now));
    }
}

/// The workers that Polars wants beyond those that are starting or running. `None` if there are enough.
fn missing_polars_workers(workload: &WorkloadStatus) -> Option<PendingGroup> {
    use StateName as S;
    let report = workload.report.as_ref()?;
    let desired = report.target.as_ref()?.scale.desired;
    let active = report.instances.iter().filter(|instance| {
        matches!(instance.state, S::Queued | S::Requested | S::Allocated | S::Installing | S::Running)
    });
    let missing = u64::from(desired).saturating_sub(active.count() as u64);
    (missing > 0).then(|| PendingGroup::new(workload, "workers".to_owned(), missing, Verdict::Missing))
}

/// One group for each entry of Ray's demand.
fn pending_ray_requests(workload: &WorkloadStatus) -> Vec<PendingGroup> {
    let unplaced = workload.report.iter().flat_map(|report| &report.unplaced);
    let unplaced: HashMap<&str, &DemandReport> = unplaced.map(|demand| (&*demand.demand, demand)).collect();

    let mut groups = Vec::new();
    for view in demand_views(workload) {
        // A `request_resources` call stays in the demand after it is satisfied, but is no longer pending.
        let is_placed = view.unplaced == 0;
        if view.kind == "floor" && is_placed {
            continue;
        }

        let report = if is_placed { None } else { unplaced.get(&*view.what) };
        let verdict = if workload.report.is_none() {
            Verdict::New
        } else if is_placed {
            Verdict::Fits
        } else if report.is_some_and(|demand| demand.impossible) {
            Verdict::Impossible
        } else {
            Verdict::NoRoom
        };
        let reasons = report.map_or_else(Vec::new, |demand| rejection_reasons(demand, Vocabulary::Ray));
        groups.push(PendingGroup { reasons, ..PendingGroup::new(workload, view.what, view.count, verdict) });
    }
    groups.sort_by_key(|group| group.verdict);
    groups
}

/// Why no pool can satisfy `demand`. All lines go into one text, because the languages shorten long lists differently.
fn rejection_reasons(demand: &DemandReport, vocabulary: Vocabulary) -> Vec<BilingualText> {
    if demand.why.is_empty() {
        return Vec::new();
    }
    vec![BilingualText::new(|language: Language| {
        language.rejection_reasons(&demand.why, vocabulary).join("\n")
    })]
}

/// What the pods of one group have in common. Groups are sorted by these fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PodGroupKey<'s> {
    verdict: Verdict,
    description: String,
    offering: Option<&'s str>,
    placeholder: bool,
}

/// The size of the pods with one spec.
struct PodSize {
    /// The resource requests, as text.
    description: String,
    /// See [`PendingGroup::share`].
    share: Option<u16>,
}

/// Groups the pods that have no node.
fn pending_pods(workload: &WorkloadStatus) -> Vec<PendingGroup> {
    let plan = PlanIndex::new(workload);
    let mut groups: BTreeMap<PodGroupKey<'_>, PendingGroup> = BTreeMap::new();
    let mut sizes: HashMap<SpecIx, PodSize> = HashMap::new();
    for pod in workload.pods.iter().filter(|pod| pod.node.is_none()) {
        let size = sizes.entry(pod.spec).or_insert_with(|| pod_size(pod.spec, workload));
        let placeholder = workload.pod_specs.get(pod.spec.index()).is_some_and(|spec| spec.priority < 0);
        let offering = pod.new_node_in.as_ref().map(OfferingId::as_str);
        let verdict = plan.verdict(pod);

        let key = PodGroupKey { verdict, description: size.description.clone(), offering, placeholder };
        let group = groups.entry(key).or_insert_with(|| PendingGroup {
            offering: offering.map(str::to_owned),
            since: Some(pod.created_at),
            share: size.share,
            reasons: if verdict == Verdict::New { Vec::new() } else { plan.reasons(pod) },
            placeholder,
            ..PendingGroup::new(workload, size.description.clone(), 0, verdict)
        });
        group.count += 1;
        group.since = group.since.min(Some(pod.created_at));
        if group.names.len() < NAMES_MAX {
            group.names.push(pod.name.clone());
        }
    }
    groups.into_values().collect()
}

/// Describes the requests of a pod spec, and finds the smallest share of a machine that they would take.
fn pod_size(spec: SpecIx, workload: &WorkloadStatus) -> PodSize {
    let spec = workload.pod_specs.get(spec.index());
    let mut requests = spec.map(|spec| spec.requests.clone()).unwrap_or_default();
    requests.0.remove("pods");

    // Offerings whose resources are not known yet are skipped.
    let pools = workload.report.iter().flat_map(|report| &report.pools);
    let share = pools
        .filter(|pool| capacity_resources(&pool.resources).next().is_some())
        .filter_map(|pool| dominant_share(&requests, &pool.resources))
        .min();
    PodSize { description: Vocabulary::Kubernetes.resources(&requests), share }
}

/// The largest share that `requests` take of any resource in `capacity`, in thousandths. `None` without requests.
fn dominant_share(requests: &Resources, capacity: &Resources) -> Option<u16> {
    requests.iter().map(|(name, amount)| thousandths(amount, capacity.get(name))).max()
}

/// Lookup tables for the latest plan's results on pending pods.
struct PlanIndex<'s> {
    /// The time of the plan. `None` before the first plan.
    planned_at: Option<Timestamp>,
    /// Why the planner ignores a pod, by the pod's name.
    ignored: HashMap<&'s str, &'s str>,
    /// The demand that the plan could not place, by the index of the pod spec.
    unplaced: HashMap<usize, &'s DemandReport>,
}

impl<'s> PlanIndex<'s> {
    fn new(workload: &'s WorkloadStatus) -> Self {
        let report = workload.report.as_ref();
        let pods = report.and_then(|report| report.pods.as_ref());
        let ignored = pods.into_iter().flat_map(|pods| &pods.ignored);
        let unplaced = report.into_iter().flat_map(|report| &report.unplaced);
        Self {
            planned_at: report.map(|report| report.at),
            ignored: ignored.map(|(name, reason)| (name.as_str(), reason.as_str())).collect(),
            unplaced: unplaced.map(|demand| (demand.index, demand)).collect(),
        }
    }

    /// The plan's verdict on a pending pod. A plan cannot have one for a pod that is newer than itself.
    fn verdict(&self, pod: &PodStatusLine) -> Verdict {
        if self.planned_at.is_none_or(|at| at <= pod.created_at) {
            return Verdict::New;
        }
        if self.ignored.contains_key(pod.name.as_str()) {
            return Verdict::Ignored;
        }
        match self.unplaced.get(&pod.spec.index()) {
            Some(demand) if demand.impossible => Verdict::Impossible,
            Some(_) => Verdict::NoRoom,
            None if pod.new_node_in.is_some() => Verdict::NodeStarting,
            None => Verdict::Fits,
        }
    }

    /// Why the plan ignores `pod` or could not place it. Empty if the pod was placed.
    fn reasons(&self, pod: &PodStatusLine) -> Vec<BilingualText> {
        if let Some(&reason) = self.ignored.get(pod.name.as_str()) {
            return vec![BilingualText::new(|_| reason.to_owned())];
        }
        match self.unplaced.get(&pod.spec.index()) {
            Some(demand) => rejection_reasons(demand, Vocabulary::Kubernetes),
            None => Vec::new(),
        }
    }
}
