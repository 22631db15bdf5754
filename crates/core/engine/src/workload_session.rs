//! What the engine knows of one workload.

use crate::effects::Effects;
use crate::engine::ADJUSTMENT;
use crate::input::{Request, Setup};
use crate::requests::Answered;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::LazyCell;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    CloudInstance, EffectOutcome, EffectReport, EndCause, InstanceId, Millis, NodeId, Observed, Offering,
    ProviderId, Timestamp, WorkloadState,
};
use ostler_planner::{ActiveDrain, Listings, Memory, OpenClaims, Plan, Shortlist, Snapshot, TargetStatus};

/// One workload: its records, the freshest look at it, and what is under way.
#[derive(Debug)]
pub(crate) struct WorkloadSession {
    /// With the caps of operators.
    pub(crate) setup: Setup,
    /// The pools without those caps.
    pub(crate) configured: Vec<Offering>,
    /// What the pools of `setup` have been narrowed for.
    shortlist: Shortlist,
    open_claims: OpenClaims,
    pub(crate) version: u64,
    pub(crate) records: BTreeMap<InstanceId, Instance>,
    pub(crate) memory: Memory,
    pub(crate) state: Option<Observed<WorkloadState>>,
    /// The session that the last successful look showed.
    seen_session: Option<String>,
    pub(crate) reports: Vec<EffectReport>,
    pub(crate) effects: Effects,
    /// When to list providers before their next poll.
    pub(crate) list_at: Option<Timestamp>,
    pub(crate) stage: Stage,
    /// How far the cluster's clock is ahead of ours, as far as that shows.
    pub(crate) ahead: Millis,
    /// A plan has held the records against a look since they were read.
    pub(crate) reconciled: bool,
    /// Something was seen that the last snapshot did not hold.
    pub(crate) dirty: bool,
    /// What was seen last was seen again: only time has passed.
    pub(crate) again: bool,
    /// Time alone is worth a plan from then on.
    pub(crate) rests_until: Timestamp,
    /// How long the host slept while the records were being read or written.
    slept: Option<Millis>,
    /// Until then, requests may have been missed.
    deaf_until: Timestamp,
    /// When the process first stalled after the last request. Only that stall can have held up its answer.
    pub(crate) stalled_at: Option<Timestamp>,
    /// Its records have been read once.
    pub(crate) loaded: bool,
    /// Requests that wait for their turn, in the order in which they came.
    pub(crate) requests: VecDeque<Request>,
    /// The last plan was dropped for the sake of requests: the next one goes first.
    pub(crate) gave_way: bool,
}

/// What is under way for a workload; at most one thing is.
#[derive(Debug)]
pub(crate) enum Stage {
    /// Its records are being read.
    Loading,
    /// Nothing.
    Idle,
    /// A snapshot is being planned.
    Planning(Arc<Snapshot>),
    /// A plan is being written.
    Committing(Arc<Plan>, Arc<Snapshot>),
    /// What requests change is being written.
    Accepting(Arc<Plan>, Vec<Answered>),
}

/// Reports that wait for a plan are bounded: beyond this the oldest goes. A report that is lost costs a
/// timeout, no more.
const REPORTS_MAX: usize = 10_000;
/// While nothing new is seen, planning takes one part in so many of the time. A plan of a few milliseconds is made
/// with every look, one of a large cluster less often: its timers are late by seconds, and count minutes.
const REST: u64 = 200;
/// A plan that took long, perhaps because the host was busy, must not put off the next one for minutes.
const REST_MAX: Millis = Millis::secs(30);
/// More machines than are launched between a backup and its restore.
const IDS_IN_DOUBT: u64 = 100_000;

impl WorkloadSession {
    pub(crate) fn new(setup: Setup) -> Self {
        Self {
            configured: setup.offerings.clone(),
            shortlist: Shortlist::default(),
            open_claims: OpenClaims::default(),
            setup,
            version: 0,
            records: BTreeMap::new(),
            memory: Memory::default(),
            state: None,
            seen_session: None,
            reports: Vec::new(),
            effects: Effects::default(),
            list_at: None,
            stage: Stage::Loading,
            ahead: Millis(0),
            reconciled: false,
            dirty: false,
            again: false,
            rests_until: Timestamp(0),
            slept: None,
            deaf_until: Timestamp(0),
            stalled_at: None,
            loaded: false,
            requests: VecDeque::new(),
            gave_way: false,
        }
    }

