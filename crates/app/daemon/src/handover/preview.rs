//! What a takeover in place would lead to. It is found by planning for a copy of the cluster in which it has happened.

use super::WORDS;
use ostler_catalogue::Live;
use ostler_config::{Configuration, ProviderConfig, WorkloadConfig};
use ostler_lifecycle::StateName;
use ostler_model::kube::{
    Adoption, CONVERTED_FROM, INSTANCE_TYPE, KubeNode, NODE_POOL, Preview, Prospect, Takeover,
};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Millis, NodeKind, Offering, OfferingId, ProviderId, Quantity,
};
use ostler_planner::{InstanceReport, Report, Snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The annotations of a node hold 256 KiB.
const NODES_MAX: usize = 250;
const REASON_MAX: usize = 200;

pub(super) fn of(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, Live>,
    takeover: &Takeover,
) -> Option<Preview> {
    let workload = config.workloads.iter().find(|one| one.id == snapshot.workload)?;
    let candidates = candidates(snapshot, workload, takeover)?;

    // A type that is not sold at the moment becomes an offering once it has a machine.
    let widened =
        workload.expanded(prices, &candidates.iter().flat_map(|(_, ids)| ids.first().cloned()).collect());
    let sold = by_id(snapshot.offerings.iter());
    let known =
        by_id(widened.offerings.iter().map(|one| &one.offering).filter(|one| !one.resources.0.is_empty()));

    let listed = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let mut fleet: Vec<&Offering> = listed.filter_map(|machine| sold.get(&machine.pool).copied()).collect();
    let mut copy = snapshot.clone();
    let mut adoptions = BTreeMap::new();
    let mut nodes = BTreeMap::new();

    for (node, ids) in &candidates {
        let found =
            [&sold, &known].into_iter().find_map(|all| ids.iter().find_map(|id| all.get(id).copied()));
        let Some((offering, site)) = found.and_then(|offering| Some((offering, site(config, offering)?)))
        else {
            let instance_type = node.labels.get(INSTANCE_TYPE).map_or("unknown", |name| name);
            let why = format!("no offering has its type ({instance_type}), zone, capacity type and labels");
            nodes.insert(node.id.clone(), Prospect::Refused(why));
            continue;
        };

        fleet.push(offering);
        let is_followed =
            config.following.as_ref().is_some_and(|following| following.workload == workload.id);
        if let Some(bound) = exceeded(snapshot, &fleet, offering, is_followed) {
            fleet.pop();
            nodes.insert(node.id.clone(), Prospect::Refused(format!("it would exceed {bound}")));
            continue;
        }

        add_machine(&mut copy, node, offering);
        adoptions.insert(
            &node.id,
            Adoption { site, workload: workload.id.clone(), offering: offering.id.clone() },
        );
    }

    let report = settled(copy);
    for (node, record) in report.instances.iter().filter_map(|record| Some((record.node.as_ref()?, record))) {
        nodes.insert(
            node.clone(),
            Prospect::Managed { adoption: adoptions.remove(node), removal: removal(&report, record) },
        );
    }
    // Ostler would take these for machines that fail to start.
    for node in adoptions.into_keys() {
        nodes.insert(
            node.clone(),
            Prospect::Refused("it is not ready, or lacks a resource that its pool declares".to_owned()),
        );
    }

    nodes.retain(|node, _| Some(node) > takeover.after.as_ref());
    Some(Preview { has_more: nodes.len() > NODES_MAX, nodes: nodes.into_iter().take(NODES_MAX).collect() })
}

/// The nodes of the NodePools that no provider lists yet, each with the offerings that it may be. The oldest come first, so
/// that the same ones are within the maximums when the question is repeated.
fn candidates<'s>(
    snapshot: &'s Snapshot,
    workload: &WorkloadConfig,
    takeover: &Takeover,
) -> Option<Vec<(&'s KubeNode, Vec<OfferingId>)>> {
    let listed = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let ours: BTreeSet<&str> = listed.filter_map(|machine| machine.joined_as.as_deref()).collect();

    let candidate = |node: &'s KubeNode| {
        let node_pool = [NODE_POOL, CONVERTED_FROM]
            .into_iter()
            .find_map(|key| takeover.node_pools.get(&**node.labels.get(key)?))?;
        (!ours.contains(node.id.as_str())).then(|| (node, workload.possible_offerings(node_pool, node)))
    };
    let mut all: Vec<_> = snapshot.kubernetes()?.1.nodes.iter().filter_map(candidate).collect();
    all.sort_by_key(|(node, _)| node.created_at);
    Some(all)
}

