//! One life of Ostler: the synchronous twin of the daemon. It feeds the engine and does what the engine says;
//! all that it knows is gone when it is killed. Its times are those of its own clock.

use crate::call::{Acted, Call, Reply};
use crate::codec;
use crate::launch::Launch;
use crate::random::Random;
use crate::world::World;
use ostler_drain::Permits;
use ostler_effective_config::{LatestListing, Restrictions};
use ostler_engine::{Ask, Declined, Engine, Input, Output, Request, RetryStep, Setup, Source};
use ostler_lifecycle::StateName;
use ostler_model::{
    EffectOutcome, EffectReport, InstanceId, Millis, ProviderId, Scale, ScaleRequest, Timestamp, WorkloadId,
};
use ostler_planner::{Plan, Snapshot};
use ostler_store::{CommitError, MemoryStore, Store, Term};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The wait between two tries of the store.
const RETRY_AFTER: Millis = Millis::secs(1);
/// How long a request for workers may take, as in the daemon.
const PATIENCE: Millis = Millis::secs(4);

/// One life of Ostler.
#[derive(Debug)]
pub(crate) struct Shell {
    engine: Engine,
    store: MemoryStore,
    term: Term,
    poll: Millis,
    looks: BTreeMap<Source, Look>,
    listings: BTreeMap<ProviderId, LatestListing>,
    /// The launches that the newest plan of each workload wants cancelled.
    unneeded_launches: BTreeMap<WorkloadId, Vec<InstanceId>>,
    seed: u64,
    asked: BTreeMap<u64, WorkloadId>,
    requests: u64,
    /// Otherwise, what a listing shows waits for the plan after the next look at the workload.
    pub(crate) plans_after_listings: bool,
}

/// What is under way for one source.
#[derive(Debug, Default)]
struct Look {
    under_way: bool,
    again: bool,
    began: Timestamp,
    /// Counts the times that the next look was put off.
    turn: u64,
}

/// What the shell wants to happen.
#[derive(Debug)]
pub(crate) enum Wish {
    /// Send this call after a while.
    Send(Millis, Call),
    /// Give this back after a while.
    Give(Millis, Box<Input>),
    /// Give this back when planning may be over.
    Planned(Arc<Snapshot>, Box<Plan>),
    /// Look at a source after a while, unless that is put off.
    Poll(Millis, Source, u64),
    /// Give the configuration again, because the restrictions of a provider have changed.
    Reconfigure,
    /// A plan is known to all.
    Published(WorkloadId, Arc<Plan>),
    /// A request for workers is answered.
    Answered(WorkloadId, Result<(), Declined>),
    /// Something that must never happen.
    Broken(&'static str, String),
}

impl Wish {
    fn send(call: Call) -> Self {
        Self::Send(Millis(0), call)
    }
}

impl Shell {
    /// Begins a life: a new term, an engine that knows nothing.
    pub(crate) fn new(world: &World, now: Timestamp, poll: Millis, seed: u64) -> Result<Self, String> {
        let mut store = world.stores.another();
        let term =
            store.acquire("sim", now, Millis::secs(10)).map_err(|error| format!("no term: {error}"))?;
        let (looks, asked) = (BTreeMap::new(), BTreeMap::new());
        Ok(Self {
            engine: Engine::new(),
            store,
            term,
            poll,
            looks,
            listings: BTreeMap::new(),
            unneeded_launches: BTreeMap::new(),
            seed,
            asked,
            requests: 0,
            plans_after_listings: true,
        })
    }

    /// Tells the engine something.
    pub(crate) fn handle(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        match input {
            Input::Listed { .. } if !self.plans_after_listings && !self.has_queued_launches() => {
                self.engine.handle_without_planning(now, input)
            }
            input => self.engine.handle(now, input),
        }
    }

    /// These wait for the listing of earlier launches.
    fn has_queued_launches(&self) -> bool {
        self.looks.keys().any(|source| match source {
            Source::Workload(id) => {
                self.engine.records(id).any(|one| one.state().name() == StateName::Queued)
            }
            Source::Provider(_) => false,
        })
    }

    /// Everything is looked at when a life begins: providers stay configured when their last pool goes, since its
    /// machines may not be gone.
    pub(crate) fn look_at_all(&mut self, now: Timestamp, world: &World) -> Vec<Wish> {
        let providers = world.clouds.keys().cloned().map(Source::Provider);
        let sources: Vec<Source> =
            providers.chain(world.sites.keys().cloned().map(Source::Workload)).collect();
        sources.into_iter().filter_map(|source| self.look(now, source)).collect()
    }

