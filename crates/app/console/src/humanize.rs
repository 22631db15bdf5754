//! Formats times, durations and the planner's reasons for people, in English.

use ostler_model::{Millis, Timestamp};
use ostler_planner::{REASONS, ReasonDoc};
use serde::{Deserialize, Serialize};
use std::time::{Duration, UNIX_EPOCH};

/// A reason for a decision, as its stable code and a sentence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReasonText {
    /// The code, as listed in `docs/reference/reasons.md`.
    pub code: String,
    /// The human-readable sentence.
    pub text: String,
}

/// The documented meaning of a reason code, and the advice for it. `None` if the code is unknown.
pub fn reason_doc(code: &str) -> Option<&'static ReasonDoc> {
    REASONS.iter().find(|doc| doc.code == code)
}

/// Formats a duration in its two largest units: `0.4 s`, `12 s`, `3 min 20 s`, `2 h`, `3 d 4 h`.
pub fn format_duration(duration: Millis) -> String {
    let seconds = duration.0 / 1000;
    match seconds {
        0 => format!("0.{} s", duration.0 / 100),
        1..60 => format!("{seconds} s"),
        60..3_600 => two_units(seconds / 60, "min", seconds % 60, "s"),
        3_600..86_400 => two_units(seconds / 3_600, "h", seconds % 3_600 / 60, "min"),
        _ => two_units(seconds / 86_400, "d", seconds % 86_400 / 3_600, "h"),
    }
}

fn two_units(large: u64, unit: &str, small: u64, subunit: &str) -> String {
    if small == 0 { format!("{large} {unit}") } else { format!("{large} {unit} {small} {subunit}") }
}

/// Formats a past time relative to `now`, such as `3 min ago`, or as `never` for `None`.
pub fn format_ago(now: Timestamp, then: Option<Timestamp>) -> String {
    then.map_or_else(|| "never".to_owned(), |then| format!("{} ago", format_duration(now.since(then))))
}

/// Formats a time as RFC 3339 in UTC, to the second: `2026-11-01T10:15:43Z`.
pub fn format_utc(at: Timestamp) -> String {
    // RFC 3339 has four digits for the year, so clamp later times to the last second of 9999.
    const SECONDS_MAX: u64 = 253_402_300_799;
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs((at.0 / 1000).min(SECONDS_MAX)))
        .to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_in_two_units() {
        let spans = [0, 450, 12_000, 60_000, 200_000, 7_200_000, 7_500_000, 273_600_000];
        let texts: Vec<String> = spans.into_iter().map(|ms| format_duration(Millis(ms))).collect();
        assert_eq!(texts, ["0.0 s", "0.4 s", "12 s", "1 min", "3 min 20 s", "2 h", "2 h 5 min", "3 d 4 h"]);
    }

    #[test]
    fn any_time_can_be_written() {
        assert_eq!(format_utc(Timestamp(0)), "1970-01-01T00:00:00Z");
        assert_eq!(format_utc(Timestamp(u64::MAX)), "9999-12-31T23:59:59Z");
    }
}
