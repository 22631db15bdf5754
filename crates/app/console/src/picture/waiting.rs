//! Demand that waits, in groups.

use super::machines::{limiting, share};
use crate::language::{Language, Text};
use crate::view::demand_views;
use ostler_lifecycle::StateName;
use ostler_model::{Resources, SpecIx, Timestamp};
use ostler_planner::{DemandReport, Vocabulary};
use ostler_wire::{PodStatusLine, WorkloadStatus};
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};

/// Names that are listed of each group.
const NAMES_MAX: usize = 12;

/// Requests that are alike and wait for the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Waiting {
    workload: String,
    what: String,
    pub(super) count: u64,
    verdict: Verdict,
    /// The pool whose new node is for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pool: Option<String>,
    /// When the oldest of them was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) since: Option<Timestamp>,
    /// What one takes of the machine that it fits best, in thousandths; above 1000 it fits none.
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<u16>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    names: Vec<String>,
    /// Why no pool can take them, pool by pool.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    why: Vec<Text>,
    /// They only keep room for other pods.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) placeholder: bool,
}

/// What becomes of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    /// No machine could ever run them.
    Impossible,
    /// No pool can take them at the moment.
    NoRoom,
    /// Polars workers that were requested, and for which no machine is on its way.
    Missing,
    /// They wait for something else than a machine.
    Ignored,
    /// A new node is for them.
    NodeComing,
    /// There is room: their scheduler will place them.
    Fits,
    /// No plan has looked at them yet.
    New,
}

pub(super) fn groups(workload: &WorkloadStatus) -> Vec<Waiting> {
    match Vocabulary::of_kind(&workload.kind) {
        Vocabulary::Kubernetes => pods(workload),
        Vocabulary::Ray => requests(workload),
        Vocabulary::Polars => workers(workload).into_iter().collect(),
    }
}

fn workers(workload: &WorkloadStatus) -> Option<Waiting> {
    use StateName as S;
    let report = workload.report.as_ref()?;
    let states = report.instances.iter().map(|one| one.state);
    let there = states.filter(|state| {
        matches!(state, S::Queued | S::Requested | S::Allocated | S::Installing | S::Running)
    });
    let count = u64::from(report.target.as_ref()?.scale.desired).saturating_sub(there.count() as u64);
    (count > 0).then(|| Waiting {
        workload: workload.workload.to_string(),
        what: "workers".to_owned(),
        count,
        verdict: Verdict::Missing,
        pool: None,
        since: None,
        share: None,
        names: Vec::new(),
        why: Vec::new(),
        placeholder: false,
    })
}

/// Why no pool can take some demand. The languages shorten long lists differently, so each has one text.
fn unfits(demand: &DemandReport, words: Vocabulary) -> Vec<Text> {
    let lines = |language: Language| language.unfits(&demand.why, words).join("\n");
    if demand.why.is_empty() { Vec::new() } else { vec![Text::new(lines)] }
}

/// Ray does not say how old its requests are, so a group counts from the first picture that had it.
pub(super) fn date(groups: &mut [Waiting], before: &[Waiting], now: Timestamp) {
    for group in groups.iter_mut().filter(|group| group.since.is_none()) {
        let known = before.iter().find(|old| old.workload == group.workload && old.what == group.what);
        group.since = known.and_then(|old| old.since).or(Some(now));
    }
}

/// What Ray and others ask for.
fn requests(workload: &WorkloadStatus) -> Vec<Waiting> {
    let unplaced = workload.report.iter().flat_map(|report| &report.unplaced);
    let unplaced: HashMap<&str, &DemandReport> = unplaced.map(|one| (&*one.demand, one)).collect();
    let report = |view: &crate::DemandView| unplaced.get(&*view.what).filter(|_| view.unplaced > 0);
    let group = |view: crate::DemandView| Waiting {
        workload: workload.workload.to_string(),
        verdict: match view.unplaced {
            _ if workload.report.is_none() => Verdict::New,
            0 => Verdict::Fits,
            _ if report(&view).is_some_and(|one| one.impossible) => Verdict::Impossible,
            _ => Verdict::NoRoom,
        },
        why: report(&view).map_or_else(Vec::new, |one| unfits(one, Vocabulary::Ray)),
        what: view.what,
        count: view.count,
        pool: None,
        since: None,
        share: None,
        names: Vec::new(),
        placeholder: false,
    };
    // `request_resources` stays in the demand after it has been met.
    let waits = |view: &crate::DemandView| view.kind != "floor" || view.unplaced > 0;
    let mut groups: Vec<Waiting> = demand_views(workload).into_iter().filter(waits).map(group).collect();
    groups.sort_by_key(|group| group.verdict);
    groups
}

