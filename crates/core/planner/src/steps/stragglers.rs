//! Detects machines that take far longer to start than earlier ones, well before their start timeout.
//!
//! Such a machine is *overdue*. It stops counting as upcoming capacity, so its work gets another machine, but it still
//! counts toward the maximums. It may come up until its timeout, unless a later launch of the same offering joins first
//! and so shows that it is stuck.
//!
//! An offering is one kind of machine of a pool, and a record is Ostler's stored state of one machine.

use crate::attempts::LaunchFault;
use crate::attempts::attributes::Attributes;
use crate::attempts::machines::{first_entered_at, join_time, planned_at, record_failure};
use crate::draft::{Draft, Serial};
use crate::fleet::is_booting;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, NodeStatus, Offering, OfferingId};
use ostler_scaling::ray::types::KeepReason;

/// How many recent machines are measured. The slowest of them defines the boot time.
const MEASURED_BOOTS: usize = 5;
/// A machine is overdue after this multiple of the boot time.
const OVERDUE_FACTOR: u64 = 3;
/// The least extra time beyond the boot time. Short boots vary by more than [`OVERDUE_FACTOR`], for example when an
/// image must be pulled.
const MARGIN_MIN: Millis = Millis::secs(120);

/// Finds overdue machines. It caches each offering's [`overdue_threshold`] for the duration of one plan.
#[derive(Default)]
pub(super) struct Stragglers<'a> {
    thresholds: BTreeMap<&'a OfferingId, Option<Millis>>,
}

impl<'a> Stragglers<'a> {
    /// Records a failed launch if a machine that has been starting for `waited` is overdue, and runs no work.
    pub(super) fn record_if_overdue(&mut self, draft: &mut Draft<'a>, serial: Serial, waited: Millis) {
        let record = &draft.instances[&serial];
        let Some(offering) = draft.offering(record.offering()) else { return };
        // The start time of a machine that Ostler only found is unknown. `ray-exact` copies Ray's own autoscaler, which
        // has no such rule.
        let is_adopted = record.launch_cause().is_none();
        if !is_booting(record) || is_adopted || draft.snapshot.policy.is_ray_exact() {
            return;
        }

        if self.exceeds_threshold(draft, offering, waited) && !has_work(draft, record) {
            record_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
        }
    }

    /// Whether the machine is overdue although a later launch of its offering has joined. Then the offering is not
    /// slow, so there is no reason to pay for this machine until its timeout.
    pub(super) fn is_stuck(&mut self, draft: &Draft<'a>, serial: Serial, waited: Millis) -> bool {
        let record = &draft.instances[&serial];
        let Some(offering) = draft.offering(record.offering()) else { return false };
        // An operator may have paused scaling to find out why the machine does not join.
        if !is_overdue(draft, record) || draft.memory.overrides.paused {
            return false;
        }

        let has_overtaken = |other: &Instance| {
            other.offering() == record.offering()
                && other.launch_cause().is_some()
                && planned_at(other) > planned_at(record)
                && join_time(other).is_some()
        };
        // The later node may have been slow too, so the machine must also be overdue by the newest boot times.
        self.exceeds_threshold(draft, offering, waited)
            && draft.instances.range(serial..).any(|(_, other)| has_overtaken(other))
    }

    fn exceeds_threshold(&mut self, draft: &Draft<'a>, offering: &'a Offering, waited: Millis) -> bool {
        let threshold =
            *self.thresholds.entry(&offering.id).or_insert_with(|| overdue_threshold(draft, offering));
        threshold.is_some_and(|threshold| waited > threshold)
    }
}

/// Makes the scaling policies ignore the overdue machines as capacity.
pub(super) fn exclude_overdue_from_capacity(draft: &mut Draft<'_>) {
    let overdue = draft.serials_where(|record| is_overdue(draft, record));
    draft.excluded_from_capacity.extend(overdue);
}

/// Reports the overdue machines. This must run after the scaling policy, and replaces its reason: the policy sees these
/// machines as terminating, so that they do not count as capacity.
pub(super) fn report_overdue(draft: &mut Draft<'_>) {
    for serial in draft.excluded_from_capacity.clone() {
        let id = draft.instances[&serial].id().clone();
        if draft.memory.attempts.is_overdue(&id) && is_booting(&draft.instances[&serial]) {
            draft.explain_kept(serial, KeepReason::Starting);
            draft.explain(serial, Reason::StartOverdue);
            draft.note(Subject::Instance(id), Severity::Warning, Reason::StartOverdue);
        }
    }
}

/// Whether the machine is still booting, has been counted as late, and runs no work.
pub(super) fn is_overdue(draft: &Draft<'_>, record: &Instance) -> bool {
    is_booting(record) && draft.memory.attempts.is_overdue(record.id()) && !has_work(draft, record)
}

/// Whether work runs on the machine. A Kubernetes node can run pods before it is initialized, for example while it is
/// still waiting for a device plugin.
fn has_work(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.members().node_on(record).is_some_and(|node| node.status == NodeStatus::Running)
}

/// The newest machines that boot like those of the offering, each with the time from its request until its node joined.
pub(super) fn recent_boots<'d>(
    draft: &'d Draft<'_>,
    offering: &'d Offering,
) -> impl Iterator<Item = (&'d Instance, Millis)> {
    let measure = move |record: &'d Instance| {
        let boot_time = join_time(record)?.since(first_entered_at(record, StateName::Requested)?);
        have_similar_boot_times(draft.offering(record.offering())?, offering).then_some((record, boot_time))
    };
    draft.instances.values().rev().filter_map(measure).take(MEASURED_BOOTS)
}

/// How long a machine of the offering may boot before it is overdue. `None` if no boot has been measured.
///
/// For example, a boot time of 90 s gives 270 s by the factor, and one of 30 s gives 150 s by the margin.
fn overdue_threshold(draft: &Draft<'_>, offering: &Offering) -> Option<Millis> {
    let slowest = recent_boots(draft, offering).map(|(_, boot_time)| boot_time).max()?;
    if slowest.0 == 0 {
        return None;
    }
    // A Kubernetes offering can declare a boot time, which counts if it is longer than the measured one.
    let declared = offering.node.as_ref().map(|node| node.terms.boot_time).unwrap_or_default();
    let Millis(boot_time) = slowest.max(declared);

    // With a short start timeout, the full margin would end only after the timeout. So a timeout of 180 s, for example,
    // reduces the margin to 60 s.
    let Millis(start_timeout) = draft.snapshot.policy.start_timeout(&offering.id);
    let margin = MARGIN_MIN.0.min(start_timeout / OVERDUE_FACTOR);

    let by_factor = boot_time.saturating_mul(OVERDUE_FACTOR);
    let by_margin = boot_time.saturating_add(margin);
    Some(Millis(by_factor.max(by_margin)))
}

/// Whether two offerings can be measured together. Bare-metal machines, and those that load drivers for accelerators,
/// take minutes longer than the rest of a pool.
fn have_similar_boot_times(left: &Offering, right: &Offering) -> bool {
    if left.pool.name != right.pool.name {
        return false;
    }
    let left = Attributes::from_offering(left);
    let right = Attributes::from_offering(right);
    let is_bare_metal = |attributes: &Attributes| attributes.instance_type.contains("metal");
    left.has_accelerators == right.has_accelerators && is_bare_metal(&left) == is_bare_metal(&right)
}
