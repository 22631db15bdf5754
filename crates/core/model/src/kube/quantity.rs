//! Parses Kubernetes quantities, such as `500m` or `16Gi`. Like the API server, it rounds up to whole billionths.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The largest quantity that Kubernetes represents, in whole units. Larger quantities are capped to it.
const UNITS_MAX: i128 = i64::MAX as i128;
/// Billionths in one unit.
pub const NANO: i128 = 1_000_000_000;
/// Numbers with more digits are rejected. Further digits could not change the value, but could cause an overflow.
const DIGITS_MAX: usize = 60;
/// The significant digits that are used. They cover every amount up to [`UNITS_MAX`], and can still be multiplied by
/// 2⁶⁰ (`Ei`) in an `i128`.
const DIGITS_KEPT: usize = 19;

/// Parses a quantity into billionths of a unit.
///
/// # Errors
/// Returns a message if the text is not a quantity.
pub fn parse_nanos(text: &str) -> Result<i128, String> {
    let invalid = || format!("{text:?} is not an amount");
    let (negative, rest) = match text.as_bytes().first() {
        Some(b'-') => (true, &text[1..]),
        Some(b'+') => (false, &text[1..]),
        _ => (false, text),
    };
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
    let (number, suffix) = rest.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = whole.len() + fraction.len();
    if digits == 0 || digits > DIGITS_MAX || fraction.contains('.') {
        return Err(invalid());
    }
    let value = apply_scale(whole, fraction, parse_scale(suffix).ok_or_else(invalid)?);
    Ok(if negative { -value } else { value })
}

/// The factor of a suffix such as `Gi`, in billionths, for callers that parse the number themselves.
pub fn suffix_factor(text: &str) -> Option<i128> {
    parse_scale(text).map(|scale| apply_scale("1", "", scale))
}

/// Parses an amount from a user's configuration, such as `4`, `500m` or `16Gi`, into units.
///
/// # Errors
/// Returns a message if the amount is invalid or ambiguous. The message is meant to follow the name of the field.
pub fn parse_amount(resource: &str, text: &str) -> Result<f64, String> {
    const MIB: f64 = 1024.0 * 1024.0;
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[digits.len()..];
    let factor = suffix_factor(unit).map(in_units);
    let amount = parse_nanos(digits).ok().filter(|&nanos| nanos >= 0).map(in_units);
    let is_bytes = matches!(resource, "memory" | "ephemeral-storage");
    // Kubernetes has no suffixes `MB`, `GB` or `TB`, but users often write them.
    let byte_prefix = unit.strip_suffix('B').filter(|prefix| matches!(*prefix, "M" | "G" | "T"));
    match (amount, factor, byte_prefix) {
        // Less than 1 MiB of memory or storage is almost always a missing unit, or `m` written for `Mi`.
        (Some(amount), Some(factor), _) if is_bytes && amount > 0.0 && amount * factor < MIB => {
            let meant = if unit == "m" { "Mi" } else { "Gi" };
            let bytes = amount * factor;
            Err(format!(
                "is `{text}`, which is {bytes} bytes in Kubernetes, but may mean {digits}{meant}; write the unit"
            ))
        }
        (Some(amount), Some(factor), _) => Ok(amount * factor),
        (Some(_), None, Some(prefix)) => Err(format!(
            "is `{text}`, which may mean `{digits}{prefix}` (powers of 1000) or `{digits}{prefix}i` (powers of 1024); write one of them"
        )),
        _ => Err(format!("is `{text}`, which is not a quantity such as `4`, `500m` or `16Gi`")),
    }
}

/// Converts billionths to units.
fn in_units(nanos: i128) -> f64 {
    // A float holds a large whole number exactly, but not a billion times that number.
    if nanos % NANO == 0 { (nanos / NANO) as f64 } else { nanos as f64 / NANO as f64 }
}

/// The factor of a suffix, as the exponent of a power of two or of ten.
#[derive(Clone, Copy)]
enum Scale {
    Two(u32),
    Ten(i32),
}

