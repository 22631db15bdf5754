//! The engine's state for one workload (an autoscaled cluster): its committed records, its latest observation, and the
//! work in progress.
//!
//! A session collects inputs between plans, and turns them into the [`Snapshot`] for the next plan. A changed input
//! triggers a plan at once. Unchanged polls also trigger plans, so that timers can expire, but those plans are
//! throttled to a small share of the time.
//!
//! The session's handling of requests is in `requests.rs`, and its dispatching of effects in `effects.rs`.
//!
//! A *record* is the stored state of one machine, and an *effect* is the call, such as a launch, that its state
//! requires. An *offering* is a kind of machine of a pool, and a *listing* is the machines that a provider reports.

mod snapshot;

use crate::effects::EffectTracker;
use crate::engine::CLOCK_TOLERANCE;
use crate::input::{Request, WorkloadSetup};
use crate::output::Output;
use crate::requests::PendingReply;
use crate::search_schedule::SearchSchedule;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::LazyCell;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    EffectOutcome, EffectReport, InstanceId, Millis, NodeId, Observed, ProviderId, RemovalCause, Timestamp,
    WorkloadState,
};
use ostler_planner::{
    ActiveDrain, Listings, Memory, Plan, Shortlist, Snapshot, SnapshotView, SpotAlternatives,
};

/// The maximum number of effect reports that wait for a plan. Beyond it the oldest is dropped, which at worst makes its
/// record wait for a timeout.
const REPORTS_MAX: usize = 10_000;
/// While nothing changes, the pause after a plan is this many times as long as the plan took. A plan of 5 ms is
/// followed by a pause of 1 second, and one of 100 ms by 20 seconds, which is short next to timers of several minutes.
const THROTTLE_FACTOR: u64 = 200;
/// The longest pause between plans, so that one slow plan on a busy host does not delay the next by minutes.
const THROTTLE_MAX: Millis = Millis::secs(30);
/// Records are numbered as they are created, and this serial number is part of their id. If the store may have been
/// restored from a backup, this many numbers are skipped, which is more than are used between a backup and its restore.
const SERIALS_TO_SKIP: u64 = 100_000;

/// Everything that the engine knows about one workload.
#[derive(Debug)]
pub(crate) struct WorkloadSession {
    /// The configuration. Its offerings are limited by the maximums that operators have lowered (caps), and narrowed to
    /// a shortlist of those that could be the best choice for the current demand.
    pub(crate) setup: WorkloadSetup,
    /// The configured offerings, and the demand for which those in `setup` were last narrowed.
    pub(crate) shortlist: Shortlist,
    /// For each spot launch that has no machine yet, the other offerings that the provider may launch instead.
    spot_alternatives: SpotAlternatives,

    /// The store version of `records` and `memory`.
    pub(crate) version: u64,
    /// The committed instance records.
    pub(crate) records: BTreeMap<InstanceId, Instance>,
    /// The planner's state.
    pub(crate) memory: Memory,
    /// Whether the records have been loaded at least once.
    pub(crate) is_loaded: bool,
    /// Whether a plan has compared the records with an observation since the last load or clock jump. No effect is
    /// dispatched before that.
    pub(crate) is_reconciled: bool,

    /// The latest poll of the workload.
    pub(crate) observation: Option<Observed<WorkloadState>>,
    /// The cluster's identity in the latest successful poll: Ray's session name, or the UID of `kube-system`. Other
    /// crates call this identity a `session`, which is unrelated to a [`WorkloadSession`].
    observed_cluster_id: Option<String>,
    /// The results of effects, for the next plan.
    reports: Vec<EffectReport>,
    pub(crate) effects: EffectTracker,
    /// When providers are next polled ahead of their interval. `None` if no early poll is scheduled.
    pub(crate) next_early_poll_at: Option<Timestamp>,

    pub(crate) stage: Stage,
    /// Whether something has changed since the last snapshot.
    pub(crate) is_dirty: bool,
    /// Whether a poll has returned an unchanged result since the last snapshot, so that only time has passed.
    has_unchanged_poll: bool,
    /// Unchanged polls trigger no plan before this time.
    throttled_until: Timestamp,
    pub(crate) searches: SearchSchedule,

