//! Time zones. Their rules are built in, so a plan is the same on every host and no file is read.

use crate::time::Timestamp;
use alloc::string::String;
use jiff::tz::{AmbiguousOffset, Offset, TimeZoneDatabase};
use serde::{Deserialize, Serialize, de::Error};

/// From this time on, a zone has only the changes that it repeats every year.
const STANDING_RULES: jiff::Timestamp = jiff::Timestamp::constant(4_102_444_800, 0);

/// A zone of the IANA database, such as `Europe/Berlin`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimeZone(jiff::tz::TimeZone);

/// What a zone's clocks show, in milliseconds since they showed the beginning of 1970.
pub(crate) type ClockTime = i128;

/// What a change of the clocks does to a time of day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockChange {
    /// The clocks are set forward over it.
    Skips,
    /// The clocks are set back, and show it twice.
    Repeats,
}

impl TimeZone {
    /// The zone of this name, in any letter case.
    pub fn named(name: &str) -> Option<Self> {
        TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown()).map(Self)
    }

    /// As the database spells it.
    pub fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    pub(crate) fn clock_at(&self, now: Timestamp) -> ClockTime {
        let now = i128::from(now.0);
        now + instant(now).map_or(0, |now| millis(self.0.to_offset(now)))
    }

    /// When the clocks first show this time, in milliseconds since 1970. For a time that they skip, it is when they would
    /// have shown it without the change.
    pub(crate) fn when(&self, clock: ClockTime) -> (i128, Option<ClockChange>) {
        let Some(shown) = instant(clock).map(|clock| Offset::UTC.to_datetime(clock)) else {
            return (clock, None);
        };
        let (offset, change) = match self.0.to_ambiguous_timestamp(shown).offset() {
            AmbiguousOffset::Unambiguous { offset } => (offset, None),
            AmbiguousOffset::Gap { before, .. } => (before, Some(ClockChange::Skips)),
            AmbiguousOffset::Fold { before, .. } => (before, Some(ClockChange::Repeats)),
        };
        (clock - millis(offset), change)
    }

    /// The times at which the clocks are changed in a usual year.
    pub(crate) fn yearly_changes(&self) -> impl Iterator<Item = Timestamp> {
        let changes = self.0.following(STANDING_RULES).take(2);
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
        Self::named(&name).ok_or_else(|| Error::custom(format_args!("unknown time zone `{name}`")))
    }
}

fn instant(millis: i128) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_millisecond(millis.try_into().ok()?).ok()
}

fn millis(offset: Offset) -> i128 {
    i128::from(offset.seconds()) * 1_000
}
