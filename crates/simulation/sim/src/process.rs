//! A simulated Ostler process: the synchronous counterpart of the daemon's main loop.
//!
//! [`Process`] owns the real engine, which is Ostler's IO-free core. It translates the engine's outputs into
//! [`SimAction`]s, and the replies to its calls into inputs. All of its state is lost when it is killed, and every
//! `now` here is a time on Ostler's clock.
//!
//! The process polls two kinds of [`Source`]: a provider, for a *listing* of its machines, and a workload (a cluster
//! that Ostler scales), for its nodes and demand. An *effect* is an action on one machine, such as a launch or a drain.

use crate::call::{Call, EffectResult, Reply};
use crate::codec;
use crate::environment::Environment;
use crate::launch::Launch;
use crate::random::Random;
use ostler_drain::PermittedDrains;
use ostler_effective_config::{LatestListing, Restrictions};
use ostler_engine::{
    DeclineReason, Engine, Input, Output, Request, RequestKind, RetryStep, Source, WorkloadSetup,
};
use ostler_lifecycle::StateName;
use ostler_model::{
    EffectOutcome, EffectReport, InstanceId, Millis, ProviderId, Scale, ScaleRequest, Timestamp, WorkloadId,
};
use ostler_planner::{Plan, Snapshot};
use ostler_store::{CommitError, MemoryStore, Store, Term};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The delay before a failed store operation is retried.
const STORE_RETRY_DELAY: Millis = Millis::secs(1);
/// How long the engine may take to reply to a request, as in the daemon.
const REQUEST_TIMEOUT: Millis = Millis::secs(4);

/// The in-memory state of Ostler from one start until it is killed.
#[derive(Debug)]
pub(crate) struct Process {
    engine: Engine,
    /// The handle through which this process holds the leadership of the store.
    store: MemoryStore,
    /// The fencing token for commits.
    term: Term,
    poll_interval: Millis,
    polls: BTreeMap<Source, PollState>,
    listings: BTreeMap<ProviderId, LatestListing>,
    /// The launches that the latest plan of each workload wants cancelled.
    unneeded_launches: BTreeMap<WorkloadId, Vec<InstanceId>>,
    seed: u64,
    /// The requests of Polars schedulers that await a reply, by request id.
    pending_requests: BTreeMap<u64, WorkloadId>,
    last_request_id: u64,
    /// Whether each provider listing triggers a plan. If not, planning waits for the next observation of the workload.
    pub(crate) plans_after_listings: bool,
}

/// The polling state of one provider or workload.
#[derive(Debug, Default)]
struct PollState {
    is_in_flight: bool,
    /// Whether another observation was requested while one was in flight.
    needs_repeat: bool,
    started_at: Timestamp,
    /// The number of observations started so far. A poll timer from an earlier generation is stale.
    generation: u64,
}

/// Something that the process asks the simulation to do.
#[derive(Debug)]
pub(crate) enum SimAction {
    /// Send a call to the store, a provider or a cluster.
    Send { delay: Millis, call: Call },
    /// Feed an input to the engine.
    Deliver { delay: Millis, input: Box<Input> },
    /// Feed a plan to the engine after the simulated planning time.
    DeliverPlan(Arc<Snapshot>, Box<Plan>),
    /// Feed the result of a search for savings to the engine, after the simulated time of the search.
    DeliverSearch(Box<Input>),
    /// Set a timer that calls [`Process::poll`].
    Poll { delay: Millis, source: Source, generation: u64 },
    /// Reload the configuration, because a provider reports other restrictions than before, such as its own minimum
    /// sizes or pools that another autoscaler runs.
    Reconfigure,
    /// Publish a plan that has taken effect.
    Publish(WorkloadId, Arc<Plan>),
    /// Reply to the scale request of a Polars scheduler.
    ReplyToScheduler(WorkloadId, Result<(), DeclineReason>),
    /// Report an invariant violation.
    Violation { check: &'static str, message: String },
}

impl SimAction {
    fn send_now(call: Call) -> Self {
        Self::Send { delay: Millis(0), call }
    }
}

/// The result of handling a reply. The simulation performs the actions first, then feeds the input to the engine.
pub(crate) struct Reaction {
    pub(crate) actions: Vec<SimAction>,
    pub(crate) input: Option<Input>,
}

impl Reaction {
    fn from_input(input: Input) -> Self {
        Self { actions: Vec::new(), input: Some(input) }
    }

