//! Chooses the offerings (kinds of machine) with which a savings estimate works. Many NodePools have hundreds of
//! thousands, which would not fit in memory, and of which the estimate would launch only a few.

use crate::clock::now;
use ostler_config::WorkloadConfig;
use ostler_model::kube::{Cluster, INSTANCE_TYPE, ZONE};
use ostler_model::{LabelInterner, Observed, Offering, OfferingId, WorkloadState};
use ostler_planner::Snapshot;
use ostler_savings::{Restriction, machine_class};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Up to this many offerings take about 50 MiB, and are all used.
const UNNARROWED_MAX: usize = 20_000;

/// The workload's offerings. Of very many, only those are returned that describe a node of the cluster, or that the
/// planner could choose for its pods.
pub fn offerings_for_estimate(config: &WorkloadConfig, cluster: &Arc<Cluster>) -> Vec<Offering> {
    let pools = config.expansion.expanded_pools().values();
    if pools.map(|pool| pool.selection().types().len()).sum::<usize>() <= UNNARROWED_MAX {
        return config.all_offerings().collect();
    }

    // An offering may leave the zone to the provider, so each type is also noted without one.
    let mut running: BTreeSet<(&str, Option<&str>)> = BTreeSet::new();
    for node in &cluster.nodes {
        let Some(instance_type) = node.labels.get(INSTANCE_TYPE) else { continue };
        running.insert((instance_type, node.labels.get(ZONE).map(|zone| &**zone)));
        running.insert((instance_type, None));
    }

    let mut offerings = Vec::new();
    for configured in &config.offerings {
        let Some(pool) = config.expansion.pool_of(&configured.offering) else {
            offerings.push(configured.offering.clone());
            continue;
        };
        let all = pool.offerings();
        let shortlisted = shortlist_by_machine_class(&all, config, cluster);
        let mut interner = LabelInterner::default();
        for mut offering in all {
            let zone = offering.labels.get(ZONE).map(|zone| &**zone);
            if shortlisted.contains(&offering.id) || running.contains(&(&offering.instance_type, zone)) {
                offering.labels = interner.intern(&offering.labels);
                if let Some(node) = offering.node_mut() {
                    node.provider_labels = interner.intern(&node.provider_labels);
                }
                offerings.push(offering);
            }
        }
    }
    offerings
}

/// The offerings that no cheaper one of the same machine class can replace. The estimate keeps each pod on its class,
/// such as on-demand x86, so a spot offering must not displace an on-demand one.
fn shortlist_by_machine_class(
    offerings: &[Offering],
    config: &WorkloadConfig,
    cluster: &Arc<Cluster>,
) -> BTreeSet<OfferingId> {
    let mut by_class: BTreeMap<String, Vec<Offering>> = BTreeMap::new();
    for offering in offerings {
        by_class
            .entry(machine_class(offering, &Restriction::MACHINE_CLASS))
            .or_default()
            .push(offering.clone());
    }

    let at = now();
    let state = WorkloadState { cluster: Some(cluster.clone()), ..WorkloadState::default() };
    let mut snapshot = Snapshot {
        now: at,
        workload: config.id.clone(),
        policy: config.policy.clone(),
        offerings: Vec::new(),
        state: Some(Observed { at, result: Ok(state) }),
        listings: Default::default(),
        reports: Vec::new(),
        instances: Vec::new(),
        memory: Default::default(),
        last_search: None,
    };
    let mut shortlisted = BTreeSet::new();
    for offerings in by_class.into_values() {
        snapshot.offerings = offerings;
        shortlisted.extend(snapshot.shortlisted().offerings.iter().map(|offering| offering.id.clone()));
    }
    shortlisted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;
    use ostler_model::kube::KubeNode;

    #[test]
    fn of_many_offerings_those_of_nodes_and_the_cheapest_of_each_class_stay() {
        let requirements = "[{key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}, \
                            {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}]";
        let pool = |number| format!("p{number}: {{provider: k, max: 9, requirements: {requirements}}}");
        let pools = Vec::from_iter((0..4).map(pool)).join(", ");
        let text = format!(
            "workloads: {{w: {{kind: kubernetes, pools: {{{pools}}}}}}}\nproviders: {{k: {{type: kwok}}}}"
        );
        let node = KubeNode {
            id: "node".into(),
            labels: [(INSTANCE_TYPE.into(), "m5.8xlarge".into()), (ZONE.into(), "b".into())].into(),
            taints: Vec::new(),
            unschedulable: false,
            allocatable: Default::default(),
            attach_limits: Default::default(),
            features: Default::default(),
            ready: true,
            ready_since: now(),
            created_at: now(),
            draining: false,
            protection_reason: None,
        };
        let cluster = Arc::new(Cluster { nodes: vec![node], ..Cluster::default() });

        let offerings = offerings_for_estimate(&configuration(&text).workloads[0], &cluster);
        assert!(offerings.len() < UNNARROWED_MAX / 4, "{}", offerings.len());
        assert!(offerings.iter().any(|offering| offering.id.as_str() == "p3/m5.8xlarge-on-demand-b"));
        let class = |offering| machine_class(offering, &Restriction::MACHINE_CLASS);
        let classes = BTreeSet::from_iter(offerings.iter().map(class));
        assert_eq!(
            classes.len(),
            8,
            "two capacity types and two architectures, burstable or not: {classes:?}"
        );
    }
}
