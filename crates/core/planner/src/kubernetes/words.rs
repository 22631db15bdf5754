//! Reports pending pods, nodes that stay, and why.

use super::not_taken::is_not_taken;
use super::problem::Question;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::{Reason, Vocabulary};
use crate::report::demand_key::DemandKey;
use crate::report::{DemandReport, PodsReport, PoolReport};
use crate::steps::scale::add_declared_amount;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, Pod};
use ostler_model::{LaunchCause, NodeId, Offering, SpecIx};
use ostler_scaling::decision::Unfit;
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::problem::{Decision, Keep, Overdue, Place, Problem, Unplaced};

/// The most pods that a report names. The others are only counted.
const PODS_NAMED: usize = 500;

/// Puts the decision into the report.
pub(super) fn report(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
    // A machine on its way out is told by why it goes.
    for (machine, why) in decision.kept.iter().filter(|(_, why)| *why != Keep::Leaving) {
        if let Some(serial) = question.serials[*machine] {
            draft.explain(serial, None, Some(Reason::NodeKept { why: why.clone() }));
        }
    }
    warn_of_unready_nodes(draft, &question.problem);
    for Overdue { machine, cause, pod, by } in &decision.overdue {
        let node = NodeId::new(&*question.problem.machines[*machine].name);
        draft.warn(Subject::Node(node), Reason::Overdue { cause: *cause, pod: pod.to_string(), by: *by });
    }
    for &(machine, waste) in &decision.waste {
        question.serials[machine].into_iter().for_each(|serial| draft.wastes(serial, waste));
    }
    for &(machine, overspend) in &decision.overspend {
        question.serials[machine].into_iter().for_each(|serial| draft.overspends(serial, overspend));
    }
    for offering in question.problem.offerings.iter().filter(|offering| offering.gone) {
        draft.note(Subject::Pool((&offering.id).into()), Severity::Warning, Reason::PoolGone);
        let known = draft.memory.known_offerings.get(&offering.id).map(|known| Offering {
            min: 0,
            max: 0,
            ..known.clone()
        });
        draft.report.pools.extend(known.as_ref().map(PoolReport::new));
    }
    let cluster = question.problem.cluster;
    let owners = first_pods(cluster);
    // The problem's own specs may have constraints that only placement knows.
    let observed_specs = draft.snapshot.kubernetes().map_or(&[][..], |(_, observed)| &observed.specs);
    for mut left in decision.unplaced.iter().cloned().map(in_our_words) {
        left.why.iter_mut().for_each(|why| add_declared_amount(draft, why));
        let demand = demand_words(cluster, left.spec, &owners);
        let reason = Reason::Infeasible { why: left.why.clone() };
        draft.note(Subject::Demand(demand.clone()), Severity::Warning, reason);
        draft.report.unplaced.push(DemandReport {
            kind: LaunchCause::Demand,
            key: observed_specs.get(left.spec.index()).map(DemandKey::of_pods).unwrap_or_default(),
            index: left.spec.index(),
            demand,
            count: left.count,
            impossible: false,
            why: left.why,
            remedy: left.remedy,
        });
    }
    draft.report.unplaced.sort_by(|a, b| (&a.demand, a.count).cmp(&(&b.demand, b.count)));
    draft.report.pods = Some(pods(question, decision));
}

/// If too many nodes are not ready, one warning stands for all.
fn warn_of_unready_nodes(draft: &mut Draft<'_>, problem: &Problem<'_>) {
    if problem.too_many_unready {
        return;
    }

    for machine in problem.machines.iter().filter(|machine| machine.stage == Stage::Up) {
        if machine.unready_since.is_some() {
            draft.warn(Subject::Node(NodeId::new(&*machine.name)), Reason::NodeUnready);
        }
    }
}

/// The workload taints the nodes that the report calls closed.
pub(super) fn closed(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
    for &(machine, why) in &decision.closed {
        question.serials[machine].into_iter().for_each(|serial| draft.close(serial, why));
    }

    let name = |&machine: &MachineIx| NodeId::new(question.problem.machines[machine].name.clone());
    draft.report.emptying = decision.emptying.iter().map(name).collect();
}

fn in_our_words(mut left: Unplaced) -> Unplaced {
    let is_ours = |why: &Unfit| matches!(why, Unfit::NodeSelector { label, .. } if is_not_taken(label));
    for (_, why) in left.why.iter_mut().filter(|(_, why)| is_ours(why)) {
        *why = Unfit::NotTaken;
    }
    left.remedy = left.remedy.filter(|remedy| !remedy.obstacles.iter().any(is_ours));
    left
}

fn pods(question: &Question<'_>, decision: &Decision) -> PodsReport {
    let problem = &question.problem;
    let waits = |pod: &&Pod| pod.waits();
    let waiting = problem.cluster.pods.iter().filter(waits);
    let ignored = |pod: &Pod| Some((pod_name(problem.cluster, pod), why_ignored(problem, pod)?));
    let comes_for = decision.placed.iter().filter_map(|&(pod, place)| {
        let offering = match place {
            Place::New(offering, _) => offering,
            Place::Machine(machine) => {
                let machine = &problem.machines[machine];
                machine.offering.filter(|_| machine.stage.is_coming())?
            }
        };
        let (pod, offering) = (problem.cluster.pods.get(pod)?, problem.offerings.get(offering.0)?);
        Some((pod.uid.to_string(), offering.id.clone()))
    });
    let requests = problem.cluster.requests.iter().map(|request| request.uid.to_string());
    PodsReport {
        waiting: waiting.clone().count() as u64,
        placed: decision.placed.len() as u64,
        bring_nodes: comes_for.take(PODS_NAMED).collect(),
        ignored: waiting.filter_map(ignored).take(PODS_NAMED).collect(),
        unneeded_nodes: decision.unneeded.len() as u64,
        requests: requests.zip(decision.requests.iter().copied()).collect(),
        ..PodsReport::default()
    }
}

