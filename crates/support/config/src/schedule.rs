//! Weekly time windows, and the `schedule` of a pool, which raises its minimum during such a window.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::OfferingConfig;
use crate::pools::check_bounds;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::{Named, Text, choices, text_values};
use crate::service::{DAY, SECOND};
use ostler_model::calendar::{DAYS, Window, parse_time_of_day};
use ostler_model::cron::Cron;
use ostler_model::time_zone::{ClockChange, TimeZone};
use ostler_model::{Millis, Offering, ScheduledMin};
use std::collections::BTreeSet;

settings! {
    /// A higher minimum at certain hours. If several apply, the highest counts.
    struct ScheduleEntry("workloads.NAME.pools.POOL.schedule.ENTRY") {
        /// The pool's minimum while this entry applies.
        min: u32 = required;
        /// The days on which the higher minimum begins: `mon`, `tue`, `wed`, `thu`, `fri`, `sat`, `sun`.
        days: BTreeSet<Day> = ("every day");
        /// The time of day at which the higher minimum begins. Leave time for the machines to start.
        from: Option<TimeOfDay> = ("midnight");
        /// How long the higher minimum lasts.
        lasts: Millis [SECOND..=7 * DAY] = "24h";
        /// The time zone of `days` and `from`. Daylight saving time applies.
        time_zone: Option<TimeZone> = ("UTC");
    }
}

/// A day of the week, from 0 for Monday to 6 for Sunday.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Day(u8);

/// The time since midnight, written as `HH:MM`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeOfDay(Millis);

choices! {
    Day: std::array::from_fn::<_, 7, _>(|n| (DAYS[n], Day(n as u8)));
}

text_values! { TimeOfDay TimeZone Cron }

impl Text for Cron {
    const NAME: &'static str = "cron expression";
    const EXAMPLE: &'static str = "0 9 * * mon-fri";

    fn parse(text: &str) -> Option<Self> {
        Self::parse(text)
    }
}

impl Text for TimeOfDay {
    const NAME: &'static str = "time of day";
    const EXAMPLE: &'static str = "22:30";

    fn parse(text: &str) -> Option<Self> {
        parse_time_of_day(text).map(Self)
    }
}

impl Text for TimeZone {
    const NAME: &'static str = "time zone";
    const EXAMPLE: &'static str = "Europe/Berlin";

    fn parse(text: &str) -> Option<Self> {
        Self::from_name(text)
    }
}

/// Builds a window from the `days`, `from`, `lasts` and `time_zone` of a schedule entry or a disruption budget.
pub(crate) fn window(
    days: &BTreeSet<Day>,
    from: Option<TimeOfDay>,
    lasts: Millis,
    zone: Option<&TimeZone>,
) -> Window {
    Window {
        days: days.iter().map(|day| day.0).collect(),
        from: from.map_or(Millis(0), |time| time.0),
        duration: lasts,
        zone: zone.cloned(),
        cron: None,
    }
}

/// Warns if the window starts at a time that daylight saving time skips or repeats once a year.
pub(crate) fn check_clock_change(window: &Window, entry: &Cursor<'_>) {
    let cursor = entry.key("from");
    if !cursor.is_set() {
        return;
    }
    let Some(zone) = &window.zone else { return };
    let Some(change) = window.clock_change() else { return };

    let (verb, consequence) = match change {
        ClockChange::Skips => ("skip", "it begins after the change on that day, and lasts as long as usual"),
        ClockChange::Repeats => ("repeat", "it begins only the first time on that day"),
    };
    cursor.warning(
        Code::Unlikely,
        format!("once a year, the clocks of {} {verb} the time in {cursor}", zone.name()),
        format!("{consequence}; choose another time if that matters"),
    );
}

/// Validates the schedules of all `pools`, and converts them to minimums per offering (one kind of machine in a pool).
/// `schedule_of` returns the `schedule` setting of a pool.
pub(crate) fn scheduled_minimums<T>(
    pools: &Named<T>,
    schedule_of: fn(&T) -> &Named<ScheduleEntry>,
    pools_cursor: &Cursor<'_>,
    all_offerings: &[OfferingConfig],
) -> Vec<ScheduledMin> {
    let mut minimums = Vec::new();
    for (pool, settings) in &pools.0 {
        for (name, entry) in &schedule_of(settings).0 {
            let offerings: Vec<&Offering> = pool_offerings(pool, all_offerings).collect();
            let window = window(&entry.days, entry.from, entry.lasts, entry.time_zone.as_ref());
            check_entry(entry.min, &window, &pools_cursor.key(pool).key("schedule").key(name), &offerings);

            // As with `min`, fill the offerings in order: a minimum of 5 over two with `max: 3` becomes 3 and 2.
            let mut remaining = entry.min;
            for offering in offerings {
                let min = remaining.min(offering.max);
                remaining -= min;
                if min > 0 {
                    minimums.push(ScheduledMin {
                        pool: (&offering.id).into(),
                        name: name.clone(),
                        min,
                        window: window.clone(),
                    });
                }
            }
        }
    }
    minimums
}

/// The offerings that belong to the pool with this name.
pub(crate) fn pool_offerings<'p>(
    pool_name: &str,
    offerings: &'p [OfferingConfig],
) -> impl Iterator<Item = &'p Offering> {
    offerings
        .iter()
        .map(|config| &config.offering)
        .filter(move |offering| offering.pool.name.as_str() == pool_name)
}

/// Checks the start time of a schedule entry, and that its `min` is between the pool's own `min` and `max`.
fn check_entry(min: u32, window: &Window, entry: &Cursor<'_>, offerings: &[&Offering]) {
    check_clock_change(window, entry);

    // The pool's maximum is the sum over its offerings, unless they share a lower one.
    let sum_of_maximums = offerings.iter().map(|offering| offering.max).fold(0, u32::saturating_add);
    let shared_max = offerings.first().and_then(|offering| offering.pool.max).unwrap_or(u32::MAX);
    check_bounds(entry, "min", min, "the pool's `max`", sum_of_maximums.min(shared_max));

    let pool_min = offerings.iter().map(|offering| offering.min).fold(0, u32::saturating_add);
    let cursor = entry.key("min");
    if cursor.is_set() && min < pool_min {
        cursor.error(
            Code::Conflict,
            format!("{cursor} is {min}, but the pool's `min` is {pool_min}"),
            "a schedule only raises the minimum: set the pool's `min` to the lowest value",
        );
    }
}
