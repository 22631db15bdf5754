//! Sorts the pods of draining nodes by what becomes of them. This needs no memory, so an observation and the evictor
//! always agree on whether a node is empty.

use crate::facts::{Cluster, Drain, DrainPod};
use crate::replicas::Replicas;
use crate::settings::Settings;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::kube::Budget;
use ostler_model::{Millis, Motive, Timestamp};

/// A kubelet needs a moment after the grace period, and its clock may differ. After that, the pod is stuck.
const STOPS_WITHIN: Millis = Millis::secs(60);

/// The pods of one draining node, without those that are stuck or that simply belong to the node.
#[derive(Debug)]
pub struct Survey<'d> {
    pub drain: &'d Drain,
    /// These have yet to be evicted, or to leave in their own way.
    pub(crate) leaving: Vec<&'d DrainPod>,
    /// These are terminating, and each is awaited until its own deadline.
    pub(crate) stopping: Vec<&'d DrainPod>,
    /// These have started in the place of evicted pods, and end with the machine.
    successors: Vec<&'d DrainPod>,
    /// These belong to DaemonSets, and are evicted after all others.
    pub(crate) daemons: Vec<&'d DrainPod>,
    /// Why a pod must stay. That cancels the drain, unless the machine ends anyway.
    pub(crate) protection: Option<String>,
    /// Why a successor may not end with the machine at the moment.
    pub(crate) needed_successor: Option<String>,
}

/// Surveys all draining nodes together, because their successors may share a budget or an app.
pub fn survey<'d>(
    drains: &'d [Drain],
    cluster: &dyn Cluster,
    settings: &Settings,
    now: Timestamp,
) -> Vec<Survey<'d>> {
    let mut nodes: Vec<Survey<'d>> = drains.iter().map(|drain| Survey::of(drain, settings, now)).collect();
    let successors: Vec<&DrainPod> = nodes.iter().flat_map(|node| node.successors.clone()).collect();
    if successors.is_empty() {
        return nodes;
    }

    let mut exceeded = cluster.budgets();
    exceeded.retain(|budget| {
        successors.iter().filter(|pod| counts(budget, pod)).count() > budget.allowed as usize
    });
    let mut replicas = Replicas::default();
    replicas.observe(cluster, successors.iter().copied(), drains, |_| false, now);

    for node in &mut nodes {
        node.needed_successor = node.successors.iter().find_map(|pod| {
            let came_back = format!("{pod} has started on it in the place of an evicted pod");
            if let Some(budget) = exceeded.iter().find(|budget| counts(budget, pod)) {
                return Some(format!("{came_back}, and the disruption budget {} needs it", budget.name));
            }
            let is_last =
                settings.spares_the_app(pod, node.drain.marks.motive) && replicas.needs_traffic(pod);
            is_last.then(|| format!("{came_back}, and no replica is ready on another node"))
        });
    }
    nodes
}

fn counts(budget: &Budget, pod: &DrainPod) -> bool {
    budget.covers(&pod.spec) && (pod.is_ready || !budget.always_allows_unhealthy)
}

impl<'d> Survey<'d> {
    fn of(drain: &'d Drain, settings: &Settings, now: Timestamp) -> Self {
        let mut node = Self {
            drain,
            leaving: Vec::new(),
            stopping: Vec::new(),
            successors: drain.marks.roster.successors(&drain.pods),
            daemons: Vec::new(),
            protection: drain.unreadable.as_ref().map(|name| format!("pod {name} on it cannot be read")),
            needed_successor: None,
        };
        for pod in drain.pods.iter().filter(|pod| awaited_until(drain, pod).is_none_or(|until| now <= until))
        {
            node.add(pod, settings, now);
        }
        node
    }

    fn add(&mut self, pod: &'d DrainPod, settings: &Settings, now: Timestamp) {
        let marks = &self.drain.marks;
        if pod.pod.is_of_node() {
            // A DaemonSet that tolerates the taint creates its pod again, and that one stays.
            if pod.evict_daemon && marks.began.is_some_and(|began| pod.pod.created_at < began) {
                self.daemons.push(pod);
            }
            return;
        }
        if pod.gone_by.is_some() {
            return self.stopping.push(pod);
        }

        // A Ray worker that was idle when it was asked to leave may have got a last task, which is waited for.
        let was_asked = marks.motive == Motive::Saving && pod.pod.has_successor();
        let motive = if was_asked { Motive::Renewal } else { marks.motive };
        if let Some(blocker) = settings.blocker(pod, motive, now) {
            self.protection.get_or_insert_with(|| format!("{pod} cannot be evicted: {blocker}"));
        } else if !self.successors.contains(&pod) {
            self.leaving.push(pod);
        } else if pod.pod.eviction.worker.is_some() {
            // It can get a task at any moment.
            self.protection
                .get_or_insert_with(|| format!("{pod} is a Ray worker that has started on it again"));
        }
    }

    /// Whether no pod keeps the machine any longer.
    pub const fn is_empty(&self) -> bool {
        self.leaving.is_empty()
            && self.stopping.is_empty()
            && self.protection.is_none()
            && self.needed_successor.is_none()
    }

    /// When the next terminating pod counts as stuck.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.stopping.iter().filter_map(|pod| awaited_until(self.drain, pod)).min()
    }

    /// Whether the pod's turn comes only after one of the node's first pods has stopped.
    pub(crate) fn is_held_up(&self, pod: &DrainPod) -> bool {
        let mut stopping = self.stopping.iter().filter(|other| self.drain.marks.roster.had_at_first(other));
        stopping.any(|other| pod.pod.waits_for_the_end_of(&pod.spec, &other.pod, &other.spec))
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &'d DrainPod> {
        self.leaving.iter().chain(&self.successors).copied()
    }
}

/// Without a kubelet, nobody would report the end of the pod.
fn awaited_until(drain: &Drain, pod: &DrainPod) -> Option<Timestamp> {
    Some(pod.gone_by? + if drain.is_silent { Millis(0) } else { STOPS_WITHIN })
}