    /// The world's configuration, restricted as the providers' latest listings say.
    pub(crate) fn setups(&self, world: &World) -> Vec<Setup> {
        let of_providers = self.listings.values().map(|listing| listing.restrictions().clone());
        let restrictions = of_providers.fold(Restrictions::default(), Restrictions::merged);

        let mut setups = world.setups();
        for setup in &mut setups {
            restrictions.apply(setup);
        }
        setups
    }

    pub(crate) fn permitted_drains(&self, workload: &WorkloadId) -> Permits {
        self.engine.permitted_drains(workload)
    }

    /// What the scheduler of a Polars cluster is shown.
    pub(crate) fn scale(&self, now: Timestamp, workload: &WorkloadId) -> Option<Scale> {
        self.engine.scale(now, workload)
    }

    /// The scheduler of a Polars cluster asks for workers.
    pub(crate) fn ask(&mut self, now: Timestamp, workload: &WorkloadId, scale_to: ScaleRequest) -> Input {
        self.asked.insert(self.requests + 1, workload.clone());
        self.ask_for_another(now, workload, scale_to)
    }

    /// The scheduler of another cluster asks, and nobody here hears the answer.
    pub(crate) fn ask_for_another(
        &mut self,
        now: Timestamp,
        workload: &WorkloadId,
        scale_to: ScaleRequest,
    ) -> Input {
        self.requests += 1;
        let request = Request { id: self.requests, ask: Ask::ScaleTo(scale_to), give_up_at: now + PATIENCE };
        Input::Asked { workload: workload.clone(), request }
    }

    /// An operator acts, and does not wait for the answer.
    pub(crate) fn act(
        &mut self,
        now: Timestamp,
        workload: &WorkloadId,
        action: ostler_planner::Action,
    ) -> Input {
        self.requests += 1;
        let request = Request { id: self.requests, ask: Ask::Action(action), give_up_at: now + PATIENCE };
        Input::Asked { workload: workload.clone(), request }
    }

    /// What one output of the engine asks for.
    pub(crate) fn carry_out(&mut self, now: Timestamp, output: Output, world: &World) -> Vec<Wish> {
        let wish = match output {
            Output::Load { workload } => Wish::send(Call::Load(workload)),
            Output::Plan { snapshot } => return plan(snapshot),
            Output::Commit { workload, expected_version, plan } => {
                let commit = codec::commit(workload, &plan, expected_version, self.term);
                Wish::send(Call::Commit(Box::new(commit), plan))
            }
            Output::Run { workload, effect } => {
                let launch = Launch::begin(world, &workload, &effect).map(Box::new);
                Wish::send(Call::Act(workload, effect, launch))
            }
            Output::Publish { workload, plan } => {
                self.unneeded_launches.insert(workload.clone(), plan.report.unneeded_launches.clone());
                Wish::Published(workload, plan)
            }
            Output::Look(source) => return self.look(now, source).into_iter().collect(),
            Output::Reply { id, answer } => match self.asked.remove(&id) {
                Some(workload) => Wish::Answered(workload, answer),
                None => return Vec::new(),
            },
            Output::WakeAt(at) => Wish::Give(at.since(now), Box::new(Input::Tick)),
            Output::Alarm(alarm) => Wish::Broken("audit", format!("{alarm:?}")),
        };
        vec![wish]
    }

    /// At most one look at a source is under way; who wants one meanwhile gets one after it.
    pub(crate) fn look(&mut self, now: Timestamp, source: Source) -> Option<Wish> {
        let look = self.looks.entry(source.clone()).or_default();
        if look.under_way {
            look.again = true;
            return None;
        }
        (look.under_way, look.again, look.began) = (true, false, now);
        look.turn += 1;
        Some(Wish::send(Call::Look(source, now)))
    }

    /// The time of a look has come, unless it was put off meanwhile.
    pub(crate) fn poll(&mut self, now: Timestamp, source: Source, turn: u64) -> Option<Wish> {
        let due = self.looks.get(&source).is_some_and(|look| look.turn == turn && !look.under_way);
        if due { self.look(now, source) } else { None }
    }

