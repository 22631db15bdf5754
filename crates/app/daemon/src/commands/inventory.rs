//! Reads the store and lists the providers once, without running the main loop. `ostler down` and `ostler adopt` use
//! the resulting [`Inventory`] to find out which machines exist, and which of them belong to Ostler.
//!
//! The store has an *instance record* for each machine that Ostler manages. Tags alone do not prove that a listed
//! machine is this cluster's, because another cluster may use the same ones. Ostler leaves a machine without such proof
//! alone until an operator *adopts* it with `ostler adopt`.

use crate::clients::connections::Connections;
use crate::clock::now;
use crate::error::DaemonError;
use crate::run::store_writer::{build_commit, decode_records};
use ostler_engine::WorkloadSetup;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, CloudInstance, Observed, Offering, OfferingId, WorkloadId, WorkloadState};
use ostler_planner::{Action, Listings, Memory, Snapshot, SnapshotView, UnownedMachine};
use ostler_store::{Store, Term};

/// The stored state of each configured workload, and one listing of each provider.
#[derive(Debug)]
pub struct Inventory {
    workloads: Vec<StoredWorkload>,
    listings: Listings,
}

/// The configuration of one workload, and what the store holds for it.
#[derive(Debug)]
struct StoredWorkload {
    setup: WorkloadSetup,
    /// The offerings that the planner needs, including all that have records or machines.
    offerings: Vec<Offering>,
    /// The version of the stored records, which the next commit must name.
    version: u64,
    records: Vec<Instance>,
    /// The planner's state, which includes the machines that an operator has adopted.
    memory: Memory,
}

impl Inventory {
    /// Reads the store and lists every provider.
    ///
    /// # Errors
    /// The store cannot be read, or a provider cannot be listed.
    pub async fn load(store: &dyn Store, connections: &Connections) -> Result<Self, DaemonError> {
        let mut workloads = Vec::new();
        for setup in connections.setups() {
            let stored = store.load(&setup.workload)?;
            let (records, memory) = decode_records(&setup.workload, &stored);
            workloads.push(StoredWorkload {
                setup,
                offerings: Vec::new(),
                version: stored.version,
                records,
                memory,
            });
        }

        let at = now();
        let mut listings = Listings::new();
        for (id, mut listing) in connections.list_all().await? {
            // Strays have the right tags, but are in an unexpected place, such as another Auto Scaling group. One
            // counts only if a record shows that Ostler launched it.
            let records = workloads.iter().flat_map(|stored| &stored.records);
            ostler_engine::add_own_strays(&mut listing.instances, listing.strays, records);
            listings.insert(id, Observed { at, result: Ok(listing.instances) });
        }

        // A pool with `requirements` has only one offering so far. Its shortlist has those of all machines.
        for stored in &mut workloads {
            stored.offerings = stored.snapshot(&listings, None).offerings;
        }
        Ok(Self { workloads, listings })
    }

    /// The listed machines of configured workloads that some Ostler has launched, with or without proof of ownership,
    /// or that an operator has adopted.
    pub fn launched_machines(&self) -> impl Iterator<Item = &CloudInstance> {
        let listed = self.listings.values().flat_map(|listing| listing.result.iter().flatten());
        listed.filter(|machine| {
            let Some(stored) = self.workload(&machine.workload) else { return false };
            machine.launched_for.is_some() || stored.memory.is_adopted(&machine.id)
        })
    }

    /// The instance records of all workloads.
    pub fn records(&self) -> impl Iterator<Item = (&WorkloadId, &Instance)> {
        self.workloads
            .iter()
            .flat_map(|stored| stored.records.iter().map(|record| (&stored.setup.workload, record)))
    }

    /// The machines for which there is no proof that they belong to their workload. The workload's cluster is not
    /// observed here, so their nodes may still provide that proof.
    pub fn unowned_machines(&self) -> Vec<(WorkloadId, UnownedMachine)> {
        let mut unowned = Vec::new();
        for stored in &self.workloads {
            for machine in stored.planner_view(&self.listings).unowned_machines() {
                unowned.push((stored.setup.workload.clone(), machine));
            }
        }
        unowned
    }

    /// The machines that have a record, but that the last plan would not terminate or set up again because they may be
    /// working in another cluster. Those that have been adopted since are left out. Each comes with its workload and
    /// its offering (its kind of machine).
    pub fn held_machines(&self) -> Vec<(WorkloadId, CloudId, OfferingId)> {
        let mut held = Vec::new();
        for stored in &self.workloads {
            for (machine, offering) in stored.planner_view(&self.listings).machines_awaiting_adoption() {
                if !stored.memory.is_adopted(machine) {
                    held.push((stored.setup.workload.clone(), machine.clone(), offering.clone()));
                }
            }
        }
        held
    }

    /// Commits to the store that an operator has adopted a machine. The caller must be the store's leader, with the
    /// fencing token `term`.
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
        let cannot_adopt =
            |why: &str| DaemonError::Unusable(format!("cannot adopt {machine}: {why} [OSTLER-D017]"));
        let Some(stored) = self.workloads.iter_mut().find(|stored| stored.setup.workload == *workload) else {
            return Err(cannot_adopt("there is no such workload"));
        };

        let plan = stored
            .planner_view(&self.listings)
            .plan_action(&Action::Adopt(machine.clone()))
            .map_err(cannot_adopt)?;
        let commit =
            build_commit(workload, stored.version, term, &plan, &connections.plan_formatter(workload, &plan));

        // Keep the inventory in step with the store, so that the next adoption builds on this one.
        stored.version = store.commit(&commit).map_err(|error| cannot_adopt(&error.to_string()))?;
        if let Some(memory) = plan.memory {
            stored.memory = memory;
        }
        Ok(())
    }

    /// The complete input of the planner for a workload whose cluster was observed as `state`. `None` if the workload
    /// is not configured.
    pub(crate) fn snapshot(&self, workload: &WorkloadId, state: WorkloadState) -> Option<Snapshot> {
        Some(self.workload(workload)?.snapshot(&self.listings, Some(state)))
    }

    fn workload(&self, id: &WorkloadId) -> Option<&StoredWorkload> {
        self.workloads.iter().find(|stored| stored.setup.workload == *id)
    }
}

impl StoredWorkload {
    /// The planner's input for this workload. `state` is the observation of its cluster, if there is one.
    fn snapshot(&self, listings: &Listings, state: Option<WorkloadState>) -> Snapshot {
        let workload = &self.setup.workload;
        let mut listings = listings.clone();
        for machines in listings.values_mut().flat_map(|listing| &mut listing.result) {
            machines.retain(|machine| machine.workload == *workload);
        }

        let at = now();
        let mut snapshot = Snapshot {
            now: at,
            workload: workload.clone(),
            policy: self.setup.policy.clone(),
            offerings: Vec::new(),
            state: state.map(|state| Observed { at, result: Ok(state) }),
            listings,
            reports: Vec::new(),
            instances: self.records.clone(),
            memory: self.memory.clone(),
            last_search: None,
        };
        snapshot.offerings = self.setup.shortlist(&snapshot);
        snapshot
    }

    /// The planner's view of this workload without an observation of its cluster, for queries and operators' actions.
    fn planner_view<'a>(&'a self, listings: &'a Listings) -> SnapshotView<'a> {
        SnapshotView {
            now: now(),
            workload: &self.setup.workload,
            policy: &self.setup.policy,
            offerings: &self.offerings,
            memory: &self.memory,
            instances: self.records.iter().collect(),
            listings,
            state: None,
        }
    }
}
