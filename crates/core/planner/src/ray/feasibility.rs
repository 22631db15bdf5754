//! Decides whether any node could ever run a request. Ray may cancel tasks that are reported as infeasible, so the test
//! ignores everything that can change: limits, failed launches, and how busy the nodes are.

use crate::snapshot::Snapshot;
use alloc::vec::Vec;
use ostler_model::{
    Bundle, DemandRequest, Labels, Node, Resources, Selector, Shape, Strategy, WorkloadState,
};

/// Prefixes of the resources and labels that Ray detects when a node starts. A node type that does not declare them may
/// still have them.
const AUTO_DETECTED: [&str; 5] = ["node:", "ray.io/", "accelerator_type:", "memory", "object_store_memory"];

/// The kinds of nodes that a request is tested against, each as if it were empty.
pub(super) struct NodeShapes<'a>(Vec<NodeShape<'a>>);

struct NodeShape<'a> {
    resources: &'a Resources,
    labels: &'a Labels,
    /// Whether Ray may find resources and labels on the node that are not listed here.
    may_have_more: bool,
}

impl<'a> NodeShapes<'a> {
    /// All configured node types, and all running nodes.
    pub(super) fn from_cluster(snapshot: &'a Snapshot, state: &'a WorkloadState) -> Self {
        let node_types = snapshot.offerings.iter().map(|offering| NodeShape {
            resources: &offering.resources,
            labels: &offering.labels,
            may_have_more: true,
        });
        let running = state.nodes.iter().filter(|node| node.status.is_up()).map(|node| NodeShape {
            resources: &node.total,
            labels: &node.labels,
            may_have_more: true,
        });
        Self(node_types.chain(running).collect())
    }

    /// Running nodes with exactly the resources and labels that they report.
    pub(super) fn from_running_nodes(nodes: impl IntoIterator<Item = &'a Node>) -> Self {
        let shape =
            |node: &'a Node| NodeShape { resources: &node.total, labels: &node.labels, may_have_more: false };
        Self(nodes.into_iter().map(shape).collect())
    }

    pub(super) fn single(resources: &'a Resources, labels: &'a Labels) -> Self {
        Self(alloc::vec![NodeShape { resources, labels, may_have_more: true }])
    }

    /// Whether the request, or one of its fallbacks, could run on enough of these nodes. The fallbacks are the
    /// alternative bundles of a placement group. With `STRICT_PACK`, all bundles must fit on one node together.
    /// Otherwise, each must fit on some node.
    pub(super) fn can_run(&self, request: DemandRequest<'_>) -> bool {
        request.alternatives().any(|bundles| match request.strategy() {
            Some(Strategy::StrictPack) => self.fit_on_one_node(bundles),
            _ => bundles.iter().all(|bundle| self.fit_on_one_node(&[Bundle { count: 1, ..bundle.clone() }])),
        })
    }

    /// Whether a single node could hold all of the bundles together.
    fn fit_on_one_node(&self, bundles: &[Bundle]) -> bool {
        let mut total = Resources::default();
        for Bundle { shape, count } in bundles {
            total.add(
                &shape.resources.iter().map(|(name, amount)| (name.clone(), amount.times(*count))).collect(),
            );
        }

        self.0.iter().any(|node| {
            let has_resources = total.iter().all(|(name, requested)| {
                requested <= node.resources.get(name) || node.may_detect_resource(name)
            });
            has_resources && bundles.iter().all(|bundle| node.may_match_selectors(&bundle.shape))
        })
    }
}

impl NodeShape<'_> {
    /// Whether the resource is not declared, but Ray may find it when the node starts.
    fn may_detect_resource(&self, name: &str) -> bool {
        self.may_have_more && !self.resources.0.contains_key(name) && is_auto_detected(name)
    }

    /// Whether the label is not declared, but Ray may set it when the node starts.
    fn may_detect_label(&self, key: &str) -> bool {
        self.may_have_more && !self.labels.contains_key(key) && is_auto_detected(key)
    }

    /// Whether the node could match one of the shape's label selectors, which are alternatives.
    fn may_match_selectors(&self, shape: &Shape) -> bool {
        let may_match = |selector: &Selector| {
            selector.0.iter().all(|term| term.matches(self.labels) || self.may_detect_label(&term.key))
        };
        shape.selectors.is_empty() || shape.selectors.iter().any(may_match)
    }
}

fn is_auto_detected(name: &str) -> bool {
    AUTO_DETECTED.iter().any(|prefix| name.starts_with(prefix))
}
