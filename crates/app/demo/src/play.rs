//! One world, from its beginning to where people have taken it.

use crate::replicas::Replicas;
use crate::trials::{APP, Trials};
use crate::worlds::{Kind, Script, WORLDS, World};
use ostler_console::{Counters, Dial, JournalLine, LaunchCount, PodKind, Scene, Wording};
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Node, OfferingId, Quantity, Timestamp, WorkloadId};
use ostler_planner::{Report, Vocabulary};
use ostler_sim::cluster::{AnyCluster, Cluster};
use ostler_sim::kube::{App, VirtualKube};
use ostler_sim::{Simulation, Site, load_scenario};
use ostler_wire::{NodeStatusLine, Status, WorkloadStatus};
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

/// How far a step goes.
const STEP: Millis = Millis::secs(10);
/// A world has settled by then.
const STEPS_BEFORE: usize = 30;
/// Lines that are kept.
const LOG_MAX: usize = 300;
/// More pods would not be seen.
const PODS_MAX: usize = 60;
/// Placeholders keep room for pods with the usual priority, and still add nodes.
const PLACEHOLDER_PRIORITY: i32 = -5;
const PLACEHOLDER: &str = "placeholder";
/// How long a burst lasts and how long the pause after it, in steps, and how many pods there are then.
const BURST: (u64, usize) = (8, 7);
const PAUSE: (u64, usize) = (10, 2);

/// A world that is being played.
#[derive(Debug)]
pub(crate) struct Play {
    world: &'static World,
    simulation: Simulation,
    begin: Timestamp,
    steps: u64,
    /// Pods that were ever made, and those that people can remove, oldest first.
    made: usize,
    pods: Vec<String>,
    dial: u32,
    replicas: Replicas,
    trials: Trials,
    /// Newest first.
    log: VecDeque<JournalLine>,
}

impl Play {
    /// The world once its first nodes are up.
    pub(crate) fn new(world: &'static World) -> Self {
        let scenario = load_scenario(world.settings, Path::new(world.name));
        let mut simulation = Simulation::new(scenario.expect("a test reads all worlds"));
        simulation.published = Some(Vec::new());
        let begin = simulation.world.now;
        let mut play = Self {
            world,
            simulation,
            begin,
            steps: 0,
            made: 0,
            pods: Vec::new(),
            dial: world.dial.map_or(0, |(_, value, _)| value),
            replicas: Replicas::default(),
            trials: Trials::default(),
            log: VecDeque::new(),
        };
        world.start.iter().for_each(|kind| play.put(kind));
        play.direct();
        for _ in 0..STEPS_BEFORE {
            play.pass();
            if play.is_settled() {
                break;
            }
        }
        play.log.clear();
        play.begin = play.simulation.world.now;
        play.begin_trial();
        play
    }

    /// Time passes.
    pub(crate) fn step(&mut self) {
        self.steps += 1;
        self.direct();
        self.pass();
        if self.world.script == Script::Bursts {
            let mut trials = std::mem::take(&mut self.trials);
            trials.measure(self.dial, &self.simulation.world, self.kube());
            self.trials = trials;
        }
    }

    /// Somebody adds a pod.
    pub(crate) fn add(&mut self, kind: &str) -> Result<(), String> {
        let kind = self.world.pods.iter().find(|known| known.name == kind);
        let kind = kind.ok_or("this world has no such pod")?;
        if self.pods.len() >= PODS_MAX {
            return Err(format!("there are {PODS_MAX} pods already"));
        }
        self.put(kind);
        self.simulation.world.turn();
        Ok(())
    }

    /// Somebody removes a pod: this one, or the oldest.
    pub(crate) fn remove(&mut self, pod: Option<&str>) -> Result<(), String> {
        let at = pod.map_or(Some(0), |pod| self.pods.iter().position(|app| is_of(pod, app)));
        let Some(at) = at.filter(|at| *at < self.pods.len()) else {
            return Err("there is no such pod".to_owned());
        };
        let app = self.pods.remove(at);
        self.kube_mut().apps.remove(app.as_str());
        self.simulation.world.turn();
        Ok(())
    }

    /// Somebody turns the dial.
    pub(crate) fn set(&mut self, value: u32) -> Result<(), String> {
        let (.., max) = self.world.dial.ok_or("this world has nothing to set")?;
        self.dial = value.min(max);
        self.begin_trial();
        Ok(())
    }

