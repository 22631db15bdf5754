//! The settings of drains, and the decisions that depend only on those settings and a single pod or node: whether a
//! drain may begin, and how long the machine of an empty node must keep running.
//!
//! A [`DrainMotive`] says why a node is removed. `Interruption` means that the provider will reclaim the machine, as in
//! a spot interruption.

use crate::state::DrainPod;
use crate::status::DrainStatus;
use alloc::format;
use alloc::string::String;
use ostler_model::kube::{CLOSED_TAINTS, DrainRules, EvictionBlocker};
use ostler_model::{DrainMotive, Millis, Policy, Timestamp};

/// The upper limit of [`Settings::settle`] for an interrupted machine, which has little time left.
const INTERRUPTION_SETTLE_MAX: Millis = Millis::secs(2);

/// The settings for all drains of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Which pods may be evicted.
    pub rules: DrainRules,
    /// Pods with a lower priority are expendable: they block a drain only through their annotations.
    pub expendable_below: i32,
    /// Whether Ostler may set the `PreferNoSchedule` taints [`CLOSED_TAINTS`], which steer new pods away from ("close")
    /// a node that it intends to remove.
    pub close: bool,
    /// How long to wait after tainting a node, so that the scheduler notices the taint.
    pub settle: Millis,
    /// How long a drain may make no progress before it is cancelled.
    pub timeout: Millis,
    pub termination_delays: TerminationDelays,
}

/// How long the machine of an empty node keeps running, so that load balancers and volumes can be released cleanly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TerminationDelays {
    /// The delay after the node was excluded from load balancers, in which they stop sending traffic.
    pub load_balancers: Millis,
    /// The delay after the last pod has left, if volumes are still attached or DaemonSet pods have to terminate.
    pub detach: Millis,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            rules: DrainRules { let_jobs_finish: true, ..DrainRules::default() },
            expendable_below: i32::MIN,
            close: true,
            // The scheduler notices a taint within milliseconds, but a binding that it has already decided takes
            // longer.
            settle: Millis::secs(2),
            timeout: Millis::secs(600),
            termination_delays: TerminationDelays::default(),
        }
    }
}

impl Settings {
    /// Takes the eviction rules and the timeout from a workload's policy. If the workload is not a Kubernetes cluster,
    /// the eviction rules are the defaults.
    pub fn from_policy(policy: &Policy, settle: Millis, termination_delays: TerminationDelays) -> Self {
        let general = Self { settle, termination_delays, timeout: policy.drain_grace, ..Self::default() };
        let Some(kube) = policy.kubernetes() else { return general };
        Self { rules: kube.drain, expendable_below: kube.expendable_below, close: kube.close, ..general }
    }

    /// The `PreferNoSchedule` taints to set together with the drain taint. They steer away most of the pods that
    /// tolerate `NoSchedule`.
    pub const fn soft_taints(&self) -> &'static [&'static str] {
        if self.close { &CLOSED_TAINTS } else { &[] }
    }

    /// The delay between tainting a node and the last check of its pods before the drain begins.
    pub fn settle_for(&self, motive: DrainMotive) -> Millis {
        if motive == DrainMotive::Interruption {
            self.settle.min(INTERRUPTION_SETTLE_MAX)
        } else {
            self.settle
        }
    }

    /// Returns why a drain must not begin on a node that runs this pod, or `None` if the pod is no obstacle.
    /// `must_be_empty` is set if the node is being removed because it was empty. No pod is an obstacle to the drain of
    /// an interrupted machine.
    pub fn reason_not_to_drain(
        &self,
        pod: &DrainPod,
        motive: DrainMotive,
        must_be_empty: bool,
        now: Timestamp,
    ) -> Option<String> {
        // An interrupted machine is lost anyway, so its drain always begins.
        if motive == DrainMotive::Interruption {
            return None;
        }
        if must_be_empty && pod.pod.is_movable() {
            return Some(format!("{pod} was placed on it"));
        }
        self.eviction_blocker(pod, motive, now).map(|blocker| format!("{pod} cannot be evicted: {blocker}"))
    }

    /// Returns why the pod may not be evicted in a drain with this motive, or `None` if it may.
    pub(crate) fn eviction_blocker(
        &self,
        pod: &DrainPod,
        motive: DrainMotive,
        now: Timestamp,
    ) -> Option<EvictionBlocker> {
        let rules = self.rules.for_motive(motive).for_priority(pod.spec.priority, self.expendable_below);
        pod.pod.eviction_blocker(&rules, now)
    }

    /// Whether a drain with this motive must leave the pod's app its minimum of ready replicas. That applies if Ostler
    /// chose the drain itself, and the pod is not expendable. An app is the pods of one Deployment or other controller.
    pub(crate) fn must_keep_ready_replica(&self, pod: &DrainPod, motive: DrainMotive) -> bool {
        motive.is_discretionary() && pod.spec.priority >= self.expendable_below
    }
}

impl TerminationDelays {
    /// The earliest time at which the machine of an empty node may be terminated. `Timestamp(0)`, which means
    /// immediately, is returned for an unreachable node and for a drain without a start time.
    ///
    /// The delay `load_balancers` runs from the node's exclusion from load balancers, or else from `empty_since`. If
    /// the node has volumes or DaemonSet pods to evict, the delay `detach` must also have passed since `empty_since`.
    pub fn terminate_at(
        &self,
        status: &DrainStatus<'_>,
        has_volumes: bool,
        empty_since: Timestamp,
    ) -> Timestamp {
        // Waiting does not help an unreachable node, whose volumes are detached only when its machine is terminated. A
        // drain from Ostler's first release, which has no start time, does not wait either.
        if status.drain.is_unreachable || status.drain.annotations.started_at.is_none() {
            return Timestamp(0);
        }

        let traffic_stops_at =
            status.drain.annotations.excluded_at.unwrap_or(empty_since) + self.load_balancers;
        if has_volumes || !status.daemon_pods.is_empty() {
            return traffic_stops_at.max(empty_since + self.detach);
        }
        traffic_stops_at
    }
}
