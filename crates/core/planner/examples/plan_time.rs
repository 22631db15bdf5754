//! How long a whole plan and its audit take: `plan_time [NODES …]`.
//!
//! Running instances at work in five pools, each with its machine and node. First with no demand; then with a tenth of
//! the nodes dead and a late report about each of their records, with all pools but one removed, and with all nodes
//! idle. Last come ten pending requests per node, of 100 shapes, as Ray tasks and as pods.

#![allow(clippy::print_stdout, reason = "this is what it is for")]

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
const RUNS: u32 = 5;
/// The goals are for this many nodes.
const FULL_SIZE: usize = 10_000;
const GOAL_MS: f64 = 500.0;
const GOAL_MIB: u64 = 250;

fn main() -> ExitCode {
    let mut misses = false;
    println!("instances  what                       steps    plan ms   audit ms  peak MiB so far");
    let given: Vec<usize> = std::env::args().skip(1).map(|text| text.parse().expect("a number")).collect();
    let counts = if given.is_empty() { vec![1_000, FULL_SIZE] } else { given };
    for &count in &counts {
        for (what, dead, gone, idle) in [
            ("nothing changes", 0, 0, 0),
            ("a tenth has died", 10, 0, 0),
            ("pools were removed", 0, POOLS, 0),
            ("all are idle for long", 0, 0, 1_000),
        ] {
            let mut snapshot = snapshot(count, dead, gone);
            let nodes = snapshot.state.iter_mut().filter_map(|look| look.result.as_mut().ok());
            for node in nodes.flat_map(|state| Arc::make_mut(&mut state.nodes)).filter(|_| idle > 0) {
                (node.status, node.idle) = (NodeStatus::Idle, Millis::secs(idle));
                node.available = node.total.clone();
            }
            misses |= measure(what, &snapshot);
        }
        misses |= measure("Ray, pending tasks", &with_tasks(count));
        misses |= measure("Kubernetes, pending pods", &with_pods(count));
    }

    if counts.contains(&FULL_SIZE) {
        println!(
            "The goals of {GOAL_MS} ms and {GOAL_MIB} MiB are {}.",
            if misses { "MISSED" } else { "met" }
        );
    }
    ExitCode::from(u8::from(misses))
}

/// Prints a row, and returns whether it misses a goal.
fn measure(what: &str, snapshot: &Snapshot) -> bool {
    let planned = plan(snapshot);
    let plan_time = millis(time(|| drop(plan(snapshot))));
    let audit_time = millis(time(|| drop(ostler_audit::check(snapshot, &planned))));
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
    let (count, steps, peak) = (snapshot.instances.len(), planned.steps.len(), peak.unwrap_or(0_u64) / 1024);
    println!("{count:>9}  {what:<24}  {steps:>6}  {plan_time:>9.2}  {audit_time:>9.2}  {peak:>15}");
    count == FULL_SIZE && (plan_time + audit_time > GOAL_MS || peak > GOAL_MIB)
}

/// From a quarter of a CPU to 2.5 CPUs, and from 1 to 10 GiB.
fn request(cpu: &str, n: usize) -> Resources {
    let (quarters, gib) = (1 + n as i128 % 10, 1 + n as i64 / 10);
    Resources::from_iter([
        (cpu, Quantity::ten_thousandths(2500 * quarters)),
        ("memory", Quantity::units(gib << 30)),
    ])
}

fn state(snapshot: &mut Snapshot) -> &mut WorkloadState {
    snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("it was observed")
}

fn with_tasks(count: usize) -> Snapshot {
    let mut snapshot = snapshot(count, 0, 0);
    let shape = |n| Shape { resources: request("CPU", n), selectors: Vec::new() };
    let task = |n| Task { shape: shape(n), count: (10 * count / SHAPES) as u64 };
    state(&mut snapshot).demand.tasks = (0..SHAPES).map(task).collect();
    snapshot
}

