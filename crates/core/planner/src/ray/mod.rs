//! Scales Ray clusters: asks `scaling::ray` or `scaling::ray_exact`, and turns the answer into events.

mod consolidation;
mod displaced;
mod exact;
mod fallback;
mod fractions;
mod give_up;
pub(crate) mod headroom;
mod impossible;
mod memory;
mod mirrors;
mod not_taken;
mod overdue;
mod probes;
mod problem;
mod removals;
pub(crate) mod sizes;
mod slice_heads;
mod slices;
mod topology;

use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason, Vocabulary};
use crate::report::DemandReport;
use crate::report::demand_key::DemandKey;
use crate::steps::overrides::hold_if_paused;
use crate::steps::scale::carry_out;
use crate::supply::{markets, minimum};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use impossible::Hosts;
use ostler_model::OfferingIx;
use ostler_model::{
    LaunchCause, OfferingId, OtherAutoscaler, RayPolicy, Scoring, Timestamp, Want, WorkloadState,
};
use ostler_scaling::decision::Unfit;
use ostler_scaling::ray;
use ostler_scaling::ray::problem::{Decision, Fault, FaultKind, Keep, Problem};
use problem::{Question, problem};
use removals::removals;

/// New records for launches; removals by how far each machine is. Without a head that is up nothing is launched
/// or removed, and what cannot be placed is still said.
pub(super) fn scale(draft: &mut Draft<'_>, policy: &RayPolicy, state: &WorkloadState, seen_at: Timestamp) {
    if policy.scoring == Scoring::Ray {
        memory::learn_sizes(draft);
        not_taken::review(draft, policy, state);
        not_taken::warn(draft, policy);
        fractions::review(draft, state);
    }
    if state.demand.tasks.len() == SHAPES_MAX {
        draft.warn(Subject::Workload, Reason::DemandCut);
    }
    let headroom = headroom::wanted(draft, policy, state, seen_at);
    let question = problem(draft, policy, state, headroom);
    let mut decision = match policy.scoring {
        Scoring::Ray => decide(draft, policy, &question),
        Scoring::RayExact => exact::decide(&question.problem, policy),
    };
    let own = question.demand.tasks();
    draft.displaced = decision.unplaced_tasks.iter().any(|left| left.index >= own);
    decision.unplaced_tasks.retain(|left| left.index < own);
    report(draft, state, &question, &decision);
    headroom::warn(draft, &decision);
    let ids: BTreeSet<_> = decision.startable_gangs.iter().map(|&n| &question.problem.gangs[n].id).collect();
    let startable = state.demand.pending(|gang| ids.contains(&gang.id));
    if policy.scoring == Scoring::Ray {
        fractions::notice(draft, state, &startable);
    }
    if let Some(why) = held(policy, state) {
        draft.report.hold = Some(why.clone());
        draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why });
        return;
    }
    if let Some(OtherAutoscaler { name, .. }) = &state.other_autoscaler {
        draft.warn(Subject::Workload, Reason::OtherAutoscaler { name: name.clone() });
    }
    if policy.pending_idle_timeout.is_some() || policy.scoring == Scoring::Ray {
        remember_unneeded(draft, &decision);
    }
    if policy.scoring == Scoring::Ray {
        memory::remember_needed(draft, state, &question, &decision);
        give_up::remember(draft, policy, &question, &decision);
        not_taken::notice(draft, policy, state, &startable);
    }
    if hold_if_paused(draft) {
        draft.memory.ray.underused.clear();
        return;
    }
    let kept = removals(draft, &question, &decision, seen_at);
    overdue::warn(draft, &question);

    let mut launches = decision.launches.clone();
    launches.extend(consolidation::consolidate(draft, policy, &question, &decision, seen_at));
    launches.extend(minimum::lacking(draft, &launches, &kept));
    let size = |offering: OfferingIx| &question.problem.offerings[offering].offering.resources;
    for launch in markets::spread(draft, &launches, selects_labels(&question.problem), size) {
        carry_out::launch(draft, &launch);
    }
    carry_out::quote(draft, decision.quote);
    if policy.scoring == Scoring::Ray {
        memory::try_a_pool(draft, policy, &question, &decision);
        draft.report.unneeded_launches = removals::unneeded_launches(draft, &question, &decision);
    }
}

/// Restates what `scaling::ray` does not know in terms that it does, and asks it.
fn decide(draft: &Draft<'_>, policy: &RayPolicy, question: &Question) -> Decision {
    let mut problem = fractions::counted(&question.problem);
    topology::spell_out(&mut problem);
    slice_heads::count_once(draft, policy, &question.serials, &mut problem);

    let mut decision =
        probes::decide(draft, &problem, |problem| fallback::decide(draft, problem, mirrors::decide));
    decision.unplaced_tasks.retain(|left| left.index < question.problem.tasks.len());
    decision.unplaced_gangs.retain(|left| left.index < question.problem.gangs.len());
    decision.startable_gangs.retain(|&index| index < question.problem.gangs.len());
    decision
}

/// Could the labels of a new machine matter? A placement group may ask for its bundles to be near each other.
fn selects_labels(problem: &ray::problem::Problem) -> bool {
    let wanted = problem.wants().flat_map(|want| want.bundles);
    let mut places = wanted.chain(problem.headroom.iter().map(|headroom| &headroom.places));
    !problem.gangs.is_empty() || places.any(|one| !one.shape.selectors.is_empty())
}

