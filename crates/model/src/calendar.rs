//! Times of the week, and months. All of them are in UTC.

use crate::time::{Millis, Timestamp};
use alloc::collections::BTreeSet;
use core::ops::Range;
use serde::{Deserialize, Serialize};

/// The days of the week as users write them.
pub const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

const DAY: u64 = 24 * 3_600_000;
const WEEK: u64 = 7 * DAY;
/// The epoch was a Thursday; 0 is Monday.
const EPOCH_DAY: u64 = 3;
/// The calendar repeats after 400 years.
const CYCLE: u64 = 146_097 * DAY;

/// A time of the week, UTC.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Window {
    /// Days, 0 is Monday; none is every day.
    pub days: BTreeSet<u8>,
    /// From this time of the day.
    pub from: Millis,
    /// For so long.
    pub lasts: Millis,
}

impl Window {
    /// Reads `22:00-04:00` or `sat,sun 22:00-04:00`. Equal times mean 24 hours.
    pub fn parse(text: &str) -> Option<Self> {
        let (days, hours) = text.trim().rsplit_once(' ').unwrap_or(("", text.trim()));
        let day =
            |name: &str| DAYS.iter().position(|day| day.eq_ignore_ascii_case(name.trim())).map(|n| n as u8);
        let days = days.split_terminator(',').map(day).collect::<Option<_>>()?;
        let (from, to) = hours.split_once('-')?;
        let (from, to) = (time_of_day(from)?, time_of_day(to)?);
        let end = if to > from { to } else { Millis(to.0 + DAY) };
        Some(Self { days, from, lasts: Millis(end.0 - from.0) })
    }

    /// A window may last past midnight, and into the next week.
    pub fn contains(&self, now: Timestamp) -> bool {
        let moment = (now.0 % WEEK + EPOCH_DAY * DAY) % WEEK;
        (0..7).filter(|day| self.days.is_empty() || self.days.contains(day)).any(|day| {
            let start = (u64::from(day) * DAY + self.from.0) % WEEK;
            (moment + WEEK - start) % WEEK < self.lasts.0
        })
    }
}

/// Reads `22:30` as the time since midnight.
pub fn time_of_day(text: &str) -> Option<Millis> {
    let (hours, minutes) = text.split_once(':')?;
    let (hours, minutes): (u64, u64) = (hours.parse().ok()?, minutes.parse().ok()?);
    (hours < 24 && minutes < 60).then(|| Millis::secs(hours * 3600 + minutes * 60))
}

/// The calendar month that contains `now`.
pub fn month(now: Timestamp) -> Range<Timestamp> {
    let mut start = now - Millis(now.0 % CYCLE);
    let mut year = 1970_u64;
    loop {
        let leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
        for days in [31, 28 + u64::from(leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] {
            let length = Millis(days * DAY);
            if now.since(start) < length {
                return start..start + length;
            }
            start = start + length;
        }
        year += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn a_window_may_last_past_midnight_and_into_the_next_week() {
        let hour = 3_600_000;
        let at = |days: u64, hours: u64| Timestamp(days * DAY + hours * hour);
        // Sundays from 22:00 for four hours; the first Sunday of 1970 was the fourth day.
        let window = Window { days: [6].into(), from: Millis(22 * hour), lasts: Millis(4 * hour) };
        let seen: Vec<bool> = [at(3, 21), at(3, 22), at(4, 1), at(4, 2), at(10, 23)]
            .iter()
            .map(|&now| window.contains(now))
            .collect();
        assert_eq!(seen, [false, true, true, false, true]);
        let daily = Window { days: [].into(), from: Millis(23 * hour), lasts: Millis(2 * hour) };
        assert!(daily.contains(at(1, 0)) && daily.contains(at(1, 23)) && !daily.contains(at(1, 1)));
    }

    #[test]
    fn windows_are_read_from_text() {
        let hours = |n: u64| Millis::secs(n * 3600);
        assert_eq!(
            Window::parse("Sat, sun 22:00-04:00"),
            Some(Window { days: [5, 6].into(), from: hours(22), lasts: hours(6) })
        );
        assert_eq!(Window::parse("00:00-00:00"), Some(Window { lasts: hours(24), ..Window::default() }));
        for text in ["", "sat", "22:00", "24:00-01:00", "someday 01:00-02:00"] {
            assert_eq!(Window::parse(text), None, "{text}");
        }
    }

    #[test]
    fn february_2024_has_29_days() {
        let (february, march) = (Timestamp(1_706_745_600_000), Timestamp(1_709_251_200_000));
        assert_eq!(month(february), february..march);
        assert_eq!(month(march - Millis(1)), february..march);
        assert_eq!(month(march).start, march);
    }
}
