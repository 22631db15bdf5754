//! Describes each record, and each node without a record, as a machine for `scaling::kubernetes`.

use super::bounces::RecentMoves;
use super::repair::Broken;
use super::{failed_drains, learn};
use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::steps::scale::trials;
use crate::supply::minimum;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PoolRules};
use ostler_model::{
    ChangeIx, EndCause, InstanceId, NodeId, Offering, OfferingId, OfferingIx, PoolName, Price, Timestamp,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::problem::{Keep, Machine, OfferingOption};

/// A record that is not final, with its offering and its node.
struct Located<'a> {
    instance: &'a Instance,
    offering: Option<OfferingIx>,
    /// The settings of its pool, if the pool has its own.
    rules: Option<&'a PoolRules>,
    /// A position in [`Cluster::nodes`].
    node: Option<usize>,
    stage: Stage,
}

/// What the descriptions of all machines share.
struct Context<'a, 'd> {
    draft: &'a Draft<'d>,
    policy: &'a KubePolicy,
    cluster: &'a Cluster,
    offerings: &'a [OfferingOption],
    broken: &'a Broken,
    recent_moves: RecentMoves<'a>,
    /// Why the pools that are in a rollout keep their nodes.
    rollouts: BTreeMap<&'a PoolName, Keep>,
    /// The replacement in progress that removes a node.
    old_in: BTreeMap<&'a NodeId, ChangeIx>,
    /// The replacement in progress that has launched a machine.
    new_in: BTreeMap<&'a InstanceId, ChangeIx>,
}

/// Returns the machines, and the record of each. Ostler's own come first, the oldest at the front.
pub(super) fn describe(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    offerings: &[OfferingOption],
    broken: &Broken,
) -> (Vec<Machine>, Vec<Option<Serial>>) {
    let records = locate(draft, policy, cluster, offerings);
    let managed: BTreeSet<usize> = records.iter().filter_map(|record| record.node).collect();
    let unmanaged: Vec<usize> = (0..cluster.nodes.len()).filter(|node| !managed.contains(node)).collect();

    let mut old_in = BTreeMap::new();
    let mut new_in = BTreeMap::new();
    for (index, change) in ChangeIx::enumerate(&draft.memory.kube.changes) {
        if change.is_replacement() {
            old_in.extend(change.old.iter().map(|node| (node, index)));
            new_in.extend(change.new.iter().map(|instance| (instance, index)));
        }
    }

    let unmanaged_stages = unmanaged.iter().map(|&node| unmanaged_stage(cluster, &cluster.nodes[node]));
    let stages = records.iter().map(|record| record.stage).chain(unmanaged_stages);
    let context = Context {
        draft,
        policy,
        cluster,
        offerings,
        broken,
        recent_moves: RecentMoves::recall(draft, policy, cluster, stages),
        rollouts: rollouts(cluster, offerings, &records),
        old_in,
        new_in,
    };

    let mut machines = Vec::with_capacity(records.len() + unmanaged.len());
    let mut serials = Vec::with_capacity(machines.capacity());
    for record in &records {
        machines.push(context.managed_machine(record));
        serials.push(Some(record.instance.serial()));
    }
    for node in unmanaged {
        machines.push(context.unmanaged_machine(node));
        serials.push(None);
    }
    (machines, serials)
}

/// Finds the offering, the node and the stage of each record that is not final.
fn locate<'a>(
    draft: &'a Draft<'_>,
    policy: &'a KubePolicy,
    cluster: &Cluster,
    offerings: &[OfferingOption],
) -> Vec<Located<'a>> {
    let nodes: BTreeMap<&NodeId, usize> =
        cluster.nodes.iter().enumerate().map(|(index, node)| (&node.id, index)).collect();
    let by_cloud = nodes_by_cloud(draft, &nodes);
    let by_id: BTreeMap<&OfferingId, OfferingIx> =
        OfferingIx::enumerate(offerings).map(|(index, offering)| (&offering.id, index)).collect();

    let mut records = Vec::new();
    for instance in draft.instances.values().filter(|instance| !instance.state().name().is_final()) {
        // A record names its node only once that is up. Until then, the provider's id of the machine leads to it.
        let node = match instance.state().node() {
            Some(node) => nodes.get(node).copied(),
            None => instance.state().cloud().and_then(|cloud| by_cloud.get(cloud.as_str())).copied(),
        };
        let offering = by_id.get(instance.offering()).copied();

        let mut stage = stage(draft, instance, node);
        if let (Stage::Up, Some(offering), Some(node)) = (stage, offering, node)
            && learn::may_settle(draft, policy, cluster, &cluster.nodes[node], &offerings[offering].template)
        {
            stage = Stage::Settling;
        }
        let rules = offering.and_then(|offering| policy.rules(&offerings[offering].id));
        records.push(Located { instance, offering, rules, node, stage });
    }
    records
}

