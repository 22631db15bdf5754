//! Machines on their way that nothing needs. One whose node carries pods already is not touched: it is drained like
//! any other once it counts as up.

use super::Going;
use crate::decision::Removal;
use crate::pods::keep;
use crate::pods::problem::Decision;
use crate::pods::simulation::Simulation;
use ostler_model::{EndCause, LaunchCause};

/// Withdraws them once nothing has needed them for long enough.
pub(super) fn unneeded<'a>(sim: &Simulation<'a>, decision: &Decision, go: &mut Going<'a, '_>) {
    let grows = decision.launches.iter().any(|launch| launch.cause != LaunchCause::Min);
    for &machine in &sim.order {
        let record = sim.machine(machine);
        let Some(pool) = record.pool.filter(|_| record.stage.is_coming()) else { continue };
        let Some(node) = sim.nodes[machine] else { continue };
        let needed =
            sim.ledger.pods_on(node).count() > sim.base[machine] || sim.foreign(machine).next().is_some();
        if record.replaces || record.keep.is_some() || needed || grows || sim.too_many_unready {
            continue;
        }
        if let Some(keep) = go.sizes.keep_coming(pool) {
            go.kept.insert(machine, keep);
            continue;
        }
        go.unneeded.push(machine);
        if go.gate.is_some() || !go.useful.is_empty() || !keep::long_enough(sim, machine) {
            continue;
        }
        go.sizes.take_coming(pool);
        go.removals.push(Removal { machine, cause: EndCause::PendingIdle });
    }
}
