//! Finds the pending pods, and groups them by spec and priority. Scale-up works on these groups instead of single pods,
//! so that its time depends more on the number of distinct specs than on the number of replicas.

use crate::binpack::BitSet;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::ScalingInput;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Pod, PodSpec};
use ostler_model::{OfferingIx, PoolIx, SpecIx};

/// Pods with the same spec that need a node.
#[derive(Debug, Clone)]
pub(in crate::kubernetes) struct PendingGroup {
    pub(in crate::kubernetes) spec: SpecIx,
    /// The real pending pods, as indices into the cluster's pods.
    pods: Vec<u32>,
    /// How many of `pods` have been placed, counted from the front.
    placed: usize,
    /// Unplaced pods that are not pending in the cluster: replacements for evicted pods, and placeholders for headroom.
    hypothetical: u64,
    /// False for pods that are younger than `new_pod_delay`.
    pub(in crate::kubernetes) triggers_scale_up: bool,
    /// If set, the pods may only use machines of this pool.
    pub(in crate::kubernetes) required_pool: Option<PoolIx>,
    /// If set, new machines come from these offerings (kinds of machine), unless none of them can take the pods.
    pub(in crate::kubernetes) preferred_offerings: Option<BitSet>,
}

impl PendingGroup {
    /// A group of `count` pods that are not pending in the cluster, such as evicted pods or headroom.
    pub(in crate::kubernetes) const fn from_count(spec: SpecIx, count: u64) -> Self {
        Self {
            spec,
            pods: Vec::new(),
            placed: 0,
            hypothetical: count,
            triggers_scale_up: true,
            required_pool: None,
            preferred_offerings: None,
        }
    }

    /// Restricts the group to one pool. `None` allows all pools.
    pub(in crate::kubernetes) fn with_required_pool(self, pool: Option<PoolIx>) -> Self {
        Self { required_pool: pool, ..self }
    }

    /// Whether the offering is in the group's required pool and among its preferred offerings.
    pub(super) fn allows_offering(&self, sim: &Simulation<'_>, offering: OfferingIx) -> bool {
        sim.is_in_pool(Some(offering), self.required_pool)
            && self.preferred_offerings.as_ref().is_none_or(|offerings| offerings.contains(offering))
    }

    /// How many pods have no node yet, both real and hypothetical.
    pub(in crate::kubernetes) fn unplaced_count(&self) -> u64 {
        self.unplaced_pending_pods() + self.hypothetical
    }

    /// How many of the real pending pods have no node yet.
    pub(super) fn unplaced_pending_pods(&self) -> u64 {
        (self.pods.len() - self.placed) as u64
    }

    /// Places up to `count` pods on a node, without checking that they fit. Real pods go before hypothetical ones.
    pub(super) fn place_on(&mut self, sim: &mut Simulation<'_>, node: NodeIx, count: u64) {
        let mut count = count.min(self.unplaced_count());
        sim.cluster.place_many(self.spec, node, u32::try_from(count).unwrap_or(u32::MAX));

        // The decision reports where each real pod is expected to run.
        let planned_node = sim.planned_node(node);
        while count > 0 && self.placed < self.pods.len() {
            if let Some(planned_node) = planned_node {
                sim.placed.push((self.pods[self.placed] as usize, planned_node));
            }
            self.placed += 1;
            count -= 1;
        }
        self.hypothetical -= count;
    }
}

/// The pending pods that one run of scale-up tries to place.
#[derive(Debug)]
pub(super) struct PendingPods {
    /// Indices into the cluster's pods, in ascending order.
    pub(super) pods: Vec<u32>,
    /// Whether pods with a topology spread constraint keep the starting machines that the previous plan assigned to
    /// them.
    pub(super) reuse_spread_placements: bool,
}

