//! Reads durations such as `30s` and `1h30m`, and rejects ambiguous ones such as `30`, `1:30` and `5M`.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::hints::{comma_hint, is_digits, variable_hint};
use crate::reader::yaml::Value;
use ostler_model::Millis;
use std::time::Duration;

/// The longest allowed duration, about 100 years in milliseconds. Adding it to a timestamp cannot overflow.
pub(crate) const CENTURY: u64 = 3_200_000_000_000;
/// Words that mean "no limit" in other programs. They are rejected with a specific hint.
const NO_LIMIT: [&str; 9] =
    ["never", "none", "inf", ".inf", "infinite", "infinity", "forever", "unlimited", "disabled"];

/// Whether a duration setting also accepts the word `never`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Never {
    Accepted,
    Rejected,
}

/// Parses a duration such as `1h30m`.
///
/// # Errors
/// A hint that tells the user what to write instead.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    const DEFAULT_HINT: &str = "write a number and a unit, such as `500ms`, `30s`, `5min`, `1h30m` or `1d`";

    // `1:30` could mean hours and minutes, or minutes and seconds.
    if let Some((first, second)) = text.split_once(':')
        && is_digits(first)
        && is_digits(second)
    {
        return Err(format!("write `{first}h{second}min` for hours, or `{first}min{second}s` for minutes"));
    }

    let Ok(duration) = humantime::parse_duration(text) else {
        return Err(variable_hint(text).or_else(|| comma_hint(text)).unwrap_or(DEFAULT_HINT.to_owned()));
    };

    // `humantime` reads `M` as months, but the user may mean minutes.
    if text.split(|c: char| !c.is_ascii_alphabetic()).any(|unit| unit == "M") {
        let minutes = text.replace('M', "min");
        let months = text.replace('M', "months");
        return Err(format!("write `{minutes}` for minutes, or `{months}` for months"));
    }
    Ok(duration)
}

/// Reads a duration setting and checks its range. Returns `None` if it is invalid, which is reported.
///
/// The `never` argument only changes the hints. The caller handles the word itself.
pub(crate) fn read_duration(cursor: &Cursor<'_>, never: Never) -> Option<Millis> {
    let may_be_never = never == Never::Accepted;
    let value = &cursor.node?.value;
    let (text, is_bare_number) = match value {
        Value::Text(text) => (text.clone(), text.parse::<u64>().is_ok()),
        Value::Integer(n) => (n.to_string(), true),
        Value::Decimal(text) => (text.clone(), true),
        Value::Flag(false) if may_be_never => {
            return cursor.mismatch("a duration such as `30s`", "write `never`");
        }
        _ => return cursor.mismatch("a duration such as `30s`", ""),
    };
    let reject = |reason: &str, hint: &str| {
        cursor.error(Code::BadForm, format!("{cursor}: `{text}` {reason}"), hint);
        None
    };

    if text.starts_with('-') || NO_LIMIT.contains(&text.to_ascii_lowercase().as_str()) {
        let hint = if may_be_never {
            "write `never` for no limit"
        } else {
            "write a positive number and a unit, such as `30s`"
        };
        return reject("is not a valid duration", hint);
    }

    // The string `"0"` needs no unit, because it means the same in all of them.
    let is_quoted_zero = matches!(value, Value::Text(text) if text == "0");
    if is_bare_number && !is_quoted_zero {
        return reject("has no unit", &format!("write `{text}s` for seconds, or `{text}min` for minutes"));
    }

    let duration = match parse_duration(&text) {
        Ok(duration) => duration,
        // A hint of the form "write A, or B" means that the text has two possible meanings, as `1:30` has.
        Err(hint) if hint.contains(", or `") => return reject("is ambiguous", &hint),
        Err(hint) => return reject("is not a valid duration", &hint),
    };
    if duration.subsec_nanos() % 1_000_000 != 0 {
        return reject("is not a whole number of milliseconds", "");
    }

    let (min, max) = cursor.range.unwrap_or((0, CENTURY));
    match u64::try_from(duration.as_millis()) {
        Ok(ms) if (min..=max).contains(&ms) => Some(Millis(ms)),
        _ => cursor.out_of_range(Millis(min), Millis(max)),
    }
}
