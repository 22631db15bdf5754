//! The pods that a drain evicts. Any other pod of the same controller that starts on the node is the successor of one of
//! them, and evicting it too would go on for ever.

use crate::facts::DrainPod;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;
use ostler_model::fingerprint;

/// The pods that the node had, and three groups of pods that came later.
const GROUPS_MAX: usize = 4;

/// Hashes of each pod and of its controller, in the groups in which the drain has found them.
///
/// If a later release hashes differently, the pods count as new arrivals, and a successor is evicted once more.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Roster(Vec<BTreeMap<u32, u32>>);

fn hash(pod: &DrainPod) -> u32 {
    fingerprint(&(&pod.pod.uid, &pod.pod.name, &pod.spec.namespace)) as u32
}

/// A pod without a controller has no successor, so it stands for itself.
fn hash_of_controller(pod: &DrainPod) -> u32 {
    pod.pod.owner.as_ref().map_or_else(|| hash(pod), |owner| fingerprint(owner) as u32)
}

impl Roster {
    /// Reads what [`Display`](fmt::Display) has written, and leaves out whatever is not of that form.
    pub fn parse(text: &str) -> Self {
        let entry = |entry: &str| {
            let (pod, controller) = entry.split_once(':')?;
            u32::from_str_radix(pod, 16).ok().zip(u32::from_str_radix(controller, 16).ok())
        };
        let groups =
            text.split(';').map(|group| group.split(',').filter_map(entry).collect::<BTreeMap<_, _>>());
        Self(groups.filter(|group| !group.is_empty()).take(GROUPS_MAX).collect())
    }

    pub(crate) fn has(&self, pod: &DrainPod) -> bool {
        let pod = hash(pod);
        self.0.iter().any(|group| group.contains_key(&pod))
    }

    /// Only the departure of these pods is progress.
    pub(crate) fn had_at_first(&self, pod: &DrainPod) -> bool {
        self.0.first().is_some_and(|group| group.contains_key(&hash(pod)))
    }

    /// Adds the pods of the node that are neither listed nor successors, unless that has happened too often.
    pub(crate) fn add_arrivals(&mut self, pods: &[DrainPod]) {
        let successors = self.successors(pods);
        let is_new = |pod: &&DrainPod| {
            let counts = pod.pod.is_movable() || self.0.is_empty() && !pod.pod.is_of_node();
            counts && !self.has(pod) && !successors.contains(pod)
        };

        let group: BTreeMap<_, _> =
            pods.iter().filter(is_new).map(|pod| (hash(pod), hash_of_controller(pod))).collect();
        if !group.is_empty() && self.0.len() < GROUPS_MAX {
            self.0.push(group);
        }
    }

    /// Of the pods of the node, those that stand in for a listed one that has left. Each of these has at most one.
    pub(crate) fn successors<'p>(&self, pods: &'p [DrainPod]) -> Vec<&'p DrainPod> {
        let running = pods.iter().filter(|pod| pod.pod.is_movable());
        let mut unlisted: Vec<&DrainPod> = running.clone().filter(|pod| !self.has(pod)).collect();
        if unlisted.is_empty() {
            return unlisted;
        }

        let running: BTreeSet<u32> = running.map(hash).collect();
        let mut vacancies: BTreeMap<u32, i32> = BTreeMap::new();
        for (_, controller) in self.0.iter().flatten().filter(|(pod, _)| !running.contains(pod)) {
            *vacancies.entry(*controller).or_default() += 1;
        }

        unlisted.sort_by_key(|pod| (pod.pod.created_at, &pod.pod.name));
        unlisted.retain(|pod| {
            let left = vacancies.entry(hash_of_controller(pod)).or_default();
            *left -= 1;
            *left >= 0
        });
        unlisted
    }
}

impl fmt::Display for Roster {
    /// `POD:CONTROLLER,POD:CONTROLLER;POD:CONTROLLER`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for group in &self.0 {
            for (pod, controller) in group {
                write!(f, "{separator}{pod:x}:{controller:x}")?;
                separator = ",";
            }
            separator = ";";
        }
        Ok(())
    }
}