    fn put(&mut self, kind: &Kind) {
        self.made += 1;
        let name = format!("{}-{}", kind.name, self.made);
        let app = App::new(&name, 1, kind.cpu, kind.memory);
        self.kube_mut().apps.insert(name.as_str().into(), app);
        self.pods.push(name);
    }

    /// What happens in this world by itself.
    fn direct(&mut self) {
        let dial = self.dial;
        match self.world.script {
            Script::Nothing => {}
            Script::Load => {
                let (running, wanted) = (self.kube().placed(APP), self.wanted(APP));
                let next = self.replicas.next(dial, running, wanted);
                self.scale(APP, next, 0);
            }
            Script::Bursts => {
                let (burst, pause) = (BURST, PAUSE);
                let is_burst = self.steps % (burst.0 + pause.0) >= pause.0;
                self.scale(APP, if is_burst { burst.1 } else { pause.1 }, 0);
                self.scale(PLACEHOLDER, dial as usize, PLACEHOLDER_PRIORITY);
            }
            Script::Stock => {
                if let Some(habits) = self.site_mut().habits.get_mut(&OfferingId::from("spot")) {
                    habits.stock = Some(dial as usize);
                }
            }
        }
    }

    fn scale(&mut self, name: &str, replicas: usize, priority: i32) {
        let mut app = App::new(name, replicas, 500, 512);
        app.spec.priority = priority;
        self.kube_mut().apps.insert(name.into(), app);
    }

    fn wanted(&self, app: &str) -> usize {
        self.kube().apps.get(app).map_or(0, |app| app.replicas)
    }

    fn begin_trial(&mut self) {
        let mut trials = std::mem::take(&mut self.trials);
        trials.begin(&self.simulation.world, self.kube());
        self.trials = trials;
    }

    /// Lets one step of time pass, and takes note of what Ostler did in it.
    fn pass(&mut self) {
        let end = self.simulation.world.now + STEP;
        while self.simulation.run_until(end).is_err() {
            if let Some(broken) = self.simulation.forgive() {
                self.note("illegal", format!("This is a bug in Ostler: {broken}"));
            }
        }
        let wording = Wording { terms: Vocabulary::Kubernetes, failures: BTreeMap::new() };
        for (workload, plan) in self.simulation.published.replace(Vec::new()).into_iter().flatten() {
            for line in wording.lines(&plan) {
                self.log.push_front(line.of(&workload, plan.report.at));
            }
        }
        self.log.truncate(LOG_MAX);
    }

    fn note(&mut self, code: &str, message: String) {
        let (at, workload) = (self.simulation.world.now, self.workload().to_string());
        let line = JournalLine {
            seq: 0,
            at,
            workload,
            subject: "workload:".to_owned(),
            code: code.to_owned(),
            message,
            ja: String::new(),
        };
        if self.log.front().is_none_or(|last| last.message != line.message) {
            self.log.push_front(line);
        }
    }

    /// Every pod has its node, and nothing is on its way.
    fn is_settled(&self) -> bool {
        let running = |state| matches!(state, StateName::Running | StateName::Terminated);
        let records = self.site().records.values();
        self.kube().waiting() == 0
            && !self.site().records.is_empty()
            && records.map(|record| record.state().name()).all(running)
    }

    fn workload(&self) -> &WorkloadId {
        self.simulation.world.sites.keys().next().expect("each world has a workload")
    }

    fn site(&self) -> &Site {
        self.simulation.world.sites.values().next().expect("each world has a workload")
    }

    fn site_mut(&mut self) -> &mut Site {
        self.simulation.world.sites.values_mut().next().expect("each world has a workload")
    }

    fn kube(&self) -> &VirtualKube {
        match &self.site().cluster {
            AnyCluster::Kube(kube) => kube,
            other => unreachable!("each world is a Kubernetes cluster: {other:?}"),
        }
    }

    fn kube_mut(&mut self) -> &mut VirtualKube {
        match &mut self.site_mut().cluster {
            AnyCluster::Kube(kube) => {
                kube.touch();
                kube
            }
            other => unreachable!("each world is a Kubernetes cluster: {other:?}"),
        }
    }
}

/// What the page sees of it.
impl Play {
    pub(crate) fn log(&self) -> Vec<JournalLine> {
        self.log.iter().cloned().collect()
    }