    pub(crate) fn configure(&mut self, setup: Setup) {
        self.configured.clone_from(&setup.offerings);
        self.setup = setup;
        self.cap_pools();
    }

    pub(crate) fn remember(&mut self, memory: Memory) {
        let before = core::mem::replace(&mut self.memory, memory);
        self.memory.missed_requests(self.deaf_until);
        if let Some(since) = self.stalled_at {
            self.memory.stalled(since);
        }
        if before.overrides.caps != self.memory.overrides.caps {
            self.cap_pools();
        }
    }

    fn cap_pools(&mut self) {
        self.shortlist = Shortlist::default();
        self.setup.offerings =
            self.configured.iter().map(|offering| self.memory.overrides.capped(offering)).collect();
    }

    /// Nothing lies in the future after the clock was set back, and time that nobody observed counts toward no timeout.
    pub(crate) fn correct_times(&mut self, now: Timestamp) {
        self.records.values_mut().for_each(|record| record.not_after(now));
        self.memory.not_after(now);
        let Some(slept) = self.slept.take() else { return };
        self.records.values_mut().for_each(|record| record.skip(slept, now));
        self.memory.skip(slept, now);
    }

    /// Timeouts that can end running work start again if they ran out unobserved. The clock may just have been set forward.
    pub(crate) fn restart_timeouts(&mut self, now: Timestamp) {
        let policy = &self.setup.policy;
        for record in self.records.values_mut().filter(|record| record.state().name() == StateName::Allocated)
        {
            let waited = now.since(record.since());
            if waited > policy.start_timeout(record.offering()) {
                record.skip(waited, now);
            }
        }
        self.memory.restart_timeouts(policy, now);
    }

    /// A request may be on its way to the store, so this also applies to the next memory.
    pub(crate) fn stalled(&mut self, since: Timestamp) {
        self.stalled_at.get_or_insert(since);
        self.memory.stalled(since);
    }

    /// Requests may have been missed until now, so a plan that is in progress may rest on an outdated one.
    pub(crate) fn was_deaf(&mut self, now: Timestamp) {
        self.deaf_until = now;
        self.memory.missed_requests(now);
        if self.memory.polars.target.is_some() && matches!(self.stage, Stage::Planning(_)) {
            (self.stage, self.dirty) = (Stage::Idle, true);
        }
    }

    /// Goes on from the records alone, as after a restart. Nothing was observed for as long as it `slept`.
    pub(crate) fn start_again(&mut self, now: Timestamp, slept: Millis) {
        self.slept = Some(Millis(self.slept.unwrap_or_default().0.saturating_add(slept.0)));
        if matches!(self.stage, Stage::Idle | Stage::Planning(_)) {
            self.correct_times(now);
        }
        self.was_deaf(now);
        (self.state, self.seen_session) = (None, None);
        self.ahead = Millis(0);
        self.reports.clear();
        self.effects = Effects::default();
        self.list_at = None;
        self.rests_until = now;
        self.reconciled = false;
        self.dirty = true;
        if matches!(self.stage, Stage::Planning(_)) {
            self.stage = Stage::Idle;
        }
    }

    /// Providers that must have been looked at once before anything is decided.
    pub(crate) fn providers(&self) -> impl Iterator<Item = &ProviderId> {
        self.setup.offerings.iter().map(|offering| &offering.pool.provider)
    }

    /// A store that has just been read may be an old copy, and only listings show which ids were used since. If one
    /// fails, new ids start well beyond them.
    pub(crate) fn skip_ids_in_doubt(&mut self, listings: &Listings) {
        let fails = |provider: &ProviderId| listings.get(provider).is_some_and(|look| look.result.is_err());
        if !self.reconciled && self.version > 0 && self.providers().any(fails) {
            self.memory.serial += IDS_IN_DOUBT;
        }
    }