    /// How far the Kubernetes cluster's clock is known to be ahead of Ostler's.
    cluster_clock_skew: Millis,
    /// Time in which the host was suspended, and which has yet to be excluded from timeouts. The correction waits while
    /// the records are being loaded or committed.
    unobserved_time: Option<Millis>,
    /// Until when requests of a Polars scheduler may have been missed, because Ostler was not running or was stalled.
    /// A stored request from before this time may no longer be the scheduler's latest.
    missed_requests_until: Timestamp,
    /// When the process first stalled (handled no input for several seconds) after the latest request. Only that stall
    /// can have delayed the reply.
    pub(crate) stalled_at: Option<Timestamp>,

    /// The queued requests, in the order of their arrival.
    pub(crate) requests: VecDeque<Request>,
    /// Whether the previous plan was dropped in favour of requests, so that the next plan has priority.
    pub(crate) was_plan_preempted: bool,
}

/// The operation that is in progress for a workload. There is at most one at a time.
#[derive(Debug)]
pub(crate) enum Stage {
    /// The records are being loaded from the store.
    Loading,
    Idle,
    /// The planner is working on this snapshot.
    Planning(Arc<Snapshot>),
    /// A plan from the planner is being committed.
    CommittingPlan {
        plan: Arc<Plan>,
        snapshot: Arc<Snapshot>,
    },
    /// The changes of a batch of requests are being committed, after which the replies are sent.
    CommittingRequests {
        plan: Arc<Plan>,
        replies: Vec<PendingReply>,
    },
}

impl WorkloadSession {
    /// Creates a session that waits for its records to be loaded.
    pub(crate) fn new(setup: WorkloadSetup) -> Self {
        let mut shortlist = Shortlist::default();
        shortlist.configure(setup.offerings.clone(), setup.sources.clone());
        Self {
            setup,
            shortlist,
            spot_alternatives: SpotAlternatives::default(),
            version: 0,
            records: BTreeMap::new(),
            memory: Memory::default(),
            is_loaded: false,
            is_reconciled: false,
            observation: None,
            observed_cluster_id: None,
            reports: Vec::new(),
            effects: EffectTracker::default(),
            next_early_poll_at: None,
            stage: Stage::Loading,
            is_dirty: false,
            has_unchanged_poll: false,
            throttled_until: Timestamp(0),
            searches: SearchSchedule::default(),
            cluster_clock_skew: Millis(0),
            unobserved_time: None,
            missed_requests_until: Timestamp(0),
            stalled_at: None,
            requests: VecDeque::new(),
            was_plan_preempted: false,
        }
    }

    /// Replaces the workload's configuration after a reload.
    pub(crate) fn configure(&mut self, setup: WorkloadSetup) {
        self.shortlist.configure(setup.offerings.clone(), setup.sources.clone());
        self.setup = setup;
        self.reset_offerings();
    }

    /// Replaces the records and the planner's state with those that were loaded from the store.
    pub(crate) fn load(&mut self, now: Timestamp, version: u64, instances: Vec<Instance>, memory: Memory) {
        self.version = version;
        self.records = instances.into_iter().map(|instance| (instance.id().clone(), instance)).collect();
        self.set_memory(memory);

        // A scheduler may have sent requests while Ostler was not running.
        if !self.is_loaded {
            self.record_missed_requests(now);
        }
        self.correct_timestamps(now);
        self.restart_expired_timeouts(now);

        self.is_loaded = true;
        self.stage = Stage::Idle;
        self.is_dirty = true;
        self.is_reconciled = false;
    }

    /// Applies a plan that the store has committed as `version`.
    pub(crate) fn apply_commit(&mut self, plan: &Plan, version: u64) {
        self.version = version;
        for instance in &plan.changed {
            self.records.insert(instance.id().clone(), instance.clone());
        }
        for id in &plan.forgotten {
            self.records.remove(id);
        }
        if let Some(memory) = &plan.memory {
            self.set_memory(memory.clone());
        }
    }

    /// Replaces the planner's state, and applies the stalls and missed requests that the new state may not include yet.
    fn set_memory(&mut self, memory: Memory) {
        let previous = core::mem::replace(&mut self.memory, memory);
        self.memory.record_missed_requests(self.missed_requests_until);
        if let Some(stalled_at) = self.stalled_at {
            self.memory.record_stall(stalled_at);
        }
        if previous.overrides.caps != self.memory.overrides.caps {
            self.reset_offerings();
        }
    }

    /// Rebuilds the offerings from the configuration and the operators' caps. The next snapshot narrows them again.
    fn reset_offerings(&mut self) {
        self.setup.offerings = self.memory.overrides.capped(self.shortlist.reset());
    }

