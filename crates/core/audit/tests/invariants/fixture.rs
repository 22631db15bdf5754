//! A snapshot of a small cluster, and helpers that alter its plan to violate an invariant.

use super::*;
use ostler_model::{Offering, Pool};

pub(super) const NOW: Timestamp = Timestamp(100_000);

/// Two pools; of `a` (1 to 3) one node at work, one idle for long and one on its way, and demand for one more of
/// `b`; two of three concurrent launches are free.
pub(super) fn world() -> Snapshot {
    let mut snapshot = Snapshot {
        now: NOW,
        workload: "w".into(),
        policy: Policy { max_workers: Some(5), max_concurrent_launches: 2, ..Policy::default() },
        offerings: vec![pool("a", "CPU", 1, 3), pool("b", "GPU", 0, 2)],
        state: None,
        listings: Default::default(),
        reports: Vec::new(),
        instances: vec![record(1, "a"), record(2, "a"), record(3, "a")],
        memory: Memory { serial: 3, session: "s".into(), ..Memory::default() },
        last_search: None,
    };
    move_on(&mut snapshot, 1, "busy");
    move_on(&mut snapshot, 2, "idle");
    let machines = vec![machine("i1"), machine("i2")];
    snapshot.listings.insert("p".into(), Observed { at: NOW, result: Ok(machines) });
    let state = WorkloadState {
        session: "s".into(),
        nodes: Arc::new(vec![
            node("head", NodeStatus::Idle),
            node("busy", NodeStatus::Running),
            node("idle", NodeStatus::Idle),
        ]),
        demand: Demand { tasks: vec![Task { shape: shape("GPU"), count: 1 }], ..Demand::default() },
        ..WorkloadState::default()
    };
    snapshot.state = Some(Observed { at: NOW, result: Ok(state) });
    snapshot.policy.workload =
        WorkloadPolicy::Ray(RayPolicy { head_pool: Some("head".into()), ..RayPolicy::default() });
    snapshot
}

pub(super) fn pool(id: &str, resource: &str, min: u32, max: u32) -> Offering {
    Offering {
        resources: Resources::from_iter([(resource, Quantity::ONE)]),
        min,
        max,
        launch_hash: "h".into(),
        ..Offering::from_plain_pool(Pool::new(id.into(), "w".into(), "p".into()))
    }
}

pub(super) fn shape(resource: &str) -> Shape {
    Shape { resources: Resources::from_iter([(resource, Quantity::ONE)]), selectors: Vec::new() }
}

/// A record that has been asked for.
pub(super) fn record(serial: u64, pool: &str) -> Instance {
    let id = format!("i{serial}");
    let mut record = Instance::queued(id.into(), serial, pool.into(), LaunchCause::Demand, Timestamp(1));
    record.transition(&Event::LaunchRequested { launch_hash: "h".into() }, Timestamp(1)).expect("legal");
    record
}

pub(super) fn move_on(snapshot: &mut Snapshot, serial: u64, node: &str) {
    let record = &mut snapshot.instances[serial as usize - 1];
    let cloud = format!("c-{}", record.id());
    record.transition(&Event::Allocated { cloud: cloud.into() }, Timestamp(1)).expect("legal");
    record.transition(&Event::NodeUp { node: node.into() }, Timestamp(1)).expect("legal");
}

pub(super) fn machine(record: &str) -> CloudInstance {
    CloudInstance {
        id: format!("c-{record}").into(),
        workload: "w".into(),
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

pub(super) fn node(id: &str, status: NodeStatus) -> Node {
    let resources = Resources::from_iter([("CPU", Quantity::ONE)]);
    Node {
        id: id.into(),
        cloud: None,
        offering: Some(if id == "head" { "head" } else { "a" }.into()),
        head: id == "head",
        status,
        idle: ostler_model::Millis::secs(if status == NodeStatus::Idle { 900 } else { 0 }),
        available: if status == NodeStatus::Idle { resources.clone() } else { Resources::default() },
        total: resources,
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

/// Adds a step to the plan, and its consequence to the records that it writes.
pub(super) fn add(snapshot: &Snapshot, plan: &mut Plan, id: &str, event: Event, reason: Reason) {
    let known = plan.changed.iter().chain(&snapshot.instances).find(|i| i.id().as_str() == id);
    let mut record = known.expect("a record").clone();
    record.transition(&event, snapshot.now).expect("legal, so that only the promise is broken");
    let pool = record.offering().clone();
    plan.changed.retain(|i| i.id() != record.id());
    plan.changed.push(record);
    plan.steps.push(Step { instance: id.into(), offering: pool, event: Some(event), reason });
}

pub(super) fn drain(snapshot: &Snapshot, plan: &mut Plan, id: &str, cause: RemovalCause) {
    add(
        snapshot,
        plan,
        id,
        Event::DrainRequested { cause, deadline: None, starting: None },
        Reason::Removed { cause },
    );
}

/// A launch for a demand that is there.
pub(super) fn launch(snapshot: &Snapshot, plan: &mut Plan, serial: u64, pool: &str, cause: LaunchCause) {
    let id = format!("n{serial}");
    let record = Instance::queued(id.clone().into(), serial, pool.into(), cause, snapshot.now);
    let (instance, pool) = (record.id().clone(), record.offering().clone());
    plan.steps.push(Step { instance, offering: pool, event: None, reason: Reason::Wanted { cause } });
    plan.changed.push(record);
    plan.memory.get_or_insert(snapshot.memory.clone()).serial = serial;
    add(snapshot, plan, &id, Event::LaunchRequested { launch_hash: "h".into() }, Reason::LaunchTurn);
}

/// Bends the world and its good plan, and compares what is found.
pub(super) fn check(world_of: impl Fn(&mut Snapshot), forge: impl Fn(&Snapshot, &mut Plan), expect: Expect) {
    let mut snapshot = world();
    world_of(&mut snapshot);
    let mut plan = plan(&snapshot);
    assert_eq!(ostler_audit::check(&snapshot, &plan), [], "the plan is good before it is forged");
    forge(&snapshot, &mut plan);
    let found = ostler_audit::check(&snapshot, &plan);
    assert!(!found.is_empty(), "nothing is found");
    expect.assert_eq(&found.iter().map(|finding| format!("{finding}\n")).collect::<String>());
}

pub(super) fn as_it_is(_: &mut Snapshot) {}
