//! The simulator's `wasted` invariant check: Ostler does not repeatedly launch machines and terminate them unused for
//! the same demand. Unused machines are counted per offering, which is one kind of machine of a pool.

use super::Check;
use crate::environment::{Environment, WorkloadEnv};
use ostler_model::{CloudId, Millis, OfferingId, RemovalCause, WorkloadId};
use std::collections::BTreeMap;

/// The check pauses until this long after the last fault, because machines launched during a fault may go unused.
const RECOVERY_TIME: Millis = Millis::secs(120);

#[derive(Debug, Default)]
pub(super) struct ChurnCheck {
    /// The machines that were launched since the check last resumed, and that Ostler has not terminated yet.
    launched: BTreeMap<CloudId, (WorkloadId, OfferingId)>,
    /// How many of the machines from `launched` Ostler has terminated unused, by workload, offering and [`burst_id`].
    unused: BTreeMap<(WorkloadId, OfferingId, Option<usize>), u32>,
    /// How many machines Ostler had terminated at the last check.
    terminated_count: usize,
}

impl Check for ChurnCheck {
    fn name(&self) -> &'static str {
        "wasted"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        if !env.is_fault_free_for(RECOVERY_TIME) {
            self.launched.clear();
            self.unused.clear();
            return Ok(());
        }
        for (id, workload_env) in &env.workloads {
            for machine in workload_env.machines.iter().filter(|machine| machine.created_at == Some(env.now))
            {
                self.launched.insert(machine.id.clone(), (id.clone(), machine.offering.clone()));
            }
        }

        if env.terminated.len() == self.terminated_count {
            return Ok(());
        }
        self.terminated_count = env.terminated.len();

        let terminated: Vec<CloudId> =
            self.launched.keys().filter(|id| env.terminated.contains_key(*id)).cloned().collect();
        for machine in terminated {
            let Some((workload, offering)) = self.launched.remove(&machine) else { continue };
            let Some(workload_env) = env.workloads.get(&workload) else { continue };
            if workload_env.cluster.has_worked(&machine) || expects_unused_machines(workload_env, &offering) {
                continue;
            }

            let burst = burst_id(env, workload_env, env.terminated[&machine]);
            let count = self.unused.entry((workload.clone(), offering.clone(), burst)).or_default();
            *count += 1;
            let unused_in_burst = *count;
            let unused_in_total = self.total_unused(&workload, &offering);

            // One burst may waste up to the offering's maximum. Beyond that number, each unused machine must be
            // explained by a request that had to wait. With a maximum of 5, a total of 8 needs 3 such requests.
            let max = workload_env.offering(&offering).map_or(0, |offering| offering.max);
            let unused_beyond_max = unused_in_total.saturating_sub(max) as usize;
            if unused_in_burst > max || unused_beyond_max > requests_that_waited(env, workload_env) {
                return Err(format!(
                    "{unused_in_total} machines of {offering} were launched, and removed without any work"
                ));
            }
        }
        Ok(())
    }
}

impl ChurnCheck {
    /// The number of unused machines of an offering, over all bursts.
    fn total_unused(&self, workload: &WorkloadId, offering: &OfferingId) -> u32 {
        let bursts = self.unused.iter().filter(|(key, _)| key.0 == *workload && key.1 == *offering);
        bursts.map(|(_, count)| count).sum()
    }
}

/// Whether `max_age` (periodic replacement), `headroom: auto` (spare capacity) or a scheduled minimum asks for machines
/// that may never run work.
fn expects_unused_machines(workload_env: &WorkloadEnv, offering: &OfferingId) -> bool {
    let policy = &workload_env.setup.policy;
    let max_age = policy.kubernetes().and_then(|kube| kube.rules(offering)?.max_age);
    max_age.is_some()
        || policy.auto_headroom.is_some()
        || policy
            .schedule
            .iter()
            .any(|entry| entry.pool.names_offering_or_pool(offering, &offering.presumed_pool().into()))
}

/// Identifies the current burst of demand by the number of requests (tasks, pods or queries) so far, which changes only
/// when new demand arrives.
///
/// Capacity may become free while the machines for a burst boot, so machines that are removed as unneeded are counted
/// per burst. That is a Kubernetes node that is removed as `Idle`, or any machine that is removed as `NeverNeeded`.
/// Returns `None` for other causes, which share one count.
fn burst_id(env: &Environment, workload_env: &WorkloadEnv, cause: RemovalCause) -> Option<usize> {
    let request_count = || workload_env.cluster.request_stats(env.now).len();
    match workload_env.cluster.kube() {
        // The replacement of an evicted pod is not a new request.
        Some(cluster) if cause == RemovalCause::Idle => {
            Some(request_count().saturating_sub(cluster.evictions))
        }
        _ if cause == RemovalCause::NeverNeeded => Some(request_count()),
        _ => None,
    }
}

/// The number of requests that were pending for some time, including pods that were deleted while pending. A pod that
/// is scheduled at once, such as that of a small CronJob, cannot have caused a launch.
fn requests_that_waited(env: &Environment, workload_env: &WorkloadEnv) -> usize {
    let waited =
        workload_env.cluster.request_stats(env.now).iter().filter(|request| request.waited.0 > 0).count();
    waited + workload_env.cluster.kube().map_or(0, |cluster| cluster.abandoned_waits.len())
}
