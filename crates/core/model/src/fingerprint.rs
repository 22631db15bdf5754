//! A hash that is the same in every run, for noticing that something has changed.

use core::hash::{Hash, Hasher};

/// FNV-1a. Another release may hash a value differently, so nothing but a shortcut may depend on a stored one.
pub fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    value.hash(&mut hasher);
    // JSON readers keep 53 bits of a number.
    hasher.finish() >> 11
}

struct Fnv(u64);

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        self.0 =
            bytes.iter().fold(self.0, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