    fn from_action(action: SimAction) -> Self {
        Self { actions: vec![action], input: None }
    }
}

impl Process {
    /// Acquires the leadership of the store, and starts with an empty engine.
    pub(crate) fn new(
        env: &Environment,
        now: Timestamp,
        poll_interval: Millis,
        seed: u64,
    ) -> Result<Self, String> {
        let mut store = env.store.connect();
        let term =
            store.acquire("sim", now, Millis::secs(10)).map_err(|error| format!("no term: {error}"))?;
        Ok(Self {
            engine: Engine::new(),
            store,
            term,
            poll_interval,
            polls: BTreeMap::new(),
            listings: BTreeMap::new(),
            unneeded_launches: BTreeMap::new(),
            seed,
            pending_requests: BTreeMap::new(),
            last_request_id: 0,
            plans_after_listings: true,
        })
    }

    /// Passes an input to the engine, and returns the engine's outputs.
    pub(crate) fn handle_input(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        match input {
            // A queued launch is sent only once earlier launches appear in a listing. So while any is queued, a listing
            // must trigger a plan even if `plans_after_listings` is off.
            Input::Listed { .. } if !self.plans_after_listings && !self.has_queued_launches() => {
                self.engine.handle_without_planning(now, input)
            }
            input => self.engine.handle(now, input),
        }
    }

    fn has_queued_launches(&self) -> bool {
        self.polls.keys().any(|source| match source {
            Source::Workload(id) => {
                self.engine.records(id).any(|record| record.state().name() == StateName::Queued)
            }
            Source::Provider(_) => false,
        })
    }

    /// Starts observing every provider and workload. A provider whose last pool was removed is included, since it may
    /// still have machines.
    pub(crate) fn observe_all(&mut self, now: Timestamp, env: &Environment) -> Vec<SimAction> {
        let providers = env.clouds.keys().cloned().map(Source::Provider);
        let workloads = env.workloads.keys().cloned().map(Source::Workload);

        let mut actions = Vec::new();
        for source in providers.chain(workloads) {
            actions.extend(self.observe(now, source));
        }
        actions
    }

    /// The current configuration, with the restrictions from each provider's latest listing applied.
    pub(crate) fn setups(&self, env: &Environment) -> Vec<WorkloadSetup> {
        let per_provider = self.listings.values().map(|listing| listing.restrictions().clone());
        let restrictions = per_provider.fold(Restrictions::default(), Restrictions::merged);

        let mut setups = env.setups();
        for setup in &mut setups {
            restrictions.apply(setup);
        }
        setups
    }

    /// The Kubernetes drains that the engine currently allows to continue.
    pub(crate) fn permitted_drains(&self, workload: &WorkloadId) -> PermittedDrains {
        self.engine.permitted_drains(workload)
    }

    /// The worker counts that Ostler reports to the scheduler of a Polars cluster.
    pub(crate) fn scale(&self, now: Timestamp, workload: &WorkloadId) -> Option<Scale> {
        self.engine.scale(now, workload)
    }

    /// Builds the input for a scale request from the workload's Polars scheduler, which will get the reply.
    pub(crate) fn scale_request(
        &mut self,
        now: Timestamp,
        workload: &WorkloadId,
        scale_to: ScaleRequest,
    ) -> Input {
        self.pending_requests.insert(self.last_request_id + 1, workload.clone());
        self.foreign_scale_request(now, workload, scale_to)
    }

    /// Builds the input for a scale request from the scheduler of another cluster. The reply is discarded.
    pub(crate) fn foreign_scale_request(
        &mut self,
        now: Timestamp,
        workload: &WorkloadId,
        scale_to: ScaleRequest,
    ) -> Input {
        self.request_input(now, workload, RequestKind::ScaleTo(scale_to))
    }

    /// Builds the input for an operator's action. The reply is discarded.
    pub(crate) fn operator_request(
        &mut self,
        now: Timestamp,
        workload: &WorkloadId,
        action: ostler_planner::Action,
    ) -> Input {
        self.request_input(now, workload, RequestKind::Action(action))
    }

    fn request_input(&mut self, now: Timestamp, workload: &WorkloadId, kind: RequestKind) -> Input {
        self.last_request_id += 1;
        let request = Request { id: self.last_request_id, kind, deadline: now + REQUEST_TIMEOUT };
        Input::RequestReceived { workload: workload.clone(), request }
    }

