//! Predicts the order in which the pods of a drained node reach kube-scheduler.
//!
//! The order decides whether all pods find a node, so a simulated drain must use the same one as the real drain. That
//! evicts pods by [`PodSpec::eviction_order`], but holds back those that a PodDisruptionBudget or the default limit of
//! their app does not allow yet, and the last replica of an app whose replicas are all on the node. Here, an app is the
//! pods with one spec. A *late* successor, such as that of a StatefulSet's pod, is created only once the pod is gone.

use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::scale_down::keep::PdbIndex;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;
use ostler_model::kube::PodSpec;

/// The pods of one node, in the order in which they are expected to be scheduled again.
#[derive(Default)]
pub(super) struct EvictionWaves {
    /// Pods that are evicted as soon as the drain begins.
    pub(super) immediate: Vec<BoundPod>,
    /// Pods that are evicted only after earlier ones have started elsewhere.
    pub(super) delayed: Vec<BoundPod>,
}

/// The facts about each pod spec that determine when its pods are evicted.
#[derive(Clone)]
pub(super) struct EvictionOrder {
    pdbs: PdbIndex,
    /// For each spec, how many movable pods run in the whole cluster.
    replicas: Vec<u32>,
    /// For each spec, its position in the order of eviction. Specs that may be evicted in any order have equal ranks.
    ranks: Vec<usize>,
}

impl EvictionOrder {
    pub(super) fn new(sim: &Simulation<'_>, pdbs: PdbIndex) -> Self {
        let spec_count = sim.spec_rank.len();
        let mut replicas = alloc::vec![0; spec_count];
        for spec in sim.input.machine_indices().flat_map(|machine| sim.movable_specs(machine)) {
            replicas[spec] += 1;
        }

        // The rank of a spec is the number of specs with a smaller sort key.
        let keys: Vec<_> =
            SpecIx::all(spec_count).map(|spec| sim.cluster.spec(spec).map(PodSpec::eviction_order)).collect();
        let mut sorted_keys = keys.clone();
        sorted_keys.sort_unstable();
        let ranks = keys.iter().map(|key| sorted_keys.partition_point(|other| other < key)).collect();

        Self { pdbs, replicas, ranks }
    }

    /// How many movable pods of the spec run in the whole cluster.
    pub(super) fn replicas(&self, spec: SpecIx) -> u32 {
        self.replicas[spec]
    }

    /// Splits the pods of one node into those that are evicted at once and those that have to wait.
    pub(super) fn waves(&self, sim: &Simulation<'_>, mut pods: Vec<BoundPod>) -> EvictionWaves {
        pods.sort_by_key(|pod| self.ranks[pod.spec]);

        let mut waves = EvictionWaves::default();
        let mut count_per_spec = BTreeMap::<SpecIx, u32>::new();
        let mut count_per_pdb = BTreeMap::<usize, u32>::new();
        let mut count_per_app = BTreeMap::<u32, u32>::new();
        for pod in pods {
            if pod.is_terminating {
                waves.immediate.push(pod);
                continue;
            }

            // If an app has several replicas and all are on this node, the last one waits until another is ready.
            let count = count_per_spec.entry(pod.spec).or_default();
            *count += 1;
            let mut must_wait = *count > 1 && *count == self.replicas[pod.spec];

            // If a PodDisruptionBudget allows two disruptions, its third pod waits.
            if !pod.is_exempt_from_budget
                && let Some(&pdb) = self.pdbs.covering(pod.spec).first()
            {
                let count = count_per_pdb.entry(pdb).or_default();
                *count += 1;
                must_wait |= *count > sim.input.cluster.pdbs[pdb].allowed.max(1);
            }

            if let Some(app) = pod.app_budget {
                let count = count_per_app.entry(app).or_default();
                *count += 1;
                must_wait |= *count > sim.app_allowances[app as usize].max(1);
            }

            if must_wait {
                waves.delayed.push(pod);
            } else {
                waves.immediate.push(pod);
            }
        }

        // A late successor comes after the others, in an order that depends on how fast the pods stop. Assume the worst.
        let lateness = |pod: &BoundPod| {
            if pod.full_pod(sim.input).has_late_successor() {
                Some(Reverse(self.ranks[pod.spec]))
            } else {
                None
            }
        };
        // kube-scheduler can place a pod with a required affinity only after its target has a node.
        waves.immediate.sort_by_key(|pod| (has_required_affinity(sim, pod.spec), lateness(pod)));
        // The order of the delayed pods depends on startup times, so assume the worst one.
        waves.delayed.sort_by_key(|pod| Reverse(self.ranks[pod.spec]));
        waves
    }
}

/// Whether the spec has a required pod affinity.
pub(super) fn has_required_affinity(sim: &Simulation<'_>, spec: SpecIx) -> bool {
    sim.cluster.spec(spec).is_some_and(|spec| !spec.affinity.is_empty())
}
