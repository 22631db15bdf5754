//! The invariants that every plan must satisfy. Each has its own module, whose `check` function returns one message for
//! each violation. A plan is the result of one planning pass: the launches, drains and terminations to commit. In the
//! descriptions, a record is Ostler's stored state of one machine, an offering is a kind of machine of a pool, and a
//! floor is a `request_resources` call.

mod bounds;
mod busy_nodes;
mod cluster_identity;
mod drain_before_termination;
mod drain_budgets;
mod eviction_blockers;
mod evidence;
mod failed_polls;
mod ids;
mod kept_workers;
mod launch_demand;
mod minimum;
mod node_addresses;
mod operator_overrides;
mod ownership;
mod partition;
mod stateful_work;

use crate::Invariant;

/// All invariants, in the order in which they are checked. Each code is part of the alarm for a violation.
pub const INVARIANTS: &[Invariant] = &[
    Invariant {
        code: "bounds_kept",
        description: "No launch takes a pool, the offerings of a pool, all pools together, or the launches under way above their maximum, or exceeds one of the `limits`.",
        check: bounds::check,
    },
    Invariant {
        code: "busy_nodes_stay",
        description: "A busy node is removed only for a limit, a new configuration, its age, an announced termination, an operator or `ostler down`, and is always drained first.",
        check: busy_nodes::check,
    },
    Invariant {
        code: "pods_are_drained",
        description: "No machine is terminated while pods run on its node, unless the node has not been ready for `unready`.",
        check: drain_before_termination::check,
    },
    Invariant {
        code: "work_survives",
        description: "Without a deadline, no node is drained that has actors, bundles, or a pod that runs to completion.",
        check: stateful_work::check,
    },
    Invariant {
        code: "lost_nodes_get_their_time",
        description: "A node that is not ready or missing is given up only after `unready`, which does not run while too many are.",
        check: partition::check,
    },
    Invariant {
        code: "addressed_machines_stay",
        description: "No machine is terminated as one without a node, or set up, while a live node has its address.",
        check: node_addresses::check,
    },
    Invariant {
        code: "cluster_is_ours",
        description: "Nothing is decided in a cluster with another identity while machines may be running in the former one.",
        check: cluster_identity::check,
    },
    Invariant {
        code: "ends_need_evidence",
        description: "A missing node counts only against a machine of the observed cluster, and no machine is drained that its provider cannot remove.",
        check: evidence::check,
    },
    Invariant {
        code: "kept_workers_stay",
        description: "A worker that the scheduler's last request wants to keep is not terminated, unless its provider takes it away.",
        check: kept_workers::check,
    },
    Invariant {
        code: "minimum_kept",
        description: "No idle machine is removed below the minimum of its pool.",
        check: minimum::check,
    },
    Invariant {
        code: "launches_owed",
        description: "Every launch serves an observed demand, floor or minimum.",
        check: launch_demand::check,
    },
    Invariant {
        code: "held_is_held",
        description: "Nothing is launched or removed for a workload or a provider that could not be seen.",
        check: failed_polls::check,
    },
    Invariant {
        code: "pods_may_move",
        description: "No node is drained to save money while a pod on it may not be moved, and a node that is removed as empty has no pods.",
        check: eviction_blockers::check,
    },
    Invariant {
        code: "machines_are_ours",
        description: "No machine is managed, and so none is terminated, without proof that it belongs to this cluster.",
        check: ownership::check,
    },
    Invariant {
        code: "drain_budgets_kept",
        description: "No drain that Ostler chooses to begin exceeds one of the `budgets`.",
        check: drain_budgets::check,
    },
    Invariant {
        code: "operators_obeyed",
        description: "Nothing is launched or scaled down during a pause, and no protected node is scaled down.",
        check: operator_overrides::check,
    },
    Invariant {
        code: "ids_are_new",
        description: "A new record has an id and a serial number that were never used.",
        check: ids::check,
    },
];
