//! The section of a workload. Each offering becomes a pool of its own.

use super::Draft;
use super::names::Names;
use crate::recorded::boots::between;
use crate::recorded::events::whole_seconds;
use crate::recorded::trial::Trial;
use crate::world::START;
use ostler_config::scenario::write_workload;
use ostler_model::kube::{ARCH, KubePolicy, node_labels};
use ostler_model::{Millis, Offering, OfferingId, Policy, Pool, Timestamp, WorkloadPolicy};
use std::collections::BTreeMap;

/// How long the simulated provider itself takes to start a machine.
const PROVIDER_BOOTS: Millis = Millis::secs(2);

/// Returns the text, and the name that each offering has in it. The scenario begins at the recording's time `start`.
pub(super) fn section(
    name: &str,
    trial: &Trial<'_>,
    start: Timestamp,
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

    name_unrecorded_settings(trial, &offerings, draft);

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
    shift_windows(&mut policy, start);
    // A trial never stops its cluster, so the writer would not learn of this setting.
    if let (WorkloadPolicy::Ray(ray), Some(setup)) = (&mut policy.workload, &trial.history.setup) {
        ray.idle_stop = setup.policy.ray().and_then(|recorded| recorded.idle_stop);
    }

    let written = write_workload(name, &draft.names.policy(&policy), &pools);
    draft.left_out.extend(written.left_out);
    (written.text, names)
}

/// Names the settings that the policy of a trial does not carry into a scenario.
fn name_unrecorded_settings(trial: &Trial<'_>, offerings: &[&Offering], draft: &mut Draft) {
    let policy = &trial.policy;
    let lacks_its_min = |offering: &&Offering| {
        let times = [trial.history.start, trial.history.end];
        offering.min.max(offering.pool.min) == 0
            && times.iter().all(|&at| policy.scheduled(offering, at).is_some())
    };
    if offerings.iter().any(lacks_its_min) {
        draft.left_out.insert("the `min` of a pool, if its schedule applied during the whole recording");
    }

    let Some(kube) = policy.kubernetes() else { return };
    draft.left_out.insert("`batch`, and of `drain` all but `timeout`, because recordings lack them");
    if kube.schedulers != KubePolicy::default().schedulers {
        draft.left_out.insert("`schedulers`; all pods use the default scheduler here");
    }
}

/// The clock of every scenario begins at [`START`], so schedules and budgets move by as much as the events do.
fn shift_windows(policy: &mut Policy, start: Timestamp) {
    for entry in &mut policy.schedule {
        entry.window = entry.window.shifted(start, START);
    }
    if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
        for window in kube.budgets.iter_mut().flat_map(|budget| &mut budget.windows) {
            *window = window.shifted(start, START);
        }
    }
}

/// Offerings get the settings of their pool. Only one of them gets its headroom and its schedule.
fn for_single_offerings(policy: &Policy, pools: &[&Offering]) -> Policy {
    let offerings = || pools.iter().filter(|pool| pool.is_from_catalogue());
    let mut policy = policy.clone();
    for offering in offerings() {
        let timeout = policy.start_timeouts.get(offering.pool.name.as_str()).copied();
        policy.start_timeouts.extend(timeout.map(|timeout| ((&offering.id).into(), timeout)));
    }
    for entry in &mut policy.schedule {
        if let Some(offering) = offerings().find(|offering| entry.pool.selects(offering)) {
            entry.pool = (&offering.id).into();
        }
    }

    let headroom: &mut [_] = match &mut policy.workload {
        WorkloadPolicy::Ray(ray) => {
            for offering in offerings() {
                if ray.reserved.contains(&offering.pool.name) {
                    ray.reserved.insert(offering.id.as_str().into());
                }
            }
            &mut ray.headroom
        }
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
    let limits = names.resources(&offering.pool.limits);
    let pool = Pool { name: name.as_str().into(), provider, limits, ..Pool::clone(&offering.pool) };
    let mut new = Offering {
        id: name.as_str().into(),
        pool: pool.into(),
        resources: names.resources(&offering.resources),
        capacity: names.resources(&offering.capacity),
        labels: names.labels(&labels),
        instance_type: names.value(&offering.instance_type),
        ..offering.clone()
    };
    if let Some(node) = &mut new.node {
        node.taints = node.taints.iter().map(|taint| names.taint(taint)).collect();
        node.startup_taints = node.startup_taints.iter().map(|taint| names.taint(taint)).collect();
        let attach_limits = node.attach_limits.iter();
        node.attach_limits =
            attach_limits.map(|(driver, &limit)| (names.of("driver", driver).into(), limit)).collect();
    }
    new
}
