//! The last phase of a fault-injection run: all faults end, and the clusters must converge to a steady state.

use crate::check;
use crate::cluster::Progress;
use crate::environment::WorkloadEnv;
use crate::simulation::{QueuedEvent, Simulation, Violation};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, NodeId, RemovalCause, WorkloadPolicy};
use ostler_planner::Reason;
use ostler_scaling::kubernetes::types::KeepReason;

impl Simulation {
    /// Ends all faults and runs until the simulation is quiet. Then withdraws all demand, runs until it is quiet again,
    /// and checks that only the minimum of each pool remains.
    ///
    /// Quiet means that for `quiet_period` no work is outstanding, and no plan changes an instance record (Ostler's
    /// stored state of one machine). Each of the two phases may take up to `timeout`.
    ///
    /// # Errors
    /// An invariant is violated, or the simulation does not become quiet in time.
    pub fn settle(&mut self, quiet_period: Millis, timeout: Millis) -> Result<(), Violation> {
        self.crashes.clear();
        self.queue.retain(|_, event| !matches!(event, QueuedEvent::Timeline(_)));
        self.run_until(self.env.now.max(self.paused_until))?;
        self.end_mistake();
        self.env.clear_faults();
        self.trace.log(self.env.now, || "all faults end".to_owned());
        self.run_until_quiet(quiet_period, timeout)?;

        for workload_env in self.env.workloads.values_mut() {
            workload_env.cluster.clear_demand();
        }
        self.trace.log(self.env.now, || "nobody asks for anything any more".to_owned());
        self.run_until_quiet(quiet_period, timeout)?;
        check::check_convergence(&self.env, self.clock())
    }

    /// Runs until the simulation has been quiet for `quiet_period`. Fails after `timeout`, unless the only activity
    /// left is a queue of work, or the replacement of nodes that reach their `max_age`. The timeout then starts over.
    fn run_until_quiet(&mut self, quiet_period: Millis, timeout: Millis) -> Result<(), Violation> {
        let mut timer_started_at = self.env.now;
        let mut last_busy_at = self.env.now;
        let mut served = self.served_requests();

        // `changed_at` is when a plan last changed an instance record.
        while self.env.now.since(self.changed_at.max(last_busy_at)) < quiet_period {
            if self.has_outstanding_work() {
                last_busy_at = self.env.now;
            }
            if self.env.now.since(timer_started_at) > timeout {
                // A long queue of work on a node of a removed pool may outlast the timeout, with nothing for Ostler to
                // do. So restart the timer if requests are still being served, and no record has changed for half of
                // the timeout.
                let served_before = served;
                served = self.served_requests();
                let is_only_working_off_queue =
                    served > served_before && self.env.now.since(self.changed_at) >= Millis(timeout.0 / 2);
                if is_only_working_off_queue || self.stop_expiring_nodes() {
                    timer_started_at = self.env.now;
                    continue;
                }
                let message = format!("no quiet {timeout} after all faults have ended");
                return Err(Violation { at: self.env.now, check: "quiet", message });
            }
            self.run_until(self.env.now + Millis::secs(5))?;
        }
        Ok(())
    }

    /// Removes `max_age` from the pools whose nodes keep expiring, and returns whether there are any.
    ///
    /// If the ages of several nodes are spread evenly, one of them is always being replaced, as the user asked. The
    /// cluster can then become quiet only without that setting.
    fn stop_expiring_nodes(&mut self) -> bool {
        let mut has_changed = false;
        for workload_env in self.env.workloads.values_mut() {
            let WorkloadPolicy::Kubernetes(policy) = &mut workload_env.setup.policy.workload else {
                continue;
            };
            for (pool, rules) in &mut policy.pools {
                let records = workload_env.records.values().filter(|record| {
                    pool.names_offering_or_pool(record.offering(), &record.offering().presumed_pool().into())
                });
                if rules.max_age.is_some_and(|max_age| expire_on_time(records, max_age)) {
                    rules.max_age = None;
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.trace.log(self.env.now, || "nodes no longer expire".to_owned());
            self.reload_config();
        }
        has_changed
    }

    /// The number of requests that are running or done.
    fn served_requests(&self) -> usize {
        let requests = self
            .env
            .workloads
            .values()
            .flat_map(|workload_env| workload_env.cluster.request_stats(self.env.now));
        requests.filter(|request| request.progress != Progress::Waiting).count()
    }

    /// Whether any workload has running work that will finish, a booting machine, an empty node whose drain will be
    /// retried, or a pending request that a new machine could serve.
    fn has_outstanding_work(&self) -> bool {
        self.env.workloads.values().any(|workload_env| {
            workload_env.cluster.is_busy()
                || workload_env.records.values().any(|record| record.state().name() == StateName::Allocated)
                || self.has_empty_node_in_drain_backoff(workload_env)
                || check::servable_requests(&self.env, workload_env).next().is_some()
        })
    }

    /// Whether an empty node is kept only by the backoff after a failed drain, which can exceed any quiet period. Nodes
    /// with pods do not count, because their drains may never succeed.
    fn has_empty_node_in_drain_backoff(&self, workload_env: &WorkloadEnv) -> bool {
        let Some(cluster) = workload_env.cluster.kube() else { return false };
        workload_env.memory.kube.nodes.iter().any(|(node, memory)| {
            memory.failed_drains.is_some()
                && !cluster.has_pods(node)
                && self.is_kept_after_failed_drain(workload_env, node)
        })
    }

    fn is_kept_after_failed_drain(&self, workload_env: &WorkloadEnv, node: &NodeId) -> bool {
        let Some(plan) = self.plans.get(&workload_env.setup.workload) else { return false };
        let reason = Some(Reason::NodeKept { why: KeepReason::DrainFailed });
        plan.report
            .instances
            .iter()
            .any(|report| report.node.as_ref() == Some(node) && report.reason == reason)
    }
}

/// Whether at least one of the machines was removed because it expired, and none of them before `max_age`.
fn expire_on_time<'a>(records: impl Iterator<Item = &'a Instance>, max_age: Millis) -> bool {
    let mut has_expired = false;
    for record in records.filter(|record| record.state().removal_cause() == Some(RemovalCause::Expired)) {
        // Skip the machines that Ostler adopted and did not launch, whose records do not begin as `Queued`. Such a
        // record is younger than its node, so it does not show the node's age.
        let Some(first) = record.history().first().filter(|first| first.state == StateName::Queued) else {
            continue;
        };
        // The first entry of the history is the launch, and `since()` is the record's latest change of state.
        if record.since().since(first.at) < max_age {
            return false;
        }
        has_expired = true;
    }
    has_expired
}
