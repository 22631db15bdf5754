//! Counts evictions, and how long pods wait for a node.

use crate::map::moment;
use crate::object::Object;
use ostler_model::Timestamp;
use ostler_model::kube::PodCounts;
use ostler_workload::Eviction;
use std::collections::HashSet;

/// The daemon takes them every second, so only a client that nobody asks reaches this.
const EVICTIONS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) pods: PodCounts,
    /// Those that nobody has taken yet.
    pub(crate) evictions: Vec<Eviction>,
    /// The unique ids of pods that were unschedulable and do not run yet.
    waiting: HashSet<String>,
}

impl Counts {
    pub(crate) fn evicted(&mut self, eviction: Eviction) {
        self.pods.evicted += 1;
        if self.evictions.len() < EVICTIONS_MAX {
            self.evictions.push(eviction);
        }
    }

    /// Nothing tells which pods were deleted while the watch was broken.
    pub(crate) fn forget_waiting(&mut self) {
        self.waiting.clear();
    }

    pub(crate) fn deleted(&mut self, pod: &Object) {
        self.waiting.remove(uid(pod));
    }

    pub(crate) fn changed(&mut self, pod: &Object, now: Timestamp) {
        let status = &pod.value["status"];
        if status["phase"] != "Running" {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            if conditions.any(|condition| condition["reason"] == "Unschedulable") {
                self.waiting.insert(uid(pod).to_owned());
            }
        } else if self.waiting.remove(uid(pod))
            && let Some(created) = pod.text("/metadata/creationTimestamp").and_then(moment)
        {
            self.pods.add_wait(now.since(created));
        }
    }
}

fn uid(pod: &Object) -> &str {
    pod.value["metadata"]["uid"].as_str().unwrap_or_default()
}