/// Pending pods.
fn pods(workload: &WorkloadStatus) -> Vec<Waiting> {
    let words = Vocabulary::Kubernetes;
    let judge = Judge::of(workload);
    let mut groups: BTreeMap<(Verdict, String, Option<&str>, bool), Waiting> = BTreeMap::new();
    let mut texts: HashMap<SpecIx, (String, Option<u16>)> = HashMap::new();
    for pod in workload.pods.iter().filter(|pod| pod.node.is_none()) {
        let (what, share) = texts.entry(pod.spec).or_insert_with(|| {
            let spec = workload.pod_specs.get(pod.spec.index());
            let mut requests = spec.map(|spec| spec.requests.clone()).unwrap_or_default();
            requests.0.remove("pods");
            (words.resources(&requests), judge.smallest_share(&requests))
        });
        let verdict = judge.verdict(pod);
        let placeholder = workload.pod_specs.get(pod.spec.index()).is_some_and(|spec| spec.priority < 0);
        let is_larger = share.is_some_and(|share| share > 1000);
        let verdict = if verdict == Verdict::NoRoom && is_larger { Verdict::Impossible } else { verdict };
        let pool = pod.new_node_in.as_ref().map(ostler_model::OfferingId::as_str);
        let group = groups.entry((verdict, what.clone(), pool, placeholder)).or_insert_with(|| Waiting {
            workload: workload.workload.to_string(),
            what: what.clone(),
            count: 0,
            verdict,
            pool: pool.map(str::to_owned),
            since: Some(pod.created_at),
            share: *share,
            names: Vec::new(),
            why: if verdict == Verdict::New { Vec::new() } else { judge.why(pod) },
            placeholder,
        });
        group.count += 1;
        group.since = group.since.min(Some(pod.created_at));
        if group.names.len() < NAMES_MAX {
            group.names.push(pod.name.clone());
        }
    }
    groups.into_values().collect()
}

/// What the newest plan says of pods.
struct Judge<'s> {
    workload: &'s WorkloadStatus,
    planned_at: Option<Timestamp>,
    ignored: HashMap<&'s str, &'s str>,
    unplaced: HashMap<usize, &'s DemandReport>,
}

impl<'s> Judge<'s> {
    fn of(workload: &'s WorkloadStatus) -> Self {
        let report = workload.report.as_ref();
        let pods = report.and_then(|report| report.pods.as_ref());
        let ignored = pods.into_iter().flat_map(|pods| &pods.ignored);
        let unplaced = report.into_iter().flat_map(|report| &report.unplaced);
        Self {
            workload,
            planned_at: report.map(|report| report.at),
            ignored: ignored.map(|(name, why)| (name.as_str(), why.as_str())).collect(),
            unplaced: unplaced.map(|one| (one.index, one)).collect(),
        }
    }

    fn verdict(&self, pod: &PodStatusLine) -> Verdict {
        match self.unplaced.get(&(pod.spec.index())) {
            _ if self.planned_at.is_none_or(|at| at <= pod.created_at) => Verdict::New,
            _ if self.ignored.contains_key(pod.name.as_str()) => Verdict::Ignored,
            Some(one) if one.impossible => Verdict::Impossible,
            Some(_) => Verdict::NoRoom,
            None if pod.new_node_in.is_some() => Verdict::NodeComing,
            None => Verdict::Fits,
        }
    }

    fn why(&self, pod: &PodStatusLine) -> Vec<Text> {
        match (self.ignored.get(pod.name.as_str()), self.unplaced.get(&(pod.spec.index()))) {
            (Some(why), _) => vec![Text::new(|_| (*why).to_owned())],
            (None, Some(one)) => unfits(one, Vocabulary::Kubernetes),
            (None, None) => Vec::new(),
        }
    }

    /// What such a pod takes of the machine on which it takes least.
    fn smallest_share(&self, requests: &Resources) -> Option<u16> {
        let pools = self.workload.report.iter().flat_map(|report| &report.pools);
        let of = |machine: &Resources| {
            let each = requests.iter().map(|(name, amount)| share(amount, machine.get(name)));
            each.max()
        };
        pools
            .filter(|pool| limiting(&pool.resources).next().is_some())
            .filter_map(|pool| of(&pool.resources))
            .min()
    }
}
