//! What needs a place: equal pods together.

use crate::binpack::Bits;
use crate::kubernetes::problem::Problem;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Pod;
use ostler_model::{OfferingIx, PoolIx, SpecIx};

/// Equal pods that need a place.
#[derive(Debug, Clone)]
pub(in crate::kubernetes) struct PendingGroup {
    pub(in crate::kubernetes) spec: SpecIx,
    /// Those that wait and are known, by place in the cluster's pods; the first `at` have their place.
    pods: Vec<u32>,
    at: usize,
    /// How many more there are: pods that are leaving another node, room to be kept free.
    others: u64,
    /// May bring machines.
    pub(in crate::kubernetes) brings: bool,
    /// On machines of this pool, or of another offering of it, alone.
    pub(in crate::kubernetes) only: Option<PoolIx>,
    /// New machines come only from these offerings.
    pub(in crate::kubernetes) among: Option<Bits>,
}

impl PendingGroup {
    pub(in crate::kubernetes) const fn of_others(spec: SpecIx, others: u64) -> Self {
        Self { spec, pods: Vec::new(), at: 0, others, brings: true, only: None, among: None }
    }

    pub(in crate::kubernetes) fn only_in(self, pool: Option<PoolIx>) -> Self {
        Self { only: pool, ..self }
    }

    /// May a machine of this offering be launched for them, if it suits them?
    pub(super) fn may_launch(&self, sim: &Simulation<'_>, offering: OfferingIx) -> bool {
        sim.is_of(Some(offering), self.only)
            && self.among.as_ref().is_none_or(|offerings| offerings.has(offering))
    }

    /// How many have no place yet.
    pub(in crate::kubernetes) fn left(&self) -> u64 {
        (self.pods.len() - self.at) as u64 + self.others
    }

    /// How many of those that wait have no place yet.
    pub(super) fn waiting(&self) -> u64 {
        (self.pods.len() - self.at) as u64
    }

    /// `count` of them, not more than are left, go to this node.
    pub(super) fn seat(&mut self, sim: &mut Simulation<'_>, node: NodeIx, count: u64) {
        let mut count = count.min(self.left());
        sim.ledger.place_many(self.spec, node, u32::try_from(count).unwrap_or(u32::MAX));
        let place = sim.place(node);
        while count > 0 && self.at < self.pods.len() {
            if let Some(place) = place {
                sim.placed.push((self.pods[self.at] as usize, place));
            }
            self.at += 1;
            count -= 1;
        }
        self.others -= count;
    }
}

/// Pods that wait for a node, by place in the cluster's pods.
#[derive(Debug)]
pub(in crate::kubernetes) struct Waiting {
    /// Those that we bring nodes for once they are old enough.
    pub(super) ours: Vec<u32>,
    pub(super) spreads_keep_seats: bool,
}

/// Finds the pods that wait.
pub(in crate::kubernetes) fn waiting(problem: &Problem<'_>) -> Waiting {
    let cluster = problem.cluster;
    let mut waiting = Waiting { ours: Vec::new(), spreads_keep_seats: true };
    for (n, pod) in cluster.pods.iter().enumerate() {
        if pod.node.is_some() || pod.terminating {
            continue;
        }
        // A pod of a DaemonSet waits for its own node; that of a node that is to be is none of ours.
        if pod.is_of_node() {
            continue;
        }
        if is_ours(problem, pod) {
            waiting.ours.push(n as u32);
        }
    }
    waiting
}

/// A pod that waits, and that we bring nodes for once it is old enough.
fn is_ours(problem: &Problem<'_>, pod: &Pod) -> bool {
    let policy = problem.policy;
    let spec = problem.cluster.spec(pod.spec);
    pod.ignored.is_none()
        && spec.is_some_and(|spec| !policy.is_expendable(spec) && policy.follows_scheduler(&spec.scheduler))
}

/// Groups by priority, the highest first; groups may be added below the level that is being worked on.
#[derive(Debug, Default)]
pub(super) struct Levels(BTreeMap<Reverse<i32>, BTreeMap<(u32, bool), PendingGroup>>);

impl Levels {
    /// groups of the pods that wait, those that were nominated and have their place left out.
    pub(super) fn of(sim: &Simulation<'_>, waiting: &Waiting) -> Self {
        let problem = sim.problem;
        let cluster = problem.cluster;
        let nominated: alloc::collections::BTreeSet<u32> =
            sim.placed.iter().map(|&(pod, _)| pod as u32).collect();
        let mut levels = Self::default();
        let mut pods: Vec<u32> =
            waiting.ours.iter().copied().filter(|pod| !nominated.contains(pod)).collect();
        pods.sort_by(|&a, &b| {
            let (one, other) = (&cluster.pods[a as usize], &cluster.pods[b as usize]);
            let key = |pod: &Pod| (sim.rank[pod.spec], pod.created_at);
            key(one).cmp(&key(other)).then_with(|| (&one.name, &one.uid).cmp(&(&other.name, &other.uid)))
        });
        for n in pods {
            let pod = &cluster.pods[n as usize];
            let brings = problem.now.since(pod.created_at) >= problem.policy.new_pod_delay;
            levels.group(sim, pod.spec, brings).pods.push(n);
        }
        levels
    }

    /// So many more of this spec need a place.
    pub(super) fn add(&mut self, sim: &Simulation<'_>, spec: SpecIx, count: u64) {
        self.group(sim, spec, true).others += count;
    }

    fn group(&mut self, sim: &Simulation<'_>, spec: SpecIx, brings: bool) -> &mut PendingGroup {
        let priority = sim.ledger.spec(spec).map_or(0, |spec| spec.priority);
        let level = self.0.entry(Reverse(priority)).or_default();
        level
            .entry((sim.rank[spec], brings))
            .or_insert_with(|| PendingGroup { brings, ..PendingGroup::of_others(spec, 0) })
    }

    pub(super) fn all(&mut self) -> Vec<&mut PendingGroup> {
        self.0.values_mut().flat_map(BTreeMap::values_mut).collect()
    }

    /// The remaining groups of the highest priority.
    pub(super) fn next(&mut self) -> Option<Vec<PendingGroup>> {
        let (_, level) = self.0.pop_first()?;
        Some(level.into_values().collect())
    }
}
