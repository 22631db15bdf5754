//! Recurring time windows, for schedules and disruption budgets, and calendar months in UTC, for spending limits.

use crate::cron::Cron;
use crate::time::{Millis, Timestamp};
use crate::time_zone::{ClockChange, LocalTime, TimeZone, local_date};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Range;
use serde::{Deserialize, Serialize};

/// The days of the week as users write them.
pub const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

// These lengths are in milliseconds.
const MINUTE: i128 = 60_000;
const DAY: u64 = Millis::DAY.0;
const WEEK: u64 = 7 * DAY;
/// The weekday of the Unix epoch, a Thursday, where 0 is Monday.
const EPOCH_WEEKDAY: i128 = 3;
/// The Gregorian calendar repeats after 400 years.
const GREGORIAN_CYCLE: u64 = 146_097 * DAY;

/// A time window that recurs daily, on certain weekdays or on a cron schedule, in the local time of a time zone.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Window {
    /// The weekdays on which the window opens, where 0 is Monday. An empty set means every day.
    pub days: BTreeSet<u8>,
    /// When the window opens, as the time since local midnight.
    pub from: Millis,
    /// The length of the window in local time, so a daylight saving change within it alters the real length.
    #[serde(rename = "lasts")]
    pub duration: Millis,
    /// `None` means UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<TimeZone>,
    /// When the window opens, instead of `days` and `from`. The duration is then real time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<Cron>,
}

impl Window {
    /// Parses `22:00-04:00`, `sat,sun 22:00-04:00` or `22:00-04:00 Europe/Berlin`. Equal times mean 24 hours.
    pub fn parse(text: &str) -> Option<Self> {
        let (text, zone) = match text.trim().rsplit_once(' ') {
            Some((text, zone)) if !zone.contains(':') => (text, Some(TimeZone::from_name(zone)?)),
            _ => (text, None),
        };
        let (days, hours) = text.trim().rsplit_once(' ').unwrap_or(("", text.trim()));
        let days = days.split_terminator(',').map(parse_weekday).collect::<Option<_>>()?;

        let (from, to) = hours.split_once('-')?;
        let from = parse_time_of_day(from)?;
        let to = parse_time_of_day(to)?;
        let end = if to > from { to } else { Millis(to.0 + DAY) };
        Some(Self { days, from, duration: Millis(end.0 - from.0), zone, cron: None })
    }

    /// Whether the window is open at `now`. A window may extend past midnight, and into the next week.
    ///
    /// If daylight saving time skips the opening time, the window opens that much later and keeps its length. If a
    /// local time occurs twice, its first occurrence counts.
    pub fn contains(&self, now: Timestamp) -> bool {
        let zone = self.zone.clone().unwrap_or_default();
        let duration = i128::from(self.duration.0);
        if let Some(cron) = &self.cron {
            // After the clocks are set back, the last opening can be up to an hour later than the local time.
            let mut limit = zone.local_time(now) + 60 * MINUTE;
            while let Some(opening) = last_opening(cron, limit, self.duration) {
                let start = zone.resolve(opening).unix_millis;
                if start <= i128::from(now.0) {
                    return i128::from(now.0) < start + duration;
                }
                limit = opening - MINUTE;
            }
            return false;
        }

        self.openings_near(zone.local_time(now)).any(|opening| {
            let start = zone.resolve(opening);
            // If 02:00 becomes 03:00, the window `02:30-03:00` is open from 03:30 to 04:00.
            let end = if start.change == Some(ClockChange::Skips) {
                start.unix_millis + duration
            } else {
                zone.resolve(opening + duration).unix_millis
            };
            (start.unix_millis..end).contains(&now.0.into())
        })
    }

    /// Returns a window in UTC that opens as long after `to` as this window opens after `from`, to the nearest minute.
    /// The result does not follow later daylight saving changes.
    ///
    /// For example, if `from` is 20:00 and `to` is 03:00, the window `22:00-23:00` becomes `05:00-06:00`.
    #[must_use]
    pub fn shifted(&self, from: Timestamp, to: Timestamp) -> Self {
        let shift = i128::from(to.0) - self.zone.clone().unwrap_or_default().local_time(from);
        let exact_opening = i128::from(self.from.0) + shift;
        let opening = (exact_opening + MINUTE / 2).div_euclid(MINUTE) * MINUTE;

        // Whole days of the shift move the weekdays, and the rest is the new time of day.
        let days_later = opening.div_euclid(DAY.into());
        Self {
            days: self.days.iter().map(|&day| (i128::from(day) + days_later).rem_euclid(7) as u8).collect(),
            from: Millis(opening.rem_euclid(DAY.into()) as u64),
            duration: self.duration,
            ..Self::default()
        }
    }

