//! `wasted`: machines are not launched and removed again, over and over, for the same demand.

use super::Check;
use crate::world::{Site, World};
use ostler_model::{CloudId, EndCause, Millis, OfferingId, WorkloadId};
use std::collections::BTreeMap;

/// From the last fault until what it caused is over: machines that were launched during it may have no use.
const LATER: Millis = Millis::secs(120);

#[derive(Debug, Default)]
pub(super) struct Wasted {
    /// Machines that came in calm times, and have not had work.
    new: BTreeMap<CloudId, (WorkloadId, OfferingId)>,
    /// Those of them that Ostler ended, for each [`demand`].
    removed: BTreeMap<(WorkloadId, OfferingId, Option<usize>), u32>,
    /// How many machines Ostler had ended at the last check.
    ended: usize,
}

impl Check for Wasted {
    fn name(&self) -> &'static str {
        "wasted"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        if !world.is_calm(LATER) {
            self.new.clear();
            self.removed.clear();
            return Ok(());
        }
        for (id, site) in &world.sites {
            for machine in site.machines.iter().filter(|machine| machine.created_at == Some(world.now)) {
                self.new.insert(machine.id.clone(), (id.clone(), machine.pool.clone()));
            }
        }
        if world.ended.len() == std::mem::replace(&mut self.ended, world.ended.len()) {
            return Ok(());
        }
        let ended: Vec<CloudId> =
            self.new.keys().filter(|id| world.ended.contains_key(*id)).cloned().collect();
        for machine in ended {
            let Some((id, pool)) = self.new.remove(&machine) else { continue };
            let Some(site) = world.sites.get(&id).filter(|site| !site.cluster.has_worked(&machine)) else {
                continue;
            };
            // Schedules, `max_age` and `headroom: auto` ask for machines to come and go without work.
            let policy = &site.setup.policy;
            let max_age = policy.kubernetes().and_then(|kube| kube.rules(&pool)?.max_age);
            if max_age.is_some()
                || policy.auto_headroom.is_some()
                || policy.schedule.iter().any(|one| one.pool.is_either(&pool, &pool.presumed_pool().into()))
            {
                continue;
            }
            let most = site.pool(&pool).map_or(0, |pool| pool.max);
            let demand = demand(world, site, world.ended[&machine]);
            let for_this_demand = *self
                .removed
                .entry((id.clone(), pool.clone(), demand))
                .and_modify(|count| *count += 1)
                .or_insert(1);
            let of_pool =
                self.removed.iter().filter(|((workload, other, _), _)| *workload == id && *other == pool);
            let removed: u32 = of_pool.map(|(_, count)| count).sum();
            if for_this_demand > most
                || removed.saturating_sub(most) as usize > requests_that_waited(world, site)
            {
                return Err(format!(
                    "{removed} machines of {pool} were launched, and removed without any work"
                ));
            }
        }
        Ok(())
    }
}

/// Room may come free while the machines for a burst boot. Those that go unused then count apart for each burst, which is
/// known by the number of requests so far. The pod that follows an eviction is no new request.
fn demand(world: &World, site: &Site, cause: EndCause) -> Option<usize> {
    let requests = || site.cluster.served(world.now).len();
    match site.cluster.kube() {
        Some(cluster) if cause == EndCause::Idle => Some(requests().saturating_sub(cluster.evictions)),
        _ => (cause == EndCause::NeverNeeded).then(requests),
    }
}

/// Each may explain one machine that goes unused. A pod that finds room at once, such as that of a small CronJob, explains none.
fn requests_that_waited(world: &World, site: &Site) -> usize {
    let waited = site.cluster.served(world.now).iter().filter(|request| request.waited.0 > 0).count();
    waited + site.cluster.kube().map_or(0, |cluster| cluster.abandoned.len())
}
