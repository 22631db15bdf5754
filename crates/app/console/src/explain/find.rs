//! Resolves the argument of `ostler explain` to objects in the status: workloads, pools, machines, pods, demand and
//! providers. Exact matches take precedence over prefix matches.
//!
//! A machine can be found under three ids: that of its *instance record*, which is Ostler's stored state of the
//! machine; that of its provider (`cloud`); and that of its *node*, once it has joined the workload. *Demand* is
//! pending work, and an *offering* is one kind of machine of a pool.

use crate::demand::{DemandView, demand_views};
use crate::node_table::short_node_name;
use ostler_model::NodeStatus;
use ostler_planner::{InstanceReport, PoolReport};
use ostler_wire::{NodeStatusLine, PodStatusLine, ProviderStatus, Status, WorkloadStatus};
use std::collections::{HashMap, HashSet};

/// The parsed argument of `ostler explain`.
#[derive(Debug)]
pub struct ExplainQuery<'a> {
    /// The kind of object to search. `None` searches all kinds.
    kind: Option<&'a str>,
    name: &'a str,
    /// The whole argument, if it has the form `pod/NAME` or `node/NAME`. That form is ambiguous, because it can also be
    /// `NAMESPACE/POD` or `POOL/OFFERING`.
    literal: Option<&'a str>,
    /// The workload to search. `None` searches all workloads.
    workload: Option<&'a str>,
}

