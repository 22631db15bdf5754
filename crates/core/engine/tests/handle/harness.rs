//! A test harness that feeds inputs to an engine, and records its outputs as a transcript.

use expect_test::Expect;
use ostler_engine::{Alarm, Engine, Input, Output, Request, RequestKind, Source, WorkloadSetup};
use ostler_lifecycle::{EffectKind, Instance};
use ostler_model::{
    CloudInstance, CloudPhase, Demand, EffectOutcome, EffectReport, Failure, FailureClass, Millis, Node,
    NodeKind, NodeStatus, Observed, Offering, PolarsPolicy, Policy, Pool, Quantity, RayPolicy, Resources,
    ScaleRequest, Shape, Task, Timestamp, WorkloadPolicy, WorkloadState,
};
use ostler_planner::{Memory, Plan, Snapshot, Step};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// An engine, what it said, and what it waits for.
#[derive(Default)]
pub(crate) struct Loop {
    pub(crate) engine: Engine,
    pub(crate) now: u64,
    said: String,
    offerings: Vec<Offering>,
    pub(crate) planning: BTreeMap<String, Arc<Snapshot>>,
    plans: BTreeMap<String, Arc<Plan>>,
}

impl Loop {
    /// Workloads by name, each with one pool; of `x/p`, `p` is the pool's provider.
    pub(crate) fn new(workloads: &[&str]) -> Self {
        let mut this = Self { now: 1_000, ..Self::default() };
        let setups = workloads.iter().map(|name| setup(name)).collect();
        this.happened("configured", Input::Configured(setups));
        this
    }

    pub(crate) fn happened(&mut self, words: &str, input: Input) {
        writeln!(self.said, "> {words}").expect("a string");
        if let Input::Configured(setups) = &input {
            self.offerings = setups.iter().flat_map(|setup| setup.offerings.clone()).collect();
        }
        for output in self.engine.handle(Timestamp(self.now), input) {
            let line = self.describe(output);
            writeln!(self.said, "  {line}").expect("a string");
        }
    }

    fn describe(&mut self, output: Output) -> String {
        match output {
            Output::Load { workload } => format!("load {workload}"),
            Output::Plan { snapshot } => {
                let (workload, reports) = (snapshot.workload.to_string(), snapshot.reports.len());
                self.planning.insert(workload.clone(), snapshot);
                format!(
                    "plan {workload}{}",
                    if reports > 0 { format!(" with {reports} reports") } else { "".into() }
                )
            }
            Output::Search { snapshot } => format!("search {}", snapshot.workload),
            Output::Commit { workload, expected_version, plan } => {
                let steps: Vec<String> = plan.steps.iter().map(step).collect();
                self.plans.insert(workload.to_string(), plan);
                let steps = if steps.is_empty() { "no steps".to_owned() } else { steps.join(", ") };
                format!("commit {workload} at version {expected_version}: {steps}")
            }
            Output::Run { workload, effect } => format!("run {workload}: {}", act(&effect.kind)),
            Output::Publish { workload, plan } => format!("publish {workload}: {} notes", plan.notes.len()),
            Output::Reply { id, result: answer } => format!("reply {id}: {answer:?}"),
            Output::Observe(Source::Workload(id)) => format!("look at workload {id}"),
            Output::Observe(Source::Provider(id)) => format!("look at provider {id}"),
            Output::WakeAt(at) => format!("wake in {}", at.since(Timestamp(self.now))),
            Output::Alarm(Alarm::PlanDropped { workload, violations: findings }) => {
                format!("alarm {workload}: plan dropped, {}", findings[0])
            }
            Output::Alarm(Alarm::PlanFailed { workload, message }) => format!("alarm {workload}: {message}"),
        }
    }

    pub(crate) fn loaded(&mut self, workload: &str, version: u64, instances: Vec<Instance>) {
        let is_used = |offering: &&Offering| {
            offering.pool.workload.as_str() == workload
                && instances.iter().any(|one| *one.offering() == offering.id)
        };
        let known_offerings = self
            .offerings
            .iter()
            .filter(is_used)
            .map(|offering| (offering.id.clone(), offering.clone()))
            .collect();
        let memory = Memory {
            session: "s".into(),
            serial: instances.len() as u64,
            known_offerings,
            ..Memory::default()
        };
        let input = Input::Loaded { workload: workload.into(), version, instances, memory };
        self.happened(&format!("loaded {workload} at version {version}"), input);
    }

    /// The head is up, and so many tasks wait.
    pub(crate) fn observed(&mut self, workload: &str, tasks: u64, nodes: Vec<Node>) {
        let waiting = (tasks > 0).then(|| Task { shape: shape(), count: tasks });
        let demand = Demand { tasks: waiting.into_iter().collect(), ..Demand::default() };
        let mut all = vec![node("head", None, NodeStatus::Running)];
        all.extend(nodes);
        let state =
            WorkloadState { session: "s".into(), nodes: all.into(), demand, ..WorkloadState::default() };
        self.seen(workload, Ok(state), &format!("{tasks} tasks wait in {workload}"));
    }

    pub(crate) fn seen(&mut self, workload: &str, result: Result<WorkloadState, Failure>, words: &str) {
        let look = Observed { at: Timestamp(self.now), result };
        self.happened(words, Input::Observed { workload: workload.into(), observation: look });
    }

    pub(crate) fn listed(&mut self, provider: &str, machines: Vec<CloudInstance>) {
        let words = format!("{provider} lists {} machines", machines.len());
        let look = Observed { at: Timestamp(self.now), result: Ok(machines) };
        self.happened(
            &words,
            Input::Listed { provider: provider.into(), listing: look, caveats: Default::default() },
        );
    }

