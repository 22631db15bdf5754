//! Limits on the total resources and cost of a workload's machines.

use crate::calendar::month;
use crate::kube::{EXCLUDED_RESOURCE, LimitOrigin};
use crate::price::Price;
use crate::quantity::Resources;
use crate::time::{Millis, Timestamp};
use alloc::sync::Arc;
use core::fmt;
use serde::{Deserialize, Serialize};

/// One hour in milliseconds.
const HOUR: u128 = 3_600_000;

/// The `limits` section of a workload's configuration. Limits block launches, but never cause a removal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WorkloadLimits {
    /// The maximum total of each resource. Resources that are not listed are unlimited.
    pub resources: Resources,
    /// The maximum sum of the hourly prices of all machines.
    pub per_hour: Option<Price>,
    /// The budget for one calendar month.
    pub per_month: Option<Price>,
    /// A launch is allowed only if the rest of `per_month` can pay for all machines for this long.
    pub reserve: Millis,
}

/// A synthetic resource of which each machine has one. If a Ray or Polars pool chooses its instance types by
/// `requirements`, reports and the state store express its maximum as a limit on this resource.
pub const MACHINES: &str = "machines";

/// Identifies one of the [`WorkloadLimits`], or a resource limit of one pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LimitKind {
    /// An entry of [`WorkloadLimits::resources`].
    Resource(Arc<str>),
    /// [`WorkloadLimits::per_hour`].
    PerHour,
    /// [`WorkloadLimits::per_month`].
    PerMonth,
    /// An entry of [`Pool::limits`](crate::Pool::limits).
    OfPool {
        /// The pool's name in the configuration.
        pool: Arc<str>,
        resource: Arc<str>,
        /// Set if the limit comes from the NodePool of the same name, and not from the configuration file.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<LimitOrigin>,
    },
}

/// The spend of a calendar month. It is updated only when the hourly rate changes, so that the mere passing of time
/// needs no commit to the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MonthlySpend {
    /// When the rate last changed.
    pub since: Timestamp,
    /// The amount spent from the start of the month that contains `since` until `since`.
    pub before: Price,
    /// The hourly price of all machines from `since` on.
    pub rate: Price,
}

impl MonthlySpend {
    /// The amount spent from the start of the current month until `now`.
    pub fn total_at(&self, now: Timestamp) -> Price {
        let start = month(now).start;
        // If the rate last changed in an earlier month, only the time since the start of this month counts.
        let before = if self.since < start { Price::ZERO } else { self.before };
        let span = now.since(self.since.max(start));
        before + saturating_price((u128::from(self.rate.0) * u128::from(span.0)).div_ceil(HOUR))
    }
}

impl WorkloadLimits {
    /// The highest hourly price of all machines that `per_month` allows at `now`. `None` without a monthly budget.
    ///
    /// For example, with 300 left and a reserve of 10 hours, the machines may cost 30 per hour.
    pub fn max_hourly_price(&self, spending: Option<MonthlySpend>, now: Timestamp) -> Option<Price> {
        let budget = self.per_month?;
        let remaining = budget - spending.unwrap_or_default().total_at(now);
        let this_month = hourly_rate(remaining, self.reserve.min(month(now).end.since(now)));
        // Near the end of a month, the next month's full budget must be able to pay for the reserve too.
        let next_month = hourly_rate(budget, self.reserve);
        Some(this_month.min(next_month))
    }
}

/// The hourly price at which `amount` is spent in `span`.
fn hourly_rate(amount: Price, span: Millis) -> Price {
    saturating_price(u128::from(amount.0) * HOUR / u128::from(span.0.max(1)))
}

fn saturating_price(millionths: u128) -> Price {
    Price(u64::try_from(millionths).unwrap_or(u64::MAX))
}

impl fmt::Display for LimitKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource(name) => write!(f, "`limits.resources.{name}`"),
            Self::PerHour => f.write_str("`limits.per_hour`"),
            Self::PerMonth => f.write_str("`limits.per_month`"),
            Self::OfPool { pool, resource, .. } if &**resource == MACHINES => write!(f, "`pools.{pool}.max`"),
            Self::OfPool { pool, resource, .. } if &**resource == EXCLUDED_RESOURCE => {
                write!(f, "the `requirements` of NodePool {pool}")
            }
            Self::OfPool { pool, resource, origin } => match origin {
                None => write!(f, "`pools.{pool}.limits.resources.{resource}`"),
                Some(LimitOrigin::Spec) => write!(f, "`spec.limits.{resource}` of NodePool {pool}"),
                Some(LimitOrigin::Annotation) => {
                    write!(
                        f,
                        "the limit on {resource} in the annotation `ostler.dev/limits` of NodePool {pool}"
                    )
                }
                Some(LimitOrigin::Missing) => {
                    write!(f, "the limit of 0 for the deleted or invalid NodePool {pool}")
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_month_has_its_own_budget() {
        let hours = |n: u64| Millis::secs(n * 3600);
        let february = month(Timestamp(0)).end;
        let spending = MonthlySpend { since: february - hours(30), before: Price(700), rate: Price(10) };
        let totals =
            WorkloadLimits { per_month: Some(Price(1100)), reserve: hours(10), ..WorkloadLimits::default() };
        let rate = |now| totals.max_hourly_price(Some(spending), now);
        assert_eq!(rate(february - hours(20)), Some(Price(30)), "300 are left for 10 hours");
        assert_eq!(rate(february - hours(2)), Some(Price(60)), "120 are left for 2 hours");
        assert_eq!(rate(february - Millis(1)), Some(Price(110)), "February must pay the reserve");
        assert_eq!(spending.total_at(february + hours(3)), Price(30));
    }
}
