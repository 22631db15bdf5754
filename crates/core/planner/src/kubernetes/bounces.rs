//! A move that did not help is not repeated.
//!
//! A move has bounced if it ran out of time, or if the moved pods need a machine again. For example, their
//! successors start with larger requests, the scheduler places them worse than predicted, or a recurring job must run
//! beside them. The pods then stay where they are for a while, and for longer after each bounce.

use crate::draft::Draft;
use crate::memory::LastMove;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, EvictionBlocker, KubePolicy, Pod};
use ostler_model::{LaunchCause, Millis, Motive, NodeId, Price, Timestamp};
use ostler_scaling::fleet::{MachineIx, Stage};
use ostler_scaling::kubernetes::problem::{Change, Decision, Place, Problem};
use ostler_scaling::kubernetes::tuning::{BOUNCE_BACKOFF, SAME_LOAD_PERCENT, Tuning};

/// These bound what the store holds. With more bounced pods, all pods of the controller stay.
const BOUNCED_PODS_MAX: usize = 20;
const CONTROLLERS_MAX: usize = 2_000;

/// What came of the last moves of the pods on each node. Moves of a controller that was scaled since do not count.
#[derive(Default)]
pub(super) struct RecentMoves<'c> {
    with_bounced_pods: BTreeSet<&'c str>,
    moved_at: BTreeMap<&'c str, Option<Timestamp>>,
}

impl<'c> RecentMoves<'c> {
    /// `stages` are those of all machines.
    pub(super) fn recall(
        draft: &Draft<'_>,
        policy: &KubePolicy,
        cluster: &'c Cluster,
        stages: impl Iterator<Item = Stage>,
    ) -> Self {
        let mut recent = Self::default();
        let moves = &draft.memory.kube.last_moves;
        if moves.is_empty() {
            return recent;
        }

        let now = draft.snapshot.now;
        let backs_off = Tuning::without(&policy.ablated_rules).backs_off_after_a_bounce;
        let census = Census::new(now, policy, cluster, stages);
        for (controller, pod) in controlled(cluster) {
            let Some(node) = pod.node.as_ref().map(NodeId::as_str) else { continue };
            let last = moves.get(controller).filter(|last| last.replicas == census.replicas[controller]);

            if backs_off && last.is_some_and(|last| last.holds(pod, &census, now)) {
                recent.with_bounced_pods.insert(node);
            }
            let at =
                last.filter(|last| census.is_at_rest && last.load == Some(census.load)).map(|last| last.at);
            recent.moved_at.entry(node).and_modify(|earliest| *earliest = at.min(*earliest)).or_insert(at);
        }
        recent
    }

    pub(super) fn has_bounced_pods(&self, node: &str) -> bool {
        self.with_bounced_pods.contains(node)
    }

    /// The earliest of the last moves of the node's apps, if each app was moved and the load has been the same since.
    pub(super) fn apps_moved_at(&self, node: &str) -> Option<Timestamp> {
        self.moved_at.get(node).copied().flatten()
    }
}

/// Follows the earlier moves, and remembers those from the machines that this plan drains to save money.
pub(super) fn remember(
    draft: &mut Draft<'_>,
    problem: &Problem<'_>,
    decision: &Decision,
    drained: &[MachineIx],
) {
    if drained.is_empty() && draft.memory.kube.last_moves.is_empty() {
        return;
    }

    let census = Census::from_problem(problem);
    let moves = &mut draft.memory.kube.last_moves;
    moves.retain(|_, last| last.is_recent(problem.now));
    moves.values_mut().filter(|last| !census.has_the_load_of(last)).for_each(|last| last.load = None);

    notice_successors(draft, problem, decision, &census);
    for replacement in &decision.replacements {
        notice_replacement(draft, problem, replacement);
    }

    begin(draft, problem, &census, drained);
}

