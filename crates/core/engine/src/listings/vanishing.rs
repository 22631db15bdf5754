//! A listing that suddenly lacks many machines is more often wrong than right: a script without `pipefail`, a controller
//! that timed out. It counts as failed until later listings have confirmed it.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, CloudInstance, Failure, FailureClass, Millis, Observed, Timestamp};

/// Longer than most outages of an API, and much shorter than a Polars query waits for its workers. A node that its
/// cluster reports as dead is not waited for.
const CONFIRMED_AFTER: Millis = Millis::secs(60);

/// What is known about the listings of one provider.
#[derive(Debug, Default)]
pub(crate) struct Vanishing {
    /// Since when many machines have been missing.
    since: Option<Timestamp>,
    /// Machines whose end the last accepted listing announced.
    announced: BTreeSet<CloudId>,
}

impl Vanishing {
    /// Turns the listing into a failure if it lacks at least two, and at least half, of the machines that should stay.
    pub(crate) fn vet<'r>(
        &mut self,
        listing: &mut Observed<Vec<CloudInstance>>,
        records: impl Iterator<Item = &'r Instance>,
        now: Timestamp,
    ) {
        let Ok(machines) = &listing.result else { return };
        let ids: BTreeSet<_> = machines.iter().map(|machine| &machine.id).collect();
        // A machine may get another id while it starts, but it keeps its name.
        let names: BTreeSet<_> =
            machines.iter().filter_map(|machine| Some(&machine.launched_for.as_ref()?.0)).collect();
        let (mut expected, mut missing) = (0, 0);
        for record in records.filter(|record| record.state().end_cause().is_none()) {
            let Some(id) = record.state().cloud().filter(|id| !self.announced.contains(*id)) else {
                continue;
            };
            expected += 1;
            missing += usize::from(!ids.contains(id) && !names.contains(record.name()));
        }
        if missing < 2 || missing * 2 < expected {
            self.since = None;
        } else if now.since(*self.since.get_or_insert(now)) < CONFIRMED_AFTER {
            let message = format!(
                "{missing} of {expected} machines vanished from the list at once; they count as gone if they stay away for \
                 {} s [OSTLER-D018]",
                CONFIRMED_AFTER.0 / 1000
            );
            listing.result = Err(Failure::new(FailureClass::Transient, message));
            return;
        }
        self.announced =
            machines.iter().filter(|one| one.notice.is_some()).map(|one| one.id.clone()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{CloudPhase, EndNotice, NodeKind};

    fn machine(n: u64) -> CloudInstance {
        CloudInstance {
            id: format!("m{n}").into(),
            workload: "w".into(),
            pool: "p".into(),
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
            cannot_end: None,
        }
    }

    /// Is this listing accepted while there are records of four machines?
    fn accepts(
        vanishing: &mut Vanishing,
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
        vanishing.vet(&mut listing, records.iter(), now);
        listing.result.is_ok()
    }

    #[test]
    fn many_machines_are_gone_only_after_they_have_stayed_away() {
        let (mut vanishing, start) = (Vanishing::default(), Timestamp(0));
        let mut accepts = |listed, seconds| {
            accepts(&mut vanishing, (0..listed).map(machine), start + Millis::secs(seconds))
        };
        assert!(accepts(3, 0), "one machine may die at any time");
        assert!(!accepts(2, 0) && !accepts(0, 59));
        assert!(accepts(4, 59));
        assert!(!accepts(0, 70), "the wait begins again");
        assert!(accepts(0, 130) && accepts(0, 135));
    }

    #[test]
    fn announced_ends_are_believed_at_once() {
        let (mut vanishing, now) = (Vanishing::default(), Timestamp(0));
        let notice = Some(EndNotice { at: None, reason: "spot interruption".into(), is_request: false });
        assert!(accepts(
            &mut vanishing,
            (0..4).map(|n| CloudInstance { notice: notice.clone(), ..machine(n) }),
            now
        ));
        assert!(accepts(&mut vanishing, std::iter::empty(), now));
    }
}
