//! The simulator's `patient` invariant check: Ostler backs off when the Kubernetes API server keeps denying its writes
//! to a node.

use super::Check;
use crate::environment::Environment;
use ostler_model::Millis;

/// The denied writes per node that are allowed however quickly they come. A backoff that doubles from one second
/// reaches a minute after seven attempts. A node may be both drained and undrained, and a restart repeats a call.
const INITIAL_ALLOWANCE: u64 = 20;
/// One more denied write is allowed for each such interval since the first.
const ALLOWANCE_INTERVAL: Millis = Millis::secs(60);

#[derive(Debug)]
pub(super) struct WriteBackoffCheck;

impl Check for WriteBackoffCheck {
    fn name(&self) -> &'static str {
        "patient"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        let clusters = env.workloads.values().filter_map(|workload_env| workload_env.cluster.kube());
        for (node, denied) in clusters.flat_map(|cluster| &cluster.denied_writes) {
            let count = denied.count;
            let elapsed = env.now.since(denied.first_at);
            if count > INITIAL_ALLOWANCE + elapsed.0 / ALLOWANCE_INTERVAL.0 {
                return Err(format!("{count} writes to {node} were denied within {elapsed}"));
            }
        }
        Ok(())
    }
}
