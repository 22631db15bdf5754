//! The invariant `ids_are_new`: a new record has a serial number, and therefore an id, that has never been used.

use crate::replay::ReplayedPlan;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;

/// Reports new records that reuse a serial number, and a counter that would make a later record reuse one.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    let last = replay.snapshot.memory.serial;
    for record in replay.new_records().filter(|record| record.serial() <= last) {
        violations.push(format!(
            "{} has the serial number {}, the last was {last}",
            record.id(),
            record.serial()
        ));
    }

    // The stored counter must include every new record, and must never decrease.
    let counted = replay.memory_after().serial;
    let newest = replay.new_records().map(Instance::serial).max().unwrap_or(counted);
    if newest > counted || counted < last {
        violations.push(format!("the memory counts up to {counted}, the newest record is {newest}"));
    }
    violations
}
