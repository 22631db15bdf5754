//! A machine that takes far longer to start than those before it stops counting as capacity, so its work gets another.
//! It still counts toward the maximums, and has until its timeout to come up.

use crate::attempts::LaunchFault;
use crate::attempts::machines::{came_up, entered, note_failure};
use crate::attributes::Attributes;
use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, NodeStatus, Offering, OfferingId};
use ostler_packing::ray::problem::Keep;

/// The slowest of so many machines gives the boot time.
const BOOTS: usize = 5;
/// A machine is overdue after so many boot times.
const OVERDUE_BOOTS: u64 = 3;
/// Boots of a few seconds vary by more than that, for example when an image must be pulled.
const MARGIN: Millis = Millis::secs(120);

/// After how long the machines of each offering are overdue. `None` if no boot was measured.
#[derive(Default)]
pub(super) struct Stragglers<'a>(BTreeMap<&'a OfferingId, Option<Millis>>);

impl<'a> Stragglers<'a> {
    /// The machine has been starting for so long.
    pub(super) fn check(&mut self, draft: &mut Draft<'a>, serial: Serial, after: Millis) {
        let record = &draft.instances[&serial];
        let Some(offering) = draft.offering(record.offering()) else { return };
        if !is_starting(record) || record.launched_for().is_none() || draft.snapshot.policy.is_ray_exact() {
            return;
        }

        let limit = *self.0.entry(&offering.id).or_insert_with(|| limit(draft, offering));
        if limit.is_some_and(|limit| after > limit) && !has_work(draft, record) {
            note_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
        }
    }
}

/// Hides the overdue machines from the policies.
pub(super) fn write_off(draft: &mut Draft<'_>) {
    let is_overdue = |record: &Instance| {
        is_starting(record) && draft.memory.attempts.is_overdue(record.id()) && !has_work(draft, record)
    };
    let overdue = draft.serials(is_overdue);
    draft.written_off.extend(overdue);
}

/// The policies have taken them for machines on their way out, so this runs after them.
pub(super) fn explain(draft: &mut Draft<'_>) {
    for serial in draft.written_off.clone() {
        let id = draft.instances[&serial].id().clone();
        if draft.memory.attempts.is_overdue(&id) && is_starting(&draft.instances[&serial]) {
            draft.explain(serial, Some(Keep::Coming), Some(Reason::StartOverdue));
            draft.note(Subject::Instance(id), Severity::Warning, Reason::StartOverdue);
        }
    }
}

fn is_starting(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::Allocated | StateName::Installing)
}

/// A Kubernetes node can run pods while it still lacks a device.
fn has_work(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.members().node_on(record).is_some_and(|node| node.status == NodeStatus::Running)
}

fn limit(draft: &Draft<'_>, offering: &Offering) -> Option<Millis> {
    let boot = |record: &Instance| {
        let took = came_up(record)?.since(entered(record, StateName::Requested)?);
        boots_alike(draft.offering(record.offering())?, offering).then_some(took)
    };
    let measured =
        draft.instances.values().rev().filter_map(boot).take(BOOTS).max().filter(|boot| boot.0 > 0)?;
    let declared = offering.node.as_ref().map(|node| node.terms.boot_time).unwrap_or_default();
    let Millis(boot) = measured.max(declared);

    let margin = MARGIN.0.min(draft.snapshot.policy.start_timeout(&offering.id).0 / OVERDUE_BOOTS);
    Some(Millis(boot.saturating_mul(OVERDUE_BOOTS).max(boot.saturating_add(margin))))
}

/// Bare metal and the drivers of accelerators take minutes longer than the rest of a pool.
fn boots_alike(one: &Offering, other: &Offering) -> bool {
    let kind = |offering| {
        let attributes = Attributes::of(offering);
        (attributes.has_accelerators, attributes.instance_type.contains("metal"))
    };
    one.pool.name == other.pool.name && kind(one) == kind(other)
}
