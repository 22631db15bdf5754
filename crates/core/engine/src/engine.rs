//! The loop.

use crate::input::{Input, Setup};
use crate::listings::Vetting;
use crate::output::{Alarm, Declined, Output, Source};
use crate::workload_session::{Stage, WorkloadSession};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Act, StateName};
use ostler_model::{
    CloudInstance, CloudPhase, EffectOutcome, EffectReport, EndCause, InstanceId, Millis, NodeId, Observed,
    Offering, ProviderId, Scale, Timestamp, WorkloadId,
};
use ostler_planner::Plan;

/// Decides when to plan, and hands out effects once their plan is committed.
#[derive(Debug, Default)]
pub struct Engine {
    sessions: BTreeMap<WorkloadId, WorkloadSession>,
    listings: BTreeMap<ProviderId, Observed<Vec<CloudInstance>>>,
    vetting: Vetting,
    /// The latest time that it was given.
    latest: Timestamp,
    /// Observations that began earlier are ignored: the clock was set since, or the host was suspended.
    believes_since: Timestamp,
}

/// Clocks that differ by less count as equal.
pub(crate) const ADJUSTMENT: Millis = Millis::secs(1);
/// Inputs come every few seconds. After a longer silence, the host was suspended or its clock was set forward.
const ASLEEP: Millis = Millis::secs(60);
/// After a silence this long, a Polars scheduler may have given up on a request.
const DEAF: Millis = Millis::secs(10);

impl Engine {
    /// An engine that knows nothing yet; begin with [`Input::Configured`].
    pub fn new() -> Self {
        Self::default()
    }

    /// The records of a workload, for status pages and tests.
    pub fn records(&self, workload: &WorkloadId) -> impl Iterator<Item = &ostler_lifecycle::Instance> {
        self.sessions.get(workload).into_iter().flat_map(|session| session.records.values())
    }

    /// The machines of the newest listings, vetted or not.
    pub fn listed_machines(&self) -> impl Iterator<Item = &CloudInstance> {
        let waiting = self.vetting.waiting.values().map(|(look, _)| look);
        waiting.chain(self.listings.values()).flat_map(|look| look.result.iter().flatten())
    }

    /// The listings that have been vetted since the last call.
    pub fn take_vetted(&mut self) -> impl Iterator<Item = (&ProviderId, &Observed<Vec<CloudInstance>>)> {
        let providers = core::mem::take(&mut self.vetting.unreported);
        self.listings.iter().filter(move |(provider, _)| providers.contains(*provider))
    }

    /// The Kubernetes nodes from which pods may be evicted now, and why. A veto takes effect here with the input that
    /// brings it, without waiting for a plan or for a write to the node.
    pub fn permitted_drains(&self, workload: &WorkloadId) -> BTreeMap<NodeId, EndCause> {
        self.sessions.get(workload).map(|session| session.permitted_drains(self.latest)).unwrap_or_default()
    }

    /// The other spot offerings that the provider may launch for this record.
    pub fn alternatives(&mut self, workload: &WorkloadId, record: &InstanceId) -> Vec<Offering> {
        let session = self.sessions.get_mut(workload);
        session.map(|session| session.alternatives(self.latest, &self.listings, record)).unwrap_or_default()
    }

    /// The newest look at a workload.
    pub fn state(&self, workload: &WorkloadId) -> Option<&Observed<ostler_model::WorkloadState>> {
        self.sessions.get(workload)?.state.as_ref()
    }

