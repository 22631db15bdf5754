//! What a node has cost beyond its target price, which is what the best new nodes would cost in its place.
//!
//! For example, a node costs 1.00 an hour, and its pods would cost 0.90 on the best new nodes. Moving them costs as
//! much as running them for 10 minutes, which is 0.15. So the node has paid for its replacement after 90 minutes.

use super::simulation::Simulation;
use super::tuning::SMALL_SAVING_PERCENT;
use crate::fleet::{MachineIx, Stage};
use ostler_model::{Millis, Timestamp};
use serde::{Deserialize, Serialize};

const HOUR: Millis = Millis::secs(3600);

/// The total stops at so many times the cost of the moves, so that a node which earns its price again soon recovers.
const MOVE_COSTS_MAX: i64 = 2;

/// The account of one node. It changes only when the pods or the prices do. Amounts are in millionths, as in a price.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overspend {
    /// When the total was last zero.
    pub since: Timestamp,
    pub at: Timestamp,
    /// The total at that time.
    pub total: i64,
    /// This is negative while the node earns its price.
    pub per_hour: i64,
    /// What moving its pods costs.
    pub move_cost: i64,
}

impl Overspend {
    /// Brings the account of a machine with this target price up to date. `None` if it has not overspent, or if
    /// Ostler would not replace it for that.
    pub(super) fn of(sim: &Simulation<'_>, machine: MachineIx, target: u64) -> Option<Self> {
        let (problem, record) = (sim.problem, sim.machine(machine));

        // A replacement uses the total up, so one that fails is not repeated at once.
        let is_changing = record.stage != Stage::Up || record.is_being_replaced() || record.replaces_others();
        if is_changing || target == 0 || record.price.is_zero() || !problem.consolidates(machine) {
            return None;
        }

        // A small lead of one spot market does not last.
        if record.is_spot {
            return None;
        }

        let (price, target) = (i64::try_from(record.price.0).ok()?, i64::try_from(target).ok()?);
        let one_percent = price / 100;
        let tolerance = one_percent * i64::from(SMALL_SAVING_PERCENT);
        let per_hour = if price - target > tolerance { price - target } else { -tolerance };
        let known = record.overspend.filter(|known| known.per_hour > 0 || known.total_at(problem.now) > 0);

        let current = Self {
            since: known.map_or(problem.now, |known| known.since),
            at: problem.now,
            total: known.map_or(0, |known| known.total_at(problem.now)),
            per_hour,
            move_cost: amount(target.min(price), problem.policy.move_cost),
        };

        // Each change is a write to the store, so small ones are ignored.
        let is_close = |known: &Self| {
            known.per_hour.abs_diff(per_hour) <= one_percent.unsigned_abs()
                && known.move_cost.abs_diff(current.move_cost) <= current.move_cost.unsigned_abs() / 20
        };
        known.filter(is_close).or(Some(current)).filter(|one| per_hour > 0 || one.total_at(problem.now) > 0)
    }

    pub fn total_at(self, now: Timestamp) -> i64 {
        let total = self.total.saturating_add(amount(self.per_hour, now.since(self.at)));
        total.min(self.move_cost.saturating_mul(MOVE_COSTS_MAX)).max(0)
    }

    /// Whether the node still overspends, and its total has reached this percentage of the cost of the moves.
    pub(super) fn has_reached(self, percent: u32, now: Timestamp) -> bool {
        self.per_hour > 0
            && i128::from(self.total_at(now)) * 100 >= i128::from(self.move_cost) * i128::from(percent)
    }
}

fn amount(per_hour: i64, time: Millis) -> i64 {
    let amount = i128::from(per_hour) * i128::from(time.0) / i128::from(HOUR.0);
    amount.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}
