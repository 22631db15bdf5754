//! Replays the steps of a plan on the instance records of its snapshot. An instance record is Ostler's stored state of
//! one machine, and the snapshot is the input from which the plan was made.
//!
//! The replay verifies that every step is a legal transition, and that the plan commits exactly the records that its
//! steps lead to. The invariants then inspect the records before and after the plan.
//!
//! A *workload* is one autoscaled cluster, and a *listing* is the machines that a provider reports. `cloud` is the
//! provider's id of a machine, and an *offering* is one kind of machine of a pool.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State, StateName};
use ostler_model::{
    CloudId, CloudInstance, InstanceId, Node, NodeId, Offering, OfferingId, TerminationNotice, WorkloadState,
};
use ostler_planner::{Memory, Plan, Snapshot, Step};

/// Identifies a listed machine. Machine ids are unique only within a provider, so the key includes the offering.
pub(crate) type MachineKey<'a> = (&'a CloudId, &'a OfferingId);

/// A plan with the records before and after it, and indexes of the snapshot.
pub(crate) struct ReplayedPlan<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) plan: &'a Plan,
    /// The records in the snapshot.
    pub(crate) before: BTreeMap<&'a InstanceId, &'a Instance>,
    /// The records after all steps.
    pub(crate) after: BTreeMap<InstanceId, Instance>,
    /// For each of the plan's steps, the state of its record before the step. `None` if the step creates the record.
    states_before_steps: Vec<Option<State>>,
    /// The observed state of the workload. `None` if the workload has not been polled successfully.
    pub(crate) state: Option<&'a WorkloadState>,
    /// The observed nodes.
    pub(crate) nodes: BTreeMap<&'a NodeId, &'a Node>,
    /// The machines of all successful listings.
    pub(crate) machines: BTreeMap<MachineKey<'a>, &'a CloudInstance>,
    /// The termination notices of the listed machines.
    notices: BTreeMap<MachineKey<'a>, &'a TerminationNotice>,
    /// The machine ids that the observed nodes report.
    pub(crate) node_machine_ids: BTreeSet<&'a CloudId>,
}

/// A step of the plan that applies an event to an existing record.
#[derive(Clone, Copy)]
pub(crate) struct Transition<'a> {
    pub(crate) step: &'a Step,
    pub(crate) event: &'a Event,
    /// The state of the record before the step.
    pub(crate) from: &'a State,
}

impl<'a> ReplayedPlan<'a> {
    /// Applies the plan's steps to the records of the snapshot.
    ///
    /// # Errors
    /// Returns a message if a step is illegal, or if the records that the plan commits do not match its steps.
    pub(crate) fn new(snapshot: &'a Snapshot, plan: &'a Plan) -> Result<Self, String> {
        let changed: BTreeMap<_, _> = plan.changed.iter().map(|record| (record.id(), record)).collect();
        let before = snapshot.instances.iter().map(|record| (record.id(), record)).collect();
        let mut after: BTreeMap<_, _> =
            snapshot.instances.iter().map(|record| (record.id().clone(), record.clone())).collect();

        let mut states_before_steps = Vec::new();
        for step in &plan.steps {
            states_before_steps.push(after.get(&step.instance).map(|record| record.state().clone()));
            replay_step(snapshot, &changed, &mut after, step)?;
        }
        // `changed` has the records that the plan writes to the store. Each must equal the result of the replay.
        for (id, record) in &changed {
            if after.get(*id) != Some(*record) {
                return Err(format!("the record of {id} is not what its steps lead to"));
            }
        }
        check_no_record_is_lost(plan, &changed, &after)?;

        let state = snapshot.state.as_ref().and_then(|observation| observation.result.as_ref().ok());
        let nodes = state.into_iter().flat_map(|state| state.nodes.iter());
        Ok(Self {
            snapshot,
            plan,
            before,
            after,
            states_before_steps,
            state,
            nodes: nodes.clone().map(|node| (&node.id, node)).collect(),
            machines: listed_machines(snapshot)
                .map(|machine| ((&machine.id, &machine.offering), machine))
                .collect(),
            notices: listed_machines(snapshot)
                .filter_map(|machine| Some(((&machine.id, &machine.offering), machine.notice.as_ref()?)))
                .collect(),
            node_machine_ids: nodes.filter_map(|node| node.cloud.as_ref()).collect(),
        })
    }

    /// Whether the deadline of `ostler down` has passed. From then on, machines are terminated whatever runs on them.
    pub(crate) fn shutdown_is_due(&self) -> bool {
        self.snapshot.policy.shutdown.is_some_and(|deadline| deadline <= self.snapshot.now)
    }

