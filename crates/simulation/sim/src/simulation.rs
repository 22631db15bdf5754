//! The loop: one event after the other in virtual time, and a check after each.

use crate::call::{Call, Reply};
use crate::check::{self, Check};
use crate::cluster::AnyCluster;
use crate::crash::CrashPoint;
use crate::polars;
use crate::random::Random;
use crate::shell::{Shell, Wish};
use crate::trace::Trace;
use crate::world::{START, World, seconds};
use ostler_config::scenario::{Clock, Event, Found, Pause, Restart, Scenario};
use ostler_engine::{Declined, Input, Output, Source};
use ostler_lifecycle::Act;
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_planner::{Note, Plan, Snapshot, Vocabulary};
use ostler_polars_scheduler as scheduler;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// Machines of a large world.
const LARGE: usize = 100;

/// A world and whichever life of Ostler is in it.
#[derive(Debug)]
pub struct Simulation {
    /// Everything but Ostler.
    pub world: World,
    /// What was told on the way, if it was asked for.
    pub trace: Trace,
    /// The newest plan of each workload.
    pub plans: BTreeMap<WorkloadId, Arc<Plan>>,
    /// What plans were made of that changed something, if that is wanted: as `ostler run --record` writes it.
    pub snapshots: Option<Vec<Arc<Snapshot>>>,
    /// `snapshots` also gets those of plans that changed nothing.
    pub keeps_quiet_snapshots: bool,
    /// What plans have said, if that is wanted.
    pub notes: Option<Vec<Note>>,
    /// Plans in force since somebody last took them, if that is wanted.
    pub published: Option<Vec<(WorkloadId, Arc<Plan>)>>,
    /// When a plan last changed a record.
    pub changed_at: Timestamp,
    /// How many outputs the engine gave, over all lives.
    pub(crate) outputs: u64,
    pub(crate) scenario: Arc<Scenario>,
    /// Where Ostler is killed.
    pub(crate) crashes: Vec<CrashPoint>,
    pub(crate) shell: Option<Shell>,
    pub(crate) life: u32,
    /// Lives that have ended, and whose calls arrive all the same.
    pub(crate) ghosts: BTreeSet<u32>,
    /// The first life on the present store.
    pub(crate) store_since: u32,
    pub(crate) queue: BTreeMap<(Timestamp, u64), Next>,
    pub(crate) sequence: u64,
    pub(crate) latency: Random,
    /// How far Ostler's clock is ahead of the world's.
    pub(crate) skew: i64,
    pub(crate) paused_until: Timestamp,
    pub(crate) checks: Vec<Box<dyn Check>>,
    /// Is each plan made twice?
    pub(crate) checks_again: bool,
    /// How much had changed when they were last made, and when that was.
    pub(crate) checked: (u64, Timestamp),
    pub(crate) broken: Option<Broken>,
    /// What would be if Ostler were killed at the last outputs, if that is wanted.
    pub(crate) forks: Option<Vec<(CrashPoint, Simulation)>>,
}

/// A promise that did not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    pub at: Timestamp,
    /// Which check found it.
    pub check: &'static str,
    /// What is wrong.
    pub what: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}: {} [{}]", seconds(self.at), self.what, self.check)
    }
}

impl std::error::Error for Broken {}

/// What comes next.
#[derive(Debug)]
pub(crate) enum Next {
    /// Time passes for the world outside.
    Beat,
    /// The event with this number.
    Happen(usize),
    /// The store is copied, for the restart with this number.
    BackUp(usize),
    /// A new life begins.
    Boot,
    /// A call arrives.
    Arrive(u32, Call),
    /// Its answer does.
    Return(u32, Box<Reply>),
    /// The shell has something for its engine.
    Give(u32, Box<Input>),
    /// A look is due.
    Poll(u32, Source, u64),
}