    /// Takes in a look at the workload.
    pub(crate) fn seen(&mut self, now: Timestamp, mut look: Observed<WorkloadState>) {
        let version = |look: &Observed<WorkloadState>| match &look.result {
            // Zero counts nothing.
            Ok(state) if state.version != 0 => Some((state.version, state.session.clone())),
            _ => None,
        };
        let known = self.state.as_ref().and_then(version);
        let as_before = known.is_some() && known == version(&look);
        self.noticed(as_before);
        self.by_our_clock(now, &mut look, as_before);
        if let Ok(state) = &look.result {
            self.seen_session = Some(state.session.clone());
        }
        self.state = Some(look);
    }

    /// May the effect of this record run now? It was decided for the cluster in the memory, and Ostler may since have
    /// been given another address.
    pub(crate) fn may_act_on(&self, record: &Instance) -> bool {
        match record.state().name() {
            StateName::Terminating => true,
            // A new machine would join the other cluster.
            _ if self.memory.identity.disputed => false,
            StateName::Requested => true,
            // A setup would take a busy machine from its cluster, and a drain would hit a node of the same name.
            _ => self.memory.session.is_empty() || self.seen_session.as_ref() == Some(&self.memory.session),
        }
    }

    /// See [`Engine::permitted_drains`](crate::Engine::permitted_drains).
    pub(crate) fn permitted_drains(&self, now: Timestamp) -> BTreeMap<NodeId, EndCause> {
        let policy = self.setup.policy.kubernetes().filter(|policy| !policy.shadow);
        let Some(policy) = policy else { return BTreeMap::new() };
        let cluster = self.state.as_ref().and_then(|look| look.result.as_ref().ok()?.cluster.as_deref());
        let nodes: LazyCell<BTreeMap<_, _>, _> = LazyCell::new(|| {
            cluster.iter().flat_map(|cluster| &cluster.nodes).map(|node| (&node.id, node)).collect()
        });

        let is_permitted = |drain: &ActiveDrain<'_>| match nodes.get(drain.node) {
            _ if !self.may_act_on(drain.record) => false,
            Some(node) => drain.veto(policy, &self.memory.overrides, node, now).is_none(),
            None => !drain.cause.is_voluntary(),
        };
        let drains = self.records.values().filter_map(ActiveDrain::of).filter(is_permitted);
        drains.map(|drain| (drain.node.clone(), drain.cause)).collect()
    }

    /// What has just happened would otherwise be in the future until our clock has caught up, and nothing would be old
    /// enough to go.
    fn by_our_clock(&mut self, now: Timestamp, look: &mut Observed<WorkloadState>, as_before: bool) {
        let Some(cluster) = look.result.as_mut().ok().and_then(|state| state.cluster.as_mut()) else {
            return;
        };
        // This reads every pod, and the same cluster is observed every second.
        if !as_before {
            self.ahead = self.ahead.max(cluster.latest().since(now));
        }
        if self.ahead > ADJUSTMENT {
            Arc::make_mut(cluster).set_back(self.ahead);
        }
    }

    /// The same listing as before matters only to machines that come or go. The workload is observed often enough for timers.
    pub(crate) fn listed(&mut self, as_before: bool) {
        let mut states = self.records.values().map(|record| record.state().name());
        if !as_before || states.any(|state| state != StateName::Running && !state.is_final()) {
            self.noticed(as_before);
        }
    }

    /// Something was seen: as before, or not.
    fn noticed(&mut self, as_before: bool) {
        *(if as_before { &mut self.again } else { &mut self.dirty }) = true;
    }

    /// Is it time for a plan?
    pub(crate) fn wants_plan(&self, now: Timestamp) -> bool {
        self.dirty || (self.again && now >= self.rests_until)
    }

    /// A plan that was begun then changes something, or not.
    pub(crate) fn planned(&mut self, now: Timestamp, begun: Timestamp, quiet: bool) {
        let rest = Millis(now.since(begun).0.saturating_mul(REST)).min(REST_MAX);
        self.rests_until = if quiet { now + rest } else { now };
    }

    /// Where it stands with this memory, which may be newer than its own.
    pub(crate) fn target_status<'a>(
        &'a self,
        now: Timestamp,
        memory: &'a Memory,
        listings: &'a Listings,
    ) -> TargetStatus<'a> {
        let mut instances: Vec<&Instance> = self.records.values().collect();
        instances.sort_by_key(|instance| instance.serial());
        TargetStatus {
            now,
            workload: &self.setup.workload,
            policy: &self.setup.policy,
            offerings: &self.setup.offerings,
            memory,
            instances,
            listings,
            state: self.state.as_ref(),
        }
    }

    pub(crate) fn push_report(&mut self, report: EffectReport) {
        if self.reports.len() == REPORTS_MAX {
            self.reports.remove(0);
        }
        self.reports.push(report);
    }

    /// Drops the reports that a plan has seen. The report of an accepted launch or drain stays until its record moves on,
    /// because the observation that shows it may come later. After a restart, both are requested and reported again.
    pub(crate) fn drop_reports(&mut self, seen: &Snapshot) {
        let unobserved = seen.state.as_ref().is_none_or(|look| look.result.is_err());
        if unobserved && seen.policy.shutdown.is_none() {
            return; // such a plan decides nothing
        }
        let key = |report: &EffectReport| (report.instance.clone(), report.epoch, report.at);
        let seen: BTreeSet<_> = seen.reports.iter().map(key).collect();
        let records = &self.records;
        let waits = |report: &EffectReport| {
            let record = records.get(&report.instance).filter(|record| record.epoch() == report.epoch);
            matches!(
                (&report.outcome, record.map(|record| record.state().name())),
                (EffectOutcome::Launched { .. }, Some(_))
                    | (EffectOutcome::Done, Some(StateName::DrainRequested))
            )
        };
        self.reports.retain(|report| waits(report) || !seen.contains(&key(report)));
    }

    pub(crate) fn alternatives(
        &mut self,
        now: Timestamp,
        listings: &Listings,
        record: &InstanceId,
    ) -> Vec<Offering> {
        let offering = self.records.get(record).map(Instance::offering);
        let is_spot = self.setup.offerings.iter().any(|one| Some(&one.id) == offering && one.is_spot());
        if is_spot && self.open_claims.of(record).is_none() {
            let snapshot = self.snapshot(now, listings);
            self.open_claims.update(&self.configured, &snapshot);
        }
        self.open_claims.of(record).unwrap_or_default().to_vec()
    }

    pub(crate) fn snapshot(
        &mut self,
        now: Timestamp,
        listings: &BTreeMap<ProviderId, Observed<Vec<CloudInstance>>>,
    ) -> Snapshot {
        let workload = &self.setup.workload;
        let ours = |look: &Observed<Vec<CloudInstance>>| Observed {
            at: look.at,
            result: look.result.as_ref().map_err(Clone::clone).map(|machines| {
                let mut ours = Vec::with_capacity(machines.len());
                ours.extend(machines.iter().filter(|machine| machine.workload == *workload).cloned());
                ours
            }),
        };
        let mut instances: Vec<Instance> = self.records.values().cloned().collect();
        instances.sort_by_cached_key(Instance::serial);
        let mut snapshot = Snapshot {
            now,
            workload: workload.clone(),
            policy: self.setup.policy.clone(),
            offerings: Vec::new(),
            state: self.state.clone(),
            listings: listings.iter().map(|(provider, look)| (provider.clone(), ours(look))).collect(),
            reports: self.reports.clone(),
            instances,
            memory: self.memory.clone(),
        };
        if let Some(offerings) = self.shortlist.update(&self.configured, &snapshot) {
            self.setup.offerings =
                offerings.iter().map(|offering| self.memory.overrides.capped(offering)).collect();
        }
        snapshot.offerings = self.setup.policy.offerings_at(&self.setup.offerings, now);

        // A request from before that time may have been stored and yet answered with an error. Then the scheduler puts the
        // workers back to use without another request.
        if self.memory.polars.target.as_ref().is_some_and(|target| target.accepted_at <= self.deaf_until) {
            snapshot.memory.missed_requests(now);
        }
        crate::joined::name_machines(&mut snapshot);
        snapshot
    }

    /// Takes over what a plan wrote.
    pub(crate) fn apply(&mut self, plan: &Plan, version: u64) {
        self.version = version;
        for instance in &plan.changed {
            self.records.insert(instance.id().clone(), instance.clone());
        }
        for id in &plan.forgotten {
            self.records.remove(id);
        }
        if let Some(memory) = &plan.memory {
            self.remember(memory.clone());
        }
    }
}
