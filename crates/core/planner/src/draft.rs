//! The working copy that the steps change.

use crate::evidence::departed;
use crate::evidence::members::Members;
use crate::evidence::{Evidence, Hold, Intent, evidence};
use crate::memory::Memory;
use crate::plan::{Note, Plan, Severity, Step, Subject};
use crate::reason::{HoldReason, Reason};
use crate::report::Report;
use crate::report::goes_at::GoesAt;
use crate::snapshot::Snapshot;
use crate::snapshot::looks::Looks;
use crate::snapshot::notices::Notices;
use crate::supply::health::Unavailable;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cell::OnceCell;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{
    CloudId, Failure, InstanceId, Node, NodeId, Observed, Offering, OfferingId, Pools, ProviderId, Timestamp,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::overspend::Overspend;
use ostler_scaling::kubernetes::problem::{Closed, Waste};
use ostler_scaling::ray::problem::Keep;

/// The serial number of a record. Loops over records run in this order, oldest first, whatever the order of the
/// snapshot.
pub(crate) type Serial = u64;

pub(crate) struct Draft<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) instances: BTreeMap<Serial, Instance>,
    pub(crate) memory: Memory,
    pub(crate) report: Report,
    pub(crate) looks: Looks<'a>,
    /// The pools of the snapshot's offerings.
    pub(crate) pools: Pools,
    pub(crate) nodes: BTreeMap<&'a NodeId, &'a Node>,
    /// Few plans need it.
    members: OnceCell<Members<'a>>,
    /// Machines that wait for an operator, and why.
    pub(crate) held: BTreeMap<Serial, Reason>,
    /// Records from which no node is expected, such as those of held or overdue machines.
    pub(crate) written_off: BTreeSet<Serial>,
    pub(crate) notices: Notices<'a>,
    /// Something on machines that are on their way out has no place elsewhere.
    pub(crate) displaced: bool,
    /// Launches that are of no use until an offering that was refused has given a machine.
    pub(crate) behind_a_probe: BTreeSet<Serial>,
    /// A machine that has just been created, and the far cheaper offering that was refused before it.
    pub(crate) expensive_fallback: Option<(Serial, OfferingId)>,
    /// Nodes with a status that we do not know.
    pub(crate) odd: BTreeSet<NodeId>,
    changed: BTreeSet<Serial>,
    forgotten: Vec<InstanceId>,
    steps: Vec<Step>,
    notes: Vec<Note>,
    reported: BTreeSet<String>,
    explained: BTreeMap<Serial, Explained>,
}