/// A pool is in a rollout while one of its nodes has one of the pool's `rollout_taints`.
fn rollouts<'a>(
    cluster: &Cluster,
    offerings: &'a [OfferingOption],
    records: &[Located<'_>],
) -> BTreeMap<&'a PoolName, Keep> {
    let mut rollouts = BTreeMap::new();
    for record in records {
        let (Some(offering), Some(rules), Some(node)) = (record.offering, record.rules, record.node) else {
            continue;
        };
        let node = &cluster.nodes[node];
        let key = rules.rollout_taints.iter().find(|&key| node.taints.iter().any(|taint| taint.key == *key));
        if let Some(key) = key {
            let keep = Keep::Rollout { node: node.id.as_str().into(), taint: key.clone() };
            rollouts.insert(&offerings[offering].pool.name, keep);
        }
    }
    rollouts
}

impl Context<'_, '_> {
    fn managed_machine(&self, record: &Located<'_>) -> Machine {
        let Self { draft, policy, .. } = *self;
        let instance = record.instance;
        let now = draft.snapshot.now;
        let node = record.node.map(|node| &self.cluster.nodes[node]);
        let name: Arc<str> = node.map_or(instance.id().as_str(), |node| node.id.as_str()).into();

        let memory = node.map(|node| draft.memory.kube.nodes.get(&node.id));
        let unneeded_since = memory.and_then(|memory| {
            memory.unneeded?.counts_from(now, policy.unneeded_for(instance.offering(), false))
        });
        // A node may have recovered since it was observed, so that time does not count against it.
        let unobserved = draft.snapshot.seen().map(|(_, seen_at)| now.since(seen_at)).unwrap_or_default();
        let unready_since = memory
            .and_then(|memory| memory.unready_since)
            .map(|since| draft.memory.kube.wait_began(since) + unobserved);
        let launched_at = instance.launched_for().and(instance.history().first()).map(|first| first.at);

        Machine {
            offering: record.offering,
            stage: record.stage,
            node: record.node,
            price: record.offering.map_or(Price::ZERO, |offering| self.offerings[offering].price),
            is_spot: draft.offering(instance.offering()).and_then(Offering::spot_market).is_some(),
            renewal: self.renewal(record, node, launched_at),
            keep: keep(draft, policy, instance, node).or_else(|| self.kept_by_pool(record)),
            unneeded_since,
            overspend: memory.and_then(|memory| memory.overspend),
            unready_since,
            launched_at,
            apps_moved_at: self.recent_moves.apps_moved_at(&name),
            has_bounced_pods: self.recent_moves.has_bounced_pods(&name),
            new_in: self.new_in.get(instance.id()).copied(),
            old_in: instance.state().node().and_then(|node| self.old_in.get(node)).copied(),
            leaving_for: leaving_for(draft, instance),
            seats: draft.memory.kube.seats.get(instance.id()).cloned().unwrap_or_default(),
            name,
        }
    }

    fn unmanaged_machine(&self, index: usize) -> Machine {
        let node = &self.cluster.nodes[index];
        let name = node.id.as_str();
        let stage = unmanaged_stage(self.cluster, node);
        Machine {
            keep: Some(Keep::NotOurs),
            apps_moved_at: self.recent_moves.apps_moved_at(name),
            has_bounced_pods: self.recent_moves.has_bounced_pods(name),
            ..Machine::new(name.into(), None, stage, Some(index), Price::ZERO)
        }
    }

    /// Why the machine must be replaced. If several causes apply, the more urgent one counts.
    fn renewal(
        &self,
        record: &Located<'_>,
        node: Option<&KubeNode>,
        launched_at: Option<Timestamp>,
    ) -> Option<EndCause> {
        if self.offerings[record.offering?].gone {
            return Some(EndCause::PoolGone);
        }
        if let Some(node) = node {
            if self.broken.is_due(self.draft, self.policy, &node.id) {
                return Some(EndCause::Broken);
            }

            // A node is no older than its launch, whatever the cluster's clock says.
            let age = self.draft.snapshot.now.since(node.created_at.max(launched_at.unwrap_or_default()));
            if record.rules.and_then(|rules| rules.max_age).is_some_and(|max_age| age >= max_age) {
                return Some(EndCause::Expired);
            }
        }
        is_outdated(self.draft, record.instance).then_some(EndCause::Outdated)
    }

