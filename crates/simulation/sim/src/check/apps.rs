//! The simulator's `apps` invariant check: the apps of a Kubernetes cluster stay available during Ostler's drains. They
//! keep their ready replicas and their topology domains, and none of their pods stays pending.
//!
//! This holds only without faults and without tight maximums, so the check is not among the default ones.

use super::Check;
use crate::environment::Environment;
use ostler_model::Millis;

/// How long a pod may be pending. That is time for two launches, in case the first node fills up with other pods.
const PENDING_MAX: Millis = Millis::secs(360);

#[derive(Debug)]
pub(crate) struct AppCheck;

impl Check for AppCheck {
    fn name(&self) -> &'static str {
        "apps"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        for cluster in env.workloads.values().filter_map(|workload_env| workload_env.cluster.kube()) {
            if let Some(harm) = cluster.app_audit.as_ref().and_then(|audit| audit.harms.first()) {
                return Err(harm.clone());
            }
            if let Some(pod) = cluster.pod_pending_for(PENDING_MAX, env.now) {
                return Err(format!("{pod} has been pending for {PENDING_MAX}"));
            }
        }
        Ok(())
    }
}
