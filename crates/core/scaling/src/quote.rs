//! What new machines cost, and how far that can be from the cheapest possible.

use core::fmt;
use ostler_model::Price;
use serde::{Deserialize, Serialize};

/// The cost of the machines that one plan launches for demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    /// How many machines.
    pub machines: u64,
    /// Their cost per hour.
    pub cost: Price,
    /// No machines that hold the same demand cost less. Zero if nothing was proven.
    pub bound: Price,
    /// Why the bound is missing, or may be much too low.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caveat: Option<Caveat>,
}

/// Why the search for a cheaper plan and a bound did not finish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Caveat {
    /// A suitable pool has no price.
    MissingPrice,
    /// A suitable pool has a price that no machine has.
    AbsurdPrice,
    /// The demand has too many shapes.
    TooLarge,
    /// The steps were used up.
    OutOfTime,
}

impl fmt::Display for Quote {
    /// `0.42 per hour, at most 0.6 % above the cheapest possible`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} per hour, ", Price(self.cost.0.saturating_add(50) / 100 * 100))?;
        if self.bound.is_zero() {
            f.write_str("no lower bound proven")?;
        } else if self.bound >= self.cost {
            f.write_str("the cheapest possible")?;
        } else {
            let above = (u128::from((self.cost - self.bound).0) * 1000).div_ceil(self.bound.0.into());
            write!(f, "at most {}.{} % above the cheapest possible", above / 10, above % 10)?;
        }
        f.write_str(match self.caveat {
            None => "",
            Some(Caveat::MissingPrice) => " (not optimized: a pool has no price)",
            Some(Caveat::AbsurdPrice) => " (not optimized: a pool has an implausibly high price)",
            Some(Caveat::TooLarge) => " (not optimized: too many different requests)",
            Some(Caveat::OutOfTime) => " (the search ran out of time)",
        })
    }
}
