//! Carries the timers of nodes from one plan to the next, since the scaling policy keeps no state.
//!
//! Before the decision, the unready timers are updated from the cluster. After it, the unneeded timers, the overspend
//! of each node and the scan cursor are updated from the decision, and expired entries are dropped.
//!
//! A node is *unneeded* while its pods could run on other nodes or on cheaper new ones. Its timer counts up during that
//! time, and *decays* (counts down) otherwise. *Overspend* is how much more a node has cost than its pods need. The
//! *scan cursor* is the node at which scale-down resumes in a cluster that is too large to examine in one plan.

use super::input::PreparedInput;
use crate::draft::Draft;
use crate::memory::{KubeMemory, ScanProgress, StablePods, UnneededTimer};
use crate::search::SearchResult;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Cluster;
use ostler_model::{Millis, NodeId, Timestamp, fingerprint};
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::kubernetes::types::{Decision, ScalingInput, ScanCursor};

/// The most nodes whose overspend is stored. The nodes that overspend the most per hour are kept.
const OVERSPEND_ENTRIES_MAX: usize = 1_000;

/// Stores since when each node has been unready. Only time that Ostler has observed counts, so if its stored state is
/// lost, the whole timeout starts again.
pub(super) fn update_unready_timers(draft: &mut Draft<'_>, cluster: &Cluster) {
    let now = draft.snapshot.now;
    let nodes = &mut draft.memory.kube.nodes;

    let mut timers = Vec::new();
    for node in cluster.nodes.iter().filter(|node| !node.ready) {
        let mut since = nodes.get(&node.id).unready_since.unwrap_or(now);
        // The node may have been ready between two observations. Its Ready condition then has a later transition time.
        // That time comes from another clock, so it is ignored if it is in the future.
        if node.ready_since <= now {
            since = since.max(node.ready_since);
        }
        timers.push((node.id.clone(), since));
    }
    nodes.set_all(|node| &mut node.unready_since, timers);
}

/// Restarts the `consolidate_after` of each node on which a pod has arrived or stopped since the last plan.
pub(super) fn notice_pod_changes(draft: &mut Draft<'_>, cluster: &Cluster) {
    let memory = &mut draft.memory.kube;
    let tracked =
        memory.nodes.iter().filter(|(_, node)| node.unneeded.is_some_and(|timer| timer.pods.is_some()));
    let tracked = tracked.map(|(id, _)| id.clone()).collect();
    record_pods(memory, cluster, tracked, draft.snapshot.now);
}

/// Stores which pods these nodes have, and since when.
fn record_pods(memory: &mut KubeMemory, cluster: &Cluster, nodes: Vec<NodeId>, now: Timestamp) {
    if nodes.is_empty() {
        return;
    }

    // XOR makes the fingerprint independent of the order of the pods.
    let mut fingerprints: BTreeMap<NodeId, u64> = nodes.into_iter().map(|id| (id, 0)).collect();
    for pod in cluster.pods.iter().filter(|pod| pod.is_movable()) {
        if let Some(combined) = pod.node.as_ref().and_then(|node| fingerprints.get_mut(node)) {
            *combined ^= fingerprint(&(&pod.name, &pod.uid));
        }
    }

    for (id, fingerprint) in fingerprints {
        memory.nodes.update(&id, |node| {
            if let Some(timer) = &mut node.unneeded
                && timer.pods.is_none_or(|pods| pods.fingerprint != fingerprint)
            {
                timer.pods = Some(StablePods { fingerprint, since: now });
            }
        });
    }
}

/// Stores the parts of the decision that the next plan needs, and drops the entries that have expired.
pub(super) fn update_from_decision(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    let now = draft.snapshot.now;
    let input = &prepared.input;
    let memory = &mut draft.memory.kube;

    update_unneeded_timers(memory, input, decision);
    update_overspend(memory, input, decision);

    // Forget failed drains after their delay, and past drains once no disruption budget counts them.
    let existing: BTreeSet<&NodeId> = input.cluster.nodes.iter().map(|node| &node.id).collect();
    memory.nodes.update_each(|id, node| {
        node.drain_failed_at
            .take_if(|at| !existing.contains(id) || now.since(*at) >= input.policy.delay_after_failure);
    });
    memory
        .recent_drains
        .retain(|drain| input.policy.drain_budgets.iter().any(|budget| budget.counts(drain, now)));

    update_search(draft, input, decision);
}