impl PendingPods {
    /// Finds the pending pods that Ostler launches nodes for, including those that are still younger than
    /// `new_pod_delay`.
    pub(super) fn new(input: &ScalingInput<'_>) -> Self {
        let mut pods = Vec::new();
        for (index, pod) in input.cluster.pods.iter().enumerate() {
            if pod.node.is_some() || pod.terminating {
                continue;
            }
            // A DaemonSet pod can only run on the node that it was created for, so a new node would not help.
            if pod.is_daemon_or_mirror() {
                continue;
            }
            // An ignored pod is pending regardless of capacity, for example because of a scheduling gate.
            if pod.ignore_reason.is_none()
                && input.cluster.spec(pod.spec).is_some_and(|spec| may_scale_up_for(input, spec))
            {
                pods.push(index as u32);
            }
        }
        Self { pods, reuse_spread_placements: true }
    }

    pub(super) fn contains(&self, pod: u32) -> bool {
        self.pods.binary_search(&pod).is_ok()
    }
}

/// Whether pods of this spec justify a new node: their priority is not so low that they are expendable, and they use a
/// scheduler that Ostler plans for.
pub(super) fn may_scale_up_for(input: &ScalingInput<'_>, spec: &PodSpec) -> bool {
    !input.policy.is_expendable(spec) && input.policy.serves_scheduler(&spec.scheduler)
}

/// Groups of pods, ordered by priority. Preemption adds its victims to lower priorities while a higher one is
/// processed.
#[derive(Debug, Default)]
pub(super) struct PendingQueue {
    by_priority: BTreeMap<Reverse<i32>, BTreeMap<GroupKey, PendingGroup>>,
}

/// Identifies and orders the groups of one priority.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey {
    spec_rank: u32,
    triggers_scale_up: bool,
}

impl PendingQueue {
    /// Groups the pending pods. Skips those that are already placed on their nominated node.
    pub(super) fn new(sim: &Simulation<'_>, pending_pods: &PendingPods) -> Self {
        let input = sim.input;
        let cluster = input.cluster;
        let nominated: BTreeSet<u32> = sim.placed.iter().map(|&(pod, _)| pod as u32).collect();
        let mut pods: Vec<u32> =
            pending_pods.pods.iter().copied().filter(|pod| !nominated.contains(pod)).collect();

        // The oldest pod of a group is placed first. Names break ties, so that the order of the input does not matter.
        pods.sort_by_key(|&index| {
            let pod: &Pod = &cluster.pods[index as usize];
            (sim.spec_rank[pod.spec], pod.created_at, &pod.name, &pod.uid)
        });

        let mut queue = Self::default();
        for index in pods {
            let pod = &cluster.pods[index as usize];
            let is_old_enough = input.now.since(pod.created_at) >= input.policy.new_pod_delay;
            queue.group_mut(sim, pod.spec, is_old_enough).pods.push(index);
        }
        queue
    }

    /// Adds the replacement for one running pod that will be evicted or preempted.
    pub(super) fn add_evicted(&mut self, sim: &Simulation<'_>, spec: SpecIx) {
        self.group_mut(sim, spec, true).hypothetical += 1;
    }

    /// Finds the group for a spec, or creates an empty one.
    fn group_mut(
        &mut self,
        sim: &Simulation<'_>,
        spec: SpecIx,
        triggers_scale_up: bool,
    ) -> &mut PendingGroup {
        let groups = self.by_priority.entry(Reverse(sim.cluster.priority(spec))).or_default();
        groups
            .entry(GroupKey { spec_rank: sim.spec_rank[spec], triggers_scale_up })
            .or_insert_with(|| PendingGroup { triggers_scale_up, ..PendingGroup::from_count(spec, 0) })
    }

    /// All groups, the highest priority first.
    pub(super) fn all_groups(&mut self) -> Vec<&mut PendingGroup> {
        self.by_priority.values_mut().flat_map(BTreeMap::values_mut).collect()
    }

    /// Removes and returns all groups of the highest remaining priority.
    pub(super) fn pop_highest_priority(&mut self) -> Option<Vec<PendingGroup>> {
        let (_, groups) = self.by_priority.pop_first()?;
        Some(groups.into_values().collect())
    }
}
