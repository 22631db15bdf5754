//! How a world ended, so that a run with a crash can be laid beside one without.

use crate::check;
use crate::cluster::Progress;
use crate::world::World;
use ostler_lifecycle::Instance;
use ostler_model::OfferingId;
use std::collections::BTreeMap;
use std::fmt;

/// What must be the same at the end, whatever happened on the way.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct End {
    /// Nodes of workers that are up, pool by pool.
    pub workers: BTreeMap<OfferingId, u64>,
    /// Machines, pool by pool.
    pub machines: BTreeMap<OfferingId, u64>,
    /// Machines that no record owns.
    pub unowned: u64,
    /// Records that are not final and have no machine.
    pub empty: u64,
    /// Requests that wait.
    pub waiting: u64,
    /// Requests that failed since Ostler ended their machine.
    pub failures_by_us: u64,
}

impl End {
    /// The end of a world as it is.
    pub fn of(world: &World) -> Self {
        let mut end = Self::default();
        for site in world.sites.values() {
            end.workers.extend(site.cluster.workers(world.now));
            for machine in &site.machines {
                *end.machines.entry(machine.pool.clone()).or_insert(0) += 1;
                end.unowned += u64::from(check::record_of(site, machine).is_none());
            }
            let exists = |i: &&Instance| {
                let cloud = i.state().cloud();
                cloud.is_some_and(|cloud| site.machines.iter().any(|machine| machine.id == *cloud))
            };
            let open = site.records.values().filter(|i| !i.state().name().is_final());
            end.empty += open.filter(|i| !exists(i)).count() as u64;
            let served = site.cluster.served(world.now);
            end.waiting += served.iter().filter(|one| one.progress == Progress::Waiting).count() as u64;
            end.failures_by_us += site
                .cluster
                .killed()
                .iter()
                .filter(|killed| killed.by_us.is_some())
                .map(|k| k.work)
                .sum::<u64>();
        }
        end
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "workers {:?}, machines {:?}, {} unowned, {} records without machine, {} waiting, {} failed by us",
            self.workers, self.machines, self.unowned, self.empty, self.waiting, self.failures_by_us
        )
    }
}
