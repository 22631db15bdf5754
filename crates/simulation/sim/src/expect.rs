//! What a scenario expects of its end.

use crate::end::End;
use crate::score::Score;
use crate::simulation::Simulation;
use ostler_config::scenario::Expect;
use ostler_model::OfferingId;
use std::fmt::Display;

impl Simulation {
    /// What is not as the scenario's `expect` says, a line each.
    pub fn unmet(&self) -> Vec<String> {
        let (score, end) = (Score::of(&self.world), End::of(&self.world));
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
            let is_of_it = |id: &OfferingId| id == pool || id.presumed_pool() == pool.as_str();
            let found: u64 = end.machines.iter().filter(|(id, _)| is_of_it(id)).map(|(_, count)| count).sum();
            if found != u64::from(*expected) {
                unmet.push(format!("machines in pool {pool}: {found}, expected {expected}"));
                if found > u64::from(*expected) {
                    let groups = self.remaining().into_iter().filter(|group| is_of_it(&group.pool));
                    unmet.extend(groups.map(|group| format!("  {}", group.why)));
                }
            }
        }
        let all = |count: Option<u32>| count.map(u64::from);
        unmet.extend(above("requests waiting", score.waiting, all(*waiting)));
        unmet.extend(above("requests failed because of Ostler", score.failures_by_us, all(*failed)));
        unmet.extend(above("machines launched", score.machines, all(*launched)));
        let asked = self.world.sites.values().flat_map(|site| site.asked.values());
        let asked = asked.map(|count| u64::from(*count)).sum();
        unmet.extend(above("attempts to launch", asked, all(*attempts)));
        unmet.extend(above("longest wait", score.wait_max, *wait));
        unmet.extend(above("cost", score.cost, *cost));
        unmet.extend(above("evictions", score.evictions, all(*evictions)));
        for (app, least) in available {
            let clusters = self.world.sites.values().filter_map(|site| site.cluster.kube());
            let fewest = clusters.filter_map(|cluster| cluster.fewest.get(&**app)).min().map_or(0, |n| *n);
            if fewest < *least as usize {
                unmet.push(format!("at times only {fewest} pods of {app} ran, expected at least {least}"));
            }
        }
        let missing = reasons.iter().filter(|reason| !self.trace.reasons.contains(&***reason));
        unmet.extend(missing.map(|reason| format!("Ostler never gave the reason `{reason}`")));
        unmet
    }
}

fn above<T: PartialOrd + Display>(what: &str, found: T, most: Option<T>) -> Option<String> {
    let most = most.filter(|most| found > *most)?;
    Some(format!("{what}: {found}, expected at most {most}"))
}