    /// Translates one output of the engine into actions.
    pub(crate) fn handle_output(
        &mut self,
        now: Timestamp,
        output: Output,
        env: &Environment,
    ) -> Vec<SimAction> {
        let action = match output {
            Output::Load { workload } => SimAction::send_now(Call::Load(workload)),
            Output::Plan { snapshot } => return run_planner(snapshot),
            Output::Search { snapshot } => SimAction::DeliverSearch(Box::new(run_search(&snapshot))),
            Output::Commit { workload, expected_version, plan } => {
                let commit = codec::encode_commit(workload, &plan, expected_version, self.term);
                SimAction::send_now(Call::Commit(Box::new(commit), plan))
            }
            Output::Run { workload, effect } => {
                let launch = Launch::begin(env, &workload, &effect).map(Box::new);
                SimAction::send_now(Call::RunEffect(workload, effect, launch))
            }
            Output::Publish { workload, plan } => {
                self.unneeded_launches.insert(workload.clone(), plan.report.unneeded_launches.clone());
                SimAction::Publish(workload, plan)
            }
            Output::Observe(source) => return self.observe(now, source).into_iter().collect(),
            Output::Reply { id, result } => match self.pending_requests.remove(&id) {
                Some(workload) => SimAction::ReplyToScheduler(workload, result),
                None => return Vec::new(),
            },
            Output::WakeAt(at) => SimAction::Deliver { delay: at.since(now), input: Box::new(Input::Tick) },
            // The engine raises an alarm when it detects a bug in Ostler, such as a plan that fails its audit.
            Output::Alarm(alarm) => SimAction::Violation { check: "audit", message: format!("{alarm:?}") },
        };
        vec![action]
    }

    /// Starts an observation of a source. If one is already in flight, returns `None` and starts another after it.
    pub(crate) fn observe(&mut self, now: Timestamp, source: Source) -> Option<SimAction> {
        let state = self.polls.entry(source.clone()).or_default();
        if state.is_in_flight {
            state.needs_repeat = true;
            return None;
        }

        state.is_in_flight = true;
        state.needs_repeat = false;
        state.started_at = now;
        state.generation += 1;
        Some(SimAction::send_now(Call::Observe(source, now)))
    }

    /// Handles a poll timer that was set after observation number `generation` of the source. The timer is ignored if
    /// another observation has started since.
    pub(crate) fn poll(&mut self, now: Timestamp, source: Source, generation: u64) -> Option<SimAction> {
        let is_due = self
            .polls
            .get(&source)
            .is_some_and(|state| state.generation == generation && !state.is_in_flight);
        if is_due { self.observe(now, source) } else { None }
    }

    /// Ends the observation that is in flight, and either repeats it at once or sets the next poll timer.
    fn finish_observation(&mut self, now: Timestamp, source: Source) -> Vec<SimAction> {
        let state = self.polls.entry(source.clone()).or_default();
        state.is_in_flight = false;
        if state.needs_repeat {
            return self.observe(now, source).into_iter().collect();
        }

        // The interval is measured from start to start.
        let delay = Millis(self.poll_interval.0.saturating_sub(now.since(state.started_at).0));
        vec![SimAction::Poll { delay, source, generation: state.generation }]
    }