    /// The scale of a Polars cluster; `None` before its records have been read.
    pub fn scale(&self, now: Timestamp, workload: &WorkloadId) -> Option<Scale> {
        let session = self.sessions.get(workload).filter(|session| session.loaded)?;
        session.setup.policy.polars()?;
        let status = session.target_status(now, &session.memory, &self.listings);
        let scale = status.scale();
        if session.reconciled || session.memory.serial > 0 || session.memory.polars.target.is_some() {
            return Some(scale);
        }
        // With a new store, only the providers know how many workers there are. A scheduler keeps the first number it reads.
        let machines = self.listings.values().flat_map(|look| look.result.iter().flatten());
        let unowned: BTreeSet<_> = status.unowned().into_iter().map(|one| (one.cloud, one.pool)).collect();
        let found = machines
            .filter(|one| !unowned.contains(&(one.id.clone(), one.pool.clone())))
            .filter(|one| {
                one.workload == *workload && one.phase != CloudPhase::Stopping && one.notice.is_none()
            })
            .count();
        let desired = scale.desired.max(u32::try_from(found).unwrap_or(u32::MAX));
        Some(Scale { desired, ..scale })
    }

    /// Handles one input, and returns what to do.
    pub fn handle(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        let mut outputs = self.handle_without_planning(now, input);
        self.plan_what_is_due(self.latest, &mut outputs);
        outputs
    }

    /// For a caller that will soon [`handle`](Self::handle) another input, so that one plan serves both.
    pub fn handle_without_planning(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        let now = self.tell_time(now);
        match input {
            Input::Configured(setups) => self.configured(setups, &mut outputs),
            Input::Loaded { workload, version, instances, memory } => {
                if let Some(session) = self.sessions.get_mut(&workload) {
                    session.version = version;
                    session.records = instances.into_iter().map(|i| (i.id().clone(), i)).collect();
                    session.remember(memory);
                    if !session.loaded {
                        session.was_deaf(now);
                    }
                    session.correct_times(now);
                    session.restart_timeouts(now);
                    session.loaded = true;
                    session.stage = Stage::Idle;
                    session.dirty = true;
                    session.reconciled = false;
                }
            }
            Input::Observed { look: Observed { at, .. }, .. }
            | Input::Listed { look: Observed { at, .. }, .. }
                if at < self.believes_since || at.since(now) > ADJUSTMENT => {}
            Input::Observed { workload, look } => {
                if let Some(session) = self.sessions.get_mut(&workload) {
                    session.seen(now, look);
                }
            }
            Input::Listed { provider, look, caveats } => {
                _ = self.vetting.waiting.insert(provider, (look, caveats))
            }
            Input::Planned { workload, plan } => self.planned(now, &workload, plan, &mut outputs),
            Input::PlanFailed { workload, message } => self.plan_failed(workload, message, &mut outputs),
            Input::Committed { workload, version } => self.committed(now, &workload, version, &mut outputs),
            Input::CommitRefused { workload } => {
                if let Some(session) = self.sessions.get_mut(&workload) {
                    session.take_back();
                    outputs.push(Output::Load { workload });
                }
            }
            Input::Asked { workload, request } => match self.sessions.get_mut(&workload) {
                Some(session) if session.takes(&request.ask) => session.ask(now, request, &mut outputs),
                _ => outputs.push(Output::Reply { id: request.id, answer: Err(Declined::Unavailable) }),
            },
            Input::EffectEnded { workload, report } => self.effect_ended(&workload, report, &mut outputs),
            Input::Tick => {
                for session in self.sessions.values_mut() {
                    // While records are read again, those at hand are known to be old.
                    if session.reconciled && !matches!(session.stage, Stage::Loading) {
                        run_due(now, session, &mut outputs);
                    }
                    session.dirty = true;
                }
            }
        }
        self.vetting.vet(now, &mut self.sessions, &mut self.listings);
        for session in self.sessions.values_mut().filter(|session| matches!(session.stage, Stage::Idle)) {
            session.answer(now, &self.listings, &mut outputs);
        }
        outputs
    }

