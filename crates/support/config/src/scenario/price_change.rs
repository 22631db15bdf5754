//! The `prices` event of a scenario, in which a simulated provider reports new prices.

use super::events::When;
use crate::reader::settings::settings;

settings! {
    /// A provider is asked for its prices. They apply to pools with `requirements`.
    struct PriceChange("event: prices") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Whose prices change.
        provider: Option<String> = ("all");
        /// Its answer, written like a `prices_file`.
        table: Option<String> = ("the last one");
        /// Each spot price of the answer is up to so many percent higher or lower, at random.
        wander: u32 [0..=90] = 0;
    }
}
