//! What there is to say about each kind of thing.

use super::find::Found;
use super::{Because, Explanation, Fact};
use crate::view::{DemandView, MachineView, NodeView, PoolView, WorkloadView, last_listed, view};
use crate::words::{Why, ago, span};
use ostler_model::{InstanceId, Scale, Target, Timestamp};
use ostler_planner::{InstanceReport, PoolReport, Reason, Vocabulary};
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use std::collections::BTreeSet;

/// Facts of one kind that are listed; the rest are counted. More would bury what matters.
const LISTED_MAX: usize = 20;

/// Explains one thing.
pub fn explanation(found: &Found<'_>, status: &Status) -> Explanation {
    let of = |workload: &WorkloadStatus| {
        let all = view(status).workloads;
        all.into_iter()
            .find(|view| view.name == workload.workload.as_str())
            .expect("a view has each workload")
    };
    match found {
        Found::Workload(workload) => about_workload(workload, &of(workload)),
        Found::Pool(workload, pool) => about_pool(pool, workload, &of(workload)),
        Found::Machine(workload, instance, node) => about_machine(*instance, *node, workload, &of(workload)),
        Found::Demand(workload, demand) => about_demand(demand, workload, &of(workload)),
        Found::Pod(workload, pod) => super::pod::about_pod(pod, workload, &of(workload), status.at),
        Found::Provider(provider) => about_provider(provider, status),
    }
}

