//! Determines the type of a YAML scalar by the rules of YAML 1.1, as PyYAML does for Ray's files.

use crate::reader::yaml::Value;
use granit_parser::Tag;
use std::borrow::Cow;

/// Converts a scalar to a value. `is_plain` means that it has no quotes and is not a block.
///
/// # Errors
/// A message for the user if the scalar has an unknown tag.
pub(crate) fn parse_scalar(text: &str, is_plain: bool, tag: Option<&Tag>) -> Result<Value, String> {
    let Some(tag) = tag else {
        return Ok(if is_plain { parse_plain_scalar(text) } else { Value::Text(text.to_owned()) });
    };
    match (tag.core_suffix(), tag.parts()) {
        (Some("str"), _) | (None, ("!", "") | ("", "!")) => Ok(Value::Text(text.to_owned())),
        (Some("int" | "float" | "bool" | "null"), _) => Ok(parse_plain_scalar(text)),
        _ => Err(format!("unknown tag `{}`", tag.original())),
    }
}

/// Converts an unquoted scalar to a value. Unlike in YAML 1.1, base-60 numbers such as `1:30` remain strings.
pub(crate) fn parse_plain_scalar(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Value::Flag(true),
        "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => {
            return Value::Flag(false);
        }
        _ => {}
    }

    // Numbers may contain underscores, as in `1_000`, but not start with one.
    let digits: Cow<'_, str> = if text.contains('_') { text.replace('_', "").into() } else { text.into() };
    if text.starts_with('_') {
        return Value::Text(text.to_owned());
    }
    if let Some(integer) = parse_integer(&digits) {
        return Value::Integer(integer);
    }
    if is_decimal(&digits) { Value::Decimal(digits.into_owned()) } else { Value::Text(text.to_owned()) }
}

/// Parses a decimal, hexadecimal (`0x1F`), binary (`0b11`) or octal (`010`) integer with an optional sign.
fn parse_integer(text: &str) -> Option<i128> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let (radix, digits) = match digits.as_bytes() {
        [b'0', b'x', ..] => (16, &digits[2..]),
        [b'0', b'b', ..] => (2, &digits[2..]),
        [b'0', _, ..] => (8, &digits[1..]),
        _ => (10, digits),
    };
    if digits.starts_with(['+', '-']) {
        return None;
    }

    let all_digits = !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix));
    let value = match i128::from_str_radix(digits, radix) {
        Ok(value) => value,
        // Saturate on overflow, so that the error message says "out of range" instead of "not a number".
        Err(_) if all_digits => i128::MAX,
        Err(_) => return None,
    };
    Some(if negative { -value } else { value })
}

/// Whether `text` is a float in YAML 1.1. It needs a decimal point, and an exponent needs a sign: `1.5e+3`, not `1e3`.
fn is_decimal(text: &str) -> bool {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    if matches!(unsigned, ".inf" | ".Inf" | ".INF" | ".nan" | ".NaN" | ".NAN") {
        return true;
    }

    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (unsigned, None),
    };
    let Some((whole, fraction)) = mantissa.split_once('.') else { return false };
    has_only_digits(whole)
        && has_only_digits(fraction)
        && !(whole.is_empty() && fraction.is_empty())
        && exponent.is_none_or(is_signed_integer)
}

fn is_signed_integer(text: &str) -> bool {
    text.strip_prefix(['-', '+']).is_some_and(|digits| !digits.is_empty() && has_only_digits(digits))
}

fn has_only_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_scalars_mean_what_they_mean_to_python() {
        let cases = [
            ("", "Null"),
            ("~", "Null"),
            ("yes", "Flag(true)"),
            ("Off", "Flag(false)"),
            ("y", "Text(\"y\")"),
            ("12", "Integer(12)"),
            ("-1_000", "Integer(-1000)"),
            ("010", "Integer(8)"),
            ("0x1F", "Integer(31)"),
            ("0b11", "Integer(3)"),
            ("08", "Text(\"08\")"),
            ("1e3", "Text(\"1e3\")"),
            ("1.5e+3", "Decimal(\"1.5e+3\")"),
            ("1.5", "Decimal(\"1.5\")"),
            (".5", "Decimal(\".5\")"),
            ("5.", "Decimal(\"5.\")"),
            (".", "Text(\".\")"),
            (".nan", "Decimal(\".nan\")"),
            ("-.inf", "Decimal(\"-.inf\")"),
            ("1:30", "Text(\"1:30\")"),
            ("1.2.3", "Text(\"1.2.3\")"),
            ("-", "Text(\"-\")"),
            ("+", "Text(\"+\")"),
            ("0x", "Text(\"0x\")"),
            ("0x-1", "Text(\"0x-1\")"),
            ("_1", "Text(\"_1\")"),
            ("30s", "Text(\"30s\")"),
        ];
        for (text, expected) in cases {
            assert_eq!(format!("{:?}", parse_plain_scalar(text)), expected, "{text}");
        }
    }
}
