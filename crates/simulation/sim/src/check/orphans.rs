//! The simulator's `owned` invariant check: every machine has an instance record, or gets one soon. That record is
//! Ostler's stored state of the machine, and a machine without one would never be terminated.

use super::{Check, record_of};
use crate::environment::{Environment, split_qualified_id};
use ostler_model::{CloudId, Millis, Timestamp};
use std::collections::BTreeMap;

/// How long a machine may have no record after the last fault has ended. Longer than any fault of a scenario lasts, and
/// than a machine takes to be listed.
const ADOPTION_TIMEOUT: Millis = Millis::secs(60);
/// Replaces [`ADOPTION_TIMEOUT`] for a provider whose listings may be incomplete. Ostler distrusts such a listing for a
/// minute if many known machines are missing from it, as after its store was restored from a backup.
const ADOPTION_TIMEOUT_IF_INCOMPLETE: Millis = Millis::secs(120);

#[derive(Debug, Default)]
pub(super) struct OrphanCheck {
    /// When the timer started for each machine without a record.
    unowned_since: BTreeMap<CloudId, Timestamp>,
    /// The environment's change counter at the last check.
    checked_changes: Option<u64>,
}

impl Check for OrphanCheck {
    fn name(&self) -> &'static str {
        "owned"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        if self.checked_changes == Some(env.changes) && self.unowned_since.is_empty() {
            return Ok(());
        }
        self.checked_changes = Some(env.changes);

        let previous = std::mem::take(&mut self.unowned_since);
        for workload_env in env.workloads.values() {
            for machine in
                workload_env.live_machines().filter(|machine| record_of(workload_env, machine).is_none())
            {
                // The timer does not start before the last fault has ended.
                let since = previous.get(&machine.id).copied().unwrap_or(env.now).max(env.faults_until);
                let may_be_incomplete = split_qualified_id(&machine.id)
                    .is_some_and(|(provider, _)| env.providers_omitting_machines.contains(&provider));
                let timeout =
                    if may_be_incomplete { ADOPTION_TIMEOUT_IF_INCOMPLETE } else { ADOPTION_TIMEOUT };
                if env.now.since(since) > timeout {
                    return Err(format!(
                        "machine {} of {} has no record for {timeout}",
                        machine.id, machine.offering
                    ));
                }
                self.unowned_since.insert(machine.id.clone(), since);
            }
        }
        Ok(())
    }
}
