//! The promises, one file each.

mod addressed;
mod bounds;
mod budgets;
mod busy;
mod cluster;
mod drained;
mod evidence;
mod held;
mod ids;
mod kept;
mod minimum;
mod moved;
mod operator;
mod owed;
mod owned;
mod partition;
mod survives;

use crate::Promise;

/// Everything that a plan is judged by.
pub const PROMISES: &[Promise] = &[
    Promise {
        code: "bounds_kept",
        says: "No launch takes a pool, the offerings of a pool, all pools together, or the launches under way above their maximum, or exceeds one of the `limits`.",
        judge: bounds::judge,
    },
    Promise {
        code: "busy_nodes_stay",
        says: "A busy node is removed only for a limit, a new configuration, its age, an announced termination, an operator or `ostler down`, and is always drained first.",
        judge: busy::judge,
    },
    Promise {
        code: "pods_are_drained",
        says: "No machine is terminated while pods run on its node, unless the node has not been ready for `unready`.",
        judge: drained::judge,
    },
    Promise {
        code: "work_survives",
        says: "Without a deadline, no node is drained that has actors, bundles, or a pod that runs to completion.",
        judge: survives::judge,
    },
    Promise {
        code: "lost_nodes_get_their_time",
        says: "A node that is not ready or missing is given up only after `unready`, which does not run while too many are.",
        judge: partition::judge,
    },
    Promise {
        code: "addressed_machines_stay",
        says: "No machine is terminated as one without a node, or set up, while a live node has its address.",
        judge: addressed::judge,
    },
    Promise {
        code: "cluster_is_ours",
        says: "Nothing is decided in a cluster with another identity while machines may be running in the former one.",
        judge: cluster::judge,
    },
    Promise {
        code: "ends_need_evidence",
        says: "A missing node counts only against a machine of the observed cluster, and no machine is drained that its provider cannot remove.",
        judge: evidence::judge,
    },
    Promise {
        code: "kept_workers_stay",
        says: "A worker that the scheduler's last request wants to keep is not terminated, unless its provider takes it away.",
        judge: kept::judge,
    },
    Promise {
        code: "minimum_kept",
        says: "No idle machine is removed below the minimum of its pool.",
        judge: minimum::judge,
    },
    Promise {
        code: "launches_owed",
        says: "Every launch serves an observed demand, floor or minimum.",
        judge: owed::judge,
    },
    Promise {
        code: "held_is_held",
        says: "Nothing is launched or removed for a workload or a provider that could not be seen.",
        judge: held::judge,
    },
    Promise {
        code: "pods_may_move",
        says: "No node is drained to save money while a pod on it may not be moved, and a node that is removed as empty has no pods.",
        judge: moved::judge,
    },
    Promise {
        code: "machines_are_ours",
        says: "No machine is managed, and so none is terminated, without proof that it belongs to this cluster.",
        judge: owned::judge,
    },
    Promise {
        code: "drain_budgets_kept",
        says: "No drain that Ostler chooses to begin exceeds one of the `budgets`.",
        judge: budgets::judge,
    },
    Promise {
        code: "operators_obeyed",
        says: "Nothing is launched or scaled down during a pause, and no protected node is scaled down.",
        judge: operator::judge,
    },
    Promise {
        code: "ids_are_new",
        says: "A new record has an id and a serial number that were never used.",
        judge: ids::judge,
    },
];
