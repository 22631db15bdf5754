//! The engine's handling of inputs, which drives each workload through the same cycle:
//!
//! 1. The workload's instance records are loaded from the store, and the workload and its providers are polled.
//! 2. When something has changed, the engine takes a snapshot and requests a plan.
//! 3. The engine audits the plan, and requests a commit.
//! 4. After the commit, the engine dispatches the effects that the records require, and publishes the status.
//!
//! Each workload has at most one load, plan or commit in progress. Inputs that arrive meanwhile are stored for the next
//! cycle. Only the [search for savings](crate::search_schedule) runs beside that cycle. Before each input, the engine
//! checks for clock jumps, so that a suspended host does not make timeouts expire.
//!
//! A *workload* is one Ray, Kubernetes or Polars cluster, and the engine's state for it is a [`WorkloadSession`]. An
//! *instance record* is the stored state of one machine, and an *effect* is the call, such as a launch, that its state
//! requires. A *listing* is the machines that a provider reports, and is shared by all workloads.
//!
//! The engine does not call the planner. It returns [`Output::Plan`], and its caller passes the result back as
//! [`Input::Planned`].

use crate::input::{Input, WorkloadSetup};
use crate::listings::ListingValidator;
use crate::output::{Alarm, DeclineReason, Output, Source};
use crate::workload_session::{Stage, WorkloadSession};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{EffectKind, Instance, due_effect};
use ostler_model::kube::PermittedDrains;
use ostler_model::{
    CloudInstance, CloudPhase, EffectOutcome, EffectReport, InstanceId, Millis, Observed, Offering,
    ProviderId, Scale, Timestamp, WorkloadId, WorkloadState,
};
use ostler_planner::{Listings, Plan, SearchResult};

/// Clocks that differ by less than this count as equal.
pub(crate) const CLOCK_TOLERANCE: Millis = Millis::secs(1);
/// Inputs arrive every few seconds, so a gap this long means that the host was suspended or its clock was set forward.
const SUSPEND_THRESHOLD: Millis = Millis::secs(60);
/// A longer gap between inputs counts as a stall, in which a Polars scheduler may have timed out on a request.
const STALL_THRESHOLD: Millis = Millis::secs(10);

/// Decides when to plan each workload, and dispatches effects once their plan is committed.
#[derive(Debug, Default)]
pub struct Engine {
    sessions: BTreeMap<WorkloadId, WorkloadSession>,
    /// The latest validated listing of each provider.
    listings: Listings,
    validator: ListingValidator,
    /// The engine's current time. It moves backward only when the engine handles a clock jump.
    last_input_at: Timestamp,
    /// When the latest clock jump or suspension was detected. Polls that began earlier are ignored.
    last_clock_jump_at: Timestamp,
}

impl Engine {
    /// Creates an engine without workloads. The first input should be [`Input::Configured`].
    pub fn new() -> Self {
        Self::default()
    }

    /// The committed instance records of a workload.
    pub fn records(&self, workload: &WorkloadId) -> impl Iterator<Item = &Instance> {
        self.sessions.get(workload).into_iter().flat_map(|session| session.records.values())
    }

    /// The machines in the latest listings, including listings that have not been validated yet.
    pub fn listed_machines(&self) -> impl Iterator<Item = &CloudInstance> {
        let listings = self.validator.pending_listings().chain(self.listings.values());
        listings.flat_map(|listing| listing.result.iter().flatten())
    }

    /// The listings that have been validated since the previous call.
    pub fn take_validated_listings(
        &mut self,
    ) -> impl Iterator<Item = (&ProviderId, &Observed<Vec<CloudInstance>>)> {
        let providers = self.validator.take_updated_providers();
        self.listings.iter().filter(move |(provider, _)| providers.contains(*provider))
    }

    /// The Kubernetes nodes whose pods may be evicted now, and how many replicas of each app must stay ready meanwhile.
    ///
    /// The result reflects the latest input, so a veto, such as an operator protecting the node, stops evictions
    /// without waiting for a plan or a write to the node.
    pub fn permitted_drains(&self, workload: &WorkloadId) -> PermittedDrains {
        let Some(session) = self.sessions.get(workload) else { return PermittedDrains::default() };
        PermittedDrains {
            nodes: session.permitted_drains(self.last_input_at),
            min_ready: session.memory.kube.moving_apps.min_ready_by_app(),
        }
    }

