//! A move has bounced if the moved pods need a machine again. For example, their successors start with larger requests,
//! the scheduler places them worse than predicted, or a recurring job must run beside them. The pods then stay where they
//! are for a while, and for longer after each bounce.

use crate::draft::Draft;
use crate::memory::LastMove;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use ostler_model::kube::{Cluster, Pod};
use ostler_model::{Backoff, Millis, Price, Timestamp};
use ostler_packing::fleet::MachineIx;
use ostler_packing::pods::problem::{Change, Decision, Place, Problem};

const BACKOFF: Backoff = Backoff { first: Millis::secs(4 * 3600), most: Millis::secs(24 * 3600) };
/// These bound what the store holds.
const BOUNCED_PODS_MAX: usize = 20;
const CONTROLLERS_MAX: usize = 2_000;

/// Marks the machines on which bounced pods stay. Scaling their controller ends that.
pub(super) fn recall(draft: &Draft<'_>, problem: &mut Problem<'_>) {
    let moves = &draft.memory.kube.last_moves;
    if !problem.tuning.backs_off_after_a_bounce
        || moves.values().all(|last| last.rests_until() <= problem.now)
    {
        return;
    }

    let replicas = count_replicas(problem.cluster);
    let mut resting = BTreeSet::new();
    for (controller, pod) in controlled(problem.cluster) {
        if let Some((last, node)) = moves.get(controller).zip(pod.node.as_ref())
            && problem.now < last.rests_until()
            && replicas[controller] == last.replicas
            && (last.pods.is_empty() || last.pods.contains(&pod.uid))
        {
            resting.insert(node.as_str());
        }
    }
    for machine in &mut problem.machines {
        machine.has_bounced_pods = resting.contains(&*machine.name);
    }
}

/// These machines are drained to save money.
pub(super) fn remember_moves(draft: &mut Draft<'_>, problem: &Problem<'_>, machines: &[MachineIx]) {
    if machines.is_empty() {
        return;
    }
    let moves = &mut draft.memory.kube.last_moves;
    let replicas = count_replicas(problem.cluster);
    moves.retain(|controller, last| replicas.contains_key(controller) && last.is_recent(problem.now));

    for controller in controllers_on(problem, machines) {
        if moves.len() < CONTROLLERS_MAX || moves.contains_key(controller) {
            let last = moves.entry(controller.clone()).or_default();
            last.at = problem.now;
            last.replicas = replicas[controller];
        }
    }
}

/// Finds the successors of moved pods that wait for a new machine, or for a drain to be cancelled.
pub(super) fn notice_pending_pods(draft: &mut Draft<'_>, problem: &Problem<'_>, decision: &Decision) {
    let replicas = core::cell::LazyCell::new(|| count_replicas(problem.cluster));
    let drain_timeout = draft.snapshot.policy.drain_grace;
    let is_further_machine = |place: Place| match place {
        Place::New(..) => true,
        Place::Machine(machine) => {
            decision.stays.contains(&machine) || problem.machines[machine].stage.is_coming()
        }
    };

    for &(pod, place) in &decision.placed {
        let pod = &problem.cluster.pods[pod];
        // The API server rounds the time of creation down to a second.
        let is_successor =
            |last: &LastMove| (last.at - Millis::secs(1)..=last.at + drain_timeout).contains(&pod.created_at);
        if let Some(owner) = &pod.owner
            && let Some(last) = draft.memory.kube.last_moves.get_mut(&owner.uid)
            && is_successor(last)
            && is_further_machine(place)
            && replicas.get(&owner.uid) == Some(&last.replicas)
        {
            last.bounce(problem.now);
            if last.pods.len() < BOUNCED_PODS_MAX {
                last.pods.insert(pod.uid.clone());
            }
        }
    }
}

/// A dearer replacement undoes the last move of its pods, unless it only renews their node.
pub(super) fn notice_replacement(draft: &mut Draft<'_>, problem: &Problem<'_>, change: &Change) {
    let old = || change.remove.iter().map(|&machine| &problem.machines[machine]);
    let new_price: Price =
        change.add.iter().map(|&(offering, count)| problem.offerings[offering].price.times(count)).sum();
    if old().any(|machine| machine.outdated) || new_price <= old().map(|machine| machine.price).sum() {
        return;
    }

    for controller in controllers_on(problem, &change.remove) {
        if let Some(last) =
            draft.memory.kube.last_moves.get_mut(controller).filter(|last| last.is_recent(problem.now))
        {
            last.bounce(problem.now);
            last.pods.clear();
        }
    }
}

impl LastMove {
    /// A move counts once, however many of its pods bounce.
    fn bounce(&mut self, now: Timestamp) {
        if self.rests_until() <= now {
            self.bounces = self.bounces.saturating_add(1);
            self.bounced_at = now;
            self.pods.clear();
        }
    }

    fn rests_until(&self) -> Timestamp {
        self.bounced_at + BACKOFF.after(self.bounces)
    }

    /// A move has helped once it has held for as long as the pods would rest after a bounce.
    fn is_recent(&self, now: Timestamp) -> bool {
        now < self.at.max(self.rests_until()) + BACKOFF.after(self.bounces.saturating_add(1))
    }
}

/// The pods that can move, each with the unique id of its controller.
fn controlled(cluster: &Cluster) -> impl Iterator<Item = (&Arc<str>, &Pod)> {
    cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| Some((&pod.owner.as_ref()?.uid, pod)))
}

fn count_replicas(cluster: &Cluster) -> BTreeMap<&Arc<str>, u32> {
    let mut replicas = BTreeMap::new();
    for (controller, _) in controlled(cluster) {
        *replicas.entry(controller).or_default() += 1;
    }
    replicas
}

fn controllers_on<'c>(problem: &Problem<'c>, machines: &[MachineIx]) -> BTreeSet<&'c Arc<str>> {
    let nodes: BTreeSet<&str> = machines.iter().map(|&machine| &*problem.machines[machine].name).collect();
    let is_there = |pod: &Pod| pod.node.as_ref().is_some_and(|node| nodes.contains(node.as_str()));
    controlled(problem.cluster).filter(|(_, pod)| is_there(pod)).map(|(controller, _)| controller).collect()
}
