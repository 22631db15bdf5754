//! Tests each rule of the default Ray policy on a small cluster.

use super::decide;
use super::types::{KeepReason, Machine, OfferingState, RunningNode, ScalingInput};
use crate::decision::Unfit;
use crate::fleet::{MachineIx, Stage};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::{
    ExplicitRequest, Millis, NodeKind, Offering, Pool, Price, Quantity, RemovalCause, Resources, Shape, Task,
};

fn resources(text: &str) -> Resources {
    let parts = text.split(", ").filter(|part| !part.is_empty());
    parts
        .map(|part| part.split_once(' ').expect("name and amount"))
        .map(|(k, v)| (k, v.parse().expect("amount")))
        .collect()
}

fn offering(id: &str, has: &str, min: u32, max: u32) -> OfferingState {
    let offering = Offering {
        resources: resources(has),
        min,
        max,
        ..Offering::from_plain_pool(Pool::new(id.into(), "ray".into(), "none".into()))
    };
    let (availability, recoverable) = (Quantity::ONE, Quantity::ONE);
    OfferingState {
        offering,
        availability,
        recoverable_availability: recoverable,
        backing_off: false,
        unneeded_launches_for: None,
    }
}

fn tasks_needing(count: u64, needs: &str) -> Task {
    Task { shape: Shape { resources: resources(needs), selectors: Vec::new() }, count }
}

fn starting(id: &str, offering: &str, stage: Stage) -> Machine {
    let (kind, outdated, keep) = (NodeKind::Worker, false, false);
    Machine {
        instance: id.into(),
        offering: offering.into(),
        kind,
        stage,
        outdated,
        protected: keep,
        node: None,
    }
}

fn running(id: &str, offering: &str, has: &str, idle_s: u64) -> Machine {
    let up = RunningNode {
        id: id.into(),
        total: resources(has),
        available: resources(has),
        labels: Default::default(),
        idle: Millis::secs(idle_s),
        unused: Millis::secs(idle_s),
        busy: idle_s == 0,
        stateful: false,
        closed: false,
        holds_queue: false,
    };
    Machine { node: Some(up), ..starting(id, offering, Stage::Running) }
}

fn scaling_input(offerings: Vec<OfferingState>, machines: Vec<Machine>, tasks: Vec<Task>) -> ScalingInput {
    let idle_timeout = Some(Millis::secs(300));
    ScalingInput { offerings, machines, tasks, idle_timeout, conserve_gpu: true, ..ScalingInput::default() }
}

/// Summarizes the decision: `1 A` for one launch of the offering `A`, and `-i` for the removal of the machine `i`.
fn decide_as_text(input: &ScalingInput) -> String {
    let decision = decide(input);
    let launches = decision
        .launches
        .iter()
        .map(|launch| alloc::format!("{} {}", launch.count, input.offerings[launch.offering].offering.id));
    let removals = decision
        .removals
        .iter()
        .map(|removal| alloc::format!("-{}", input.machines[removal.machine].instance));
    launches.chain(removals).collect::<Vec<_>>().join(", ")
}

/// From Ray's documentation: "suppose a task requires 2 GPUs and two node types are available: A: [GPU: 6],
/// B: [GPU: 2, TPU: 1]. The autoscaler should select node type A."
#[test]
fn the_example_of_the_specification() {
    for order in [["A", "B"], ["B", "A"]] {
        let has = |id: &str| if id == "A" { "GPU 6" } else { "GPU 2, TPU 1" };
        let offerings = order.iter().map(|id| offering(id, has(id), 0, 5)).collect();
        assert_eq!(
            decide_as_text(&scaling_input(offerings, Vec::new(), [tasks_needing(1, "GPU 2")].into())),
            "1 A"
        );
    }
}

fn priced(id: &str, has: &str, price: u64) -> OfferingState {
    let mut option = offering(id, has, 0, 9);
    option.offering.price = Price(price);
    option
}

#[test]
fn the_cheapest_plan_wins() {
    let launches = |small, large| {
        let offerings = [priced("small", "CPU 4", small), priced("large", "CPU 16", large)];
        decide_as_text(&scaling_input(offerings.into(), Vec::new(), [tasks_needing(16, "CPU 1")].into()))
    };
    assert_eq!(launches(100, 300), "1 large");
    assert_eq!(launches(100, 500), "4 small");
}

#[test]
fn launches_come_with_a_lower_bound() {
    let offerings = [priced("small", "CPU 4", 100_000), priced("large", "CPU 16", 300_000)];
    let decision =
        super::decide(&scaling_input(offerings.into(), Vec::new(), [tasks_needing(36, "CPU 1")].into()));
    let quote = decision.quote.expect("there are prices");
    assert_eq!((quote.machines, quote.cost, quote.lower_bound), (3, Price(700_000), Price(700_000)));
}

