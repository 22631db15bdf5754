//! A running lesson of the demo: drives the simulator, applies the user's actions, and builds the status that the web
//! console displays.
//!
//! A *lesson* is one selectable setup: a cluster, a script that changes it at every step, and possibly a slider. A
//! *trial* measures waiting times and cost while the slider keeps one value. The *journal* is the log of Ostler's
//! decisions.

use crate::hpa::HorizontalPodAutoscaler;
use crate::lessons::{LESSONS, Lesson, PodSize, Script};
use crate::trials::{APP, Trials};
use ostler_console::{Counters, DemoState, JournalLine, LaunchCount, PlanFormatter, PodKind, Slider};
use ostler_lifecycle::StateName;
use ostler_model::{Node, OfferingId, Quantity, Timestamp, WorkloadId};
use ostler_planner::Vocabulary;
use ostler_sim::cluster::{AnyCluster, Cluster};
use ostler_sim::kube::{App, SimKube};
use ostler_sim::{Simulation, WorkloadEnv, load_scenario};
use ostler_wire::{NodeStatusLine, Status, WorkloadStatus};
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

/// The most steps that are simulated before a lesson is shown. Every lesson's initial nodes are running by then.
const WARM_UP_STEPS_MAX: usize = 30;
/// How many journal lines are kept.
const LOG_MAX: usize = 300;
/// The limit on the pods that the user can add. The console could not display more.
const PODS_MAX: usize = 60;
/// The priority of placeholder pods: low enough that ordinary pods preempt them, but high enough to trigger a scale-up.
const PLACEHOLDER_PRIORITY: i32 = -5;
/// The name of the app whose replicas are the placeholder pods.
const PLACEHOLDER_APP: &str = "placeholder";
/// The two phases between which [`Script::Bursts`] alternates, beginning with the quiet one.
const QUIET: Phase = Phase { steps: 10, replicas: 2 };
const BURST: Phase = Phase { steps: 8, replicas: 7 };

/// A period in which the app has a fixed number of replicas.
struct Phase {
    steps: u64,
    replicas: usize,
}

/// A lesson, and the state of its simulation.
#[derive(Debug)]
pub(crate) struct Session {
    lesson: &'static Lesson,
    simulation: Simulation,
    /// The simulated time at which the warm-up ended.
    started_at: Timestamp,
    /// The number of steps since the warm-up.
    steps: u64,
    /// How many removable pods have ever been created. Gives each one a unique name.
    pods_created: usize,
    /// The single-replica apps of the pods that the user can remove, oldest first.
    removable_apps: Vec<String>,
    /// The current value of the lesson's slider, or 0 if it has none.
    slider: u32,
    pod_autoscaler: HorizontalPodAutoscaler,
    trials: Trials,
    /// The journal, newest line first.
    log: VecDeque<JournalLine>,
}

impl Session {
    /// Starts a lesson, and simulates it until its initial nodes are running.
    pub(crate) fn new(lesson: &'static Lesson) -> Self {
        let scenario = load_scenario(lesson.settings, Path::new(lesson.name));
        let mut simulation = Simulation::new(scenario.expect("a test reads all lessons"));
        // Make the simulator collect each plan, from which the journal is built.
        simulation.published = Some(Vec::new());
        let started_at = simulation.env.now;
        let mut session = Self {
            lesson,
            simulation,
            started_at,
            steps: 0,
            pods_created: 0,
            removable_apps: Vec::new(),
            slider: lesson.slider.map_or(0, |slider| slider.initial),
            pod_autoscaler: HorizontalPodAutoscaler::default(),
            trials: Trials::default(),
            log: VecDeque::new(),
        };

        for size in lesson.initial_pods {
            session.create_pod(size);
        }
        session.run_script();
        for _ in 0..WARM_UP_STEPS_MAX {
            session.advance_time();
            if session.is_settled() {
                break;
            }
        }

        // Hide the warm-up from the user.
        session.log.clear();
        session.started_at = session.simulation.env.now;
        session.begin_trial();
        session
    }

