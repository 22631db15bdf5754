//! The `limits` section of a workload, which caps the total resources and cost of its machines, and its validation.
//!
//! A workload is a cluster that Ostler scales. Each of its pools has one or more offerings, the kinds of machine that
//! it can launch. A pool with `requirements` is *expanded* into an offering for each matching instance type, capacity
//! type and zone.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::OfferingConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::settings::settings;
use crate::service::{DAY, SECOND};
use ostler_model::{Millis, Offering, Policy, PoolKind, Pools, Price, Resources, Timestamp, WorkloadLimits};

settings! {
    /// Limits on all pools together. A machine counts from its launch until it is gone. Limits stop launches; they
    /// never remove a machine.
    impl WorkloadLimits("workloads.NAME.limits") {
        /// Totals of the pools' `resources`, such as `{cpu: 2000, memory: 8Ti}`. Use it to stay within a quota or a
        /// licence.
        resources: Resources = ("no limit");
        /// The most that all machines may cost per hour, in the currency of `price`. Use it to contain a runaway job.
        per_hour: Option<Price> = ("no limit");
        /// The budget of a calendar month (UTC). Use it to allow bursts, but stop launching when the money runs out.
        per_month: Option<Price> = ("no limit");
        /// Launch only if the remaining `per_month` budget pays for all machines for this long, or until the month ends
        /// if that is sooner. With `31d`, the budget holds even if no machine is ever removed.
        reserve: Millis [60 * SECOND..=31 * DAY] = "1d";
    }
}

/// Checks that every pool declares the resources and the price that the limits count, and that the limits leave room
/// for the pools' minimums. Does nothing while a pool with `requirements` is not expanded.
pub(crate) fn check(policy: &Policy, workload: &Cursor<'_>, offerings: &[OfferingConfig]) {
    let Some(limits) = &policy.limits else { return };

    // Until it is expanded, a pool with `requirements` has one offering whose id is the pool's name. This check runs
    // again after the expansion.
    let pools_cursor = workload.key("pools");
    if offerings
        .iter()
        .any(|config| pools_cursor.key(config.offering.id.as_str()).key("requirements").is_set())
    {
        return;
    }

    let offerings: Vec<&Offering> = offerings.iter().map(|config| &config.offering).collect();
    let cursor = workload.key("limits");
    let resources = cursor.key("resources");
    if !limits.resources.0.is_empty() && check_pools_declare("resources", &resources, workload, &offerings) {
        let declared_names =
            || offerings.iter().flat_map(|offering| offering.resources.0.keys().map(|name| &**name));
        for (name, max) in &limits.resources.0 {
            let cursor = resources.key(name);
            if declared_names().all(|declared| declared != &**name) {
                cursor.error(
                    Code::Conflict,
                    format!("{cursor} is set, but no pool has `{name}` in its `resources`"),
                    suggest(name, declared_names()),
                );
            }
            let per_machine = |offering: &Offering| offering.resources.get(name).as_ten_thousandths();
            check_minimums_fit(&cursor, max.as_ten_thousandths(), per_machine, policy, &offerings);
        }
    }

    // A monthly budget is converted to the hourly price that it allows while nothing has been spent.
    let hourly_limits =
        [("per_hour", limits.per_hour), ("per_month", limits.max_hourly_price(None, Timestamp(0)))];
    for (key, max) in hourly_limits {
        let Some(max) = max else { continue };
        let cursor = cursor.key(key);
        if !check_pools_declare("price", &cursor, workload, &offerings) {
            return;
        }
        check_minimums_fit(&cursor, max.0.into(), |offering| offering.price.0.into(), policy, &offerings);
    }
}

/// Returns whether every offering that can launch machines has the setting `key`, or gets it from `requirements`. If
/// not, reports an error at `limit`.
fn check_pools_declare(
    key: &str,
    limit: &Cursor<'_>,
    workload: &Cursor<'_>,
    offerings: &[&Offering],
) -> bool {
    let pools_cursor = workload.key("pools");
    let declares_key = |offering: &Offering| {
        // An id is either `POOL` or `POOL/OFFERING`.
        let id = offering.id.as_str();
        let (pool_name, offering_name) = id.split_once('/').unwrap_or((id, ""));
        let pool = pools_cursor.key(pool_name);
        pool.key(key).is_set()
            || pool.key("requirements").is_set()
            || pool.key("offerings").key(offering_name).key(key).is_set()
    };
    let Some(incomplete) = offerings.iter().find(|offering| offering.max > 0 && !declares_key(offering))
    else {
        return true;
    };

    limit.error(
        Code::Conflict,
        format!("{limit} is set, but pool `{}` has no `{key}`", incomplete.id),
        format!("set `{key}` for every pool, so that its machines can be counted"),
    );
    false
}

/// Reports an error if the minimums of all pools, or any one scheduled minimum on top of them, exceed `limit`.
/// `per_machine` is how much one machine of an offering counts towards the limit.
fn check_minimums_fit(
    cursor: &Cursor<'_>,
    limit: i128,
    per_machine: impl Fn(&Offering) -> i128,
    policy: &Policy,
    offerings: &[&Offering],
) {
    // A pool with `requirements` (`Catalogue`) can meet its minimum with any offering, so count only the one that uses
    // the least. In other pools, each offering has a minimum of its own.
    let mut counted: Vec<&Offering> = Vec::new();
    for (pool, indices) in Pools::from_offerings(offerings.iter().map(|offering| &offering.pool)).iter() {
        let members = indices.iter().map(|&index| offerings[index]);
        match pool.kind {
            PoolKind::Catalogue => counted.extend(members.min_by_key(|offering| per_machine(offering))),
            PoolKind::Plain | PoolKind::Listed => counted.extend(members),
        }
    }

    let report = |minimum: &str| {
        cursor.error(
            Code::Conflict,
            format!("{cursor} is too low for {minimum}"),
            "raise the limit, or lower the minimum",
        );
    };
    let base_min = |offering: &Offering| offering.min.max(offering.pool.min);
    let base_usage: i128 =
        counted.iter().map(|offering| per_machine(offering) * i128::from(base_min(offering))).sum();
    if base_usage > limit {
        report("the `min` of the pools");
        return;
    }

    for scheduled in &policy.schedule {
        let Some(offering) = counted.iter().find(|offering| scheduled.pool.selects(offering)) else {
            continue;
        };
        let extra_machines = scheduled.min.saturating_sub(base_min(offering));
        if base_usage + per_machine(offering) * i128::from(extra_machines) > limit {
            report(&format!("`schedule.{}.min` of pool `{}`", scheduled.name, scheduled.pool));
            return;
        }
    }
}
