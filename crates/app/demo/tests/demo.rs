//! Runs the lessons of the demo through its API, without a browser.

use ostler_console::{Act, JournalLine, ReadModel, Stage};
use ostler_demo::Demo;

#[test]
fn every_world_goes_on_without_a_fault() {
    let demo = Demo::default();
    for name in demo.scene().worlds {
        demo.act(Act::World { name: name.clone() }).expect("it is there");
        let dial = demo.scene().dial.map_or(0, |dial| dial.max);
        let _ = demo.act(Act::Set { value: dial }); // not all have one
        (0..40).for_each(|_| demo.act(Act::Step).expect("time passes"));
        let faults: Vec<JournalLine> =
            demo.recent().into_iter().filter(|line| line.code == "illegal").collect();
        assert!(faults.is_empty(), "{name}: {faults:?}");
    }
}

#[test]
fn a_node_shows_what_its_pods_use() {
    let demo = Demo::default();
    (0..5).for_each(|_| demo.act(Act::Add { pod: "small".to_owned() }).expect("it is added"));
    let view = ostler_console::view(&demo.status());
    assert_eq!(view.workloads[0].nodes[0].used, ["cpu 2 of 2", "memory 2Gi of 2Gi", "pods 4 of 110"]);
}

#[test]
fn what_cannot_be_done_says_why() {
    let demo = Demo::default();
    let refused = [
        Act::Add { pod: "tiny".to_owned() },
        Act::Remove { pod: None },
        Act::Set { value: 1 },
        Act::World { name: "nowhere".to_owned() },
    ];
    let why = refused.map(|act| demo.act(act).expect_err("it cannot be done"));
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