impl Simulation {
    /// The beginning of a scenario.
    pub fn new(scenario: Scenario) -> Self {
        let mut simulation = Self {
            world: World::new(&scenario),
            trace: Trace::default(),
            plans: BTreeMap::new(),
            snapshots: None,
            keeps_quiet_snapshots: false,
            notes: None,
            published: None,
            changed_at: START,
            outputs: 0,
            crashes: Vec::new(),
            shell: None,
            life: 0,
            ghosts: BTreeSet::new(),
            store_since: 0,
            queue: BTreeMap::new(),
            sequence: 0,
            latency: Random::stream(scenario.seed, "latency"),
            skew: 0,
            paused_until: START,
            checks: check::all(),
            checks_again: true,
            checked: (0, START),
            broken: None,
            forks: None,
            scenario: Arc::new(scenario),
        };
        simulation.at(START, Next::Beat);
        simulation.at(START, Next::Boot);
        for n in 0..simulation.scenario.timeline.len() {
            let happening = &simulation.scenario.timeline[n];
            let at = START + happening.at;
            if let Event::Restart(Restart { records: Found::Old, age, .. }) = &happening.event {
                let copied_at = (at - *age).max(START);
                simulation.at(copied_at, Next::BackUp(n));
            }
            simulation.at(at, Next::Happen(n));
        }
        simulation
    }

    /// The same without checks of Ostler's promises, for those who only want to know what comes of a scenario.
    pub fn unchecked(scenario: Scenario) -> Self {
        Self { checks: Vec::new(), checks_again: false, ..Self::new(scenario) }
    }

    /// Runs an Ostler in shadow mode beside the live one, and checks that it changes nothing.
    pub fn add_shadow(&mut self, inherits_records: bool) {
        self.checks.push(Box::new(check::Shadow::new(inherits_records)));
    }

    /// Leaves out the floor and the spending of Kubernetes clusters, which take much of the time.
    pub fn without_books(mut self) -> Self {
        for site in self.world.sites.values_mut() {
            if let AnyCluster::Kube(cluster) = &mut site.cluster {
                cluster.skips_books = true;
            }
        }
        self
    }

    /// The same, with the scenario's start at another time of the calendar than [`START`].
    pub(crate) fn beginning_at(mut self, origin: Timestamp) -> Self {
        let later = origin.since(START);
        self.queue =
            self.queue.into_iter().map(|((at, number), next)| ((at + later, number), next)).collect();
        self.world.advance(origin);
        self
    }

    /// Ostler looks now, as it does when a workload signals a change. Its next poll is put off.
    pub(crate) fn look_at(&mut self, source: Source) {
        let clock = self.clock();
        let wish = self.shell.as_mut().and_then(|shell| shell.look(clock, source));
        self.grant(wish);
    }

    /// Runs to the end of the scenario.
    ///
    /// # Errors
    /// The first promise that did not hold.
    pub fn run(&mut self) -> Result<(), Broken> {
        self.run_until(START + self.scenario.end)
    }

    /// Runs until a time.
    ///
    /// # Errors
    /// The first promise that did not hold.
    pub fn run_until(&mut self, end: Timestamp) -> Result<(), Broken> {
        while self.next(end)? {}
        Ok(())
    }

    /// Goes on although a promise did not hold, so that people see what comes of it.
    pub fn forgive(&mut self) -> Option<Broken> {
        self.broken.take()
    }

    /// What comes next, if it is not after the end.
    pub(crate) fn next(&mut self, end: Timestamp) -> Result<bool, Broken> {
        let Some(entry) = self.queue.first_entry().filter(|entry| entry.key().0 <= end) else {
            self.world.advance(end);
            return Ok(false);
        };
        let ((at, _), next) = entry.remove_entry();
        self.world.advance(at);
        let outside = matches!(next, Next::Beat | Next::Arrive(..) | Next::Happen(_));
        self.step(next);
        if outside {
            self.check();
        }
        self.broken.clone().map_or(Ok(true), Err)
    }