    /// Like [`Self::shifted`], but also for a cron schedule, whose dates cannot be shifted. That becomes one weekly
    /// window for each time that it is open in the week after `from`.
    pub fn shifted_weekly(&self, from: Timestamp, to: Timestamp) -> Vec<Self> {
        if self.cron.is_none() {
            return alloc::vec![self.shifted(from, to)];
        }

        let minute = Millis::secs(60);
        let mut windows: Vec<Self> = Vec::new();
        let mut was_open = false;
        for later in (0..WEEK).step_by(minute.0 as usize).map(Millis) {
            let is_open = self.contains(from + later);
            if is_open && !was_open {
                let opening = (to + later).0 / minute.0 * minute.0;
                let weekday = (i128::from(opening / DAY) + EPOCH_WEEKDAY).rem_euclid(7) as u8;
                windows.push(Self { days: [weekday].into(), from: Millis(opening % DAY), ..Self::default() });
            }
            if is_open && let Some(window) = windows.last_mut() {
                window.duration = Millis(window.duration.0 + minute.0);
            }
            was_open = is_open;
        }
        windows
    }

    /// How a yearly daylight saving change affects the window's opening time. `None` if no change does.
    pub fn clock_change(&self) -> Option<ClockChange> {
        let zone = self.zone.as_ref()?;
        let mut openings =
            zone.yearly_changes().flat_map(|change| self.openings_near(zone.local_time(change)));
        openings.find_map(|opening| zone.resolve(opening).change)
    }

    /// The opening times of all occurrences that may include `time`. One extra day on each side allows for daylight
    /// saving changes.
    fn openings_near(&self, time: LocalTime) -> impl Iterator<Item = LocalTime> {
        let day_length = i128::from(DAY);
        // The earliest midnight from which an occurrence could last until `time`. Windows repeat at least weekly, so
        // there is no need to look back further.
        let earliest = time - i128::from(self.duration.0.min(WEEK)) - i128::from(self.from.0);
        let first_day = earliest.div_euclid(day_length) - 1;
        let last_day = time.div_euclid(day_length) + 1;
        let days = first_day..=last_day;
        days.filter(|&day| self.opens_on(day)).map(move |day| day * day_length + i128::from(self.from.0))
    }

    /// Whether the window opens on a day, counted from 1 January 1970.
    fn opens_on(&self, day: i128) -> bool {
        self.days.is_empty() || self.days.contains(&((day + EPOCH_WEEKDAY).rem_euclid(7) as u8))
    }
}

/// The last local time up to `now` at which the schedule has fired. Looks back only a little further than `duration`.
fn last_opening(cron: &Cron, now: LocalTime, duration: Millis) -> Option<LocalTime> {
    let day_length = i128::from(DAY);
    let mut midnight = now.div_euclid(day_length) * day_length;
    let mut date = local_date(now)?;
    for _ in 0..duration.0 / DAY + 3 {
        let last_minute = (now - midnight).min(day_length - 1) / MINUTE;
        if cron.fires_on(date)
            && let Some(minute) = cron.last_minute_until(last_minute as u32)
        {
            return Some(midnight + i128::from(minute) * MINUTE);
        }
        midnight -= day_length;
        date = date.yesterday().ok()?;
    }
    None
}

/// Parses one of [`DAYS`] in any letter case, where 0 is Monday.
fn parse_weekday(name: &str) -> Option<u8> {
    DAYS.iter().position(|day| day.eq_ignore_ascii_case(name.trim())).map(|index| index as u8)
}

/// Parses `22:30` as the time since midnight.
pub fn parse_time_of_day(text: &str) -> Option<Millis> {
    let (hours, minutes) = text.split_once(':')?;
    let hours: u64 = hours.parse().ok()?;
    let minutes: u64 = minutes.parse().ok()?;
    (hours < 24 && minutes < 60).then(|| Millis::secs(hours * 3600 + minutes * 60))
}