/// Why no node is launched for a pending pod that Ostler ignores.
fn why_ignored(problem: &Problem<'_>, pod: &Pod) -> Option<String> {
    if let Some(why) = &pod.ignored {
        return Some(why.to_string());
    }
    if pod.is_of_node() {
        return Some("it belongs to a DaemonSet, so it waits for room on its own node".to_string());
    }
    let (policy, spec) = (problem.policy, problem.cluster.spec(pod.spec)?);
    if policy.is_expendable(spec) {
        let (own, bound) = (spec.priority, policy.expendable_below);
        return Some(format!("its priority {own} is below `expendable_below: {bound}`"));
    }
    let other = !policy.follows_scheduler(&spec.scheduler);
    other.then(|| format!("its scheduler {} is not listed in `schedulers`", spec.scheduler))
}

/// The first pending pod of each spec, as an example.
fn first_pods(cluster: &Cluster) -> BTreeMap<SpecIx, &Pod> {
    let mut first: BTreeMap<SpecIx, &Pod> = BTreeMap::new();
    for pod in cluster.pods.iter().filter(|pod| pod.waits()) {
        let known = first.entry(pod.spec).or_insert(pod);
        if pod.name < known.name {
            *known = pod;
        }
    }
    first
}

/// `pods like shop/web-0 {cpu: 2, memory: 4Gi}`.
fn demand_words(cluster: &Cluster, spec: SpecIx, first: &BTreeMap<SpecIx, &Pod>) -> String {
    let Some(asked) = cluster.spec(spec) else { return format!("pods of spec {}", spec.index()) };
    let requests = asked.requests.iter().filter(|(name, _)| &***name != ostler_model::kube::PODS);
    let requests: ostler_model::Resources = requests.map(|(name, amount)| (name.clone(), amount)).collect();
    let requests = Vocabulary::Kubernetes.resources(&requests);
    match first.get(&spec) {
        Some(pod) => format!("pods like {} {requests}", pod_name(cluster, pod)),
        None => format!("pods {requests}"),
    }
}

fn pod_name(cluster: &Cluster, pod: &Pod) -> String {
    let namespace = cluster.spec(pod.spec).map_or("", |spec| &*spec.namespace);
    format!("{namespace}/{}", pod.name)
}

/// Reports what Ostler would do if it were not in shadow mode.
pub(super) fn shadow(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
    if let Some(report) = &mut draft.report.pods {
        count_shadow(report, &question.problem, decision);
    }
    for launch in &decision.launches {
        let Some(offering) = question.problem.offerings.get(launch.offering.0) else { continue };
        let nodes = Vocabulary::Kubernetes.nodes(launch.count);
        let what = format!("would launch {nodes} {}", Vocabulary::Kubernetes.launch_cause(launch.cause));
        draft.would(Subject::Pool((&offering.id).into()), &format!("pool {}", offering.id), what);
    }
    for removal in &decision.removals {
        let machine = &question.problem.machines[removal.machine];
        let why = Vocabulary::Kubernetes.end_cause(removal.cause);
        let what = format!("would be removed: {why}");
        let name = format!("node {}", machine.name);
        draft.would(Subject::Node(NodeId::new(&*machine.name)), &name, what);
    }
    for replacement in &decision.replacements {
        let name = |&machine: &MachineIx| question.problem.machines[machine].name.to_string();
        let old: Vec<String> = replacement.remove.iter().map(name).collect();
        for (offering, count) in &replacement.add {
            let Some(offering) = question.problem.offerings.get(offering.0) else { continue };
            let nodes = Vocabulary::Kubernetes.nodes(*count);
            let what = format!("would launch {nodes} to replace {}", old.join(", "));
            draft.would(Subject::Pool((&offering.id).into()), &format!("pool {}", offering.id), what);
        }
    }
}

fn count_shadow(report: &mut PodsReport, problem: &Problem<'_>, decision: &Decision) {
    let launches = decision.launches.iter().map(|launch| (launch.offering, launch.count));
    for (offering, count) in
        launches.chain(decision.replacements.iter().flat_map(|one| one.add.iter().copied()))
    {
        *report.would_launch.entry(problem.offerings[offering].id.clone()).or_default() += count;
    }
    let removed = decision.removals.iter().map(|removal| &removal.machine);
    let gone = removed.chain(decision.replacements.iter().flat_map(|one| &one.remove));
    let named = |&machine: &MachineIx| {
        let machine = &problem.machines[machine];
        Some((NodeId::new(&*machine.name), problem.offerings[machine.offering?].id.clone()))
    };
    report.would_remove = gone.filter_map(named).collect();
}