    /// The spot offerings (kinds of machine) that the provider may launch for an instance instead of the requested one.
    /// Empty unless the requested offering is a spot offering.
    pub fn alternatives(&mut self, workload: &WorkloadId, instance: &InstanceId) -> Vec<Offering> {
        let Some(session) = self.sessions.get_mut(workload) else { return Vec::new() };
        session.spot_alternatives(self.last_input_at, &self.listings, instance)
    }

    /// The latest observation of a workload.
    pub fn state(&self, workload: &WorkloadId) -> Option<&Observed<WorkloadState>> {
        self.sessions.get(workload)?.observation.as_ref()
    }

    /// The worker counts to report to a Polars scheduler. `None` for other workloads, and until the records are loaded.
    /// Before the first plan with a new store, the desired count is at least the number of listed workers.
    pub fn scale(&self, now: Timestamp, workload: &WorkloadId) -> Option<Scale> {
        let session = self.sessions.get(workload)?;
        if !session.is_loaded || session.setup.policy.polars().is_none() {
            return None;
        }

        let view = session.view(now, &session.memory, &self.listings);
        let scale = view.scale();
        // `serial` counts the records that were ever created, and `target` is the scheduler's last request.
        let has_history = session.memory.serial > 0 || session.memory.polars.target.is_some();
        if session.is_reconciled || has_history {
            return Some(scale);
        }

        // The store is new and no plan has run, so only the providers know how many workers exist. A scheduler keeps
        // the first number that it reads, so count the listed workers instead of reporting too few. Leave out machines
        // without proof that they are this cluster's, and those that are stopping or have a termination notice.
        let unowned: BTreeSet<_> =
            view.unowned_machines().into_iter().map(|machine| (machine.cloud, machine.offering)).collect();
        let machines = self.listings.values().flat_map(|listing| listing.result.iter().flatten());
        let listed_workers = machines
            .filter(|machine| !unowned.contains(&(machine.id.clone(), machine.offering.clone())))
            .filter(|machine| {
                machine.workload == *workload
                    && machine.phase != CloudPhase::Stopping
                    && machine.notice.is_none()
            })
            .count();
        let desired = scale.desired.max(u32::try_from(listed_workers).unwrap_or(u32::MAX));
        Some(Scale { desired, ..scale })
    }

    /// Handles one input, and returns the work that the caller must start.
    pub fn handle(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        let mut outputs = self.handle_without_planning(now, input);
        self.start_due_plans(self.last_input_at, &mut outputs);
        outputs
    }

    /// Like [`Self::handle`], but requests no plan. Use it if another input will follow soon, so that one plan covers
    /// both.
    pub fn handle_without_planning(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        let now = self.advance_clock(now);

        match input {
            Input::Configured(setups) => self.apply_configuration(setups, &mut outputs),
            Input::Loaded { workload, version, instances, memory } => {
                if let Some(session) = self.sessions.get_mut(&workload) {
                    session.load(now, version, instances, memory);
                }
            }
            Input::Observed { workload, observation } => {
                if self.is_current_poll(observation.at, now)
                    && let Some(session) = self.sessions.get_mut(&workload)
                {
                    session.record_observation(now, observation);
                }
            }
            Input::Listed { provider, listing, caveats } => {
                if self.is_current_poll(listing.at, now) {
                    self.validator.enqueue(provider, listing, caveats);
                }
            }
            Input::Planned { workload, plan } => self.handle_plan(now, &workload, plan, &mut outputs),
            Input::PlanFailed { workload, message } => {
                self.handle_plan_failure(workload, message, &mut outputs)
            }
            Input::Searched { workload, snapshot_at, result } => {
                self.handle_search_result(now, workload, snapshot_at, result, &mut outputs)
            }
            Input::Committed { workload, version } => {
                self.handle_commit(now, &workload, version, &mut outputs)
            }
            Input::CommitRefused { workload } => {
                if let Some(session) = self.sessions.get_mut(&workload) {
                    session.abort_commit();
                    outputs.push(Output::Load { workload });
                }
            }
            Input::RequestReceived { workload, request } => match self.sessions.get_mut(&workload) {
                Some(session) if session.accepts_request(&request.kind) => {
                    session.enqueue_request(now, request, &mut outputs);
                }
                _ => outputs.push(Output::Reply { id: request.id, result: Err(DeclineReason::Unavailable) }),
            },
            Input::EffectEnded { workload, report } => {
                self.handle_effect_report(&workload, report, &mut outputs)
            }
            Input::Tick => self.handle_tick(now, &mut outputs),
        }

        // Any input can unblock queued work: listings wait for records to load, and requests wait for an idle session.
        self.validator.validate_pending(now, &mut self.sessions, &mut self.listings);
        for session in self.sessions.values_mut() {
            if matches!(session.stage, Stage::Idle) {
                session.process_requests(now, &self.listings, &mut outputs);
            }
        }
        outputs
    }

