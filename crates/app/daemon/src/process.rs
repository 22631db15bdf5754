//! Tells this process apart from other Ostler processes: its host, its name in leases, and a source of random numbers.

use crate::clock::now;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

/// The name under which this process holds leases: `HOST-PID-RANDOM`. Host name and process id alone are not unique for
/// the pods of a StatefulSet or with `hostNetwork`, whose host name repeats and whose process id is always 1.
pub(crate) fn process_name() -> String {
    static UNIQUE: LazyLock<u64> = LazyLock::new(random_seed);
    format!("{}-{}-{:08x}", host_name(), std::process::id(), *UNIQUE as u32)
}

/// The name of this host, or an empty string if it cannot be read.
pub(crate) fn host_name() -> String {
    std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// A number that differs between calls and between processes. It comes from the standard library's randomly keyed
/// hasher.
pub(crate) fn random_seed() -> u64 {
    RandomState::new().hash_one(now().0)
}
