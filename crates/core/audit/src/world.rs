//! The world before and after a plan, replayed from the plan's own steps.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State, StateName};
use ostler_model::{
    CloudId, CloudInstance, EndNotice, InstanceId, Node, NodeId, Offering, OfferingId, WorkloadState,
};
use ostler_planner::{Memory, Plan, Snapshot, Step};

/// What the promises look at.
pub(crate) struct World<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) plan: &'a Plan,
    pub(crate) before: BTreeMap<&'a InstanceId, &'a Instance>,
    pub(crate) after: BTreeMap<InstanceId, Instance>,
    /// The record before each step, in step with the plan's; `None` where the step makes it.
    pub(crate) moved: Vec<Option<State>>,
    pub(crate) nodes: BTreeMap<&'a NodeId, &'a Node>,
    notices: BTreeMap<(&'a CloudId, &'a OfferingId), &'a EndNotice>,
    pub(crate) machines_by_id: BTreeMap<(&'a CloudId, &'a OfferingId), &'a CloudInstance>,
    /// The machines that nodes name.
    pub(crate) hosts: BTreeSet<&'a CloudId>,
    pub(crate) state: Option<&'a WorkloadState>,
}

impl<'a> World<'a> {
    /// Applies the steps to the records of the snapshot. `Err`: a step is not legal, or the records that the
    /// plan gives are not those that its steps lead to.
    pub(crate) fn replay(snapshot: &'a Snapshot, plan: &'a Plan) -> Result<Self, String> {
        let changed: BTreeMap<&InstanceId, &Instance> = plan.changed.iter().map(|i| (i.id(), i)).collect();
        let before: BTreeMap<_, _> = snapshot.instances.iter().map(|i| (i.id(), i)).collect();
        let mut after: BTreeMap<InstanceId, Instance> =
            snapshot.instances.iter().map(|i| (i.id().clone(), i.clone())).collect();
        let mut moved = Vec::new();
        for step in &plan.steps {
            moved.push(after.get(&step.instance).map(|instance| instance.state().clone()));
            replay_step(snapshot, &changed, &mut after, step)?;
        }
        for (id, instance) in &changed {
            if after.get(*id) != Some(*instance) {
                return Err(format!("the record of {id} is not what its steps lead to"));
            }
        }
        kept(plan, &changed, &after)?;
        let observed = snapshot.state.as_ref().and_then(|observed| observed.result.as_ref().ok());
        let nodes = observed.into_iter().flat_map(|state| state.nodes.iter().map(|node| (&node.id, node)));
        let listed = snapshot.listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
        let machines_by_id = listed.clone().map(|one| ((&one.id, &one.pool), one)).collect();
        let hosts = observed
            .iter()
            .flat_map(|state| state.nodes.iter().filter_map(|node| node.cloud.as_ref()))
            .collect();
        let notices = listed.filter_map(|one| Some(((&one.id, &one.pool), one.notice.as_ref()?))).collect();
        Ok(Self {
            snapshot,
            plan,
            before,
            after,
            moved,
            nodes: nodes.collect(),
            notices,
            machines_by_id,
            hosts,
            state: observed,
        })
    }