/// An object in the status that matches a query, together with its workload.
#[derive(Debug)]
pub enum SearchResult<'s> {
    Workload(&'s WorkloadStatus),
    /// A pool, or one of its offerings.
    Pool(&'s WorkloadStatus, &'s PoolReport),
    /// Ostler's record of a machine, the machine's node, or both. A starting machine has no node yet, and a node that
    /// Ostler does not manage has no record.
    Machine(&'s WorkloadStatus, Option<&'s InstanceReport>, Option<&'s NodeStatusLine>),
    /// One entry of the workload's demand.
    Demand(&'s WorkloadStatus, DemandView),
    Pod(&'s WorkloadStatus, &'s PodStatusLine),
    Provider(&'s ProviderStatus),
}

/// The kinds that `KIND:NAME` accepts.
const KINDS: [&str; 7] = ["pool", "instance", "node", "pod", "demand", "provider", "workload"];

/// Splits `KIND:NAME`, or kubectl's `pod/NAME` or `node/NAME`. Returns `None` for a name without a kind.
pub fn kind_and_name(argument: &str) -> Option<(&str, &str)> {
    match argument.split_once('/') {
        Some(("pod" | "pods" | "po", name)) => Some(("pod", name)),
        Some(("node" | "nodes" | "no", name)) => Some(("node", name)),
        _ => argument.split_once(':').filter(|(kind, _)| KINDS.contains(kind)),
    }
}

impl<'a> ExplainQuery<'a> {
    /// Parses [a name with a kind](kind_and_name), or a bare name. `workload` restricts the search to one workload.
    pub fn new(argument: &'a str, workload: Option<&'a str>) -> Self {
        let Some((kind, name)) = kind_and_name(argument) else {
            return Self { kind: None, name: argument, literal: None, workload };
        };
        let has_kubectl_form = argument.strip_suffix(name).is_some_and(|prefix| prefix.ends_with('/'));
        let literal = if has_kubectl_form { Some(argument) } else { None };
        Self { kind: Some(kind), name, literal, workload }
    }

    /// The name to search for, without its kind.
    pub fn name(&self) -> &'a str {
        self.name
    }

    /// The workload that the search is restricted to, if any.
    pub fn workload(&self) -> Option<&'a str> {
        self.workload
    }

    /// Why the search may miss objects that exist, for example because a workload cannot be observed.
    /// `None` if the status of all searched workloads is known.
    pub fn why_incomplete(&self, status: &Status) -> Option<String> {
        if status.workloads.is_empty() {
            let notice =
                status.notices.first().map_or("It has not observed any workload yet", String::as_str);
            return Some(notice.to_owned());
        }

        for workload in
            status.workloads.iter().filter(|workload| self.includes_workload(workload.workload.as_str()))
        {
            if let Some(failure) = &workload.failure {
                return Some(format!("Workload {} cannot be observed: {failure}", workload.workload));
            }
            if workload.report.is_none() {
                return Some(format!("Workload {} has not been planned yet", workload.workload));
            }
        }
        None
    }

    /// Whether the workload with this name is searched.
    pub(crate) fn includes_workload(&self, workload: &str) -> bool {
        self.workload.is_none_or(|name| name == workload)
    }

    /// Whether objects of `kind` are searched.
    pub fn includes_kind(&self, kind: &str) -> bool {
        self.kind.is_none_or(|searched| searched == kind)
    }
}

/// The objects with exactly the queried name. If there are none, returns the objects whose name starts with it, and the
/// demand whose description contains it.
pub fn find<'s>(status: &'s Status, query: &ExplainQuery<'_>) -> Vec<SearchResult<'s>> {
    let exact = find_exactly(status, query);
    if !exact.is_empty() || query.name.is_empty() {
        return exact;
    }
    let lowercase = query.name.to_lowercase();
    find_matching(status, query, &|name| name.starts_with(query.name), &|demand| {
        demand.what.to_lowercase().contains(&lowercase)
    })
}

/// The objects with exactly the queried name. Demand also matches by its index.
pub(super) fn find_exactly<'s>(status: &'s Status, query: &ExplainQuery<'_>) -> Vec<SearchResult<'s>> {
    // An object that is literally called `pod/NAME` or `node/NAME` takes precedence over kubectl's syntax.
    if let Some(literal) = query.literal {
        let any_kind = ExplainQuery { kind: None, name: literal, literal: None, workload: query.workload };
        let found = find_matching(status, &any_kind, &|name| name == literal, &|_| false);
        if !found.is_empty() {
            return found;
        }
    }

    find_matching(status, query, &|name| name == query.name, &|demand| {
        demand.what == query.name || query.name.parse() == Ok(demand.index)
    })
}

/// The existing name that is most similar to the queried one, for a "did you mean" hint. `None` if none is close.
pub fn most_similar_name(status: &Status, query: &ExplainQuery<'_>) -> Option<String> {
    const SIMILARITY_MIN: f64 = 0.8;

    let mut names: Vec<&str> = status.providers.iter().map(|provider| provider.provider.as_str()).collect();
    for workload in &status.workloads {
        names.push(workload.workload.as_str());
        names.extend(workload.pods.iter().map(|pod| &*pod.name));
        names.extend(workload.nodes.iter().map(|node_status| node_status.node.id.as_str()));
        if let Some(report) = &workload.report {
            names.extend(report.pools.iter().map(|pool| pool.pool.as_str()));
            names.extend(report.instances.iter().map(|record| record.instance.as_str()));
        }
    }

    let scored = names.into_iter().map(|name| (strsim::jaro_winkler(name, query.name), name));
    let best = scored.filter(|(score, _)| *score >= SIMILARITY_MIN).max_by(|a, b| a.0.total_cmp(&b.0));
    best.map(|(_, name)| name.to_owned())
}

/// The objects of the queried kinds and workloads that satisfy `name_matches`, or `demand_matches` for demand.
fn find_matching<'s>(
    status: &'s Status,
    query: &ExplainQuery<'_>,
    name_matches: &dyn Fn(&str) -> bool,
    demand_matches: &dyn Fn(&DemandView) -> bool,
) -> Vec<SearchResult<'s>> {
    let mut found = Vec::new();
    for workload in
        status.workloads.iter().filter(|workload| query.includes_workload(workload.workload.as_str()))
    {
        if query.includes_kind("workload") && name_matches(workload.workload.as_str()) {
            found.push(SearchResult::Workload(workload));
        }
        if query.includes_kind("pool") {
            let pools = workload.report.iter().flat_map(|report| &report.pools);
            found.extend(
                pools
                    .filter(|pool| name_matches(pool.pool.as_str()))
                    .map(|pool| SearchResult::Pool(workload, pool)),
            );
        }
        find_machines(workload, query, name_matches, &mut found);
        if query.includes_kind("pod") {
            let pods = workload.pods.iter().filter(|pod| pod_name_matches(&pod.name, name_matches));
            found.extend(pods.map(|pod| SearchResult::Pod(workload, pod)));
        }
        if query.includes_kind("demand") {
            for view in demand_views(workload) {
                // If the status lists the pods, they are found as pods rather than as demand.
                let is_listed_pod = view.kind == "pod" && !workload.pods.is_empty();
                if demand_matches(&view) && !is_listed_pod {
                    found.push(SearchResult::Demand(workload, view));
                }
            }
        }
    }

    if query.includes_kind("provider") && query.workload.is_none() {
        let providers = status.providers.iter().filter(|provider| name_matches(provider.provider.as_str()));
        found.extend(providers.map(SearchResult::Provider));
    }
    found
}