/// Why a record stays, and what it waits for.
#[derive(Default, Clone)]
pub(crate) struct Explained {
    pub(crate) kept: Option<Keep>,
    pub(crate) reason: Option<Box<Reason>>,
    pub(crate) closed: Option<Closed>,
    pub(crate) waste: Option<Waste>,
    pub(crate) overspend: Option<Overspend>,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let nodes = snapshot.seen().map(|(state, _)| state.nodes.as_slice()).unwrap_or_default();
        Self {
            snapshot,
            nodes: nodes.iter().map(|node| (&node.id, node)).collect(),
            instances: snapshot.instances.iter().map(|i| (i.serial(), i.clone())).collect(),
            memory: snapshot.memory.clone(),
            report: Report::new(snapshot),
            looks: Looks::of(snapshot),
            pools: Pools::of(snapshot.offerings.iter().map(|offering| &offering.pool)),
            members: OnceCell::new(),
            held: BTreeMap::new(),
            written_off: BTreeSet::new(),
            notices: Notices::of(&snapshot.listings, &snapshot.policy).without_refused_requests(nodes),
            displaced: false,
            behind_a_probe: BTreeSet::new(),
            expensive_fallback: None,
            odd: BTreeSet::new(),
            changed: BTreeSet::new(),
            forgotten: Vec::new(),
            steps: Vec::new(),
            notes: Vec::new(),
            reported: BTreeSet::new(),
            explained: BTreeMap::new(),
        }
    }

    /// Applies an event to a record. If the event is illegal, the record stays as it is and the fault is reported. It
    /// also stays if the event could end work and there is no evidence against that, whichever step asks for it.
    pub(crate) fn apply(&mut self, serial: Serial, event: Event, reason: Reason) {
        let now = self.snapshot.now;
        if Intent::of(&event).is_some_and(|intent| self.evidence(serial, intent).is_err()) {
            return;
        }
        let Some(instance) = self.instances.get_mut(&serial) else { return };
        let (id, offering) = (instance.id().clone(), instance.offering().clone());
        let node = instance.state().node().cloned();
        match instance.transition(&event, now) {
            Ok(()) => {
                if let Some(node) = node.filter(|_| instance.state().node().is_none()) {
                    departed::note_release(self, &node);
                }
                self.changed.insert(serial);
                self.steps.push(Step { instance: id, pool: offering, event: Some(event), reason });
            }
            Err(error) => self.note(
                Subject::Instance(id),
                Severity::Error,
                Reason::Illegal { message: error.to_string() },
            ),
        }
    }

    /// Asks the rule for ending machines, and takes note of a hold.
    pub(crate) fn evidence(&mut self, serial: Serial, intent: Intent) -> Result<Evidence, Hold> {
        evidence(self, serial, intent).inspect_err(|hold| self.hold(serial, hold))
    }

    pub(crate) fn hold(&mut self, serial: Serial, hold: &Hold) {
        self.held.extend(hold.reason().map(|reason| (serial, reason)));
    }

    pub(crate) fn members(&self) -> &Members<'a> {
        self.members.get_or_init(|| Members::of(self.snapshot))
    }

    /// How far the machine is, as policies should see it.
    pub(crate) fn stage(&self, instance: &Instance) -> Stage {
        if self.written_off.contains(&instance.serial()) {
            Stage::Ending
        } else {
            self.notices.stage(instance)
        }
    }

    pub(crate) fn has_cancelled_a_drain(&self) -> bool {
        self.steps.iter().any(|step| step.event == Some(Event::DrainCancelled))
    }

    /// Adds a new record.
    pub(crate) fn create(&mut self, instance: Instance, reason: Reason) {
        let serial = instance.serial();
        self.steps.push(Step {
            instance: instance.id().clone(),
            pool: instance.offering().clone(),
            event: None,
            reason,
        });
        self.changed.insert(serial);
        self.instances.insert(serial, instance);
    }

    /// Drops a final record.
    pub(crate) fn forget(&mut self, serial: Serial) {
        if let Some(instance) = self.instances.remove(&serial) {
            self.changed.remove(&serial);
            self.memory.attempts.machines.remove(instance.id());
            self.forgotten.push(instance.id().clone());
        }
    }

    /// Reports something once, and again only after it has not applied for a while.
    pub(crate) fn note(&mut self, subject: Subject, severity: Severity, reason: Reason) {
        let mut key = alloc::format!("{} {}", subject.stored_key(), reason.code());
        // Other text is something new.
        if let Reason::Would { what } = &reason {
            key.push_str(what);
        }
        if self.reported.insert(key.clone()) && !self.memory.reported.contains(&key) {
            self.notes.push(Note { subject, severity, reason });
        }
    }

    /// Reports something that `status` also shows while it applies.
    pub(crate) fn warn(&mut self, subject: Subject, reason: Reason) {
        let severity = Severity::Warning;
        self.report.warnings.push(Note { subject: subject.clone(), severity, reason: reason.clone() });
        self.note(subject, severity, reason);
    }

    /// Reports what a shadow would do: once in the log, and in each report while it applies. `name` stands for the subject.
    pub(crate) fn would(&mut self, subject: Subject, name: &str, what: String) {
        self.report.would.push(alloc::format!("{name}: {what}"));
        self.note(subject, Severity::Info, Reason::Would { what });
    }

    /// Puts the records back as the snapshot has them, and returns the steps that had changed them.
    pub(crate) fn take_back_steps(&mut self) -> Vec<Step> {
        self.instances = self.snapshot.instances.iter().map(|i| (i.serial(), i.clone())).collect();
        core::mem::take(&mut self.steps)
    }

    /// Reports an event, every time.
    pub(crate) fn announce(&mut self, subject: Subject, severity: Severity, reason: Reason) {
        self.notes.push(Note { subject, severity, reason });
    }

    /// Explains why a machine stays, or what its record waits for.
    pub(crate) fn explain(&mut self, serial: Serial, kept: Option<Keep>, reason: Option<Reason>) {
        let entry = self.explained.entry(serial).or_default();
        entry.kept = kept.or(entry.kept);
        entry.reason = reason.map(Box::new).or(entry.reason.take());
    }

    pub(crate) fn close(&mut self, serial: Serial, why: Closed) {
        let closed = &mut self.explained.entry(serial).or_default().closed;
        if !matches!(closed, Some(Closed::Due { signals_operators: true, .. })) {
            *closed = Some(why);
        }
    }

    pub(crate) fn wastes(&mut self, serial: Serial, waste: Waste) {
        self.explained.entry(serial).or_default().waste = Some(waste);
    }

    pub(crate) fn overspends(&mut self, serial: Serial, overspend: Overspend) {
        self.explained.entry(serial).or_default().overspend = Some(overspend);
    }

    /// Is it a launch that waits until others are terminated?
    pub(crate) fn waits_for_room(&self, serial: Serial) -> bool {
        let reason = self.explained.get(&serial).and_then(|explained| explained.reason.as_deref());
        matches!(reason, Some(Reason::LaunchHeld { why: HoldReason::RoomTaken }))
    }

    /// Serials of the records for which `wanted` holds, oldest first.
    pub(crate) fn serials(&self, wanted: impl Fn(&Instance) -> bool) -> Vec<Serial> {
        self.instances.values().filter(|i| wanted(i)).map(Instance::serial).collect()
    }

    /// Who owns which machine.
    pub(crate) fn owners(&self) -> Owners {
        let owner = |i: &Instance| Some((i.state().cloud()?.clone(), i.offering().clone(), i.serial()));
        let mut owners: Vec<_> = self.instances.values().filter_map(owner).collect();
        owners.sort();
        Owners(owners)
    }

    /// The node of a record, if the workload lists it.
    pub(crate) fn node_of(&self, instance: &Instance) -> Option<&'a Node> {
        self.nodes.get(instance.state().node()?).copied()
    }

    /// Listed nodes that no record names, in order of their ids.
    pub(crate) fn unknown_nodes(&self) -> Vec<&'a Node> {
        let mut known: Vec<&NodeId> = self.instances.values().filter_map(|i| i.state().node()).collect();
        known.sort();
        let mut known = known.into_iter().peekable();
        let is_unknown = |node: &&Node| {
            while known.next_if(|id| **id < node.id).is_some() {}
            known.peek() != Some(&&node.id)
        };
        self.nodes.values().copied().filter(is_unknown).collect()
    }

    /// Was the workload observed since the record last changed? Until then, its node cannot be drained.
    pub(crate) fn is_observed(&self, instance: &Instance) -> bool {
        self.snapshot.seen().is_some_and(|(_, at)| at > instance.since())
    }

    /// Has this node a status that we do not know?
    pub(crate) fn is_odd(&self, node: &NodeId) -> bool {
        self.odd.contains(node)
    }

    /// An offering of the configuration.
    pub(crate) fn offering(&self, id: &OfferingId) -> Option<&'a Offering> {
        self.looks.offerings.get(id).copied()
    }

    /// The name of an offering's pool, also if the offering has left the configuration.
    pub(crate) fn pool_name<'d>(&'d self, id: &'d OfferingId) -> &'d str {
        let known = self.offering(id).or_else(|| self.memory.known_offerings.get(id));
        known.map_or_else(|| id.presumed_pool(), |offering| offering.pool.name.as_str())
    }

    /// When the offering's provider was looked at, if that look succeeded.
    pub(crate) fn looked_at(&self, offering: &OfferingId) -> Option<Timestamp> {
        self.looks.at(offering)
    }

    /// The plan for a workload that cannot be observed: nothing is decided, and that is reported.
    pub(crate) fn unobserved(mut self) -> Plan {
        let failed = |o: &Observed<_>| o.result.as_ref().err().cloned();
        let failure: Option<Failure> = self.snapshot.state.as_ref().and_then(failed);
        let why = HoldReason::Unobserved { failure };
        self.report.hold = Some(why.clone());
        // What was reported before still holds for all we know.
        self.reported = self.memory.reported.clone();
        self.note(Subject::Workload, Severity::Error, Reason::WorkloadHeld { why });
        // Nodes had no chance to be listed: their time to be heard of again begins anew.
        self.memory.missing_since.clear();
        // If a move fails now, the outage or an unseen change of the load may be to blame.
        for last in self.memory.kube.last_moves.values_mut().filter(|last| last.bounces == 0) {
            last.load = None;
        }
        self.finish()
    }

    pub(crate) fn finish(mut self) -> Plan {
        self.say_resting_offerings();
        self.memory.reported = core::mem::take(&mut self.reported);
        let goes_at = GoesAt::new(self.snapshot, &self.memory);
        self.report.fill(&self.instances, self.explained, &goes_at);
        let changed = self.changed.iter().filter_map(|serial| self.instances.get(serial).cloned()).collect();
        let memory = (self.memory != self.snapshot.memory).then_some(self.memory);
        Plan {
            steps: self.steps,
            changed,
            forgotten: self.forgotten,
            memory,
            notes: self.notes,
            report: self.report,
        }
    }

    /// Which offerings rest, and why.
    fn say_resting_offerings(&mut self) {
        for n in 0..self.report.pools.len() {
            let id = self.report.pools[n].pool.clone();
            let own = self.memory.attempts.last_refusal(&id).cloned();
            let (until, refusal) = match self.unavailable(&id) {
                Some(Unavailable { until, refusal }) => (Some(until), refusal.cloned()),
                None => (None, own),
            };
            if let Some(until) =
                until.filter(|_| refusal.is_none() && self.memory.offerings.contains_key(&id))
            {
                self.note(Subject::Pool((&id).into()), Severity::Warning, Reason::PoolRests { until });
            }
            let report = &mut self.report.pools[n];
            (report.backing_off_until, report.last_refusal) = (until, refusal);
        }
    }

    /// Is the offering not to be asked for machines, because its provider refused or because they fail during startup?
    pub(crate) fn unavailable(&self, offering: &OfferingId) -> Option<Unavailable<'_>> {
        self.health(self.offering(offering)?).closed()
    }

    /// Whether another autoscaler runs the offering's pool, so that nothing may be launched in it.
    pub(crate) fn is_suspended(&self, id: &OfferingId) -> bool {
        let rules = self.snapshot.policy.kubernetes().and_then(|policy| policy.rules(id));
        rules.is_some_and(|rules| rules.is_suspended)
    }

    /// Is the provider of this offering listed well enough to act on the offering?
    pub(crate) fn is_seen(&self, offering: &OfferingId) -> bool {
        self.looked_at(offering).is_some()
    }

    /// Is the offering configured, or listed by a provider that is? If neither, its provider has left with it.
    pub(crate) fn has_provider(&self, offering: &OfferingId) -> bool {
        self.looks.offerings.contains_key(offering) || self.looks.removed.contains_key(offering)
    }

    /// Providers of the workload's offerings, each once, in order of name.
    pub(crate) fn providers(&self) -> BTreeSet<&'a ProviderId> {
        self.snapshot.offerings.iter().map(|offering| &offering.pool.provider).collect()
    }
}

/// Which record owns which machine. Ids are unique only within a provider, and each offering has one provider.
pub(crate) struct Owners(Vec<(CloudId, OfferingId, Serial)>);

impl Owners {
    /// The owner of a machine of this offering.
    pub(crate) fn of(&self, cloud: &CloudId, offering: &OfferingId) -> Option<Serial> {
        self.with(cloud).iter().rfind(|(_, of, _)| of == offering).map(|(.., serial)| *serial)
    }

    /// The owner of the machine under a node, which may not know its offering, or call it something else.
    pub(crate) fn under(&self, node: &Node) -> Option<Serial> {
        let cloud = node.cloud.as_ref()?;
        match self.with(cloud) {
            [(.., only)] => Some(*only),
            _ => self.of(cloud, node.pool.as_ref()?),
        }
    }

    fn with(&self, cloud: &CloudId) -> &[(CloudId, OfferingId, Serial)] {
        let rest = &self.0[self.0.partition_point(|(id, ..)| id < cloud)..];
        &rest[..rest.iter().take_while(|(id, ..)| id == cloud).count()]
    }
}
