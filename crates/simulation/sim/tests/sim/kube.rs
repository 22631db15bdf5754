//! Tests on a simulated Kubernetes cluster: scale-up, scale-down, drains, refused launches and crashes. A name in
//! brackets identifies the user report that a test covers.

use crate::kube_harness::KubeWorld;
use expect_test::expect;
use ostler_config::scenario::MachineBehaviour;
use ostler_lifecycle::StateName;
use ostler_model::kube::{Taint, TaintEffect};
use ostler_model::{FailureClass, Millis, Quantity};
use ostler_planner::{Note, Vocabulary};
use ostler_sim::kube::App;

/// Every pod that is wanted is there and placed.
fn settled(world: &KubeWorld) -> bool {
    world.cluster().apps.iter().all(|(name, app)| world.cluster().scheduled_count(name) == app.replicas)
}

fn minutes(n: u64) -> Millis {
    Millis::secs(60 * n)
}

/// One pool of nodes with 4 cores.
fn small(max: u32) -> KubeWorld {
    let mut world = KubeWorld::new();
    world.pool("general", 4, 16, 100, max);
    world
}

#[test]
fn pods_bring_nodes_and_nodes_go_with_them() {
    let mut world = small(10);
    world.app("web", App::new("web", 4, 1000, 512));
    world.until("four pods run", minutes(5), |w| w.cluster().scheduled_count("web") == 4);
    assert_eq!(world.made(), 1, "four pods of one core on one node");
    world.scale("web", 8);
    world.until("eight pods run", minutes(5), |w| w.cluster().scheduled_count("web") == 8);
    assert_eq!(world.made(), 2);
    world.scale("web", 0);
    world.until("no node is left", minutes(5), |w| w.machines() == 0);
    world.run(minutes(5));
    assert_eq!(world.made(), 2, "and none comes back");
}

#[test]
fn a_pod_too_large_for_every_pool_brings_nothing() {
    let mut world = small(10);
    world.app("huge", App::new("huge", 3, 100_000, 512));
    world.run(minutes(10));
    assert_eq!(world.made(), 0);
    let report = &world.last().report;
    assert_eq!(report.unplaced.len(), 1, "{}", world.picture());
    assert_eq!(report.unplaced[0].count, 3);
}

/// Pods that come one after the other while their node boots are not counted again.
#[test]
fn nodes_on_their_way_count() {
    let mut world = small(10);
    world.habits("general", MachineBehaviour { boot: minutes(2), ..KubeWorld::usual() });
    for replicas in 1..=8 {
        world.app("web", App::new("web", replicas, 1000, 512));
        world.run(Millis::secs(5));
    }
    world.until("eight pods run", minutes(5), |w| w.cluster().scheduled_count("web") == 8);
    world.run(minutes(10));
    assert_eq!(world.made(), 2, "{}", world.picture());
}

/// A refused pool's pods go elsewhere in the next pass, without new pods.
#[test]
fn a_refusal_is_answered_elsewhere_at_once() {
    let mut world = KubeWorld::new();
    world.pool("spot", 4, 16, 30, 10);
    world.pool("on-demand", 4, 16, 100, 10);
    let sold_out = MachineBehaviour { refuse: Some(FailureClass::OutOfCapacity), ..KubeWorld::usual() };
    world.habits("spot", sold_out);
    world.app("web", App::new("web", 10, 1000, 512));
    world.run(Millis::secs(15));
    assert_eq!(world.count("on-demand"), 3, "{}", world.picture());
    world.until("ten pods run", minutes(5), |w| w.cluster().scheduled_count("web") == 10);
    world.run(minutes(60));
    assert!(world.asked("spot") <= 60, "{}", world.picture());
    assert_eq!(world.count("on-demand"), 3);
}

