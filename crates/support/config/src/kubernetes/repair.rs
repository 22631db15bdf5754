//! The `repair` section of a Kubernetes workload: which Ready nodes count as broken, and when they are replaced.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::settings::settings;
use crate::reader::value::{Text, text_values};
use crate::service::DAY;
use ostler_model::Millis;
use ostler_model::kube::RepairPolicy;
use std::sync::Arc;

settings! {
    /// Nodes that are Ready but broken are tainted so that new pods go elsewhere, and then replaced within
    /// `scale_down.budgets`.
    struct Repair("workloads.NAME.repair (kind: kubernetes)") {
        /// A node is broken if it has lost some devices of a kind that its pool declares, such as `nvidia.com/gpu`.
        devices: bool = true;
        /// A node is broken if it has one of these conditions, such as `KernelDeadlock=True`.
        conditions: Vec<Condition> = ("none");
        /// How long a node must have been broken before it is replaced.
        after: Millis [0..=DAY] = "10min";
        /// If several nodes are broken, and they exceed this percentage of their pool or of all nodes, replace none of
        /// them: new ones would probably break too.
        max_broken: u32 [0..=100] = 20;
    }
}

/// A node condition that marks a node as broken, written as `TYPE=STATUS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Condition(Arc<str>);

text_values! { Condition }

impl Text for Condition {
    const NAME: &'static str = "node condition other than `Ready`";
    const EXAMPLE: &'static str = "KernelDeadlock=True";
    fn parse(text: &str) -> Option<Self> {
        let (condition_type, status) = text.split_once('=')?;
        let is_valid_type = !condition_type.is_empty()
            && condition_type != "Ready"
            && !condition_type.contains(char::is_whitespace);
        (is_valid_type && ["True", "False", "Unknown"].contains(&status)).then(|| Self(text.into()))
    }
}

impl Repair {
    pub(super) fn to_policy(&self) -> RepairPolicy {
        RepairPolicy {
            devices: self.devices,
            conditions: self.conditions.iter().map(|condition| condition.0.clone()).collect(),
            after: self.after,
            max_broken_percent: self.max_broken,
        }
    }
}
