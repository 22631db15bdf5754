//! The state of one node in a [`SimulatedCluster`](super::SimulatedCluster): its pods, and the ports and volumes they
//! use.

use crate::kubernetes::scheduler::fit::node_affinity::SelectableNode;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{HOSTNAME, KubeNode};

/// A real or hypothetical node.
#[derive(Debug)]
pub(crate) struct Node<'a> {
    /// The real Node object, or the template of a hypothetical node.
    pub(crate) object: &'a KubeNode,
    /// The unique name of a hypothetical node. `None` for a real node.
    pub(crate) generated_name: Option<Arc<str>>,
    /// False while the node is removed from the simulation.
    pub(crate) is_present: bool,
    /// Nodes of one class have the same taints, cordon and declared features, and the same values for the labels that
    /// pods select. So they allow the same pods, unless a pod selects nodes by name.
    pub(crate) class: u32,
    pub(crate) pods: Vec<PlacedPod>,
    /// The host ports in use, sorted by id.
    pub(crate) ports: Vec<UseCount>,
    /// The volumes in use, sorted by id.
    pub(crate) volumes: Vec<UseCount>,
    /// The number of pending pods with an active nomination to this node.
    pub(crate) nominations: u32,
}

/// A pod on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PlacedPod {
    pub(crate) spec: SpecIx,
    pub(crate) terminating: bool,
}

/// How many pods on a node use the host port or volume with this id.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UseCount {
    pub(crate) id: u32,
    pods: u32,
}

impl<'a> Node<'a> {
    pub(crate) fn new(object: &'a KubeNode, generated_name: Option<Arc<str>>, class: u32) -> Self {
        Self {
            object,
            generated_name,
            is_present: true,
            class,
            pods: Vec::new(),
            ports: Vec::new(),
            volumes: Vec::new(),
            nominations: 0,
        }
    }

    /// Whether the hostname label is the generated name, because the template has no hostname label.
    pub(crate) fn has_generated_hostname(&self) -> bool {
        self.generated_name.is_some() && !self.object.labels.contains_key(HOSTNAME)
    }
}

impl SelectableNode for Node<'_> {
    fn label(&self, key: &str) -> Option<&str> {
        match self.object.labels.get(key) {
            Some(value) => Some(value),
            None if key == HOSTNAME => self.generated_name.as_deref(),
            None => None,
        }
    }

    fn name(&self) -> Option<&str> {
        Some(self.generated_name.as_deref().unwrap_or(self.object.id.as_str()))
    }
}

/// A view of a node without its name. kube-scheduler matches the node affinity of a volume against labels only.
pub(crate) struct LabelsOnly<'n, 'a>(pub(crate) &'n Node<'a>);

impl SelectableNode for LabelsOnly<'_, '_> {
    fn label(&self, key: &str) -> Option<&str> {
        self.0.label(key)
    }

    fn name(&self) -> Option<&str> {
        None
    }
}

/// Adds `delta` to the count of `id` in a sorted list. An entry is removed when its count reaches zero.
pub(crate) fn update_use_count(counts: &mut Vec<UseCount>, id: u32, delta: i64) {
    match counts.binary_search_by_key(&id, |count| count.id) {
        Ok(index) => match u32::try_from(i64::from(counts[index].pods) + delta) {
            Ok(pods) if pods > 0 => counts[index].pods = pods,
            _ => {
                counts.remove(index);
            }
        },
        Err(index) => {
            if let Ok(pods @ 1..) = u32::try_from(delta) {
                counts.insert(index, UseCount { id, pods });
            }
        }
    }
}
