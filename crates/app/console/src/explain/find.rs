//! What a person may mean by a few words.

use crate::view::{DemandView, demand_views};
use ostler_model::NodeStatus;
use ostler_planner::{InstanceReport, PoolReport};
use ostler_wire::{NodeStatusLine, PodStatusLine, ProviderStatus, Status, WorkloadStatus};
use std::collections::{HashMap, HashSet};

/// What is looked for.
#[derive(Debug)]
pub struct Wanted<'a> {
    kind: Option<&'a str>,
    name: &'a str,
    /// All of `pod/NAME` or `node/NAME`, which could also be a pod with its namespace or an offering with its pool.
    literal: Option<&'a str>,
    workload: Option<&'a str>,
}

/// Something that was found.
#[derive(Debug)]
pub enum Found<'s> {
    /// A workload.
    Workload(&'s WorkloadStatus),
    /// One of its pools.
    Pool(&'s WorkloadStatus, &'s PoolReport),
    /// A record, its node, or both.
    Machine(&'s WorkloadStatus, Option<&'s InstanceReport>, Option<&'s NodeStatusLine>),
    /// Something that it asks for.
    Demand(&'s WorkloadStatus, DemandView),
    /// A pod.
    Pod(&'s WorkloadStatus, &'s PodStatusLine),
    /// A provider.
    Provider(&'s ProviderStatus),
}

const KINDS: [&str; 7] = ["pool", "instance", "node", "pod", "demand", "provider", "workload"];

/// Splits `KIND:NAME`, or kubectl's `pod/NAME` or `node/NAME`.
pub fn kind_and_name(what: &str) -> Option<(&str, &str)> {
    match what.split_once('/') {
        Some(("pod" | "pods" | "po", name)) => Some(("pod", name)),
        Some(("node" | "nodes" | "no", name)) => Some(("node", name)),
        _ => what.split_once(':').filter(|(kind, _)| KINDS.contains(kind)),
    }
}

impl<'a> Wanted<'a> {
    /// A [kind and a name](kind_and_name), or a name of any kind; of one workload, or of all.
    pub fn new(what: &'a str, workload: Option<&'a str>) -> Self {
        let Some((kind, name)) = kind_and_name(what) else {
            return Self { kind: None, name: what, literal: None, workload };
        };
        let literal = what.strip_suffix(name).is_some_and(|kind| kind.ends_with('/')).then_some(what);
        Self { kind: Some(kind), name, literal, workload }
    }

    /// The name that was given.
    pub fn name(&self) -> &'a str {
        self.name
    }

    /// The only workload that is searched.
    pub fn workload(&self) -> Option<&'a str> {
        self.workload
    }

    /// Why Ostler cannot tell what exists in the workloads that are searched, if it cannot.
    pub fn blind_spot(&self, status: &Status) -> Option<String> {
        if status.workloads.is_empty() {
            let notice =
                status.notices.first().map_or("It has not observed any workload yet", String::as_str);
            return Some(notice.to_owned());
        }

        let mut searched = status.workloads.iter().filter(|one| self.searches(one.workload.as_str()));
        searched.find_map(|one| match (&one.failure, &one.report) {
            (Some(failure), _) => Some(format!("Workload {} cannot be observed: {failure}", one.workload)),
            (None, None) => Some(format!("Workload {} has not been planned yet", one.workload)),
            (None, Some(_)) => None,
        })
    }

    pub(crate) fn searches(&self, workload: &str) -> bool {
        self.workload.is_none_or(|name| name == workload)
    }

    /// Whether things of this kind are searched.
    pub fn kind(&self, kind: &str) -> bool {
        self.kind.is_none_or(|wanted| wanted == kind)
    }
}

/// Everything that has the name; if there is none, everything whose name begins with it or whose words have it.
pub fn find<'s>(status: &'s Status, wanted: &Wanted<'_>) -> Vec<Found<'s>> {
    let exact = find_exactly(status, wanted);
    if !exact.is_empty() || wanted.name.is_empty() {
        return exact;
    }
    let part = wanted.name.to_lowercase();
    matching(status, wanted, &|text| text.starts_with(wanted.name), &|demand| {
        demand.what.to_lowercase().contains(&part)
    })
}

pub(super) fn find_exactly<'s>(status: &'s Status, wanted: &Wanted<'_>) -> Vec<Found<'s>> {
    if let Some(name) = wanted.literal {
        let any_kind = Wanted { kind: None, name, literal: None, workload: wanted.workload };
        let found = matching(status, &any_kind, &|text| text == name, &|_| false);
        if !found.is_empty() {
            return found;
        }
    }

    matching(status, wanted, &|text| text == wanted.name, &|demand| {
        demand.what == wanted.name || wanted.name.parse() == Ok(demand.index)
    })
}

/// The name that is most like the one that was given, if any is.
pub fn nearest(status: &Status, wanted: &Wanted<'_>) -> Option<String> {
    const ALIKE: f64 = 0.8;
    let mut names: Vec<&str> = status.providers.iter().map(|one| one.provider.as_str()).collect();
    for workload in &status.workloads {
        names.push(workload.workload.as_str());
        names.extend(workload.pods.iter().map(|pod| &*pod.name));
        names.extend(workload.nodes.iter().map(|line| line.node.id.as_str()));
        let reports = || workload.report.iter();
        names.extend(reports().flat_map(|report| &report.pools).map(|pool| pool.pool.as_str()));
        names.extend(reports().flat_map(|report| &report.instances).map(|one| one.instance.as_str()));
    }
    let scored = names.into_iter().map(|name| (strsim::jaro_winkler(name, wanted.name), name));
    let best = scored.filter(|(score, _)| *score >= ALIKE).max_by(|a, b| a.0.total_cmp(&b.0));
    best.map(|(_, name)| name.to_owned())
}

fn matching<'s>(
    status: &'s Status,
    wanted: &Wanted<'_>,
    named: &dyn Fn(&str) -> bool,
    asked: &dyn Fn(&DemandView) -> bool,
) -> Vec<Found<'s>> {
    let mut found = Vec::new();
    for workload in status.workloads.iter().filter(|one| wanted.searches(one.workload.as_str())) {
        if wanted.kind("workload") && named(workload.workload.as_str()) {
            found.push(Found::Workload(workload));
        }
        if wanted.kind("pool") {
            let pools = workload.report.iter().flat_map(|report| &report.pools);
            found.extend(pools.filter(|p| named(p.pool.as_str())).map(|pool| Found::Pool(workload, pool)));
        }
        machines(workload, wanted, named, &mut found);
        if wanted.kind("pod") {
            // With or without its namespace.
            let is_named = |pod: &&PodStatusLine| {
                named(&pod.name) || pod.name.split_once('/').is_some_and(|(_, name)| named(name))
            };
            found.extend(workload.pods.iter().filter(is_named).map(|pod| Found::Pod(workload, pod)));
        }
        if wanted.kind("demand") {
            let is_pod = |view: &DemandView| view.kind == "pod" && !workload.pods.is_empty();
            let demand = demand_views(workload).into_iter().filter(|view| asked(view) && !is_pod(view));
            found.extend(demand.map(|view| Found::Demand(workload, view)));
        }
    }
    if wanted.kind("provider") && wanted.workload.is_none() {
        let providers = status.providers.iter().filter(|one| named(one.provider.as_str()));
        found.extend(providers.map(Found::Provider));
    }
    found
}

