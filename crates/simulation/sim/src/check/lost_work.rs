//! The simulator's `busy` invariant check: no task, pod or query fails because Ostler removed its node, unless that
//! removal was allowed to interrupt work.

use super::Check;
use crate::cluster::AnyCluster;
use crate::environment::{Environment, WorkloadEnv};
use ostler_model::{Millis, NodeId, RemovalCause, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// The longest time from a Polars scale-down request until Ostler has committed the removal to its state store.
const MAX_COMMIT_DELAY: Millis = Millis::secs(30);
/// The longest time from that commit, or from the end of the faults that delayed it, until the machine is gone.
const MAX_TERMINATION_DELAY: Millis = Millis::secs(120);
/// How long after observations are valid again a machine may still be terminated as never joined. This covers the join
/// timeout and the termination call.
const NEVER_JOINED_GRACE_PERIOD: Millis = Millis::secs(60);

#[derive(Debug, Default)]
pub(super) struct LostWorkCheck {
    /// How many entries of each cluster's lost work have been checked.
    checked_count: BTreeMap<WorkloadId, usize>,
    /// The Polars workers that Ostler began to remove right after their scheduler released them (asked to delete them,
    /// or not to keep them), and when that was last the case. The protocol has no drain, so the scheduler may still
    /// start a query on such a worker, and its failure is not Ostler's fault.
    released_workers: BTreeMap<NodeId, Timestamp>,
}

impl Check for LostWorkCheck {
    fn name(&self) -> &'static str {
        "busy"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        for (id, workload_env) in &env.workloads {
            self.track_released_workers(workload_env, env.now);

            let losses = workload_env.cluster.lost_work();
            let checked_count = self.checked_count.get(id).copied().unwrap_or(0);
            if losses.len() == checked_count {
                continue;
            }
            self.checked_count.insert(id.clone(), losses.len());

            for loss in &losses[checked_count..] {
                if let Some(cause) = loss.ostler_cause
                    && !self.was_recently_released(&loss.node, env)
                    && !may_interrupt_work(env, workload_env, cause)
                {
                    return Err(format!(
                        "{} at work on {} failed: it was ended as {cause}",
                        loss.count, loss.node
                    ));
                }
            }
        }
        Ok(())
    }
}

impl LostWorkCheck {
    /// Adds to `released_workers` each Polars worker that is being removed with its scheduler's consent.
    fn track_released_workers(&mut self, workload_env: &WorkloadEnv, now: Timestamp) {
        let AnyCluster::Polars(polars) = &workload_env.cluster else { return };
        for record in workload_env.records.values() {
            // `cloud()` is the id of the record's machine, and is `None` if there is no machine.
            let is_being_removed =
                record.state().removal_cause().is_some() && record.state().cloud_id().is_some();
            let name = record.name().as_str();
            if is_being_removed && polars.has_released(name, now - MAX_COMMIT_DELAY) {
                self.released_workers.insert(name.into(), now);
            }
        }
    }

    /// Whether the worker's termination can still be the result of its release by the scheduler. A fault may delay the
    /// termination, so the allowed time begins no earlier than the end of the last fault.
    fn was_recently_released(&self, worker: &NodeId, env: &Environment) -> bool {
        let Some(&released_at) = self.released_workers.get(worker) else { return false };
        env.now <= released_at.max(env.faults_until) + MAX_TERMINATION_DELAY
    }
}

/// Whether a removal with this cause is allowed to make work fail.
fn may_interrupt_work(env: &Environment, workload_env: &WorkloadEnv, cause: RemovalCause) -> bool {
    let is_mandatory = matches!(
        cause,
        RemovalCause::MaxPerPool
            | RemovalCause::MaxTotal
            | RemovalCause::Outdated
            | RemovalCause::RemovedFromConfig
            | RemovalCause::Requested
            | RemovalCause::Reclaimed
    );
    // To Ostler, a node that is missing from observations or has an unknown status appears never to have joined.
    let was_unobservable = cause == RemovalCause::NeverJoined
        && env.now < env.bad_observations_until + NEVER_JOINED_GRACE_PERIOD;

    match workload_env.cluster {
        // Work on a Ray node that must be removed runs only until the drain's deadline.
        AnyCluster::Ray(_) => is_mandatory || was_unobservable,
        // The Polars scheduler names the workers that are free, so Ostler never has to remove a busy one.
        AnyCluster::Polars(_) => was_unobservable,
        // Pods must be evicted first.
        AnyCluster::Kube(_) => false,
    }
}