    /// After the clock was set or the host was suspended, corrects what is remembered and observes everything again, as
    /// after a restart.
    fn tell_time(&mut self, now: Timestamp) -> Timestamp {
        let slept = now.since(self.latest);
        if slept > DEAF {
            self.sessions.values_mut().for_each(|session| session.stalled(self.latest));
        }

        let awake = slept < ASLEEP || self.latest == Timestamp(0);
        if awake && self.latest.since(now) < ADJUSTMENT {
            if slept > DEAF {
                self.sessions.values_mut().for_each(|session| session.was_deaf(now));
            }
            self.latest = self.latest.max(now);
            return self.latest;
        }
        self.listings.clear();
        self.vetting = Vetting::default();
        self.sessions.values_mut().for_each(|session| session.start_again(now, slept));
        (self.latest, self.believes_since) = (now, now);
        now
    }

    fn configured(&mut self, setups: Vec<Setup>, outputs: &mut Vec<Output>) {
        self.sessions.retain(|workload, session| {
            let stays = setups.iter().any(|setup| setup.workload == *workload);
            if !stays {
                session.decline_all(outputs);
            }
            stays
        });
        for setup in setups {
            match self.sessions.get_mut(&setup.workload) {
                Some(session) => {
                    session.configure(setup);
                    session.dirty = true;
                }
                None => {
                    let workload = setup.workload.clone();
                    self.sessions.insert(workload.clone(), WorkloadSession::new(setup));
                    outputs.push(Output::Load { workload });
                }
            }
        }
    }

    /// Audits a plan and has it committed. A plan that breaks a promise is dropped, and the next one waits for
    /// something new.
    fn planned(&mut self, now: Timestamp, workload: &WorkloadId, plan: Plan, outputs: &mut Vec<Output>) {
        let Some(session) = self.sessions.get_mut(workload) else { return };
        let stage = core::mem::replace(&mut session.stage, Stage::Idle);
        let snapshot = match stage {
            Stage::Planning(snapshot) if snapshot.now == plan.report.at => snapshot,
            _ => {
                session.stage = stage; // the answer is late
                return;
            }
        };
        if session.gives_way(now, &plan, &self.listings, outputs) {
            return;
        }
        session.planned(now, snapshot.now, plan.is_quiet(&snapshot.memory));
        let findings = ostler_audit::check(&snapshot, &plan);
        if !findings.is_empty() {
            let workload = workload.clone();
            outputs.push(Output::Alarm(Alarm::PlanDropped { workload, findings }));
        } else if plan.is_empty() {
            session.drop_reports(&snapshot);
            // After a restart, this is the first moment to repeat effects: those that were overdue have a new attempt
            // now.
            session.reconciled = true;
            run_due(now, session, outputs);
            outputs.push(Output::Publish { workload: workload.clone(), plan: Arc::new(plan) });
        } else {
            let plan = Arc::new(plan);
            outputs.push(Output::Commit {
                workload: workload.clone(),
                expected_version: session.version,
                plan: plan.clone(),
            });
            session.stage = Stage::Committing(plan, snapshot);
        }
    }

    fn plan_failed(&mut self, workload: WorkloadId, message: String, outputs: &mut Vec<Output>) {
        if let Some(session) = self.sessions.get_mut(&workload)
            && matches!(session.stage, Stage::Planning(_))
        {
            session.stage = Stage::Idle;
            outputs.push(Output::Alarm(Alarm::PlanFailed { workload, message }));
        }
    }

    fn committed(&mut self, now: Timestamp, workload: &WorkloadId, version: u64, outputs: &mut Vec<Output>) {
        let Some(session) = self.sessions.get_mut(workload) else { return };
        let stage = core::mem::replace(&mut session.stage, Stage::Idle);
        if let Stage::Accepting(plan, answered) = stage {
            session.accepted(&plan, version, answered, outputs);
            session.correct_times(now);
            return;
        }
        let Stage::Committing(plan, snapshot) = stage else {
            session.stage = stage;
            return;
        };
        session.apply(&plan, version);
        session.correct_times(now);
        session.drop_reports(&snapshot);
        session.reconciled = true;
        run_due(now, session, outputs);
        outputs.push(Output::Publish { workload: workload.clone(), plan });
    }

