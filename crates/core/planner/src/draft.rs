//! The [`Draft`] is the mutable state of a plan in progress.
//!
//! It starts as a copy of the snapshot's instance records and memory. Each planning step changes records through
//! [`Draft::create`] and [`Draft::apply`], which log the change, and later steps see the result. [`Draft::finish`] then
//! turns the changes into a [`Plan`]. Because every state transition goes through `apply`, that is also where the
//! safety check for terminations is enforced.
//!
//! An *instance record* is Ostler's stored state of one machine, and the [`Memory`] is the planner's other stored
//! state. An *offering* is one kind of machine of a pool. A field called `cloud` holds the provider's id of a machine.

use crate::attempts::recheck::ExpensiveFallback;
use crate::evidence::members::ClusterMembers;
use crate::evidence::orphaned_nodes;
use crate::evidence::{Evidence, Hold, Intent, find_evidence};
use crate::memory::Memory;
use crate::plan::{Note, Plan, Severity, Step, Subject};
use crate::reason::{HoldReason, Reason};
use crate::report::Report;
use crate::report::removal_times::RemovalTimes;
use crate::search::SearchResult;
use crate::snapshot::Snapshot;
use crate::snapshot::listing_times::ListingTimes;
use crate::snapshot::notices::Notices;
use crate::supply::health::ActiveBackoff;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cell::OnceCell;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{
    CloudId, InstanceId, Node, NodeId, Offering, OfferingId, Pools, ProviderId, RemovalCause, Timestamp,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::overspend::Overspend;
use ostler_scaling::kubernetes::types::{CloseReason, RemovalWait};
use ostler_scaling::ray::types::KeepReason;

/// The serial number of an instance record. Loops over records run in this order, oldest first, whatever the order of
/// the snapshot.
pub(crate) type Serial = u64;

/// A plan in progress: the working copy of the records, and the data that the steps pass to each other.
pub(crate) struct Draft<'a> {
    /// The unchanged input of the plan.
    pub(crate) snapshot: &'a Snapshot,
    /// The instance records, including the changes of the steps so far.
    pub(crate) instances: BTreeMap<Serial, Instance>,
    /// The planner state that will be committed with the plan.
    pub(crate) memory: Memory,
    pub(crate) report: Report,
    /// When each offering's machines were last listed by their provider.
    pub(crate) listing_times: ListingTimes<'a>,
    /// The snapshot's offerings, grouped by pool.
    pub(crate) pools: Pools,
    /// The nodes that the workload lists. Empty if the workload could not be observed.
    pub(crate) nodes: BTreeMap<&'a NodeId, &'a Node>,
    /// An index of the machines and their nodes. It is built on first use, because few plans need it.
    members: OnceCell<ClusterMembers<'a>>,
    /// The machines that Ostler neither terminates nor sets up until an operator intervenes, because unobserved work
    /// may run on them. Each has the reason to report.
    pub(crate) held: BTreeMap<Serial, Reason>,
    /// Records that the scaling policies must not count as upcoming capacity, so that their work gets another machine.
    /// Examples are machines that may belong to another cluster, or are overdue in starting.
    pub(crate) excluded_from_capacity: BTreeSet<Serial>,
    /// The providers' notices about machines, such as spot interruptions.
    pub(crate) notices: Notices<'a>,
    /// Whether some work on machines that are being removed fits nowhere else.
    pub(crate) has_displaced_work: bool,
    /// The machines that an operator has asked to drain, and whose pods wait for new nodes to start.
    pub(crate) awaiting_launches: BTreeSet<Serial>,
    /// The Ray nodes that this plan wants removed, and that are closed until they are idle. Each has the removal's
    /// cause.
    pub(crate) leaving: BTreeMap<Serial, RemovalCause>,
    /// Queued launches that must wait, because their pods can only run together with pods that need an offering which
    /// the provider has refused. A single launch (the *probe*) first tests that offering.
    pub(crate) blocked_by_probe: BTreeSet<Serial>,
    /// Set if a machine has appeared in this plan that was launched because a far cheaper offering was sold out.
    pub(crate) expensive_fallback: Option<ExpensiveFallback>,
    /// Nodes with a status that this version of Ostler does not know.
    pub(crate) unknown_status_nodes: BTreeSet<NodeId>,
    /// The result of an earlier search for savings. `None` if this plan searches.
    pub(crate) last_search: Option<&'a SearchResult>,
    /// What this plan's own search for savings has found.
    pub(crate) search: SearchResult,
    /// The records that this plan has created or changed.
    changed: BTreeSet<Serial>,
    /// The records that this plan deletes.
    forgotten: Vec<InstanceId>,
    steps: Vec<Step>,
    notes: Vec<Note>,
    /// The keys of all notes that apply in this plan, whether or not they are new.
    reported: BTreeSet<String>,
    explanations: BTreeMap<Serial, Explanation>,
}

