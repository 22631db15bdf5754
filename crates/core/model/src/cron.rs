//! Cron expressions, with the syntax and the meaning that they have in Karpenter's disruption budgets.

use crate::time::Millis;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use jiff::ToSpan;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

/// The longest duration of a window with a cron schedule. Each plan searches that far back for the schedule's last
/// start.
pub const DURATION_MAX: Millis = Millis::secs(366 * 24 * 3600);

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
/// The most days that each month can have.
const MONTH_LENGTHS: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
const MINUTES_PER_DAY: u64 = 24 * 60;
/// An expression that lists every value of every field is shorter than this.
const LENGTH_MAX: usize = 1024;

/// A schedule such as `0 9 * * mon-fri`: the minute, the hour, the day of the month, the month and the day of the week.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Cron {
    text: Arc<str>,
    minutes: Field,
    hours: Field,
    dates: Field,
    months: Field,
    weekdays: Field,
}

/// The values that one of the five fields matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Field {
    /// One bit for each value.
    values: u64,
    /// Whether the field has a `*` or `?` without a step.
    is_wildcard: bool,
}

impl Cron {
    /// Returns `None` if the expression is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > LENGTH_MAX {
            return None;
        }
        let expanded = match text {
            "@hourly" => "0 * * * *",
            "@daily" | "@midnight" => "0 0 * * *",
            "@weekly" => "0 0 * * 0",
            "@monthly" => "0 0 1 * *",
            "@yearly" | "@annually" => "0 0 1 1 *",
            text => text,
        };
        let [minutes, hours, dates, months, weekdays] = expanded.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };

        Some(Self {
            text: text.into(),
            minutes: Field::parse(minutes, 0, 59, &[])?,
            hours: Field::parse(hours, 0, 23, &[])?,
            dates: Field::parse(dates, 1, 31, &[])?,
            months: Field::parse(months, 1, 12, &MONTHS)?,
            weekdays: Field::parse(weekdays, 0, 6, &WEEKDAYS)?,
        })
    }

    /// Whether the expression names only dates that do not exist, such as 30 February.
    pub fn never_fires(&self) -> bool {
        let first_date = self.dates.values.trailing_zeros();
        let has_real_date =
            (1..).zip(MONTH_LENGTHS).any(|(month, length)| self.months.has(month) && first_date <= length);
        !has_real_date && self.weekdays.is_wildcard
    }

    /// Whether the schedule, read in UTC, always fires again within `period`. For example, `0 0 * * *` does within 24
    /// hours.
    pub fn always_fires_within(&self, period: Millis) -> bool {
        let period = period.0 / 60_000;
        let is_firing =
            |minute: &u64| self.hours.has(*minute as u32 / 60) && self.minutes.has(*minute as u32 % 60);
        let times: Vec<u64> = (0..MINUTES_PER_DAY).filter(is_firing).collect();
        let (Some(first), Some(last)) = (times.first(), times.last()) else { return false };
        if self.never_fires() || times.windows(2).any(|pair| pair[1] - pair[0] > period) {
            return false;
        }

        // Dates fall on the same weekdays again after 28 years.
        let dates = Date::constant(2000, 1, 1).series(1.day()).take(29 * 366);
        let mut previous = None;
        for (day, _) in (0..).zip(dates).filter(|(_, date)| self.fires_on(*date)) {
            if previous.is_some_and(|previous: u64| day * MINUTES_PER_DAY + first - previous > period) {
                return false;
            }
            previous = Some(day * MINUTES_PER_DAY + last);
        }
        true
    }

    /// The expression as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether the schedule fires on this day. If both the day of the month and the day of the week are restricted,
    /// either one is enough: `0 0 1 * mon` fires on the first of each month, and on every Monday.
    pub(crate) fn fires_on(&self, date: Date) -> bool {
        let has_date = self.dates.has(date.day().unsigned_abs().into());
        let has_weekday = self.weekdays.has(date.weekday().to_sunday_zero_offset().unsigned_abs().into());
        let has_day = if self.dates.is_wildcard || self.weekdays.is_wildcard {
            has_date && has_weekday
        } else {
            has_date || has_weekday
        };
        has_day && self.months.has(date.month().unsigned_abs().into())
    }

    /// The last minute of the day, up to `limit`, at which the schedule fires. Both count from midnight.
    pub(crate) fn last_minute_until(&self, limit: u32) -> Option<u32> {
        (0..=limit / 60).rev().filter(|&hour| self.hours.has(hour)).find_map(|hour| {
            let last_allowed = (limit - hour * 60).min(59);
            let minute = (0..=last_allowed).rfind(|&minute| self.minutes.has(minute))?;
            Some(hour * 60 + minute)
        })
    }
}

