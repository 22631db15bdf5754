//! Classifies the pods of draining nodes, and decides whether each node is empty.
//!
//! Each pod has yet to be evicted, is terminating, blocks the drain, belongs to a DaemonSet, or replaces an evicted
//! pod. A replacement normally stays until the machine is terminated. It keeps the node from counting as empty only
//! while a PodDisruptionBudget or its app depends on it. An *app* is the pods of one Deployment or other controller.
//! The drain's *roster* lists the pods to evict, and its *original* pods are those that were there when it began.
//!
//! The classification keeps no state between calls, so the code that polls the cluster and the code that evicts pods
//! always agree on it.

use crate::replicas::ReplicaCounts;
use crate::settings::Settings;
use crate::state::{ClusterView, Drain, DrainPod};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::kube::{DisruptionBudget, TERMINATION_MARGIN};
use ostler_model::{DrainMotive, Millis, Timestamp};

/// The pods of one draining node, by category. Pods that are stuck terminating, mirror pods, and DaemonSet pods that
/// need no eviction are left out.
#[derive(Debug)]
pub struct DrainStatus<'d> {
    pub drain: &'d Drain,
    /// Pods that have yet to be evicted, or to move without an eviction.
    pub(crate) remaining: Vec<&'d DrainPod>,
    /// Pods that are being deleted. The drain waits for each until its own deadline.
    pub(crate) terminating: Vec<&'d DrainPod>,
    /// Pods that were created on this node to replace evicted ones. They run until the machine is terminated.
    replacements: Vec<&'d DrainPod>,
    /// DaemonSet pods that request an eviction. They are evicted after all other pods.
    pub(crate) daemon_pods: Vec<&'d DrainPod>,
    /// Why a pod must not be evicted. This cancels the drain, unless the machine is being reclaimed.
    pub(crate) blocking_reason: Option<String>,
    /// Why a replacement pod must not be terminated with the machine at present.
    pub(crate) replacement_needed_reason: Option<String>,
}

/// Returns the status of each drain, in the same order. All drains are evaluated together, because replacement pods on
/// different nodes may share a PodDisruptionBudget or an app.
pub fn drain_statuses<'d>(
    drains: &'d [Drain],
    cluster: &dyn ClusterView,
    settings: &Settings,
    now: Timestamp,
) -> Vec<DrainStatus<'d>> {
    let mut statuses: Vec<DrainStatus<'d>> =
        drains.iter().map(|drain| DrainStatus::new(drain, settings, now)).collect();
    let replacements: Vec<&DrainPod> =
        statuses.iter().flat_map(|status| status.replacements.clone()).collect();
    if replacements.is_empty() {
        return statuses;
    }

    // Terminating a machine bypasses the Eviction API, so check here whether the replacements can be spared.
    let mut exceeded_budgets = cluster.budgets();
    exceeded_budgets.retain(|budget| {
        replacements.iter().filter(|pod| counts_against_budget(pod, budget)).count() > budget.allowed as usize
    });
    let mut replicas = ReplicaCounts::default();
    replicas.update(cluster, replacements.iter().copied(), drains, |_| false, now);

    for status in &mut statuses {
        status.replacement_needed_reason =
            status.find_needed_replacement(&exceeded_budgets, &replicas, settings);
    }
    statuses
}

impl<'d> DrainStatus<'d> {
    fn new(drain: &'d Drain, settings: &Settings, now: Timestamp) -> Self {
        let mut status = Self {
            drain,
            remaining: Vec::new(),
            terminating: Vec::new(),
            replacements: drain.annotations.roster.replacements(&drain.pods),
            daemon_pods: Vec::new(),
            blocking_reason: drain
                .unreadable_pod
                .as_ref()
                .map(|name| format!("pod {name} on it cannot be read")),
            replacement_needed_reason: None,
        };
        for pod in &drain.pods {
            let is_stuck = termination_deadline(drain, pod).is_some_and(|deadline| now > deadline);
            if !is_stuck {
                status.classify(pod, settings, now);
            }
        }
        status
    }