/// What one pool can give is taken, the rest comes from the next.
#[test]
fn partial_success_falls_back() {
    let mut world = KubeWorld::new();
    world.kube().expander = ostler_model::kube::Expander::Priority;
    world.pool("spot", 4, 16, 30, 100).pool_mut().priority = 100;
    world.pool("on-demand", 4, 16, 100, 100).pool_mut().priority = 10;
    world.habits("spot", MachineBehaviour { stock: Some(5), ..KubeWorld::usual() });
    world.app("web", App::new("web", 40, 1000, 512));
    world.until("all pods run", minutes(5), |w| w.cluster().scheduled_count("web") == 40);
    assert_eq!((world.count("spot"), world.count("on-demand")), (5, 5), "{}", world.picture());
}

/// A node that never becomes ready is given up, tried elsewhere, and removed.
#[test]
fn a_node_that_never_becomes_ready_is_replaced_elsewhere() {
    let mut world = KubeWorld::new();
    world.pool("broken", 4, 16, 50, 10);
    world.pool("good", 4, 16, 100, 10);
    world.habits("broken", MachineBehaviour { never_ready: true, ..KubeWorld::usual() });
    world.app("web", App::new("web", 4, 1000, 512));
    world.run(minutes(4));
    assert_eq!(world.made(), 1, "until it is overdue it counts");
    world.until("the pods run", minutes(5), |w| w.cluster().scheduled_count("web") == 4);
    world.run(minutes(2));
    assert_eq!((world.count("broken"), world.count("good")), (0, 1), "{}", world.picture());
}

/// Nodes that are ready and keep a taint of their start are on their way: nothing is bought for the same pods again.
/// Something deletes each node the moment it is there: the provider has said yes, and lists nothing.
#[test]
fn machines_that_are_gone_before_they_are_listed_are_not_waited_for() {
    let mut world = KubeWorld::new();
    world.pool("spot", 4, 16, 30, 10);
    world.pool("on-demand", 4, 16, 100, 10);
    world.habits("spot", MachineBehaviour { vanishing_count: u32::MAX, ..KubeWorld::usual() });
    world.app("web", App::new("web", 10, 1000, 512));
    world.run(minutes(1));
    assert_eq!(world.count("on-demand"), 3, "{}", world.picture());
    world.until("ten pods run", minutes(2), |w| w.cluster().scheduled_count("web") == 10);
    world.run(minutes(60));
    // Rests of 30 s, 1, 2, 4, 8 and 10 minutes: 10 tries in an hour, with 3 machines, each asked for 4 times.
    assert!(world.asked("spot") <= 120, "{}", world.picture());
}

/// It was an accident: the next attempt is one, and at once.
#[test]
fn a_machine_that_is_gone_before_it_is_listed_is_asked_for_again() {
    let mut world = small(10);
    world.habits("general", MachineBehaviour { vanishing_count: 1, ..KubeWorld::usual() });
    world.app("web", App::new("web", 4, 1000, 512));
    world.until("four pods run", minutes(2), |w| w.cluster().scheduled_count("web") == 4);
    assert_eq!(world.made(), 2, "{}", world.picture());
}

#[test]
fn taints_of_the_start_are_waited_for() {
    let mut world = KubeWorld::new();
    let taint = Taint { key: "net/agent".into(), value: "".into(), effect: TaintEffect::NoSchedule };
    world.pool("general", 4, 16, 100, 10).node_or_default().startup_taints.push(taint);
    world.habits("general", MachineBehaviour { startup: minutes(3), ..KubeWorld::usual() });
    world.app("web", App::new("web", 8, 1000, 512));
    world.run(minutes(3));
    assert_eq!((world.made(), world.cluster().scheduled_count("web")), (2, 0), "{}", world.picture());
    world.until("eight pods run", minutes(3), settled);
    assert_eq!(world.made(), 2, "{}", world.picture());
    // One that never loses it is given up.
    world.habits("general", MachineBehaviour { startup: minutes(60), ..KubeWorld::usual() });
    world.app("web", App::new("web", 12, 1000, 512));
    world.run(minutes(30));
    assert!(world.made() > 3 && world.machines() == 3, "{}", world.picture());
}

