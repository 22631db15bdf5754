//! Parses durations in Go's format, such as `600s`, `1h30m` or `1.5h`, which Kubernetes and its autoscalers use.

use super::quantity::{self, NANO};
use crate::time::Millis;

/// Parses a duration and rounds it down to milliseconds. Returns `None` if it is invalid, negative or too long.
pub fn parse_millis(text: &str) -> Option<Millis> {
    u64::try_from(parse_nanos(text)? / 1_000_000).ok().map(Millis)
}

/// Parses a duration into nanoseconds. Returns `None` if it is invalid or negative.
pub fn parse_nanos(text: &str) -> Option<u128> {
    if text == "0" {
        return Some(0);
    }
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest.is_empty() {
        return None;
    }

    let is_in_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut total = 0u128;
    while !rest.is_empty() {
        let (number, after_number) = rest.split_at(rest.find(|c| !is_in_number(c))?);
        let (unit, after_unit) =
            after_number.split_at(after_number.find(is_in_number).unwrap_or(after_number.len()));

        // The number is in billionths, which is nanoseconds if the unit is a second.
        let number = quantity::parse_nanos(number).ok()?;
        let part = match unit {
            "h" => number * 3600,
            "m" => number * 60,
            "s" => number,
            "ms" => number / 1000,
            "us" | "µs" | "μs" => number / 1_000_000,
            "ns" => number / NANO,
            _ => return None,
        };
        total = total.saturating_add(part.unsigned_abs());
        rest = after_unit;
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_of_time() {
        let cases = [
            ("600s", 600_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            ("10ms", 10),
            ("0", 0),
            ("+5s", 5000),
            ("2500us", 2),
            ("1000000000ns", 1000),
            ("2m0.5s", 120_500),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_millis(text), Some(Millis(expected)), "{text}");
        }
        for text in ["", "5", "true", "-5s", "5d", "s", "5s5"] {
            assert_eq!(parse_millis(text), None, "{text}");
        }
    }
}