/// What the report shows about one record, apart from its state.
#[derive(Default, Clone)]
pub(crate) struct Explanation {
    /// Why the scaling policy does not remove the machine.
    pub(crate) kept: Option<KeepReason>,
    /// What the record is waiting for, or what else an operator should know about it.
    pub(crate) reason: Option<Box<Reason>>,
    /// Why the Kubernetes node is *closed* (soft-cordoned): tainted so that new pods avoid it.
    pub(crate) closed: Option<CloseReason>,
    /// If the machine is unneeded: how long it waits for its removal, and what that will save.
    pub(crate) removal_wait: Option<RemovalWait>,
    /// How much more the node has cost than its pods need.
    pub(crate) overspend: Option<Overspend>,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let nodes = snapshot.observed_nodes();
        Self {
            snapshot,
            nodes: nodes.iter().map(|node| (&node.id, node)).collect(),
            instances: records_by_serial(snapshot),
            memory: snapshot.memory.clone(),
            report: Report::new(snapshot),
            listing_times: ListingTimes::new(snapshot),
            pools: Pools::from_offerings(snapshot.offerings.iter().map(|offering| &offering.pool)),
            members: OnceCell::new(),
            held: BTreeMap::new(),
            excluded_from_capacity: BTreeSet::new(),
            notices: Notices::from_listings(&snapshot.listings, &snapshot.policy)
                .without_unsafe_removal_requests(nodes),
            has_displaced_work: false,
            awaiting_launches: BTreeSet::new(),
            leaving: BTreeMap::new(),
            blocked_by_probe: BTreeSet::new(),
            expensive_fallback: None,
            unknown_status_nodes: BTreeSet::new(),
            last_search: None,
            search: SearchResult::default(),
            changed: BTreeSet::new(),
            forgotten: Vec::new(),
            steps: Vec::new(),
            notes: Vec::new(),
            reported: BTreeSet::new(),
            explanations: BTreeMap::new(),
        }
    }

    /// Applies a lifecycle event to a record, and logs it as a step of the plan.
    ///
    /// The record stays unchanged in two cases: if the event could interrupt work and there is no [`Evidence`] that it
    /// is safe, and if the event is illegal in the record's state. The latter is reported as an error. The caller is
    /// not told of either, and must read the record's state if it needs to know.
    pub(crate) fn apply(&mut self, serial: Serial, event: Event, reason: Reason) {
        if let Some(intent) = Intent::from_event(&event)
            && self.check_safety(serial, intent).is_err()
        {
            return;
        }

        let Some(instance) = self.instances.get_mut(&serial) else { return };
        let id = instance.id().clone();
        let offering = instance.offering().clone();
        let previous_node = instance.state().node().cloned();
        if let Err(error) = instance.transition(&event, self.snapshot.now) {
            self.note(Subject::Instance(id), Severity::Error, Reason::Illegal { message: error.to_string() });
            return;
        }

        // A Kubernetes Node object can outlive its record, so remember that Ostler managed it.
        if let Some(node) = previous_node
            && instance.state().node().is_none()
        {
            orphaned_nodes::remember_released_node(self, &node);
        }
        self.changed.insert(serial);
        self.steps.push(Step { instance: id, offering, event: Some(event), reason });
    }

    /// Checks whether the machine may be terminated, set up or drained. A refusal is also recorded for the report.
    pub(crate) fn check_safety(&mut self, serial: Serial, intent: Intent) -> Result<Evidence, Hold> {
        let result = find_evidence(self, serial, intent);
        if let Err(hold) = &result {
            self.hold(serial, hold);
        }
        result
    }

    /// Marks the machine as waiting for an operator, unless the hold is of a kind that resolves itself.
    pub(crate) fn hold(&mut self, serial: Serial, hold: &Hold) {
        if let Some(reason) = hold.reason() {
            self.held.insert(serial, reason);
        }
    }

    /// The index of the listed machines and the nodes that run on them.
    pub(crate) fn members(&self) -> &ClusterMembers<'a> {
        self.members.get_or_init(|| ClusterMembers::new(self.snapshot))
    }

    /// The coarse lifecycle state in which the scaling policies should see the machine. One that is excluded from
    /// capacity is shown as `Terminating`, and one with a termination notice as at least `Draining`.
    pub(crate) fn stage(&self, instance: &Instance) -> Stage {
        if self.excluded_from_capacity.contains(&instance.serial()) {
            Stage::Terminating
        } else {
            self.notices.stage(instance)
        }
    }

    pub(crate) fn has_cancelled_a_drain(&self) -> bool {
        self.steps.iter().any(|step| step.event == Some(Event::DrainCancelled))
    }

    /// Adds a new record, and logs it as a step of the plan.
    pub(crate) fn create(&mut self, instance: Instance, reason: Reason) {
        let serial = instance.serial();
        self.steps.push(Step {
            instance: instance.id().clone(),
            offering: instance.offering().clone(),
            event: None,
            reason,
        });
        self.changed.insert(serial);
        self.instances.insert(serial, instance);
    }

    /// Deletes a record, which must be in a final state, and forgets that its machine was counted as a failed launch.
    pub(crate) fn delete(&mut self, serial: Serial) {
        if let Some(instance) = self.instances.remove(&serial) {
            self.changed.remove(&serial);
            self.memory.attempts.machines.remove(instance.id());
            self.forgotten.push(instance.id().clone());
        }
    }

    /// Logs a lasting condition once. A note with the same subject and reason code is logged again only after a plan
    /// in which the condition did not apply.
    pub(crate) fn note(&mut self, subject: Subject, severity: Severity, reason: Reason) {
        let mut key = alloc::format!("{} {}", subject.stored_key(), reason.code());
        // All decisions of shadow mode share one reason code, so their text tells them apart.
        if let Reason::Would { what } = &reason {
            key.push_str(what);
        }

        let is_first_in_plan = self.reported.insert(key.clone());
        if is_first_in_plan && !self.memory.reported.contains(&key) {
            self.notes.push(Note { subject, severity, reason });
        }
    }

    /// Logs a warning once, and shows it in `ostler status` for as long as it applies.
    pub(crate) fn warn(&mut self, subject: Subject, reason: Reason) {
        let severity = Severity::Warning;
        self.report.warnings.push(Note { subject: subject.clone(), severity, reason: reason.clone() });
        self.note(subject, severity, reason);
    }

    /// Reports an action that shadow mode suppresses: once in the log, and in each report while it applies. `name` is
    /// how the report refers to the subject.
    pub(crate) fn report_shadow_action(&mut self, subject: Subject, name: &str, what: String) {
        self.report.would.push(alloc::format!("{name}: {what}"));
        self.note(subject, Severity::Info, Reason::Would { what });
    }

    /// Resets the records to those of the snapshot, and returns the steps that had changed them.
    pub(crate) fn revert_steps(&mut self) -> Vec<Step> {
        self.instances = records_by_serial(self.snapshot);
        core::mem::take(&mut self.steps)
    }

    /// Logs a one-off event. Unlike [`note`](Self::note), this does not suppress repetitions.
    pub(crate) fn log_event(&mut self, subject: Subject, severity: Severity, reason: Reason) {
        self.notes.push(Note { subject, severity, reason });
    }

    /// Records for the report what the record is waiting for, or what else an operator should know about it. This
    /// replaces the reason of an earlier step.
    pub(crate) fn explain(&mut self, serial: Serial, reason: Reason) {
        self.explanations.entry(serial).or_default().reason = Some(Box::new(reason));
    }

    /// Records for the report why the machine is not removed. This replaces the reason of an earlier step.
    pub(crate) fn explain_kept(&mut self, serial: Serial, why: KeepReason) {
        self.explanations.entry(serial).or_default().kept = Some(why);
    }

    /// Records why new pods should avoid the node. This replaces the reason of an earlier step, unless that one has
    /// `signals_operators` set. Such a reason also adds the cordon taint, which must stay because Kubernetes operators
    /// may react to it by relaxing a PodDisruptionBudget.
    pub(crate) fn explain_closed_node(&mut self, serial: Serial, why: CloseReason) {
        let closed = &mut self.explanations.entry(serial).or_default().closed;
        if !matches!(closed, Some(CloseReason::MustBeRemoved { signals_operators: true, .. })) {
            *closed = Some(why);
        }
    }

    pub(crate) fn report_removal_wait(&mut self, serial: Serial, removal_wait: RemovalWait) {
        self.explanations.entry(serial).or_default().removal_wait = Some(removal_wait);
    }

    pub(crate) fn report_overspend(&mut self, serial: Serial, overspend: Overspend) {
        self.explanations.entry(serial).or_default().overspend = Some(overspend);
    }

    /// Whether the record is a queued launch that would exceed a maximum until other machines have been terminated.
    /// Always `false` before the launch step has run, because this reads that step's explanation.
    pub(crate) fn waits_for_room(&self, serial: Serial) -> bool {
        let reason = self.explanations.get(&serial).and_then(|explanation| explanation.reason.as_deref());
        matches!(reason, Some(Reason::LaunchHeld { why: HoldReason::RoomTaken }))
    }

    /// The serial numbers of the records that match, oldest first. The caller can change the draft while it iterates
    /// over them.
    pub(crate) fn serials_where(&self, matches: impl Fn(&Instance) -> bool) -> Vec<Serial> {
        self.instances.values().filter(|instance| matches(instance)).map(Instance::serial).collect()
    }

    /// Builds an index from machines to the records that currently own them.
    pub(crate) fn owners(&self) -> Owners {
        let mut owners = Vec::new();
        for instance in self.instances.values() {
            if let Some(cloud) = instance.state().cloud_id() {
                let offering = instance.offering().clone();
                owners.push(Owner { cloud: cloud.clone(), offering, serial: instance.serial() });
            }
        }
        owners.sort();
        Owners(owners)
    }

    /// The node of a record, if the workload lists it.
    pub(crate) fn node_of(&self, instance: &Instance) -> Option<&'a Node> {
        self.nodes.get(instance.state().node()?).copied()
    }

    /// The observed nodes that no record refers to, sorted by id.
    pub(crate) fn unrecorded_nodes(&self) -> Vec<&'a Node> {
        let mut recorded: Vec<&NodeId> =
            self.instances.values().filter_map(|instance| instance.state().node()).collect();
        recorded.sort();

        // Both lists are sorted by id, so one pass over each finds the difference.
        let mut recorded = recorded.into_iter().peekable();
        let mut unrecorded = Vec::new();
        for &node in self.nodes.values() {
            // Skip the recorded ids below this node's. The next one equals it if the node has a record.
            while recorded.next_if(|id| **id < node.id).is_some() {}
            if recorded.peek() != Some(&&node.id) {
                unrecorded.push(node);
            }
        }
        unrecorded
    }

    /// Whether the workload was observed after the record's last transition. Until then, its node cannot be drained.
    pub(crate) fn is_observed_since_transition(&self, instance: &Instance) -> bool {
        self.snapshot.observed_state().is_some_and(|(_, observed_at)| observed_at > instance.since())
    }

    /// Whether the node has a status that this version of Ostler does not know.
    pub(crate) fn has_unknown_status(&self, node: &NodeId) -> bool {
        self.unknown_status_nodes.contains(node)
    }

    /// Looks up an offering. `None` if it has been removed from the configuration.
    pub(crate) fn offering(&self, id: &OfferingId) -> Option<&'a Offering> {
        self.listing_times.offerings.get(id).copied()
    }

    /// The name of an offering's pool, even if the offering has been removed from the configuration.
    pub(crate) fn pool_name<'d>(&'d self, id: &'d OfferingId) -> &'d str {
        match self.offering(id).or_else(|| self.memory.known_offerings.get(id)) {
            Some(offering) => offering.pool.name.as_str(),
            None => id.presumed_pool(),
        }
    }

    /// When the newest listing of the offering's machines began. `None` if it failed, or if there has been none.
    pub(crate) fn listed_at(&self, offering: &OfferingId) -> Option<Timestamp> {
        self.listing_times.listed_at(offering)
    }

    /// Finishes the plan for a workload that cannot be observed. The plan changes no record, reports the failure, and
    /// resets the stored state that is valid only under continuous observation.
    pub(crate) fn finish_unobserved(mut self) -> Plan {
        let why = HoldReason::Unobserved { failure: self.snapshot.observation_failure().cloned() };
        self.report.hold = Some(why.clone());

        // Assume that earlier notes still apply, so that they are not logged again after the outage.
        self.reported = self.memory.reported.clone();
        self.note(Subject::Workload, Severity::Error, Reason::WorkloadHeld { why });

        // Missing nodes cannot reappear during the outage, so their timeouts start again afterwards.
        self.memory.missing_since.clear();

        // If pods that consolidation has just moved need a new machine again (a *bounce*), the outage or an unobserved
        // change of the load may be the cause. Without a stored load, no bounce is counted against the move.
        for last_move in self.memory.kube.last_moves.values_mut() {
            if last_move.bounces == 0 {
                last_move.load = None;
            }
        }
        self.finish()
    }

    /// Completes the report, and turns the accumulated changes into a plan.
    pub(crate) fn finish(mut self) -> Plan {
        self.report_backoffs();
        self.memory.reported = core::mem::take(&mut self.reported);
        let removal_times = RemovalTimes::new(self.snapshot, &self.memory);
        self.report.add_instances(&self.instances, self.explanations, &removal_times);

        let changed = self.changed.iter().filter_map(|serial| self.instances.get(serial).cloned()).collect();
        let memory = if self.memory == self.snapshot.memory { None } else { Some(self.memory) };
        Plan {
            steps: self.steps,
            changed,
            forgotten: self.forgotten,
            memory,
            notes: self.notes,
            report: self.report,
        }
    }

    /// Adds each offering's backoff and last refusal to its row of the report. Also logs a warning for each offering
    /// that is in backoff because its machines fail during startup.
    fn report_backoffs(&mut self) {
        for index in 0..self.report.pools.len() {
            let offering = self.report.pools[index].pool.clone();
            let (until, refusal) = match self.active_backoff(&offering) {
                Some(ActiveBackoff { until, refusal }) => (Some(until), refusal.cloned()),
                None => (None, self.memory.attempts.last_refusal(&offering).cloned()),
            };

            // A backoff without a refusal means that machines fail during startup.
            if let Some(until) = until
                && refusal.is_none()
                && self.memory.offerings.contains_key(&offering)
            {
                self.note(Subject::Pool((&offering).into()), Severity::Warning, Reason::PoolRests { until });
            }

            let row = &mut self.report.pools[index];
            row.backing_off_until = until;
            row.last_refusal = refusal;
        }
    }

    /// The offering's current backoff, which follows refused launches or machines that failed during startup.
    pub(crate) fn active_backoff(&self, offering: &OfferingId) -> Option<ActiveBackoff<'_>> {
        self.health(self.offering(offering)?).active_backoff()
    }

    /// Whether another autoscaler runs the offering's pool, so that nothing may be launched in it.
    pub(crate) fn is_suspended(&self, id: &OfferingId) -> bool {
        let rules = self.snapshot.policy.kubernetes().and_then(|policy| policy.rules(id));
        rules.is_some_and(|rules| rules.is_suspended)
    }

    /// Whether the newest listing of the offering's machines succeeded, which is required to act on the offering.
    pub(crate) fn has_listing(&self, offering: &OfferingId) -> bool {
        self.listed_at(offering).is_some()
    }

    /// Whether the offering is configured, or a configured provider still lists machines of it. Otherwise, the
    /// provider has been removed from the configuration together with the offering.
    pub(crate) fn has_provider(&self, offering: &OfferingId) -> bool {
        self.listing_times.offerings.contains_key(offering)
            || self.listing_times.removed.contains_key(offering)
    }

    /// The providers of the workload's offerings.
    pub(crate) fn providers(&self) -> BTreeSet<&'a ProviderId> {
        self.snapshot.offerings.iter().map(|offering| &offering.pool.provider).collect()
    }
}

