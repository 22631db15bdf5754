//! The section of a workload. Each offering becomes a pool of its own.

use super::Draft;
use super::names::Names;
use crate::recorded::boots::between;
use crate::recorded::events::whole_seconds;
use crate::recorded::trial::Trial;
use ostler_config::scenario::write_workload;
use ostler_model::kube::{ARCH, node_labels};
use ostler_model::{Millis, Offering, OfferingId, Policy, Pool, WorkloadPolicy};
use std::collections::BTreeMap;

/// How long the simulated provider itself takes to start a machine.
const PROVIDER_BOOTS: Millis = Millis::secs(2);

/// Returns the text, and the name that each offering has in it.
pub(super) fn section(
    name: &str,
    trial: &Trial<'_>,
    draft: &mut Draft,
) -> (String, BTreeMap<OfferingId, String>) {
    let is_written = |(place, pool): &(usize, &Offering)| {
        let is_only_for_the_head = pool.max == 0 && Some(&pool.id) == trial.policy.head_pool();
        !is_only_for_the_head && !trial.fleet.former.contains(place)
    };
    let offerings: Vec<&Offering> =
        trial.fleet.offerings.iter().enumerate().filter(is_written).map(|(_, pool)| pool).collect();
    if trial.members().any(|(_, node, _)| node.is_initial) {
        draft.left_out.insert("the nodes that existed at the start");
    }

    let boot = whole_seconds(between(PROVIDER_BOOTS, trial.history.timing.start()));
    let mut pools = Vec::new();
    let mut names = BTreeMap::new();
    for &offering in &offerings {
        let mut pool = renamed(offering, &mut draft.names);
        // Only the first offering gets the minimum that they share.
        if offerings
            .iter()
            .find(|one| one.pool.name == offering.pool.name)
            .is_some_and(|one| one.id == offering.id)
        {
            pool.min = pool.min.max(offering.pool.min);
        }
        draft.providers.insert(pool.pool.provider.to_string());
        names.insert(offering.id.clone(), pool.id.to_string());
        pools.push((pool, boot));
    }

    let mut policy = for_single_offerings(&trial.policy, &offerings);
    limit_the_sum(&mut policy, &offerings, draft);
    (write_workload(name, &draft.names.policy(&policy), &pools), names)
}

/// Offerings get the rules of their pool, and one of them its headroom.
fn for_single_offerings(policy: &Policy, pools: &[&Offering]) -> Policy {
    let offerings = || pools.iter().filter(|pool| pool.is_from_catalogue());
    let mut policy = policy.clone();
    let headroom: &mut [_] = match &mut policy.workload {
        WorkloadPolicy::Ray(ray) => &mut ray.headroom,
        WorkloadPolicy::Polars(_) => &mut [],
        WorkloadPolicy::Kubernetes(kube) => {
            for offering in offerings() {
                let rules = kube.rules(&offering.id).cloned();
                kube.pools.extend(rules.map(|rules| ((&offering.id).into(), rules)));
            }
            &mut kube.headroom
        }
    };

    for headroom in headroom {
        let holds =
            |pool: &Offering| headroom.shape.iter().all(|(name, amount)| pool.resources.get(name) >= amount);
        if let Some(offering) = offerings().find(|pool| headroom.pool.selects(pool) && holds(pool)) {
            headroom.pool = offering.id.as_str().into();
        }
    }
    policy
}

/// A maximum that offerings share can only be written as that of the whole workload.
fn limit_the_sum(policy: &mut Policy, offerings: &[&Offering], draft: &mut Draft) {
    let mut groups: BTreeMap<&str, u32> = BTreeMap::new();
    for offering in offerings {
        let max = groups.entry(offering.pool.name.as_str()).or_default();
        *max = max.saturating_add(offering.max).min(offering.pool.max.unwrap_or(u32::MAX));
    }

    let together = groups.values().copied().fold(0, u32::saturating_add);
    if together == offerings.iter().map(|offering| offering.max).fold(0, u32::saturating_add) {
        return;
    }
    policy.max_workers = Some(policy.max_workers.map_or(together, |max| max.min(together)));
    if groups.len() > 1 {
        draft.left_out.insert("the maximum of each pool with several offerings; only their sum is kept");
    }
}

fn renamed(offering: &Offering, names: &mut Names) -> Offering {
    let mut labels = offering.labels.clone();
    // The new name of its type no longer tells the architecture.
    if let Some(arch) =
        node_labels(offering).get(ARCH).filter(|arch| offering.node.is_some() && &***arch != "amd64")
    {
        labels.insert(ARCH.into(), arch.clone());
    }

    let name = names.pool(&(&offering.id).into());
    let provider = names.of("provider", offering.pool.provider.as_str()).into();
    let pool = Pool { name: name.as_str().into(), provider, ..Pool::clone(&offering.pool) };
    let mut new = Offering {
        id: name.as_str().into(),
        pool: pool.into(),
        resources: names.resources(&offering.resources),
        labels: names.labels(&labels),
        instance_type: names.value(&offering.instance_type),
        ..offering.clone()
    };
    if let Some(node) = &mut new.node {
        node.taints = node.taints.iter().map(|taint| names.taint(taint)).collect();
        node.startup_taints = node.startup_taints.iter().map(|taint| names.taint(taint)).collect();
        node.attach_limits.clear();
    }
    new
}