impl Field {
    /// Parses a list such as `*/15` or `mon-wed,6`. `names` are the names of the values from `first` on.
    fn parse(text: &str, first: u32, last: u32, names: &[&str]) -> Option<Self> {
        let number = |text: &str| {
            let named = (first..).zip(names).find(|(_, name)| name.eq_ignore_ascii_case(text));
            let value = named.map(|(value, _)| value).or_else(|| text.parse().ok())?;
            (first..=last).contains(&value).then_some(value)
        };

        let mut field = Self::default();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let (range, step) = match part.split_once('/') {
                Some((range, step)) => (range, Some(step.parse::<usize>().ok()?)),
                None => (part, None),
            };
            let is_star = matches!(range, "*" | "?");
            let values = if is_star {
                first..=last
            } else if let Some((from, to)) = range.split_once('-') {
                number(from)?..=number(to)?
            } else if step.is_some() {
                // With a step, a single value is the start of a range: `5/15` means `5-59/15` for minutes.
                number(range)?..=last
            } else {
                number(range)?..=number(range)?
            };

            let step = step.unwrap_or(1);
            if values.is_empty() || step == 0 {
                return None;
            }
            field.is_wildcard |= is_star && step == 1;
            for value in values.step_by(step) {
                field.values |= 1 << value;
            }
        }
        (field.values != 0).then_some(field)
    }

    const fn has(self, value: u32) -> bool {
        self.values >> value & 1 == 1
    }
}

impl TryFrom<String> for Cron {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("not a cron expression")
    }
}

