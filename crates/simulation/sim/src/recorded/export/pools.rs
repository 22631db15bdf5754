//! Writes the settings and pools of a recorded cluster for an exported simulator scenario. A recorded pool may have
//! several offerings (kinds of machine), and each of them becomes a pool of its own.
//!
//! The input is a [`ReplayCase`]: a recording, with the configuration under which it is replayed. Names are replaced
//! with aliases, so that users can share the scenario. What a scenario cannot reproduce is added to `writer.left_out`,
//! a list for the user.

use super::ScenarioWriter;
use super::names::Aliases;
use crate::environment::START;
use crate::recorded::case::ReplayCase;
use crate::recorded::events::whole_seconds;
use crate::recorded::timing::saturating_sub;
use ostler_config::scenario::write_workload;
use ostler_model::kube::{ARCH, DrainBudget, KubePolicy, node_labels};
use ostler_model::{Millis, Offering, OfferingId, Policy, Pool, Timestamp, WorkloadPolicy};
use std::collections::BTreeMap;

/// How long a scenario's provider itself takes to start a machine.
const PROVIDER_BOOT_TIME: Millis = Millis::secs(2);

/// A workload's entry under `workloads:`.
pub(super) struct WorkloadSection {
    pub(super) text: String,
    /// The name of the pool that stands for each offering.
    pub(super) pool_names: BTreeMap<OfferingId, String>,
}

/// Writes the section of the workload `name`. The scenario begins at the recorded time `start`.
pub(super) fn write_section(
    name: &str,
    case: &ReplayCase<'_>,
    start: Timestamp,
    writer: &mut ScenarioWriter,
) -> WorkloadSection {
    // Leave out the offerings that can launch nothing: that of the Ray head, and the `former` ones, which recorded
    // nodes had but the configuration lacks.
    let mut offerings = Vec::new();
    for (index, offering) in case.fleet.offerings.iter().enumerate() {
        let is_only_for_the_head = offering.max == 0 && Some(&offering.id) == case.policy.head_pool();
        if !is_only_for_the_head && !case.fleet.former.contains(&index) {
            offerings.push(offering);
        }
    }
    // The scenario begins with empty pools, even if the recording began with nodes in them.
    if case.compared_nodes().any(|member| member.node.is_initial) {
        writer.left_out.insert("the nodes that existed at the start");
    }
    note_unrecorded_settings(case, &offerings, writer);

    // The recorded time until a node is ready includes the time that the scenario's provider takes.
    let boot = whole_seconds(saturating_sub(case.history.timing.startup_time(), PROVIDER_BOOT_TIME));
    let mut pools = Vec::new();
    let mut pool_names = BTreeMap::new();
    for &offering in &offerings {
        let mut aliased = with_aliases(offering, &mut writer.names);
        // Only the first offering of a pool gets the minimum that they share.
        let first_of_pool = offerings.iter().find(|other| other.pool.name == offering.pool.name);
        if first_of_pool.is_some_and(|first| first.id == offering.id) {
            aliased.min = aliased.min.max(offering.pool.min);
        }
        writer.providers.insert(aliased.pool.provider.to_string());
        pool_names.insert(offering.id.clone(), aliased.id.to_string());
        pools.push((aliased, boot));
    }

    let mut policy = per_offering_policy(&case.policy, &offerings);
    limit_total_workers(&mut policy, &offerings, writer);
    shift_windows(&mut policy, start);
    // The policy of a replay has no `idle_stop`, so take that setting from the recording.
    if let (WorkloadPolicy::Ray(ray), Some(setup)) = (&mut policy.workload, &case.history.setup) {
        ray.idle_stop = setup.policy.ray().and_then(|recorded| recorded.idle_stop);
    }

    let written = write_workload(name, &writer.names.policy(&policy), &pools);
    writer.left_out.extend(written.left_out);
    WorkloadSection { text: written.text, pool_names }
}

/// Notes the settings that a recording does not show, or that a scenario cannot use.
fn note_unrecorded_settings(case: &ReplayCase<'_>, offerings: &[&Offering], writer: &mut ScenarioWriter) {
    let policy = &case.policy;
    // A recording has only the minimum that was in force, so a schedule hides the configured one.
    let has_unknown_min = |offering: &&Offering| {
        let times = [case.history.start, case.history.end];
        offering.min.max(offering.pool.min) == 0
            && times.iter().all(|&at| policy.scheduled_min(offering, at).is_some())
    };
    if offerings.iter().any(has_unknown_min) {
        writer.left_out.insert("the `min` of a pool, if its schedule applied during the whole recording");
    }

    let Some(kube) = policy.kubernetes() else { return };
    writer.left_out.insert("`batch`, and of `drain` all but `timeout`, because recordings lack them");
    if kube.schedulers != KubePolicy::default().schedulers {
        writer.left_out.insert("`schedulers`; all pods use the default scheduler here");
    }
}

