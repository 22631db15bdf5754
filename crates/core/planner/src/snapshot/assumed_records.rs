//! Makes up instance records (Ostler's stored state of each machine) for workers that another autoscaler has launched.
//!
//! Shadow mode (a dry run) and `ostler snapshot` have no records of these workers. With assumed records, a plan can
//! also show which workers Ostler would remove. Shadow mode never commits the assumed records. In the code, `cloud` is
//! the provider's id of a machine, and a *listing* is a provider's list of its machines.

use crate::polars::snapshot_view::SnapshotView;
use crate::snapshot::Snapshot;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{CloudId, CloudInstance, CloudPhase, InstanceId, Millis, Node, NodeKind, Offering};

impl Snapshot {
    /// Adds a record for each worker that has none, as if Ostler had launched it. Kubernetes does not need this,
    /// because its plans can refer to any node that a provider lists.
    #[must_use]
    pub fn with_assumed_workers(mut self) -> Self {
        self.list_unlisted_workers();
        let records = self.view().assumed_records();
        self.memory.serial = records.last().map_or(self.memory.serial, Instance::serial);
        self.instances.extend(records);
        self
    }

    /// Adds a machine to the listings for each worker node that no provider lists. The workers of Ray's own autoscaler
    /// lack Ostler's tags, so most providers do not list them.
    fn list_unlisted_workers(&mut self) {
        let Some(state) = self.state.as_ref().and_then(|observed| observed.result.as_ref().ok()) else {
            return;
        };
        let machines = self.listings.values().flat_map(|listing| listing.result.iter().flatten());
        let mut listed: BTreeSet<CloudId> = machines.map(|machine| machine.id.clone()).collect();

        let mut workers: Vec<&Node> = state.nodes.iter().filter(|node| is_live_worker_node(node)).collect();
        workers.sort_by_key(|node| &node.id);
        for node in workers {
            let Some(offering) =
                self.offerings.iter().find(|offering| node.offering.as_ref() == Some(&offering.id))
            else {
                continue;
            };
            if let Some(Ok(machines)) =
                self.listings.get_mut(&offering.pool.provider).map(|listing| &mut listing.result)
                && listed.insert(machine_id(node))
            {
                machines.push(assumed_machine(node, offering));
            }
        }
    }
}

impl SnapshotView<'_> {
    /// Calls `respond` with this view. In shadow mode, the view also has assumed records for the listed workers.
    pub(crate) fn with_assumed_records<T>(&self, respond: impl FnOnce(&SnapshotView<'_>) -> T) -> T {
        if !self.policy.is_shadow() {
            return respond(self);
        }
        let assumed = self.assumed_records();
        let instances = self.instances.iter().copied().chain(&assumed).collect();
        respond(&SnapshotView { instances, ..*self })
    }

    /// Creates records for the listed workers that have none, oldest first.
    fn assumed_records(&self) -> Vec<Instance> {
        let Some(observed) = self.state else { return Vec::new() };
        let mut workers: Vec<&Node> = observed
            .result
            .iter()
            .flat_map(|state| state.nodes.iter())
            .filter(|node| is_live_worker_node(node))
            .collect();
        workers.sort_by_key(|node| &node.id);
        let nodes: BTreeMap<CloudId, &Node> =
            workers.into_iter().map(|node| (machine_id(node), node)).collect();

        // Backdate the records, because the planner applies an observation only to records that are older than it.
        let since = observed.at - Millis::secs(1);
        let highest_serial =
            self.instances.iter().map(|record| record.serial()).fold(self.memory.serial, u64::max);
        let mut records = Vec::new();
        for (serial, machine) in (highest_serial + 1..).zip(self.unrecorded_workers()) {
            let id = InstanceId::new(machine.id.as_str());
            let name = machine.launched_for.as_ref().map(|(name, _)| name);
            let mut record = Instance::adopted(
                id,
                serial,
                machine.offering.clone(),
                machine.kind,
                machine.id.clone(),
                since,
            )
            .with_name(name);
            if let Some(node) = nodes.get(&machine.id) {
                // `NodeUp` is legal for every adopted record, so the result can be ignored.
                let _ = record.transition(&Event::NodeUp { node: node.id.clone() }, since);
            }
            records.push(record);
        }
        records
    }

    /// The listed workers that have no record, oldest first. Machines that are stopping or lack proof of ownership are
    /// left out.
    fn unrecorded_workers(&self) -> Vec<&CloudInstance> {
        let unowned = self.unowned_machines();
        let mut excluded: BTreeSet<&CloudId> =
            self.instances.iter().filter_map(|record| record.state().cloud_id()).collect();
        excluded.extend(unowned.iter().map(|machine| &machine.cloud));

        let mut machines: Vec<&CloudInstance> = self.machines().map(|(_, machine)| machine).collect();
        machines.sort_by_key(|machine| (machine.created_at, &machine.id, &machine.offering));

        let mut workers = Vec::new();
        for machine in machines {
            let is_live_worker = machine.kind == NodeKind::Worker && machine.phase != CloudPhase::Stopping;
            // Inserting the id also skips a second machine with the same id.
            if is_live_worker && excluded.insert(&machine.id) {
                workers.push(machine);
            }
        }
        workers
    }
}

fn is_live_worker_node(node: &Node) -> bool {
    !node.head && node.status.is_up()
}

/// The id of the node's machine. The node's own id is used if it reports none.
fn machine_id(node: &Node) -> CloudId {
    node.cloud.clone().unwrap_or_else(|| CloudId::new(node.id.as_str()))
}

/// Makes up the listing entry of the machine on which a node runs.
fn assumed_machine(node: &Node, offering: &Offering) -> CloudInstance {
    CloudInstance {
        id: machine_id(node),
        workload: offering.pool.workload.clone(),
        offering: offering.id.clone(),
        launched_for: None,
        kind: NodeKind::Worker,
        phase: CloudPhase::Running,
        notice: None,
        slice: None,
        // Membership in a named group counts as proof of ownership. Claim it, because the node is in the cluster, which
        // is proof enough.
        in_named_group: true,
        joined_as: None,
        outdated: None,
        termination_blocker: None,
        created_at: None,
        address: node.address.clone(),
    }
}
