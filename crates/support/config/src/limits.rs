//! Limits on what all machines of a workload have and cost together.

use crate::configuration::OfferingConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::settings::settings;
use crate::service::{DAY, SECOND};
use ostler_model::{Millis, Offering, Policy, PoolKind, Pools, Price, Resources, Timestamp, Totals};

settings! {
    /// Limits on all pools together. A machine counts from its launch until it is gone. Limits stop launches; they never remove
    /// a machine.
    impl Totals("workloads.NAME.limits") {
        /// Totals of the pools' `resources`, such as `{cpu: 2000, memory: 8Ti}`. Use it to stay within a quota or a licence.
        resources: Resources = ("no limit");
        /// The most that all machines may cost per hour, in the currency of `price`. Use it to contain a runaway job.
        per_hour: Option<Price> = ("no limit");
        /// The budget of a calendar month (UTC). Use it to allow bursts, but stop launching when the money runs out.
        per_month: Option<Price> = ("no limit");
        /// Launch only if the rest of `per_month` pays for all machines for this long, or until the month ends. With `31d`,
        /// the budget holds even if no machine is ever removed.
        reserve: Millis [60 * SECOND..=31 * DAY] = "1d";
    }
}

/// Limits must know what each machine takes of them, and leave room for the minimums.
pub(crate) fn check(policy: &Policy, workload: &Cursor<'_>, offerings: &[OfferingConfig]) {
    let Some(limits) = &policy.limits else { return };
    let named = workload.key("pools");
    // Such a workload is checked once its pools have their offerings.
    if offerings.iter().any(|one| named.key(one.offering.id.as_str()).key("requirements").is_set()) {
        return;
    }
    let offerings: Vec<&Offering> = offerings.iter().map(|config| &config.offering).collect();
    let at = workload.key("limits");
    let resources = at.key("resources");
    if !limits.resources.0.is_empty() && all_declare("resources", &resources, workload, &offerings) {
        let names = || offerings.iter().flat_map(|offering| offering.resources.0.keys().map(|name| &**name));
        for (name, most) in &limits.resources.0 {
            let at = resources.key(name);
            if names().all(|known| known != &**name) {
                at.error(
                    Code::Conflict,
                    format!("{at} is set, but no pool has `{name}` in its `resources`"),
                    suggest(name, names()),
                );
            }
            let each = |offering: &Offering| offering.resources.get(name).as_ten_thousandths();
            check_minimums(&at, most.as_ten_thousandths(), each, policy, &offerings);
        }
    }
    for (key, most) in [("per_hour", limits.per_hour), ("per_month", limits.monthly_rate(None, Timestamp(0)))]
    {
        let (at, Some(most)) = (at.key(key), most) else { continue };
        if !all_declare("price", &at, workload, &offerings) {
            return;
        }
        check_minimums(&at, most.0.into(), |offering| offering.price.0.into(), policy, &offerings);
    }
}

fn all_declare(key: &str, limit: &Cursor<'_>, workload: &Cursor<'_>, offerings: &[&Offering]) -> bool {
    let named = workload.key("pools");
    let declares = |id: &str| {
        let (pool, offering) = id.split_once('/').unwrap_or((id, ""));
        let pool = named.key(pool);
        [key, "requirements"].iter().any(|key| pool.key(key).is_set())
            || pool.key("offerings").key(offering).key(key).is_set()
    };
    let Some(pool) = offerings.iter().find(|pool| pool.max > 0 && !declares(pool.id.as_str())) else {
        return true;
    };
    limit.error(
        Code::Conflict,
        format!("{limit} is set, but pool `{}` has no `{key}`", pool.id),
        format!("set `{key}` for every pool, so that its machines can be counted"),
    );
    false
}

fn check_minimums(
    at: &Cursor<'_>,
    most: i128,
    each: impl Fn(&Offering) -> i128,
    policy: &Policy,
    offerings: &[&Offering],
) {
    let takes = |offering: &Offering, count: u32| each(offering) * i128::from(count);
    let min = |offering: &Offering| offering.min.max(offering.pool.min);
    // The minimum of a pool with `requirements` can be had of the offering that takes the least.
    let mut counted: Vec<&Offering> = Vec::new();
    for (pool, members) in Pools::of(offerings.iter().map(|offering| &offering.pool)).iter() {
        let members = members.iter().map(|&n| offerings[n]);
        match pool.kind {
            PoolKind::Catalogue => counted.extend(members.min_by_key(|offering| each(offering))),
            PoolKind::Plain | PoolKind::Listed => counted.extend(members),
        }
    }

    let usual: i128 = counted.iter().map(|offering| takes(offering, min(offering))).sum();
    let scheduled = || {
        policy.schedule.iter().find_map(|one| {
            let offering = counted.iter().find(|offering| one.pool.selects(offering))?;
            (usual + takes(offering, one.min.saturating_sub(min(offering))) > most)
                .then(|| format!("`schedule.{}.min` of pool `{}`", one.name, one.pool))
        })
    };
    if let Some(minimum) = (usual > most).then(|| "the `min` of the pools".to_owned()).or_else(scheduled) {
        at.error(
            Code::Conflict,
            format!("{at} is too low for {minimum}"),
            "raise the limit, or lower the minimum",
        );
    }
}
