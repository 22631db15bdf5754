//! The work queue of the simulated kubelet, which orders nodes and pods by the time at which their next action is due.
//! An action is a write to the API server, such as renewing a node's Lease or marking a pod as `Running`.

use super::cache::{Cache, ObjectKey, ScheduledAction};
use ostler_model::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// Objects that wait for an action. Each object is queued at most once, and never while one of its actions is running.
#[derive(Default)]
pub(super) struct WorkQueue {
    /// The queued nodes, ordered by due time.
    nodes: BTreeSet<(Timestamp, ObjectKey)>,
    /// The queued pods, ordered by due time.
    pods: BTreeSet<(Timestamp, ObjectKey)>,
    /// The due time of each queued object, to find its entry in `nodes` or `pods`.
    due_at: BTreeMap<ObjectKey, Timestamp>,
    /// The objects for which an action is running.
    in_flight: BTreeSet<ObjectKey>,
    /// The earliest time for an object's next action, while it waits for a retry or for the watch to catch up.
    not_before: BTreeMap<ObjectKey, Timestamp>,
}

impl WorkQueue {
    /// Queues an object for the time of its next action, or dequeues it if it has none or one is running.
    pub(super) fn requeue(&mut self, cache: &Cache, key: ObjectKey) {
        self.remove(&key);
        if self.in_flight.contains(&key) {
            return;
        }
        let Some(ScheduledAction { due_at, .. }) = cache.next_action(&key) else {
            self.not_before.remove(&key);
            return;
        };

        let due_at = self.not_before.get(&key).map_or(due_at, |not_before| due_at.max(*not_before));
        self.due_at.insert(key.clone(), due_at);
        self.entries_for(&key).insert((due_at, key));
    }

    /// Removes and returns an object that is due at `now`. Nodes have priority, since otherwise ten thousand new pods
    /// could make a thousand nodes miss their Lease renewals.
    pub(super) fn pop_due(&mut self, now: Timestamp) -> Option<ObjectKey> {
        let key = first_due(&self.nodes, now).or_else(|| first_due(&self.pods, now))?.clone();
        self.remove(&key);
        Some(key)
    }

    /// Returns the earliest due time, or `None` if the queue is empty.
    pub(super) fn next_due_at(&self) -> Option<Timestamp> {
        self.nodes.first().into_iter().chain(self.pods.first()).map(|(due_at, _)| *due_at).min()
    }

    /// Records that an action for the object has started.
    pub(super) fn start(&mut self, key: ObjectKey) {
        self.in_flight.insert(key);
    }

    /// Records that the object's action has finished, and that its next action must wait until `not_before`.
    pub(super) fn finish(&mut self, key: &ObjectKey, not_before: Timestamp) {
        self.in_flight.remove(key);
        self.not_before.insert(key.clone(), not_before);
    }

    /// Clears the delays of objects that a watch event has changed. A delay keeps an action from being repeated on
    /// stale data, and the cache now has the object's new state.
    pub(super) fn clear_delays(&mut self, keys: &[ObjectKey]) {
        for key in keys {
            self.not_before.remove(key);
        }
    }

    fn remove(&mut self, key: &ObjectKey) {
        if let Some(due_at) = self.due_at.remove(key) {
            self.entries_for(key).remove(&(due_at, key.clone()));
        }
    }

    /// Returns the ordered set for the object's kind.
    fn entries_for(&mut self, key: &ObjectKey) -> &mut BTreeSet<(Timestamp, ObjectKey)> {
        match key {
            ObjectKey::Node(_) => &mut self.nodes,
            ObjectKey::Pod(..) => &mut self.pods,
        }
    }
}

/// The object with the earliest due time in `entries`, if it is due at `now`.
fn first_due(entries: &BTreeSet<(Timestamp, ObjectKey)>, now: Timestamp) -> Option<&ObjectKey> {
    let (due_at, key) = entries.first()?;
    (*due_at <= now).then_some(key)
}