    /// The planner's state after the plan.
    pub(crate) fn memory_after(&self) -> &'a Memory {
        self.plan.memory.as_ref().unwrap_or(&self.snapshot.memory)
    }

    /// The machine of a record, if it is listed.
    pub(crate) fn machine(&self, record: &Instance) -> Option<&'a CloudInstance> {
        self.machines.get(&(record.state().cloud_id()?, record.offering())).copied()
    }

    /// Whether an observed node runs on the machine.
    pub(crate) fn has_node(&self, machine: &CloudInstance) -> bool {
        if self.node_machine_ids.contains(&machine.id) {
            return true;
        }
        // A Ray worker that reports no machine id is matched by its address.
        self.snapshot.policy.ray().is_some()
            && !machine.address.is_empty()
            && self
                .nodes
                .values()
                .any(|node| node.cloud.is_none() && !node.head && node.address == machine.address)
    }

    /// The termination notice of a record's machine, if it has one.
    pub(crate) fn notice(&self, record: &Instance) -> Option<&'a TerminationNotice> {
        self.notices.get(&(record.state().cloud_id()?, record.offering())).copied()
    }

    /// Whether the node's machine has a termination notice.
    pub(crate) fn node_has_notice(&self, node: &Node) -> bool {
        node.cloud.as_ref().is_some_and(|cloud| self.notices.keys().any(|(machine, _)| *machine == cloud))
    }

    /// Looks up a configured offering.
    pub(crate) fn offering(&self, id: &OfferingId) -> Option<&'a Offering> {
        self.snapshot.offerings.iter().find(|offering| offering.id == *id)
    }

    /// The configured offerings, followed by those that are no longer configured but that the planner still remembers.
    pub(crate) fn all_offerings(&self) -> impl Iterator<Item = &'a Offering> {
        let configured: BTreeSet<&OfferingId> =
            self.snapshot.offerings.iter().map(|offering| &offering.id).collect();
        let known = self.snapshot.memory.known_offerings.values();
        self.snapshot.offerings.iter().chain(known.filter(move |offering| !configured.contains(&offering.id)))
    }

    /// The plan's steps in order, except those that create a record.
    pub(crate) fn transitions(&self) -> impl Iterator<Item = Transition<'_>> {
        let steps = self.plan.steps.iter().zip(&self.states_before_steps);
        steps.filter_map(|(step, from)| {
            Some(Transition { step, event: step.event.as_ref()?, from: from.as_ref()? })
        })
    }

    /// The records that the plan creates.
    pub(crate) fn new_records(&self) -> impl Iterator<Item = &Instance> {
        self.after.values().filter(|record| !self.before.contains_key(record.id()))
    }
}

/// The machines of all successful listings in the snapshot.
pub(crate) fn listed_machines(snapshot: &Snapshot) -> impl Iterator<Item = &CloudInstance> {
    snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten())
}

/// Checks that the plan deletes (`forgotten`) only records in a final state, which is terminated or failed to launch,
/// and commits every other record that it has a step for. Losing a record would leak its machine.
fn check_no_record_is_lost(
    plan: &Plan,
    changed: &BTreeMap<&InstanceId, &Instance>,
    after: &BTreeMap<InstanceId, Instance>,
) -> Result<(), String> {
    let forgotten: BTreeSet<&InstanceId> = plan.forgotten.iter().collect();
    for id in &forgotten {
        if after.get(*id).is_none_or(|record| !record.state().name().is_final()) {
            return Err(format!("{id} would be forgotten before it is terminated"));
        }
    }
    for step in &plan.steps {
        if !changed.contains_key(&step.instance) && !forgotten.contains(&step.instance) {
            return Err(format!("{} has steps, and its record is not written", step.instance));
        }
    }
    Ok(())
}

/// Applies one step to `records`. A step without an event creates its record.
fn replay_step(
    snapshot: &Snapshot,
    changed: &BTreeMap<&InstanceId, &Instance>,
    records: &mut BTreeMap<InstanceId, Instance>,
    step: &Step,
) -> Result<(), String> {
    let id = &step.instance;
    let Some(event) = &step.event else {
        if records.contains_key(id) {
            return Err(format!("{id} is made twice"));
        }
        let committed =
            changed.get(id).ok_or_else(|| format!("{id} is made, and is not among the records"))?;
        records.insert(id.clone(), initial_record(committed, snapshot)?);
        return Ok(());
    };

    let record = records.get_mut(id).ok_or_else(|| format!("{id} has no record for {event}"))?;
    // The provider may have launched another offering of the same pool, such as an alternative spot type. The record
    // takes that offering only if the provider's listing confirms it.
    if let Event::Allocated { cloud } = event
        && step.offering != *record.offering()
        && step.offering.presumed_pool() == record.offering().presumed_pool()
        && listed_machines(snapshot).any(|machine| machine.id == *cloud && machine.offering == step.offering)
    {
        record.correct_offering(step.offering.clone());
    }
    record.transition(event, snapshot.now).map_err(|error| error.to_string())
}

/// Reconstructs a new record as it was before the plan's transitions, from the version that the plan commits. A record
/// begins as a queued launch, or as allocated if Ostler found (adopted) an existing machine.
fn initial_record(committed: &Instance, snapshot: &Snapshot) -> Result<Instance, String> {
    let id = committed.id().clone();
    let serial = committed.serial();
    let offering = committed.offering().clone();
    let first_state = committed.history().first().map(|entry| entry.state);
    match (first_state, committed.launch_cause(), committed.state().cloud_id()) {
        (Some(StateName::Queued), Some(cause), _) => {
            Ok(Instance::queued(id, serial, offering, cause, snapshot.now))
        }
        (Some(StateName::Allocated), None, Some(cloud)) => {
            Ok(Instance::adopted(id, serial, offering, committed.kind(), cloud.clone(), snapshot.now)
                .with_name(Some(committed.name()))
                .with_launch_hash(committed.launch_hash()))
        }
        _ => Err(format!("{} begins neither queued nor allocated", committed.id())),
    }
}