fn begin(draft: &mut Draft<'_>, problem: &Problem<'_>, census: &Census<'_>, machines: &[MachineIx]) {
    let moves = &mut draft.memory.kube.last_moves;
    for controller in controllers_on(problem, machines) {
        if moves.len() < CONTROLLERS_MAX || moves.contains_key(controller) {
            moves.entry(controller.clone()).or_default().begin(
                problem.now,
                census.replicas[controller],
                census.load,
            );
        }
    }
}

/// Finds the successors of moved pods that wait for a new machine, or for a drain to be cancelled. One that has taken
/// the headroom runs, but needs a new machine all the same.
fn notice_successors(draft: &mut Draft<'_>, problem: &Problem<'_>, decision: &Decision, census: &Census<'_>) {
    let drain_timeout = draft.snapshot.policy.drain_grace;
    let is_further_machine = |place: Place| match place {
        Place::New(..) => true,
        Place::Machine(machine) => {
            decision.stays.contains(&machine) || problem.machines[machine].stage.is_coming()
        }
    };

    let pods = &problem.cluster.pods;
    let waiting =
        decision.placed.iter().filter(|&&(_, place)| is_further_machine(place)).map(|&(pod, _)| &pods[pod]);
    let buys_headroom = decision.launches.iter().any(|launch| launch.cause == LaunchCause::Headroom);
    let new = buys_headroom.then(|| pods.iter().filter(|pod| problem.now <= pod.created_at + drain_timeout));

    for pod in waiting.chain(new.into_iter().flatten()) {
        // The API server rounds the time of creation down to a second.
        let is_successor =
            |last: &LastMove| (last.at - Millis::secs(1)..=last.at + drain_timeout).contains(&pod.created_at);

        if let Some(owner) = &pod.owner
            && let Some(last) = draft.memory.kube.last_moves.get_mut(&owner.uid)
            && is_successor(last)
            && census.replicas.get(&owner.uid) == Some(&last.replicas)
        {
            last.bounce_pod(pod, problem.now);
        }
    }
}

/// A dearer replacement undoes the last move of its pods, unless it only renews their node.
fn notice_replacement(draft: &mut Draft<'_>, problem: &Problem<'_>, change: &Change) {
    let old = || change.remove.iter().map(|&machine| &problem.machines[machine]);
    let new_price: Price =
        change.add.iter().map(|&(offering, count)| problem.offerings[offering].price.times(count)).sum();
    if old().any(|machine| machine.needs_renewal()) || new_price <= old().map(|machine| machine.price).sum() {
        return;
    }

    for controller in controllers_on(problem, &change.remove) {
        if let Some(last) = draft.memory.kube.last_moves.get_mut(controller) {
            last.bounce(problem.now);
            last.pods.clear();
        }
    }
}

/// Replacements were launched for these nodes, but their drains could not begin in time.
pub(super) fn notice_stall(draft: &mut Draft<'_>, problem: &Problem<'_>, nodes: &BTreeSet<NodeId>) {
    let has_stalled = |&machine: &MachineIx| nodes.contains(&*problem.machines[machine].name);
    let machines: Vec<MachineIx> = (0..problem.machines.len()).map(MachineIx).filter(has_stalled).collect();

    begin(draft, problem, &Census::from_problem(problem), &machines);
    nodes.iter().for_each(|node| notice_timeout(draft, node));
}

/// The drain of this node has run out of time, so the pods that are still on it could not be moved.
pub(super) fn notice_timeout(draft: &mut Draft<'_>, node: &NodeId) {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return };

    for (controller, pod) in controlled(cluster).filter(|(_, pod)| pod.node.as_ref() == Some(node)) {
        if let Some(last) = draft.memory.kube.last_moves.get_mut(controller) {
            last.bounce_pod(pod, draft.snapshot.now);
        }
    }
}

impl LastMove {
    fn begin(&mut self, now: Timestamp, replicas: u32, load: u32) {
        let is_outdated = self.replicas != replicas || self.load.is_none() && !self.pods.is_empty();
        if is_outdated {
            *self = Self::default();
        }

        (self.at, self.replicas, self.load) = (now, replicas, Some(load));
    }