fn by_id<'o>(offerings: impl Iterator<Item = &'o Offering>) -> BTreeMap<&'o OfferingId, &'o Offering> {
    offerings.map(|offering| (&offering.id, offering)).collect()
}

fn site(config: &Configuration, offering: &Offering) -> Option<String> {
    let ProviderConfig::NodeClaims(provider) = config.providers.get(&offering.pool.provider)? else {
        return None;
    };
    Some(provider.site.clone())
}

/// The setting that does not allow so many machines.
fn exceeded(
    snapshot: &Snapshot,
    fleet: &[&Offering],
    newest: &Offering,
    is_followed: bool,
) -> Option<String> {
    let pool = &newest.pool;
    let members: Vec<_> = fleet.iter().filter(|one| one.pool.name == pool.name).collect();
    let alike = members.iter().filter(|one| one.id == newest.id).count();

    if snapshot.policy.max_workers.is_some_and(|max| fleet.len() > max as usize) {
        return Some("`max_nodes`".to_owned());
    }
    if alike > newest.max as usize || pool.max.is_some_and(|max| members.len() > max as usize) {
        return Some(format!("`max` of pool {}", pool.name));
    }

    // The limits are those that the node has had under Karpenter, where they only stop launches too.
    if is_followed {
        return None;
    }
    let total = |name: &str| {
        members.iter().map(|one| one.capacity.get(name).max(one.resources.get(name))).sum::<Quantity>()
    };
    let (resource, _) = pool.limits.iter().find(|(name, most)| total(name) > *most)?;
    Some(format!("the limit on {resource} of pool {}", pool.name))
}

fn add_machine(copy: &mut Snapshot, node: &KubeNode, offering: &Offering) {
    let id = CloudId::new(node.id.as_str());
    if copy.offerings.iter().all(|one| one.id != offering.id) {
        copy.offerings.push(offering.clone());
    }

    let state = copy.state.as_mut().and_then(|observed| observed.result.as_mut().ok());
    if let Some(seen) =
        state.and_then(|state| Arc::make_mut(&mut state.nodes).iter_mut().find(|one| one.id == node.id))
    {
        seen.cloud = Some(id.clone());
    }

    let Some(Ok(listed)) = copy.listings.get_mut(&offering.pool.provider).map(|listing| &mut listing.result)
    else {
        return;
    };
    listed.push(CloudInstance {
        id,
        workload: copy.workload.clone(),
        pool: offering.id.clone(),
        launched_for: None,
        kind: NodeKind::Worker,
        phase: CloudPhase::Running,
        created_at: Some(node.created_at),
        address: String::new(),
        notice: None,
        slice: None,
        in_named_group: true,
        joined_as: Some(node.id.to_string()),
        cannot_end: None,
        outdated: None,
    });
}

/// The first plan adopts the machines. Only the second can judge their nodes.
fn settled(mut copy: Snapshot) -> Report {
    let first = ostler_planner::plan(&copy);
    let records = copy.instances.drain(..).chain(first.changed).map(|record| (record.serial(), record));
    copy.instances = records.collect::<BTreeMap<_, _>>().into_values().collect();
    copy.memory = first.memory.unwrap_or(copy.memory);
    copy.reports.clear();

    copy.now = copy.now + Millis(1);
    copy.state.iter_mut().for_each(|observed| observed.at = copy.now);
    ostler_planner::plan(&copy).report
}

fn removal(report: &Report, record: &InstanceReport) -> Option<String> {
    let why = match record.goes_at {
        Some(at) => format!("unneeded, in about {}", Millis::secs(at.since(report.at).0.div_ceil(1000))),
        None => {
            let reason = record.reason.as_ref()?;
            (record.state != StateName::Running || reason.foretells_removal())
                .then(|| reason.text(WORDS, report.at))?
        }
    };
    Some(why.chars().take(REASON_MAX).collect())
}
