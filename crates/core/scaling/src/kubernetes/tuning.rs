//! The choices of the planner that rest on measurements. None of them is a setting.
//!
//! `cargo xtask ablate` turns off one of the [`RULES`] at a time, and shows what it is worth.

use alloc::sync::Arc;
use ostler_model::{Backoff, Millis};

#[derive(Debug, Clone, Copy)]
pub struct Tuning {
    /// Machines are chosen for all pods that the scheduler will mix on them, not only for the pending ones.
    pub buys_for_the_mix: bool,
    /// While the cluster grows, even a few pods get a node of the usual size.
    pub expects_growth: bool,
    /// A few pods in a quiet cluster get the cheapest machines that hold them.
    pub buys_exactly_for_few_pods: bool,
    /// How much of the last nodes is expected to stay unused for a load that lasts. Less gives larger nodes.
    pub base_unfilled_percent: u128,
    /// The same for the nodes of a peak. Small ones are more likely to become empty without evictions.
    pub peak_unfilled_percent: u128,
    /// A launch may cost so much more than the cheapest, if the scheduler would then need fewer further machines.
    pub premium_percent: u128,
    /// The same if it leaves room for a follower. Beyond that, replacing the leader's node later is cheaper.
    pub follower_premium_percent: u128,
    /// A launch that reaches a maximum leaves room for what the scheduler packs less tightly.
    pub leaves_room_at_a_maximum: bool,
    /// While the places under a maximum run out, small machines are a last resort.
    pub saves_the_last_places: bool,
    /// Of nodes that start together, the cheaper ones are filled first.
    pub ranks_new_nodes: bool,
    /// The emptiest nodes of each zone are closed.
    pub closes_the_emptiest: bool,
    /// A node that only unmovable pods of little worth keep is closed.
    pub closes_overpriced_nodes: bool,
    /// While a leader moves, the nodes without room for its followers are closed.
    pub steers_leaders: bool,
    /// A leader's node may be replaced by a larger one than its pods need.
    pub tries_each_offering_for_a_leader: bool,
    /// A node that is unneeded already counts as half as full.
    pub prefers_waiting_nodes: bool,
    /// While the load stays the same, one wait covers all nodes of the same apps.
    pub waits_once_at_a_steady_load: bool,
    /// While pods keep arriving, a node with free room waits for up to so many times `unneeded`.
    pub longest_wait: u64,
    /// So many machines may be added to a replacement that the scheduler would not fill as planned.
    pub most_added_machines: usize,
    /// A replacement must also work if the scheduler deviates from its model.
    pub allows_for_deviations: bool,
    /// Moved pods that needed a machine again stay there for a while.
    pub backs_off_after_a_bounce: bool,
}

const DEFAULT: Tuning = Tuning {
    buys_for_the_mix: true,
    expects_growth: true,
    buys_exactly_for_few_pods: true,
    base_unfilled_percent: 5,
    peak_unfilled_percent: 40,
    premium_percent: 3,
    follower_premium_percent: 20,
    leaves_room_at_a_maximum: true,
    saves_the_last_places: true,
    ranks_new_nodes: true,
    closes_the_emptiest: true,
    closes_overpriced_nodes: true,
    steers_leaders: true,
    tries_each_offering_for_a_leader: true,
    prefers_waiting_nodes: true,
    waits_once_at_a_steady_load: true,
    longest_wait: 5,
    most_added_machines: 8,
    allows_for_deviations: true,
    backs_off_after_a_bounce: true,
};

/// For how long pods stay where they are after a move that did not help.
pub const BOUNCE_BACKOFF: Backoff = Backoff { first: Millis::secs(4 * 3600), most: Millis::secs(24 * 3600) };
/// The load counts as the same until the number of pods has changed by more than this.
pub const SAME_LOAD_PERCENT: u32 = 10;

/// A node may cost so much more than its pods are worth, and no replacement is made for less. Prices swing that much.
pub const SMALL_SAVING_PERCENT: u32 = 4;

/// A name, and how to turn the rule off.
pub type Rule = (&'static str, fn(&mut Tuning));

/// Each of these has a scenario that fails without it.
pub const RULES: &[Rule] = &[
    ("mix", |tuning| tuning.buys_for_the_mix = false),
    ("growth", |tuning| tuning.expects_growth = false),
    ("few-pods", |tuning| tuning.buys_exactly_for_few_pods = false),
    ("base-nodes", |tuning| tuning.base_unfilled_percent = tuning.peak_unfilled_percent),
    ("premium", |tuning| tuning.premium_percent = 0),
    ("follower-premium", |tuning| tuning.follower_premium_percent = tuning.premium_percent),
    ("tight-fit", |tuning| tuning.leaves_room_at_a_maximum = false),
    ("foresight", |tuning| tuning.saves_the_last_places = false),
    ("reserved", |tuning| tuning.ranks_new_nodes = false),
    ("emptiest", |tuning| tuning.closes_the_emptiest = false),
    ("overpriced", |tuning| tuning.closes_overpriced_nodes = false),
    ("steering", |tuning| tuning.steers_leaders = false),
    ("swaps", |tuning| tuning.tries_each_offering_for_a_leader = false),
    ("waiting-first", |tuning| tuning.prefers_waiting_nodes = false),
    ("steady-wait", |tuning| tuning.waits_once_at_a_steady_load = false),
    ("long-wait", |tuning| tuning.longest_wait = 0),
    ("more-machines", |tuning| tuning.most_added_machines = 0),
    ("deviations", |tuning| tuning.allows_for_deviations = false),
    ("bounces", |tuning| tuning.backs_off_after_a_bounce = false),
];

impl Tuning {
    pub fn without(names: &[Arc<str>]) -> Self {
        let mut tuning = DEFAULT;
        for (name, turn_off) in RULES {
            if names.iter().any(|one| **one == **name) {
                turn_off(&mut tuning);
            }
        }
        tuning
    }
}
