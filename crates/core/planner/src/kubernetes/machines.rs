//! Builds the list of machines for `scaling::kubernetes`: one for each live instance record, and one for each unmanaged
//! node.
//!
//! A first pass matches each record with its offering and its node. A second pass adds what the policy cannot see in
//! the cluster: the node's timers, why it must be replaced or must be kept, and the replacement that it is part of.
//!
//! An *instance record* is Ostler's stored state of one machine, and is *live* until the machine is terminated or its
//! launch has failed. An *offering* is one kind of machine of a pool. A [`Stage`] is the coarse lifecycle state that
//! the policy sees, and `cloud` is the provider's id of a machine. The *memory* is the state that the planner keeps
//! between plans. `draft.notices` has what the providers report about single machines: that one will be interrupted,
//! is outdated, or cannot be terminated.

use super::move_backoff::RecentMoves;
use super::repair::BrokenNodes;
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
    ChangeIx, InstanceId, NodeId, Offering, OfferingId, OfferingIx, PoolName, Price, RemovalCause, Timestamp,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::types::{KeepReason, Machine, OfferingOption};

/// A live instance record, matched with its offering and its node.
struct MatchedInstance<'a> {
    instance: &'a Instance,
    offering: Option<OfferingIx>,
    /// The settings of the instance's pool. `None` if the pool has none of its own.
    rules: Option<&'a PoolRules>,
    /// An index into [`Cluster::nodes`]. `None` if the cluster has no node for the instance.
    node: Option<usize>,
    stage: Stage,
}

/// The data that is computed once and then used to describe every machine.
struct MachineBuilder<'a, 'd> {
    draft: &'a Draft<'d>,
    policy: &'a KubePolicy,
    cluster: &'a Cluster,
    offerings: &'a [OfferingOption],
    broken: &'a BrokenNodes,
    recent_moves: RecentMoves<'a>,
    /// The pools that are in a rollout, each with the reason to report for keeping its nodes.
    rollouts: BTreeMap<&'a PoolName, KeepReason>,
    /// The replacement in progress that will remove each node.
    replacement_by_old_node: BTreeMap<&'a NodeId, ChangeIx>,
    /// The replacement in progress that has launched each instance.
    replacement_by_new_instance: BTreeMap<&'a InstanceId, ChangeIx>,
}

/// Returns the machines and, by the same index, their instance records. Managed machines come first, oldest first.
pub(super) fn describe_machines(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    offerings: &[OfferingOption],
    broken: &BrokenNodes,
) -> (Vec<Machine>, Vec<Option<Serial>>) {
    let matches = match_instances(draft, policy, cluster, offerings);
    let managed: BTreeSet<usize> = matches.iter().filter_map(|matched| matched.node).collect();
    let unmanaged: Vec<usize> = (0..cluster.nodes.len()).filter(|node| !managed.contains(node)).collect();

    let mut replacement_by_old_node = BTreeMap::new();
    let mut replacement_by_new_instance = BTreeMap::new();
    for (index, change) in ChangeIx::enumerate(&draft.memory.kube.changes) {
        if change.is_replacement() {
            replacement_by_old_node.extend(change.old.iter().map(|node| (node, index)));
            replacement_by_new_instance.extend(change.new.iter().map(|instance| (instance, index)));
        }
    }

    let unmanaged_stages = unmanaged.iter().map(|&node| unmanaged_stage(cluster, &cluster.nodes[node]));
    let stages = matches.iter().map(|matched| matched.stage).chain(unmanaged_stages);
    let builder = MachineBuilder {
        draft,
        policy,
        cluster,
        offerings,
        broken,
        recent_moves: RecentMoves::new(draft, policy, cluster, stages),
        rollouts: pools_in_rollout(cluster, offerings, &matches),
        replacement_by_old_node,
        replacement_by_new_instance,
    };

    let mut machines = Vec::with_capacity(matches.len() + unmanaged.len());
    let mut serials = Vec::with_capacity(machines.capacity());
    for matched in &matches {
        machines.push(builder.managed_machine(matched));
        serials.push(Some(matched.instance.serial()));
    }
    for node in unmanaged {
        machines.push(builder.unmanaged_machine(node));
        serials.push(None);
    }
    (machines, serials)
}

