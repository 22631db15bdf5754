//! A benchmark of the time that a plan and its audit take. Usage: `plan_time [NODES …]`.
//!
//! Each cluster has the given number of busy nodes in five pools. It is measured without demand, with a tenth of its
//! nodes dead, with all pools but one removed from the configuration, and with all nodes idle. The last two cases add
//! ten pending requests per node, in 100 shapes: first as Ray tasks, and then as Kubernetes pods.
//!
//! The exit code is 1 if a cluster of 10,000 nodes exceeds the goal for time or memory.

#![allow(clippy::print_stdout, reason = "the benchmark prints its results")]

use ostler_lifecycle::{Event, Instance};
use ostler_model::kube::{Cluster, Eviction, KubeNode, Owner, PODS, Pod, PodSpec};
use ostler_model::{
    CloudInstance, CloudPhase, EffectOutcome, EffectReport, Failure, FailureClass, LaunchCause, Millis, Node,
    NodeKind, NodeStatus, Observed, Offering, Policy, Pool, Quantity, RayPolicy, Resources, Shape, SpecIx,
    Task, Timestamp, WorkloadPolicy, WorkloadState,
};
use ostler_planner::{Memory, Snapshot, plan};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

const NOW: Timestamp = Timestamp(1_000_000);
const POOLS: usize = 5;
const SHAPES: usize = 100;
/// Each time is the mean of this many runs.
const RUNS: u32 = 5;
/// The number of nodes for which the goals for time and memory apply.
const FULL_SIZE: usize = 10_000;
const GOAL_MS: f64 = 500.0;
const GOAL_MIB: u64 = 250;

/// What has happened to a cluster in which all nodes were busy.
#[derive(Clone, Copy, PartialEq)]
enum Scenario {
    Unchanged,
    /// Every tenth node is dead, and there is a stale effect report about its instance record.
    TenthDead,
    /// All pools but the last are no longer configured.
    PoolsRemoved,
    /// All nodes have been idle for longer than the idle timeout.
    AllIdle,
}

fn main() -> ExitCode {
    println!("instances  what                       steps    plan ms   audit ms  peak MiB so far");
    let given: Vec<usize> = std::env::args().skip(1).map(|text| text.parse().expect("a number")).collect();
    let counts = if given.is_empty() { vec![1_000, FULL_SIZE] } else { given };

    let mut misses_goal = false;
    for &count in &counts {
        for (what, scenario) in [
            ("nothing changes", Scenario::Unchanged),
            ("a tenth has died", Scenario::TenthDead),
            ("pools were removed", Scenario::PoolsRemoved),
            ("all are idle for long", Scenario::AllIdle),
        ] {
            misses_goal |= measure(what, &snapshot(count, scenario));
        }
        misses_goal |= measure("Ray, pending tasks", &with_pending_tasks(count));
        misses_goal |= measure("Kubernetes, pending pods", &with_pending_pods(count));
    }

    if counts.contains(&FULL_SIZE) {
        println!(
            "The goals of {GOAL_MS} ms and {GOAL_MIB} MiB are {}.",
            if misses_goal { "MISSED" } else { "met" }
        );
    }
    ExitCode::from(u8::from(misses_goal))
}

/// Plans and audits the snapshot, and prints one row of results. Returns whether they miss a goal.
fn measure(what: &str, snapshot: &Snapshot) -> bool {
    let planned = plan(snapshot);
    let plan_time = millis(mean_time(|| drop(plan(snapshot))));
    let audit_time = millis(mean_time(|| drop(ostler_audit::check(snapshot, &planned))));

    let count = snapshot.instances.len();
    let steps = planned.steps.len();
    let peak = peak_memory_mib();
    println!("{count:>9}  {what:<24}  {steps:>6}  {plan_time:>9.2}  {audit_time:>9.2}  {peak:>15}");
    count == FULL_SIZE && (plan_time + audit_time > GOAL_MS || peak > GOAL_MIB)
}

