//! Days, hours, and minimums that depend on them.

use crate::configuration::OfferingConfig;
use crate::pools::check_bounds;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::{Named, Text, choices, texts};
use crate::service::{DAY, SECOND};
use ostler_model::calendar::{DAYS, Window, time_of_day};
use ostler_model::time_zone::{ClockChange, TimeZone};
use ostler_model::{Millis, Offering, ScheduledMin};
use std::collections::BTreeSet;

settings! {
    /// A higher minimum at certain hours. If several apply, the highest counts.
    struct Scheduled("workloads.NAME.pools.POOL.schedule.ENTRY") {
        /// The pool's minimum during this time.
        min: u32 = required;
        /// The days on which it begins: `mon`, `tue`, `wed`, `thu`, `fri`, `sat`, `sun`.
        days: BTreeSet<Day> = ("every day");
        /// The time of day at which it begins. Leave time for the machines to start.
        from: Option<TimeOfDay> = ("midnight");
        /// How long it lasts.
        lasts: Millis [SECOND..=7 * DAY] = "24h";
        /// The time zone of `days` and `from`. Its changes of the clocks are followed.
        time_zone: Option<TimeZone> = ("UTC");
    }
}

/// A day of the week; 0 is Monday.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Day(u8);

/// Since midnight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeOfDay(Millis);

choices! {
    Day: std::array::from_fn::<_, 7, _>(|n| (DAYS[n], Day(n as u8)));
}

texts! { TimeOfDay TimeZone }

impl Text for TimeOfDay {
    const NAME: &'static str = "time of day";
    const EXAMPLE: &'static str = "22:30";

    fn parse(text: &str) -> Option<Self> {
        time_of_day(text).map(Self)
    }
}

impl Text for TimeZone {
    const NAME: &'static str = "time zone";
    const EXAMPLE: &'static str = "Europe/Berlin";

    fn parse(text: &str) -> Option<Self> {
        Self::named(text)
    }
}

pub(crate) fn window(
    days: &BTreeSet<Day>,
    from: Option<TimeOfDay>,
    lasts: Millis,
    zone: Option<&TimeZone>,
) -> Window {
    Window {
        days: days.iter().map(|day| day.0).collect(),
        from: from.map_or(Millis(0), |time| time.0),
        lasts,
        zone: zone.cloned(),
    }
}

/// Warns if the entry begins at a time that does not occur exactly once on some day of the year.
pub(crate) fn check_clock_change(window: &Window, entry: &Cursor<'_>) {
    let at = entry.key("from");
    let (Some(zone), Some(change)) = (&window.zone, window.clock_change().filter(|_| at.is_set())) else {
        return;
    };
    let (what, then) = match change {
        ClockChange::Skips => ("skip", "it begins after the change on that day, and lasts as long as usual"),
        ClockChange::Repeats => ("repeat", "it begins only the first time on that day"),
    };
    at.warning(
        Code::Unlikely,
        format!("once a year, the clocks of {} {what} the time in {at}", zone.name()),
        format!("{then}; choose another time if that matters"),
    );
}

/// The schedules of all pools. Offerings provide a minimum in their order, as they do for `min`.
pub(crate) fn minimums<T>(
    settings: &Named<T>,
    schedule: fn(&T) -> &Named<Scheduled>,
    at: &Cursor<'_>,
    pools: &[OfferingConfig],
) -> Vec<ScheduledMin> {
    let mut all = Vec::new();
    for (pool, settings) in &settings.0 {
        for (name, entry) in &schedule(settings).0 {
            let offerings: Vec<&Offering> = offerings(pool, pools).collect();
            let window = window(&entry.days, entry.from, entry.lasts, entry.time_zone.as_ref());
            check(entry.min, &window, &at.key(pool).key("schedule").key(name), &offerings);
            let mut left = entry.min;
            for offering in offerings {
                let min = left.min(offering.max);
                left -= min;
                all.extend((min > 0).then(|| ScheduledMin {
                    pool: (&offering.id).into(),
                    name: name.clone(),
                    min,
                    window: window.clone(),
                }));
            }
        }
    }
    all
}

/// The pool of this name, or its offerings.
pub(crate) fn offerings<'p>(name: &str, pools: &'p [OfferingConfig]) -> impl Iterator<Item = &'p Offering> {
    pools.iter().map(|config| &config.offering).filter(move |offering| offering.pool.name.as_str() == name)
}

fn check(min: u32, window: &Window, at: &Cursor<'_>, offerings: &[&Offering]) {
    check_clock_change(window, at);
    let sum = |bound: fn(&Offering) -> u32| {
        offerings.iter().map(|offering| bound(offering)).fold(0, u32::saturating_add)
    };
    let shared = offerings.first().and_then(|offering| offering.pool.max).unwrap_or(u32::MAX);
    check_bounds(at, ("min", min), ("the pool's `max`", sum(|offering| offering.max).min(shared)));
    let (at, usual) = (at.key("min"), sum(|offering| offering.min));
    if at.is_set() && min < usual {
        at.error(
            Code::Conflict,
            format!("{at} is {min}, but the pool's `min` is {usual}"),
            "a schedule only raises the minimum: set the pool's `min` to the lowest value",
        );
    }
}