/// The scheduler knows nothing of what a pool promises: pods are at work on a node that we do not take for up yet.
#[test]
fn a_node_that_lacks_something_is_not_ended_under_its_pods() {
    let mut world = KubeWorld::new();
    let pool = world.pool("gpu", 4, 16, 100, 10);
    pool.resources.0.insert("example.com/gpu".into(), Quantity::units(1));
    let lacks = [("example.com/gpu", Quantity::ZERO)].into_iter().collect();
    world.habits("gpu", MachineBehaviour { allocatable: lacks, ..KubeWorld::usual() });
    world.app("web", App::new("web", 4, 1000, 512));
    world.until("they run", minutes(5), settled);
    world.run(minutes(60));
    assert_eq!((world.made(), world.cluster().evictions), (1, 0), "{}", world.picture());
    world.scale("web", 0);
    world.until("it goes when nothing is on it", minutes(60), |w| w.machines() == 0);
}

#[test]
fn fragmentation_keeps_a_node() {
    let mut world = small(3);
    // Three nodes with one pod of 3 cores and one small pod each: a third of a node is free on each, no whole place.
    world.app("big", App::new("big", 3, 3000, 512));
    world.until("they run", minutes(5), |w| w.cluster().scheduled_count("big") == 3);
    world.run(minutes(20));
    assert_eq!(world.machines(), 3);
    assert_eq!(world.cluster().evictions, 0, "{}", world.picture());
}

#[test]
fn underused_nodes_are_emptied_onto_others() {
    let mut world = small(10);
    world.app("web", App::new("web", 12, 1000, 512));
    world.until("they run", minutes(5), |w| w.cluster().scheduled_count("web") == 12);
    assert_eq!(world.machines(), 3);
    world.scale("web", 4);
    world.until("one node is left", minutes(20), |w| w.machines() == 1 && settled(w));
    let evictions = world.cluster().evictions;
    world.run(minutes(30));
    assert_eq!(world.cluster().evictions, evictions, "quiet when converged");
}

/// A budget that allows nothing keeps the node; once it allows again, the node goes.
#[test]
fn budgets_hold_and_let_go() {
    let mut world = small(10);
    world.app("filler", App::new("filler", 3, 1000, 512));
    world.app("web", App { min_available: Some(2), ..App::new("web", 2, 1000, 512) });
    world.until("they run", minutes(5), settled);
    assert_eq!(world.machines(), 2);
    world.scale("filler", 0);
    world.run(minutes(20));
    assert!(world.cluster().lowest_available["web"] >= 2, "never below the budget");
    world.cluster_mut().apps.get_mut("web").expect("an app").min_available = Some(1);
    world.until("one node is left", minutes(20), |w| w.machines() == 1 && settled(w));
    assert!(world.cluster().lowest_available["web"] >= 1);
}