impl From<Cron> for String {
    fn from(cron: Cron) -> Self {
        cron.as_str().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::Window;
    use crate::time::Timestamp;
    use crate::time_zone::TimeZone;

    fn at(time: &str) -> Timestamp {
        let time: jiff::Timestamp = alloc::format!("{time}:00Z").parse().unwrap();
        Timestamp(time.as_millisecond().try_into().unwrap())
    }

    fn window(schedule: &str, minutes: u64) -> Window {
        let cron = Some(Cron::parse(schedule).expect(schedule));
        Window { cron, duration: Millis::secs(minutes * 60), ..Window::default() }
    }

    #[test]
    fn a_window_is_open_for_its_duration_after_each_start() {
        // 1 February 2027 is a Monday.
        for (schedule, minutes, open, closed) in [
            ("0 0 27 11 *", 96 * 60, "2027-11-30T23:59", "2027-12-01T00:00"),
            ("0 0 27 11 *", 96 * 60, "2027-11-27T00:00", "2027-01-27T00:00"),
            ("0 0 20 DEC *", 21 * 24 * 60, "2028-01-09T12:00", "2028-01-10T00:00"),
            ("30 9 * * mon-wed,6", 60, "2027-02-06T10:29", "2027-02-04T09:30"),
            ("*/5 * * * *", 2, "2027-02-01T13:56", "2027-02-01T13:57"),
            ("5/20 8-9 ? * *", 1, "2027-02-01T09:45", "2027-02-01T09:00"),
            ("0 0 3 * mon", 60, "2027-02-03T00:30", "2027-02-02T00:30"),
            ("0 0 3 * mon", 60, "2027-02-08T00:30", "2027-02-09T00:30"),
            ("0 0 */2 * mon", 60, "2027-02-08T00:30", "2027-02-04T00:30"),
            ("0 0 29 2 *", 60, "2028-02-29T00:30", "2027-03-01T00:30"),
            ("@weekly", 60, "2027-02-07T00:00", "2027-02-01T00:00"),
            ("@yearly", 60, "2027-01-01T00:00", "2027-02-01T00:00"),
        ] {
            let window = window(schedule, minutes);
            assert!(window.contains(at(open)) && !window.contains(at(closed)), "{schedule}");
        }
    }

    #[test]
    fn a_window_stays_open_while_the_clocks_repeat_an_hour() {
        // In Berlin, 00:30 UTC is the first 02:30 of that night, and 01:10 UTC the second 02:10.
        let window = Window { zone: TimeZone::from_name("Europe/Berlin"), ..window("30 2 * * *", 120) };
        let times = ["2027-10-31T00:29", "2027-10-31T00:30", "2027-10-31T01:10", "2027-10-31T02:30"];
        assert_eq!(times.map(|time| window.contains(at(time))), [false, true, true, false]);
    }

    #[test]
    fn the_longest_gap_of_a_schedule_is_known() {
        for (schedule, gap_in_minutes) in [
            ("0 0 * * *", 24 * 60),
            ("*/7 * * * *", 7),
            ("0 9,17 * * *", 16 * 60),
            ("0 9 * * mon-fri", 3 * 24 * 60),
            ("@yearly", 366 * 24 * 60),
        ] {
            let cron = Cron::parse(schedule).expect(schedule);
            let is_within = |minutes: u64| cron.always_fires_within(Millis::secs(minutes * 60));
            assert!(is_within(gap_in_minutes) && !is_within(gap_in_minutes - 1), "{schedule}");
        }
    }

    #[test]
    fn a_date_that_does_not_exist_never_fires() {
        let never_fires = |schedule| Cron::parse(schedule).expect(schedule).never_fires();
        assert_eq!(["0 0 30 2 *", "0 0 29 2 *", "0 0 30 2 mon"].map(never_fires), [true, false, false]);
    }

    #[test]
    fn a_schedule_follows_the_clocks_of_its_time_zone() {
        let window = Window { zone: TimeZone::from_name("Europe/Berlin"), ..window("0 9 * * *", 60) };
        let times = ["2027-01-05T08:30", "2027-07-05T07:30", "2027-07-05T08:30"];
        assert_eq!(times.map(|time| window.contains(at(time))), [true, true, false]);
    }

    #[test]
    fn weekly_windows_repeat_the_first_week_of_a_schedule() {
        let (from, to) = (at("2027-11-24T10:00"), at("1970-01-12T13:46"));
        for window in [window("0 0 27 11 *", 96 * 60), window("0 */8 * * *", 90), window("0 0 1 6 *", 60)] {
            let weekly = window.shifted_weekly(from, to);
            for later in (0..7 * 24 * 6).map(|step| Millis::secs(step * 600)) {
                let is_open = weekly.iter().any(|weekly| weekly.contains(to + later));
                assert_eq!(is_open, window.contains(from + later), "{window:?} {later}");
            }
        }
    }

    #[test]
    fn what_karpenter_cannot_read_is_refused() {
        for text in [
            "",
            "0 0 * *",
            "0 0 0 * * *",
            "0 24 * * *",
            "0 9-5 * * *",
            "*/0 1 * * *",
            "0 0 * * 7",
            "0 0 * * fri-mon",
            "0 0 0 * *",
            "0 0 L * *",
            ", 0 * * *",
            "@reboot",
        ] {
            assert_eq!(Cron::parse(text), None, "{text}");
        }
    }
}
