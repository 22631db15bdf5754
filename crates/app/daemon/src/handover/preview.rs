//! Predicts the result of `ostler handover --in-place`, in which Ostler adopts Karpenter's nodes instead of replacing
//! them.
//!
//! A [`Takeover`] names the NodePools concerned. Each of their nodes is matched with an *offering*, one of the kinds of
//! machine that Ostler's pools can launch, and is added to a copy of the planner's input (the snapshot) as one of
//! Ostler's machines. Planning for that copy then shows which nodes Ostler would keep, and which it would remove or
//! replace.

use super::VOCABULARY;
use ostler_catalogue::LiveSource;
use ostler_config::{Configuration, ProviderConfig, WorkloadConfig};
use ostler_lifecycle::StateName;
use ostler_model::kube::{
    Adoption, CONVERTED_FROM, INSTANCE_TYPE, KubeNode, NODE_POOL, Takeover, TakeoverOutcome, TakeoverPreview,
};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Millis, NodeId, NodeKind, Observed, Offering, OfferingId, Price,
    ProviderId, Quantity,
};
use ostler_planner::{InstanceReport, Reason, Report, Snapshot};
use ostler_wire::{NodePreview, PreviewVerdict};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most nodes in one page of a preview. The response must fit into the 256 KiB of a node's annotations.
const NODES_PER_PAGE: usize = 250;
/// The most characters of the reason why a node would be removed.
const REASON_CHARS_MAX: usize = 200;

/// A node of Karpenter that Ostler could adopt.
struct Candidate<'s> {
    node: &'s KubeNode,
    /// The ids that the node's offering could have, the best match first. Not all of them exist.
    offering_ids: Vec<OfferingId>,
}

/// What became of Karpenter's nodes in a simulated takeover.
struct Simulated {
    /// The plan for the cluster after the takeover.
    report: Report,
    /// The nodes that were added as Ostler's machines.
    adoptions: BTreeMap<NodeId, Adoption>,
    /// The nodes that Ostler cannot adopt, each with the reason.
    refusals: BTreeMap<NodeId, String>,
}

/// Returns one page of the preview of a takeover: what would become of each node after `takeover.after`. `None` if the
/// workload is no longer configured, or its cluster could not be observed.
pub(super) fn simulate_takeover(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, LiveSource>,
    takeover: &Takeover,
) -> Option<TakeoverPreview> {
    let Simulated { report, mut adoptions, refusals } = simulate(snapshot, config, prices, takeover)?;

    let mut outcomes = BTreeMap::new();
    for record in &report.instances {
        let Some(node) = &record.node else { continue };
        let outcome = TakeoverOutcome::Managed {
            adoption: adoptions.remove(node),
            removal: removal_text(&report, record),
        };
        outcomes.insert(node.clone(), outcome);
    }
    // A refused node can still have a record from before it was given back to Karpenter. That does not make it
    // Ostler's, and the command would wait in vain for it to become adoptable.
    for (node, why) in refusals {
        outcomes.insert(node, TakeoverOutcome::Refused(why));
    }

    if let Some(last_of_previous_page) = &takeover.after {
        outcomes.retain(|node, _| node > last_of_previous_page);
    }
    Some(TakeoverPreview {
        has_more: outcomes.len() > NODES_PER_PAGE,
        nodes: outcomes.into_iter().take(NODES_PER_PAGE).collect(),
    })
}

/// Returns what would become of each of Karpenter's nodes in a takeover, in the form of the status document. `None` if
/// the workload is no longer configured, or its cluster could not be observed.
pub(super) fn preview_nodes(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, LiveSource>,
    takeover: &Takeover,
) -> Option<BTreeMap<NodeId, NodePreview>> {
    let Simulated { report, adoptions, mut refusals } = simulate(snapshot, config, prices, takeover)?;

    let mut previews = BTreeMap::new();
    for record in &report.instances {
        let Some(node) = record.node.as_ref().filter(|node| adoptions.contains_key(*node)) else { continue };
        let verdict = match removal_reason(record) {
            Some(reason) => PreviewVerdict::Removed { reason: reason.clone() },
            None => PreviewVerdict::Kept { reason: record.reason.clone() },
        };
        let pool = record.offering.presumed_pool().to_owned();
        previews
            .insert(node.clone(), NodePreview { pool, price: report.price_of(&record.offering), verdict });
    }

    let (_, cluster) = snapshot.kubernetes()?;
    for node in &cluster.nodes {
        if let Some(why) = refusals.remove(&node.id) {
            let pool = node_pool_of(node, takeover).cloned().unwrap_or_default();
            let verdict = PreviewVerdict::Refused { why };
            previews.insert(node.id.clone(), NodePreview { pool, price: Price::ZERO, verdict });
        }
    }
    Some(previews)
}

