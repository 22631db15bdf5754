//! Tests of the invariants on launches: the limits of a workload and of a pool, and the maximum of a pool.

use super::*;

#[test]
fn a_launch_above_the_limits() {
    let limited = |snapshot: &mut Snapshot| {
        snapshot.offerings[1].price = Price(2_000_000);
        let resources = Resources::from_iter([("GPU", Quantity::ZERO), ("CPU", Quantity::ONE)]);
        snapshot.policy.limits =
            Some(WorkloadLimits { resources, per_hour: Some(Price(1_000_000)), ..WorkloadLimits::default() });
    };
    check(
        limited,
        |snapshot, plan| launch(snapshot, plan, 9, "b", LaunchCause::Demand),
        expect![[r#"
        the machines would have more than 0 of GPU [bounds_kept]
        the machines would cost more than 1 per hour [bounds_kept]
    "#]],
    );
}

#[test]
fn a_launch_above_the_limits_beside_the_machines_of_a_removed_pool() {
    let removed = |snapshot: &mut Snapshot| {
        snapshot.offerings.iter_mut().for_each(|offering| offering.price = Price(1_000_000));
        let former = snapshot.offerings.remove(0);
        snapshot.memory.known_offerings.insert(former.id.clone(), former);
        snapshot.policy.limits =
            Some(WorkloadLimits { per_hour: Some(Price(3_000_000)), ..WorkloadLimits::default() });
    };
    check(
        removed,
        |snapshot, plan| launch(snapshot, plan, 9, "b", LaunchCause::Demand),
        expect![[r#"
        the machines would cost more than 3 per hour [bounds_kept]
    "#]],
    );
}

#[test]
fn a_launch_above_the_limit_of_a_pool() {
    let limited = |snapshot: &mut Snapshot| {
        let disks =
            |count| [("example.com/disk", ostler_model::Quantity::units(count))].into_iter().collect();
        for offering in &mut snapshot.offerings {
            let pool = offering.pool_mut();
            (pool.name, pool.kind, pool.limits) = ("g".into(), PoolKind::Listed, disks(7));
            offering.capacity = disks(2);
        }
    };
    check(
        limited,
        |snapshot, plan| launch(snapshot, plan, 9, "b", LaunchCause::Demand),
        expect![[r#"
            pool g would have more than 7 of example.com/disk [bounds_kept]
        "#]],
    );
}

#[test]
fn a_launch_above_the_maximum_of_a_group() {
    let grouped = |snapshot: &mut Snapshot| {
        for offering in &mut snapshot.offerings {
            let pool = offering.pool_mut();
            (pool.name, pool.kind, pool.max) = ("g".into(), PoolKind::Listed, Some(2));
        }
    };
    check(
        grouped,
        |snapshot, plan| launch(snapshot, plan, 9, "b", LaunchCause::Demand),
        expect![[r#"
            group g has 4 machines, at most 2 [bounds_kept]
        "#]],
    );
}