    /// A move counts once, however many of its pods bounce.
    fn bounce(&mut self, now: Timestamp) {
        if self.rests_until() <= now {
            self.bounces = self.bounces.saturating_add(1);
            self.bounced_at = now;
            self.pods.clear();
        }
    }

    /// After a change of the load, the move is not to blame.
    fn bounce_pod(&mut self, pod: &Pod, now: Timestamp) {
        if self.load.is_none() {
            return;
        }

        self.bounce(now);
        if self.pods.len() < BOUNCED_PODS_MAX {
            self.pods.insert(pod.uid.clone());
        }
    }

    /// Single pods may find room at another load. Room for a follower is needed at any load.
    fn holds(&self, pod: &Pod, census: &Census<'_>, now: Timestamp) -> bool {
        let has_bounced = self.pods.len() >= BOUNCED_PODS_MAX || self.pods.contains(&pod.uid);
        now < self.rests_until() && (self.pods.is_empty() || has_bounced && census.has_the_load_of(self))
    }

    fn rests_until(&self) -> Timestamp {
        self.bounced_at + BOUNCE_BACKOFF.after(self.bounces)
    }

    /// A move has helped once it has held for as long as the pods would rest after a bounce.
    fn is_recent(&self, now: Timestamp) -> bool {
        now < self.at.max(self.rests_until()) + BOUNCE_BACKOFF.after(self.bounces.saturating_add(1))
    }
}

/// Pods are counted instead of their requests, since a move may change the requests for a while.
struct Census<'c> {
    /// By the unique id of their controller.
    replicas: BTreeMap<&'c Arc<str>, u32>,
    /// How many do not end by themselves.
    load: u32,
    /// No machine is leaving.
    is_at_rest: bool,
}

impl<'c> Census<'c> {
    fn new(
        now: Timestamp,
        policy: &KubePolicy,
        cluster: &'c Cluster,
        mut stages: impl Iterator<Item = Stage>,
    ) -> Self {
        let is_at_rest = !stages.any(|stage| stage.is_leaving() || stage == Stage::Ending);
        let mut census = Self { replicas: BTreeMap::new(), load: 0, is_at_rest };

        for (controller, pod) in controlled(cluster) {
            let count = u32::from(!pod.has_successor());
            *census.replicas.entry(controller).or_default() += count;
            if cluster.eviction_blocker(pod, policy, Motive::Saving, now)
                != Some(EvictionBlocker::MustComplete)
            {
                census.load += count;
            }
        }
        census
    }

    fn from_problem(problem: &Problem<'c>) -> Self {
        let stages = problem.machines.iter().map(|machine| machine.stage);
        Self::new(problem.now, problem.policy, problem.cluster, stages)
    }

    /// Evicted pods are missing for a while, so a lower count says nothing during a drain.
    fn has_the_load_of(&self, last: &LastMove) -> bool {
        last.load.is_some_and(|before| {
            before.abs_diff(self.load) <= before.saturating_mul(SAME_LOAD_PERCENT) / 100
                || self.load < before && !self.is_at_rest
        })
    }
}

/// The pods that can move, each with the unique id of its controller.
fn controlled(cluster: &Cluster) -> impl Iterator<Item = (&Arc<str>, &Pod)> {
    cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| Some((&pod.owner.as_ref()?.uid, pod)))
}

fn controllers_on<'c>(problem: &Problem<'c>, machines: &[MachineIx]) -> BTreeSet<&'c Arc<str>> {
    let nodes: BTreeSet<&str> = machines.iter().map(|&machine| &*problem.machines[machine].name).collect();
    let is_there = |pod: &Pod| pod.node.as_ref().is_some_and(|node| nodes.contains(node.as_str()));
    controlled(problem.cluster).filter(|(_, pod)| is_there(pod)).map(|(controller, _)| controller).collect()
}
