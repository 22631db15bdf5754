//! How much work Ostler causes the scheduler. Each change of a node's taints makes it try pending pods again, and unlike
//! the time that this takes, the counts mean the same on every machine.

use crate::meter::samples;
use ostler_testkit::kube::{Component, Lab};
use std::collections::{BTreeMap, BTreeSet};

/// Counts since the control plane started.
pub(crate) struct Churn {
    /// Changes by Ostler of the nodes that stay. A slow machine has time to drain others while the cluster grows.
    pub(crate) patches: usize,
    /// How often the scheduler has looked for a node for a pod.
    pub(crate) attempts: f64,
    /// How often a pod has entered one of the scheduler's queues, by the event that caused it.
    queued: BTreeMap<String, f64>,
}

impl Churn {
    pub(crate) async fn of(lab: &Lab, staying: &BTreeSet<String>) -> Self {
        let metrics = lab.metrics(Component::Scheduler).await.expect("the scheduler counts");
        let mut queued = BTreeMap::new();
        for (event, count) in samples(&metrics, "scheduler_queue_incoming_pods_total", "event") {
            *queued.entry(event.to_owned()).or_default() += count;
        }
        let attempts = samples(&metrics, "scheduler_schedule_attempts_total", "result");
        let requests = lab.requests_of("ostler", "ostler");
        let patches = requests.iter().filter(|one| one.verb == "patch" && one.resource == "nodes");
        Self {
            patches: patches.filter(|one| staying.contains(&one.name)).count(),
            attempts: attempts.map(|(_, count)| count).sum(),
            queued,
        }
    }

    /// `NodeAdd 120, NodeTaintChange 30`.
    pub(crate) fn queued_in_words(&self) -> String {
        let events: Vec<String> =
            self.queued.iter().map(|(event, count)| format!("{event} {count}")).collect();
        events.join(", ")
    }
}
