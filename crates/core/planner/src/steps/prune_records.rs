//! Deletes old instance records, which are Ostler's stored state of each machine. A record is *final* once its machine
//! is terminated or its launch has failed. It is then kept for a while, because it shows how the machine ended.

use crate::draft::Draft;
use ostler_model::Millis;

/// How long a final record is kept. This gives an operator who was paged the time to inspect it.
const RETENTION: Millis = Millis::secs(30 * 60);
/// The maximum number of final records, so that thousands of refused launches cannot fill the state store.
const FINAL_RECORDS_MAX: usize = 200;

/// Deletes the final records that are past their retention, and the oldest ones if there are too many.
pub(crate) fn prune_records(draft: &mut Draft<'_>) {
    // A serial number is the key of a record.
    let mut oldest_first = draft.serials_where(|record| record.state().name().is_final());
    oldest_first.sort_by_key(|serial| draft.instances[serial].since());

    let surplus = oldest_first.len().saturating_sub(FINAL_RECORDS_MAX);
    for (position, serial) in oldest_first.into_iter().enumerate() {
        let age = draft.snapshot.now.since(draft.instances[&serial].since());
        if position < surplus || age > RETENTION {
            draft.delete(serial);
        }
    }
}
