//! Removes machines that the policy does not need, as far as they may go.

use super::problem::Question;
use super::slices::Slices;
use crate::draft::{Draft, Serial};
use crate::fleet::stays;
use crate::steps::scale::carry_out::remove;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Pool, PoolId, Timestamp};
use ostler_packing::decision::Removal;
use ostler_packing::fleet::Stage;
use ostler_packing::ray::problem::{Decision, Machine};

/// Removes machines above a limit first, then idle ones down to the minimum.
pub(crate) fn removals(draft: &mut Draft<'_>, question: &Question, decision: &Decision, seen_at: Timestamp) {
    if decision.removals.is_empty() {
        return;
    }
    let is_idle = |removal: &&Removal| matches!(removal.cause, EndCause::Idle | EndCause::PendingIdle);
    let (idle, bound): (Vec<&Removal>, Vec<&Removal>) = decision.removals.iter().partition(is_idle);
    let slices = Slices::of(draft);
    for removal in bound {
        for serial in candidate(question, removal).into_iter().flat_map(|(serial, _)| slices.with(serial)) {
            remove(draft, serial, removal.cause, seen_at);
        }
    }
    let go = idle.iter().filter_map(|removal| Some(candidate(question, removal)?.0));
    let needed = slices.split_by(&go.collect::<BTreeSet<_>>());
    let mut spare = Spare::of(draft, question);
    for removal in idle {
        if let Some((serial, machine)) = candidate(question, removal)
            && !needed.contains(&serial)
            && spare.has(machine)
        {
            remove(draft, serial, removal.cause, seen_at);
            if !stays(draft.instances[&serial].state().name()) {
                spare.take(machine);
            }
        }
    }
}

/// The machine, if it may go. Ray's own policy does not know protected machines, nor that a busy node is not idle.
fn candidate<'q>(question: &'q Question, removal: &Removal) -> Option<(Serial, &'q Machine)> {
    let serial = question.serials[removal.machine]?;
    let machine = &question.problem.machines[removal.machine];
    let busy = machine.up.as_ref().is_some_and(|up| up.busy);
    let may_go = !(machine.keep || busy && removal.cause == EndCause::Idle);
    may_go.then_some((serial, machine))
}

/// How many machines each pool has above its minimum. The policies count a machine until it is gone, so without this
/// another one could follow it below the minimum. A node that is up goes only if enough other nodes are up: a launch
/// may still fail.
struct Spare {
    all: BTreeMap<PoolId, u64>,
    up: BTreeMap<PoolId, u64>,
}

impl Spare {
    fn of(draft: &Draft<'_>, question: &Question) -> Self {
        let foreign = question.problem.machines.iter().zip(&question.serials);
        let foreign: Vec<&PoolId> =
            foreign.filter(|(_, serial)| serial.is_none()).map(|(machine, _)| &machine.pool).collect();
        let above_min = |counts: fn(&Instance) -> bool| {
            let mut staying: BTreeMap<&PoolId, u64> = BTreeMap::new();
            let ours = draft.instances.values().filter(|i| counts(i)).map(Instance::pool);
            for pool in ours.chain(foreign.iter().copied()) {
                *staying.entry(pool).or_insert(0) += 1;
            }
            let above = |pool: &Pool| {
                let here = staying.get(&pool.id).copied().unwrap_or(0);
                (pool.id.clone(), here.saturating_sub(u64::from(pool.min.min(pool.max))))
            };
            draft.snapshot.pools.iter().map(above).collect()
        };
        Self {
            all: above_min(|i| stays(i.state().name())),
            up: above_min(|i| i.state().name() == StateName::Running),
        }
    }

    /// A pool that the configuration no longer has needs none of its machines, and none needs a node that takes no work.
    fn has(&self, machine: &Machine) -> bool {
        let spare = if machine.stage == Stage::Up { &self.up } else { &self.all };
        machine.takes_no_work() || spare.get(&machine.pool).is_none_or(|spare| *spare > 0)
    }

    fn take(&mut self, machine: &Machine) {
        let take = |spare: &mut BTreeMap<PoolId, u64>| {
            if let Some(spare) = spare.get_mut(&machine.pool) {
                *spare = spare.saturating_sub(1);
            }
        };
        take(&mut self.all);
        if machine.stage == Stage::Up {
            take(&mut self.up);
        }
    }
}
