//! Smooths a fluctuating live price, such as a spot price, with a moving average.
//!
//! Among hundreds of instance types and zones with fluctuating prices, a different one is always the cheapest by
//! chance. Without smoothing, consolidation would move pods for a saving that disappears with the next price update.

use ostler_model::Price;

/// The approximate number of samples that the average price covers.
const PRICE_WINDOW: u64 = 24;
/// The approximate number of samples that the average deviation covers.
const DEVIATION_WINDOW: u64 = 6;
/// A sample that deviates by more than this multiple of the average deviation is a real price change, not noise.
const STEP_CHANGE_FACTOR: u64 = 3;

/// An exponential moving average of a price, which restarts when the price jumps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MovingAverage {
    pub(crate) price: Price,
    /// The average distance of samples from `price`. It is zero for a stable price, so its first change applies fully.
    deviation: u64,
    /// The number of samples since the last restart, up to [`PRICE_WINDOW`].
    samples: u64,
}

impl MovingAverage {
    pub(crate) const fn new(price: Price) -> Self {
        Self { price, deviation: 0, samples: 1 }
    }

    /// Returns the average after adding `sample`.
    pub(crate) fn with_sample(self, sample: Price) -> Self {
        let distance = self.price.0.abs_diff(sample.0);
        let is_step_change = distance > STEP_CHANGE_FACTOR * self.deviation;
        let samples = if is_step_change { 1 } else { (self.samples + 1).min(PRICE_WINDOW) };

        // The n-th sample moves the average by 1/n of the distance, so a step change moves it all the way.
        let step = Price(distance.div_ceil(samples));
        let price = if sample > self.price { self.price + step } else { self.price - step };
        let deviation = (self.deviation * (DEVIATION_WINDOW - 1) + distance) / DEVIATION_WINDOW;
        Self { price, deviation, samples }
    }
}
