//! Interns the values that many pods have in common, so that each is in memory only once. An observation scans all
//! pods, and is faster if it reads less memory.

use super::pod::PodFacts;
use ostler_model::NodeId;
use ostler_model::kube::{Owner, PodSpec};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The smallest size at which a set is swept for values that no pod uses any more.
const SWEEP_MIN: usize = 1024;

/// Deduplicates the specs, owners and node names of pods.
#[derive(Debug, Default)]
pub struct Interner {
    specs: InternSet<PodSpec>,
    owners: InternSet<Owner>,
    node_names: InternSet<str>,
}

/// The interned values of one type.
#[derive(Debug)]
struct InternSet<T: ?Sized> {
    values: BTreeSet<Arc<T>>,
    /// The size at which unused values are dropped next: twice the size after the last sweep.
    sweep_at: usize,
}

impl<T: ?Sized> Default for InternSet<T> {
    fn default() -> Self {
        Self { values: BTreeSet::new(), sweep_at: SWEEP_MIN }
    }
}

impl<T: Ord + ?Sized> InternSet<T> {
    /// Returns the stored value that equals `value`. If there is none, stores and returns `value`.
    fn intern(&mut self, value: Arc<T>) -> Arc<T> {
        if let Some(stored) = self.values.get(&value) {
            return stored.clone();
        }
        if self.values.len() >= self.sweep_at {
            self.values.retain(|value| Arc::strong_count(value) > 1);
            self.sweep_at = (self.values.len() * 2).max(SWEEP_MIN);
        }
        self.values.insert(value.clone());
        value
    }
}

impl Interner {
    /// Returns an equal pod that shares its spec, owner and node name with earlier pods.
    pub fn intern_pod(&mut self, pod: PodFacts) -> PodFacts {
        PodFacts {
            spec: self.specs.intern(pod.spec),
            owner: pod.owner.map(|owner| self.owners.intern(owner)),
            node: pod.node.map(|node| NodeId::new(self.node_names.intern(node.as_str().into()))),
            ..pod
        }
    }
}