    /// Runs the lesson's script, and advances the simulation by one step.
    pub(crate) fn step(&mut self) {
        self.steps += 1;
        self.run_script();
        self.advance_time();
        if self.lesson.script == Script::Bursts {
            let mut trials = std::mem::take(&mut self.trials);
            trials.measure(self.slider, &self.simulation.env, self.kube());
            self.trials = trials;
        }
    }

    /// Adds a pod of the named size, and runs the controllers and the scheduler without advancing the time.
    pub(crate) fn add_pod(&mut self, size_name: &str) -> Result<(), String> {
        let size = self.lesson.pod_sizes.iter().find(|size| size.name == size_name);
        let size = size.ok_or("this world has no such pod")?;
        if self.removable_apps.len() >= PODS_MAX {
            return Err(format!("there are {PODS_MAX} pods already"));
        }
        self.create_pod(size);
        self.simulation.env.step_clusters();
        Ok(())
    }

    /// Removes the named pod, or the oldest one if `pod` is `None`. Pods that a script manages cannot be removed.
    pub(crate) fn remove_pod(&mut self, pod: Option<&str>) -> Result<(), String> {
        let index = match pod {
            Some(pod) => self.removable_apps.iter().position(|app| is_pod_of_app(pod, app)),
            None if self.removable_apps.is_empty() => None,
            None => Some(0),
        };
        let Some(index) = index else {
            return Err("there is no such pod".to_owned());
        };
        let app = self.removable_apps.remove(index);
        self.kube_mut().apps.remove(app.as_str());
        self.simulation.env.step_clusters();
        Ok(())
    }

    /// Sets the slider, limited to its maximum. The script applies the value at the next step.
    pub(crate) fn set_slider(&mut self, value: u32) -> Result<(), String> {
        let slider = self.lesson.slider.ok_or("this world has nothing to set")?;
        self.slider = value.min(slider.max);
        self.begin_trial();
        Ok(())
    }

    /// Creates a removable pod, as an app with one replica.
    fn create_pod(&mut self, size: &PodSize) {
        self.pods_created += 1;
        let name = format!("{}-{}", size.name, self.pods_created);
        let app = App::new(&name, 1, size.cpu, size.memory);
        self.kube_mut().apps.insert(name.as_str().into(), app);
        self.removable_apps.push(name);
    }

    /// Makes the changes that the lesson's [`Script`] calls for at this step.
    fn run_script(&mut self) {
        let slider = self.slider;
        match self.lesson.script {
            Script::Manual => {}
            Script::Load => {
                let running = self.kube().scheduled_count(APP);
                let desired = self.desired_replicas(APP);
                let replicas = self.pod_autoscaler.next(slider, running, desired);
                self.scale_app(APP, replicas, 0);
            }
            Script::Bursts => {
                let step_in_cycle = self.steps % (QUIET.steps + BURST.steps);
                let phase = if step_in_cycle < QUIET.steps { QUIET } else { BURST };
                self.scale_app(APP, phase.replicas, 0);
                self.scale_app(PLACEHOLDER_APP, slider as usize, PLACEHOLDER_PRIORITY);
            }
            Script::SpotCapacity => {
                if let Some(behaviour) = self.workload_env_mut().behaviours.get_mut(&OfferingId::from("spot"))
                {
                    behaviour.stock = Some(slider as usize);
                }
            }
        }
    }

    /// Creates or updates an app whose pods each request 500m CPU and 512 MiB.
    fn scale_app(&mut self, name: &str, replicas: usize, priority: i32) {
        let mut app = App::new(name, replicas, 500, 512);
        app.spec.priority = priority;
        self.kube_mut().apps.insert(name.into(), app);
    }

    fn desired_replicas(&self, app: &str) -> usize {
        self.kube().apps.get(app).map_or(0, |app| app.replicas)
    }

    /// Restarts the measurement of waiting times and cost, for the slider's current value.
    fn begin_trial(&mut self) {
        let mut trials = std::mem::take(&mut self.trials);
        trials.begin(&self.simulation.env, self.kube());
        self.trials = trials;
    }