/// Why nothing may be launched or removed.
fn held(policy: &RayPolicy, state: &WorkloadState) -> Option<HoldReason> {
    let head_up = state.nodes.iter().any(|node| node.head && node.status.is_up());
    if policy.head_pool.is_some() && !head_up {
        return Some(HoldReason::NoHead);
    }
    // Two autoscalers that launch nodes for the same demand launch twice as many.
    let other = state.other_autoscaler.as_ref().filter(|other| other.launches)?;
    Some(HoldReason::OtherAutoscaler { name: other.name.clone() })
}

/// A raylet reports at most this many shapes of demand (`RAY_max_resource_shapes_per_load_report`).
const SHAPES_MAX: usize = 100;

/// Since when nothing has needed the machines on their way, offering by offering.
fn remember_unneeded(draft: &mut Draft<'_>, decision: &Decision) {
    let now = draft.snapshot.now;
    for offering in &draft.snapshot.offerings {
        let unneeded = decision.pending_unneeded.contains(&offering.id);
        let known = draft.memory.offerings.contains_key(&offering.id);
        if unneeded || known {
            let memory = draft.memory.offerings.entry(offering.id.clone()).or_default();
            let since = memory.pending_unneeded_since.unwrap_or(now);
            memory.pending_unneeded_since = unneeded.then_some(since);
        }
    }
}

fn report(draft: &mut Draft<'_>, state: &WorkloadState, question: &Question, decision: &Decision) {
    let Question { problem, serials, demand: order } = question;
    let hosts = Hosts::of(draft.snapshot, state);
    for &(machine, keep) in &decision.kept {
        if let Some(serial) = serials[machine] {
            draft.explain(serial, Some(keep), None);
        }
    }
    for serial in problem::marked(draft, state) {
        draft.explain(serial, Some(Keep::Marked), None);
    }
    draft.report.faults = faults(draft, problem, decision, serials);
    let lists = [
        (LaunchCause::Demand, &decision.unplaced_tasks),
        (LaunchCause::Gang, &decision.unplaced_gangs),
        (LaunchCause::Floor, &decision.unmet_floors),
    ];
    let mut unplaced = Vec::new();
    for (kind, list) in lists {
        let wants: Vec<Want<'_>> = problem.wants().filter(|want| want.cause == kind).collect();
        unplaced.extend(list.iter().filter_map(|left| {
            let want = *wants.get(left.index)?;
            Some(DemandReport {
                kind,
                key: DemandKey::of_want(want),
                index: order.index(kind, left.index),
                demand: Vocabulary::Ray.want(want),
                count: left.count,
                impossible: !hosts.can_run(want),
                why: left.why.iter().map(|why| as_configured(draft, why)).collect(),
                remedy: None,
            })
        }));
    }
    // By words, so that the order in which the workload lists its demand shows nowhere.
    unplaced.sort_by(|a, b| (a.kind, &a.demand, a.count).cmp(&(b.kind, &b.demand, b.count)));
    for left in &mut unplaced {
        left.why.iter_mut().for_each(|why| crate::steps::scale::add_declared_amount(draft, why));
        let reason = Reason::Infeasible { why: left.why.clone() };
        draft.note(Subject::Demand(left.demand.clone()), Severity::Warning, reason);
    }
    draft.report.unplaced = unplaced;
}

/// What is wrong, in order of the records.
fn faults(
    draft: &Draft<'_>,
    problem: &Problem,
    decision: &Decision,
    serials: &[Option<Serial>],
) -> Vec<Fault> {
    if decision.faults.is_empty() {
        return Vec::new();
    }
    let machines = problem.machines.iter().zip(serials);
    let excused: BTreeMap<&str, FaultKind> =
        machines.filter_map(|(m, serial)| Some((m.instance.as_str(), excuse(draft, *serial)?))).collect();
    let is_fault = |fault: &&Fault| excused.get(fault.record.as_str()) != Some(&fault.kind);
    let mut faults: Vec<Fault> = decision.faults.iter().filter(is_fault).cloned().collect();
    faults.sort_by(|a, b| (&a.record, a.kind).cmp(&(&b.record, b.kind)));
    faults.dedup();
    faults
}

/// What is no fault of a machine: a node that is not ours may well have no offering of ours, and a node with a status
/// that we do not know is there.
fn excuse(draft: &Draft<'_>, serial: Option<Serial>) -> Option<FaultKind> {
    let Some(serial) = serial else { return Some(FaultKind::UnknownPool) };
    let node = draft.instances[&serial].state().node()?;
    draft.is_odd(node).then_some(FaultKind::NoNode)
}

/// Policies count the head too, `max_workers` does not.
fn as_configured(draft: &Draft<'_>, (offering, why): &(OfferingId, Unfit)) -> (OfferingId, Unfit) {
    let why = match (why, draft.snapshot.policy.max_workers) {
        (Unfit::TotalAtMax { .. }, Some(max)) => Unfit::TotalAtMax { max: max.into() },
        _ => why.clone(),
    };
    (offering.clone(), why)
}
