//! The gate before everything that cannot be undone: an eviction, the drain of a Ray node, and a node's removal from load
//! balancers. Why a machine goes decides what that may disturb.
//!
//! The planner asks before it begins a drain, and the workload asks again before each step. Terminations without a drain
//! need the planner's evidence instead.

use crate::cause::EndCause;
use crate::kube::moves::{Surge, Worker};
use crate::kube::{DrainRules, EvictionBlocker, Pod};
use crate::node::Node;
use crate::time::{Millis, Timestamp};

/// Why a machine goes, as far as that decides what its drain may disturb.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Motive {
    /// Ostler chooses to save money.
    #[default]
    Saving,
    /// Ostler chooses to remove it for its age, a changed pool or a maximum. None of these is a deadline.
    Renewal,
    /// An operator has ordered it, or the node is broken.
    Order,
    /// The machine will be taken away, whatever runs on it.
    Notice,
}

impl Motive {
    pub const fn of(cause: EndCause) -> Self {
        match cause {
            EndCause::Idle
            | EndCause::RoomInPool
            | EndCause::RoomInCluster
            | EndCause::RoomInLimits
            | EndCause::PendingIdle
            | EndCause::NeverNeeded
            | EndCause::Underused
            | EndCause::Consolidated
            | EndCause::Surplus => Self::Saving,
            EndCause::Outdated
            | EndCause::Expired
            | EndCause::PoolGone
            | EndCause::PoolRefused
            | EndCause::MaxPerPool
            | EndCause::MaxTotal => Self::Renewal,
            EndCause::Asked
            | EndCause::Shutdown
            | EndCause::Broken
            | EndCause::Unready
            | EndCause::NodeDead
            | EndCause::NodeLost
            | EndCause::NodeDraining
            | EndCause::NeverJoined
            | EndCause::InstallFailed
            | EndCause::Vanished
            | EndCause::HandedBack
            | EndCause::Replaced => Self::Order,
            EndCause::Reclaimed => Self::Notice,
        }
    }

    /// A drain by choice may disturb only work that is known to survive it, and leaves each app a ready replica.
    pub const fn is_choice(self) -> bool {
        matches!(self, Self::Saving | Self::Renewal)
    }

    /// Ray cannot take a drain back. A placement group stays on the drained node and gets no more tasks run, and Ray's
    /// libraries stop their actors there.
    pub const fn may_drain(self, node: &Node) -> bool {
        !(self.is_choice() && node.is_stateful)
    }
}

impl Pod {
    /// Is its work lost with it? Whatever its controller creates in its place begins anew.
    pub fn runs_to_completion(&self) -> bool {
        let kind = self.owner_kind().unwrap_or_default();
        self.eviction.runs_once || kind.ends_with("Job") || kind == "RayCluster"
    }

    /// Why this pod may not be evicted; `None` if it may.
    pub fn eviction_blocker(&self, rules: &DrainRules, now: Timestamp) -> Option<EvictionBlocker> {
        if !self.is_movable() {
            return None;
        }
        if let Some(blocker) = self.blocker_by_annotation(now) {
            return Some(blocker);
        }

        // If the machine ends anyway, neither a gap nor the loss of local storage can be avoided.
        let is_lost_anyway = rules.motive == Motive::Notice;
        if self.eviction.surge == Some(Surge::Impossible) && !is_lost_anyway {
            return Some(EvictionBlocker::NoSurge);
        }
        if self.eviction.safe == Some(true) {
            return None;
        }

        if let Some(worker) = self.eviction.worker {
            match rules.motive {
                Motive::Renewal if worker.is_stateful => return Some(EvictionBlocker::Stateful),
                // The drain asks it to leave, and does not evict it while it has work.
                Motive::Renewal | Motive::Order => return None,
                Motive::Saving | Motive::Notice if worker.is_busy => return Some(at_work(worker)),
                Motive::Saving | Motive::Notice => {}
            }
        }

        if self.owner.is_none() && !rules.evict_uncontrolled {
            return Some(EvictionBlocker::Uncontrolled);
        }
        if rules.let_jobs_finish && self.may_finish(rules.motive) {
            return Some(EvictionBlocker::MustComplete);
        }
        let may_lose_storage =
            rules.evict_local_storage || rules.evict_empty_dir && self.eviction.only_empty_dir;
        if self.eviction.local_storage && !may_lose_storage && !is_lost_anyway {
            return Some(EvictionBlocker::LocalStorage);
        }
        None
    }

    fn blocker_by_annotation(&self, now: Timestamp) -> Option<EvictionBlocker> {
        let eviction = &self.eviction;
        if eviction.safe == Some(false) || eviction.not_before.is_some_and(|until| now < until) {
            return Some(EvictionBlocker::NotSafe);
        }

        match &eviction.window {
            Some(window) if window.lasts == Millis(0) => Some(EvictionBlocker::BadWindow),
            Some(window) if !window.contains(now) => Some(EvictionBlocker::OutsideWindow),
            _ => eviction.on_completion.then_some(EvictionBlocker::MustComplete),
        }
    }

    fn may_finish(&self, motive: Motive) -> bool {
        // The autoscaler of an idle Ray worker has said that it has nothing to finish.
        if self.eviction.worker.is_some() {
            return false;
        }
        // A training run or a Spark executor needs its grace period to save its state before the machine ends.
        if motive == Motive::Notice {
            return self.owner_kind() == Some("Job");
        }
        self.runs_to_completion()
    }

    fn owner_kind(&self) -> Option<&str> {
        self.owner.as_ref().map(|owner| &*owner.kind)
    }
}

const fn at_work(worker: Worker) -> EvictionBlocker {
    if worker.is_leaving { EvictionBlocker::Finishing } else { EvictionBlocker::Busy }
}