/// The highest resident memory of this process so far. Zero on systems without `/proc`.
fn peak_memory_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
    kib.unwrap_or(0_u64) / 1024
}

/// The resources of the `n`th shape: from a quarter of a CPU to 2.5 CPUs, and from 1 to 10 GiB. `cpu` is the name of
/// the CPU resource.
fn request(cpu: &str, n: usize) -> Resources {
    let quarters = 1 + n as i128 % 10;
    let gib = 1 + n as i64 / 10;
    Resources::from_iter([
        (cpu, Quantity::ten_thousandths(2500 * quarters)),
        ("memory", Quantity::units(gib << 30)),
    ])
}

fn state(snapshot: &mut Snapshot) -> &mut WorkloadState {
    snapshot.state.as_mut().and_then(|observed| observed.result.as_mut().ok()).expect("it was observed")
}

/// A Ray cluster of `count` nodes, with ten pending tasks per node.
fn with_pending_tasks(count: usize) -> Snapshot {
    let mut snapshot = snapshot(count, Scenario::Unchanged);
    let shape = |n| Shape { resources: request("CPU", n), selectors: Vec::new() };
    let task = |n| Task { shape: shape(n), count: (10 * count / SHAPES) as u64 };
    state(&mut snapshot).demand.tasks = (0..SHAPES).map(task).collect();
    snapshot
}

/// A Kubernetes cluster of `count` nodes, with five running and ten pending pods per node.
fn with_pending_pods(count: usize) -> Snapshot {
    let mut snapshot = snapshot(count, Scenario::Unchanged);
    let allocatable =
        [("cpu", 16), ("memory", 1 << 36), (PODS, 110)].map(|(name, amount)| (name, Quantity::units(amount)));
    for offering in &mut snapshot.offerings {
        offering.resources = Resources::from_iter(allocatable);
    }
    snapshot.policy.workload = WorkloadPolicy::Kubernetes(Box::default());

    let spec = |n| {
        let mut requests = request("cpu", n);
        requests.0.insert(PODS.into(), Quantity::ONE);
        PodSpec { requests, scheduler: "default-scheduler".into(), ..PodSpec::default() }
    };
    let node = |n: usize| KubeNode {
        id: format!("n-{n}").into(),
        labels: Default::default(),
        taints: Vec::new(),
        unschedulable: false,
        allocatable: Resources::from_iter(allocatable),
        attach_limits: Default::default(),
        features: Default::default(),
        ready: true,
        ready_since: Timestamp(1),
        created_at: Timestamp(1),
        draining: false,
        protection_reason: None,
    };
    let owner = Arc::new(Owner { kind: "ReplicaSet".into(), name: "app".into(), uid: "app".into() });
    let pod = |n: usize| Pod {
        name: format!("pod-{n}").into(),
        uid: format!("uid-{n}").into(),
        spec: SpecIx::from(n % SHAPES),
        node: if n < 5 * count { Some(format!("n-{}", n / 5).into()) } else { None },
        nominated: None,
        created_at: NOW - Millis::secs(30),
        terminating: false,
        ignore_reason: None,
        owner: Some(owner.clone()),
        eviction: Eviction::default(),
    };

    // The last node is the Ray head, which a Kubernetes cluster does not have.
    let state = state(&mut snapshot);
    Arc::make_mut(&mut state.nodes).pop();
    let specs = (0..SHAPES).map(spec).collect();
    let nodes = (0..count).map(node).collect();
    let pods = (0..15 * count).map(pod).collect();
    state.cluster = Some(Arc::new(Cluster { specs, nodes, pods, ..Cluster::default() }));
    snapshot
}

