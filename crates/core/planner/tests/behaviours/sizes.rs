//! Ray node types without `resources`.

use crate::scenario::{after, impossible, then, warnings};

/// What `ray up` writes for `type: local`: one node type for the head and the workers, without resources.
const LOCAL: &str = "policy head_pool=hosts\nhead pool=hosts";

fn launches(text: &str) -> usize {
    after(text, &[]).expect("there are no actions").steps.iter().filter(|step| step.event.is_none()).count()
}

#[test]
fn nothing_is_impossible_while_a_size_is_unknown() {
    let text = "pool known CPU=2\npool unknown\ntask 1 CPU=8";
    assert_eq!(impossible(text), [""; 0]);
    assert_eq!(warnings(text), ["its size is not known yet, so waiting work may fit after all"]);
    assert_eq!(launches(text), 0, "a machine of unknown size and price is not launched blindly");
    assert_eq!(impossible("pool known CPU=2\npool unknown max=0\ntask 1 CPU=8"), ["{CPU: 8}"]);
}

#[test]
fn waiting_work_starts_one_host_and_then_as_many_as_its_size_requires() {
    assert_eq!(launches(&format!("{LOCAL}\npool hosts max=5")), 0);
    assert_eq!(launches(&format!("{LOCAL}\npool hosts max=5\ntask 6 CPU=1")), 1);
    let measured = format!("{LOCAL}\npool hosts max=5\ninst i1 hosts running CPU=2 node:10.0.0.1=1");
    assert_eq!(launches(&format!("{measured}\ntask 6 CPU=1")), 3);
    let too_large = format!("{LOCAL}\npool hosts max=5\ntask 1 CPU=3");
    assert_eq!(then(&measured, &too_large), [""; 0], "the size is remembered when the host has gone");
}

#[test]
fn the_head_does_not_count_toward_the_minimum_of_its_node_type() {
    assert_eq!(launches(&format!("{LOCAL}\npool hosts min=1 max=2")), 1);
    assert_eq!(launches(&format!("{LOCAL}\npool hosts min=2 max=2")), 2);
    let idle = format!("{LOCAL}\npool hosts min=1 max=2\ninst i1 hosts running idle=9000 CPU=2");
    assert_eq!(after(&idle, &[]).expect("there are no actions").steps, []);
}

#[test]
fn memory_that_is_not_declared_is_measured() {
    let measured = "pool cpu CPU=2 max=5\ninst i1 cpu running CPU=2 memory=100";
    assert_eq!(launches(&format!("{measured}\ntask 3 CPU=1 memory=100")), 3);

    let too_large = format!("{measured}\ntask 1 CPU=1 memory=1000");
    assert_eq!((launches(&too_large), impossible(&too_large).len()), (0, 0), "Ray must not cancel it");
    assert_eq!(
        impossible(&format!("{too_large}\ntask 1 CPU=8")),
        ["{CPU: 8}"],
        "no memory would help this one"
    );

    let later = then(measured, "pool cpu CPU=2 max=5\ntask 1 CPU=1 memory=8");
    assert!(!later.is_empty(), "the memory is remembered when the node has gone");
}

#[test]
fn a_node_type_with_a_slash_is_no_offering_of_another() {
    let world =
        "pool gpu GPU=1 max=1\npool gpu/a100 GPU=8 max=4\ninst i1 gpu running\ninst i2 gpu/a100 running";
    let report = crate::scenario::changed(world, |_| {}).report;
    let rows = report
        .pools
        .iter()
        .map(|row| (row.pool_name(), report.states_of(row).values().sum(), report.max_of(row)));
    assert_eq!(rows.collect::<Vec<(&str, u32, u32)>>(), [("gpu", 1, 1), ("gpu/a100", 1, 4), ("head", 0, 0)]);
    assert!(!report.row_covers_offering(&"gpu/a100".into(), &report.pools[0]));
}
