//! The `prices` event of a scenario (an input file of the simulator), in which a simulated provider reports new prices.
//! They affect the pools whose `requirements` select instance types.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::events::When;
use crate::reader::settings::settings;

settings! {
    /// A provider reports new prices. They apply to pools with `requirements`.
    struct PriceChange("event: prices") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider whose prices change.
        provider: Option<String> = ("all");
        /// The new prices, written like a `prices_file`.
        table: Option<String> = ("the last one");
        /// Raise or lower each spot price in the table at random, by up to this percentage.
        wander: u32 [0..=90] = 0;
    }
}
