//! A deterministic hash for change detection. Unlike the standard library's hasher, it is the same in every run.

use core::hash::{Hash, Hasher};

/// Hashes a value with FNV-1a, to 53 bits.
///
/// Another release may hash the same value differently, so a stored fingerprint may only be used as an optimization.
pub fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    value.hash(&mut hasher);
    // Many JSON readers keep only 53 bits of a number.
    hasher.finish() >> 11
}

/// The state of a 64-bit FNV-1a hash.
struct Fnv(u64);

impl Hasher for Fnv {
    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