    fn looked(&mut self, now: Timestamp, source: Source) -> Vec<Wish> {
        let poll = self.poll;
        let look = self.looks.entry(source.clone()).or_default();
        look.under_way = false;
        if look.again {
            return self.look(now, source).into_iter().collect();
        }
        let (next, turn) = (Millis(poll.0.saturating_sub(now.since(look.began).0)), look.turn);
        vec![Wish::Poll(next, source, turn)]
    }

    /// What the engine hears of a reply (if anything), and what else follows.
    pub(crate) fn hear(&mut self, now: Timestamp, reply: Reply, world: &World) -> (Option<Input>, Vec<Wish>) {
        match reply {
            Reply::Loaded(workload, Ok(records)) => match codec::records(&records, self.seed_of(&workload)) {
                Ok((instances, memory)) => {
                    let version = records.version;
                    (Some(Input::Loaded { workload, version, instances, memory }), Vec::new())
                }
                Err(text) => (None, vec![Wish::Broken("store", format!("the store gives back {text}"))]),
            },
            Reply::Loaded(workload, Err(_)) => (None, vec![Wish::Send(RETRY_AFTER, Call::Load(workload))]),
            Reply::Committed(workload, Ok(version)) => {
                (Some(Input::Committed { workload, version }), Vec::new())
            }
            Reply::Committed(_, Err(error @ CommitError::TermLost { .. })) => {
                (None, vec![Wish::Broken("store", format!("two lives at once: {error}"))])
            }
            Reply::Committed(workload, Err(_)) => {
                (None, vec![Wish::Give(RETRY_AFTER, Box::new(Input::CommitRefused { workload }))])
            }
            Reply::Workload(workload, look) => {
                let wishes = self.looked(now, Source::Workload(workload.clone()));
                (Some(Input::Observed { workload, look }), wishes)
            }
            Reply::Provider(provider, look, caveats, latest) => {
                let known = self.listings.entry(provider.clone()).or_default();
                let restrictions = known.restrictions().clone();
                match latest {
                    Some(latest) => *known = latest,
                    None => known.mark_outdated(),
                }
                let has_changed = *known.restrictions() != restrictions;

                let mut wishes = self.looked(now, Source::Provider(provider.clone()));
                if has_changed {
                    wishes.push(Wish::Reconfigure);
                }
                (Some(Input::Listed { provider, look, caveats }), wishes)
            }
            Reply::Acted(acted) => self.acted(now, acted, world),
        }
    }

    fn acted(&mut self, now: Timestamp, mut acted: Box<Acted>, world: &World) -> (Option<Input>, Vec<Wish>) {
        if let Some(mut launch) = acted.launch.take() {
            let listing = self.listings.entry(launch.provider.clone()).or_default();
            let unneeded = self.unneeded_launches.get(&acted.workload);
            let is_unneeded = unneeded.is_some_and(|records| records.contains(&acted.effect.instance));

            match launch.next(world.now, &mut acted.outcome, listing, is_unneeded) {
                RetryStep::Wait(wait) => {
                    let call = Call::Act(acted.workload, acted.effect, Some(launch));
                    return (None, vec![Wish::Send(wait, call)]);
                }
                RetryStep::Cancel => return (None, vec![Wish::send(Call::Cancel(launch, acted))]),
                RetryStep::Report => {}
            }
        }

        let Acted { workload, effect, mut outcome, appears_in, .. } = *acted;
        if let EffectOutcome::Launched { listed_by } = &mut outcome {
            *listed_by = now + appears_in;
        }
        let report = EffectReport { instance: effect.instance, epoch: effect.epoch, at: now, outcome };
        (Some(Input::EffectEnded { workload, report }), Vec::new())
    }

    /// Makes the ids of each store and workload unlike all others.
    fn seed_of(&self, workload: &WorkloadId) -> u64 {
        Random::stream(self.seed, workload.as_str()).next()
    }

    /// Its leadership ends with it.
    pub(crate) fn kill(self) {
        drop(self.store);
    }
}

/// A panic of the planner costs one pass, as in the daemon; here it is also a broken promise.
fn plan(snapshot: Arc<Snapshot>) -> Vec<Wish> {
    match catch_unwind(AssertUnwindSafe(|| ostler_planner::plan(&snapshot))) {
        Ok(plan) => vec![Wish::Planned(snapshot, Box::new(plan))],
        Err(_) => {
            let (workload, message) = (snapshot.workload.clone(), "panic".to_owned());
            let failed = Box::new(Input::PlanFailed { workload, message });
            vec![Wish::Give(Millis(0), failed), Wish::Broken("audit", "the planner panicked".to_owned())]
        }
    }
}
