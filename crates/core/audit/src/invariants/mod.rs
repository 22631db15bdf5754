//! The invariants that every plan must satisfy. A plan is the result of one planning pass: the launches, drains and
//! terminations to commit. Each invariant has its own module, whose `check` function returns one message for each
//! violation, and whose first comment lists the exceptions, such as `ostler down`.
//!
//! The codes appear in alarms and cannot change, so some differ from the name of their module. In the descriptions, a
//! *workload* is one autoscaled cluster, and an *offering* is one kind of machine that a pool can launch.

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
        description: "No launch exceeds the maximum of its offering, its pool or the workload, the limit on \
                      concurrent launches, or the configured `limits` on resources and cost.",
        check: bounds::check,
    },
    Invariant {
        code: "busy_nodes_stay",
        description: "A busy node is never removed as idle, only for causes such as an exceeded maximum, an outdated \
                      configuration, consolidation or a spot interruption. Except in Polars, it is drained first.",
        check: busy_nodes::check,
    },
    Invariant {
        code: "pods_are_drained",
        description: "No machine is terminated while pods run on its Kubernetes node, unless the node is drained or \
                      has been NotReady for longer than the configured `unready` timeout.",
        check: drain_before_termination::check,
    },
    Invariant {
        code: "work_survives",
        description: "A node with Ray actors, placement group bundles or, with `let_jobs_finish`, batch pods is \
                      drained only if it is broken, its provider is reclaiming it, or the drain was requested.",
        check: stateful_work::check,
    },
    Invariant {
        code: "lost_nodes_get_their_time",
        description: "The running machine of a NotReady or missing Kubernetes node is terminated only after the \
                      `unready` timeout, and never while so many nodes are lost that a network partition is likely.",
        check: partition::check,
    },
    Invariant {
        code: "addressed_machines_stay",
        description: "While a live node has a machine's IP address, the machine is neither terminated for failing to \
                      register, nor has the workload's software installed on it.",
        check: node_addresses::check,
    },
    Invariant {
        code: "cluster_is_ours",
        description: "If the polled cluster's id differs from the stored one, nothing is launched or drained while \
                      machines of the previous cluster may still be running.",
        check: cluster_identity::check,
    },
    Invariant {
        code: "ends_need_evidence",
        description: "A machine is terminated for having no node only if it is known to belong to the polled cluster. \
                      Also, a machine is not drained if its provider could not terminate it afterwards.",
        check: evidence::check,
    },
    Invariant {
        code: "kept_workers_stay",
        description: "A worker in the `keep` list of the Polars scheduler's last request is not removed, unless its \
                      provider reclaims the machine.",
        check: kept_workers::check,
    },
    Invariant {
        code: "minimum_kept",
        description: "Removing idle or underused machines never takes a pool or an offering below its minimum.",
        check: minimum::check,
    },
    Invariant {
        code: "launches_owed",
        description: "Every launch has a reason that the snapshot shows, such as pending work, a `request_resources` \
                      call, a minimum or configured spare capacity.",
        check: launch_demand::check,
    },
    Invariant {
        // "Held" means that scaling is on hold.
        code: "held_is_held",
        description: "Nothing is launched or removed if the last poll of the workload, or of the machine's provider, \
                      has failed.",
        check: failed_polls::check,
    },
    Invariant {
        code: "pods_may_move",
        description: "No node is consolidated, expired or repaired while one of its pods blocks eviction, and a node \
                      that is removed as empty has no pods.",
        check: eviction_blockers::check,
    },
    Invariant {
        code: "machines_are_ours",
        description: "If a provider may also list machines of other clusters, Ostler manages one of its machines only \
                      with proof that the machine belongs to this cluster.",
        check: ownership::check,
    },
    Invariant {
        code: "drain_budgets_kept",
        description: "Voluntary drains of Kubernetes nodes stay within the configured `budgets`, which limit how many \
                      nodes are drained at once or within a period.",
        check: drain_budgets::check,
    },
    Invariant {
        code: "operators_obeyed",
        description: "Nothing is launched or scaled down while an operator has paused scaling, and no node that an \
                      operator has protected is scaled down.",
        check: operator_overrides::check,
    },
    Invariant {
        code: "ids_are_new",
        description: "The id of a new machine was never used before: it has a higher serial number than the stored \
                      counter of machines, and that counter never decreases.",
        check: ids::check,
    },
];