/// What goes says why, as long as it is there.
#[test]
fn a_node_on_its_way_out_says_why_it_goes() {
    let mut world = small(10);
    world.app("web", App::new("web", 8, 1000, 512));
    world.until("they run", minutes(5), settled);
    world.scale("web", 2);
    world.until("a node is drained", minutes(20), |w| w.in_state(StateName::Terminating) > 0);
    let report = &world.last().report;
    let going = report.instances.iter().filter(|record| record.state == StateName::Terminating);
    let said: Vec<_> = going
        .map(|record| record.reason.as_ref().map(|why| why.text(Vocabulary::Kubernetes, report.at)))
        .collect();
    expect![[r#"
        [
            Some(
                "underutilized, and its pods fit on other nodes",
            ),
        ]
    "#]]
    .assert_debug_eq(&said);
}

/// A job fills its node for longer than `unneeded`, and the next one comes just after it.
#[test]
fn a_node_waits_for_the_next_job() {
    let mut world = small(10);
    for n in 0..8 {
        let name = format!("job-{n}");
        world.app(&name, App { owner_kind: Some("Job"), ..App::new(&name, 1, 3500, 512) });
        world.until("it runs", minutes(5), settled);
        world.run(minutes(5));
        world.scale(&name, 0);
        world.run(Millis::secs(15));
    }
    assert_eq!(world.made(), 1, "{}", world.picture());
    world.until("then it goes", minutes(3), |w| w.machines() == 0);
}

/// The node had been unneeded for nearly long enough.
#[test]
fn a_pod_that_has_just_arrived_is_not_evicted() {
    let mut world = small(10);
    world.kube().unneeded = minutes(10);
    world.app("web", App::new("web", 4, 1500, 512));
    world.until("they run", minutes(5), settled);
    world.scale("web", 3);
    world.run(minutes(9));
    assert_eq!(world.machines(), 2);
    world.scale("web", 2);
    world.app("late", App::new("late", 1, 100, 128));
    world.run(minutes(9));
    assert_eq!(world.cluster().evictions, 0, "{}", world.picture());
}

#[test]
fn a_drain_is_taken_back_when_the_room_is_wanted_again() {
    let mut world = small(2);
    world.app("stuck", App { min_available: Some(1), ..App::new("stuck", 1, 500, 512) });
    world.app("web", App::new("web", 7, 1000, 512));
    world.until("they run", minutes(5), settled);
    world.scale("web", 3);
    world.until("a drain begins", minutes(20), |w| {
        w.in_state(StateName::Draining) + w.in_state(StateName::DrainRequested) > 0 || w.machines() == 1
    });
    world.scale("web", 7);
    world.until("all run", minutes(5), settled);
    world.run(minutes(5));
    assert_eq!(world.in_state(StateName::Draining), 0, "{}", world.picture());
}

/// The minimum holds when there is no load, and comes by itself.
#[test]
fn minimum_and_maximum_hold() {
    let mut world = small(4);
    world.offerings[0].min = 2;
    world.until("two nodes", minutes(5), |w| w.in_state(StateName::Running) == 2);
    world.app("web", App::new("web", 100, 1000, 512));
    world.run(minutes(10));
    assert_eq!(world.machines(), 4);
    world.scale("web", 0);
    world.run(minutes(20));
    assert_eq!(world.machines(), 2, "{}", world.picture());
}

/// A large node with one small pod is replaced by a small one, which is there first.
#[test]
fn a_large_node_is_replaced_by_a_small_one() {
    let mut world = KubeWorld::new();
    world.pool("large", 16, 64, 800, 5);
    world.pool("small", 2, 8, 100, 5);
    world.app("web", App::new("web", 10, 1500, 512));
    world.until("they run", minutes(5), settled);
    world.scale("web", 1);
    world.until("one small node", minutes(60), |w| w.machines() == 1 && w.count("small") == 1 && settled(w));
    let made = world.made();
    world.run(minutes(60));
    assert_eq!(world.made(), made, "no way back\n{}", world.picture());
}

/// Ostler is killed in every fifth pass: nothing is doubled, nothing is stuck.
#[test]
fn crashes_double_nothing() {
    let mut world = small(10);
    world.app("web", App::new("web", 16, 1000, 512));
    for _ in 0..20 {
        world.run(Millis::secs(25));
        world.crash();
    }
    assert_eq!(world.cluster().scheduled_count("web"), 16);
    assert_eq!(world.made(), 4);
    world.scale("web", 2);
    for _ in 0..60 {
        world.run(Millis::secs(25));
        world.crash();
    }
    assert_eq!(world.machines(), 1, "{}", world.picture());
}

/// A store that was lost: the machines are found again, and no busy node is touched.
#[test]
fn a_lost_store_touches_no_busy_node() {
    let mut world = small(10);
    world.app("web", App::new("web", 16, 1000, 512));
    world.until("they run", minutes(5), settled);
    world.lose_store();
    world.run(minutes(20));
    assert_eq!((world.made(), world.cluster().evictions), (4, 0), "{}", world.picture());
    assert_eq!(world.in_state(StateName::Running), 4);
}

/// Their nodes have lost touch, and somebody new looks at them: nothing is ended before it was watched for `unready`,
/// and none of these machines is on its way.
#[test]
fn a_lost_store_ends_no_machine_whose_node_lost_touch() {
    let mut world = small(10);
    world.app("web", App::new("web", 20, 1000, 512));
    world.until("they run", minutes(5), settled);
    world.run(minutes(5));
    let lost = ostler_model::NodeId::new("node-cloud-fake-1");
    let now = world.now();
    world.cluster_mut().unreachable_nodes.insert(lost, now);
    world.run(Millis::secs(100));
    world.lose_store();
    world.run(Millis::secs(110));
    assert_eq!((world.machines(), world.made()), (5, 5), "{}", world.picture());
    world.scale("web", 15);
    world.until("it goes once its pods have room elsewhere", minutes(5), |w| w.machines() == 4 && settled(w));
}

/// When many nodes are out of touch at once, it is the observer that sees nothing.
#[test]
fn many_nodes_that_are_not_ready_stay() {
    let mut world = small(20);
    world.app("web", App::new("web", 40, 1000, 512));
    world.until("they run", minutes(5), settled);
    world.run(minutes(2));
    let now = world.now();
    for n in 1..=6 {
        world.cluster_mut().unreachable_nodes.insert(format!("node-cloud-fake-{n}").as_str().into(), now);
    }
    world.run(minutes(30));
    assert_eq!((world.machines(), world.made()), (10, 10), "{}", world.picture());
    let said = "6 of 10 nodes are not ready; not removing or replacing any of them for now";
    let warnings = &world.last().report.warnings;
    let text = |note: &Note| note.reason.text(Vocabulary::Kubernetes, world.now());
    assert_eq!(warnings.iter().map(text).collect::<Vec<_>>(), [said]);
    assert!(world.said().iter().any(|text| text == said), "{:?}", world.said());
    // The network is back, and one node is broken indeed.
    world.cluster_mut().unreachable_nodes.retain(|node, _| node.as_str() == "node-cloud-fake-1");
    world.run(minutes(1));
    assert_eq!(world.cluster().unreachable_nodes.len(), 1, "its wait begins anew");
    world.scale("web", 35);
    world.until("it goes", minutes(5), |w| w.machines() == 9 && settled(w));
    assert_eq!(world.last().report.warnings, []);
}

/// A drain that a crash of the store left behind is taken away.
#[test]
fn marks_of_drains_that_nobody_wants_are_removed() {
    let mut world = small(10);
    world.app("web", App::new("web", 4, 1000, 512));
    world.until("they run", minutes(5), settled);
    let node = ostler_model::NodeId::new("node-cloud-fake-1");
    world.cluster_mut().add_drain_taint(node);
    world.until("the mark is gone", minutes(2), |w| !w.cluster().is_draining());
    assert_eq!(world.cluster().evictions, 0);
}

/// A pod that could go to two machines on their way does not take the place of one that could not.
#[test]
fn machines_on_their_way_are_for_those_that_they_were_bought_for() {
    let mut world = KubeWorld::new();
    let taint = |value: &str| ostler_model::kube::Taint {
        key: "dedicated".into(),
        value: value.into(),
        effect: ostler_model::kube::TaintEffect::NoSchedule,
    };
    world.pool("general", 4, 16, 100, 3);
    world.pool("other", 4, 16, 20, 3).node_or_default().taints = vec![taint("other")];
    world.app("plain", App::new("plain", 1, 3000, 512));
    let mut others = App::new("others", 1, 3000, 512);
    others.spec.tolerations = vec![ostler_model::kube::Toleration {
        key: Some("dedicated".into()),
        value: Some("other".into()),
        effect: None,
        compare: None,
    }];
    world.app("others", others);
    // Once both are up the scheduler may choose as it likes; until then nothing more is bought.
    world.run(Millis::secs(50));
    assert_eq!((world.count("general"), world.count("other")), (1, 1), "{}", world.picture());
}

/// What nodes really let pods use is learnt from the first one: no machine is bought that would be too small,
/// and none that is not needed.
#[test]
fn what_nodes_are_really_like_is_learnt() {
    let cores = |n: i64| -> ostler_model::Resources {
        let cpu = ostler_model::Quantity::units(n);
        let memory = ostler_model::Quantity::units(16 << 30);
        let pods = ostler_model::Quantity::units(110);
        [("cpu", cpu), ("memory", memory), ("pods", pods)].into_iter().collect()
    };
    // Less than promised: pods that would fit on what was promised bring one trial at once, and one after 10 minutes.
    let mut world = small(10);
    world.habits("general", MachineBehaviour { allocatable: cores(3), ..KubeWorld::usual() });
    world.app("web", App::new("web", 6, 1000, 512));
    world.until("six pods run", minutes(10), settled);
    assert_eq!(world.machines(), 2, "{}", world.picture());
    world.app("wide", App::new("wide", 2, 3500, 512));
    let made = world.made();
    world.run(minutes(20));
    assert_eq!(world.made(), made + 2, "{}", world.picture());
    // More than promised: the second plan counts with it.
    let mut world = small(10);
    world.habits("general", MachineBehaviour { allocatable: cores(6), ..KubeWorld::usual() });
    world.app("web", App::new("web", 4, 1000, 512));
    world.until("four pods run", minutes(10), settled);
    world.scale("web", 12);
    world.until("twelve pods run", minutes(10), settled);
    assert_eq!(world.made(), 2, "{}", world.picture());
}

/// What was asked for and is not wanted any more goes as soon as it has come.
#[test]
fn what_is_not_wanted_any_more_does_not_stay() {
    let mut world = small(10);
    world.habits("general", MachineBehaviour { boot: minutes(4), ..KubeWorld::usual() });
    world.app("web", App::new("web", 20, 1000, 512));
    world.run(Millis::secs(30));
    assert_eq!(world.made(), 5);
    world.scale("web", 0);
    world.until("all are gone", minutes(15), |w| w.machines() == 0);
    world.run(minutes(10));
    assert_eq!(world.made(), 5, "{}", world.picture());
}

/// In shadow everything is decided and nothing is done.
#[test]
fn in_shadow_nothing_is_done() {
    let mut world = small(10);
    world.kube().shadow = true;
    world.app("web", App::new("web", 8, 1000, 512));
    world.run(minutes(5));
    assert_eq!((world.made(), world.site().records.len()), (0, 0));
    let notes = &world.last().report;
    assert!(notes.hold.is_some(), "{notes:?}");
    assert!(
        world.said().iter().any(|text| text == "would launch 2 nodes for pending pods"),
        "{:?}",
        world.said()
    );
}

/// Two pools of the same nodes; the first is cheaper.
fn cheap_and_dear() -> KubeWorld {
    let mut world = KubeWorld::new();
    for (name, price) in [("cheap", 50), ("dear", 100)] {
        world.pool(name, 4, 16, price, 10).labels.insert("kind".into(), name.into());
    }
    world.app("web", App::new("web", 1, 1000, 512));
    world
}

/// One pod does not fill a pool again and again.
#[test]
fn an_undeclared_taint_is_learnt_from_one_node() {
    let mut world = cheap_and_dear();
    let taint = Taint { key: "dedicated".into(), value: "".into(), effect: TaintEffect::NoSchedule };
    world.habits("cheap", MachineBehaviour { taints: Some(vec![taint]), ..KubeWorld::usual() });
    world.until("it runs elsewhere", minutes(15), settled);
    world.run(minutes(180));
    // The cheap pool may be tried again after 10, 20, 40 and 80 minutes. The pod is not disturbed for that.
    assert!((3..=6).contains(&world.made()), "{} were made\n{}", world.made(), world.picture());
    assert_eq!((world.count("dear"), world.cluster().evictions), (1, 0), "{}", world.picture());
    let said = "its nodes have taints that are not configured: dedicated:NoSchedule";
    assert!(world.said().iter().any(|text| text == said), "{:?}", world.said());
}

/// The scheduler has a reason that nobody else knows.
#[test]
fn nodes_that_do_not_take_a_pod_are_not_launched_for_it_again() {
    let mut world = cheap_and_dear();
    world.cluster_mut().avoided_node_kinds.insert("web".into(), "cheap".into());
    world.until("it runs elsewhere", minutes(25), settled);
    world.run(minutes(180));
    assert_eq!((world.made(), world.machines()), (2, 1), "{}", world.picture());
    assert!(
        world.said().iter().any(|text| text.starts_with("should fit on node-cloud-fake-1")),
        "{:?}",
        world.said()
    );
}