fn about_workload(status: &WorkloadStatus, workload: &WorkloadView) -> Explanation {
    let summary = match (&workload.hold, &workload.failure) {
        (Some(_), _) => "nothing is launched or removed".to_owned(),
        (None, Some(failure)) => format!("cannot be observed: {failure}"),
        (None, None) => "observed and planned as usual".to_owned(),
    };
    let mut facts = Facts::default();
    facts.add("kind", &workload.kind);
    facts.add("session", &workload.session);
    facts.add("observed", &workload.seen);
    facts.add("planned", &workload.planned);
    facts.add("nodes", &workload.nodes.len().to_string());
    facts.add("machines", &workload.machines.len().to_string());
    target_facts(status, &mut facts);
    workload.faults.iter().for_each(|fault| facts.add("warning", fault));
    Explanation {
        kind: "workload",
        term: "workload",
        name: workload.name.clone(),
        workload: None,
        summary,
        reasons: held(workload)
            .into_iter()
            .chain(workload.warnings.iter().cloned().map(Because::from))
            .collect(),
        facts: facts.0,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

fn about_pool(pool: &PoolReport, status: &WorkloadStatus, workload: &WorkloadView) -> Explanation {
    let words = Vocabulary::of_kind(&workload.kind);
    let name = pool.pool.to_string();
    let shown = pool_view(workload, &name);
    let mut facts = Facts::default();
    if !pool.resources.0.is_empty() {
        facts.add(&format!("each {}", words.node()), &words.resources(&pool.resources));
    }
    facts.add("minimum", &pool.min.to_string());
    facts.add("maximum", &pool.max.to_string());
    let cap = status.report.as_ref().and_then(|report| report.overrides.caps.get(&pool.pool));
    facts.add("cap", &cap.map_or_else(String::new, |cap| format!("{cap}, set by an operator")));
    target_facts(status, &mut facts);
    let ours = workload.machines.iter().filter(|machine| machine.pool == name);
    facts.list(ours.map(|machine| (machine.instance.clone(), state(machine))));
    let unplaced = status.report.iter().flat_map(|report| &report.unplaced);
    facts.list(unplaced.flat_map(|demand| {
        let ours = demand.why.iter().filter(|(of, _)| *of == pool.pool);
        ours.map(|(_, why)| {
            ("cannot run".to_owned(), format!("{} × {}: {}", demand.count, demand.demand, words.unfit(why)))
        })
    }));
    let at = status.report.as_ref().map(|report| report.at).unwrap_or_default();
    let own = pool.reasons.iter().map(|reason| Why::new(reason, words, at).into());
    Explanation {
        kind: "pool",
        term: words.pool(),
        summary: shown.and_then(|shown| shown.trouble.clone()).unwrap_or_else(|| states(shown, words)),
        name,
        workload: Some(workload.name.clone()),
        reasons: held(workload).into_iter().chain(own).collect(),
        facts: facts.0,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

/// What the scheduler requested last, and what became of it.
fn target_facts(status: &WorkloadStatus, facts: &mut Facts) {
    let Some((report, asked)) =
        status.report.as_ref().and_then(|report| Some((report, report.target.as_ref()?)))
    else {
        return;
    };
    let workers = |count: u32| Vocabulary::Polars.nodes(count.into());
    let Scale { desired, available, min, max } = asked.scale;
    match &asked.target {
        None => facts.add("last request", "none yet, so existing workers stay"),
        Some(Target { request, seq, accepted_at, .. }) => {
            let since = ago(report.at, Some(*accepted_at));
            facts.add("last request", &format!("{}, {since} (request {seq})", workers(request.amount)));
            if request.amount.clamp(min, max) != request.amount {
                facts.add("limited to", &workers(request.amount.clamp(min, max)));
            }
            facts.add("to keep", &names(&request.keep));
            facts.add("to delete", &names(&request.delete));
            if request.keep.len() as u64 > u64::from(request.amount) {
                facts.add(
                    "note",
                    "the scheduler wants to keep more workers than it requested, so all of them stay",
                );
            }
        }
    }
    if let Some(refused) = &asked.refused {
        let why = match &refused.unknown {
            Some(name) => format!("no worker is called {name}"),
            None => {
                format!("the provider of pool {} cannot choose which workers it terminates", refused.pool)
            }
        };
        let text = format!(
            "{}, {}: {} must be kept, and {why}",
            workers(refused.amount),
            ago(report.at, Some(refused.at)),
            workers(refused.kept as u32),
        );
        facts.add("refused request", &text);
    }
    facts.add("target", &format!("{}, {available} ready", workers(desired)));
    facts.add("limits", &format!("minimum {min}, maximum {max}"));
    if asked.short > 0 {
        facts.add("missing", &format!("{} cannot be launched at the moment", workers(asked.short)));
    }
    if asked.held > 0 {
        facts.add("surplus", &format!("{} protected or out of reach", workers(asked.held)));
    }
}

fn names(names: &BTreeSet<InstanceId>) -> String {
    let mut shown: Vec<&str> = names.iter().take(LISTED_MAX).map(InstanceId::as_str).collect();
    let more = format!("and {} more", names.len() - shown.len());
    shown.extend((names.len() > shown.len()).then_some(more.as_str()));
    shown.join(", ")
}

fn states(pool: Option<&PoolView>, words: Vocabulary) -> String {
    let states = pool.map(|pool| &pool.states).into_iter().flatten();
    let each: Vec<String> = states.map(|(state, count)| format!("{count} {state}")).collect();
    if each.is_empty() { format!("no {}s", words.node()) } else { each.join(", ") }
}

fn about_machine(
    instance: Option<&InstanceReport>,
    node: Option<&NodeStatusLine>,
    status: &WorkloadStatus,
    workload: &WorkloadView,
) -> Explanation {
    let mut facts = Facts::default();
    let mut reasons = held(workload);
    let machine = instance
        .and_then(|one| workload.machines.iter().find(|machine| machine.instance == one.instance.as_str()));
    let summary = match machine {
        Some(machine) => format!("{} for {}", machine.state, machine.since),
        None => "not managed by Ostler, which never removes it".to_owned(),
    };
    if let Some(machine) = machine {
        reasons.extend(machine.why.clone().map(|why| Because::from(why).of_node(instance)));
        facts.add(workload.pool_term, &machine.pool);
        let words = Vocabulary::of_kind(&workload.kind);
        facts.add("launched", machine.launched_for.map_or("", |cause| words.launch_cause(cause)));
        let goes_at = instance.and_then(|one| one.goes_at);
        facts.add("goes", &goes_at.map_or_else(String::new, |at| in_time(at, status)));
        facts.add("machine", machine.cloud.as_deref().unwrap_or_default());
    }
    let shown = node.and_then(|line| workload.nodes.iter().find(|view| view.node == line.node.id.as_str()));
    if let Some(node) = shown {
        node_facts(node, &mut facts);
    }
    // A node that has not joined may have failed: its log says more.
    let details = instance.and_then(|one| status.details.get(&one.instance));
    facts.add("details", details.map_or("", String::as_str));
    let name = instance.map(|one| one.instance.to_string()).or_else(|| shown.map(|node| node.node.clone()));
    Explanation {
        kind: if instance.is_some() { "instance" } else { "node" },
        term: workload.node_term,
        name: name.unwrap_or_default(),
        workload: Some(workload.name.clone()),
        summary,
        reasons,
        facts: facts.0,
        journal: Vec::new(),
        log: None,
        details: details.cloned(),
    }
}

/// When an idle node goes, unless something needs it.
fn in_time(at: Timestamp, status: &WorkloadStatus) -> String {
    let now = status.report.as_ref().map_or(at, |report| report.at);
    format!("in {}, if nothing needs it until then", span(at.since(now)))
}

fn node_facts(node: &NodeView, facts: &mut Facts) {
    facts.add("node", &node.node);
    facts.add(
        "node status",
        &if node.head { format!("{} (head node)", node.status) } else { node.status.clone() },
    );
    facts.add("idle for", node.idle.as_deref().unwrap_or_default());
    facts.add("address", &node.address);
    facts.add("machine type", &node.instance_type);
    facts.add("used", &node.used.join(", "));
    node.activity.iter().for_each(|activity| facts.add("activity", activity));
    facts.add("details", node.details.as_deref().unwrap_or_default());
}

fn about_demand(demand: &DemandView, status: &WorkloadStatus, workload: &WorkloadView) -> Explanation {
    let mut facts = Facts::default();
    facts.add("count", &demand.count.to_string());
    let mut reasons = held(workload);
    if demand.unplaced > 0 {
        let code = if demand.kind == "pod" { "pod_ignored" } else { "infeasible" };
        let because = Because::from(Why { code: code.to_owned(), text: demand.why.join("; ") });
        let mut unplaced = status.report.iter().flat_map(|report| &report.unplaced);
        reasons.push(because.of_demand(unplaced.find(|one| one.demand == demand.what)));
        for pool in workload.pools.iter().filter(|pool| pool.trouble.is_some()) {
            facts.add(&pool.name, pool.trouble.as_deref().unwrap_or_default());
        }
    } else {
        capacity(workload, &mut facts);
    }
    Explanation {
        kind: demand.kind,
        term: "demand",
        name: demand.what.clone(),
        workload: Some(workload.name.clone()),
        summary: demand.state.clone(),
        reasons,
        facts: facts.0,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

/// Where pending demand will run: nodes that are kept for it, and nodes that are starting.
fn capacity(workload: &WorkloadView, facts: &mut Facts) {
    use ostler_lifecycle::StateName as S;
    let starting =
        |one: &&MachineView| matches!(one.state, S::Queued | S::Requested | S::Allocated | S::Installing);
    let coming = workload.machines.iter().filter(starting);
    facts.list(
        coming.map(|one| ("starting".to_owned(), format!("{} ({}), {}", one.instance, one.pool, state(one)))),
    );
}

/// `running for 3 min: in use`.
pub(super) fn state(machine: &MachineView) -> String {
    let why = machine.why.as_ref().map_or_else(String::new, |why| format!(": {}", why.text));
    format!("{} for {}{why}", machine.state, machine.since)
}

fn about_provider(provider: &ProviderStatus, status: &Status) -> Explanation {
    let mut facts = Facts::default();
    facts.add("last listed", &ago(status.at, last_listed(provider)));
    facts.add("machines", &provider.machines.to_string());
    let failure = provider.failure.clone();
    let held =
        failure.map(|failure| Reason::ProviderHeld { provider: provider.provider.to_string(), failure });
    let held = held.map(|reason| Why::new(&reason, Vocabulary::Ray, status.at));
    Explanation {
        kind: "provider",
        term: "provider",
        name: provider.provider.to_string(),
        workload: None,
        summary: held
            .as_ref()
            .map_or("lists its machines", |_| "nothing is launched or removed there")
            .to_owned(),
        reasons: held.into_iter().map(Because::from).collect(),
        facts: facts.0,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

pub(super) fn held(workload: &WorkloadView) -> Vec<Because> {
    workload.hold.clone().map(Because::from).into_iter().collect()
}

fn pool_view<'w>(workload: &'w WorkloadView, name: &str) -> Option<&'w PoolView> {
    workload.pools.iter().find(|pool| pool.name == name)
}

/// Facts in order, without those that have nothing to say.
#[derive(Debug, Default)]
pub(super) struct Facts(pub(super) Vec<Fact>);

impl Facts {
    pub(super) fn add(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.0.push(Fact { name: name.to_owned(), value: value.to_owned() });
        }
    }

    pub(super) fn list(&mut self, mut facts: impl Iterator<Item = (String, String)>) {
        for (name, value) in facts.by_ref().take(LISTED_MAX) {
            self.add(&name, &value);
        }
        match facts.count() {
            0 => {}
            more => self.add("and", &format!("{more} more")),
        }
    }
}
