//! The settings of drains, and the decisions that need no more than one pod or one node.

use crate::facts::DrainPod;
use crate::survey::Survey;
use alloc::format;
use alloc::string::String;
use ostler_model::kube::{CLOSED_TAINTS, DrainRules, EvictionBlocker};
use ostler_model::{Millis, Motive, Policy, Timestamp};

/// A machine that will be taken away waits no longer than this for the scheduler to see its taint.
const NOTICE_SETTLE_MAX: Millis = Millis::secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    pub rules: DrainRules,
    /// Pods of a lower priority keep no node.
    pub expendable_below: i32,
    /// Whether Ostler may set the taints of a closed node.
    pub close: bool,
    /// How long the scheduler is given to see the taint of a drain.
    pub settle: Millis,
    /// How long a drain may go without progress.
    pub timeout: Millis,
    pub farewell: Farewell,
}

/// How long the machine of an empty node is kept for what still uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Farewell {
    /// After the node was taken out of load balancers, so that they can stop sending traffic.
    pub load_balancers: Millis,
    /// After the last pod has left, if volumes are attached or DaemonSet pods have to stop.
    pub detach: Millis,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            rules: DrainRules { let_jobs_finish: true, ..DrainRules::default() },
            expendable_below: i32::MIN,
            close: true,
            // The scheduler sees a taint within milliseconds, but a binding that it has already decided takes longer.
            settle: Millis::secs(2),
            timeout: Millis::secs(600),
            farewell: Farewell::default(),
        }
    }
}

impl Settings {
    pub fn of(policy: &Policy, settle: Millis, farewell: Farewell) -> Self {
        let general = Self { settle, farewell, timeout: policy.drain_grace, ..Self::default() };
        let Some(kube) = policy.kubernetes() else { return general };
        Self { rules: kube.drain, expendable_below: kube.expendable_below, close: kube.close, ..general }
    }

    /// The taints with `PreferNoSchedule` that are set together with that of a drain. They steer most pods away that
    /// tolerate `NoSchedule`.
    pub const fn soft_taints(&self) -> &'static [&'static str] {
        if self.close { &CLOSED_TAINTS } else { &[] }
    }

    /// The time from the taint to the last check of the node's pods.
    pub fn settle_for(&self, motive: Motive) -> Millis {
        if motive == Motive::Notice { self.settle.min(NOTICE_SETTLE_MAX) } else { self.settle }
    }

    /// Returns why a drain must not begin on a node with this pod.
    pub fn objection(
        &self,
        pod: &DrainPod,
        motive: Motive,
        must_be_empty: bool,
        now: Timestamp,
    ) -> Option<String> {
        if motive == Motive::Notice {
            return None;
        }
        if must_be_empty && pod.pod.is_movable() {
            return Some(format!("{pod} was placed on it"));
        }
        self.blocker(pod, motive, now).map(|blocker| format!("{pod} cannot be evicted: {blocker}"))
    }

    pub(crate) fn blocker(&self, pod: &DrainPod, motive: Motive, now: Timestamp) -> Option<EvictionBlocker> {
        let rules = self.rules.for_motive(motive).for_priority(pod.spec.priority, self.expendable_below);
        pod.pod.eviction_blocker(&rules, now)
    }

    /// Whether a drain must leave the pod's app a ready replica.
    pub(crate) fn spares_the_app(&self, pod: &DrainPod, motive: Motive) -> bool {
        motive.is_choice() && pod.spec.priority >= self.expendable_below
    }
}

impl Farewell {
    /// When the machine of a node may be terminated that has been empty since then.
    pub fn ends_at(&self, node: &Survey<'_>, has_volumes: bool, empty_since: Timestamp) -> Timestamp {
        // Nothing is detached from a node without a kubelet until its machine is terminated.
        if node.drain.is_silent || node.drain.marks.began.is_none() {
            return Timestamp(0);
        }

        let without_traffic = node.drain.marks.excluded_at.unwrap_or(empty_since) + self.load_balancers;
        if has_volumes || !node.daemons.is_empty() {
            return without_traffic.max(empty_since + self.detach);
        }
        without_traffic
    }
}
