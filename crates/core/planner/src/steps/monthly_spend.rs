//! Tracks how much the workload has spent this month, which `limits.per_month` needs.
//!
//! The memory holds the current hourly rate, and the total up to the moment when that rate began. So it needs an update
//! only when the rate changes, not in every plan.

use crate::draft::Draft;
use crate::fleet::is_launched;
use crate::supply::count_by_offering;
use ostler_model::MonthlySpend;

/// Updates the hourly rate from the machines that exist. A machine is charged from its launch request until it is gone.
pub(crate) fn update_monthly_spend(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    if snapshot.policy.limits.as_ref().is_none_or(|limits| limits.per_month.is_none()) {
        draft.memory.spending = None;
        return;
    }

    // Machines still cost money after their offering (kind of machine) has been removed from the configuration.
    let former_offerings = draft.former_offerings();
    let existing = draft.instances.values().filter(|record| is_launched(record));
    let counts = count_by_offering(&snapshot.offerings, &former_offerings, existing);
    let rate = counts.iter().map(|(offering, count)| offering.price.times(*count)).sum();

    let previous = draft.memory.spending.unwrap_or_default();
    if rate != previous.rate {
        draft.memory.spending =
            Some(MonthlySpend { since: snapshot.now, before: previous.total_at(snapshot.now), rate });
    }
}
