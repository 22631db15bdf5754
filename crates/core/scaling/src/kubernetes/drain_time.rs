//! Predicts whether a drain is over within a minute or two, or may take much longer.
//!
//! kube-scheduler counts a draining node as a topology domain until the node is deleted. That can keep pods with a
//! topology spread constraint pending, which is tolerable only if the drain is brief.

use super::simulation::Simulation;
use crate::fleet::MachineIx;
use alloc::collections::BTreeMap;
use ostler_model::Millis;

/// A pod that may need longer than this to stop is slow. A new node would be up before such a pod is gone.
const QUICK_STOP_MAX: Millis = Millis::secs(60);

impl Simulation<'_> {
    /// Whether all pods of the machine can be evicted at once, and will then stop quickly.
    pub(super) fn is_drain_brief(&self, machine: MachineIx) -> bool {
        self.can_evict_all_at_once(machine) && !self.has_slowly_stopping_pod(machine)
    }

    /// Whether all pods on the machine can be evicted without waiting for the successor of one of them.
    pub(super) fn can_evict_all_at_once(&self, machine: MachineIx) -> bool {
        let mut count_per_app: BTreeMap<u32, u32> = BTreeMap::new();
        for app in self.movable_pods(machine).filter_map(|pod| pod.app_budget) {
            *count_per_app.entry(app).or_default() += 1;
        }
        let apps_allow_it =
            count_per_app.into_iter().all(|(app, count)| count <= self.app_allowances[app as usize]);
        apps_allow_it && self.pdbs_allow_evicting_all(machine)
    }

    /// Whether all pods on the machine can be evicted without waiting for a PodDisruptionBudget, or for a surge pod,
    /// which is a replacement that must start first.
    pub(super) fn pdbs_allow_evicting_all(&self, machine: MachineIx) -> bool {
        if self.movable_pods(machine).any(|pod| pod.moves_by_surge) {
            return false;
        }
        self.input.cluster.pdbs.iter().all(|pdb| {
            let specs = self.specs_subject_to_pdbs(machine).filter_map(|spec| self.cluster.spec(spec));
            specs.filter(|spec| pdb.covers(spec)).count() <= pdb.allowed as usize
        })
    }

    /// Whether the grace period of a pod on the machine, or what is left of it, exceeds [`QUICK_STOP_MAX`].
    fn has_slowly_stopping_pod(&self, machine: MachineIx) -> bool {
        let pods = self.pods[machine].iter().map(|pod| pod.full_pod(self.input));
        pods.filter(|pod| !pod.is_daemon_or_mirror()).any(|pod| {
            let time_left = pod.eviction.stops_by.map(|at| at.since(self.input.now));
            time_left.unwrap_or(pod.eviction.grace) > QUICK_STOP_MAX
        })
    }
}