    pub(crate) fn at(&mut self, at: Timestamp, next: Next) {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), next);
    }

    pub(crate) fn later(&mut self, from: Timestamp, next: Next) {
        let (low, high) = (self.scenario.speed.call, self.scenario.speed.call_max);
        let takes = Millis(self.latency.between(low.0, high.map_or(low.0, |high| high.0.max(low.0))));
        self.at(from + takes, next);
    }

    /// Ostler's clock.
    pub(crate) fn clock(&self) -> Timestamp {
        Timestamp(self.world.now.0.saturating_add_signed(self.skew))
    }

    fn step(&mut self, next: Next) {
        let now = self.world.now;
        let asleep =
            now < self.paused_until && matches!(next, Next::Return(..) | Next::Give(..) | Next::Poll(..));
        if asleep {
            return self.at(self.paused_until, next);
        }
        match next {
            Next::Beat => {
                self.world.turn();
                self.serve_schedulers();
                self.take_back_actions();
                self.follow_mistakes();
                let beat = self.scenario.speed.poll.0 / 5;
                self.at(now + Millis(beat.clamp(200, 6000)), Next::Beat);
            }
            Next::Happen(n) => self.happen(n),
            Next::BackUp(n) => self.world.stores.back_up(n),
            Next::Boot => self.boot(),
            Next::Arrive(life, call) if self.arrives(life, &call) => {
                self.trace.call(now, &call);
                let (at, reply) = self.world.serve(call);
                self.later(at, Next::Return(life, Box::new(reply)));
            }
            Next::Return(life, reply) if self.is_alive(life) => {
                let clock = self.clock();
                let Some(shell) = &mut self.shell else { return };
                let (input, wishes) = shell.hear(clock, *reply, &self.world);
                self.grant(wishes);
                input.into_iter().for_each(|input| self.tell(input));
            }
            Next::Give(life, input) if self.is_alive(life) => self.tell(*input),
            Next::Poll(life, source, turn) if self.is_alive(life) => {
                let clock = self.clock();
                let wish = self.shell.as_mut().and_then(|shell| shell.poll(clock, source, turn));
                self.grant(wish);
            }
            // Of a life that has ended.
            Next::Arrive(..) | Next::Return(..) | Next::Give(..) | Next::Poll(..) => {}
        }
    }

    pub(crate) fn is_alive(&self, life: u32) -> bool {
        self.shell.is_some() && life == self.life
    }

    /// Who has lost its store writes to it in vain.
    fn arrives(&self, life: u32, call: &Call) -> bool {
        let to_store = matches!(call, Call::Commit(..));
        self.is_alive(life) || self.ghosts.contains(&life) && !(to_store && life < self.store_since)
    }

    fn happen(&mut self, n: usize) {
        let scenario = self.scenario.clone();
        let Some(happening) = scenario.timeline.get(n) else { return };
        self.trace.happens(self.world.now, happening);
        match &happening.event {
            Event::Restart(Restart { records, late_calls, .. }) => self.restart(n, *records, *late_calls),
            Event::Pause(Pause { lasts, .. }) => {
                self.paused_until = self.paused_until.max(self.world.now + *lasts);
                self.world.troubled_until = self.world.troubled_until.max(self.paused_until);
                self.world
                    .kube_clusters()
                    .for_each(|cluster| cluster.ostler.suspended_until = self.paused_until);
            }
            Event::Operate(order) => happening.workload.iter().for_each(|id| self.operate(id, order)),
            Event::Mistake(mistake) => self.make_mistake(n, happening.workload.as_ref(), mistake),
            Event::Clock(Clock { forward, back, .. }) => {
                self.skew = self.skew.saturating_add_unsigned(forward.0).saturating_sub_unsigned(back.0);
                let now = self.world.now;
                for cluster in self.world.kube_clusters() {
                    cluster.note_clock_step(now, *forward);
                }
                self.world.troubled_until = self.world.troubled_until.max(self.world.now);
            }
            event => {
                if self.world.happen(happening.workload.as_ref(), event) {
                    // Checks compare it with the times of records.
                    let (now, clock) = (self.world.now, self.clock());
                    let changed = self.world.sites.values_mut().filter(|site| site.reconfigured_at == now);
                    for site in changed {
                        site.reconfigured_at = clock;
                        site.launches_before_reconfiguration = site.open_launches();
                    }
                    self.reconfigured();
                }
            }
        }
    }

    pub fn turn_off_check(&mut self, name: &str) {
        self.checks.retain(|check| check.name() != name);
    }

    /// Ostler reads the configuration again.
    pub fn reconfigured(&mut self) {
        if let Some(shell) = &self.shell {
            let setups = shell.setups(&self.world);
            self.trace.configured(self.world.now, &setups);
            self.tell(Input::Configured(setups));
        }
    }

    fn boot(&mut self) {
        self.life += 1;
        let seed = self.scenario.seed.wrapping_mul(1000) + u64::from(self.life);
        match Shell::new(&self.world, self.clock(), self.scenario.speed.poll, seed) {
            Ok(shell) => self.shell = Some(shell),
            Err(what) => return self.fail("store", what),
        }
        self.trace.say(self.world.now, || "a new life begins".to_owned());
        self.reconfigured();
        let clock = self.clock();
        if let Some(shell) = &mut self.shell {
            let wishes = shell.look_at_all(clock, &self.world);
            self.grant(wishes);
        }
    }

    /// Tells the engine something, and carries out what it puts out, in order, unless a crash comes between.
    pub(crate) fn tell(&mut self, input: Input) {
        let clock = self.clock();
        for n in 0..self.checks.len() {
            let result = self.checks[n].heard(clock, &input);
            self.judge(n, result);
        }

        let Some(shell) = &mut self.shell else { return };
        let outputs = shell.handle(clock, input);
        for (id, site) in self.world.sites.iter_mut().filter(|(id, _)| !self.world.mistakes.misdirects(id)) {
            if let Some(cluster) = site.cluster.kube_mut() {
                cluster.ostler.permits = shell.permitted_drains(id);
            }
        }

        for output in outputs {
            self.outputs += 1;
            let (number, decides) =
                (self.outputs, matches!(output, Output::Commit { .. } | Output::Run { .. }));
            self.trace.output(&self.world, number, &output);
            let wishes = self
                .shell
                .as_mut()
                .map(|shell| shell.carry_out(clock, output, &self.world))
                .unwrap_or_default();
            if self.forks.is_some() {
                self.fork_here(number, decides, &wishes);
            }
            let crash = self.crashes.iter().find(|crash| crash.output == number).copied();
            if let Some(CrashPoint { mode, .. }) = crash {
                return self.crash_with(mode, &wishes);
            }
            self.grant(wishes);
        }
    }

    fn grant(&mut self, wishes: impl IntoIterator<Item = Wish>) {
        let now = self.world.now;
        for wish in wishes {
            match wish {
                Wish::Send(after, mut call) => {
                    self.by_the_worlds_clock(&mut call);
                    if let Call::Commit(_, plan) = &call
                        && !plan.changed.is_empty()
                    {
                        self.changed_at = now;
                    }
                    self.later(now + after, Next::Arrive(self.life, call));
                }
                Wish::Give(after, input) => self.at(now + after, Next::Give(self.life, input)),
                Wish::Planned(snapshot, plan) => {
                    if self.checks_again
                        && let Err(what) = check::again(&snapshot, &plan)
                    {
                        self.fail("again", what);
                    }
                    let is_wanted = self.keeps_quiet_snapshots || !plan.is_empty();
                    if let Some(snapshots) = self.snapshots.as_mut().filter(|_| is_wanted) {
                        snapshots.push(snapshot.clone());
                    }
                    let input = Input::Planned { workload: snapshot.workload.clone(), plan: *plan };
                    self.later(now, Next::Give(self.life, Box::new(input)));
                }
                Wish::Poll(after, source, turn) => self.at(now + after, Next::Poll(self.life, source, turn)),
                Wish::Reconfigure => self.reconfigured(),
                Wish::Published(workload, plan) => {
                    for n in 0..self.checks.len() {
                        let result = self.checks[n].published(&workload, &plan);
                        self.judge(n, result);
                    }
                    if let Some(site) = self.world.sites.get(&workload) {
                        self.trace.decided(now, &workload, &plan, Vocabulary::of(&site.setup.policy));
                    }
                    self.world.mistakes.published(&workload, &plan);
                    if !self.world.mistakes.misdirects(&workload)
                        && let Some(AnyCluster::Kube(cluster)) = self.cluster(&workload)
                    {
                        cluster.close(now, &plan.report);
                    }
                    if let Some(notes) = &mut self.notes {
                        notes.extend(plan.notes.iter().cloned());
                    }
                    if let Some(published) = &mut self.published {
                        published.push((workload.clone(), plan.clone()));
                    }
                    self.plans.insert(workload, plan);
                }
                Wish::Answered(workload, answer) => {
                    let answer = match answer {
                        Ok(()) => scheduler::Answer::Accepted,
                        Err(Declined::Refused(_)) => scheduler::Answer::Failed,
                        Err(_) => scheduler::Answer::TryAgain,
                    };
                    if let Some(AnyCluster::Polars(polars)) = self.cluster(&workload) {
                        polars.answered(now, answer);
                    }
                }
                Wish::Broken(check, what) => self.fail(check, what),
            }
        }
    }

    /// Nodes are drained until a time by the clock of their cluster.
    fn by_the_worlds_clock(&self, call: &mut Call) {
        if let Call::Act(_, effect, _) = call
            && let Act::Drain { deadline: Some(deadline), .. } = &mut effect.act
        {
            *deadline = Timestamp(deadline.0.saturating_sub_signed(self.skew));
        }
    }

    fn cluster(&mut self, workload: &WorkloadId) -> Option<&mut AnyCluster> {
        self.world.sites.get_mut(workload).map(|site| &mut site.cluster)
    }

    /// Schedulers of Polars clusters ask Ostler what they want to know.
    fn serve_schedulers(&mut self) {
        let (now, clock, awake) = (self.world.now, self.clock(), self.paused_until <= self.world.now);
        let polars =
            self.world.sites.iter().filter(|(_, site)| matches!(site.cluster, AnyCluster::Polars(_)));
        let workloads: Vec<WorkloadId> = polars.map(|(id, _)| id.clone()).collect();
        for workload in workloads {
            while let Some(AnyCluster::Polars(polars)) = self.cluster(&workload)
                && let Some(call) = polars.call(now)
            {
                let shell =
                    self.shell.as_mut().filter(|_| awake && !self.world.mistakes.misdirects(&workload));
                let answer = match (call, shell) {
                    (scheduler::Call::ScaleTo { amount, keep, delete }, Some(shell)) => {
                        self.trace
                            .say(now, || format!("scale_to {amount}, keep {keep:?}, delete {delete:?}"));
                        let input = shell.ask(clock, &workload, polars::request(amount, &keep, &delete));
                        self.tell(input);
                        break;
                    }
                    (scheduler::Call::Config, Some(shell)) => {
                        shell.scale(clock, &workload).map_or(scheduler::Answer::TryAgain, |scale| {
                            scheduler::Answer::Config(scale.desired, scale.available, scale.min, scale.max)
                        })
                    }
                    (_, None) => scheduler::Answer::TryAgain,
                };
                if let Some(AnyCluster::Polars(polars)) = self.cluster(&workload) {
                    polars.answered(now, answer);
                }
                if answer == scheduler::Answer::TryAgain {
                    break; // the next attempt is a later one
                }
            }
        }
    }

    /// In a large world, checks cost more than everything else: there they follow changes, and every look.
    fn check(&mut self) {
        let (changes, since) = self.checked;
        let is_large = self.world.machines().count() > LARGE;
        if is_large && changes == self.world.changes && self.world.now.since(since) < self.scenario.speed.poll
        {
            return;
        }
        self.checked = (self.world.changes, self.world.now);
        for n in 0..self.checks.len() {
            let result = self.checks[n].after(&self.world);
            self.judge(n, result);
        }
    }

    fn judge(&mut self, n: usize, result: Result<(), String>) {
        if let Err(what) = result {
            let name = self.checks[n].name();
            self.fail(name, what);
        }
    }

    pub(crate) fn fail(&mut self, check: &'static str, what: String) {
        self.trace.say(self.world.now, || format!("BROKEN {check}: {what}"));
        let at = self.world.now;
        self.broken.get_or_insert(Broken { at, check, what });
    }
}
