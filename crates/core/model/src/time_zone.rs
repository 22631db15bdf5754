//! Time zones for weekly windows. The IANA database is compiled in, so plans are the same on every host and no file is
//! read.

use crate::time::Timestamp;
use alloc::string::String;
use jiff::tz::{AmbiguousOffset, Offset, TimeZoneDatabase};
use serde::{Deserialize, Serialize, de::Error};

/// 1 January 2100. After this date, a zone has only the transitions that recur every year.
const RECURRING_RULES_FROM: jiff::Timestamp = jiff::Timestamp::constant(4_102_444_800, 0);

/// A zone of the IANA database, such as `Europe/Berlin`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimeZone(jiff::tz::TimeZone);

/// A wall-clock time in some zone, in milliseconds since the start of 1970 in local time.
pub(crate) type LocalTime = i128;

/// How a daylight saving change affects a local time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockChange {
    /// The clocks are set forward, so the local time does not occur.
    Skips,
    /// The clocks are set back, so the local time occurs twice.
    Repeats,
}

/// The instant at which a local time occurs.
pub(crate) struct ResolvedTime {
    pub(crate) unix_millis: i128,
    /// Set if a daylight saving change skips or repeats the local time.
    pub(crate) change: Option<ClockChange>,
}

impl TimeZone {
    /// Looks up a zone by its name, in any letter case.
    pub fn from_name(name: &str) -> Option<Self> {
        TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown()).map(Self)
    }

    /// The zone's name as the IANA database spells it.
    pub fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    /// The wall-clock time in this zone at `now`.
    pub(crate) fn local_time(&self, now: Timestamp) -> LocalTime {
        let now = i128::from(now.0);
        now + to_jiff_timestamp(now).map_or(0, |now| offset_millis(self.0.to_offset(now)))
    }

    /// Finds the first instant at which a local time occurs. A skipped local time resolves to the instant at which it
    /// would have occurred without the daylight saving change.
    pub(crate) fn resolve(&self, time: LocalTime) -> ResolvedTime {
        let Some(timestamp) = to_jiff_timestamp(time) else {
            return ResolvedTime { unix_millis: time, change: None };
        };
        let datetime = Offset::UTC.to_datetime(timestamp);
        let (offset, change) = match self.0.to_ambiguous_timestamp(datetime).offset() {
            AmbiguousOffset::Unambiguous { offset } => (offset, None),
            AmbiguousOffset::Gap { before, .. } => (before, Some(ClockChange::Skips)),
            AmbiguousOffset::Fold { before, .. } => (before, Some(ClockChange::Repeats)),
        };
        ResolvedTime { unix_millis: time - offset_millis(offset), change }
    }

    /// The instants of the daylight saving changes in a typical year.
    pub(crate) fn yearly_changes(&self) -> impl Iterator<Item = Timestamp> {
        let changes = self.0.following(RECURRING_RULES_FROM).take(2);
        changes.filter_map(|change| change.timestamp().as_millisecond().try_into().ok().map(Timestamp))
    }
}

impl Default for TimeZone {
    fn default() -> Self {
        Self(jiff::tz::TimeZone::UTC)
    }
}

impl Serialize for TimeZone {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for TimeZone {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::from_name(&name).ok_or_else(|| Error::custom(format_args!("unknown time zone `{name}`")))
    }
}

/// The date of a local time. `None` outside of the range that `jiff` supports.
pub(crate) fn local_date(time: LocalTime) -> Option<jiff::civil::Date> {
    Some(Offset::UTC.to_datetime(to_jiff_timestamp(time)?).date())
}

/// Returns `None` if the time is outside of the range that `jiff` supports.
fn to_jiff_timestamp(millis: i128) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_millisecond(millis.try_into().ok()?).ok()
}

fn offset_millis(offset: Offset) -> i128 {
    i128::from(offset.seconds()) * 1_000
}