    pub(crate) fn not_listed(&mut self, provider: &str) {
        let look = Observed { at: Timestamp(self.now), result: Err(failure()) };
        self.happened(
            &format!("{provider} cannot be listed"),
            Input::Listed { provider: provider.into(), listing: look, caveats: Default::default() },
        );
    }

    /// The plan that was asked for.
    pub(crate) fn planned(&mut self, workload: &str) {
        let snapshot =
            self.planning.remove(workload).unwrap_or_else(|| panic!("no plan was asked for:\n{}", self.said));
        self.plan_is(workload, ostler_planner::plan(&snapshot));
    }

    pub(crate) fn plan_is(&mut self, workload: &str, plan: Plan) {
        self.happened(&format!("planned {workload}"), Input::Planned { workload: workload.into(), plan });
    }

    pub(crate) fn committed(&mut self, workload: &str, version: u64) {
        let input = Input::Committed { workload: workload.into(), version };
        self.happened(&format!("committed {workload}"), input);
    }

    /// A request, whose asker waits for so many milliseconds.
    pub(crate) fn asked(&mut self, id: u64, amount: u32, keep: &[&str], patience: u64) {
        let keep = keep.iter().map(|name| (*name).into()).collect();
        let scale_to = ScaleRequest { amount, keep, ..ScaleRequest::default() };
        let request =
            Request { id, kind: RequestKind::ScaleTo(scale_to), deadline: Timestamp(self.now + patience) };
        let words = format!("request {id}: {amount} workers");
        self.happened(&words, Input::RequestReceived { workload: "target".into(), request });
        self.shown();
    }

    /// What is shown outside.
    pub(crate) fn shown(&mut self) {
        if let Some(scale) = self.engine.scale(Timestamp(self.now), &"target".into()) {
            let ostler_model::Scale { desired, available, min, max } = scale;
            writeln!(self.said, "  shows {desired} desired, {available} available, {min} to {max}")
                .expect("a string");
        }
    }

    pub(crate) fn ended(&mut self, workload: &str, instance: &str, epoch: u32, outcome: EffectOutcome) {
        let report = EffectReport { instance: instance.into(), epoch, at: Timestamp(self.now), outcome };
        let words = format!("effect {epoch} of {instance} ended");
        self.happened(&words, Input::EffectEnded { workload: workload.into(), report });
    }

    pub(crate) fn tick(&mut self, seconds: u64) {
        self.now += seconds * 1000;
        self.happened(&format!("{seconds} s later"), Input::Tick);
    }

    pub(crate) fn check(self, expect: Expect) {
        expect.assert_eq(&self.said);
    }
}

pub(crate) fn setup(name: &str) -> WorkloadSetup {
    let (workload, provider) = name.split_once('/').expect("workload/provider");
    let by_target = workload.starts_with("target");
    let offering = Offering {
        resources: Resources::from_iter([("CPU", Quantity::ONE)]),
        max: 9,
        launch_hash: "h".into(),
        ..Offering::from_plain_pool(Pool::new("a".into(), workload.into(), provider.into()))
    };
    let policy = match by_target {
        true => Policy { workload: WorkloadPolicy::Polars(PolarsPolicy::default()), ..Policy::default() },
        false => Policy::from(RayPolicy {
            head_pool: Some("head".into()),
            idle_timeout: Some(Millis(0)),
            ..RayPolicy::default()
        }),
    };
    WorkloadSetup {
        workload: workload.into(),
        policy,
        offerings: vec![offering],
        sources: Default::default(),
    }
}

fn shape() -> Shape {
    Shape { resources: Resources::from_iter([("CPU", Quantity::ONE)]), selectors: Vec::new() }
}

pub(crate) fn node(id: &str, cloud: Option<&str>, status: NodeStatus) -> Node {
    let resources = Resources::from_iter([("CPU", Quantity::ONE)]);
    let idle = if status == NodeStatus::Idle { Millis(1) } else { Millis(0) };
    Node {
        id: id.into(),
        cloud: cloud.map(Into::into),
        offering: if id == "head" { None } else { Some("a".into()) },
        head: id == "head",
        status,
        idle,
        available: if status == NodeStatus::Idle { resources.clone() } else { Resources::default() },
        total: if id == "head" { Resources::default() } else { resources },
        labels: Default::default(),
        address: String::new(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}

pub(crate) fn machine(workload: &str, id: &str, record: &str) -> CloudInstance {
    CloudInstance {
        id: id.into(),
        workload: workload.into(),
        offering: "a".into(),
        launched_for: Some((record.into(), 1)),
        kind: NodeKind::Worker,
        phase: CloudPhase::Running,
        notice: None,
        slice: None,
        in_named_group: false,
        joined_as: None,
        outdated: None,
        termination_blocker: None,
        created_at: None,
        address: String::new(),
    }
}

pub(crate) fn failure() -> Failure {
    Failure::new(FailureClass::Transient, "no")
}

fn step(step: &Step) -> String {
    let event = step.event.as_ref().map_or("made", ostler_lifecycle::Event::code);
    format!("{} {event}", step.instance)
}

fn act(act: &EffectKind) -> String {
    match act {
        EffectKind::Launch { token, .. } => format!("launch {token}"),
        EffectKind::Install { cloud, .. } => format!("install {cloud}"),
        EffectKind::Drain { node, .. } => format!("drain {node}"),
        EffectKind::Undrain { node } => format!("undrain {node}"),
        EffectKind::Terminate { cloud, .. } => format!("terminate {cloud}"),
    }
}
