//! What the store and the providers say about machines while no Ostler runs, for `ostler down` and `ostler adopt`.

use crate::clients::connections::Connections;
use crate::clock::now;
use crate::error::DaemonError;
use crate::run::store_writer::{decode, encode};
use ostler_engine::Setup;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, CloudInstance, Observed, OfferingId, WorkloadId, WorkloadState};
use ostler_planner::{Action, Listings, Memory, Snapshot, TargetStatus, UnownedMachine};
use ostler_store::{Store, Term};

/// The records of the configured workloads, and one listing of each provider.
#[derive(Debug)]
pub struct Inventory {
    workloads: Vec<Stored>,
    listings: Listings,
}

#[derive(Debug)]
struct Stored {
    setup: Setup,
    version: u64,
    records: Vec<Instance>,
    memory: Memory,
}

impl Inventory {
    /// Reads the store and lists every provider.
    ///
    /// # Errors
    /// The store cannot be read, or a provider cannot be listed.
    pub async fn take(store: &dyn Store, connections: &Connections) -> Result<Self, DaemonError> {
        let mut workloads = Vec::new();
        for setup in connections.setups() {
            let stored = store.load(&setup.workload)?;
            let (records, memory) = decode(&setup.workload, &stored);
            workloads.push(Stored { setup, version: stored.version, records, memory });
        }
        let (at, mut listings) = (now(), Listings::new());
        for (id, mut listing) in connections.list_all().await? {
            let records = workloads.iter().flat_map(|stored| &stored.records);
            ostler_engine::add_own_strays(&mut listing.instances, listing.strays, records);
            listings.insert(id, Observed { at, result: Ok(listing.instances) });
        }
        Ok(Self { workloads, listings })
    }

    /// The listed machines of configured workloads that an Ostler has launched, with or without proof of ownership, or
    /// that an operator has adopted.
    pub fn launched(&self) -> impl Iterator<Item = &CloudInstance> {
        let listed = self.listings.values().flat_map(|listing| listing.result.iter().flatten());
        listed.filter(|machine| {
            let stored = self.stored(&machine.workload);
            stored
                .is_some_and(|stored| machine.launched_for.is_some() || stored.memory.is_adopted(&machine.id))
        })
    }

    /// The records of all workloads.
    pub fn records(&self) -> impl Iterator<Item = (&WorkloadId, &Instance)> {
        self.workloads.iter().flat_map(|one| one.records.iter().map(|record| (&one.setup.workload, record)))
    }

    /// The machines without proof of ownership. The cluster is not asked, so their nodes may still provide it.
    pub fn unowned(&self) -> Vec<(WorkloadId, UnownedMachine)> {
        let of = |stored: &Stored| {
            let workload = stored.setup.workload.clone();
            stored
                .status(&self.listings)
                .unowned()
                .into_iter()
                .map(move |machine| (workload.clone(), machine))
        };
        self.workloads.iter().flat_map(of).collect()
    }

    /// The machines that waited for an operator when Ostler stopped, with their pools.
    pub fn held(&self) -> Vec<(WorkloadId, CloudId, OfferingId)> {
        let mut held = Vec::new();
        for stored in &self.workloads {
            let status = stored.status(&self.listings);
            let machines = status.held().filter(|(cloud, _)| !stored.memory.is_adopted(cloud));
            held.extend(
                machines.map(|(cloud, pool)| (stored.setup.workload.clone(), cloud.clone(), pool.clone())),
            );
        }
        held
    }

    /// Writes to the store that an operator has adopted a machine.
    ///
    /// # Errors
    /// The workload has no such machine, or the store cannot be written.
    pub fn adopt(
        &mut self,
        store: &mut dyn Store,
        term: Term,
        connections: &Connections,
        (workload, machine): (&WorkloadId, &CloudId),
    ) -> Result<(), DaemonError> {
        let failed =
            |why: &str| DaemonError::Unusable(format!("cannot adopt {machine}: {why} [OSTLER-D017]"));
        let stored = self.workloads.iter_mut().find(|one| one.setup.workload == *workload);
        let stored = stored.ok_or_else(|| failed("there is no such workload"))?;
        let plan = stored.status(&self.listings).act(&Action::Adopt(machine.clone())).map_err(failed)?;
        let commit = encode(workload, stored.version, term, &plan, &connections.wording(workload, &plan));
        stored.version = store.commit(&commit).map_err(|error| failed(&error.to_string()))?;
        if let Some(memory) = plan.memory {
            stored.memory = memory;
        }
        Ok(())
    }

    /// What the planner would be shown of a workload whose cluster is in this state.
    pub(crate) fn snapshot(&self, workload: &WorkloadId, state: WorkloadState) -> Option<Snapshot> {
        let stored = self.stored(workload)?;
        let mut listings = self.listings.clone();
        for machines in listings.values_mut().flat_map(|listing| &mut listing.result) {
            machines.retain(|machine| machine.workload == *workload);
        }
        let at = now();
        Some(Snapshot {
            now: at,
            workload: workload.clone(),
            policy: stored.setup.policy.clone(),
            offerings: stored.setup.offerings.clone(),
            state: Some(Observed { at, result: Ok(state) }),
            listings,
            reports: Vec::new(),
            instances: stored.records.clone(),
            memory: stored.memory.clone(),
        })
    }

    fn stored(&self, workload: &WorkloadId) -> Option<&Stored> {
        self.workloads.iter().find(|one| one.setup.workload == *workload)
    }
}

impl Stored {
    fn status<'a>(&'a self, listings: &'a Listings) -> TargetStatus<'a> {
        TargetStatus {
            now: now(),
            workload: &self.setup.workload,
            policy: &self.setup.policy,
            offerings: &self.setup.offerings,
            memory: &self.memory,
            instances: self.records.iter().collect(),
            listings,
            state: None,
        }
    }
}