    /// Adds a pod to its category.
    fn classify(&mut self, pod: &'d DrainPod, settings: &Settings, now: Timestamp) {
        let annotations = &self.drain.annotations;
        if pod.pod.is_daemon_or_mirror() {
            // A DaemonSet that tolerates the drain taint recreates its pod, so evict only pods from before the drain.
            if pod.wants_daemon_eviction
                && annotations.started_at.is_some_and(|started_at| pod.pod.created_at < started_at)
            {
                self.daemon_pods.push(pod);
            }
            return;
        }
        if pod.deletion_timestamp.is_some() {
            self.terminating.push(pod);
            return;
        }

        // A drain to save money (`Saving`) is normally cancelled by a busy Ray worker. But a worker that was idle when
        // it was asked to leave may have accepted one last task. So apply the rules for replacing an old node
        // (`Renewal`), which wait for the task.
        let is_already_moving = annotations.motive == DrainMotive::Saving && pod.pod.has_replacement();
        let motive = if is_already_moving { DrainMotive::Renewal } else { annotations.motive };

        if let Some(blocker) = settings.eviction_blocker(pod, motive, now) {
            self.blocking_reason.get_or_insert_with(|| format!("{pod} cannot be evicted: {blocker}"));
        } else if !self.replacements.contains(&pod) {
            self.remaining.push(pod);
        } else if pod.pod.eviction.ray_worker.is_some() {
            // A replacement that is a Ray worker can accept a task at any moment, so its machine must not be
            // terminated.
            self.blocking_reason
                .get_or_insert_with(|| format!("{pod} is a Ray worker that has started on it again"));
        }
    }

    /// Describes the first replacement pod on this node that a PodDisruptionBudget or its app cannot do without.
    fn find_needed_replacement(
        &self,
        exceeded_budgets: &[DisruptionBudget],
        replicas: &ReplicaCounts,
        settings: &Settings,
    ) -> Option<String> {
        for pod in &self.replacements {
            let prefix = format!("{pod} has started on it in the place of an evicted pod");
            if let Some(budget) = exceeded_budgets.iter().find(|budget| counts_against_budget(pod, budget)) {
                return Some(format!("{prefix}, and the disruption budget {} needs it", budget.name));
            }
            if settings.must_keep_ready_replica(pod, self.drain.annotations.motive)
                && replicas.needs_traffic(pod)
            {
                return Some(format!("{prefix}, and no replica is ready on another node"));
            }
        }
        None
    }

    /// Whether no pod prevents the termination of the machine any longer.
    pub const fn is_empty(&self) -> bool {
        self.remaining.is_empty()
            && self.terminating.is_empty()
            && self.blocking_reason.is_none()
            && self.replacement_needed_reason.is_none()
    }

    /// The earliest time at which a terminating pod will count as stuck. `None` if no pod is terminating.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.terminating.iter().filter_map(|pod| termination_deadline(self.drain, pod)).min()
    }

    /// Whether the provider will reclaim the machine, however the drain goes.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.drain.annotations.interruption_at().is_some()
    }

    /// Whether the pod's eviction has to wait until one of the node's original pods has finished terminating.
    pub(crate) fn waits_for_terminating_pod(&self, pod: &DrainPod) -> bool {
        self.terminating.iter().any(|other| {
            self.drain.annotations.roster.is_original(other)
                && pod.pod.may_wait_for_termination_of(&pod.spec, &other.pod, &other.spec)
        })
    }

    /// The remaining pods and the replacements, which may still be serving traffic.
    pub(crate) fn running_pods(&self) -> impl Iterator<Item = &'d DrainPod> {
        self.remaining.iter().chain(&self.replacements).copied()
    }
}

/// Whether losing the pod would use up one of the disruptions that a PodDisruptionBudget allows.
fn counts_against_budget(pod: &DrainPod, budget: &DisruptionBudget) -> bool {
    budget.covers(&pod.spec) && (pod.is_ready || !budget.always_allows_unhealthy)
}

/// The time after which a terminating pod counts as stuck. `None` if the pod is not terminating.
fn termination_deadline(drain: &Drain, pod: &DrainPod) -> Option<Timestamp> {
    // An unreachable kubelet will never confirm the deletion, so a margin would be pointless.
    let margin = if drain.is_unreachable { Millis(0) } else { TERMINATION_MARGIN };
    Some(pod.deletion_timestamp? + margin)
}
