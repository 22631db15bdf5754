//! The pools of a recorded workload, with the times that their machines took.

use super::{Names, whole};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, Millis, Policy, Pool, PoolId, WorkloadPolicy};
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
        // Each offering becomes a pool of its own, so only the cheapest gets the minimum that they share.
        let is_first =
            last.pools.iter().find(|one| one.group() == pool.group()).is_some_and(|one| one.id == pool.id);
        let min = if is_first { pool.min.max(pool.group_min()) } else { pool.min };
        (
            Pool { min, max: uncapped(pool), ..renamed(pool, last, names) },
            boots.get(&pool.id).copied().unwrap_or(BOOTS),
        )
    };
    workers.map(each).collect()
}

/// The policy for offerings that each become a pool. They get the rules of their pool, and one of them its headroom.
pub(super) fn policy(snapshot: &Snapshot) -> Policy {
    let offerings = || snapshot.pools.iter().filter(|pool| pool.is_from_catalogue());
    let mut policy = snapshot.policy.clone();
    let headroom: &mut [_] = match &mut policy.workload {
        WorkloadPolicy::Ray(ray) => &mut ray.headroom,
        WorkloadPolicy::Polars(_) => &mut [],
        WorkloadPolicy::Kubernetes(kube) => {
            for offering in offerings() {
                let rules = offering.id.setting_in(&kube.pools).cloned();
                kube.pools.extend(rules.map(|rules| (offering.id.clone(), rules)));
            }
            &mut kube.headroom
        }
    };

    for headroom in headroom {
        let holds =
            |pool: &Pool| headroom.shape.iter().all(|(name, amount)| pool.resources.get(name) >= amount);
        if let Some(offering) = offerings().find(|pool| pool.is_called(&headroom.pool) && holds(pool)) {
            headroom.pool = offering.id.clone();
        }
    }
    policy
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
