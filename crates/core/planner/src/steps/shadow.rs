//! Shadow mode, a dry run beside another autoscaler.
//!
//! The other steps plan as usual. [`report_shadow_decisions`] then describes their launches and removals in the report,
//! and [`discard_changes`] removes them from the plan.
//!
//! A [`Step`] is one change to a record, which is Ostler's stored state of one machine. An offering is one kind of
//! machine of a pool.

use crate::draft::Draft;
use crate::memory::{Memory, RayMemory};
use crate::plan::{Plan, Severity, Step, Subject};
use crate::reason::{HoldReason, Reason, Vocabulary};
use crate::report::WouldChange;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use ostler_lifecycle::Event;
use ostler_model::{InstanceId, LaunchCause, OfferingId, RemovalCause};

/// In shadow mode, reports what Ostler would launch and remove.
pub(crate) fn report_shadow_decisions(draft: &mut Draft<'_>) {
    if !draft.snapshot.policy.is_shadow() {
        return;
    }

    if let Some(pods) = &draft.report.pods {
        // The Kubernetes code has reported its decisions itself, because a replacement spans several plans.
        draft.report.would_change =
            WouldChange { launch: pods.would_launch.clone(), remove: pods.would_remove.clone() };
    } else {
        let steps = draft.revert_steps();
        report_launches(draft, &steps);
        report_removals(draft, &steps);
    }

    // The report shows one reason why scaling is on hold. Keep any other, because it explains why Ostler would do
    // nothing.
    if draft.report.hold.is_none() {
        draft.report.hold = Some(HoldReason::Shadow);
        draft.note(Subject::Workload, Severity::Info, Reason::WorkloadHeld { why: HoldReason::Shadow });
    }
}

/// Reports the launches among the steps, with one message for each offering and cause.
fn report_launches(draft: &mut Draft<'_>, steps: &[Step]) {
    let mut launches: BTreeMap<(&OfferingId, LaunchCause), u64> = BTreeMap::new();
    for step in steps {
        // A step without an event creates a record.
        if step.event.is_none()
            && let Reason::Wanted { cause } = &step.reason
        {
            *launches.entry((&step.offering, *cause)).or_default() += 1;
        }
    }

    let vocabulary = Vocabulary::from_policy(&draft.snapshot.policy);
    for ((offering, cause), count) in launches {
        *draft.report.would_change.launch.entry(offering.clone()).or_default() += count;
        let message = format!("would launch {} {}", vocabulary.nodes(count), vocabulary.launch_cause(cause));
        draft.report_shadow_action(
            Subject::Pool(offering.as_str().into()),
            &format!("pool {offering}"),
            message,
        );
    }
}

/// Reports each machine that the steps would drain or terminate.
fn report_removals(draft: &mut Draft<'_>, steps: &[Step]) {
    let causes: BTreeMap<&InstanceId, RemovalCause> = steps.iter().filter_map(as_removal).collect();
    let snapshot = draft.snapshot;
    let vocabulary = Vocabulary::from_policy(&snapshot.policy);
    for serial in draft.serials_where(|record| causes.contains_key(record.id())) {
        let record = draft.instances[&serial].clone();
        if let Some(node) = record.state().node() {
            draft.report.would_change.remove.insert(node.clone(), record.offering().clone());
        }
        let message = format!("would be removed: {}", vocabulary.removal_cause(causes[record.id()]));
        draft.explain(serial, Reason::Would { what: message.clone() });
        let name = format!("{} {}", vocabulary.node(), record.id());
        draft.report_shadow_action(Subject::Instance(record.id().clone()), &name, message);
    }
}

/// The instance that the step drains or terminates, and the cause. `None` for other steps.
fn as_removal(step: &Step) -> Option<(&InstanceId, RemovalCause)> {
    match step.event {
        Some(Event::DrainRequested { cause, .. } | Event::TerminationRequested { cause }) => {
            Some((&step.instance, cause))
        }
        _ => None,
    }
}

/// Removes all changes to records from the plan. `before` is the memory of the snapshot.
pub(crate) fn discard_changes(plan: Plan, before: &Memory) -> Plan {
    let memory =
        plan.memory.map(|after| keep_only_observations(before, after)).filter(|memory| memory != before);
    Plan { steps: Vec::new(), changed: Vec::new(), forgotten: Vec::new(), memory, ..plan }
}

/// Returns `before`, updated only with what later reports need: what was observed, and which notes have been logged.
fn keep_only_observations(before: &Memory, after: Memory) -> Memory {
    // All of the Ray memory is updated, except for the timers that lead to removals and to stopping the cluster.
    let ray =
        RayMemory { unneeded_since: before.ray.unneeded_since.clone(), idle: before.ray.idle, ..after.ray };
    Memory {
        known_offerings: after.known_offerings,
        ray,
        reported: after.reported,
        kube: after.kube,
        ..before.clone()
    }
}
