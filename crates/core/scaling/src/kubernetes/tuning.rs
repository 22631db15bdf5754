//! The heuristics of the Kubernetes policy whose values were chosen by measurement. Users cannot configure them.
//!
//! `cargo xtask ablate` turns off one of the [`RULES`] at a time, and shows the effect on cost and evictions.

use alloc::sync::Arc;
use ostler_model::{Backoff, Millis};

/// Switches and parameters for the heuristics. Production always uses the default values.
#[derive(Debug, Clone, Copy)]
pub struct Tuning {
    /// Choose machine types for all pods that the scheduler will put on them, not only for the pending ones.
    pub launches_for_pod_mix: bool,
    /// While the cluster grows, launch a node of the usual size even for a few pods.
    pub expects_growth: bool,
    /// In a cluster that is not growing, launch the cheapest machines that hold a few pending pods.
    pub launches_exact_fit_for_few_pods: bool,
    /// Each zone has nodes that are only partly filled. This is the percentage of their room that is expected to stay
    /// unused at base load, the load that stays. Lower values give larger nodes.
    pub base_unfilled_percent: u128,
    /// Like `base_unfilled_percent`, for a temporary peak on top of the base load. A higher value gives smaller nodes,
    /// which are more likely to become empty without evictions.
    pub peak_unfilled_percent: u128,
    /// How much more than the cheapest a launch may cost, if the scheduler would then need fewer further machines.
    pub premium_percent: u128,
    /// How much more a launch may cost if it leaves room for a *dependent*, a pod with a required affinity to a pod on
    /// the new node (its *affinity target*). Beyond that, it is cheaper to replace the target's node later.
    pub dependent_premium_percent: u128,
    /// When a launch reaches a maximum, leave extra room, because the scheduler packs less tightly than the plan.
    pub leaves_room_at_a_maximum: bool,
    /// When a maximum allows only a few more machines, launch small ones only as a last resort.
    pub avoids_small_nodes_near_maximum: bool,
    /// Taint nodes that start together, so that the scheduler fills the cheaper ones first.
    pub ranks_new_nodes: bool,
    /// Close (taint with `PreferNoSchedule`) the emptiest nodes of each zone.
    pub closes_emptiest_nodes: bool,
    /// Taint a node with `PreferNoSchedule` if its pods cannot be evicted, but could run on much cheaper nodes.
    pub closes_overpriced_nodes: bool,
    /// While the target of a required affinity moves, taint the nodes that have no room for the pods that depend on it.
    pub steers_affinity_targets: bool,
    /// Allow the node of an affinity target to be replaced by a larger one than its pods need.
    pub tries_each_offering_for_affinity_target: bool,
    /// While the load stays the same, a node need not wait for the `unneeded` time if pods of the same apps were just
    /// moved after such a wait.
    pub waits_once_at_a_steady_load: bool,
    /// While new pods keep arriving, a node with free room waits for up to this multiple of the `unneeded` time.
    pub wait_factor_max: u64,
    /// How many machines may be added to a replacement that the scheduler would not fill as planned.
    pub added_machines_max: usize,
    /// Require a replacement, and a drain of a StatefulSet's pods, to work even if the scheduler deviates from Ostler's
    /// model of it.
    pub allows_for_deviations: bool,
    /// If moved pods needed a new machine again, do not move them for a while.
    pub backs_off_after_failed_move: bool,
}

const DEFAULT: Tuning = Tuning {
    launches_for_pod_mix: true,
    expects_growth: true,
    launches_exact_fit_for_few_pods: true,
    base_unfilled_percent: 5,
    peak_unfilled_percent: 40,
    premium_percent: 3,
    dependent_premium_percent: 20,
    leaves_room_at_a_maximum: true,
    avoids_small_nodes_near_maximum: true,
    ranks_new_nodes: true,
    closes_emptiest_nodes: true,
    closes_overpriced_nodes: true,
    steers_affinity_targets: true,
    tries_each_offering_for_affinity_target: true,
    waits_once_at_a_steady_load: true,
    wait_factor_max: 5,
    added_machines_max: 8,
    allows_for_deviations: true,
    backs_off_after_failed_move: true,
};

/// How long pods are not moved again after a move that did not help.
pub const MOVE_BACKOFF: Backoff = Backoff { initial: Millis::secs(4 * 3600), max: Millis::secs(24 * 3600) };
/// The load counts as unchanged until the number of pods has changed by more than this percentage.
pub const SAME_LOAD_PERCENT: u32 = 10;

/// The smallest saving for which a node is replaced, and the overspend that is tolerated. Prices fluctuate this much.
pub const SMALL_SAVING_PERCENT: u32 = 4;

/// The name of a heuristic, and a function that turns it off.
pub type Rule = (&'static str, fn(&mut Tuning));

/// The heuristics that can be turned off. Each has a test scenario that fails without it. The names are the arguments
/// of `cargo xtask ablate --rules`, and most are also the names of those scenarios.
pub const RULES: &[Rule] = &[
    ("mix", |tuning| tuning.launches_for_pod_mix = false),
    ("growth", |tuning| tuning.expects_growth = false),
    ("few-pods", |tuning| tuning.launches_exact_fit_for_few_pods = false),
    ("base-nodes", |tuning| tuning.base_unfilled_percent = tuning.peak_unfilled_percent),
    ("premium", |tuning| tuning.premium_percent = 0),
    ("follower-premium", |tuning| tuning.dependent_premium_percent = tuning.premium_percent),
    ("tight-fit", |tuning| tuning.leaves_room_at_a_maximum = false),
    ("foresight", |tuning| tuning.avoids_small_nodes_near_maximum = false),
    ("reserved", |tuning| tuning.ranks_new_nodes = false),
    ("emptiest", |tuning| tuning.closes_emptiest_nodes = false),
    ("overpriced", |tuning| tuning.closes_overpriced_nodes = false),
    ("steering", |tuning| tuning.steers_affinity_targets = false),
    ("swaps", |tuning| tuning.tries_each_offering_for_affinity_target = false),
    ("steady-wait", |tuning| tuning.waits_once_at_a_steady_load = false),
    ("long-wait", |tuning| tuning.wait_factor_max = 0),
    ("more-machines", |tuning| tuning.added_machines_max = 0),
    ("deviations", |tuning| tuning.allows_for_deviations = false),
    ("bounces", |tuning| tuning.backs_off_after_failed_move = false),
];

impl Tuning {
    /// The default tuning, with the named [`RULES`] turned off. Unknown names are ignored.
    pub fn without(names: &[Arc<str>]) -> Self {
        let mut tuning = DEFAULT;
        for (name, turn_off) in RULES {
            if names.iter().any(|disabled| **disabled == **name) {
                turn_off(&mut tuning);
            }
        }
        tuning
    }
}
