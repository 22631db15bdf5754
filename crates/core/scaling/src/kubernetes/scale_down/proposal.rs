//! What a pass returns. [`Review::judge`](super::Review::judge) decides what becomes of it.

use super::change::Stuck;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::{Change, Keep, Waste};
use crate::kubernetes::purchase::Purchase;
use alloc::boxed::Box;
use alloc::vec::Vec;
use ostler_model::EndCause;

/// Pods by their position in the cluster, each with the machine that it moves to.
pub(super) type Moves = Vec<(u32, MachineIx)>;

/// A change that a pass has found, or the reason why it has found none for a machine.
pub(super) enum Proposal {
    /// Drain a machine whose pods fit on other nodes, once it has waited for long enough.
    Remove { removal: Removal, moves: Moves },
    /// Drain a machine as soon as the budgets allow it, because that makes room for a pending pod or for a replacement.
    MakeRoom { removal: Removal, moves: Moves },
    /// Give up a machine that is still starting.
    Withdraw { machine: MachineIx, waste: Waste },
    /// Launch the new machines of a change. A later plan removes the old ones. `purchase` is needed for the quote.
    Replace { change: Change, purchase: Option<Box<Purchase>> },
    /// A change could remove the machine, but cannot begin yet.
    Wait { machine: MachineIx, reason: Keep, waste: Option<Waste> },
    /// The pass cannot remove the machine.
    Stay { machine: MachineIx, obstacle: Obstacle },
    /// The machine is one of those that have to be removed to meet a maximum.
    AboveMaximum { machine: MachineIx, cause: EndCause },
    /// There were too many machines to try a replacement for each. The next plan continues with this one.
    ResumeSearchAt(MachineIx),
}

/// Why a pass cannot remove a machine.
pub(super) enum Obstacle {
    /// Not everything on the machine has a place on the other nodes.
    CannotEmpty(Stuck),
    /// The machine takes the pods of another.
    TakesPods,
    /// It is above its utilization threshold, and may not be consolidated.
    AboveThreshold,
    /// Its offering or its pool would fall below the minimum.
    Minimum,
    /// Moving its pods would cost more than it saves, or has failed before.
    NotWorthMoving(Keep),
    /// The machine is due, but no replacement may be launched for it yet.
    RenewalDelayed(Keep),
}
