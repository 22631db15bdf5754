//! A shadow and `ostler snapshot` have no records of the workers that another autoscaler has launched. They assume some,
//! so that a plan also says which workers would go. A shadow never commits these.

use crate::polars::target_status::TargetStatus;
use crate::snapshot::Snapshot;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{CloudId, CloudInstance, CloudPhase, InstanceId, Millis, Node, NodeKind, Offering};

impl Snapshot {
    /// Adds a running record for each worker of the offerings that has none. Not for Kubernetes, whose plans can name any
    /// node that a provider lists.
    #[must_use]
    pub fn with_all_workers_as_ours(mut self) -> Self {
        self.list_unlisted_workers();
        let records = self.target_status().assumed_records();
        self.memory.serial = records.last().map_or(self.memory.serial, Instance::serial);
        self.instances.extend(records);
        self
    }

    /// The workers of Ray's own autoscaler lack Ostler's tags, so most providers do not list them.
    fn list_unlisted_workers(&mut self) {
        let Some(state) = self.state.as_ref().and_then(|observed| observed.result.as_ref().ok()) else {
            return;
        };
        let machines = self.listings.values().flat_map(|listing| listing.result.iter().flatten());
        let mut listed: BTreeSet<CloudId> = machines.map(|machine| machine.id.clone()).collect();

        let mut workers: Vec<&Node> = state.nodes.iter().filter(|node| is_worker(node)).collect();
        workers.sort_by_key(|node| &node.id);
        for node in workers {
            let Some(offering) =
                self.offerings.iter().find(|offering| node.pool.as_ref() == Some(&offering.id))
            else {
                continue;
            };
            if let Some(Ok(machines)) =
                self.listings.get_mut(&offering.pool.provider).map(|listing| &mut listing.result)
                && listed.insert(machine_id(node))
            {
                machines.push(machine_under(node, offering));
            }
        }
    }
}

impl TargetStatus<'_> {
    /// Answers as if a shadow had launched the listed workers itself.
    pub(crate) fn with_assumed_records<T>(&self, answer: impl FnOnce(&TargetStatus<'_>) -> T) -> T {
        if !self.policy.is_shadow() {
            return answer(self);
        }
        let assumed = self.assumed_records();
        let instances = self.instances.iter().copied().chain(&assumed).collect();
        answer(&TargetStatus { instances, ..*self })
    }

    /// Records for the listed workers that have none, oldest first.
    fn assumed_records(&self) -> Vec<Instance> {
        let Some(observed) = self.state else { return Vec::new() };
        let mut workers: Vec<&Node> = observed
            .result
            .iter()
            .flat_map(|state| state.nodes.iter())
            .filter(|node| is_worker(node))
            .collect();
        workers.sort_by_key(|node| &node.id);
        let nodes: BTreeMap<CloudId, &Node> =
            workers.into_iter().map(|node| (machine_id(node), node)).collect();

        // An observation says something only about records that are older.
        let since = observed.at - Millis::secs(1);
        let newest = self.instances.iter().map(|record| record.serial()).fold(self.memory.serial, u64::max);
        let mut records = Vec::new();
        for (serial, machine) in (newest + 1..).zip(self.unrecorded_workers()) {
            let id = InstanceId::new(machine.id.as_str());
            let name = machine.launched_for.as_ref().map(|(name, _)| name);
            let mut record =
                Instance::adopted(id, serial, machine.pool.clone(), machine.kind, machine.id.clone(), since)
                    .named(name);
            if let Some(node) = nodes.get(&machine.id) {
                // This is legal for every new record.
                let _ = record.transition(&Event::NodeUp { node: node.id.clone() }, since);
            }
            records.push(record);
        }
        records
    }

    fn unrecorded_workers(&self) -> Vec<&CloudInstance> {
        let unowned = self.unowned();
        let recorded = self.instances.iter().filter_map(|record| record.state().cloud());
        let mut taken: BTreeSet<&CloudId> = recorded.chain(unowned.iter().map(|one| &one.cloud)).collect();

        let mut machines: Vec<&CloudInstance> = self.machines().map(|(_, machine)| machine).collect();
        machines.sort_by_key(|machine| (machine.created_at, &machine.id, &machine.pool));
        machines.retain(|machine| {
            machine.kind == NodeKind::Worker
                && machine.phase != CloudPhase::Stopping
                && taken.insert(&machine.id)
        });
        machines
    }
}

fn is_worker(node: &Node) -> bool {
    !node.head && node.status.is_up()
}

fn machine_id(node: &Node) -> CloudId {
    node.cloud.clone().unwrap_or_else(|| CloudId::new(node.id.as_str()))
}

fn machine_under(node: &Node, offering: &Offering) -> CloudInstance {
    CloudInstance {
        id: machine_id(node),
        workload: offering.pool.workload.clone(),
        pool: offering.id.clone(),
        launched_for: None,
        kind: NodeKind::Worker,
        phase: CloudPhase::Running,
        notice: None,
        slice: None,
        // The node is in the cluster, which is all the proof of ownership that is needed.
        in_named_group: true,
        joined_as: None,
        outdated: None,
        cannot_end: None,
        created_at: None,
        address: node.address.clone(),
    }
}
