//! Ostler is killed: as the scenario says, or at any of its outputs.

use crate::call::Call;
use crate::check;
use crate::cluster::AnyCluster;
use crate::end::End;
use crate::shell::Wish;
use crate::simulation::{Broken, Next, Simulation};
use crate::trace::Trace;
use crate::world::START;
use ostler_config::scenario::{Found, Scenario};

/// Where Ostler is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CrashPoint {
    /// At this output of the engine, counted from 1 over all lives.
    pub output: u64,
    /// How.
    pub mode: CrashMode,
}

/// What becomes of calls that were under way when Ostler is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CrashMode {
    /// The output is not carried out, and nothing under way arrives.
    Before,
    /// The output is carried out, its answer is lost, and nothing else under way arrives.
    Done,
    /// The output and everything under way arrive in their time; the answers are lost.
    Late,
}

impl CrashMode {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Before, Self::Done, Self::Late];
}

impl Simulation {
    /// Kills Ostler at an output.
    pub fn crash_at(&mut self, point: CrashPoint) {
        self.crashes.push(point);
    }

    /// Runs a scenario once for each output of the engine and each way to be killed at it, and shows how each run
    /// ended. Every run begins where the one without a crash is at that moment.
    ///
    /// # Errors
    /// What breaks without any crash.
    pub fn each_crash(
        scenario: Scenario,
        mut visit: impl FnMut(CrashPoint, Result<End, Broken>),
    ) -> Result<End, Broken> {
        let end = START + scenario.end;
        let mut simulation = Self { forks: Some(Vec::new()), ..Self::new(scenario) };
        while simulation.next(end)? {
            let forks = simulation.forks.replace(Vec::new()).unwrap_or_default();
            for (point, mut fork) in forks {
                visit(point, fork.run().map(|()| End::of(&fork.world)));
            }
        }
        Ok(End::of(&simulation.world))
    }

    /// Kills Ostler. The next one finds this in its store.
    pub fn kill(&mut self, found: Found) {
        self.restart(usize::MAX, found, false);
    }

    /// Another life follows, perhaps on another store. `number`: the event that says so.
    pub(crate) fn restart(&mut self, number: usize, found: Found, late_calls: bool) {
        if self.shell.is_none() {
            return;
        }
        let found = self.world.mistakes.found(found);
        if late_calls {
            self.ghosts.insert(self.life);
        }
        if found != Found::All {
            let copy = (found == Found::Old).then_some(number);
            let mut records = self.world.stores.replace(copy);
            self.store_since = self.life + 1;
            for (id, site) in &mut self.world.sites {
                (site.records, site.memory) = records.remove(id).unwrap_or_default();
                site.has_lost_a_store = true;
                self.world.changes += 1;
                if let AnyCluster::Polars(polars) = &mut site.cluster {
                    polars.request_lost = true;
                }
                if let AnyCluster::Kube(kube) = &mut site.cluster {
                    kube.forget_nodes_except(
                        &site.records.values().filter_map(|record| record.state().node()).collect(),
                    );
                }
            }
        }
        self.crash(Vec::new());
    }

    pub(crate) fn crash_with(&mut self, mode: CrashMode, wishes: &[Wish]) {
        let calls = calls(wishes);
        match mode {
            CrashMode::Before => self.crash(Vec::new()),
            CrashMode::Done => self.crash(calls),
            CrashMode::Late => {
                self.ghosts.insert(self.life);
                for call in calls {
                    self.later(self.world.now, Next::Arrive(self.life, call));
                }
                self.crash(Vec::new());
            }
        }
    }

    /// Kills Ostler, after the world has carried out these calls. A supervisor starts it again.
    fn crash(&mut self, done: Vec<Call>) {
        for call in done {
            self.trace.call(self.world.now, &call);
            let _answer_that_nobody_hears = self.world.serve(call);
        }
        if let Some(shell) = self.shell.take() {
            shell.kill();
        }
        self.world.kube_clusters().for_each(|cluster| cluster.ostler = Default::default());
        self.paused_until = self.world.now;
        self.trace.say(self.world.now, || "Ostler is killed".to_owned());
        let up_at = self.world.now + self.scenario.speed.restart;
        self.world.troubled_until = self.world.troubled_until.max(up_at);
        self.at(up_at, Next::Boot);
    }

    /// Notes what would be if Ostler were killed at this output. Where it asks nothing of the world, or nothing
    /// that changes the world is under way, the ways to be killed are the same.
    pub(crate) fn fork_here(&mut self, output: u64, decides: bool, wishes: &[Wish]) {
        let changes = |next: &Next| {
            matches!(next, Next::Arrive(_, Call::Commit(..) | Call::Act(..) | Call::Cancel(..)))
        };
        for mode in CrashMode::ALL {
            let differs = match mode {
                CrashMode::Before => true,
                CrashMode::Done => decides,
                CrashMode::Late => decides || self.queue.values().any(changes),
            };
            if differs {
                let mut fork = self.fork();
                fork.crash_with(mode, wishes);
                if let Some(forks) = &mut self.forks {
                    forks.push((CrashPoint { output, mode }, fork));
                }
            }
        }
    }

    /// The same world a second time, without Ostler. What is on its way to the world still is.
    fn fork(&self) -> Self {
        let outside = |next: &Next| match next {
            Next::Beat => Some(Next::Beat),
            Next::Happen(n) => Some(Next::Happen(*n)),
            Next::BackUp(n) => Some(Next::BackUp(*n)),
            Next::Boot => Some(Next::Boot),
            Next::Arrive(life, call) => Some(Next::Arrive(*life, call.clone())),
            Next::Return(..) | Next::Give(..) | Next::Poll(..) => None,
        };
        Self {
            world: self.world.fork(),
            trace: Trace::default(),
            plans: self.plans.clone(),
            snapshots: None,
            notes: None,
            published: None,
            scenario: self.scenario.clone(),
            crashes: self.crashes.clone(),
            shell: None,
            ghosts: self.ghosts.clone(),
            queue: self.queue.iter().filter_map(|(at, next)| Some((*at, outside(next)?))).collect(),
            latency: self.latency.clone(),
            checks: check::all(),
            broken: None,
            forks: None,
            ..*self
        }
    }
}

/// What of the wishes goes out at once.
fn calls(wishes: &[Wish]) -> Vec<Call> {
    let call = |wish: &Wish| match wish {
        Wish::Send(_, call) => Some(call.clone()),
        _ => None,
    };
    wishes.iter().filter_map(call).collect()
}