#[test]
fn plain_tasks_get_no_gpu_machine_at_any_price() {
    let launches = |gpu| {
        let offerings = [priced("plain", "CPU 8", 300), priced("gpu", "CPU 8, GPU 1", gpu)];
        decide_as_text(&scaling_input(offerings.into(), Vec::new(), [tasks_needing(8, "CPU 1")].into()))
    };
    assert_eq!(launches(200), "1 plain");
    assert_eq!(launches(300), "1 plain");
}

#[test]
fn at_equal_prices_the_score_decides() {
    for order in [["A", "B"], ["B", "A"]] {
        let has = |id: &str| if id == "A" { "GPU 6" } else { "GPU 2, TPU 1" };
        let offerings = order.iter().map(|id| priced(id, has(id), 100)).collect();
        assert_eq!(
            decide_as_text(&scaling_input(offerings, Vec::new(), [tasks_needing(1, "GPU 2")].into())),
            "1 A"
        );
    }
}

/// `license: 1` marks expensive machines.
#[test]
fn a_machine_with_a_custom_resource_that_nothing_asks_for_is_the_last_choice() {
    for price in [0, 100] {
        let offerings = || {
            Vec::from([priced("plain", "CPU 16", 2 * price), priced("licensed", "CPU 4, license 1", price)])
        };
        let launches =
            |offerings, tasks: &[Task]| decide_as_text(&scaling_input(offerings, Vec::new(), tasks.to_vec()));
        assert_eq!(launches(offerings(), &[tasks_needing(1, "CPU 1")]), "1 plain");
        assert_eq!(launches(offerings(), &[tasks_needing(1, "CPU 1, license 1")]), "1 licensed");
        assert_eq!(
            launches(offerings(), &[tasks_needing(1, "CPU 1, license 1"), tasks_needing(3, "CPU 1")]),
            "1 licensed"
        );
        let mut full = offerings();
        full[0].offering.max = 0;
        assert_eq!(launches(full, &[tasks_needing(1, "CPU 1")]), "1 licensed");
    }
}

#[test]
fn sparing_a_custom_resource_may_at_most_double_the_price() {
    let offerings = [priced("plain", "CPU 16", 201), priced("licensed", "CPU 4, license 1", 100)];
    assert_eq!(
        decide_as_text(&scaling_input(offerings.into(), Vec::new(), [tasks_needing(1, "CPU 1")].into())),
        "1 licensed"
    );
}

#[test]
fn the_most_expensive_idle_machine_is_removed_first() {
    let machines = [running("cheap", "a", "CPU 4", 900), running("dear", "b", "CPU 4", 10)];
    let mut input = scaling_input(
        [priced("a", "CPU 4", 100), priced("b", "CPU 4", 200)].into(),
        machines.into(),
        Vec::new(),
    );
    (input.idle_timeout, input.max_machines) = (None, Some(1));
    assert_eq!(decide_as_text(&input), "-dear");
    input.offerings.iter_mut().for_each(|option| option.offering.price = Price::ZERO);
    assert_eq!(decide_as_text(&input), "-cheap");
}

#[test]
fn request_resources_keeps_the_cheapest_idle_machine() {
    let machines = [running("dear", "b", "CPU 4", 900), running("cheap", "a", "CPU 8", 900)];
    let mut input = scaling_input(
        [priced("a", "CPU 8", 100), priced("b", "CPU 4", 200)].into(),
        machines.into(),
        Vec::new(),
    );
    input.explicit_requests = [ExplicitRequest { tasks: [tasks_needing(4, "CPU 1")].into() }].into();
    assert_eq!(decide_as_text(&input), "-dear");
}

#[test]
fn demand_that_fits_on_existing_machines_launches_nothing() {
    let offerings = || [offering("a", "CPU 4", 0, 5)].into();
    let there = [running("i-1", "a", "CPU 4", 0), starting("i-2", "a", Stage::Requested)];
    assert_eq!(
        decide_as_text(&scaling_input(offerings(), there.to_vec(), [tasks_needing(8, "CPU 1")].into())),
        ""
    );
    assert_eq!(
        decide_as_text(&scaling_input(offerings(), there.to_vec(), [tasks_needing(9, "CPU 1")].into())),
        "1 a"
    );
}

#[test]
fn idle_machines_are_removed_strictly_after_the_timeout_and_not_below_the_minimum() {
    let with = |min, idle| {
        let machines = [running("i-1", "a", "CPU 4", idle), running("i-2", "a", "CPU 4", idle + 1)].into();
        decide_as_text(&scaling_input([offering("a", "CPU 4", min, 5)].into(), machines, Vec::new()))
    };
    assert_eq!(with(0, 299), "");
    assert_eq!(with(0, 300), "-i-2");
    assert_eq!(with(0, 301), "-i-2, -i-1");
    assert_eq!(with(1, 301), "-i-2");
    assert_eq!(with(2, 301), "");
}