/// Adopts the nodes of the takeover's NodePools in a copy of the snapshot, and plans for that copy.
fn simulate(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, LiveSource>,
    takeover: &Takeover,
) -> Option<Simulated> {
    let workload = config.workloads.iter().find(|workload| workload.id == snapshot.workload)?;
    let candidates = find_candidates(snapshot, workload, takeover)?;
    let follows_node_pools =
        config.following.as_ref().is_some_and(|following| following.workload == workload.id);

    // An instance type that is not available for launches at the moment still becomes an offering once it has a
    // machine. So also compute the offerings that the workload would have with the candidates' machines.
    let best_ids =
        candidates.iter().filter_map(|candidate| candidate.offering_ids.first().cloned()).collect();
    let expanded = workload.expanded(prices, &best_ids);
    let current_offerings = index_by_id(snapshot.offerings.iter());
    let possible_ids: BTreeSet<&OfferingId> =
        candidates.iter().flat_map(|candidate| &candidate.offering_ids).collect();
    let possible: Vec<Offering> =
        possible_ids.into_iter().filter_map(|id| Some(expanded.offering(id)?.offering)).collect();
    let future_offerings = index_by_id(possible.iter().filter(|offering| !offering.resources.0.is_empty()));

    // The fleet has the offering of each machine that Ostler manages, including the nodes adopted so far.
    let mut fleet: Vec<&Offering> = listed_machines(snapshot)
        .filter_map(|machine| current_offerings.get(&machine.offering).copied())
        .collect();
    let mut simulated = snapshot.clone();
    let mut adoptions = BTreeMap::new();
    let mut refusals = BTreeMap::new();

    // Adopt each node that matches an offering and stays within the maximums.
    for Candidate { node, offering_ids } in &candidates {
        let offering = first_match(&current_offerings, offering_ids)
            .or_else(|| first_match(&future_offerings, offering_ids));
        let site = offering.and_then(|offering| node_claims_site(config, offering));
        let (Some(offering), Some(site)) = (offering, site) else {
            let instance_type = node.labels.get(INSTANCE_TYPE).map_or("unknown", |name| name);
            let why = format!("no offering has its type ({instance_type}), zone, capacity type and labels");
            refusals.insert(node.id.clone(), why);
            continue;
        };

        fleet.push(offering);
        if let Some(limit) = exceeded_limit(snapshot, &fleet, offering, follows_node_pools) {
            fleet.pop();
            refusals.insert(node.id.clone(), format!("it would exceed {limit}"));
            continue;
        }

        add_machine(&mut simulated, node, offering);
        adoptions.insert(
            node.id.clone(),
            Adoption { site, workload: workload.id.clone(), offering: offering.id.clone() },
        );
    }

    // The planner creates an instance record for each machine that it manages. It has not matched the remaining nodes
    // with their machines, and would treat those as failing to start.
    let report = plan_twice(simulated);
    let managed: BTreeSet<&NodeId> =
        report.instances.iter().filter_map(|record| record.node.as_ref()).collect();
    for node in adoptions.keys().filter(|node| !managed.contains(node)) {
        let why = "it is not ready, or lacks a resource that its pool declares";
        refusals.insert(node.clone(), why.to_owned());
    }
    Some(Simulated { report, adoptions, refusals })
}

/// The node's NodePool, if the takeover includes it. Either of two labels can name the NodePool.
fn node_pool_of<'t>(node: &KubeNode, takeover: &'t Takeover) -> Option<&'t String> {
    [NODE_POOL, CONVERTED_FROM].into_iter().find_map(|key| takeover.node_pools.get(&**node.labels.get(key)?))
}

/// The nodes of the takeover's NodePools that none of Ostler's providers lists yet. The oldest come first, so that the
/// same nodes fit within the maximums when the request is repeated.
fn find_candidates<'s>(
    snapshot: &'s Snapshot,
    workload: &WorkloadConfig,
    takeover: &Takeover,
) -> Option<Vec<Candidate<'s>>> {
    let own_nodes: BTreeSet<&str> =
        listed_machines(snapshot).filter_map(|machine| machine.joined_as.as_deref()).collect();
    let (_, cluster) = snapshot.kubernetes()?;

    let mut candidates = Vec::new();
    for node in cluster.nodes.iter().filter(|node| !own_nodes.contains(node.id.as_str())) {
        if let Some(node_pool) = node_pool_of(node, takeover) {
            candidates.push(Candidate { node, offering_ids: workload.possible_offerings(node_pool, node) });
        }
    }
    candidates.sort_by_key(|candidate| candidate.node.created_at);
    Some(candidates)
}

/// The machines in all successful listings of a snapshot.
fn listed_machines(snapshot: &Snapshot) -> impl Iterator<Item = &CloudInstance> {
    snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten())
}

fn index_by_id<'o>(offerings: impl Iterator<Item = &'o Offering>) -> BTreeMap<&'o OfferingId, &'o Offering> {
    offerings.map(|offering| (&offering.id, offering)).collect()
}

/// The offering of the first of `ids` that is in `offerings`.
fn first_match<'o>(
    offerings: &BTreeMap<&'o OfferingId, &'o Offering>,
    ids: &[OfferingId],
) -> Option<&'o Offering> {
    ids.iter().find_map(|id| offerings.get(id).copied())
}

