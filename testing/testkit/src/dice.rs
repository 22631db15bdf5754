//! Repeatable random numbers for tests that need no simulator.

/// A linear congruential generator with the constants of Knuth's MMIX. It starts from the seed that it is given.
#[derive(Debug)]
pub struct Dice(pub u64);

impl Dice {
    /// Starts the numbers of neighbouring seeds far apart.
    pub fn of(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15))
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }

    pub fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }
}
