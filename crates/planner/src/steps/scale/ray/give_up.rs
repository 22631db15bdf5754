//! When a starting machine that nothing needs is given up, unless `pending_idle_timeout` says so.

use crate::draft::Draft;
use crate::headroom::boot_time;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Millis, RayPolicy, Timestamp};

/// Demand often pauses for some seconds between the stages of a job.
const SHORTEST: Millis = Millis::secs(30);

/// After half of a boot. `None` if idle nodes are kept for ever, or if giving up has just proved wrong.
pub(super) fn after(draft: &Draft<'_>, policy: &RayPolicy) -> Option<Millis> {
    let idle_timeout = policy.idle_timeout.filter(|_| policy.pending_idle_follows_boot)?;
    if has_bought_again(draft, idle_timeout) || may_be_at_work(draft) {
        return None;
    }

    let boot = boot_time(draft).unwrap_or_default();
    Some(SHORTEST.max(Millis(boot.0 / 2)))
}

/// Was the newest machine launched while one that was given up would still have been there? Bursts that are shorter than a
/// boot would otherwise pay for one boot after the other, and never get a node.
fn has_bought_again(draft: &Draft<'_>, idle_timeout: Millis) -> bool {
    let Some(newest) = draft.instances.values().filter_map(|one| entered(one, StateName::Queued)).max()
    else {
        return false;
    };

    let given_up =
        draft.instances.values().filter(|one| one.state().end_cause() == Some(EndCause::PendingIdle));
    given_up
        .filter_map(|one| entered(one, StateName::Terminating))
        .any(|end| end < newest && newest.since(end) < idle_timeout)
}

/// A machine may only seem to be starting: if Ostler found it, or if some node does not say which machine it runs on.
fn may_be_at_work(draft: &Draft<'_>) -> bool {
    let mut starting = draft.instances.values().filter(|one| draft.stage(one).is_coming()).peekable();
    if starting.peek().is_none() {
        return false;
    }

    starting.any(|one| entered(one, StateName::Queued).is_none())
        || draft.unknown_nodes().iter().any(|node| node.status.is_up() && !node.head && node.cloud.is_none())
}

fn entered(record: &Instance, state: StateName) -> Option<Timestamp> {
    record.history().iter().find(|one| one.state == state).map(|one| one.at)
}
