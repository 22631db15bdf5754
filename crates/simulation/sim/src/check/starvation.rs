//! The simulator's `neglected` invariant check: once all faults have ended, no request (a task, placement group, pod or
//! query) stays pending for long if it is *servable*, which means that a new machine could run it.

use super::{Check, limits};
use crate::environment::{Environment, WorkloadEnv};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, Offering, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// How long a servable request may be pending. A node that never joins is given up after its start timeout, which may
/// have doubled three times, and then another node has to boot.
const BASE_TIMEOUT: Millis = Millis::secs(900);
/// The time for a launch and a boot, which follow the longest launch backoff.
const AFTER_BACKOFF: Millis = Millis::secs(300);
/// The time to replace a Ray node that accepts no work: its termination, perhaps a backoff, a launch and a boot.
const HUNG_NODE_REPLACEMENT_TIME: Millis = Millis::secs(600);
/// The start time that [`BASE_TIMEOUT`] allows for. The timers pause while a machine takes longer.
const USUAL_START_TIME: Millis = Millis::secs(120);
const CHECK_INTERVAL: Millis = Millis::secs(10);

#[derive(Debug, Default)]
pub(super) struct StarvationCheck {
    checked_at: Timestamp,
    /// When the timer started for each servable request, by workload and description of the request.
    pending_since: BTreeMap<(WorkloadId, String), Timestamp>,
}

impl Check for StarvationCheck {
    fn name(&self) -> &'static str {
        "neglected"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        let elapsed = env.now.since(self.checked_at);
        if elapsed < CHECK_INTERVAL {
            return Ok(());
        }
        self.checked_at = env.now;

        // A fault resets all timers.
        let previous = std::mem::take(&mut self.pending_since);
        if !env.is_fault_free_for(Millis(0)) {
            return Ok(());
        }

        for (id, workload_env) in &env.workloads {
            // Moving a timer's start forward by the elapsed time pauses that timer.
            let paused = if has_slow_start(workload_env, env.now) { elapsed } else { Millis(0) };
            let timeout = pending_timeout(workload_env);
            for request in servable_requests(env, workload_env) {
                let key = (id.clone(), request);
                let since = previous.get(&key).map_or(env.now, |&since| since + paused);
                if env.now.since(since) > timeout {
                    return Err(format!(
                        "{} of {id} has waited for {timeout}, and a pool could serve it",
                        key.1
                    ));
                }
                self.pending_since.insert(key, since);
            }
        }
        Ok(())
    }
}

/// [`BASE_TIMEOUT`], or more if the workload's settings ask for longer waits.
fn pending_timeout(workload_env: &WorkloadEnv) -> Millis {
    let policy = &workload_env.setup.policy;
    let backoff_ms = policy.launch_backoff_max.0.saturating_add(AFTER_BACKOFF.0);
    // Ostler waits for `not_taken_after` before it concludes that a Ray node with free room accepts no work.
    let hung_node_ms =
        policy.ray().map_or(0, |ray| ray.not_taken_after.0.saturating_add(HUNG_NODE_REPLACEMENT_TIME.0));
    Millis(BASE_TIMEOUT.0.max(backoff_ms).max(hung_node_ms))
}

/// Whether a machine is taking longer than usual to start, but is still within its timeout.
fn has_slow_start(workload_env: &WorkloadEnv, now: Timestamp) -> bool {
    let policy = &workload_env.setup.policy;
    let is_slow = |record: &Instance| {
        let start = policy.start_timeout(record.offering());
        let limit = match record.state().name() {
            // The provider has yet to create the machine.
            StateName::Requested => policy.timeouts.request,
            // The machine exists, but its node has not joined. The start timeout may have doubled three times.
            StateName::Allocated => Millis(start.0.saturating_mul(8)),
            StateName::Installing => policy.timeouts.install,
            _ => return false,
        };
        (USUAL_START_TIME..=limit).contains(&now.since(record.since()))
    };
    workload_env.records.values().any(is_slow)
}

/// Describes each pending request that a new machine could serve within all maximums and limits. An offering is one
/// kind of machine that a pool can launch.
pub(crate) fn servable_requests<'w>(
    env: &'w Environment,
    workload_env: &'w WorkloadEnv,
) -> impl Iterator<Item = String> {
    let has_room = |offering: &Offering, additional: u64| {
        let existing =
            workload_env.machines.iter().filter(|machine| machine.offering == offering.id).count() as u64;
        let all = workload_env.machines.len() as u64;
        let max = workload_env.offering(&offering.id).map_or(0, |offering| u64::from(offering.max));

        // `renewal_room` reserves a part of the maximum for replacing expired or outdated nodes.
        let rules = workload_env.setup.policy.kubernetes().and_then(|policy| policy.rules(&offering.id));
        let reserved = rules.and_then(|rules| rules.renewal_room).map_or(0, u64::from);
        let fits_offering_max = existing + additional + reserved <= max;
        let max_workers = workload_env.setup.policy.max_workers;
        let fits_workload_max = max_workers.is_none_or(|max| all + additional <= u64::from(max));
        fits_offering_max
            && limits::limits_allow(workload_env, offering, additional, env.now)
            && fits_workload_max
    };
    workload_env.cluster.servable_requests(env.now, &has_room).into_iter()
}
