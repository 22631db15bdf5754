//! A summary of the environment at the end of a run, used to compare a run with a crash to one without.
//!
//! An *offering* is one kind of machine of a pool. An *instance record* is Ostler's stored state of one machine.

use crate::check;
use crate::cluster::Progress;
use crate::environment::Environment;
use ostler_model::OfferingId;
use std::collections::BTreeMap;
use std::fmt;

/// The counts that must be equal at the end of a scenario, whether or not Ostler crashed during the run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FinalState {
    /// The number of worker nodes that are up, by offering.
    pub workers: BTreeMap<OfferingId, u64>,
    /// The number of machines, by offering.
    pub machines: BTreeMap<OfferingId, u64>,
    /// Machines that have no instance record.
    pub machines_without_record: u64,
    /// Instance records that are not in a terminal state, and whose machine does not exist.
    pub records_without_machine: u64,
    /// Pending tasks, placement groups, pods and queries.
    pub waiting: u64,
    /// Requests that failed because Ostler terminated their machine.
    pub failures_by_ostler: u64,
}

impl FinalState {
    pub fn from_environment(env: &Environment) -> Self {
        let mut state = Self::default();
        for workload_env in env.workloads.values() {
            state.workers.extend(workload_env.cluster.workers(env.now));
            for machine in &workload_env.machines {
                *state.machines.entry(machine.offering.clone()).or_insert(0) += 1;
                state.machines_without_record += u64::from(check::record_of(workload_env, machine).is_none());
            }
            state.records_without_machine += workload_env.records_without_machine().count() as u64;

            let requests = workload_env.cluster.request_stats(env.now);
            state.waiting +=
                requests.iter().filter(|request| request.progress == Progress::Waiting).count() as u64;
            for loss in workload_env.cluster.lost_work() {
                if loss.ostler_cause.is_some() {
                    state.failures_by_ostler += loss.count;
                }
            }
        }
        state
    }
}

impl fmt::Display for FinalState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "workers {:?}, machines {:?}, {} unowned, {} records without machine, {} waiting, {} failed by us",
            self.workers,
            self.machines,
            self.machines_without_record,
            self.records_without_machine,
            self.waiting,
            self.failures_by_ostler
        )
    }
}
