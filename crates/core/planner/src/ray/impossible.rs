//! Demand that no node could ever run. Ray may cancel tasks that are reported so: limits, refusals and how busy nodes
//! are do not count, since all of that can change.

use crate::snapshot::Snapshot;
use alloc::vec::Vec;
use ostler_model::{Bundle, Labels, Resources, Selector, Shape, Strategy, Want, WorkloadState};

/// Resources and labels that Ray finds out on the node itself. A node type that does not name them may have them.
const FOUND_ON_NODE: [&str; 5] = ["node:", "ray.io/", "accelerator_type:", "memory", "object_store_memory"];

/// Node types, and nodes that are up, each as if it were empty.
pub(super) struct Hosts<'a>(Vec<(&'a Resources, &'a Labels)>);

impl<'a> Hosts<'a> {
    pub(super) fn of(snapshot: &'a Snapshot, state: &'a WorkloadState) -> Self {
        let types = snapshot.offerings.iter().map(|offering| (&offering.resources, &offering.labels));
        let up = state.nodes.iter().filter(|node| node.status.is_up());
        Self(types.chain(up.map(|node| (&node.total, &node.labels))).collect())
    }

    pub(super) fn one(resources: &'a Resources, labels: &'a Labels) -> Self {
        Self(alloc::vec![(resources, labels)])
    }

    pub(super) fn can_run(&self, want: Want<'_>) -> bool {
        want.versions().any(|bundles| match want.strategy() {
            Some(Strategy::StrictPack) => self.take(bundles),
            _ => bundles.iter().all(|bundle| self.take(&[Bundle { count: 1, ..bundle.clone() }])),
        })
    }

    /// Does one of them take all of these together?
    fn take(&self, bundles: &[Bundle]) -> bool {
        let mut sum = Resources::default();
        for Bundle { shape, count } in bundles {
            sum.add(
                &shape.resources.iter().map(|(name, amount)| (name.clone(), amount.times(*count))).collect(),
            );
        }
        self.0.iter().any(|(has, labels)| {
            let unknown = |name: &str| !has.0.contains_key(name) && is_found_on_node(name);
            sum.iter().all(|(name, asked)| asked <= has.get(name) || unknown(name))
                && bundles.iter().all(|bundle| suits(&bundle.shape, labels))
        })
    }
}

fn suits(shape: &Shape, labels: &Labels) -> bool {
    let unknown = |key: &str| !labels.contains_key(key) && is_found_on_node(key);
    let may_match =
        |selector: &Selector| selector.0.iter().all(|term| term.matches(labels) || unknown(&term.key));
    shape.selectors.is_empty() || shape.selectors.iter().any(may_match)
}

fn is_found_on_node(name: &str) -> bool {
    FOUND_ON_NODE.iter().any(|prefix| name.starts_with(prefix))
}
