//! Keeps count of what the month has cost, if that has a limit.

use crate::draft::Draft;
use crate::fleet::exists;
use crate::supply::by_offering;
use ostler_model::Spending;

/// A machine costs from its request until it is gone.
pub(crate) fn spend(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    if snapshot.policy.limits.as_ref().is_none_or(|limits| limits.per_month.is_none()) {
        draft.memory.spending = None;
        return;
    }
    let former = draft.former_offerings();
    let machines = by_offering(&snapshot.offerings, &former, draft.instances.values().filter(|i| exists(i)));
    let rate = machines.iter().map(|(offering, count)| offering.price.times(*count)).sum();
    let last = draft.memory.spending.unwrap_or_default();
    if rate != last.rate {
        draft.memory.spending = Some(Spending { since: snapshot.now, before: last.at(snapshot.now), rate });
    }
}