    /// Simulates one step, and adds Ostler's decisions in that time to the journal.
    fn advance_time(&mut self) {
        // A violated invariant does not end the demo. It is logged, and the simulation continues.
        let end = self.simulation.env.now + self.lesson.step;
        while self.simulation.run_until(end).is_err() {
            if let Some(violation) = self.simulation.take_violation() {
                self.log_message("illegal", format!("This is a bug in Ostler: {violation}"));
            }
        }

        let formatter = PlanFormatter { vocabulary: Vocabulary::Kubernetes, failures: BTreeMap::new() };
        for (workload, plan) in self.simulation.published.replace(Vec::new()).into_iter().flatten() {
            for line in formatter.messages(&plan) {
                self.log.push_front(line.into_journal_line(&workload, plan.report.at));
            }
        }
        self.log.truncate(LOG_MAX);
    }

    /// Adds a line to the journal, unless it repeats the newest one.
    fn log_message(&mut self, code: &str, message: String) {
        let line = JournalLine {
            seq: 0,
            at: self.simulation.env.now,
            workload: self.workload().to_string(),
            subject: "workload:".to_owned(),
            code: code.to_owned(),
            message,
            ja: String::new(),
        };
        if self.log.front().is_none_or(|last| last.message != line.message) {
            self.log.push_front(line);
        }
    }

    /// Whether no pod is pending, a machine has been launched, and no machine is starting or being removed.
    fn is_settled(&self) -> bool {
        let records = &self.workload_env().records;
        self.kube().pending_count() == 0
            && !records.is_empty()
            && records
                .values()
                .all(|record| matches!(record.state().name(), StateName::Running | StateName::Terminated))
    }

    fn workload(&self) -> &WorkloadId {
        self.simulation.env.workloads.keys().next().expect("each lesson has a workload")
    }

    /// The simulator's state of the only workload: its cluster, machines and records.
    fn workload_env(&self) -> &WorkloadEnv {
        self.simulation.env.workloads.values().next().expect("each lesson has a workload")
    }

    fn workload_env_mut(&mut self) -> &mut WorkloadEnv {
        self.simulation.env.workloads.values_mut().next().expect("each lesson has a workload")
    }

    fn kube(&self) -> &SimKube {
        match &self.workload_env().cluster {
            AnyCluster::Kube(kube) => kube,
            other => unreachable!("each lesson is a Kubernetes cluster: {other:?}"),
        }
    }

    /// The simulated cluster, marked as changed so that its controllers and scheduler run again.
    fn kube_mut(&mut self) -> &mut SimKube {
        match &mut self.workload_env_mut().cluster {
            AnyCluster::Kube(kube) => {
                kube.mark_changed();
                kube
            }
            other => unreachable!("each lesson is a Kubernetes cluster: {other:?}"),
        }
    }
}

/// The data that the web console displays.
impl Session {
    /// The journal, newest line first.
    pub(crate) fn log(&self) -> Vec<JournalLine> {
        self.log.iter().cloned().collect()
    }

    /// The state of the demo's controls, and the lesson's measurements.
    pub(crate) fn demo_state(&self, version: u64) -> DemoState {
        let pod_kinds = self.lesson.pod_sizes.iter().map(|size| PodKind {
            name: size.name.to_owned(),
            requests: format!("{}m / {} MiB", size.cpu, size.memory),
        });
        DemoState {
            scenario: self.lesson.name.to_owned(),
            scenarios: LESSONS.iter().map(|lesson| lesson.name.to_owned()).collect(),
            version,
            step: self.steps,
            step_ms: self.lesson.step,
            boot_ms: self
                .workload_env()
                .behaviours
                .values()
                .map(|behaviour| behaviour.boot)
                .max()
                .unwrap_or_default(),
            threshold: self
                .workload_env()
                .setup
                .policy
                .kubernetes()
                .map_or(0, |policy| policy.utilization_threshold_percent),
            pods: pod_kinds.collect(),
            slider: self.lesson.slider.map(|slider| Slider {
                name: slider.name.to_owned(),
                value: self.slider,
                max: slider.max,
            }),
            figures: self.figures(),
            trials: self.trials.results(),
        }
    }

