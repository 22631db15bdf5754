//! A pool may have hundreds of offerings, and each takes time in every plan. Most are of no use to the pods that a cluster has:
//! another offering is no dearer, looks the same to their selectors, and has as much of all that they ask for together.

use crate::report::{PoolReport, Report};
use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{
    ARCH, Cluster, Expander, Field, INSTANCE_TYPE, KubePolicy, NodeOperator, NodeSelectorTerm, PODS, PodSpec,
    VolumeNeed, ZONE,
};
use ostler_model::{Pool, PoolId, Quantity, Resources};

/// With fewer offerings in all, leaving some out saves no time.
const FEWEST: usize = 100;

/// The snapshot without the offerings that no plan would launch.
pub(crate) fn of(snapshot: &Snapshot) -> Cow<'_, Snapshot> {
    let offerings = snapshot.pools.iter().filter(|pool| pool.group() != pool.id.as_str());
    // Automatic headroom is for pods that may be gone, and pods that a pool did not take need others like it.
    let applies = |(policy, _): &(&KubePolicy, &Cluster)| {
        matches!(policy.expander, Expander::Cost | Expander::Priority)
            && snapshot.policy.auto_headroom.is_none()
            && snapshot.memory.kube.not_taken.is_empty()
            && offerings.clone().nth(FEWEST).is_some()
    };
    let Some((policy, cluster)) = snapshot.kubernetes().filter(applies) else {
        return Cow::Borrowed(snapshot);
    };
    let listed = listed(snapshot, &Selected::of(policy, cluster), &demand(policy, cluster));
    let pools = snapshot.pools.iter().zip(listed).filter(|(_, is_listed)| *is_listed);
    Cow::Owned(Snapshot {
        now: snapshot.now,
        workload: snapshot.workload.clone(),
        policy: snapshot.policy.clone(),
        pools: pools.map(|(pool, _)| pool.clone()).collect(),
        state: snapshot.state.clone(),
        listings: snapshot.listings.clone(),
        reports: snapshot.reports.clone(),
        instances: snapshot.instances.clone(),
        memory: snapshot.memory.clone(),
    })
}

/// Puts the offerings that were left out back into a report, in their places.
pub(crate) fn complete(report: &mut Report, all: &[Pool]) {
    let mut planned = core::mem::take(&mut report.pools).into_iter().peekable();
    for pool in all {
        report
            .pools
            .push(planned.next_if(|one| one.pool == pool.id).unwrap_or_else(|| PoolReport::new(pool)));
    }
    report.pools.extend(planned);
}

/// For each pool, whether it is needed.
fn listed(snapshot: &Snapshot, selected: &Selected<'_>, demand: &Resources) -> Vec<bool> {
    let (pools, memory, named) = (&snapshot.pools, &snapshot.memory, named(snapshot));
    let useful = |pool: &Pool| -> Vec<Quantity> {
        let learned = memory.kube.learned.get(&pool.id).map(|learned| &learned.allocatable);
        let has = |name: &str| {
            *learned.and_then(|learned| learned.0.get(name)).unwrap_or(&pool.resources.get(name))
        };
        let shared = snapshot.policy.limits.iter().flat_map(|limits| limits.resources.iter());
        let spared = pool.limits().chain(shared).map(|(name, _)| Quantity::ZERO - pool.capacity(name));
        demand.iter().map(|(name, all)| has(name).min(all)).chain(spared).collect()
    };
    let is_reliable = |pool: &Pool| {
        let learned = memory.kube.learned.get(&pool.id);
        !pool.is_sold_out()
            && !memory.pools.contains_key(&pool.id)
            && learned.is_none_or(|learned| learned.taints.is_empty() && learned.lacks.is_empty())
    };
    let mut by_price: Vec<usize> = (0..pools.len()).collect();
    by_price.sort_by_key(|&n| pools[n].price);
    let mut best: BTreeMap<_, Vec<(&Pool, Vec<Quantity>)>> = BTreeMap::new();
    let mut listed = alloc::vec![true; pools.len()];
    for (n, pool) in
        by_price.into_iter().map(|n| (n, &pools[n])).filter(|(_, pool)| !pool.resources.0.is_empty())
    {
        let (rivals, own) = (best.entry((pool.group(), selected.of_pool(pool))).or_default(), useful(pool));
        let beats = |(rival, has): &(&Pool, Vec<Quantity>)| {
            has.iter().zip(&own).all(|(has, own)| has >= own) && can_stand_in(rival, pool)
        };
        // The dearest rivals are the largest, so they beat the most.
        if rivals.iter().rev().any(beats) {
            listed[n] = pool.min > 0 || named.contains(&pool.id);
        } else if is_reliable(pool) {
            rivals.push((pool, own));
        }
    }
    listed
}

/// An offering with a maximum of its own may be full while the others are not.
fn can_stand_in(rival: &Pool, pool: &Pool) -> bool {
    rival.node.as_ref().zip(pool.node.as_ref()).is_some_and(|(theirs, own)| {
        theirs.group_max == Some(rival.max) && theirs.taints == own.taints && theirs.terms == own.terms
    })
}