/// The calendar month in UTC that contains `now`.
pub fn month(now: Timestamp) -> Range<Timestamp> {
    // Walk month by month from the start of the current 400-year cycle, whose years are like those from 1970.
    let mut start = now - Millis(now.0 % GREGORIAN_CYCLE);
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

    #[test]
    fn a_shifted_window_opens_and_closes_after_the_same_time() {
        let from = Timestamp(1_800_000_000_000);
        for text in ["22:00-04:00", "sat,sun 23:30-01:00", "mon 08:00-18:00 Asia/Kolkata"] {
            for to in [Timestamp(600_000), from + Millis(3 * DAY + 60_000)] {
                let window = Window::parse(text).expect("a window");
                let shifted = window.shifted(from, to);
                for later in (0..WEEK).step_by(600_000).map(Millis) {
                    assert_eq!(shifted.contains(to + later), window.contains(from + later), "{text} {later}");
                }
            }
        }
    }

    #[test]
    fn a_window_may_last_past_midnight_and_into_the_next_week() {
        let hour = 3_600_000;
        let at = |days: u64, hours: u64| Timestamp(days * DAY + hours * hour);
        // Sundays from 22:00 for four hours; the first Sunday of 1970 was the fourth day.
        let window = Window {
            days: [6].into(),
            from: Millis(22 * hour),
            duration: Millis(4 * hour),
            ..Window::default()
        };
        let seen: Vec<bool> = [at(3, 21), at(3, 22), at(4, 1), at(4, 2), at(10, 23)]
            .iter()
            .map(|&now| window.contains(now))
            .collect();
        assert_eq!(seen, [false, true, true, false, true]);
        let daily = Window {
            days: [].into(),
            from: Millis(23 * hour),
            duration: Millis(2 * hour),
            ..Window::default()
        };
        assert!(daily.contains(at(1, 0)) && daily.contains(at(1, 23)) && !daily.contains(at(1, 1)));
    }

    #[test]
    fn windows_are_read_from_text() {
        let hours = |n: u64| Millis::secs(n * 3600);
        assert_eq!(
            Window::parse("Sat, sun 22:00-04:00"),
            Some(Window { days: [5, 6].into(), from: hours(22), duration: hours(6), ..Window::default() })
        );
        assert_eq!(Window::parse("00:00-00:00"), Some(Window { duration: hours(24), ..Window::default() }));
        for text in ["", "sat", "22:00", "24:00-01:00", "someday 01:00-02:00", "01:00-02:00 Europe/Nowhere"] {
            assert_eq!(Window::parse(text), None, "{text}");
        }
    }

    /// 29 March and 25 October 2026. On these Sundays, Berlin's clocks are changed at 01:00 UTC.
    const SPRING: u64 = 20_541;
    const AUTUMN: u64 = 20_751;

    /// The half hours of this day in UTC at which the window is open.
    fn open(window: &str, day: u64) -> Vec<f64> {
        let window = Window::parse(window).expect("a window");
        let open = (0..48_u32).filter(|&n| window.contains(Timestamp(day * DAY + u64::from(n) * 1_800_000)));
        open.map(|n| f64::from(n) / 2.0).collect()
    }

    #[test]
    fn office_hours_follow_the_clocks_of_their_zone() {
        assert_eq!(open("mon 08:00-09:00 Europe/Berlin", SPRING - 6), [7.0, 7.5]);
        assert_eq!(open("mon 08:00-09:00 europe/berlin", SPRING + 1), [6.0, 6.5]);
        assert_eq!(open("mon 08:00-09:00 Pacific/Auckland", SPRING), [19.0, 19.5]);
        assert_eq!(open("sun 20:00-21:00 America/Los_Angeles", SPRING + 1), [3.0, 3.5]);
    }

    #[test]
    fn a_window_opens_once_on_a_day_that_skips_or_repeats_its_hour() {
        assert_eq!(open("02:00-02:30 Europe/Berlin", SPRING), [1.0]);
        assert_eq!(open("02:00-02:30 Europe/Berlin", AUTUMN), [0.0]);
        assert_eq!(open("sun 02:30-03:30 Europe/Berlin", AUTUMN), [0.5, 1.0, 1.5, 2.0]);
        for day in [SPRING - 1, SPRING, SPRING + 1, AUTUMN - 1, AUTUMN, AUTUMN + 1] {
            assert_eq!(open("02:30-02:30 Europe/Berlin", day).len(), 48, "whole days leave no gap");
        }
    }

    #[test]
    fn a_window_knows_whether_a_change_of_the_clocks_meets_its_opening() {
        let change = |text: &str| Window::parse(text).expect("a window").clock_change();
        assert_eq!(change("02:30-04:00 America/New_York"), Some(ClockChange::Skips));
        assert_eq!(change("sun 01:30-04:00 America/New_York"), Some(ClockChange::Repeats));
        for text in [
            "mon 02:30-04:00 Europe/Berlin",
            "03:00-04:00 Europe/Berlin",
            "02:30-04:00 Asia/Tokyo",
            "02:30-04:00",
        ] {
            assert_eq!(change(text), None, "{text}");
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
