//! A price that keeps going up and down counts at its average. Among hundreds of such offerings, some other one is always the
//! cheapest by chance, and pods would be moved for a saving that is gone by the next answer.

use ostler_model::Price;

/// The average is over about so many answers.
const ANSWERS_MAX: u64 = 24;
/// The usual deviation is learned from about so many.
const DEVIATIONS: u64 = 6;
/// An answer that deviates by more than so many times the usual is a new price.
const UNUSUAL: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Average {
    pub(crate) price: Price,
    /// How far answers usually are from it. That is zero for a price that has not moved, so its first change counts at once.
    deviation: u64,
    answers: u64,
}

impl Average {
    pub(crate) const fn of(price: Price) -> Self {
        Self { price, deviation: 0, answers: 1 }
    }

    pub(crate) fn with(self, answer: Price) -> Self {
        let distance = self.price.0.abs_diff(answer.0);
        let is_new = distance > UNUSUAL * self.deviation;
        let answers = if is_new { 1 } else { (self.answers + 1).min(ANSWERS_MAX) };
        let step = Price(distance.div_ceil(answers));
        let price = if answer > self.price { self.price + step } else { self.price - step };
        Self { price, deviation: (self.deviation * (DEVIATIONS - 1) + distance) / DEVIATIONS, answers }
    }
}
