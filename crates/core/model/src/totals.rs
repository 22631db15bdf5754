//! Limits on what all machines of a workload have and cost together.

use crate::calendar::month;
use crate::price::Price;
use crate::quantity::Resources;
use crate::time::{Millis, Timestamp};
use alloc::sync::Arc;
use core::fmt;
use serde::{Deserialize, Serialize};

const HOUR: u128 = 3_600_000;

/// The section `limits` of a workload. They stop launches, and remove nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Totals {
    /// Resources that are not listed have no limit.
    pub resources: Resources,
    /// The sum of all prices.
    pub per_hour: Option<Price>,
    /// What a calendar month may cost.
    pub per_month: Option<Price>,
    /// What is left of `per_month` must pay for all machines for this long.
    pub reserve: Millis,
}

/// Reports and stores name the maximum of a Ray or Polars pool with `requirements` as a limit on this resource.
pub const MACHINES: &str = "machines";

/// One of the [`Totals`], or a limit of one pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Total {
    /// An entry of [`Totals::resources`].
    Resource(Arc<str>),
    /// [`Totals::per_hour`].
    PerHour,
    /// [`Totals::per_month`].
    PerMonth,
    /// An entry of [`Pool::limits`](crate::Pool::limits).
    OfPool {
        /// The pool's name in the configuration.
        pool: Arc<str>,
        resource: Arc<str>,
    },
}

/// What the month has cost. It changes only with the rate, so the passing of time needs no commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Spending {
    /// When the rate last changed.
    pub since: Timestamp,
    /// What that month had cost until then.
    pub before: Price,
    /// The price of all machines since then.
    pub rate: Price,
}

impl Spending {
    /// What the month of `now` has cost so far.
    pub fn at(&self, now: Timestamp) -> Price {
        let start = month(now).start;
        let before = if self.since < start { Price::ZERO } else { self.before };
        let span = now.since(self.since.max(start));
        before + price((u128::from(self.rate.0) * u128::from(span.0)).div_ceil(HOUR))
    }
}

impl Totals {
    /// The highest price per hour that `per_month` allows now. The next month must be able to pay the reserve too.
    pub fn monthly_rate(&self, spending: Option<Spending>, now: Timestamp) -> Option<Price> {
        let limit = self.per_month?;
        let rate =
            |amount: Price, span: Millis| price(u128::from(amount.0) * HOUR / u128::from(span.0.max(1)));
        let left = limit - spending.unwrap_or_default().at(now);
        Some(rate(left, self.reserve.min(month(now).end.since(now))).min(rate(limit, self.reserve)))
    }
}

fn price(millionths: u128) -> Price {
    Price(u64::try_from(millionths).unwrap_or(u64::MAX))
}

impl fmt::Display for Total {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource(name) => write!(f, "`limits.resources.{name}`"),
            Self::PerHour => f.write_str("`limits.per_hour`"),
            Self::PerMonth => f.write_str("`limits.per_month`"),
            Self::OfPool { pool, resource } if &**resource == MACHINES => write!(f, "`pools.{pool}.max`"),
            Self::OfPool { pool, resource } => write!(f, "`pools.{pool}.limits.resources.{resource}`"),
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
        let spending = Spending { since: february - hours(30), before: Price(700), rate: Price(10) };
        let totals = Totals { per_month: Some(Price(1100)), reserve: hours(10), ..Totals::default() };
        let rate = |now| totals.monthly_rate(Some(spending), now);
        assert_eq!(rate(february - hours(20)), Some(Price(30)), "300 are left for 10 hours");
        assert_eq!(rate(february - hours(2)), Some(Price(60)), "120 are left for 2 hours");
        assert_eq!(rate(february - Millis(1)), Some(Price(110)), "February must pay the reserve");
        assert_eq!(spending.at(february + hours(3)), Price(30));
    }
}
