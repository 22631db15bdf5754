//! Runs the lessons of the demo through its API, without a browser.

use ostler_console::{DemoAction, DemoControl, JournalLine, ReadModel, node_table};
use ostler_demo::Demo;
use std::collections::BTreeSet;

fn tutorial() -> Demo {
    let demo = Demo::default();
    demo.apply(DemoAction::StartScenario { name: "tutorial".to_owned() }).expect("it is there");
    demo
}

/// The web console makes a step every 0.9 seconds, so these steps take less than a minute.
#[test]
fn the_first_world_shows_what_ostler_does_within_a_minute() {
    let demo = Demo::default();
    let mut outlooks = BTreeSet::new();
    let mut types = BTreeSet::new();
    for _ in 0..50 {
        demo.apply(DemoAction::Step).expect("time passes");
        let status = demo.status();
        for row in node_table(&status.workloads[0], status.at).rows {
            outlooks.insert(row.outlook);
            types.insert(row.kind.instance_type);
        }
    }

    for shown in ["closed to new pods", "PodDisruptionBudget", "at the earliest"] {
        assert!(outlooks.iter().any(|outlook| outlook.contains(shown)), "{shown}: {outlooks:#?}");
    }
    let journal = demo.recent_entries();
    for code in ["launch_replacement", "removed_consolidated"] {
        assert!(journal.iter().any(|line| line.code == code), "{code}: {journal:#?}");
    }
    assert!(types.len() >= 3, "{types:?}");
}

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
    let demo = tutorial();
    (0..5).for_each(|_| demo.apply(DemoAction::Add { pod: "small".to_owned() }).expect("it is added"));
    let view = ostler_console::view(&demo.status());
    assert_eq!(view.workloads[0].nodes[0].used, ["cpu 2 of 2", "memory 2Gi of 2Gi", "pods 4 of 110"]);
}

#[test]
fn what_cannot_be_done_says_why() {
    let demo = tutorial();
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