fn parse_scale(suffix: &str) -> Option<Scale> {
    Some(match suffix {
        "" => Scale::Ten(0),
        "n" => Scale::Ten(-9),
        "u" => Scale::Ten(-6),
        "m" => Scale::Ten(-3),
        "k" => Scale::Ten(3),
        "M" => Scale::Ten(6),
        "G" => Scale::Ten(9),
        "T" => Scale::Ten(12),
        "P" => Scale::Ten(15),
        "E" => Scale::Ten(18),
        "Ki" => Scale::Two(10),
        "Mi" => Scale::Two(20),
        "Gi" => Scale::Two(30),
        "Ti" => Scale::Two(40),
        "Pi" => Scale::Two(50),
        "Ei" => Scale::Two(60),
        _ => Scale::Ten(suffix.strip_prefix(['e', 'E'])?.parse().ok()?),
    })
}

/// Multiplies `whole.fraction` by the scale. The result is in billionths, rounded up, and capped at [`UNITS_MAX`]
/// units.
fn apply_scale(whole: &str, fraction: &str, scale: Scale) -> i128 {
    // Adding 9 to the decimal exponent converts units to billionths.
    let (mut decimal_exponent, binary_exponent) = match scale {
        Scale::Ten(exponent) => (exponent.clamp(-200, 200) + 9, 0),
        Scale::Two(exponent) => (9, exponent),
    };

    // Read the significant digits as an integer, and move the decimal point into the exponent.
    let digits: Vec<u8> = whole
        .bytes()
        .chain(fraction.bytes())
        .map(|byte| byte - b'0')
        .skip_while(|&digit| digit == 0)
        .collect();
    let (kept, cut) = digits.split_at(digits.len().min(DIGITS_KEPT));
    decimal_exponent += cut.len() as i32 - fraction.len() as i32; // Both lengths are at most DIGITS_MAX.
    let mut has_remainder = cut.iter().any(|&digit| digit != 0);
    let mut value =
        kept.iter().fold(0i128, |value, &digit| value * 10 + i128::from(digit)) << binary_exponent;

    // Apply the decimal exponent. Only one of the two loops runs.
    for _ in 0..decimal_exponent.max(0) {
        value = value.saturating_mul(10);
    }
    for _ in decimal_exponent..0 {
        has_remainder |= value % 10 != 0;
        value /= 10;
    }

    // Round up if any non-zero digit was dropped.
    if has_remainder {
        value = value.saturating_add(1);
    }
    value.min(UNITS_MAX * NANO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_suffix() {
        let cases = [
            ("0", 0),
            ("1", NANO),
            ("+2", 2 * NANO),
            ("-2", -2 * NANO),
            ("100m", NANO / 10),
            ("1n", 1),
            ("1u", 1000),
            ("0.1n", 1),
            ("1.5", 1_500_000_000),
            (".5", 500_000_000),
            ("5.", 5 * NANO),
            ("1k", 1000 * NANO),
            ("1Ki", 1024 * NANO),
            ("1.5Gi", 1_610_612_736 * NANO),
            ("0.1Ki", 102_400_000_000),
            ("1M", 1_000_000 * NANO),
            ("1Mi", 1_048_576 * NANO),
            ("2G", 2_000_000_000 * NANO),
            ("1T", 1_000_000_000_000 * NANO),
            ("1Ti", 1_099_511_627_776 * NANO),
            ("1P", 1_000_000_000_000_000 * NANO),
            ("1Pi", 1_125_899_906_842_624 * NANO),
            ("1E", 1_000_000_000_000_000_000 * NANO),
            ("1Ei", 1_152_921_504_606_846_976 * NANO),
            ("1e3", 1000 * NANO),
            ("1E3", 1000 * NANO),
            ("12e-3", 12_000_000),
            ("1e-300", 1),
            ("100E", UNITS_MAX * NANO),
            ("1e300", UNITS_MAX * NANO),
            ("99999999999999999999999999", UNITS_MAX * NANO),
            ("0.00000000000000000000000001", 1),
            ("1.0000000000000000000000000", NANO),
            ("1.0000000000000000000000001", NANO + 1),
            ("9007199254740993123", 9_007_199_254_740_993_123 * NANO),
        ];
        for (text, value) in cases {
            assert_eq!(parse_nanos(text), Ok(value), "{text}");
        }
    }
}
