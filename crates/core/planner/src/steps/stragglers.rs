//! A machine that takes far longer to start than those before it stops counting as capacity, so its work gets another.
//! It still counts toward the maximums, and has until its timeout to come up, unless a later launch shows that it is stuck.

use crate::attempts::LaunchFault;
use crate::attempts::attributes::Attributes;
use crate::attempts::machines::{came_up, entered, note_failure, planned_at};
use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, NodeStatus, Offering, OfferingId};
use ostler_scaling::ray::problem::Keep;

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

        if self.limit(draft, offering).is_some_and(|limit| after > limit) && !has_work(draft, record) {
            note_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
        }
    }

    /// Whether the machine is overdue although a later launch of its offering has joined. Then the offering is not slow,
    /// so there is no reason to pay for this machine until its timeout.
    pub(super) fn is_stuck(&mut self, draft: &Draft<'a>, serial: Serial, after: Millis) -> bool {
        let record = &draft.instances[&serial];
        let Some(offering) = draft.offering(record.offering()) else { return false };
        // An operator may have paused scaling to find out why the machine does not join.
        if !is_overdue(draft, record) || draft.memory.overrides.paused {
            return false;
        }

        let is_later_node = |other: &Instance| {
            other.offering() == record.offering()
                && other.launched_for().is_some()
                && planned_at(other) > planned_at(record)
                && came_up(other).is_some()
        };
        // The later node may have been slow too, so the machine must also be overdue by the newest boot times.
        self.limit(draft, offering).is_some_and(|limit| after > limit)
            && draft.instances.range(serial..).any(|(_, other)| is_later_node(other))
    }

    fn limit(&mut self, draft: &Draft<'a>, offering: &'a Offering) -> Option<Millis> {
        *self.0.entry(&offering.id).or_insert_with(|| limit(draft, offering))
    }
}

/// Hides the overdue machines from the policies.
pub(super) fn write_off(draft: &mut Draft<'_>) {
    let overdue = draft.serials(|record| is_overdue(draft, record));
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

/// Whether the machine is still starting, and no work waits for it any longer.
pub(super) fn is_overdue(draft: &Draft<'_>, record: &Instance) -> bool {
    is_starting(record) && draft.memory.attempts.is_overdue(record.id()) && !has_work(draft, record)
}

fn is_starting(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::Allocated | StateName::Installing)
}

/// A Kubernetes node can run pods while it still lacks a device.
fn has_work(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.members().node_on(record).is_some_and(|node| node.status == NodeStatus::Running)
}

/// The newest machines that boot like the offering and have come up, each with the time that it took.
pub(super) fn recent_boots<'d>(
    draft: &'d Draft<'_>,
    offering: &'d Offering,
) -> impl Iterator<Item = (&'d Instance, Millis)> {
    let boot = move |record: &'d Instance| {
        let took = came_up(record)?.since(entered(record, StateName::Requested)?);
        boots_alike(draft.offering(record.offering())?, offering).then_some((record, took))
    };
    draft.instances.values().rev().filter_map(boot).take(BOOTS)
}

fn limit(draft: &Draft<'_>, offering: &Offering) -> Option<Millis> {
    let measured = recent_boots(draft, offering).map(|(_, took)| took).max().filter(|boot| boot.0 > 0)?;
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
