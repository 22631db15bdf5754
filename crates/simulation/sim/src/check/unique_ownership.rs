//! The simulator's `owner` invariant check: no machine belongs to two instance records, and no launch attempt creates
//! two machines. An instance record is Ostler's stored state of one machine, and its `cloud()` is that machine's id.

use super::Check;
use crate::environment::{Environment, WorkloadEnv};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct UniqueOwnershipCheck {
    /// The environment's change counter at the last check.
    checked_changes: Option<u64>,
}

impl Check for UniqueOwnershipCheck {
    fn name(&self) -> &'static str {
        "owner"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        if self.checked_changes == Some(env.changes) {
            return Ok(());
        }
        self.checked_changes = Some(env.changes);

        for workload_env in env.workloads.values() {
            check_one_record_per_machine(workload_env)?;
            check_one_machine_per_attempt(workload_env)?;
        }
        Ok(())
    }
}

fn check_one_record_per_machine(workload_env: &WorkloadEnv) -> Result<(), String> {
    let mut owners = BTreeMap::new();
    for record in workload_env.records.values() {
        let Some(machine_id) = record.state().cloud_id() else { continue };
        if let Some(other) = owners.insert(machine_id, record.id()) {
            return Err(format!("machine {machine_id} belongs to {other} and to {}", record.id()));
        }
    }
    Ok(())
}

fn check_one_machine_per_attempt(workload_env: &WorkloadEnv) -> Result<(), String> {
    let mut machine_by_attempt = BTreeMap::new();
    for machine in &workload_env.machines {
        let Some(attempt) = &machine.launched_for else { continue };
        // The key includes the offering (the kind of machine). After the store is restored from a backup, Ostler may
        // reuse a record id for another offering before any listing shows it the earlier machine.
        if let Some(other) = machine_by_attempt.insert((attempt, &machine.offering), &machine.id) {
            let (id, number) = attempt;
            return Err(format!("attempt {number} of {id} made {other} and {}", machine.id));
        }
    }
    Ok(())
}