    /// Corrects the timestamps in the records and the planner's state for clock jumps.
    pub(crate) fn correct_timestamps(&mut self, now: Timestamp) {
        // After the clock was set back, no timestamp may stay in the future.
        for record in self.records.values_mut() {
            record.clamp_times_to(now);
        }
        self.memory.clamp_times_to(now);

        // Time in which Ostler was not running counts toward no timeout.
        if let Some(unobserved_time) = self.unobserved_time.take() {
            for record in self.records.values_mut() {
                record.skip_unobserved_time(unobserved_time, now);
            }
            self.memory.skip_unobserved_time(unobserved_time, now);
        }
    }

    /// Restarts the timeouts that have expired by the time of a load and that could terminate running work, such as the
    /// time that an `Allocated` machine has to join. They may have expired only because the clock was set forward.
    fn restart_expired_timeouts(&mut self, now: Timestamp) {
        let policy = &self.setup.policy;
        for record in self.records.values_mut() {
            let waited = now.since(record.since());
            if record.state().name() == StateName::Allocated
                && waited > policy.start_timeout(record.offering())
            {
                record.skip_unobserved_time(waited, now);
            }
        }
        self.memory.reset_termination_timers(policy, now);
    }

    /// Records that the process stalled at `since`, which may have delayed the reply to a scheduler's request.
    pub(crate) fn record_stall(&mut self, since: Timestamp) {
        // A request may be in the middle of its commit, so `set_memory` applies the stall to the next state too.
        self.stalled_at.get_or_insert(since);
        self.memory.record_stall(since);
    }

    /// Records that a Polars scheduler's requests may have been missed until `now`. If the planner's state has a
    /// request of the scheduler (`target`), this also abandons a plan in progress.
    pub(crate) fn record_missed_requests(&mut self, now: Timestamp) {
        self.missed_requests_until = now;
        self.memory.record_missed_requests(now);

        // The plan may be based on a request that the scheduler has since tried to replace.
        if self.memory.polars.target.is_some() && matches!(self.stage, Stage::Planning(_)) {
            self.stage = Stage::Idle;
            self.is_dirty = true;
        }
    }

    /// Discards all observations and continues from the committed records, as after a restart. `gap` is how far the
    /// clock has jumped forward, and zero if it was set back.
    pub(crate) fn reset_after_clock_jump(&mut self, now: Timestamp, gap: Millis) {
        // A load or commit in progress will replace the records, so they are corrected when it has finished.
        self.unobserved_time = Some(Millis(self.unobserved_time.unwrap_or_default().0.saturating_add(gap.0)));
        if matches!(self.stage, Stage::Idle | Stage::Planning(_)) {
            self.correct_timestamps(now);
        }
        self.record_missed_requests(now);

        self.observation = None;
        self.observed_cluster_id = None;
        self.cluster_clock_skew = Millis(0);
        self.reports.clear();
        self.effects = EffectTracker::default();
        self.next_early_poll_at = None;

        self.throttled_until = now;
        self.searches = SearchSchedule::default();
        self.is_reconciled = false;
        self.is_dirty = true;
        if matches!(self.stage, Stage::Planning(_)) {
            self.stage = Stage::Idle;
        }
    }

    /// The providers of the workload's offerings, possibly with duplicates.
    pub(crate) fn providers(&self) -> impl Iterator<Item = &ProviderId> {
        self.shortlist.configured().iter().map(|offering| &offering.pool.provider)
    }

    /// Whether the workload and each of its providers have been polled at least once, successfully or not.
    pub(crate) fn has_polled_all_sources(&self, listings: &Listings) -> bool {
        self.observation.is_some() && self.providers().all(|provider| listings.contains_key(provider))
    }

    /// Stores the result of a poll of the workload.
    pub(crate) fn record_observation(&mut self, now: Timestamp, mut observation: Observed<WorkloadState>) {
        let is_unchanged =
            self.observation.as_ref().is_some_and(|previous| has_same_version(previous, &observation));
        self.record_poll(is_unchanged);
        self.correct_cluster_clock(now, &mut observation, is_unchanged);
        if let Ok(state) = &observation.result {
            self.observed_cluster_id = Some(state.session.clone());
        }
        self.observation = Some(observation);
    }