/// A record and the node on its machine are one thing, by whichever name it is called.
fn machines<'s>(
    workload: &'s WorkloadStatus,
    wanted: &Wanted<'_>,
    named: &dyn Fn(&str) -> bool,
    found: &mut Vec<Found<'s>>,
) {
    let instance_named = |one: &InstanceReport| {
        wanted.kind("instance")
            && (named(one.instance.as_str()) || one.cloud.as_ref().is_some_and(|id| named(id.as_str())))
    };
    let node_named = |line: &NodeStatusLine| {
        let node = &line.node;
        wanted.kind("node")
            && (named(node.id.as_str())
                || named(&node.address)
                || node.cloud.as_ref().is_some_and(|id| named(id.as_str())))
    };
    let instances = || workload.report.iter().flat_map(|report| &report.instances);
    let nodes: HashMap<_, _> = workload.nodes.iter().map(|line| (&line.node.id, line)).collect();
    let living = workload.nodes.iter().filter(|line| line.node.status != NodeStatus::Dead);
    let on_machine: HashMap<_, _> =
        living.filter_map(|line| Some((line.node.cloud.as_ref()?, line))).collect();
    let node_of = |one: &InstanceReport| match &one.node {
        Some(id) => nodes.get(id).copied(),
        // A record names its node only once that is ready.
        None => on_machine.get(one.cloud.as_ref()?).copied().filter(|_| !one.state.is_final()),
    };
    for one in instances() {
        let node = node_of(one);
        if instance_named(one) || node.is_some_and(node_named) {
            found.push(Found::Machine(workload, Some(one), node));
        }
    }
    let recorded: HashSet<_> = instances().filter_map(node_of).map(|line| &line.node.id).collect();
    let alone = |line: &&NodeStatusLine| !recorded.contains(&line.node.id);
    for line in workload.nodes.iter().filter(alone).filter(|line| node_named(line)) {
        found.push(Found::Machine(workload, None, Some(line)));
    }
}

impl<'s> Found<'s> {
    /// Its workload's name.
    pub fn workload(&self) -> Option<&'s str> {
        match self {
            Self::Workload(workload)
            | Self::Pool(workload, _)
            | Self::Machine(workload, ..)
            | Self::Pod(workload, _)
            | Self::Demand(workload, _) => Some(workload.workload.as_str()),
            Self::Provider(_) => None,
        }
    }

    /// What the journal calls it: kind and id.
    pub fn subjects(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Workload(_) => vec![("workload", String::new())],
            Self::Pool(_, pool) => vec![("pool", pool.pool.to_string())],
            Self::Machine(_, instance, node) => instance
                .map(|one| ("instance", one.instance.to_string()))
                .into_iter()
                .chain(node.map(|line| ("node", line.node.id.to_string())))
                .collect(),
            Self::Pod(..) => Vec::new(),
            Self::Demand(_, view) => vec![("demand", view.what.clone())],
            Self::Provider(provider) => vec![("provider", provider.provider.to_string())],
        }
    }
}
