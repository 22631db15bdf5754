//! The `cost` section of a Kubernetes workload. When Ostler compares plans (the sets of nodes that it could launch or
//! keep), these costs count in addition to the prices of the nodes.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::cursor::Cursor;
use crate::reader::settings::settings;
use crate::service::{DAY, SECOND};
use ostler_model::kube::CostPolicy;
use ostler_model::{Millis, Price};
use std::collections::BTreeMap;
use std::sync::Arc;

settings! {
    /// Costs that count in addition to prices when Ostler chooses which nodes to launch or keep. Amounts are in the
    /// currency of `price`.
    struct Cost("workloads.NAME.cost (kind: kubernetes)") {
        /// How long to search for a cheaper set of nodes, and for a lower bound on its cost. Ostler counts steps
        /// instead of time, so the plan is the same on every machine. With `0s`, it uses the first plan.
        search: Millis [0..=10 * SECOND] = "500ms";
        /// What every node costs per hour on top of its price, such as for licenses or monitoring. Favors large nodes.
        per_node: Price = 0;
        /// The cost of one interruption of a node. See `interruption_rate` of a pool.
        per_interruption: Price = 0;
        /// The cost of moving one pod. Removing or replacing a node must save that much within `lifetime`.
        per_move: Price = 0;
        /// How long nodes are usually in use. The cost of moves and of `boot_time` is spread over this time.
        lifetime: Millis [SECOND..=365 * DAY] = "1h";
        /// The largest percentage of nodes with the same value of a label, such as `{topology.kubernetes.io/zone: 50}`.
        /// Pods that can run nowhere else still get their nodes.
        max_share: BTreeMap<Arc<str>, u32> = ("no limit");
    }
}

impl Cost {
    /// Reports each entry of `max_share` that is not a percentage between 1 and 100.
    pub(super) fn check(&self, cursor: &Cursor<'_>) {
        for (label, percent) in &self.max_share {
            if !(1..=100).contains(percent) {
                cursor.key("max_share").key(label).out_of_range::<()>(1, 100);
            }
        }
    }

    pub(super) fn to_policy(&self) -> CostPolicy {
        let Self { search, per_node, per_interruption, per_move, lifetime, max_share } = self.clone();
        CostPolicy { search, per_node, per_interruption, per_move, lifetime, max_share }
    }
}
