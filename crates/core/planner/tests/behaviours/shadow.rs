//! In shadow mode, Ostler has no records of the Ray or Polars workers, and still reports what it would launch and
//! remove.

use super::scenario::changed;
use ostler_planner::{HoldReason, Plan, Snapshot};

fn as_shadow(text: &str, change: impl FnOnce(&mut Snapshot)) -> Plan {
    let plan = changed(text, |snapshot| {
        snapshot.policy.enable_shadow_mode();
        snapshot.instances.clear();
        change(snapshot);
    });
    assert!(plan.steps.is_empty() && plan.changed.is_empty(), "{plan:?}");
    assert_eq!(plan.report.hold, Some(HoldReason::Shadow));
    plan
}

/// The workers of Ray's own autoscaler lack Ostler's tags.
fn unlist(snapshot: &mut Snapshot) {
    snapshot.listings.values_mut().for_each(|listing| listing.result = Ok(Vec::new()));
}

#[test]
fn a_shadow_of_ray_says_what_would_come_and_go() {
    let text = "
        pool a CPU=1 max=5
        pool b GPU=1 max=5
        inst i1 a running idle=9999
        inst i2 a running idle=1
        task 2 GPU=1
        ";
    for report in [as_shadow(text, unlist).report, as_shadow(text, |_| {}).report] {
        assert_eq!(report.would[0], "pool b: would launch 2 nodes for pending tasks and actors");
        assert!(report.would[1].contains("would be removed"), "{:?}", report.would);
        assert_eq!(report.would_change.launch, [("b".into(), 2)].into());
        assert_eq!((report.would_change.remove.len(), report.instances.len()), (1, 2));
    }
}

#[test]
fn the_workers_of_another_autoscaler_count_toward_the_minimum() {
    let report = as_shadow("pool a CPU=1 min=3 max=5\ninst i1 a running idle=9999", unlist).report;
    assert_eq!(report.would, ["pool a: would launch 2 nodes to reach the minimum"]);
}

#[test]
fn a_shadow_of_polars_counts_the_listed_workers() {
    let with = |wish: u32| {
        let text = format!("policy target\npool a max=9\ninst i1 a running\ninst i2 a running\nwish {wish}");
        as_shadow(&text, |_| {}).report
    };
    assert_eq!(with(5).would, ["pool a: would launch 3 workers requested by the scheduler"]);
    assert!(with(2).would.is_empty());
    assert_eq!(with(1).would_change.remove.len(), 1);
}