    /// Advances the engine's time to `now`, and returns the time to use for this input.
    ///
    /// If the clock has jumped or the host was suspended, the engine corrects its stored timestamps and discards all
    /// observations, as after a restart. After a shorter stall, it only records that a Polars scheduler's requests may
    /// have been missed, or answered too late.
    fn advance_clock(&mut self, now: Timestamp) -> Timestamp {
        let gap = now.since(self.last_input_at);
        let has_stalled = gap > STALL_THRESHOLD;
        if has_stalled {
            for session in self.sessions.values_mut() {
                session.record_stall(self.last_input_at);
            }
        }

        let is_first_input = self.last_input_at == Timestamp(0);
        let jumped_forward = gap >= SUSPEND_THRESHOLD && !is_first_input;
        let jumped_backward = self.last_input_at.since(now) >= CLOCK_TOLERANCE;
        if jumped_forward || jumped_backward {
            self.listings.clear();
            self.validator = ListingValidator::default();
            for session in self.sessions.values_mut() {
                session.reset_after_clock_jump(now, gap);
            }
            self.last_input_at = now;
            self.last_clock_jump_at = now;
            return now;
        }

        if has_stalled {
            for session in self.sessions.values_mut() {
                session.record_missed_requests(now);
            }
        }
        // Ignore a small step backward, so that the engine's time stays monotonic.
        self.last_input_at = self.last_input_at.max(now);
        self.last_input_at
    }

    /// Whether a poll began after the latest clock jump. A start time in the future is from before the clock was set
    /// back.
    fn is_current_poll(&self, started_at: Timestamp, now: Timestamp) -> bool {
        started_at >= self.last_clock_jump_at && started_at.since(now) <= CLOCK_TOLERANCE
    }

    /// Removes, updates and adds sessions to match the configured workloads.
    fn apply_configuration(&mut self, setups: Vec<WorkloadSetup>, outputs: &mut Vec<Output>) {
        let is_configured = |workload: &WorkloadId| setups.iter().any(|setup| setup.workload == *workload);
        for (_, mut session) in self.sessions.extract_if(.., |workload, _| !is_configured(workload)) {
            session.decline_all_requests(outputs);
        }

        for setup in setups {
            match self.sessions.get_mut(&setup.workload) {
                Some(session) => {
                    session.configure(setup);
                    session.is_dirty = true;
                }
                None => {
                    let workload = setup.workload.clone();
                    self.sessions.insert(workload.clone(), WorkloadSession::new(setup));
                    outputs.push(Output::Load { workload });
                }
            }
        }
    }

    /// Audits a finished plan, and requests its commit if it changes anything. The plan is dropped if it is for an
    /// abandoned snapshot, if a request has overtaken it, or if it violates an invariant. After a violation, the next
    /// plan waits for a new input.
    fn handle_plan(&mut self, now: Timestamp, workload: &WorkloadId, plan: Plan, outputs: &mut Vec<Output>) {
        let Some(session) = self.sessions.get_mut(workload) else { return };
        let snapshot = match core::mem::replace(&mut session.stage, Stage::Idle) {
            Stage::Planning(snapshot) if snapshot.now == plan.report.at => snapshot,
            stage => {
                // The plan is for a snapshot that the session has since abandoned.
                session.stage = stage;
                return;
            }
        };
        // A request that arrived during planning, such as a pause, may make the plan wrong.
        if session.preempt_plan_for_requests(now, &plan, &self.listings, outputs) {
            return;
        }
        session.throttle_next_plan(now, snapshot.now, plan.is_quiet(&snapshot.memory));

        // The audit checks the planner's safety invariants independently of the planner.
        let violations = ostler_audit::check(&snapshot, &plan);
        if !violations.is_empty() {
            outputs.push(Output::Alarm(Alarm::PlanDropped { workload: workload.clone(), violations }));
            return;
        }

        let plan = Arc::new(plan);
        if plan.is_empty() {
            session.finish_pass(now, &snapshot, plan, outputs);
        } else {
            outputs.push(Output::Commit {
                workload: workload.clone(),
                expected_version: session.version,
                plan: plan.clone(),
            });
            session.stage = Stage::CommittingPlan { plan, snapshot };
        }
    }

    /// Raises an alarm for a failed plan, unless the session is no longer waiting for a plan.
    fn handle_plan_failure(&mut self, workload: WorkloadId, message: String, outputs: &mut Vec<Output>) {
        if let Some(session) = self.sessions.get_mut(&workload)
            && matches!(session.stage, Stage::Planning(_))
        {
            session.stage = Stage::Idle;
            outputs.push(Output::Alarm(Alarm::PlanFailed { workload, message }));
        }
    }