    /// Workers whose machine exists or has been asked for, in all and of one offering.
    pub(crate) fn machines<'i>(
        instances: impl Iterator<Item = &'i Instance>,
        offering: Option<&OfferingId>,
    ) -> u64 {
        let exists = |i: &&Instance| {
            !i.state().name().is_final()
                && i.state().name() != StateName::Queued
                && offering.is_none_or(|offering| i.offering() == offering)
        };
        instances.filter(exists).count() as u64
    }

    /// Has `ostler down` given running work its time? From then on, machines end whatever is on them.
    pub(crate) fn shutdown_is_due(&self) -> bool {
        self.snapshot.policy.shutdown.is_some_and(|deadline| deadline <= self.snapshot.now)
    }

    /// The memory after the plan.
    pub(crate) fn memory(&self) -> &'a Memory {
        self.plan.memory.as_ref().unwrap_or(&self.snapshot.memory)
    }

    /// The machine of a record, if it is listed.
    pub(crate) fn machine(&self, record: &Instance) -> Option<&'a CloudInstance> {
        self.machines_by_id.get(&(record.state().cloud()?, record.offering())).copied()
    }

    /// Does a node name this machine, or, for Ray, have its address and name none?
    pub(crate) fn has_node(&self, machine: &CloudInstance) -> bool {
        let is_matched = |node: &&Node| node.cloud.is_none() && !node.head && node.address == machine.address;
        self.hosts.contains(&machine.id)
            || self.snapshot.policy.ray().is_some()
                && !machine.address.is_empty()
                && self.nodes.values().any(is_matched)
    }

    /// What the provider has announced for the machine of this record.
    pub(crate) fn notice(&self, record: &Instance) -> Option<&'a EndNotice> {
        self.notices.get(&(record.state().cloud()?, record.offering())).copied()
    }

    /// Will the machine of this node be taken away?
    pub(crate) fn is_announced(&self, node: &Node) -> bool {
        node.cloud.as_ref().is_some_and(|cloud| self.notices.keys().any(|(announced, _)| *announced == cloud))
    }

    /// An offering of the configuration.
    pub(crate) fn offering(&self, id: &OfferingId) -> Option<&'a Offering> {
        self.snapshot.offerings.iter().find(|offering| offering.id == *id)
    }

    /// The offerings of the configuration, then those that have left it and that the store knows.
    pub(crate) fn all_offerings(&self) -> impl Iterator<Item = &'a Offering> {
        let configured: BTreeSet<&OfferingId> =
            self.snapshot.offerings.iter().map(|offering| &offering.id).collect();
        let known = self.snapshot.memory.known_offerings.values();
        self.snapshot.offerings.iter().chain(known.filter(move |offering| !configured.contains(&offering.id)))
    }

    /// Steps with their events, without those that make a record.
    pub(crate) fn events(&self) -> impl Iterator<Item = (&'a Step, &'a Event)> {
        self.plan.steps.iter().filter_map(|step| step.event.as_ref().map(|event| (step, event)))
    }

    /// The same, with the state that each record was in before its step.
    pub(crate) fn moves(&self) -> impl Iterator<Item = (&'a Step, &'a Event, &State)> {
        let steps = self.plan.steps.iter().zip(&self.moved);
        steps.filter_map(|(step, from)| Some((step, step.event.as_ref()?, from.as_ref()?)))
    }

    /// Records that the plan makes.
    pub(crate) fn births(&self) -> impl Iterator<Item = &Instance> {
        self.after.values().filter(|i| !self.before.contains_key(i.id()))
    }
}

/// What the steps change is written, and only what has ended is forgotten: a record that is lost is a machine
/// that nobody owns.
fn kept(
    plan: &Plan,
    changed: &BTreeMap<&InstanceId, &Instance>,
    after: &BTreeMap<InstanceId, Instance>,
) -> Result<(), String> {
    let forgotten: BTreeSet<&InstanceId> = plan.forgotten.iter().collect();
    for id in &forgotten {
        if after.get(*id).is_none_or(|instance| !instance.state().name().is_final()) {
            return Err(format!("{id} would be forgotten before it is terminated"));
        }
    }
    let lost = |step: &&Step| !changed.contains_key(&step.instance) && !forgotten.contains(&step.instance);
    match plan.steps.iter().find(lost) {
        Some(step) => Err(format!("{} has steps, and its record is not written", step.instance)),
        None => Ok(()),
    }
}

fn is_listed(snapshot: &Snapshot, cloud: &CloudId, offering: &OfferingId) -> bool {
    let mut machines = snapshot.listings.values().flat_map(|look| look.result.iter().flatten());
    machines.any(|machine| machine.id == *cloud && machine.pool == *offering)
}

fn replay_step(
    snapshot: &Snapshot,
    changed: &BTreeMap<&InstanceId, &Instance>,
    after: &mut BTreeMap<InstanceId, Instance>,
    step: &Step,
) -> Result<(), String> {
    let id = &step.instance;
    match &step.event {
        Some(event) => {
            let instance = after.get_mut(id).ok_or_else(|| format!("{id} has no record for {event}"))?;
            if let Event::Allocated { cloud } = event
                && step.pool != *instance.offering()
                && step.pool.presumed_pool() == instance.offering().presumed_pool()
                && is_listed(snapshot, cloud, &step.pool)
            {
                instance.correct_offering(step.pool.clone());
            }
            instance.transition(event, snapshot.now).map_err(|error| error.to_string())
        }
        None if after.contains_key(id) => Err(format!("{id} is made twice")),
        None => {
            let made =
                changed.get(id).ok_or_else(|| format!("{id} is made, and is not among the records"))?;
            let born = born(made, snapshot)?;
            after.insert(id.clone(), born);
            Ok(())
        }
    }
}

/// The record as it was at its birth: rebuilt from what never changes.
fn born(made: &Instance, snapshot: &Snapshot) -> Result<Instance, String> {
    let first = made.history().first().map(|entered| entered.state);
    let (id, serial, offering) = (made.id().clone(), made.serial(), made.offering().clone());
    match (first, made.launched_for(), made.state().cloud()) {
        (Some(StateName::Queued), Some(cause), _) => {
            Ok(Instance::queued(id, serial, offering, cause, snapshot.now))
        }
        (Some(StateName::Allocated), None, Some(cloud)) => {
            Ok(Instance::adopted(id, serial, offering, made.kind(), cloud.clone(), snapshot.now)
                .named(Some(made.name()))
                .launched_with(made.launch_hash()))
        }
        _ => Err(format!("{} begins neither queued nor allocated", made.id())),
    }
}