    /// Why the settings of the machine's pool keep it.
    fn kept_by_pool(&self, record: &Located<'_>) -> Option<Keep> {
        if record.rules?.keep {
            return Some(Keep::Off);
        }
        self.rollouts.get(&self.offerings[record.offering?].pool.name).cloned()
    }
}

/// Where the node of each machine is, by the provider's id of the machine.
fn nodes_by_cloud<'a>(draft: &Draft<'a>, places: &BTreeMap<&NodeId, usize>) -> BTreeMap<&'a str, usize> {
    let nodes = draft.snapshot.seen().map(|(state, _)| state.nodes.as_slice()).unwrap_or_default();
    let found = nodes.iter().filter_map(|node| Some((node.cloud.as_ref()?.as_str(), *places.get(&node.id)?)));
    found.collect()
}

fn stage(draft: &Draft<'_>, instance: &Instance, node: Option<usize>) -> Stage {
    let configured = draft.offering(instance.offering()).is_some();
    let stage = draft.stage(instance);
    let counts = match stage {
        Stage::Queued => configured,
        // Of an offering that was gone before anything was known of it we do not know what it will be like.
        _ if stage.is_coming() => {
            configured || draft.memory.known_offerings.contains_key(instance.offering())
        }
        _ => node.is_some(),
    };
    if counts { stage } else { Stage::Ending }
}

/// Machines of an offering that is no longer configured are always outdated.
fn is_outdated(draft: &Draft<'_>, instance: &Instance) -> bool {
    draft.offering(instance.offering()).is_none_or(|offering| {
        draft.snapshot.policy.replace_outdated && fleet::is_outdated(instance, offering)
            || draft.notices.why_outdated(instance).is_some()
    })
}

fn keep(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    instance: &Instance,
    node: Option<&KubeNode>,
) -> Option<Keep> {
    let now: Timestamp = draft.snapshot.now;
    let failed = |node: &KubeNode| {
        let since = draft.memory.kube.nodes.get(&node.id).drain_failed_at.map(|at| now.since(at));
        let is_recent = since.is_some_and(|since| since < policy.delay_after_failure);
        (is_recent || failed_drains::must_wait(draft, policy, node)).then_some(Keep::DrainFailed)
    };
    let held = |node: &KubeNode| node.held.as_ref().map(|_| Keep::Held);
    if !draft.is_seen(instance.offering()) || !draft.has_provider(instance.offering()) {
        return Some(Keep::Unseen);
    }
    if draft.memory.overrides.protected.contains(instance.id()) {
        return Some(Keep::Held);
    }
    if draft.memory.overrides.keeps(instance) {
        return Some(Keep::Paused);
    }
    if draft.notices.cannot_end(instance) {
        return Some(Keep::CannotRemove);
    }
    if trials::is_on_trial(draft, instance) || minimum::is_coming_for(draft, instance) {
        return Some(Keep::Coming);
    }
    // It cannot be drained before the next observation, so its pods must not take the room of others.
    if is_outdated(draft, instance)
        && !draft.is_observed(instance)
        && instance.state().name() == StateName::Running
    {
        return Some(Keep::Coming);
    }
    node.and_then(|node| held(node).or_else(|| failed(node)))
}

/// Why the machine is draining, if that can be cancelled. Drains for a limit, a new configuration or a provider's notice
/// are not cancelled to make room for pods.
fn leaving_for(draft: &Draft<'_>, instance: &Instance) -> Option<EndCause> {
    let is_draining = matches!(instance.state().name(), StateName::DrainRequested | StateName::Draining);
    if !is_draining || draft.notices.get(instance).is_some() {
        return None;
    }
    let cause = instance.state().end_cause()?;
    matches!(cause, EndCause::Idle | EndCause::Underused | EndCause::Consolidated).then_some(cause)
}

/// The pods of a node that `ostler handover` is about to drain need room, like those of any draining node.
fn unmanaged_stage(cluster: &Cluster, node: &KubeNode) -> Stage {
    let is_handed_over = cluster
        .questions
        .values()
        .any(|question| question.launches_first && question.nodes.contains(&node.id));
    if node.draining || is_handed_over { Stage::Draining } else { Stage::Up }
}
