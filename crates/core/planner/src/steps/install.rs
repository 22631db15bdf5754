//! Starts the setup of machines that do not join their cluster by themselves.
//!
//! Once such a machine runs, Ostler's record of it moves to the state `Installing`, and Ostler runs the setup and start
//! commands on it. In the code, `cloud` is the provider's id of a machine.

use crate::draft::Draft;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{CloudId, CloudPhase, NodeKind};

/// Moves a worker's record from `Allocated` to `Installing` once its provider lists the machine as running.
pub(crate) fn start_installs(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    if !snapshot.policy.install {
        return;
    }

    let running_machines: BTreeSet<&CloudId> = snapshot
        .listed_machines()
        .filter(|machine| machine.phase == CloudPhase::Running)
        .map(|machine| &machine.id)
        .collect();
    let ready_for_setup = draft.serials_where(|record| {
        record.state().cloud_id().is_some_and(|cloud| running_machines.contains(cloud))
            && snapshot.policy.installs_machines(record.offering())
            && record.kind() == NodeKind::Worker
            && record.state().name() == StateName::Allocated
    });
    for serial in ready_for_setup {
        draft.apply(serial, Event::InstallStarted, Reason::InstallBegins);
    }
}
