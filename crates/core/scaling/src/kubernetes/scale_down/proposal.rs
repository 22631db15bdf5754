//! What the scale-down passes return. A pass only proposes to remove or replace machines, and
//! [`Candidates::apply_proposals`](super::Candidates::apply_proposals) decides which of the proposals begin now.

use super::drain_simulator::DrainError;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::findings::ReplacementShare;
use crate::kubernetes::launch_quote::QuoteInput;
use crate::kubernetes::types::{Change, KeepReason, RemovalWait};
use alloc::boxed::Box;
use alloc::vec::Vec;
use ostler_model::RemovalCause;

/// A pod of a drained machine, and the machine on which it is expected to run next.
#[derive(Clone, Copy)]
pub(super) struct PlannedMove {
    /// An index into the cluster's pods.
    pub(super) pod: u32,
    pub(super) destination: MachineIx,
}

/// A change that a pass has found, or the reason why it has found none for a machine.
pub(super) enum Proposal {
    /// Drain a machine whose pods fit on other nodes, once it has been unneeded for long enough.
    Remove { removal: Removal, moves: Vec<PlannedMove> },
    /// Drain a machine as soon as the budgets allow it, because that makes room for a pending pod or for a replacement.
    MakeRoom { removal: Removal, moves: Vec<PlannedMove> },
    /// Remove a machine that is still starting.
    CancelLaunch { machine: MachineIx, removal_wait: RemovalWait },
    /// Launch the new machines of a replacement. A later plan removes the old ones. `quote_input` serves to report the
    /// price of the new machines with a lower bound.
    Replace { change: Change, quote_input: Option<Box<QuoteInput>> },
    /// The machine can be removed or replaced, but not yet.
    Wait { machine: MachineIx, reason: KeepReason, removal_wait: Option<RemovalWait> },
    /// The machine is one of those that the cluster could do without, if pods were packed tightly.
    Select(MachineIx),
    /// The machine is one of those that were chosen for a replacement that saves money.
    Choose { machine: MachineIx, share: ReplacementShare },
    /// The pass cannot remove the machine.
    Keep { machine: MachineIx, obstacle: Obstacle },
    /// The machine is one of those that have to be removed to meet a maximum.
    AboveMaximum { machine: MachineIx, cause: RemovalCause },
    /// There were too many machines to search for a replacement for each. The next plan resumes with this machine.
    ResumeSearchAt(MachineIx),
}

/// Why a pass cannot remove a machine.
pub(super) enum Obstacle {
    /// The machine's pods have no room on the other nodes, even when they are packed tightly.
    NoRoom(DrainError),
    /// The last search for savings found no room for the machine's pods, for this reason.
    NoRoomInLastSearch(KeepReason),
    /// The machine's pods have room, but only the next search for savings can tell whether it is the best to remove.
    AwaitsSearch,
    /// The last search found no room for the machine's pods, but they have some now. So a replacement that it has
    /// chosen for the machine is outdated.
    HasRoomAgain,
    /// The pods have room, but not where kube-scheduler would put them.
    CannotDrain(DrainError),
    /// The machine is to receive the pods of another machine.
    ReceivesPods,
    /// The machine is not below its utilization threshold, and may not be consolidated.
    AboveThreshold,
    /// The machine's pool, or its offering (one kind of machine of the pool), would fall below its minimum.
    Minimum,
    /// Moving the machine's pods would cost more than it saves, or their last move saved nothing.
    NotWorthMoving(KeepReason),
    /// The machine must be removed, but no replacement may be launched for it yet.
    ReplacementDelayed(KeepReason),
}
