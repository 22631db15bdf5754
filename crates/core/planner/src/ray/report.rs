//! Writes a Ray scaling decision into the plan's report: why each node is kept, which instance records are
//! inconsistent, and why demand gets no node.
//!
//! An *instance record* is Ostler's stored state of one machine, and an *offering* is one node type or other kind of
//! machine. A [`Fault`] is an inconsistency in the input of the scaling algorithm, such as a running record without a
//! node. An [`Unfit`] is the reason why demand does not fit an offering.

use super::feasibility::NodeShapes;
use super::input::{PreparedInput, kept_by_label};
use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::{Reason, Vocabulary};
use crate::report::DemandReport;
use crate::report::demand_key::DemandKey;
use crate::steps::scale::add_declared_amount;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{DemandRequest, LaunchCause, OfferingId, WorkloadState};
use ostler_scaling::decision::Unfit;
use ostler_scaling::ray::types::{Decision, Fault, FaultKind, KeepReason};

/// Reports why each node is kept, the inconsistencies in the algorithm's input, and the demand that fits nowhere.
///
/// `draft` is the plan being built. `prepared` is the input from which `decision` was computed, and its `serials` map a
/// machine's index in that input to the key of its record.
pub(super) fn report_decision(
    draft: &mut Draft<'_>,
    state: &WorkloadState,
    prepared: &PreparedInput,
    decision: &Decision,
) {
    for &(machine, reason) in &decision.kept {
        if let Some(serial) = prepared.serials[machine] {
            draft.explain_kept(serial, reason);
        }
    }
    // Machines with the keep label were passed to the algorithm merely as protected. Report the precise reason.
    for serial in kept_by_label(draft, state) {
        draft.explain_kept(serial, KeepReason::KeepLabel);
    }
    draft.report.faults = unexpected_faults(draft, prepared, decision);

    let mut unplaced = describe_unplaced_demand(draft, state, prepared, decision);
    for demand in &mut unplaced {
        // If an offering is too small only because its real nodes have less than it declares, show both amounts.
        for offering_reason in &mut demand.why {
            add_declared_amount(draft, offering_reason);
        }
        let reason = Reason::Infeasible { why: demand.why.clone() };
        draft.note(Subject::Demand(demand.demand.clone()), Severity::Warning, reason);
    }
    draft.report.unplaced = unplaced;
}

/// Describes the tasks, placement groups and `request_resources` calls for which no node can be launched.
fn describe_unplaced_demand(
    draft: &Draft<'_>,
    state: &WorkloadState,
    prepared: &PreparedInput,
    decision: &Decision,
) -> Vec<DemandReport> {
    let node_shapes = NodeShapes::from_cluster(draft.snapshot, state);
    // The three kinds of demand: tasks, placement groups (gangs) and calls of `request_resources`.
    let unplaced_by_kind = [
        (LaunchCause::Demand, &decision.unplaced_tasks),
        (LaunchCause::Gang, &decision.unplaced_gangs),
        (LaunchCause::ExplicitRequest, &decision.unmet_explicit_requests),
    ];

    let mut reports = Vec::new();
    for (kind, unplaced_entries) in unplaced_by_kind {
        let requests: Vec<DemandRequest<'_>> =
            prepared.input.demands().filter(|request| request.cause == kind).collect();
        for unplaced in unplaced_entries {
            let Some(&request) = requests.get(unplaced.index) else { continue };
            reports.push(DemandReport {
                kind,
                key: DemandKey::from_ray_demand(request),
                index: prepared.demand_order.original_index(kind, unplaced.index),
                demand: Vocabulary::Ray.describe_demand(request),
                count: unplaced.count,
                // Unplaced demand may only be waiting for a limit or a backoff. Impossible demand fits no node at all.
                impossible: !node_shapes.can_run(request),
                why: unplaced.reasons.iter().map(|why| with_configured_max_workers(draft, why)).collect(),
                remedy: None,
            });
        }
    }

    // Sort by description, so that the report does not depend on the order in which Ray lists its demand.
    reports.sort_by(|a, b| (a.kind, &a.demand, a.count).cmp(&(b.kind, &b.demand, b.count)));
    reports
}

/// The inconsistencies that the algorithm found in its input, without the expected ones, sorted by instance record.
fn unexpected_faults(draft: &Draft<'_>, prepared: &PreparedInput, decision: &Decision) -> Vec<Fault> {
    if decision.faults.is_empty() {
        return Vec::new();
    }

    let mut expected: BTreeMap<&str, FaultKind> = BTreeMap::new();
    for (machine, &serial) in prepared.input.machines.iter().zip(&prepared.serials) {
        if let Some(kind) = expected_fault(draft, serial) {
            expected.insert(machine.instance.as_str(), kind);
        }
    }

    let mut faults: Vec<Fault> = decision
        .faults
        .iter()
        .filter(|fault| expected.get(fault.item_name.as_str()) != Some(&fault.kind))
        .cloned()
        .collect();
    faults.sort_by(|a, b| (&a.item_name, a.kind).cmp(&(&b.item_name, b.kind)));
    faults.dedup();
    faults
}

/// The kind of fault that is normal for a machine, if any. `serial` is `None` for an unmanaged node.
fn expected_fault(draft: &Draft<'_>, serial: Option<Serial>) -> Option<FaultKind> {
    // An unmanaged node need not have a configured node type, which is what `UnknownPool` complains about.
    let Some(serial) = serial else { return Some(FaultKind::UnknownPool) };

    // A node with an unknown status is left out of the algorithm's input, but does exist.
    let node = draft.instances[&serial].state().node()?;
    draft.has_unknown_status(node).then_some(FaultKind::NoNode)
}

/// Shows the cluster's maximum as the user configured it. The algorithm counts the head node too, but the setting
/// `max_workers` does not.
fn with_configured_max_workers(
    draft: &Draft<'_>,
    (offering, unfit): &(OfferingId, Unfit),
) -> (OfferingId, Unfit) {
    let unfit = match (unfit, draft.snapshot.policy.max_workers) {
        (Unfit::TotalAtMax { .. }, Some(max)) => Unfit::TotalAtMax { max: max.into() },
        _ => unfit.clone(),
    };
    (offering.clone(), unfit)
}
