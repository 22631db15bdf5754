//! The same steady pods for a whole day at constant prices, once without consolidation and once with it.

use super::Pair;
use crate::app_days;

/// The most that the day with consolidation may cost, relative to the other.
const RATIO_MAX: f64 = 1.01;

/// Simulates both days of a seed. Fails if the bill with consolidation exceeds [`RATIO_MAX`] times the bill without.
pub(super) fn pair(seed: u64) -> Result<Pair, String> {
    let days = [false, true].map(|consolidates| app_days::steady_scenario(seed, consolidates));
    let ratio = cost(&days[1])? / cost(&days[0])?;
    if ratio > RATIO_MAX {
        return Err(format!("consolidation costs {ratio:.3} times as much\n{}", days[1]));
    }
    Ok(Pair { ratio: Some(ratio), days })
}

fn cost(text: &str) -> Result<f64, String> {
    app_days::cost(text).map_err(|violation| format!("{violation}\n{text}"))
}