    /// Keeps the result of a search for savings, and schedules a plan if it is news. Raises an alarm for a failure.
    fn handle_search_result(
        &mut self,
        now: Timestamp,
        workload: WorkloadId,
        snapshot_at: Timestamp,
        result: Result<SearchResult, String>,
        outputs: &mut Vec<Output>,
    ) {
        let Some(session) = self.sessions.get_mut(&workload) else { return };
        if let Err(message) = &result {
            outputs.push(Output::Alarm(Alarm::PlanFailed { workload, message: message.clone() }));
        }
        session.is_dirty |= session.searches.finish(now, snapshot_at, result.ok());
    }

    /// Applies a successful commit to the session, and starts the work that was waiting for the commit.
    fn handle_commit(
        &mut self,
        now: Timestamp,
        workload: &WorkloadId,
        version: u64,
        outputs: &mut Vec<Output>,
    ) {
        let Some(session) = self.sessions.get_mut(workload) else { return };
        match core::mem::replace(&mut session.stage, Stage::Idle) {
            Stage::CommittingRequests { plan, replies } => {
                session.finish_requests(&plan, version, replies, outputs);
                session.correct_timestamps(now);
            }
            Stage::CommittingPlan { plan, snapshot } => {
                session.apply_commit(&plan, version);
                session.correct_timestamps(now);
                session.finish_pass(now, &snapshot, plan, outputs);
            }
            // No commit was in progress.
            stage => session.stage = stage,
        }
    }

    /// Stores the result of an effect for the next plan, and requests a poll of the source that the effect has changed.
    /// The report is ignored if its record no longer requires that effect.
    fn handle_effect_report(
        &mut self,
        workload: &WorkloadId,
        report: EffectReport,
        outputs: &mut Vec<Output>,
    ) {
        let Some(session) = self.sessions.get_mut(workload) else { return };
        let Some(effect) = session.records.get(&report.instance).and_then(due_effect) else { return };
        // A record's epoch counts its state changes. If it differs, the record has changed since the effect began.
        if effect.epoch != report.epoch {
            return;
        }

        // A drain changes the workload's nodes. All other effects change the provider's machines.
        if matches!(effect.kind, EffectKind::Drain { .. } | EffectKind::Undrain { .. }) {
            outputs.push(Output::Observe(Source::Workload(workload.clone())));
        } else if let Some(offering) =
            session.setup.offerings.iter().find(|offering| offering.id == effect.offering)
        {
            outputs.push(Output::Observe(Source::Provider(offering.pool.provider.clone())));
        }

        match report.outcome {
            // An accepted drain or launch matters only together with the next poll, which will trigger the plan.
            EffectOutcome::Done if matches!(effect.kind, EffectKind::Drain { .. }) => {
                session.push_report(report)
            }
            EffectOutcome::Launched { .. } => session.push_report(report),
            // The next poll shows any other success by itself.
            EffectOutcome::Done => {}
            // No poll shows that an effect did not happen, so plan at once.
            EffectOutcome::LaunchCancelled | EffectOutcome::DrainRejected(_) | EffectOutcome::Failed(_) => {
                session.push_report(report);
                session.is_dirty = true;
            }
        }
    }

    /// Dispatches the effects whose backoff has ended, and marks every workload for a new plan.
    fn handle_tick(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        for session in self.sessions.values_mut() {
            // Effects wait until a plan has compared the records with the cluster (`is_reconciled`). While the records
            // are being reloaded, those in memory are known to be stale.
            if session.is_reconciled && !matches!(session.stage, Stage::Loading) {
                session.dispatch_effects(now, outputs);
            }
            session.is_dirty = true;
        }
    }

    /// Requests a plan for each idle workload that needs one, once the workload and all its providers have been polled.
    /// If a search for savings is due, it gets the same snapshot.
    fn start_due_plans(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        for session in self.sessions.values_mut() {
            let is_due = matches!(session.stage, Stage::Idle) && session.needs_plan(now);
            if is_due && session.has_polled_all_sources(&self.listings) {
                let snapshot = session.start_planning(now, &self.listings);
                outputs.push(Output::Plan { snapshot: snapshot.clone() });
                if let Some((policy, _)) = snapshot.kubernetes()
                    && session.searches.begin_if_due(now, policy)
                {
                    outputs.push(Output::Search { snapshot });
                }
            }
        }
    }
}