/// Finds the offering, the node and the stage of each live instance record.
fn match_instances<'a>(
    draft: &'a Draft<'_>,
    policy: &'a KubePolicy,
    cluster: &Cluster,
    offerings: &[OfferingOption],
) -> Vec<MatchedInstance<'a>> {
    let nodes_by_id: BTreeMap<&NodeId, usize> =
        cluster.nodes.iter().enumerate().map(|(index, node)| (&node.id, index)).collect();
    let nodes_by_cloud_id = index_nodes_by_cloud_id(draft, &nodes_by_id);
    let offerings_by_id: BTreeMap<&OfferingId, OfferingIx> =
        OfferingIx::enumerate(offerings).map(|(index, offering)| (&offering.id, index)).collect();

    let mut matches = Vec::new();
    for instance in draft.instances.values().filter(|instance| !instance.state().name().is_final()) {
        // A record names its node only once the node is up. Until then, match them by the provider's machine id.
        let node = match instance.state().node() {
            Some(node) => nodes_by_id.get(node).copied(),
            None => {
                instance.state().cloud_id().and_then(|cloud| nodes_by_cloud_id.get(cloud.as_str())).copied()
            }
        };
        let offering = offerings_by_id.get(instance.offering()).copied();

        let mut stage = managed_stage(draft, instance, node);
        if let (Stage::Running, Some(offering), Some(node)) = (stage, offering, node)
            && learn::is_settling(
                draft,
                policy,
                cluster,
                instance,
                &cluster.nodes[node],
                &offerings[offering].template,
            )
        {
            stage = Stage::Settling;
        }
        let rules = offering.and_then(|offering| policy.rules(&offerings[offering].id));
        matches.push(MatchedInstance { instance, offering, rules, node, stage });
    }
    matches
}

/// Finds the pools in which a node has one of the pool's `rollout_taints`. Their nodes are kept during the rollout.
fn pools_in_rollout<'a>(
    cluster: &Cluster,
    offerings: &'a [OfferingOption],
    matches: &[MatchedInstance<'_>],
) -> BTreeMap<&'a PoolName, KeepReason> {
    let mut rollouts = BTreeMap::new();
    for matched in matches {
        let (Some(offering), Some(rules), Some(node)) = (matched.offering, matched.rules, matched.node)
        else {
            continue;
        };
        let node = &cluster.nodes[node];
        let key = rules.rollout_taints.iter().find(|&key| node.taints.iter().any(|taint| taint.key == *key));
        if let Some(key) = key {
            let reason = KeepReason::Rollout { node: node.id.as_str().into(), taint: key.clone() };
            rollouts.insert(&offerings[offering].pool.name, reason);
        }
    }
    rollouts
}

impl MachineBuilder<'_, '_> {
    /// Describes a machine that has an instance record, including the timers that the memory keeps for its node.
    fn managed_machine(&self, matched: &MatchedInstance<'_>) -> Machine {
        let Self { draft, policy, .. } = *self;
        let instance = matched.instance;
        let now = draft.snapshot.now;
        let node = matched.node.map(|node| &self.cluster.nodes[node]);
        let name: Arc<str> = node.map_or(instance.id().as_str(), |node| node.id.as_str()).into();

        let memory = node.map(|node| draft.memory.kube.nodes.get(&node.id));
        let unneeded_since = memory.and_then(|memory| {
            let timer = memory.unneeded?;
            // The timer counts down while the node is needed, from at most 90 % of the wait before its removal. Use the
            // wait for a node with pods, even if the node is empty now.
            let is_empty = false;
            timer.effective_since(now, policy.unneeded_for(instance.offering(), is_empty))
        });

        // An unready node may have recovered since the last observation, so move the start of its timer forward by the
        // age of that observation. The end of a network partition restarts the timeout too (`timeout_start`).
        let observation_age =
            draft.snapshot.observed_state().map(|(_, at)| now.since(at)).unwrap_or_default();
        let unready_since = memory
            .and_then(|memory| memory.unready_since)
            .map(|since| draft.memory.kube.timeout_start(since) + observation_age);

        // The launch time of an adopted machine is unknown.
        let launched_at = match instance.launch_cause() {
            Some(_) => instance.history().first().map(|first| first.at),
            None => None,
        };

        Machine {
            offering: matched.offering,
            stage: matched.stage,
            node: matched.node,
            price: matched.offering.map_or(Price::ZERO, |offering| self.offerings[offering].price),
            is_spot: draft.offering(instance.offering()).and_then(Offering::spot_market).is_some(),
            forced_replacement: self.forced_replacement_cause(matched, node, launched_at),
            keep_reason: keep_reason(draft, policy, instance, node)
                .or_else(|| self.pool_keep_reason(matched)),
            unneeded_since,
            pods_changed_at: memory.and_then(|memory| memory.unneeded?.pods).map(|pods| pods.since),
            overspend: memory.and_then(|memory| memory.overspend),
            unready_since,
            launched_at,
            apps_moved_at: self.recent_moves.all_apps_moved_at(&name),
            in_move_backoff: self.recent_moves.has_pods_in_backoff(&name),
            launched_by: self.replacement_by_new_instance.get(instance.id()).copied(),
            replaced_by: instance
                .state()
                .node()
                .and_then(|node| self.replacement_by_old_node.get(node))
                .copied(),
            drain_cause: cancellable_drain_cause(draft, instance),
            planned_placements: draft
                .memory
                .kube
                .planned_placements
                .get(instance.id())
                .cloned()
                .unwrap_or_default(),
            name,
        }
    }

