//! Shadow mode: reports what the other steps have decided, and keeps it out of the plan.

use crate::draft::Draft;
use crate::memory::Memory;
use crate::memory::RayMemory;
use crate::plan::{Plan, Severity, Step, Subject};
use crate::reason::{HoldReason, Reason, Vocabulary};
use crate::report::WouldChange;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use ostler_lifecycle::Event;
use ostler_model::{EndCause, InstanceId, LaunchCause, OfferingId};

/// Turns launches and removals into words.
pub(crate) fn shadow(draft: &mut Draft<'_>) {
    if !draft.snapshot.policy.is_shadow() {
        return;
    }

    if let Some(pods) = &draft.report.pods {
        // The step that scales Kubernetes has said it itself, because a replacement takes several plans.
        draft.report.would_change =
            WouldChange { launch: pods.would_launch.clone(), remove: pods.would_remove.clone() };
    } else {
        let steps = draft.take_back_steps();
        say_launches(draft, &steps);
        say_removals(draft, &steps);
    }

    // Another hold explains why there is nothing to say.
    if draft.report.hold.is_none() {
        draft.report.hold = Some(HoldReason::Shadow);
        draft.note(Subject::Workload, Severity::Info, Reason::WorkloadHeld { why: HoldReason::Shadow });
    }
}

fn say_launches(draft: &mut Draft<'_>, steps: &[Step]) {
    let mut launches: BTreeMap<(&OfferingId, LaunchCause), u64> = BTreeMap::new();
    for step in steps {
        if let (None, Reason::Wanted { cause }) = (&step.event, &step.reason) {
            *launches.entry((&step.pool, *cause)).or_default() += 1;
        }
    }

    let words = Vocabulary::of(&draft.snapshot.policy);
    for ((offering, cause), count) in launches {
        *draft.report.would_change.launch.entry(offering.clone()).or_default() += count;
        let what = format!("would launch {} {}", words.nodes(count), words.launch_cause(cause));
        draft.would(Subject::Pool(offering.as_str().into()), &format!("pool {offering}"), what);
    }
}

fn say_removals(draft: &mut Draft<'_>, steps: &[Step]) {
    let causes: BTreeMap<&InstanceId, EndCause> = steps.iter().filter_map(removal).collect();
    let snapshot = draft.snapshot;
    let words = Vocabulary::of(&snapshot.policy);
    for serial in draft.serials(|record| causes.contains_key(record.id())) {
        let record = draft.instances[&serial].clone();
        if let Some(node) = record.state().node() {
            draft.report.would_change.remove.insert(node.clone(), record.offering().clone());
        }
        let what = format!("would be removed: {}", words.end_cause(causes[record.id()]));
        draft.explain(serial, None, Some(Reason::Would { what: what.clone() }));
        draft.would(
            Subject::Instance(record.id().clone()),
            &format!("{} {}", words.node(), record.id()),
            what,
        );
    }
}

fn removal(step: &Step) -> Option<(&InstanceId, EndCause)> {
    match step.event {
        Some(Event::DrainRequested { cause, .. } | Event::TerminationRequested { cause }) => {
            Some((&step.instance, cause))
        }
        _ => None,
    }
}

/// The plan without any change to a record. Of the memory it changes only what later plans need for their words: what
/// was observed, and what was reported.
pub(crate) fn only_say(plan: Plan, before: &Memory) -> Plan {
    let observed = |after: Memory| Memory {
        known_offerings: after.known_offerings,
        ray: RayMemory {
            unneeded_since: before.ray.unneeded_since.clone(),
            idle: before.ray.idle,
            ..after.ray
        },
        reported: after.reported,
        kube: after.kube,
        ..before.clone()
    };
    let memory = plan.memory.map(observed).filter(|memory| memory != before);
    Plan { steps: Vec::new(), changed: Vec::new(), forgotten: Vec::new(), memory, ..plan }
}