/// Whether a pod's `NAMESPACE/NAME` satisfies `name_matches`, with or without its namespace.
pub(super) fn pod_name_matches(full_name: &str, name_matches: &dyn Fn(&str) -> bool) -> bool {
    name_matches(full_name) || full_name.split_once('/').is_some_and(|(_, name)| name_matches(name))
}

/// Appends the matching machines to `found`. An instance record and its node are one result, whichever of them matches.
fn find_machines<'s>(
    workload: &'s WorkloadStatus,
    query: &ExplainQuery<'_>,
    name_matches: &dyn Fn(&str) -> bool,
    found: &mut Vec<SearchResult<'s>>,
) {
    let record_matches = |record: &InstanceReport| {
        query.includes_kind("instance")
            && (name_matches(record.instance.as_str())
                || record.cloud.as_ref().is_some_and(|id| name_matches(id.as_str())))
    };
    let node_matches = |node_status: &NodeStatusLine| {
        let node = &node_status.node;
        query.includes_kind("node")
            && (name_matches(node.id.as_str())
                || name_matches(short_node_name(node.id.as_str()))
                || name_matches(&node.address)
                || node.cloud.as_ref().is_some_and(|id| name_matches(id.as_str())))
    };

    let nodes_by_id: HashMap<_, _> =
        workload.nodes.iter().map(|node_status| (&node_status.node.id, node_status)).collect();
    let live_nodes = workload.nodes.iter().filter(|node_status| node_status.node.status != NodeStatus::Dead);
    let nodes_by_cloud_id: HashMap<_, _> =
        live_nodes.filter_map(|node_status| Some((node_status.node.cloud.as_ref()?, node_status))).collect();

    let mut nodes_with_record = HashSet::new();
    for record in workload.report.iter().flat_map(|report| &report.instances) {
        // A record names its node only once the node is ready. Until then, find the node by the provider's id of the
        // machine, unless the record is in a terminal state.
        let node = match (&record.node, &record.cloud) {
            (Some(id), _) => nodes_by_id.get(id).copied(),
            (None, Some(cloud_id)) if !record.state.is_final() => nodes_by_cloud_id.get(cloud_id).copied(),
            (None, _) => None,
        };
        if let Some(node_status) = node {
            nodes_with_record.insert(&node_status.node.id);
        }
        if record_matches(record) || node.is_some_and(node_matches) {
            found.push(SearchResult::Machine(workload, Some(record), node));
        }
    }

    for node_status in &workload.nodes {
        if !nodes_with_record.contains(&node_status.node.id) && node_matches(node_status) {
            found.push(SearchResult::Machine(workload, None, Some(node_status)));
        }
    }
}

impl<'s> SearchResult<'s> {
    /// The name of the object's workload. `None` for a provider.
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

    /// The keys (kind, id) under which the journal, the log of Ostler's decisions, lists entries about this object. A
    /// workload's id is empty, because each entry names its workload anyway. A pod has no key: its only entries are
    /// evictions, which the archive of disruptions explains.
    pub fn subjects(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Workload(_) => vec![("workload", String::new())],
            Self::Pool(_, pool) => vec![("pool", pool.pool.to_string())],
            Self::Machine(_, instance, node) => instance
                .map(|record| ("instance", record.instance.to_string()))
                .into_iter()
                .chain(node.map(|node_status| ("node", node_status.node.id.to_string())))
                .collect(),
            Self::Pod(..) => Vec::new(),
            Self::Demand(_, view) => vec![("demand", view.what.clone())],
            Self::Provider(provider) => vec![("provider", provider.provider.to_string())],
        }
    }
}