/// The `site`, the name with which an offering's provider tags its NodeClaims. `None` if the provider is of another
/// type, and so cannot adopt a node of Karpenter.
fn node_claims_site(config: &Configuration, offering: &Offering) -> Option<String> {
    let ProviderConfig::NodeClaims(provider) = config.providers.get(&offering.pool.provider)? else {
        return None;
    };
    Some(provider.site.clone())
}

/// Names the setting that `fleet` exceeds now that it includes a machine of the offering `added`. `None` if it exceeds
/// none.
fn exceeded_limit(
    snapshot: &Snapshot,
    fleet: &[&Offering],
    added: &Offering,
    follows_node_pools: bool,
) -> Option<String> {
    let pool = &added.pool;
    let in_pool: Vec<_> = fleet.iter().filter(|offering| offering.pool.name == pool.name).collect();
    let count_in_offering = in_pool.iter().filter(|offering| offering.id == added.id).count();

    if snapshot.policy.max_workers.is_some_and(|max| fleet.len() > max as usize) {
        return Some("`max_nodes`".to_owned());
    }
    if count_in_offering > added.max as usize || pool.max.is_some_and(|max| in_pool.len() > max as usize) {
        return Some(format!("`max` of pool {}", pool.name));
    }

    // If the pools come from the NodePools, the node has had the same resource limits under Karpenter. There, too, they
    // only prevent launches, so they do not prevent the adoption.
    if follows_node_pools {
        return None;
    }
    let total = |resource: &str| -> Quantity {
        in_pool
            .iter()
            .map(|offering| offering.capacity.get(resource).max(offering.resources.get(resource)))
            .sum()
    };
    let (resource, _) = pool.limits.iter().find(|(resource, limit)| total(resource) > *limit)?;
    Some(format!("the limit on {resource} of pool {}", pool.name))
}

/// Changes a copy of a snapshot as if the offering's provider listed a running machine for `node`.
fn add_machine(snapshot: &mut Snapshot, node: &KubeNode, offering: &Offering) {
    let id = CloudId::new(node.id.as_str());
    if snapshot.offerings.iter().all(|existing| existing.id != offering.id) {
        snapshot.offerings.push(offering.clone());
    }

    // Link the observed node to the new machine. `cloud` is the provider's id of a node's machine.
    if let Some(Observed { result: Ok(state), .. }) = &mut snapshot.state
        && let Some(observed) =
            Arc::make_mut(&mut state.nodes).iter_mut().find(|observed| observed.id == node.id)
    {
        observed.cloud = Some(id.clone());
    }

    let Some(Observed { result: Ok(machines), .. }) = snapshot.listings.get_mut(&offering.pool.provider)
    else {
        return;
    };
    machines.push(CloudInstance {
        id,
        workload: snapshot.workload.clone(),
        offering: offering.id.clone(),
        launched_for: None,
        kind: NodeKind::Worker,
        phase: CloudPhase::Running,
        created_at: Some(node.created_at),
        address: String::new(),
        notice: None,
        slice: None,
        // This counts as proof that the machine belongs to this cluster.
        in_named_group: true,
        joined_as: Some(node.id.to_string()),
        termination_blocker: None,
        outdated: None,
    });
}

/// Returns the report of the second of two consecutive plans. The first plan only creates instance records for the new
/// machines; the second can decide whether their nodes are needed.
fn plan_twice(mut snapshot: Snapshot) -> Report {
    // The last search for savings did not consider the nodes that are taken over, so these plans search by themselves.
    snapshot.last_search = None;

    // Apply the first plan as a commit would. A changed record replaces the one with the same key, its `serial`.
    // `memory` is the state that the planner keeps between plans.
    let first_plan = ostler_planner::plan(&snapshot);
    let mut records = BTreeMap::new();
    for record in snapshot.instances.drain(..).chain(first_plan.changed) {
        records.insert(record.serial(), record);
    }
    snapshot.instances = records.into_values().collect();
    snapshot.memory = first_plan.memory.unwrap_or(snapshot.memory);
    snapshot.reports.clear();

    // Pretend that the cluster was observed again after that commit.
    snapshot.now = snapshot.now + Millis(1);
    if let Some(observed) = &mut snapshot.state {
        observed.at = snapshot.now;
    }
    ostler_planner::plan(&snapshot).report
}

/// Why Ostler would remove or replace the node of a record. `None` if it would keep the node.
fn removal_reason(record: &InstanceReport) -> Option<&Reason> {
    let reason = record.reason.as_ref()?;
    (record.state != StateName::Running || reason.is_awaiting_removal()).then_some(reason)
}

/// The [`removal_reason`] as a short text, with the time until the removal if that is known.
fn removal_text(report: &Report, record: &InstanceReport) -> Option<String> {
    let why = if let Some(removal_at) = record.removal_at {
        format!("unneeded, in {} at the earliest", Millis::secs(removal_at.since(report.at).0.div_ceil(1000)))
    } else {
        removal_reason(record)?.text(VOCABULARY, report.at)
    };
    Some(why.chars().take(REASON_CHARS_MAX).collect())
}