fn records_by_serial(snapshot: &Snapshot) -> BTreeMap<Serial, Instance> {
    snapshot.instances.iter().map(|instance| (instance.serial(), instance.clone())).collect()
}

/// A sorted index from machines to the records that own them.
pub(crate) struct Owners(Vec<Owner>);

/// An entry of [`Owners`]. Machine ids are unique only within a provider, so the offering is part of the key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    cloud: CloudId,
    offering: OfferingId,
    serial: Serial,
}

impl Owners {
    /// The newest record that owns the machine.
    pub(crate) fn owner_of_machine(&self, cloud: &CloudId, offering: &OfferingId) -> Option<Serial> {
        self.with_machine_id(cloud)
            .iter()
            .rfind(|owner| owner.offering == *offering)
            .map(|owner| owner.serial)
    }

    /// The record that owns the machine on which a node runs. A node may report no offering, or the wrong one, so its
    /// offering is used only if the machine id is ambiguous.
    pub(crate) fn owner_of_node(&self, node: &Node) -> Option<Serial> {
        let cloud = node.cloud.as_ref()?;
        match self.with_machine_id(cloud) {
            [only] => Some(only.serial),
            _ => self.owner_of_machine(cloud, node.offering.as_ref()?),
        }
    }

    fn with_machine_id(&self, cloud: &CloudId) -> &[Owner] {
        let start = self.0.partition_point(|owner| owner.cloud < *cloud);
        let count = self.0[start..].iter().take_while(|owner| owner.cloud == *cloud).count();
        &self.0[start..start + count]
    }
}