/// Stores where the next search for savings resumes. If this plan has searched, also keeps its findings.
fn update_search(draft: &mut Draft<'_>, input: &ScalingInput<'_>, decision: &Decision) {
    if let Some(search) = draft.last_search {
        draft.memory.kube.last_scan.clone_from(&search.scan);
        return;
    }

    // No cursor is needed while one search can examine all nodes.
    let examined_all =
        input.scan_cursor == ScanCursor::default() && decision.scan_cursor == ScanCursor::default();
    let scan = if examined_all {
        None
    } else {
        Some(ScanProgress {
            at: input.now,
            from: input.scan_cursor.clone(),
            next: decision.scan_cursor.clone(),
        })
    };
    draft.memory.kube.last_scan.clone_from(&scan);
    draft.search = SearchResult { findings: decision.findings.clone(), scan };
}

/// Stores how much more each node has cost than its pods need.
fn update_overspend(memory: &mut KubeMemory, input: &ScalingInput<'_>, decision: &Decision) {
    let mut entries = decision.overspend.clone();
    entries.sort_by_key(|(_, overspend)| Reverse(overspend.per_hour));
    entries.truncate(OVERSPEND_ENTRIES_MAX);

    let by_node = entries
        .into_iter()
        .map(|(machine, overspend)| (NodeId::new(input.machines[machine].name.clone()), overspend));
    memory.nodes.set_all(|node| &mut node.overspend, by_node);
}

/// Counts up the timers of the nodes that the decision found unneeded, and lets all other timers decay.
fn update_unneeded_timers(memory: &mut KubeMemory, input: &ScalingInput<'_>, decision: &Decision) {
    // The configured wait of each node that has a timer. It caps the time that the timer keeps while it decays.
    let mut configured_waits: BTreeMap<&NodeId, Millis> = BTreeMap::new();
    for machine in (0..input.machines.len()).map(MachineIx) {
        if input.machines[machine].unneeded_since.is_some()
            && let Some(id) = node_id(input, machine)
        {
            configured_waits.insert(id, wait_for_occupied_node(input, machine));
        }
    }
    let wait_of = |id: &NodeId| configured_waits.get(id).copied().unwrap_or_default();

    let mut counting = BTreeMap::new();
    let mut untracked = Vec::new();
    for &machine in &decision.unneeded {
        let Some(id) = node_id(input, machine) else { continue };
        let mut timer = UnneededTimer::start_or_resume(memory.nodes.get(id).unneeded, input.now, wait_of(id));
        timer.is_above_threshold = decision.above_threshold.binary_search(&machine).is_ok();
        if timer.pods.is_none()
            && input.pool_rules(machine).is_some_and(|rules| rules.consolidate_after.is_some())
        {
            untracked.push(id.clone());
        }
        counting.insert(id, timer);
    }

    // The policy may have made an unneeded node's wait before its removal longer than configured.
    // Store a longer wait, so that the timer keeps correspondingly more time while it decays. A NotReady node waits for
    // its unready timer instead.
    for &(machine, removal_wait) in &decision.removal_waits {
        if input.machines[machine].unready_since.is_none()
            && let Some(timer) = node_id(input, machine).and_then(|id| counting.get_mut(id))
        {
            let wait = removal_wait.ends_at.since(removal_wait.unneeded_since);
            timer.long_wait = if wait > wait_for_occupied_node(input, machine) { Some(wait) } else { None };
        }
    }

    // Let every timer decay, and then overwrite those of the unneeded nodes.
    memory.nodes.update_each(|id, node| {
        node.unneeded = node.unneeded.and_then(|timer| timer.decay(input.now, wait_of(id)));
    });
    for (id, timer) in counting {
        memory.nodes.update(id, |node| node.unneeded = Some(timer));
    }
    record_pods(memory, input.cluster, untracked, input.now);
}

/// How long the machine must be unneeded before it is removed, if it has pods. Empty nodes have a setting of their own.
fn wait_for_occupied_node(input: &ScalingInput<'_>, machine: MachineIx) -> Millis {
    let is_empty = false;
    input.unneeded_time(machine, is_empty)
}

fn node_id<'a>(input: &ScalingInput<'a>, machine: MachineIx) -> Option<&'a NodeId> {
    let node = input.cluster.nodes.get(input.machines[machine].node?)?;
    Some(&node.id)
}
