//! Guards against listings (the machines that a provider reports) that silently omit machines. The expected machines
//! are those for which Ostler has a stored record, in which `cloud` is the provider's id of the machine.
//!
//! If many machines disappear from a listing at once, the listing is usually wrong, for example because of a script
//! without `pipefail` or a controller that timed out. So if at least two and at least half of the expected machines are
//! missing, listings count as failed until the machines have been missing for a minute.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, CloudInstance, Failure, FailureClass, Millis, Observed, Timestamp};

/// How long the machines must stay missing. This is longer than most API outages, and much shorter than the time that a
/// Polars query waits for its workers. It does not delay the handling of a node that its cluster reports as dead.
const CONFIRMED_AFTER: Millis = Millis::secs(60);

/// Tracks the missing machines of one provider across its listings.
#[derive(Debug, Default)]
pub(crate) struct MissingMachineGuard {
    /// Since when suspiciously many machines have been missing. `None` if the last successful listing was plausible.
    missing_since: Option<Timestamp>,
    /// The machines that had a termination notice in the last accepted listing, and are therefore expected to
    /// disappear.
    with_notice: BTreeSet<CloudId>,
}

impl MissingMachineGuard {
    /// Turns the listing into a failure if too many of the machines in `records` have only recently gone missing.
    pub(crate) fn validate<'r>(
        &mut self,
        listing: &mut Observed<Vec<CloudInstance>>,
        records: impl Iterator<Item = &'r Instance>,
        now: Timestamp,
    ) {
        let Ok(machines) = &listing.result else { return };
        let listed_ids: BTreeSet<_> = machines.iter().map(|machine| &machine.id).collect();
        // A machine's id may change while it starts, so also match by the instance name in its tags.
        let listed_names: BTreeSet<_> = machines
            .iter()
            .filter_map(|machine| machine.launched_for.as_ref())
            .map(|(name, _)| name)
            .collect();

        // Count the machines that should still exist, and how many of them are not listed.
        let mut expected = 0;
        let mut missing = 0;
        for record in records {
            let Some(id) = record.state().cloud_id() else { continue };
            if record.state().removal_cause().is_some() || self.with_notice.contains(id) {
                continue;
            }
            expected += 1;
            if !listed_ids.contains(id) && !listed_names.contains(record.name()) {
                missing += 1;
            }
        }

        let is_suspicious = missing >= 2 && missing * 2 >= expected;
        if is_suspicious {
            let missing_since = *self.missing_since.get_or_insert(now);
            if now.since(missing_since) < CONFIRMED_AFTER {
                let message = format!(
                    "{missing} of {expected} machines vanished from the list at once; they count as gone if they stay away for \
                     {} s [OSTLER-D018]",
                    CONFIRMED_AFTER.0 / 1000
                );
                listing.result = Err(Failure::new(FailureClass::Transient, message));
                return;
            }
        } else {
            self.missing_since = None;
        }

        self.with_notice = machines
            .iter()
            .filter(|machine| machine.notice.is_some())
            .map(|machine| machine.id.clone())
            .collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{CloudPhase, NodeKind, TerminationNotice};

    fn machine(n: u64) -> CloudInstance {
        CloudInstance {
            id: format!("m{n}").into(),
            workload: "w".into(),
            offering: "p".into(),
            launched_for: None,
            kind: NodeKind::Worker,
            phase: CloudPhase::Running,
            created_at: None,
            address: "".into(),
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
        }
    }

    /// Whether a listing is accepted while there are records of four machines.
    fn accepts(
        guard: &mut MissingMachineGuard,
        machines: impl Iterator<Item = CloudInstance>,
        now: Timestamp,
    ) -> bool {
        let record = |n| {
            Instance::adopted(
                format!("i{n}").into(),
                n,
                "p".into(),
                NodeKind::Worker,
                machine(n).id,
                Timestamp(0),
            )
        };
        let records: Vec<_> = (0..4).map(record).collect();
        let mut listing = Observed { at: Timestamp(1), result: Ok(machines.collect()) };
        guard.validate(&mut listing, records.iter(), now);
        listing.result.is_ok()
    }

    #[test]
    fn many_machines_are_gone_only_after_they_have_stayed_away() {
        let (mut guard, start) = (MissingMachineGuard::default(), Timestamp(0));
        let mut accepts =
            |listed, seconds| accepts(&mut guard, (0..listed).map(machine), start + Millis::secs(seconds));
        assert!(accepts(3, 0), "one machine may die at any time");
        assert!(!accepts(2, 0) && !accepts(0, 59));
        assert!(accepts(4, 59));
        assert!(!accepts(0, 70), "the wait begins again");
        assert!(accepts(0, 130) && accepts(0, 135));
    }

    #[test]
    fn announced_ends_are_believed_at_once() {
        let (mut guard, now) = (MissingMachineGuard::default(), Timestamp(0));
        let notice =
            Some(TerminationNotice { at: None, reason: "spot interruption".into(), is_request: false });
        assert!(accepts(
            &mut guard,
            (0..4).map(|n| CloudInstance { notice: notice.clone(), ..machine(n) }),
            now
        ));
        assert!(accepts(&mut guard, std::iter::empty(), now));
    }
}