    /// Describes a node without an instance record. Pods may be placed on it, but it is never removed.
    fn unmanaged_machine(&self, index: usize) -> Machine {
        let node = &self.cluster.nodes[index];
        let name = node.id.as_str();
        let stage = unmanaged_stage(self.cluster, node);
        Machine {
            keep_reason: Some(KeepReason::Unmanaged),
            apps_moved_at: self.recent_moves.all_apps_moved_at(name),
            in_move_backoff: self.recent_moves.has_pods_in_backoff(name),
            ..Machine::new(name.into(), None, stage, Some(index), Price::ZERO)
        }
    }

    /// Why the machine must be replaced whatever that costs. If several causes apply, returns the most urgent one.
    ///
    /// While a budget of zero nodes forbids a renewal, that is no cause. The node is then an ordinary candidate, so it
    /// can be removed once it is empty or underutilized.
    fn forced_replacement_cause(
        &self,
        matched: &MatchedInstance<'_>,
        node: Option<&KubeNode>,
        launched_at: Option<Timestamp>,
    ) -> Option<RemovalCause> {
        if self.offerings[matched.offering?].removed_from_config {
            return Some(RemovalCause::RemovedFromConfig);
        }
        let is_outdated = is_outdated(self.draft, matched.instance);
        let Some(node) = node else { return is_outdated.then_some(RemovalCause::Outdated) };
        if self.broken.is_due_for_replacement(self.draft, self.policy, &node.id) {
            return Some(RemovalCause::Broken);
        }

        let now = self.draft.snapshot.now;
        let is_allowed = |cause: RemovalCause| {
            !self.policy.forbids_drains(&node.labels, now, |budget| budget.covers(cause.into()))
        };

        // A node cannot be older than its launch, even if the API server's clock is behind.
        let age = now.since(node.created_at.max(launched_at.unwrap_or_default()));
        let is_expired = matched.rules.and_then(|rules| rules.max_age).is_some_and(|max_age| age >= max_age);
        if is_expired && is_allowed(RemovalCause::Expired) {
            return Some(RemovalCause::Expired);
        }
        (is_outdated && is_allowed(RemovalCause::Outdated)).then_some(RemovalCause::Outdated)
    }

    /// Why the settings of the machine's pool forbid its removal: scale-down is off, or a rollout is in progress.
    fn pool_keep_reason(&self, matched: &MatchedInstance<'_>) -> Option<KeepReason> {
        if matched.rules?.is_scale_down_disabled {
            return Some(KeepReason::ScaleDownDisabled);
        }
        self.rollouts.get(&self.offerings[matched.offering?].pool.name).cloned()
    }
}

/// Maps the provider's id of each machine to the index of its node in [`Cluster::nodes`].
fn index_nodes_by_cloud_id<'a>(
    draft: &Draft<'a>,
    nodes_by_id: &BTreeMap<&NodeId, usize>,
) -> BTreeMap<&'a str, usize> {
    let nodes = draft.snapshot.observed_state().map(|(state, _)| state.nodes.as_slice()).unwrap_or_default();
    nodes
        .iter()
        .filter_map(|node| Some((node.cloud.as_ref()?.as_str(), *nodes_by_id.get(&node.id)?)))
        .collect()
}