    /// Translates the reply to a call into an input for the engine, a retry, or other actions.
    pub(crate) fn handle_reply(&mut self, now: Timestamp, reply: Reply, env: &Environment) -> Reaction {
        match reply {
            Reply::Loaded(workload, Ok(records)) => {
                match codec::decode_records(&records, self.id_seed(&workload)) {
                    Ok((instances, memory)) => Reaction::from_input(Input::Loaded {
                        workload,
                        version: records.version,
                        instances,
                        memory,
                    }),
                    Err(text) => {
                        let message = format!("the store gives back {text}");
                        Reaction::from_action(SimAction::Violation { check: "store", message })
                    }
                }
            }
            Reply::Loaded(workload, Err(_)) => Reaction::from_action(SimAction::Send {
                delay: STORE_RETRY_DELAY,
                call: Call::Load(workload),
            }),
            Reply::Committed(workload, Ok(version)) => {
                Reaction::from_input(Input::Committed { workload, version })
            }
            Reply::Committed(_, Err(error @ CommitError::TermLost { .. })) => {
                let message = format!("two lives at once: {error}");
                Reaction::from_action(SimAction::Violation { check: "store", message })
            }
            Reply::Committed(workload, Err(_)) => {
                let input = Box::new(Input::CommitRefused { workload });
                Reaction::from_action(SimAction::Deliver { delay: STORE_RETRY_DELAY, input })
            }
            Reply::Observed(workload, observation) => {
                let actions = self.finish_observation(now, Source::Workload(workload.clone()));
                Reaction { actions, input: Some(Input::Observed { workload, observation }) }
            }
            Reply::Listed { provider, machines, caveats, latest } => {
                let cached = self.listings.entry(provider.clone()).or_default();
                let old_restrictions = cached.restrictions().clone();
                match latest {
                    Some(latest) => *cached = latest,
                    None => cached.mark_outdated(),
                }
                let restrictions_changed = *cached.restrictions() != old_restrictions;

                let mut actions = self.finish_observation(now, Source::Provider(provider.clone()));
                if restrictions_changed {
                    actions.push(SimAction::Reconfigure);
                }
                Reaction { actions, input: Some(Input::Listed { provider, listing: machines, caveats }) }
            }
            Reply::EffectEnded(result) => self.handle_effect_result(now, result, env),
        }
    }

    fn handle_effect_result(
        &mut self,
        now: Timestamp,
        mut result: Box<EffectResult>,
        env: &Environment,
    ) -> Reaction {
        // A failed launch may have to be retried or cancelled before the engine gets its outcome.
        if let Some(mut launch) = result.launch.take() {
            let listing = self.listings.entry(launch.provider.clone()).or_default();
            let unneeded = self.unneeded_launches.get(&result.workload);
            let is_unneeded = unneeded.is_some_and(|records| records.contains(&result.effect.instance));

            match launch.next_step(env.now, &mut result.outcome, listing, is_unneeded) {
                RetryStep::Wait(delay) => {
                    let call = Call::RunEffect(result.workload, result.effect, Some(launch));
                    return Reaction::from_action(SimAction::Send { delay, call });
                }
                RetryStep::Cancel => {
                    return Reaction::from_action(SimAction::send_now(Call::Cancel(launch, result)));
                }
                RetryStep::Report => {}
            }
        }

        let EffectResult { workload, effect, mut outcome, appears_in, .. } = *result;
        // Tell the engine by when the new machine must appear in listings, on Ostler's clock.
        if let EffectOutcome::Launched { listed_by } = &mut outcome {
            *listed_by = now + appears_in;
        }
        let report = EffectReport { instance: effect.instance, epoch: effect.epoch, at: now, outcome };
        Reaction::from_input(Input::EffectEnded { workload, report })
    }

    /// The seed for the ids of new instance records (Ostler's stored state of each machine), which is used if the store
    /// is empty. It differs for each start of Ostler and each workload.
    fn id_seed(&self, workload: &WorkloadId) -> u64 {
        Random::stream(self.seed, workload.as_str()).next()
    }

    /// Ends the process, which releases its leadership of the store.
    pub(crate) fn kill(self) {
        drop(self.store);
    }
}

/// Runs the planner. As in the daemon, a panic fails only this plan, but here it is also an invariant violation.
fn run_planner(snapshot: Arc<Snapshot>) -> Vec<SimAction> {
    match catch_unwind(AssertUnwindSafe(|| ostler_planner::plan(&snapshot))) {
        Ok(plan) => vec![SimAction::DeliverPlan(snapshot, Box::new(plan))],
        Err(_) => {
            let failure =
                Input::PlanFailed { workload: snapshot.workload.clone(), message: "panic".to_owned() };
            vec![
                SimAction::Deliver { delay: Millis(0), input: Box::new(failure) },
                SimAction::Violation { check: "audit", message: "the planner panicked".to_owned() },
            ]
        }
    }
}

/// Searches for savings, and returns the input that reports the result. The engine raises an alarm for a panic.
pub(crate) fn run_search(snapshot: &Snapshot) -> Input {
    let result = catch_unwind(AssertUnwindSafe(|| ostler_planner::search_for_savings(snapshot)));
    Input::Searched {
        workload: snapshot.workload.clone(),
        snapshot_at: snapshot.now,
        result: result.map_err(|_| "the search for savings panicked".to_owned()),
    }
}