    /// Has the source observed that the effect has changed. A report about an earlier transition of the record is
    /// ignored.
    fn effect_ended(&mut self, workload: &WorkloadId, report: EffectReport, outputs: &mut Vec<Output>) {
        let Some(session) = self.sessions.get_mut(workload) else { return };
        let effect = session.records.get(&report.instance).and_then(ostler_lifecycle::due_effect);
        let Some(effect) = effect.filter(|effect| effect.epoch == report.epoch) else { return };
        let offering = session.setup.offerings.iter().find(|offering| offering.id == effect.pool);
        match (&effect.act, offering) {
            (Act::Drain { .. } | Act::Undrain { .. }, _) => {
                outputs.push(Output::Look(Source::Workload(workload.clone())))
            }
            (_, Some(offering)) => {
                outputs.push(Output::Look(Source::Provider(offering.pool.provider.clone())))
            }
            (_, None) => {}
        }
        match report.outcome {
            // It means something only together with a later observation.
            EffectOutcome::Done if matches!(effect.act, Act::Drain { .. }) => session.push_report(report),
            EffectOutcome::Done => {}
            // It means something only together with the next listing.
            EffectOutcome::Launched { .. } => session.push_report(report),
            EffectOutcome::LaunchCancelled | EffectOutcome::DrainRejected(_) | EffectOutcome::Failed(_) => {
                session.push_report(report);
                session.dirty = true;
            }
        }
    }

    /// Plans each workload that has changed, is idle, and whose sources have all been observed once.
    fn plan_what_is_due(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        for session in self.sessions.values_mut() {
            let idle = matches!(session.stage, Stage::Idle);
            let listed = |provider| self.listings.contains_key(provider);
            if idle && session.wants_plan(now) && session.state.is_some() && session.providers().all(listed) {
                (session.dirty, session.again) = (false, false);
                session.skip_ids_in_doubt(&self.listings);
                let snapshot = Arc::new(session.snapshot(now, &self.listings));
                session.stage = Stage::Planning(snapshot.clone());
                outputs.push(Output::Plan { snapshot });
            }
        }
    }
}

/// Runs the effects that the committed records require. In shadow mode none are run, not even if they had begun before.
fn run_due(now: Timestamp, session: &mut WorkloadSession, outputs: &mut Vec<Output>) {
    if session.setup.policy.is_shadow() {
        return;
    }
    let mut effects = core::mem::take(&mut session.effects);
    let due = effects.due(session.records.values().filter(|record| session.may_act_on(record)), now);
    session.effects = effects;
    for effect in due.now {
        outputs.push(Output::Run { workload: session.setup.workload.clone(), effect });
    }
    if let Some(next) = due.next {
        outputs.push(Output::WakeAt(next));
    }
    list_early(now, session, outputs);
}

/// Queued launches wait until earlier ones are listed. Meanwhile the providers of those are listed before their next
/// poll, less often the longer it takes.
fn list_early(now: Timestamp, session: &mut WorkloadSession, outputs: &mut Vec<Output>) {
    const SOON: Millis = Millis::secs(1);
    const SLOW: Millis = Millis::secs(60);
    if session.list_at.is_some_and(|at| now < at) {
        return;
    }
    let (is_due, records) = (session.list_at.take().is_some(), session.records.values());
    let awaited =
        records.clone().filter(|i| i.state().name() == StateName::Requested && now.since(i.since()) < SLOW);
    let Some(newest) = awaited.clone().map(|i| i.since()).max() else { return };
    if !records.clone().any(|i| i.state().name() == StateName::Queued) {
        return;
    }
    let offerings = session
        .setup
        .offerings
        .iter()
        .filter(|offering| is_due && awaited.clone().any(|i| *i.offering() == offering.id));
    let providers: BTreeSet<&ProviderId> = offerings.map(|offering| &offering.pool.provider).collect();
    outputs.extend(providers.into_iter().map(|provider| Output::Look(Source::Provider(provider.clone()))));
    let next = now + SOON.max(Millis(now.since(newest).0 / 2));
    session.list_at = Some(next);
    outputs.push(Output::WakeAt(next));
}