#[test]
fn above_the_maximum_queued_launches_are_removed_first_and_busy_machines_last() {
    let machines = || {
        let mut all = [
            running("busy", "a", "CPU 4", 0),
            running("idle", "a", "CPU 4", 10),
            starting("installing", "a", Stage::Installing),
            starting("allocated", "a", Stage::Allocated),
            starting("requested", "a", Stage::Requested),
            starting("queued", "a", Stage::Queued),
        ];
        all[5].protected = false;
        all.to_vec()
    };
    let with =
        |max| decide_as_text(&scaling_input([offering("a", "CPU 4", 0, max)].into(), machines(), Vec::new()));
    assert_eq!(with(5), "-queued");
    assert_eq!(with(3), "-queued, -requested, -allocated");
    assert_eq!(with(1), "-queued, -requested, -allocated, -installing, -idle");
    assert_eq!(with(0), "-queued, -requested, -allocated, -installing, -idle, -busy");
}

#[test]
fn the_head_and_protected_machines_stay() {
    let mut machines = [running("i-1", "a", "CPU 4", 900), running("head", "h", "CPU 4", 900)];
    machines[0].protected = true;
    machines[1].kind = NodeKind::Head;
    let mut input = scaling_input(
        [offering("a", "CPU 4", 0, 0), offering("h", "CPU 4", 0, 0)].into(),
        machines.to_vec(),
        Vec::new(),
    );
    (input.head_offering, input.max_machines) = (Some("h".into()), Some(1));
    let decision = decide(&input);
    assert!(decision.removals.is_empty());
    assert_eq!(decision.kept, [(MachineIx(0), KeepReason::Protected), (MachineIx(1), KeepReason::Head)]);
}

#[test]
fn a_pool_that_backs_off_leaves_the_demand_to_another() {
    let mut input = scaling_input(
        [offering("a", "CPU 4", 1, 5), offering("b", "CPU 8", 0, 5)].into(),
        Vec::new(),
        [tasks_needing(2, "CPU 4")].into(),
    );
    input.offerings[0].backing_off = true;
    assert_eq!(decide_as_text(&input), "1 b");
    input.offerings[1].offering.max = 0;
    let decision = decide(&input);
    assert!(decision.launches.is_empty());
    let why = decision.unplaced_tasks[0].reasons.iter().map(|(_, why)| why.clone()).collect::<Vec<_>>();
    assert_eq!(why, [Unfit::BackingOff, Unfit::OfferingAtMax { max: 0 }]);
}

#[test]
fn unneeded_launches_are_cancelled_after_their_timeout() {
    let mut input = scaling_input(
        [offering("a", "CPU 4", 0, 5)].into(),
        [starting("i-1", "a", Stage::Allocated)].into(),
        Vec::new(),
    );
    input.pending_idle_timeout = Some(Millis::secs(60));
    assert_eq!(
        decide(&input).offerings_with_unneeded_launches.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["a"]
    );
    input.offerings[0].unneeded_launches_for = Some(Millis::secs(60));
    assert_eq!(decide_as_text(&input), "");
    input.offerings[0].unneeded_launches_for = Some(Millis::secs(61));
    assert_eq!(decide(&input).removals[0].cause, RemovalCause::UnneededWhileStarting);
    assert!(decide(&input).offerings_with_unneeded_launches.is_empty());
}

#[test]
fn removing_an_idle_machine_makes_room_for_others() {
    let machines = [running("i-1", "a", "CPU 4", 900)].into();
    let mut input = scaling_input(
        [offering("a", "CPU 4", 0, 5), offering("g", "GPU 1", 0, 5)].into(),
        machines,
        [tasks_needing(1, "GPU 1")].into(),
    );
    input.max_machines = Some(1);
    assert_eq!(decide_as_text(&input), "1 g, -i-1");
}

#[test]
fn huge_amounts_and_counts_do_not_overflow() {
    let huge = "CPU 170141183460469231731687303715";
    let mut input = scaling_input(
        [offering("a", huge, 0, u32::MAX)].into(),
        Vec::new(),
        [tasks_needing(u64::MAX, huge)].into(),
    );
    input.tasks.push(tasks_needing(0, ""));
    input.tasks.push(tasks_needing(u64::MAX, ""));
    input.max_machines = Some(0);
    assert!(decide(&input).launches.is_empty());
    input.max_machines = None;
    assert_eq!(decide(&input).launches[0].count, u64::from(u32::MAX));
}