    /// Shifts the timestamps of a Kubernetes cluster back if its clock is ahead. Otherwise recent events would lie in
    /// the future, and no node would become old enough to be removed until Ostler's clock had caught up.
    fn correct_cluster_clock(
        &mut self,
        now: Timestamp,
        observation: &mut Observed<WorkloadState>,
        is_unchanged: bool,
    ) {
        let Ok(WorkloadState { cluster: Some(cluster), .. }) = &mut observation.result else { return };

        // Measuring the skew reads every pod, so skip that for an unchanged cluster, which is polled every second.
        if !is_unchanged {
            self.cluster_clock_skew = self.cluster_clock_skew.max(cluster.latest_timestamp().since(now));
        }
        if self.cluster_clock_skew > CLOCK_TOLERANCE {
            Arc::make_mut(cluster).shift_times_back(self.cluster_clock_skew);
        }
    }

    /// Schedules a plan for a new listing of one of the workload's providers, unless the listing cannot matter.
    pub(crate) fn record_listing(&mut self, is_unchanged: bool) {
        // An unchanged listing matters only while a machine is starting or being removed. All other timers are served
        // by the polls of the workload.
        let mut states = self.records.values().map(|record| record.state().name());
        if !is_unchanged || states.any(|state| state != StateName::Running && !state.is_final()) {
            self.record_poll(is_unchanged);
        }
    }

    /// Schedules a plan: at once if the poll has shown a change, and otherwise when the throttle has ended.
    fn record_poll(&mut self, is_unchanged: bool) {
        if is_unchanged {
            self.has_unchanged_poll = true;
        } else {
            self.is_dirty = true;
        }
    }

    /// Whether something has changed, or an unchanged poll has arrived and the throttle has ended.
    pub(crate) fn needs_plan(&self, now: Timestamp) -> bool {
        self.is_dirty || (self.has_unchanged_poll && now >= self.throttled_until)
    }

    /// Enters [`Stage::Planning`], and returns the snapshot to plan.
    pub(crate) fn start_planning(&mut self, now: Timestamp, listings: &Listings) -> Arc<Snapshot> {
        if self.is_dirty {
            self.searches.record_change();
        }
        self.is_dirty = false;
        self.has_unchanged_poll = false;
        self.skip_possibly_used_serials(listings);

        let snapshot = Arc::new(self.take_snapshot(now, listings));
        self.stage = Stage::Planning(snapshot.clone());
        snapshot
    }

    /// Avoids reusing instance ids. A store that has just been loaded may be an old backup, and only the listings show
    /// which ids were used since. So if a listing has failed, new ids start far beyond the stored ones.
    fn skip_possibly_used_serials(&mut self, listings: &Listings) {
        let has_failed =
            |provider: &ProviderId| listings.get(provider).is_some_and(|listing| listing.result.is_err());
        let may_be_restored_backup = !self.is_reconciled && self.version > 0;
        if may_be_restored_backup && self.providers().any(has_failed) {
            self.memory.serial += SERIALS_TO_SKIP;
        }
    }

    /// Sets when an unchanged poll may next trigger a plan. Only a plan that changed nothing (`is_quiet`) causes a
    /// pause.
    pub(crate) fn throttle_next_plan(&mut self, now: Timestamp, plan_started_at: Timestamp, is_quiet: bool) {
        let pause = Millis(now.since(plan_started_at).0.saturating_mul(THROTTLE_FACTOR)).min(THROTTLE_MAX);
        self.throttled_until = if is_quiet { now + pause } else { now };
    }

    /// Completes a pass whose plan was committed or had nothing to commit: dispatches effects and publishes the status.
    pub(crate) fn finish_pass(
        &mut self,
        now: Timestamp,
        snapshot: &Snapshot,
        plan: Arc<Plan>,
        outputs: &mut Vec<Output>,
    ) {
        self.drop_processed_reports(snapshot);
        // Only now may effects be repeated after a restart: the plan has checked each record against the cluster, and
        // has given overdue effects a new attempt.
        self.is_reconciled = true;
        self.dispatch_effects(now, outputs);
        outputs.push(Output::Publish { workload: self.setup.workload.clone(), plan });
    }

    /// Whether the effect of a record may run now. The effect was decided for the cluster whose id is stored in the
    /// planner's state, but Ostler may since have been pointed at another cluster.
    pub(crate) fn may_act_on(&self, record: &Instance) -> bool {
        match record.state().name() {
            // A termination involves only the provider, so it does not depend on the cluster.
            StateName::Terminating => true,
            // `disputed` means that the planner suspects a different cluster. Even a launch must then wait, because the
            // new machine would join that cluster.
            _ if self.memory.identity.disputed => false,
            StateName::Requested => true,
            // In another cluster, a setup would take a busy machine away from its own cluster, and a drain would hit an
            // unrelated node of the same name.
            _ => {
                let stored_cluster_id = &self.memory.session;
                stored_cluster_id.is_empty() || self.observed_cluster_id.as_ref() == Some(stored_cluster_id)
            }
        }
    }

