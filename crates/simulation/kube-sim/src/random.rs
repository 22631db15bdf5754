//! A pseudorandom number generator that gives the same numbers for the same seed, on every machine.

/// A stream of pseudorandom numbers (SplitMix64). Each purpose should have a stream of its own, so that an additional
/// draw for one purpose does not change the numbers of another.
#[derive(Debug, Clone)]
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// An independent stream for each combination of a seed and a purpose.
    pub fn stream(seed: u64, purpose: &str) -> Self {
        // FNV-1a spreads the names well enough to start the streams far apart.
        let hash = purpose.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let mut stream = Self(seed ^ hash);
        stream.next();
        stream
    }

    #[allow(clippy::should_implement_trait, reason = "an endless stream is no iterator to loop over")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number from `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.next() % (high.saturating_sub(low) + 1)
    }

    /// A number from 0 to `bound - 1`.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    /// True in `percent` of all cases.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.between(1, 100) <= percent
    }

    /// A random element of the slice, which must not be empty.
    pub fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T {
        &from[self.between(0, from.len() as u64 - 1) as usize]
    }

    /// Like [`pick`](Self::pick), but by value.
    pub fn one_of<T: Copy>(&mut self, from: &[T]) -> T {
        *self.pick(from)
    }
}

#[cfg(test)]
mod tests {
    use super::Random;

    #[test]
    fn same_seed_same_numbers_other_purpose_other_numbers() {
        let draw = |seed, purpose| {
            let mut random = Random::stream(seed, purpose);
            (random.next(), random.between(3, 5))
        };
        assert_eq!(draw(1, "a"), draw(1, "a"));
        assert_ne!(draw(1, "a").0, draw(1, "b").0);
        assert_ne!(draw(1, "a").0, draw(2, "a").0);
        assert!((3..=5).contains(&draw(9, "c").1));
    }
}