/// Each node runs five pods.
fn with_pods(count: usize) -> Snapshot {
    let mut snapshot = snapshot(count, 0, 0);
    let has =
        [("cpu", 16), ("memory", 1 << 36), (PODS, 110)].map(|(name, amount)| (name, Quantity::units(amount)));
    snapshot.offerings.iter_mut().for_each(|offering| offering.resources = Resources::from_iter(has));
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
        allocatable: Resources::from_iter(has),
        attach_limits: Default::default(),
        features: Default::default(),
        ready: true,
        ready_since: Timestamp(1),
        created_at: Timestamp(1),
        draining: false,
        held: None,
    };
    let owner = Arc::new(Owner { kind: "ReplicaSet".into(), name: "app".into(), uid: "app".into() });
    let pod = |n: usize| Pod {
        name: format!("pod-{n}").into(),
        uid: format!("uid-{n}").into(),
        spec: SpecIx::from(n % SHAPES),
        node: (n < 5 * count).then(|| format!("n-{}", n / 5).into()),
        nominated: None,
        created_at: NOW - Millis::secs(30),
        terminating: false,
        ignored: None,
        owner: Some(owner.clone()),
        eviction: Eviction::default(),
    };
    let state = state(&mut snapshot);
    Arc::make_mut(&mut state.nodes).pop();
    let (specs, nodes) = ((0..SHAPES).map(spec).collect(), (0..count).map(node).collect());
    let pods = (0..15 * count).map(pod).collect();
    state.cluster = Some(Arc::new(Cluster { specs, nodes, pods, ..Cluster::default() }));
    snapshot
}

fn time(mut work: impl FnMut()) -> Duration {
    let start = Instant::now();
    (0..RUNS).for_each(|_| work());
    start.elapsed() / RUNS
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Of every `dead` nodes one is dead (0: none); the first `gone` pools are no longer configured.
fn snapshot(count: usize, dead: usize, gone: usize) -> Snapshot {
    let resources =
        Resources::from_iter([("CPU", Quantity::units(16)), ("memory", Quantity::units(1 << 36))]);
    let pools = (gone.min(POOLS - 1)..POOLS).map(|n| pool(n, &resources)).collect();
    let is_dead = |n: usize| dead > 0 && n.is_multiple_of(dead);
    let state = WorkloadState {
        session: "s".into(),
        nodes: (0..count).map(|n| node(n, is_dead(n), &resources)).chain([head()]).collect::<Vec<_>>().into(),
        ..WorkloadState::default()
    };
    let instances: Vec<Instance> = (0..count).map(record).collect();
    let failure = Failure::new(FailureClass::Quota, "late");
    let late = |i: &Instance| EffectReport {
        instance: i.id().clone(),
        epoch: 1,
        at: NOW,
        outcome: EffectOutcome::Failed(failure.clone()),
    };
    let reports = instances.iter().enumerate().filter(|(n, _)| is_dead(*n)).map(|(_, i)| late(i)).collect();
    Snapshot {
        now: NOW,
        workload: "w".into(),
        policy: Policy::from(RayPolicy { head_pool: Some("head".into()), ..RayPolicy::default() }),
        offerings: pools,
        state: Some(Observed { at: NOW, result: Ok(state) }),
        listings: [("p".into(), Observed { at: NOW, result: Ok((0..count).map(machine).collect()) })].into(),
        reports,
        memory: Memory { serial: count as u64, session: "s".into(), ..Memory::default() },
        instances,
    }
}

fn pool_of(n: usize) -> String {
    format!("pool-{}", n % POOLS)
}

fn pool(n: usize, resources: &Resources) -> Offering {
    Offering {
        resources: resources.clone(),
        min: 10,
        max: 100_000,
        launch_hash: "h".into(),
        ..Offering::from_plain_pool(Pool::new(pool_of(n).into(), "w".into(), "p".into()))
    }
}

fn record(n: usize) -> Instance {
    let (id, serial) = (format!("i-00000001-{}", n + 1), n as u64 + 1);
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

fn node(n: usize, dead: bool, resources: &Resources) -> Node {
    Node {
        id: format!("n-{n}").into(),
        cloud: Some(format!("c-{n}").into()),
        offering: Some(pool_of(n).into()),
        head: false,
        status: if dead { NodeStatus::Dead } else { NodeStatus::Running },
        idle: Default::default(),
        total: resources.clone(),
        available: Resources::from_iter([("CPU", Quantity::units((n % 16) as i64))]),
        labels: Default::default(),
        address: String::new(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        only_tasks: None,
    }
}

fn head() -> Node {
    Node { id: "head".into(), cloud: None, head: true, ..node(0, false, &Resources::default()) }
}
