//! Manual operator commands, such as pause, drain, protect and cap.

use super::scenario::after;
use ostler_planner::Action::{self, Cap, Drain, Pause, PauseDisruption, Protect, Resume, Uncap, Unprotect};

/// In each of these, `i1` is about to go.
const SHRINKING: [&str; 6] = [
    "pool a\ninst i1 a running idle=900",
    "pool a max=0\ninst i1 a running",
    "policy ray-exact\npool a\ninst i1 a running idle=900",
    "pool a\ninst i1 a running idle=900 slice=x\ninst i2 a running idle=900 slice=x",
    "policy kubernetes\npool a cpu=4 pods=110 max=0\ninst i1 a running",
    "policy target\npool a\ninst i1 a running\nwish 0",
];
const GROWING: [&str; 4] = [
    "pool a CPU=4\ntask 1 CPU=4",
    "pool a CPU=4\ninst i1 a queued\ntask 1 CPU=4",
    "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a running\npod web-1 cpu=3 on=n-i1\npod web-2 cpu=3",
    "policy target\npool a\nwish 1",
];

fn steps(world: &str, actions: &[Action]) -> Vec<&'static str> {
    after(world, actions).expect("accepted").steps.iter().map(|step| step.reason.code()).collect()
}

fn stops_everything_until_undone(world: &str, action: Action, undo: Action) {
    let (usual, both) = (steps(world, &[]), [action, undo]);
    assert!(!usual.is_empty(), "{world}");
    assert_eq!(steps(world, &both[..1]), [""; 0], "{world}");
    assert_eq!(steps(world, &both), usual, "{world}");
}

#[test]
fn a_paused_workload_neither_grows_nor_shrinks() {
    for world in SHRINKING.iter().chain(&GROWING) {
        stops_everything_until_undone(world, Pause, Resume);
    }
}

#[test]
fn a_workload_without_disruption_only_grows() {
    for world in SHRINKING {
        stops_everything_until_undone(world, PauseDisruption, Resume);
    }
    for world in GROWING {
        assert_eq!(steps(world, &[Pause, PauseDisruption]), steps(world, &[]), "{world}");
    }
    assert_eq!(steps("pool a\ninst i1 a running", &[PauseDisruption, Drain("i1".into())]), ["removed_asked"]);
}

#[test]
fn a_pause_has_a_time_until_it_ends() {
    let since = |actions: &[Action]| after("pool a", actions).expect("accepted").report.overrides.paused_at;
    assert!(since(&[Pause]).is_some() && since(&[PauseDisruption]).is_some());
    assert_eq!(since(&[PauseDisruption, Resume]), None);
}

#[test]
fn a_drain_can_be_stopped_in_kubernetes_and_not_in_ray() {
    let ray = "pool a\ninst i1 a draining";
    assert_eq!(steps(ray, &[Pause]), [""; 0]);
    assert_eq!(after(ray, &[Protect("i1".into())]).err(), Some("the drain of the node cannot be stopped"));

    let kubernetes = "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a draining";
    for veto in [Pause, PauseDisruption, Protect("i1".into())] {
        assert_eq!(steps(kubernetes, &[veto]), ["drain_stopped"]);
    }
}

#[test]
fn a_protected_node_stays() {
    for world in SHRINKING {
        stops_everything_until_undone(world, Protect("i1".into()), Unprotect("i1".into()));
    }
}

#[test]
fn a_capped_pool_does_not_grow() {
    for world in GROWING.iter().filter(|world| !world.contains("queued")) {
        stops_everything_until_undone(world, Cap { pool: "a".into(), max: 0 }, Uncap("a".into()));
    }
}

#[test]
fn a_cap_removes_other_nodes_than_the_protected_one() {
    for (kept, goes) in [("i1", "i2"), ("i2", "i1")] {
        let actions = [Protect(kept.into()), Cap { pool: "a".into(), max: 1 }];
        let plan = after("pool a\ninst i1 a running\ninst i2 a running", &actions).expect("accepted");
        assert_eq!(plan.steps.iter().map(|step| step.instance.as_str()).collect::<Vec<_>>(), [goes]);
    }
}

#[test]
fn a_busy_node_is_drained_once_even_while_paused() {
    let (world, actions) = ("pool a\ninst i1 a running", [Pause, Drain("i1".into())]);
    assert_eq!(steps(world, &actions), ["removed_asked"]);
    let memory = after(world, &actions).expect("accepted").memory.expect("it has changed");
    assert!(memory.overrides.to_drain.is_empty());
}

#[test]
fn the_pods_of_a_node_get_a_new_one_before_it_is_drained() {
    let world = "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a running\npod web-1 cpu=3 on=n-i1";
    assert_eq!(steps(world, &[Drain("i1".into())]), ["launch_demand", "launch_turn"]);

    let at_its_maximum = world.replace("pods=110", "pods=110 max=1");
    assert_eq!(steps(&at_its_maximum, &[Drain("i1".into())]), ["removed_asked"]);
}

#[test]
fn a_drain_takes_the_whole_slice_and_waits_for_the_head() {
    let world = "pool a\ninst i1 a running slice=x\ninst i2 a running slice=x\ninst i3 a running slice=y";
    assert_eq!(steps(world, &[Drain("i1".into())]), ["removed_asked"; 2]);
    assert_eq!(steps(&format!("no head\n{world}"), &[Drain("i1".into())]), [""; 0]);
}

#[test]
fn impossible_actions_are_refused() {
    let world = "pool a min=1\ninst i1 a running\ninst i2 a allocated\ninst i3 a draining";
    let refusal = |actions: &[Action]| after(world, actions).expect_err("refused");
    assert_eq!(refusal(&[Drain("i9".into())]), "Ostler manages no such node");
    assert_eq!(refusal(&[Drain("i2".into())]), "the node is not running");
    assert_eq!(refusal(&[Drain("i3".into())]), "the node is already being drained");
    assert_eq!(refusal(&[Protect("i1".into()), Drain("i1".into())]), "the node is protected");
    assert_eq!(refusal(&[Cap { pool: "b".into(), max: 1 }]), "there is no such pool");
    assert_eq!(refusal(&[Cap { pool: "a".into(), max: 0 }]), "the cap is below the minimum of the pool");
    assert!(after(&format!("policy target\n{world}"), &[Drain("i1".into())]).is_err());
}
