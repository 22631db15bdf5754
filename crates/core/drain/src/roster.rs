//! The roster of a drain: the list of pods that it evicts, which is stored in an annotation of the node.
//!
//! A pod that tolerates the drain taint may be recreated on the same node, and evicting each replacement would never
//! end. So a drain evicts only the pods on its roster. When an unlisted pod appears on the node, it counts as a
//! replacement if a listed pod of the same controller has left. Otherwise it is a new arrival and is added to the
//! roster. At most three batches of arrivals are added. Later arrivals stay unlisted, which makes the evictor cancel
//! the drain, unless the machine is being reclaimed.

use crate::state::DrainPod;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;
use ostler_model::fingerprint;

/// The roster holds the node's original pods, and up to three batches of pods that arrived later.
const BATCHES_MAX: usize = 4;

/// The pods that a drain evicts, in the batches in which it found them. Each batch maps the hash of a pod to the hash
/// of its controller.
///
/// If a later release hashes differently, all pods count as new arrivals, so a replacement is evicted one more time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Roster(Vec<BTreeMap<u32, u32>>);

impl Roster {
    /// Parses the format that [`Display`](fmt::Display) writes, and skips malformed entries.
    pub fn parse(text: &str) -> Self {
        let batches =
            text.split(';').map(|batch| batch.split(',').filter_map(parse_entry).collect::<BTreeMap<_, _>>());
        Self(batches.filter(|batch| !batch.is_empty()).take(BATCHES_MAX).collect())
    }

    pub(crate) fn contains(&self, pod: &DrainPod) -> bool {
        let hash = pod_hash(pod);
        self.0.iter().any(|batch| batch.contains_key(&hash))
    }

    /// Whether the pod was on the node when the drain began. Only evicting these pods counts as progress and extends
    /// the drain's timeout, which ensures that every drain ends.
    pub(crate) fn is_original(&self, pod: &DrainPod) -> bool {
        self.0.first().is_some_and(|batch| batch.contains_key(&pod_hash(pod)))
    }

    /// Adds a batch with the node's pods that are neither listed nor replacements, unless the roster is full.
    pub(crate) fn add_arrivals(&mut self, pods: &[DrainPod]) {
        let replacements = self.replacements(pods);

        let mut batch = BTreeMap::new();
        for pod in pods {
            // The first batch also includes pods that are already terminating, because the drain waits for them too.
            let is_first_batch = self.0.is_empty();
            let is_relevant =
                if is_first_batch { !pod.pod.is_daemon_or_mirror() } else { pod.pod.is_movable() };
            if is_relevant && !self.contains(pod) && !replacements.contains(&pod) {
                batch.insert(pod_hash(pod), controller_hash(pod));
            }
        }

        if !batch.is_empty() && self.0.len() < BATCHES_MAX {
            self.0.push(batch);
        }
    }

    /// Returns the node's unlisted pods that replace a listed pod that has left. Each listed pod has at most one
    /// replacement.
    pub(crate) fn replacements<'p>(&self, pods: &'p [DrainPod]) -> Vec<&'p DrainPod> {
        // A pod is movable unless it is terminating, or is a DaemonSet or mirror pod.
        let movable = pods.iter().filter(|pod| pod.pod.is_movable());
        let mut unlisted: Vec<&DrainPod> = movable.clone().filter(|pod| !self.contains(pod)).collect();
        if unlisted.is_empty() {
            return unlisted;
        }

        // Count the listed pods of each controller that are gone or terminating.
        let movable_hashes: BTreeSet<u32> = movable.map(pod_hash).collect();
        let mut departed_by_controller: BTreeMap<u32, u32> = BTreeMap::new();
        for (pod, controller) in self.0.iter().flatten() {
            if !movable_hashes.contains(pod) {
                *departed_by_controller.entry(*controller).or_default() += 1;
            }
        }

        // If two pods of a controller have left and three have appeared, the oldest two are the replacements.
        unlisted.sort_by_key(|pod| (pod.pod.created_at, &pod.pod.name));
        let mut replacements = Vec::new();
        for pod in unlisted {
            if let Some(departed) = departed_by_controller.get_mut(&controller_hash(pod))
                && *departed > 0
            {
                *departed -= 1;
                replacements.push(pod);
            }
        }
        replacements
    }
}

impl fmt::Display for Roster {
    /// Formats as `POD:CONTROLLER,POD:CONTROLLER;POD:CONTROLLER`, with hashes in hex and a `;` between batches.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for batch in &self.0 {
            for (pod, controller) in batch {
                write!(f, "{separator}{pod:x}:{controller:x}")?;
                separator = ",";
            }
            separator = ";";
        }
        Ok(())
    }
}

/// Parses `POD:CONTROLLER` into the key and the value of a batch entry.
fn parse_entry(entry: &str) -> Option<(u32, u32)> {
    let (pod, controller) = entry.split_once(':')?;
    Some((u32::from_str_radix(pod, 16).ok()?, u32::from_str_radix(controller, 16).ok()?))
}

fn pod_hash(pod: &DrainPod) -> u32 {
    fingerprint(&(&pod.pod.uid, &pod.pod.name, &pod.spec.namespace)) as u32
}

/// A pod without a controller uses its own hash, so no other pod counts as its replacement.
fn controller_hash(pod: &DrainPod) -> u32 {
    match &pod.pod.owner {
        Some(owner) => fingerprint(owner) as u32,
        None => pod_hash(pod),
    }
}
