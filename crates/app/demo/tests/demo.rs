//! Runs the lessons of the demo through its API, without a browser.

use ostler_console::{DemoAction, DemoControl, JournalLine, ReadModel};
use ostler_demo::Demo;

#[test]
fn every_world_goes_on_without_a_fault() {
    let demo = Demo::default();
    for name in demo.state().scenarios {
        demo.apply(DemoAction::StartScenario { name: name.clone() }).expect("it is there");
        let dial = demo.state().slider.map_or(0, |dial| dial.max);
        let _ = demo.apply(DemoAction::Set { value: dial }); // not all have one
        (0..40).for_each(|_| demo.apply(DemoAction::Step).expect("time passes"));
        let faults: Vec<JournalLine> =
            demo.recent_entries().into_iter().filter(|line| line.code == "illegal").collect();
        assert!(faults.is_empty(), "{name}: {faults:?}");
    }
}

#[test]
fn a_node_shows_what_its_pods_use() {
    let demo = Demo::default();
    (0..5).for_each(|_| demo.apply(DemoAction::Add { pod: "small".to_owned() }).expect("it is added"));
    let view = ostler_console::view(&demo.status());
    assert_eq!(view.workloads[0].nodes[0].used, ["cpu 2 of 2", "memory 2Gi of 2Gi", "pods 4 of 110"]);
}

#[test]
fn what_cannot_be_done_says_why() {
    let demo = Demo::default();
    let refused = [
        DemoAction::Add { pod: "tiny".to_owned() },
        DemoAction::Remove { pod: None },
        DemoAction::Set { value: 1 },
        DemoAction::StartScenario { name: "nowhere".to_owned() },
    ];
    let why = refused.map(|act| demo.apply(act).expect_err("it cannot be done"));
    assert_eq!(
        why,
        [
            "this world has no such pod",
            "there is no such pod",
            "this world has nothing to set",
            "there is no world `nowhere`"
        ]
    );
}