    pub(crate) fn scene(&self, version: u64) -> Scene {
        let kind = |kind: &Kind| PodKind {
            name: kind.name.to_owned(),
            requests: format!("{}m / {} MiB", kind.cpu, kind.memory),
        };
        Scene {
            world: self.world.name.to_owned(),
            worlds: WORLDS.iter().map(|world| world.name.to_owned()).collect(),
            version,
            step: self.steps,
            step_ms: STEP,
            boot_ms: self.site().habits.values().map(|habits| habits.boot).max().unwrap_or_default(),
            threshold: self.world.threshold,
            pods: self.world.pods.iter().map(kind).collect(),
            dial: self.world.dial.map(|(name, _, max)| Dial { name: name.to_owned(), value: self.dial, max }),
            figures: self.figures(),
            trials: self.trials.results(),
        }
    }

    fn figures(&self) -> Vec<(String, String)> {
        let figure = |name: &str, value: usize| (name.to_owned(), value.to_string());
        match self.world.script {
            Script::Load => vec![
                figure("load", self.dial as usize),
                figure("replicas", self.wanted(APP)),
                figure("running", self.kube().placed(APP)),
                figure("nodes", self.site().machines.len()),
            ],
            _ => Vec::new(),
        }
    }

    /// How long nodes take, so that the page can say when one will be there.
    pub(crate) fn counters(&self) -> Counters {
        let log = self.log();
        let boots = self.site().habits.iter().map(|(pool, habits)| {
            let key = (self.workload().to_string(), pool.to_string());
            let is_refusal = |line: &&JournalLine| {
                line.code == "launch_refused" && line.message.starts_with(&format!("{pool}:"))
            };
            (
                key,
                LaunchCount {
                    refused: log.iter().filter(is_refusal).count() as u64,
                    joined: 1,
                    join_seconds: habits.boot.0 as f64 / 1000.0,
                    ..LaunchCount::default()
                },
            )
        });
        Counters { launches: boots.collect(), ..Counters::default() }
    }

    pub(crate) fn status(&mut self) -> Status {
        let (now, workload) = (self.simulation.world.now, self.workload().clone());
        let report = self.simulation.plans.get(&workload).map(|plan| plan.report.clone());
        // A step holds several plans, so the last one alone would not match the nodes that boot.
        let report = report.map(|report| Report { last_launch: None, ..report });
        let seen = self.kube_mut().observe(now).unwrap_or_default();
        let line = |node: &Node| NodeStatusLine { node: node.clone(), details: None, cordoned: false };
        let mut status = WorkloadStatus {
            workload,
            kind: "kubernetes".to_owned(),
            observed_at: Some(now),
            failure: None,
            session: String::new(),
            nodes: seen.nodes.iter().map(line).collect(),
            details: BTreeMap::new(),
            demand: seen.demand,
            pods: Vec::new(),
            pod_specs: Vec::new(),
            report,
        };
        if let Some(cluster) = seen.cluster {
            status.take_over(&cluster);
            subtract_requests(&mut status);
        }
        Status {
            format: Status::FORMAT,
            ostler: env!("CARGO_PKG_VERSION").to_owned(),
            started_at: self.begin,
            at: now,
            notices: Vec::new(),
            workloads: vec![status],
            ..Status::default()
        }
    }
}

/// The simulator does not say what is left on a node, because the planner counts the pods itself.
fn subtract_requests(status: &mut WorkloadStatus) {
    for NodeStatusLine { node, .. } in &mut status.nodes {
        node.available = node.total.clone();
        for pod in status.pods.iter().filter(|pod| pod.node.as_ref() == Some(&node.id)) {
            let Some(spec) = status.pod_specs.get(pod.spec.index()) else { continue };
            for (name, left) in node.available.0.iter_mut() {
                let taken = if &**name == "pods" {
                    Quantity::ten_thousandths(10_000)
                } else {
                    spec.requests.get(name)
                };
                *left = left.saturating_sub(taken);
            }
        }
    }
}

/// `default/small-3-00007` is a pod of `small-3`.
fn is_of(pod: &str, app: &str) -> bool {
    let name = pod.rsplit_once('/').map_or(pod, |(_, name)| name);
    name.rsplit_once('-').is_some_and(|(of, _)| of == app)
}
