//! The invariant `ids_are_new`: a new record has an id that has never been used. A *record* is Ostler's stored state of
//! one machine. Records are numbered as they are created, and this *serial number* is part of the id. The planner's
//! stored state (`memory`) has a counter with the highest serial number so far.

use crate::replay::ReplayedPlan;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;

/// Reports new records that reuse a serial number, and a counter that would make a later record reuse one.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    let counter_before = replay.snapshot.memory.serial;
    for record in replay.new_records().filter(|record| record.serial() <= counter_before) {
        violations.push(format!(
            "{} has the serial number {}, the last was {counter_before}",
            record.id(),
            record.serial()
        ));
    }

    // The stored counter must include every new record, and must never decrease.
    let counter_after = replay.memory_after().serial;
    let newest = replay.new_records().map(Instance::serial).max().unwrap_or(counter_after);
    if newest > counter_after || counter_after < counter_before {
        violations.push(format!("the memory counts up to {counter_after}, the newest record is {newest}"));
    }
    violations
}
