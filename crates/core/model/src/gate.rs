//! The safety checks before irreversible steps: evicting a pod, draining a Ray node, and removing a node from load
//! balancers. The reason for removing a machine, its [`DrainMotive`], decides which work a drain may disrupt.
//!
//! The planner runs these checks before it starts a drain, and the code that carries out the drain runs them again
//! before each step. They do not cover terminations without a drain. For those, the planner needs evidence that the
//! machine belongs to this cluster (`docs/internals/adr/0016-evidence-before-an-end.md`).

use crate::cause::RemovalCause;
use crate::kube::moves::{RayWorker, Surge};
use crate::kube::{DrainRules, EvictionBlocker, Pod};
use crate::node::Node;
use crate::time::{Millis, Timestamp};

/// Removal causes, grouped by how much their drain may disrupt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DrainMotive {
    /// Ostler chooses to remove the machine to save money.
    #[default]
    Saving,
    /// Ostler chooses to remove the machine because of its age, a changed pool or a maximum. There is no deadline.
    Renewal,
    /// An operator has requested the removal, or the node is broken.
    Mandatory,
    /// The provider will reclaim the machine, whatever runs on it.
    Interruption,
}

impl DrainMotive {
    pub const fn from_cause(cause: RemovalCause) -> Self {
        match cause {
            RemovalCause::Idle
            | RemovalCause::RoomInPool
            | RemovalCause::RoomInCluster
            | RemovalCause::RoomInLimits
            | RemovalCause::UnneededWhileStarting
            | RemovalCause::NeverNeeded
            | RemovalCause::Underused
            | RemovalCause::Consolidated
            | RemovalCause::Surplus => Self::Saving,
            RemovalCause::Outdated
            | RemovalCause::Expired
            | RemovalCause::RemovedFromConfig
            | RemovalCause::PoolRefused
            | RemovalCause::MaxPerPool
            | RemovalCause::MaxTotal => Self::Renewal,
            RemovalCause::Requested
            | RemovalCause::Shutdown
            | RemovalCause::Broken
            | RemovalCause::Unready
            | RemovalCause::NodeDead
            | RemovalCause::NodeLost
            | RemovalCause::NodeDraining
            | RemovalCause::NeverJoined
            | RemovalCause::InstallFailed
            | RemovalCause::Vanished
            | RemovalCause::HandedBack
            | RemovalCause::Replaced => Self::Mandatory,
            RemovalCause::Reclaimed => Self::Interruption,
        }
    }

    /// Whether Ostler itself chose to drain. A discretionary drain may disrupt only work that is known to survive it,
    /// and must leave each app a ready replica.
    pub const fn is_discretionary(self) -> bool {
        matches!(self, Self::Saving | Self::Renewal)
    }

    /// Whether a Ray node may be drained. Discretionary drains skip nodes with actors or placement groups, because Ray
    /// cannot undo a drain: a placement group stays on the drained node without running further tasks, and Ray's
    /// libraries stop their actors there.
    pub const fn may_drain(self, node: &Node) -> bool {
        !(self.is_discretionary() && node.is_stateful)
    }
}

impl Pod {
    /// Whether the pod is a batch job whose progress an eviction would lose, because its replacement starts from
    /// scratch. That is assumed if its `restartPolicy` is not `Always`, or its controller is a RayCluster or has a kind
    /// that ends in `Job`.
    pub fn runs_to_completion(&self) -> bool {
        let kind = self.owner_kind().unwrap_or_default();
        self.eviction.runs_once || kind.ends_with("Job") || kind == "RayCluster"
    }

    /// Returns why the pod may not be evicted, or `None` if it may. PodDisruptionBudgets are not checked here.
    /// DaemonSet pods, mirror pods and terminating pods never block a drain, so they always give `None`.
    pub fn eviction_blocker(&self, rules: &DrainRules, now: Timestamp) -> Option<EvictionBlocker> {
        if !self.is_movable() {
            return None;
        }
        if let Some(blocker) = self.blocker_by_annotation(now) {
            return Some(blocker);
        }

        // If the machine is reclaimed anyway, neither downtime nor the loss of local storage can be avoided.
        let is_lost_anyway = rules.motive == DrainMotive::Interruption;
        // The pod's replacement must start before the pod is deleted (a surge), but cannot.
        if self.eviction.surge == Some(Surge::Impossible) && !is_lost_anyway {
            return Some(EvictionBlocker::SurgeImpossible);
        }
        // The annotation `safe-to-evict: "true"` overrides all remaining checks.
        if self.eviction.safe_to_evict == Some(true) {
            return None;
        }

        // A Ray worker is stateful if it has actors or placement group bundles, which would not survive a move.
        if let Some(worker) = self.eviction.ray_worker {
            match rules.motive {
                DrainMotive::Renewal if worker.is_stateful => {
                    return Some(EvictionBlocker::StatefulRayWorker);
                }
                // The drain requests the Ray worker to leave, and does not evict it while it has work.
                DrainMotive::Renewal | DrainMotive::Mandatory => return None,
                DrainMotive::Saving | DrainMotive::Interruption if worker.is_busy => {
                    return Some(busy_worker_blocker(worker));
                }
                DrainMotive::Saving | DrainMotive::Interruption => {}
            }
        }

        if self.owner.is_none() && !rules.evict_uncontrolled {
            return Some(EvictionBlocker::NoController);
        }
        if rules.let_jobs_finish && self.is_protected_job(rules.motive) {
            return Some(EvictionBlocker::MustComplete);
        }
        let may_lose_storage =
            rules.evict_local_storage || (rules.evict_empty_dir && self.eviction.only_empty_dir);
        if self.eviction.local_storage && !may_lose_storage && !is_lost_anyway {
            return Some(EvictionBlocker::LocalStorage);
        }
        None
    }

    /// Returns how the pod's own annotations block an eviction at `now`, if they do.
    fn blocker_by_annotation(&self, now: Timestamp) -> Option<EvictionBlocker> {
        let eviction = &self.eviction;
        if eviction.safe_to_evict == Some(false) || eviction.not_before.is_some_and(|until| now < until) {
            return Some(EvictionBlocker::ForbiddenByAnnotation);
        }

        match &eviction.window {
            // A window annotation that cannot be parsed is represented by a window of length zero.
            Some(window) if window.duration == Millis(0) => Some(EvictionBlocker::BadWindow),
            Some(window) if !window.contains(now) => Some(EvictionBlocker::OutsideWindow),
            _ => eviction.on_completion.then_some(EvictionBlocker::MustComplete),
        }
    }

    /// Whether the `let_jobs_finish` rule protects this pod from eviction.
    fn is_protected_job(&self, motive: DrainMotive) -> bool {
        // A Ray worker that gets here is idle, so it has nothing to finish.
        if self.eviction.ray_worker.is_some() {
            return false;
        }
        // Before an interruption, only pods of a plain Job are left running. A training run or a Spark executor must be
        // evicted, because it needs its grace period to save its state.
        if motive == DrainMotive::Interruption {
            return self.owner_kind() == Some("Job");
        }
        self.runs_to_completion()
    }

    fn owner_kind(&self) -> Option<&str> {
        self.owner.as_ref().map(|owner| &*owner.kind)
    }
}

const fn busy_worker_blocker(worker: RayWorker) -> EvictionBlocker {
    if worker.is_draining { EvictionBlocker::DrainingRayWorker } else { EvictionBlocker::BusyRayWorker }
}
