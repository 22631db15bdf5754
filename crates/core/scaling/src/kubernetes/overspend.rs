//! Tracks what a node has cost beyond its target price, which is what the best new nodes would cost in its place. Once
//! the total exceeds the cost of moving the node's pods, scale-down replaces the node even for a small saving.
//!
//! For example, a node costs 1.00 an hour, and its pods would cost 0.90 on the best new nodes. Moving them costs as
//! much as running them for 10 minutes, which is 0.15. So the overspend reaches the cost of the move after 90 minutes.

use super::simulation::Simulation;
use super::tuning::SMALL_SAVING_PERCENT;
use crate::fleet::{MachineIx, Stage};
use ostler_model::{Millis, Timestamp};
use serde::{Deserialize, Serialize};

const HOUR: Millis = Millis::secs(3600);

/// The total is capped at this multiple of the move cost, so that it soon returns to zero once a node is well used.
const TOTAL_MAX_IN_MOVE_COSTS: i64 = 2;

/// The accumulated overspend of one node. Amounts are in millionths of the currency unit.
///
/// The total is stored with its rate of change, so the value needs an update only when the pods or the prices change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overspend {
    /// When the total was last zero.
    pub since: Timestamp,
    /// When this value was computed.
    pub at: Timestamp,
    /// The total at the time `at`.
    pub total: i64,
    /// How fast the total grows. Negative while the node's price is close to its target price, or below it.
    pub per_hour: i64,
    /// What moving the node's pods would cost.
    pub move_cost: i64,
}

impl Overspend {
    /// Computes the machine's current overspend from its previous one and its hourly target price. Returns `None` in
    /// these cases:
    ///
    /// - The machine is not overspending, and its total is zero.
    /// - The machine is not running, is part of a replacement in progress, or may not be consolidated.
    /// - The machine is a spot machine, or one of the two prices is unknown.
    pub(super) fn update(sim: &Simulation<'_>, machine: MachineIx, target_price: u64) -> Option<Self> {
        let input = sim.input;
        let machine_info = sim.machine(machine);

        // Launching a replacement clears the total, so a replacement that fails is not repeated at once.
        let is_changing = machine_info.stage != Stage::Running
            || machine_info.is_being_replaced()
            || machine_info.is_replacement();
        if is_changing || target_price == 0 || machine_info.price.is_zero() || !input.may_consolidate(machine)
        {
            return None;
        }

        // Spot machines are not tracked, because a small price difference between spot types does not last.
        if machine_info.is_spot {
            return None;
        }

        // Within the tolerance, the total runs down. With a price of 100 and a tolerance of 4, a target price of 90
        // adds 10 per hour, and one of 97 subtracts 4 per hour.
        let price = i64::try_from(machine_info.price.0).ok()?;
        let target_price = i64::try_from(target_price).ok()?;
        let one_percent = price / 100;
        let tolerance = one_percent * i64::from(SMALL_SAVING_PERCENT);
        let per_hour = if price - target_price > tolerance { price - target_price } else { -tolerance };

        // A previous value whose total has run down to zero is discarded, so that `since` starts again.
        let previous = machine_info
            .overspend
            .filter(|previous| previous.per_hour > 0 || previous.total_at(input.now) > 0);
        // The setting `move_cost` is a duration: moving pods costs as much as running them for that long.
        let move_cost_duration = input.policy.move_cost;
        let mut current = Self {
            since: previous.map_or(input.now, |previous| previous.since),
            at: input.now,
            total: previous.map_or(0, |previous| previous.total_at(input.now)),
            per_hour,
            move_cost: amount_over(target_price.min(price), move_cost_duration),
        };

        // The planner saves each new value in Ostler's state store, so ignore small changes to avoid writes: up to 1 %
        // of the price in the rate, and up to 5 % in the move cost.
        let five_percent_of_move_cost = current.move_cost.unsigned_abs() / 20;
        if let Some(previous) = previous
            && previous.per_hour.abs_diff(per_hour) <= one_percent.unsigned_abs()
            && previous.move_cost.abs_diff(current.move_cost) <= five_percent_of_move_cost
        {
            current = previous;
        }

        (per_hour > 0 || current.total_at(input.now) > 0).then_some(current)
    }

    /// The total at the given time, between zero and twice the move cost.
    pub fn total_at(self, now: Timestamp) -> i64 {
        let total = self.total.saturating_add(amount_over(self.per_hour, now.since(self.at)));
        total.min(self.move_cost.saturating_mul(TOTAL_MAX_IN_MOVE_COSTS)).max(0)
    }

    /// Whether the node still overspends, and its total has reached this percentage of the move cost.
    pub(super) fn has_reached(self, percent: u32, now: Timestamp) -> bool {
        self.per_hour > 0
            && i128::from(self.total_at(now)) * 100 >= i128::from(self.move_cost) * i128::from(percent)
    }
}

/// What an hourly rate adds up to over a duration.
fn amount_over(per_hour: i64, duration: Millis) -> i64 {
    let amount = i128::from(per_hour) * i128::from(duration.0) / i128::from(HOUR.0);
    amount.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}