/// The stage of a managed machine. A machine that cannot count as capacity is reported as terminating.
fn managed_stage(draft: &Draft<'_>, instance: &Instance, node: Option<usize>) -> Stage {
    let is_configured = draft.offering(instance.offering()).is_some();
    let mut stage = draft.stage(instance);
    // A node that an operator has asked to drain already counts as draining, so that nodes are launched for its pods.
    if instance.state().name() == StateName::Running
        && draft.memory.overrides.to_drain.contains(instance.id())
    {
        stage = stage.max(Stage::Draining);
    }

    let counts_as_capacity = if stage == Stage::Queued {
        is_configured
    } else if stage.is_starting() {
        // If the offering is neither configured nor remembered, the size of the future node is unknown.
        is_configured || draft.memory.known_offerings.contains_key(instance.offering())
    } else {
        node.is_some()
    };
    if counts_as_capacity { stage } else { Stage::Terminating }
}

/// Whether the machine has drifted: its offering is no longer configured, its offering has changed and
/// `replace_outdated` is on, or its provider reports it as outdated.
fn is_outdated(draft: &Draft<'_>, instance: &Instance) -> bool {
    let Some(offering) = draft.offering(instance.offering()) else { return true };
    (draft.snapshot.policy.replace_outdated && fleet::is_outdated(instance, offering))
        || draft.notices.why_outdated(instance).is_some()
}

/// Why the machine must not be removed in this plan, whatever runs on it. `None` if the policy may decide.
fn keep_reason(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    instance: &Instance,
    node: Option<&KubeNode>,
) -> Option<KeepReason> {
    // The provider's last listing of its machines has failed, or the provider is no longer configured.
    if !draft.has_listing(instance.offering()) || !draft.has_provider(instance.offering()) {
        return Some(KeepReason::NotObserved);
    }
    // An operator has protected the machine, or else has paused removals.
    if draft.memory.overrides.protected.contains(instance.id()) {
        return Some(KeepReason::Protected);
    }
    if draft.memory.overrides.forbids_removal(instance) {
        return Some(KeepReason::Paused);
    }
    if draft.notices.cannot_terminate(instance) {
        return Some(KeepReason::ProviderCannotTerminate);
    }

    // No pods are planned for a launch that tests an offering (a trial) or fills a pool's minimum, so the policy would
    // withdraw it.
    if trials::is_on_trial(draft, instance) || minimum::is_starting_for_minimum(draft, instance) {
        return Some(KeepReason::Starting);
    }

    // A node cannot be drained until it has been observed since its record last changed. The pods of an outdated node
    // must not reserve room on other nodes before then. The wait is brief, and is reported like that for a start.
    if is_outdated(draft, instance)
        && !draft.is_observed_since_transition(instance)
        && instance.state().name() == StateName::Running
    {
        return Some(KeepReason::Starting);
    }

    let node = node?;
    // The node has an annotation against its removal, another autoscaler's taint, or a pod that cannot be parsed.
    if node.protection_reason.is_some() {
        return Some(KeepReason::Protected);
    }
    let failed_at = draft.memory.kube.nodes.get(&node.id).drain_failed_at;
    let has_just_failed =
        failed_at.is_some_and(|at| draft.snapshot.now.since(at) < policy.delay_after_failure);
    (has_just_failed || failed_drains::is_in_backoff(draft, policy, node)).then_some(KeepReason::DrainFailed)
}

/// Why the machine is draining, if the drain may be cancelled to make room for pods. `None` for drains that enforce a
/// limit, apply a new configuration or follow a provider's notice.
fn cancellable_drain_cause(draft: &Draft<'_>, instance: &Instance) -> Option<RemovalCause> {
    let is_draining = matches!(instance.state().name(), StateName::DrainRequested | StateName::Draining);
    if !is_draining || draft.notices.termination_notice(instance).is_some() {
        return None;
    }
    let cause = instance.state().removal_cause()?;
    matches!(cause, RemovalCause::Idle | RemovalCause::Underused | RemovalCause::Consolidated)
        .then_some(cause)
}

/// The stage of an unmanaged node. A node that `ostler handover` is about to drain already counts as draining, so that
/// capacity is launched for its pods first.
fn unmanaged_stage(cluster: &Cluster, node: &KubeNode) -> Stage {
    let is_handed_over = cluster
        .handover_requests
        .values()
        .any(|request| request.launches_first && request.nodes.contains(&node.id));
    if node.draining || is_handed_over { Stage::Draining } else { Stage::Running }
}
