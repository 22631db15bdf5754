//! Durations: a number and a unit.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::slips::{comma_hint, variable_hint};
use crate::reader::yaml::Value;
use ostler_model::Millis;
use std::time::Duration;

/// A hundred years: longer durations are refused, so that sums with points in time never overflow.
pub(crate) const CENTURY: u64 = 3_200_000_000_000;
/// What other programs take for "no limit".
const NO_LIMIT: [&str; 9] =
    ["never", "none", "inf", ".inf", "infinite", "infinity", "forever", "unlimited", "disabled"];

/// Reads a duration such as `1h30m`.
///
/// # Errors
/// What to write instead.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    const USUAL: &str = "write a number and a unit, such as `500ms`, `30s`, `5min`, `1h30m` or `1d`";
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((first, second)) = text.split_once(':').filter(|(a, b)| is_number(a) && is_number(b)) {
        return Err(format!("write `{first}h{second}min` for hours, or `{first}min{second}s` for minutes"));
    }
    let duration = humantime::parse_duration(text);
    let duration =
        duration.map_err(|_| variable_hint(text).or_else(|| comma_hint(text)).unwrap_or(USUAL.to_owned()))?;
    if text.split(|c: char| !c.is_ascii_alphabetic()).any(|unit| unit == "M") {
        let (minutes, months) = (text.replace('M', "min"), text.replace('M', "months"));
        return Err(format!("write `{minutes}` for minutes, or `{months}` for months"));
    }
    Ok(duration)
}

/// `may_be_never`: the setting also takes `never`.
pub(crate) fn duration(at: &Cursor<'_>, may_be_never: bool) -> Option<Millis> {
    let (text, is_number) = match &at.node?.value {
        Value::Text(text) => (text.clone(), text.parse::<u64>().is_ok()),
        Value::Integer(n) => (n.to_string(), true),
        Value::Decimal(text) => (text.clone(), true),
        Value::Flag(false) if may_be_never => {
            return at.mismatch("a duration such as `30s`", "write `never`");
        }
        _ => return at.mismatch("a duration such as `30s`", ""),
    };
    let refuse = |why: &str, hint: &str| {
        at.error(Code::BadForm, format!("{at}: `{text}` {why}"), hint);
        None
    };
    if text.starts_with('-') || NO_LIMIT.contains(&text.to_ascii_lowercase().as_str()) {
        let hint = if may_be_never {
            "write `never` for no limit"
        } else {
            "write a positive number and a unit, such as `30s`"
        };
        return refuse("is not a valid duration", hint);
    }
    // `0` in quotes means the same in every unit.
    if is_number && !matches!(&at.node?.value, Value::Text(text) if text == "0") {
        return refuse("has no unit", &format!("write `{text}s` for seconds, or `{text}min` for minutes"));
    }
    let duration = match parse_duration(&text) {
        Ok(duration) => duration,
        Err(hint) if hint.contains(", or `") => return refuse("is ambiguous", &hint),
        Err(hint) => return refuse("is not a valid duration", &hint),
    };
    if duration.subsec_nanos() % 1_000_000 != 0 {
        return refuse("is not a whole number of milliseconds", "");
    }
    let (least, most) = at.range.unwrap_or((0, CENTURY));
    match u64::try_from(duration.as_millis()) {
        Ok(ms) if (least..=most).contains(&ms) => Some(Millis(ms)),
        _ => at.out_of_range(Millis(least), Millis(most)),
    }
}
