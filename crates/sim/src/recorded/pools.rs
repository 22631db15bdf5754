//! The pools of a recorded workload, with the times that their machines took.

use super::{Names, whole};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, Millis, Pool, PoolId};
use ostler_planner::Snapshot;
use std::collections::BTreeMap;

/// How long the simulated provider itself takes to start a machine.
const BOOTS: Millis = Millis::secs(2);

/// The last configured pools, each with the time from a running machine to its node.
pub(super) fn pools(snapshots: &[&Snapshot], names: &mut Names) -> Vec<(Pool, Millis)> {
    let Some(last) = snapshots.last() else { return Vec::new() };
    let head = last.policy.head_pool();
    let workers = last.pools.iter().filter(|pool| pool.max > 0 || Some(&pool.id) != head);
    let boots = boots(snapshots);
    // A cap is an event, so the pool has the last maximum that was recorded without one.
    let uncapped = |pool: &Pool| {
        let free = snapshots.iter().rfind(|snapshot| !snapshot.memory.overrides.caps.contains_key(&pool.id));
        free.and_then(|snapshot| snapshot.pools.iter().find(|one| one.id == pool.id))
            .map_or(pool.max, |one| one.max.max(pool.min))
    };
    let each = |pool: &Pool| {
        (
            Pool { max: uncapped(pool), ..renamed(pool, last, names) },
            boots.get(&pool.id).copied().unwrap_or(BOOTS),
        )
    };
    workers.map(each).collect()
}

fn renamed(pool: &Pool, snapshot: &Snapshot, names: &mut Names) -> Pool {
    let mut new = pool.clone();
    let learned = snapshot.memory.kube.learned.get(&pool.id);
    let resources = learned.map(|learned| &learned.allocatable).filter(|_| pool.resources.0.is_empty());
    new.id = names.pool(&pool.id).into();
    new.provider = names.of("provider", pool.provider.as_str()).into();
    new.resources = names.resources(resources.unwrap_or(&pool.resources));
    new.labels = names.labels(&pool.labels);
    new.instance_type = names.value(&pool.instance_type);
    if let Some(node) = &mut new.node {
        node.taints = node.taints.iter().map(|taint| names.taint(taint)).collect();
        node.startup_taints = node.startup_taints.iter().map(|taint| names.taint(taint)).collect();
        node.attach_limits.clear();
    }
    new
}

/// The median of each pool.
fn boots(snapshots: &[&Snapshot]) -> BTreeMap<PoolId, Millis> {
    let records = snapshots.iter().flat_map(|snapshot| &snapshot.instances);
    let newest: BTreeMap<&InstanceId, &Instance> = records.map(|record| (record.id(), record)).collect();
    let mut took: BTreeMap<PoolId, Vec<Millis>> = BTreeMap::new();
    for record in newest.into_values() {
        let at =
            |state| record.history().iter().find(|entered| entered.state == state).map(|entered| entered.at);
        if let (Some(asked), Some(up)) = (at(StateName::Requested), at(StateName::Running)) {
            let span = up.since(asked).0.saturating_sub(BOOTS.0);
            took.entry(record.pool().clone()).or_default().push(whole(Millis(span)));
        }
    }
    let median = |mut spans: Vec<Millis>| {
        spans.sort_unstable();
        spans[spans.len() / 2]
    };
    took.into_iter().map(|(pool, spans)| (pool, median(spans))).collect()
}