    /// The Kubernetes nodes that are being drained and whose pods may be evicted now, each with its removal cause.
    pub(crate) fn permitted_drains(&self, now: Timestamp) -> BTreeMap<NodeId, RemovalCause> {
        let mut permitted = BTreeMap::new();
        let Some(policy) = self.setup.policy.kubernetes() else { return permitted };
        if policy.shadow {
            return permitted;
        }

        // This runs after every input, so index the nodes only if there is a drain.
        let state = self.observation.as_ref().and_then(|observation| observation.result.as_ref().ok());
        let cluster = state.and_then(|state| state.cluster.as_deref());
        let nodes: LazyCell<BTreeMap<_, _>, _> = LazyCell::new(|| {
            cluster.iter().flat_map(|cluster| &cluster.nodes).map(|node| (&node.id, node)).collect()
        });

        for drain in self.records.values().filter_map(ActiveDrain::from_instance) {
            if !self.may_act_on(drain.instance) {
                continue;
            }
            let is_permitted = match nodes.get(drain.node) {
                Some(node) => drain.veto(policy, &self.memory.overrides, node, now).is_none(),
                // An operator can veto a drain by annotating its node, which cannot be checked without the node. So
                // continue only the drains that nobody can veto.
                None => !drain.cause.is_voluntary(),
            };
            if is_permitted {
                permitted.insert(drain.node.clone(), drain.cause);
            }
        }
        permitted
    }

    /// A view of the workload for evaluating requests. `memory` may be newer than the session's own, if it includes the
    /// changes of earlier requests in the same batch.
    pub(crate) fn view<'a>(
        &'a self,
        now: Timestamp,
        memory: &'a Memory,
        listings: &'a Listings,
    ) -> SnapshotView<'a> {
        let mut instances: Vec<&Instance> = self.records.values().collect();
        instances.sort_by_key(|instance| instance.serial());
        SnapshotView {
            now,
            workload: &self.setup.workload,
            policy: &self.setup.policy,
            offerings: &self.setup.offerings,
            memory,
            instances,
            listings,
            state: self.observation.as_ref(),
        }
    }

    /// Stores the result of an effect for the next plan.
    pub(crate) fn push_report(&mut self, report: EffectReport) {
        if self.reports.len() == REPORTS_MAX {
            self.reports.remove(0);
        }
        self.reports.push(report);
    }

    /// Drops the effect reports that the plan for this snapshot has processed, except those that
    /// [await a poll](awaits_observation). Drops none if the poll of the workload had failed.
    fn drop_processed_reports(&mut self, snapshot: &Snapshot) {
        // Without a successful observation, a plan decides nothing, except during `ostler down`.
        let is_unobserved = snapshot.state.as_ref().is_none_or(|observation| observation.result.is_err());
        if is_unobserved && snapshot.policy.shutdown.is_none() {
            return;
        }

        let key = |report: &EffectReport| (report.instance.clone(), report.epoch, report.at);
        let processed: BTreeSet<_> = snapshot.reports.iter().map(key).collect();
        self.reports
            .retain(|report| awaits_observation(report, &self.records) || !processed.contains(&key(report)));
    }
}

/// Whether two polls returned the same version of a workload's state. A version of zero means that it is unknown.
fn has_same_version(previous: &Observed<WorkloadState>, current: &Observed<WorkloadState>) -> bool {
    match (&previous.result, &current.result) {
        (Ok(previous), Ok(current)) => {
            previous.version != 0
                && previous.version == current.version
                && previous.session == current.session
        }
        _ => false,
    }
}

/// Whether the report is of an accepted launch or drain whose record has not made its next transition yet.
///
/// Such a report is kept, because the poll that shows its result may come later. It need not be stored: after a
/// restart, the effect runs and is reported again.
fn awaits_observation(report: &EffectReport, records: &BTreeMap<InstanceId, Instance>) -> bool {
    let Some(record) = records.get(&report.instance) else { return false };
    if record.epoch() != report.epoch {
        return false;
    }
    match report.outcome {
        EffectOutcome::Launched { .. } => true,
        EffectOutcome::Done => record.state().name() == StateName::DrainRequested,
        _ => false,
    }
}
