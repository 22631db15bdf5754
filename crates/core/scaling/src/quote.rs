//! The cost of the machines that a plan launches, and a proven lower bound on that cost. Together they show users how
//! far the plan can be from the cheapest possible one.

use core::fmt;
use ostler_model::Price;
use serde::{Deserialize, Serialize};

/// A cost is displayed as a multiple of this many millionths, that is, with at most four decimal places.
const DISPLAY_STEP: u64 = 100;

/// The cost of the machines that one plan launches for demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    /// The number of machines.
    pub machines: u64,
    /// The hourly price of all the machines.
    pub cost: Price,
    /// A lower bound on the price of any machines that hold the same demand. It is zero if none was proven.
    #[serde(rename = "bound")]
    pub lower_bound: Price,
    /// Why the bound is missing or may be far too low. `None` if the search finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caveat: Option<Caveat>,
}

/// Why the search for a cheaper plan and a lower bound did not finish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Caveat {
    /// An offering (a kind of machine) that suits the demand has no price. The message names its pool, because users
    /// configure prices there.
    MissingPrice,
    /// An offering that suits the demand has an implausibly high price.
    #[serde(rename = "absurd_price")]
    ImplausiblePrice,
    /// The demand has too many different requests.
    TooLarge,
    /// The search reached its step limit. The limit is derived from a search time, which is why the message speaks of
    /// time. Counting steps gives the same result on every computer.
    #[serde(rename = "out_of_time")]
    StepLimitReached,
}

impl fmt::Display for Quote {
    /// Writes, for example, `0.42 per hour, at most 0.6 % above the cheapest possible`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Round to the nearest step: 0.123456 is shown as 0.1235.
        let rounded_cost = Price(self.cost.0.saturating_add(DISPLAY_STEP / 2) / DISPLAY_STEP * DISPLAY_STEP);
        write!(f, "{rounded_cost} per hour, ")?;

        if self.lower_bound.is_zero() {
            f.write_str("no lower bound proven")?;
        } else if self.lower_bound >= self.cost {
            f.write_str("the cheapest possible")?;
        } else {
            // The gap is in tenths of a percent, and is rounded up so that "at most" stays true.
            let gap_permille =
                (u128::from((self.cost - self.lower_bound).0) * 1000).div_ceil(self.lower_bound.0.into());
            write!(f, "at most {}.{} % above the cheapest possible", gap_permille / 10, gap_permille % 10)?;
        }
        f.write_str(match self.caveat {
            None => "",
            Some(Caveat::MissingPrice) => " (not optimized: a pool has no price)",
            Some(Caveat::ImplausiblePrice) => " (not optimized: a pool has an implausibly high price)",
            Some(Caveat::TooLarge) => " (not optimized: too many different requests)",
            Some(Caveat::StepLimitReached) => " (the search ran out of time)",
        })
    }
}
