//! Tries a pool again whose nodes were worse than it declares.
//!
//! Ostler plans with what it has seen of a pool's nodes. One odd node would thus prevent the very launch that could
//! correct the picture. So work that fits a pool only as declared, and has no other place, gets one new machine. If that
//! is no better, the next one comes after a wait that grows.

use super::carry_out;
use crate::draft::Draft;
use crate::fleet;
use crate::memory::Trials;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Backoff, LaunchCause, Millis, Pool, Timestamp};
use ostler_packing::decision::Launch;

/// A trial costs a machine that probably stays empty. The first one does not wait, because one odd node is an accident.
const BACKOFF: Backoff = Backoff { first: Millis::secs(10 * 60), most: Millis::secs(24 * 3600) };

/// Counts the trial whose node has come up, and forgets the pools that have not needed one for long.
pub(super) fn review(draft: &mut Draft<'_>) {
    let now = draft.snapshot.now;
    draft.memory.trials.retain(|_, trials| now < trials.at + BACKOFF.after(trials.in_a_row) + BACKOFF.most);

    let Some(id) = draft.memory.on_trial.take() else { return };
    let Some(record) = draft.instances.values().find(|record| *record.id() == id) else { return };
    let Some(&place) = draft.pool_places().get(record.pool()) else { return };

    // A machine that never comes up says nothing about the pool's nodes, and such failures have their own back-off.
    if has_come_up(record) {
        count(draft, &draft.snapshot.pools[place]);
    } else if fleet::stage(record.state().name()).is_coming()
        && draft.supply(|other| *other.id() != id).left(place) > 0
    {
        draft.memory.on_trial = Some(id);
    }
}

fn has_come_up(record: &Instance) -> bool {
    record.history().iter().any(|entered| entered.state == StateName::Running)
}

/// Makes the pool's next trial wait longer. All offerings of a pool wait together.
pub(super) fn count(draft: &mut Draft<'_>, pool: &Pool) {
    let trials = Trials { at: draft.snapshot.now, in_a_row: in_a_row(draft, pool).saturating_add(1) };
    draft.memory.trials.insert(pool.group().into(), trials);
}

fn in_a_row(draft: &Draft<'_>, pool: &Pool) -> u32 {
    draft.memory.trials.get(pool.group()).map_or(0, |trials| trials.in_a_row)
}

/// Is this the machine that is being tried? No work is planned for it, but it must not be withdrawn.
pub(super) fn is_on_trial(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.memory.on_trial.as_ref() == Some(record.id())
}

/// Is it time to believe the declaration of a pool again that has had no node since then? Work that finds a place in
/// another pool causes no trial. The wait is one step longer than that of a trial, so waiting work gets only one machine.
pub(super) fn is_stale(draft: &Draft<'_>, pool: &Pool, vacant_since: Timestamp) -> bool {
    draft.snapshot.now.since(vacant_since) >= BACKOFF.after(in_a_row(draft, pool).saturating_add(1))
}

/// Launches a machine of the most promising pool for which `could_help` holds, unless one is being tried.
pub(super) fn launch_one(
    draft: &mut Draft<'_>,
    cause: LaunchCause,
    could_help: impl Fn(&Draft<'_>, &Pool) -> bool,
) {
    if draft.memory.on_trial.is_some() {
        return;
    }

    let pools = draft.snapshot.pools.iter().enumerate();
    let supply = core::cell::LazyCell::new(|| draft.supply(|_| true));
    let best = pools
        .filter(|(_, pool)| is_due(draft, pool) && could_help(draft, pool))
        .filter(|(place, pool)| draft.is_open(pool) && supply.left(*place) > 0)
        .min_by_key(|(_, pool)| (draft.health(pool).is_last_resort(), in_a_row(draft, pool), pool.price));
    drop(supply);
    let Some((place, pool)) = best else { return };

    let launched = carry_out::launch(draft, &Launch { pool: place, count: 1, cause });
    draft.memory.on_trial = launched.first().map(|serial| draft.instances[serial].id().clone());
    draft.announce(Subject::Pool(pool.id.clone()), Severity::Info, Reason::PoolTried);
}

fn is_due(draft: &Draft<'_>, pool: &Pool) -> bool {
    let trials = draft.memory.trials.get(pool.group());
    trials.is_none_or(|trials| draft.snapshot.now.since(trials.at) >= BACKOFF.after(trials.in_a_row))
}