/// Shifts the time windows of schedules and budgets by as much as the events are shifted, since the clock of every
/// scenario begins at [`START`].
fn shift_windows(policy: &mut Policy, start: Timestamp) {
    for entry in &mut policy.schedule {
        entry.window = entry.window.shifted(start, START);
    }
    if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
        // A budget in a file has one window, so each occurrence of a cron schedule needs a budget of its own.
        for budget in std::mem::take(&mut kube.drain_budgets) {
            let shifted = budget.windows.iter().flat_map(|window| window.shifted_weekly(start, START));
            for window in shifted {
                kube.drain_budgets.push(DrainBudget { windows: vec![window], ..budget.clone() });
            }
            if budget.windows.is_empty() {
                kube.drain_budgets.push(budget);
            }
        }
    }
}

/// Rewrites the settings that name a pool whose `requirements` select its offerings from the instance type catalogue,
/// since each of those offerings becomes a pool. All of them get the pool's start timeout, its scale-down rules and
/// Ray's `reserved` setting. Only one gets its headroom (spare capacity) and its scheduled minimum, which would
/// otherwise multiply.
fn per_offering_policy(policy: &Policy, all_offerings: &[&Offering]) -> Policy {
    let offerings = || all_offerings.iter().filter(|offering| offering.is_from_catalogue());
    let mut policy = policy.clone();
    for offering in offerings() {
        if let Some(&timeout) = policy.start_timeouts.get(offering.pool.name.as_str()) {
            policy.start_timeouts.insert((&offering.id).into(), timeout);
        }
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
                if let Some(rules) = kube.rules(&offering.id).cloned() {
                    kube.pools.insert((&offering.id).into(), rules);
                }
            }
            &mut kube.headroom
        }
    };

    for headroom in headroom {
        let fits = |offering: &Offering| {
            headroom.shape.iter().all(|(name, amount)| offering.resources.get(name) >= amount)
        };
        if let Some(offering) = offerings().find(|offering| headroom.pool.selects(offering) && fits(offering))
        {
            headroom.pool = offering.id.as_str().into();
        }
    }
    policy
}

/// Turns the maximums that offerings share into one maximum of the whole workload, which is all that the scenario can
/// have. For example, three offerings that share a maximum of 10 become three pools that would allow 30 together, so
/// the workload gets a `max_workers` of 10.
fn limit_total_workers(policy: &mut Policy, offerings: &[&Offering], writer: &mut ScenarioWriter) {
    let mut max_by_pool: BTreeMap<&str, u32> = BTreeMap::new();
    for offering in offerings {
        let max = max_by_pool.entry(offering.pool.name.as_str()).or_default();
        *max = max.saturating_add(offering.max).min(offering.pool.max.unwrap_or(u32::MAX));
    }

    let total = max_by_pool.values().copied().fold(0, u32::saturating_add);
    let total_without_sharing = offerings.iter().map(|offering| offering.max).fold(0, u32::saturating_add);
    if total == total_without_sharing {
        return;
    }
    policy.max_workers = Some(policy.max_workers.map_or(total, |max| max.min(total)));
    if max_by_pool.len() > 1 {
        writer.left_out.insert("the maximum of each pool with several offerings; only their sum is kept");
    }
}

/// A copy of the offering with aliases for all names, in a pool of its own that is named after the offering.
fn with_aliases(offering: &Offering, names: &mut Aliases) -> Offering {
    let mut labels = offering.labels.clone();
    // The alias of the instance type no longer implies the architecture.
    if let Some(arch) =
        node_labels(offering).get(ARCH).filter(|arch| offering.node.is_some() && &***arch != "amd64")
    {
        labels.insert(ARCH.into(), arch.clone());
    }

    let name = names.pool(&(&offering.id).into());
    let provider = names.alias("provider", offering.pool.provider.as_str()).into();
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
    if let Some(node) = new.node_mut() {
        node.taints = node.taints.iter().map(|taint| names.taint(taint)).collect();
        node.startup_taints = node.startup_taints.iter().map(|taint| names.taint(taint)).collect();
        let attach_limits = node.attach_limits.iter();
        node.attach_limits =
            attach_limits.map(|(driver, &limit)| (names.alias("driver", driver).into(), limit)).collect();
    }
    new
}
