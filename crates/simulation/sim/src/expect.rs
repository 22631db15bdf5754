//! Compares the result of a simulation with the `expect` section of its scenario file.

use crate::final_state::FinalState;
use crate::score::Score;
use crate::simulation::Simulation;
use ostler_config::scenario::Expect;
use ostler_model::OfferingId;
use std::fmt::Display;

impl Simulation {
    /// Returns a message for each expectation of the scenario that the run does not meet.
    pub fn unmet_expectations(&self) -> Vec<String> {
        let score = Score::from_environment(&self.env);
        let final_state = FinalState::from_environment(&self.env);
        let Expect {
            machines,
            waiting,
            failed,
            launched,
            attempts,
            wait,
            cost,
            evictions,
            available,
            reasons,
        } = &self.scenario.expect;
        let mut unmet = Vec::new();

        for (pool, expected) in machines {
            // The key may name a pool or one of its offerings (kinds of machine), whose ids are `POOL/...`.
            let is_in_pool = |id: &OfferingId| id == pool || id.presumed_pool() == pool.as_str();
            let found: u64 =
                final_state.machines.iter().filter(|(id, _)| is_in_pool(id)).map(|(_, count)| count).sum();
            if found != u64::from(*expected) {
                unmet.push(format!("machines in pool {pool}: {found}, expected {expected}"));
                // If there are too many, show why Ostler keeps them.
                if found > u64::from(*expected) {
                    let groups =
                        self.remaining_machines().into_iter().filter(|group| is_in_pool(&group.offering));
                    unmet.extend(groups.map(|group| format!("  {}", group.reason)));
                }
            }
        }

        let attempts_per_offering =
            self.env.workloads.values().flat_map(|workload_env| workload_env.launch_calls.values());
        let launch_attempts = attempts_per_offering.map(|count| u64::from(*count)).sum();
        unmet.extend(check_at_most("requests waiting", score.waiting, waiting.map(u64::from)));
        unmet.extend(check_at_most(
            "requests failed because of Ostler",
            score.failures_by_ostler,
            failed.map(u64::from),
        ));
        unmet.extend(check_at_most("machines launched", score.machines, launched.map(u64::from)));
        unmet.extend(check_at_most("attempts to launch", launch_attempts, attempts.map(u64::from)));
        unmet.extend(check_at_most("longest wait", score.wait_max, *wait));
        unmet.extend(check_at_most("cost", score.cost, *cost));
        unmet.extend(check_at_most("evictions", score.evictions, evictions.map(u64::from)));

        // Compare with the fewest available pods that each app had after it was first fully available.
        for (app, least) in available {
            let clusters = self.env.workloads.values().filter_map(|workload_env| workload_env.cluster.kube());
            let fewest = clusters
                .filter_map(|cluster| cluster.lowest_available.get(&**app))
                .min()
                .copied()
                .unwrap_or(0);
            if fewest < *least as usize {
                unmet.push(format!("at times only {fewest} pods of {app} ran, expected at least {least}"));
            }
        }

        // Each expected reason code must have occurred in one of Ostler's plans.
        let missing = reasons.iter().filter(|reason| !self.trace.reasons.contains(&***reason));
        unmet.extend(missing.map(|reason| format!("Ostler never gave the reason `{reason}`")));
        unmet
    }
}

/// Returns a message if `found` exceeds `limit`. A limit of `None` means that the scenario sets none.
fn check_at_most<T: PartialOrd + Display>(what: &str, found: T, limit: Option<T>) -> Option<String> {
    let most = limit?;
    (found > most).then(|| format!("{what}: {found}, expected at most {most}"))
}
