//! Pools that were renamed or removed keep their size and price until their last machine is gone.

use crate::draft::Draft;
use crate::memory::Memory;
use crate::sizes::largest;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{
    Labels, Millis, Node, NodeId, NodeKind, Pool, PoolId, Price, RayPolicy, Resources, WorkloadState,
};

/// Ray's default. `idle_timeout: never` is meant for the pools of the configuration, and would keep the others for ever.
const IDLE_TIMEOUT: Millis = Millis::secs(300);

/// A pool that has machines and is not configured.
pub(crate) struct FormerPool {
    pub(crate) pool: Pool,
    /// Nothing says which pool it was like. Its size and price are then good only as an upper bound.
    pub(crate) is_unknown: bool,
}

/// How long a Ray node may be idle. `configured` is its pool, unless that is a former one.
pub(crate) fn idle_timeout_of(configured: Option<&Pool>, policy: &RayPolicy) -> Option<Millis> {
    match configured {
        Some(pool) => pool.idle_timeout.or(policy.idle_timeout),
        None => policy.idle_timeout.or(Some(IDLE_TIMEOUT)),
    }
}

/// Remembers how the pools that have machines are configured. A pool is forgotten with its last record, because a launch
/// that was given up may still bring a machine.
pub(crate) fn remember(draft: &mut Draft<'_>) {
    let live = draft.instances.values().filter(|i| !i.state().name().is_final());
    let live: BTreeSet<&PoolId> = live.map(Instance::pool).collect();
    let in_use: Vec<&Pool> = live.into_iter().filter_map(|id| draft.pool(id)).collect();
    let recorded: BTreeSet<&PoolId> = draft.instances.values().map(Instance::pool).collect();
    let known = &mut draft.memory.known_pools;
    known.retain(|id, _| recorded.contains(id));
    known.extend(in_use.into_iter().map(|pool| (pool.id.clone(), pool.clone())));
}

/// The former pools of these records, in the order of their names.
pub(crate) fn former_pools<'i>(
    configured: &[Pool],
    memory: &Memory,
    state: Option<&WorkloadState>,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<FormerPool> {
    let names: BTreeSet<&PoolId> = configured.iter().map(|pool| &pool.id).collect();
    let mut records: BTreeMap<&PoolId, Vec<&Instance>> = BTreeMap::new();
    for instance in instances.filter(|i| !i.state().name().is_final() && !names.contains(i.pool())) {
        records.entry(instance.pool()).or_default().push(instance);
    }
    let former = |(id, records): (&PoolId, Vec<&Instance>)| match memory.known_pools.get(id) {
        Some(pool) => Some(FormerPool { pool: pool.clone(), is_unknown: false }),
        None if records.iter().all(|record| record.kind() == NodeKind::Head) => None,
        None => Some(estimate(id, &records, configured, state)),
    };
    records.into_iter().filter_map(former).collect()
}

/// A store that was lost, or that an earlier release wrote, may not know the pool. It then counts as the dearest of the
/// configured pools that it could have been, so that a limit is rather kept than exceeded.
fn estimate(
    id: &PoolId,
    records: &[&Instance],
    configured: &[Pool],
    state: Option<&WorkloadState>,
) -> FormerPool {
    let ours: BTreeSet<&NodeId> = records.iter().filter_map(|record| record.state().node()).collect();
    let nodes = state.iter().flat_map(|state| state.nodes.iter());
    let seen = largest(nodes.filter(|node| ours.contains(&node.id)).map(|node: &Node| &node.total));
    let hashes: BTreeSet<&str> = records.iter().map(|record| record.launch_hash()).collect();
    let is_made_alike = |pool: &Pool| !pool.launch_hash.is_empty() && hashes.contains(&*pool.launch_hash);
    let mut candidates: Vec<&Pool> = configured.iter().collect();
    let by_size = narrow(&mut candidates, |pool| has_size(pool, &seen));
    let by_hash = narrow(&mut candidates, is_made_alike);
    let dearest = candidates.iter().max_by_key(|pool| pool.price);
    let resources = if seen.0.is_empty() || by_size {
        largest(candidates.iter().map(|pool| &pool.resources))
    } else {
        seen
    };
    let pool = Pool {
        id: id.clone(),
        workload: dearest.map_or_else(|| "".into(), |pool| pool.workload.clone()),
        provider: dearest.map_or_else(|| "".into(), |pool| pool.provider.clone()),
        resources,
        labels: dearest.map_or_else(Labels::new, |pool| pool.labels.clone()),
        min: 0,
        max: 0,
        idle_timeout: None,
        priority: 0,
        price: dearest.map_or(Price::ZERO, |pool| pool.price),
        launch_hash: String::new(),
        instance_type: String::new(),
        node: None,
    };
    FormerPool { pool, is_unknown: !by_size && !by_hash }
}

/// Keeps the candidates that match, unless none does. Returns whether any did.
fn narrow(candidates: &mut Vec<&Pool>, matches: impl Fn(&Pool) -> bool) -> bool {
    let any = candidates.iter().any(|pool| matches(pool));
    candidates.retain(|pool| !any || matches(pool));
    any
}

/// Does the pool declare what the nodes have? Memory is left out, because nodes never report what was declared.
fn has_size(pool: &Pool, seen: &Resources) -> bool {
    let names = pool.resources.iter().chain(seen.iter()).map(|(name, _)| name);
    let mut compared = names.filter(|name| !name.ends_with("memory") && &***name != "pods");
    !seen.0.is_empty() && compared.all(|name| pool.resources.get(name) == seen.get(name))
}

impl Draft<'_> {
    /// Wherever pools are numbered, these follow the configured ones.
    pub(crate) fn former_pools(&self) -> Vec<FormerPool> {
        let state = self.snapshot.seen().map(|(state, _)| state);
        former_pools(&self.snapshot.pools, &self.memory, state, self.instances.values())
    }
}