    /// The named numbers that a lesson with [`Script::Load`] displays. Other lessons have none.
    fn figures(&self) -> Vec<(String, String)> {
        let figure = |name: &str, value: usize| (name.to_owned(), value.to_string());
        match self.lesson.script {
            Script::Load => vec![
                figure("load", self.slider as usize),
                figure("replicas", self.desired_replicas(APP)),
                figure("running", self.kube().scheduled_count(APP)),
                figure("nodes", self.workload_env().machines.len()),
            ],
            _ => Vec::new(),
        }
    }

    /// Launch statistics for each kind of machine. The boot time is reported as one completed join, from which the
    /// console estimates when a starting node will be ready.
    pub(crate) fn counters(&self) -> Counters {
        let mut counters = Counters::default();
        for (offering, behaviour) in &self.workload_env().behaviours {
            let prefix = format!("{offering}:");
            let refusals = self
                .log
                .iter()
                .filter(|line| line.code == "launch_refused" && line.message.starts_with(&prefix));
            let count = LaunchCount {
                refused: refusals.count() as u64,
                joined: 1,
                join_seconds: behaviour.boot.0 as f64 / 1000.0,
                ..LaunchCount::default()
            };
            counters.launches.insert((self.workload().to_string(), offering.to_string()), count);
        }
        counters
    }

    /// Builds the status document that the daemon would serve for the simulated cluster.
    pub(crate) fn status(&mut self) -> Status {
        let now = self.simulation.env.now;
        let workload = self.workload().clone();
        let report = self.simulation.plans.get(&workload).map(|plan| plan.report.clone());

        let observation = self.kube_mut().observe(now).unwrap_or_default();
        let line = |node: &Node| NodeStatusLine {
            node: node.clone(),
            details: None,
            cordoned: false,
            preview: None,
        };
        let mut status = WorkloadStatus {
            workload,
            kind: "kubernetes".to_owned(),
            observed_at: Some(now),
            failure: None,
            session: String::new(),
            nodes: observation.nodes.iter().map(line).collect(),
            details: BTreeMap::new(),
            demand: observation.demand,
            pods: Vec::new(),
            pod_specs: Vec::new(),
            report,
        };
        if let Some(cluster) = observation.cluster {
            status.fill_from_cluster(&cluster);
            subtract_requests(&mut status);
        }
        Status {
            format: Status::FORMAT,
            ostler: env!("CARGO_PKG_VERSION").to_owned(),
            started_at: self.started_at,
            at: now,
            notices: Vec::new(),
            workloads: vec![status],
            ..Status::default()
        }
    }
}

/// Sets each node's available resources to its total minus the requests of its pods. The simulator does not report
/// them, because the planner adds up the pods itself.
fn subtract_requests(status: &mut WorkloadStatus) {
    for NodeStatusLine { node, .. } in &mut status.nodes {
        node.available = node.total.clone();
        for pod in status.pods.iter().filter(|pod| pod.node.as_ref() == Some(&node.id)) {
            let Some(spec) = status.pod_specs.get(pod.spec.index()) else { continue };
            for (name, available) in node.available.0.iter_mut() {
                // Every pod takes one unit of the resource `pods`.
                let requested = if &**name == "pods" {
                    Quantity::ten_thousandths(10_000)
                } else {
                    spec.requests.get(name)
                };
                *available = available.saturating_sub(requested);
            }
        }
    }
}

/// Whether a pod belongs to an app, judged by its name: `default/small-3-00007` is a pod of `small-3`.
fn is_pod_of_app(pod: &str, app: &str) -> bool {
    let name = pod.rsplit_once('/').map_or(pod, |(_, name)| name);
    name.rsplit_once('-').is_some_and(|(prefix, _)| prefix == app)
}