fn mean_time(mut work: impl FnMut()) -> Duration {
    let start = Instant::now();
    for _ in 0..RUNS {
        work();
    }
    start.elapsed() / RUNS
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// A Ray cluster with a head and `count` workers, each with its instance record, machine and node.
fn snapshot(count: usize, scenario: Scenario) -> Snapshot {
    let resources =
        Resources::from_iter([("CPU", Quantity::units(16)), ("memory", Quantity::units(1 << 36))]);
    let first_pool = if scenario == Scenario::PoolsRemoved { POOLS - 1 } else { 0 };
    let offerings = (first_pool..POOLS).map(|n| offering(n, &resources)).collect();

    let is_dead = |n: usize| scenario == Scenario::TenthDead && n.is_multiple_of(10);
    let mut nodes: Vec<Node> = (0..count).map(|n| node(n, is_dead(n), &resources)).chain([head()]).collect();
    if scenario == Scenario::AllIdle {
        for node in &mut nodes {
            node.status = NodeStatus::Idle;
            node.idle = Millis::secs(1_000);
            node.available = node.total.clone();
        }
    }
    let state = WorkloadState { session: "s".into(), nodes: nodes.into(), ..WorkloadState::default() };

    let instances: Vec<Instance> = (0..count).map(record).collect();
    let failure = Failure::new(FailureClass::Quota, "late");
    let stale_report = |record: &Instance| EffectReport {
        instance: record.id().clone(),
        epoch: 1,
        at: NOW,
        outcome: EffectOutcome::Failed(failure.clone()),
    };
    let reports = (0..count).filter(|&n| is_dead(n)).map(|n| stale_report(&instances[n])).collect();

    Snapshot {
        now: NOW,
        workload: "w".into(),
        policy: Policy::from(RayPolicy { head_pool: Some("head".into()), ..RayPolicy::default() }),
        offerings,
        state: Some(Observed { at: NOW, result: Ok(state) }),
        listings: [("p".into(), Observed { at: NOW, result: Ok((0..count).map(machine).collect()) })].into(),
        reports,
        memory: Memory { serial: count as u64, session: "s".into(), ..Memory::default() },
        instances,
        last_search: None,
    }
}

/// The name of the pool of the `n`th worker.
fn pool_of(n: usize) -> String {
    format!("pool-{}", n % POOLS)
}

/// The only offering of the `n`th pool.
fn offering(n: usize, resources: &Resources) -> Offering {
    Offering {
        resources: resources.clone(),
        min: 10,
        max: 100_000,
        launch_hash: "h".into(),
        ..Offering::from_plain_pool(Pool::new(pool_of(n).into(), "w".into(), "p".into()))
    }
}

/// The instance record of the `n`th worker, which is running.
fn record(n: usize) -> Instance {
    let id = format!("i-00000001-{}", n + 1);
    let serial = n as u64 + 1;
    let mut record =
        Instance::queued(id.into(), serial, pool_of(n).into(), LaunchCause::Demand, Timestamp(0));
    for event in [
        Event::LaunchRequested { launch_hash: "h".into() },
        Event::Allocated { cloud: format!("c-{n}").into() },
        Event::NodeUp { node: format!("n-{n}").into() },
    ] {
        record.transition(&event, Timestamp(1)).expect("a legal way");
    }
    record
}

fn machine(n: usize) -> CloudInstance {
    CloudInstance {
        id: format!("c-{n}").into(),
        workload: "w".into(),
        offering: pool_of(n).into(),
        launched_for: Some((format!("i-00000001-{}", n + 1).into(), 1)),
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

fn node(n: usize, is_dead: bool, resources: &Resources) -> Node {
    Node {
        id: format!("n-{n}").into(),
        cloud: Some(format!("c-{n}").into()),
        offering: Some(pool_of(n).into()),
        head: false,
        status: if is_dead { NodeStatus::Dead } else { NodeStatus::Running },
        idle: Default::default(),
        total: resources.clone(),
        available: Resources::from_iter([("CPU", Quantity::units((n % 16) as i64))]),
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

fn head() -> Node {
    Node { id: "head".into(), cloud: None, head: true, ..node(0, false, &Resources::default()) }
}
