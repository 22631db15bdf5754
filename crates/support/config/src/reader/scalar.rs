//! What a scalar of YAML 1.1 means.

use crate::reader::yaml::Value;
use granit_parser::Tag;
use std::borrow::Cow;

/// What a scalar means. `Err`: what is wrong with its tag.
pub(crate) fn scalar(text: &str, plain: bool, tag: Option<&Tag>) -> Result<Value, String> {
    let Some(tag) = tag else {
        return Ok(if plain { resolve(text) } else { Value::Text(text.to_owned()) });
    };
    match (tag.core_suffix(), tag.parts()) {
        (Some("str"), _) | (None, ("!", "") | ("", "!")) => Ok(Value::Text(text.to_owned())),
        (Some("int" | "float" | "bool" | "null"), _) => Ok(resolve(text)),
        _ => Err(format!("unknown tag `{}`", tag.original())),
    }
}

/// What a plain scalar means to YAML 1.1, without its base-60 numbers (`1:30`), which stay texts.
pub(crate) fn resolve(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Value::Flag(true),
        "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => {
            return Value::Flag(false);
        }
        _ => {}
    }
    let digits: Cow<'_, str> = if text.contains('_') { text.replace('_', "").into() } else { text.into() };
    if text.starts_with('_') {
        return Value::Text(text.to_owned());
    }
    if let Some(integer) = integer(&digits) {
        return Value::Integer(integer);
    }
    if is_decimal(&digits) { Value::Decimal(digits.into_owned()) } else { Value::Text(text.to_owned()) }
}

fn integer(text: &str) -> Option<i128> {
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
    // More than 128 bits is out of every range; it stays a number, so that the message says so.
    let all_digits = !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix));
    let value = i128::from_str_radix(digits, radix).ok().or(all_digits.then_some(i128::MAX))?;
    Some(if negative { -value } else { value })
}

fn is_decimal(text: &str) -> bool {
    let body = text.strip_prefix(['-', '+']).unwrap_or(text);
    if matches!(body, ".inf" | ".Inf" | ".INF" | ".nan" | ".NaN" | ".NAN") {
        return true;
    }
    let (number, exponent) = body.split_once(['e', 'E']).map_or((body, None), |(n, e)| (n, Some(e)));
    let Some((whole, fraction)) = number.split_once('.') else { return false };
    let numeric = |s: &str| s.bytes().all(|b| b.is_ascii_digit());
    let signed =
        |e: &str| e.strip_prefix(['-', '+']).is_some_and(|digits| !digits.is_empty() && numeric(digits));
    numeric(whole)
        && numeric(fraction)
        && !(whole.is_empty() && fraction.is_empty())
        && exponent.is_none_or(signed)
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
            assert_eq!(format!("{:?}", resolve(text)), expected, "{text}");
        }
    }
}