/// The pools that records, machines, the memory or the settings speak of.
fn named(snapshot: &Snapshot) -> BTreeSet<&PoolId> {
    let (memory, policy) = (&snapshot.memory, &snapshot.policy);
    let machines = snapshot.listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
    let mut named: BTreeSet<&PoolId> = machines.map(|machine| &machine.pool).collect();
    named.extend(snapshot.instances.iter().map(|instance| instance.pool()));
    named.extend(memory.pools.keys().chain(memory.kube.learned.keys()).chain(memory.overrides.caps.keys()));
    named.extend(
        policy.pool_headroom().iter().map(|one| &one.pool).chain(policy.schedule.iter().map(|one| &one.pool)),
    );
    named
}

/// All that could ever be on one node.
fn demand(policy: &KubePolicy, cluster: &Cluster) -> Resources {
    let mut counts = alloc::vec![0_u64; cluster.specs.len()];
    let pods =
        cluster.pods.iter().map(|pod| pod.spec).chain(cluster.daemons.iter().map(|daemon| daemon.spec));
    let spare = cluster.headroom.iter().map(|one| (one.spec, one.count));
    let requested = cluster.requests.iter().flat_map(|request| request.pod_sets.iter().copied());
    for (spec, count) in pods.map(|spec| (spec, 1)).chain(spare).chain(requested) {
        counts.get_mut(spec as usize).into_iter().for_each(|all| *all += u64::from(count));
    }
    let of_pools = policy.headroom.iter().map(|one| (&one.shape, one.count.into()));
    let mut all: BTreeMap<&str, Quantity> = [(PODS, Quantity::ONE)].into();
    for (requests, count) in cluster.specs.iter().map(|spec| &spec.requests).zip(counts).chain(of_pools) {
        // A spec without pods may be one that somebody asks about.
        requests
            .iter()
            .for_each(|(name, amount)| *all.entry(name).or_default() += amount.times(count.max(1)));
    }
    all.into_iter().collect()
}

/// The labels of nodes that matter, each with the values that pods name. With `None`, every value matters.
struct Selected<'c>(BTreeMap<&'c str, Option<BTreeSet<&'c str>>>);

impl<'c> Selected<'c> {
    fn of(policy: &'c KubePolicy, cluster: &'c Cluster) -> Self {
        let mut selected = Self(
            policy.cost.max_share.keys().map(|key| &**key).chain([ZONE]).map(|key| (key, None)).collect(),
        );
        cluster.specs.iter().for_each(|spec| selected.add(spec));
        selected
    }

    fn add(&mut self, spec: &'c PodSpec) {
        let spreads = spec.spread.iter().chain(&spec.soft_spread).map(|spread| &spread.topology);
        let neighbours =
            spec.affinity.iter().chain(&spec.anti_affinity).chain(&spec.avoids).map(|term| &term.topology);
        self.0.extend(spreads.chain(neighbours).map(|key| (&**key, None)));
        spec.node_selector.iter().for_each(|(key, value)| self.name(key, core::slice::from_ref(value)));
        for requirement in terms(spec).flat_map(|term| &term.requirements) {
            let Field::Label(key) = &requirement.field else { continue };
            if matches!(requirement.operator, NodeOperator::Gt | NodeOperator::Lt) {
                self.0.insert(key, None);
            } else {
                self.name(key, &requirement.values);
            }
        }
    }

    fn name(&mut self, key: &'c str, values: &'c [Arc<str>]) {
        if let Some(named) = self.0.entry(key).or_insert_with(|| Some(BTreeSet::new())) {
            named.extend(values.iter().map(|value| &**value));
        }
    }

    /// For each label, whether the pool's nodes have it, and its value if that matters.
    fn of_pool<'p>(&self, pool: &'p Pool) -> Vec<Option<Option<&'p str>>> {
        let declared = |key: &str| {
            pool.labels
                .get(key)
                .or_else(|| pool.node.as_ref()?.provider_labels.get(key))
                .map(|value| &**value)
        };
        // These follow from the instance type unless they are declared.
        let value = |key: &str| match key {
            ARCH | "beta.kubernetes.io/arch" => {
                declared(ARCH).or(Some(&pool.instance_type)).map(|value| (value, true))
            }
            INSTANCE_TYPE => Some((declared(key).unwrap_or(&pool.instance_type), false)),
            _ => declared(key).map(|value| (value, false)),
        };
        let seen = |(key, named): (&&str, &Option<BTreeSet<&str>>)| {
            let (value, always) = value(key)?;
            Some((always || named.as_ref().is_none_or(|named| named.contains(value))).then_some(value))
        };
        self.0.iter().map(seen).collect()
    }
}

fn terms(spec: &PodSpec) -> impl Iterator<Item = &NodeSelectorTerm> {
    let of_volumes = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeNeed::Bound { nodes, .. } | VolumeNeed::Unbound { nodes, .. } => nodes.as_ref(),
        VolumeNeed::Zone { nodes, .. } => Some(nodes),
        VolumeNeed::Missing { .. } => None,
    });
    let required = spec.node_affinity.iter().chain(of_volumes).flat_map(|selector| &selector.0);
    required.chain(spec.preferences.iter().map(|preference| &preference.nodes))
}
