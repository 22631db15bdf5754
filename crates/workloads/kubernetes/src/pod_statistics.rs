//! Collects pod statistics for the daemon: the evictions, and how long unschedulable pods wait until they run.

use crate::map::parse_time;
use crate::object::Object;
use ostler_model::Timestamp;
use ostler_model::kube::PodCounts;
use ostler_workload::Eviction;
use std::collections::HashSet;

/// Bounds the buffer of evictions. The daemon empties it every second, so only a client that never does reaches this.
const EVICTIONS_MAX: usize = 10_000;

/// The pod statistics that the watch on pods and the evictor update.
#[derive(Debug, Default)]
pub(crate) struct PodStatistics {
    /// The running totals since the workload started.
    pub(crate) pods: PodCounts,
    /// The evictions since the daemon last collected them.
    pub(crate) evictions: Vec<Eviction>,
    /// The UIDs of pods that were unschedulable and are not running yet.
    waiting: HashSet<String>,
}

impl PodStatistics {
    pub(crate) fn record_eviction(&mut self, eviction: Eviction) {
        self.pods.evicted += 1;
        if self.evictions.len() < EVICTIONS_MAX {
            self.evictions.push(eviction);
        }
    }

    /// Stops tracking all waiting pods. Called before a new list, which does not report the pods deleted meanwhile.
    pub(crate) fn forget_waiting(&mut self) {
        self.waiting.clear();
    }

    pub(crate) fn on_pod_deleted(&mut self, pod: &Object) {
        self.waiting.remove(uid(pod));
    }

    /// Starts tracking a pod when it is unschedulable. Once it runs, records the time since its creation.
    pub(crate) fn on_pod_changed(&mut self, pod: &Object, now: Timestamp) {
        let status = &pod.value["status"];
        if status["phase"] != "Running" {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            if conditions.any(|condition| condition["reason"] == "Unschedulable") {
                self.waiting.insert(uid(pod).to_owned());
            }
        } else if self.waiting.remove(uid(pod))
            && let Some(created) = pod.text("/metadata/creationTimestamp").and_then(parse_time)
        {
            self.pods.add_wait(now.since(created));
        }
    }
}

fn uid(pod: &Object) -> &str {
    pod.value["metadata"]["uid"].as_str().unwrap_or_default()
}
