//! Hints for values in a notation that Ostler does not accept, such as `1,000`, `$0.50` and `${NAME}`.

use crate::reader::yaml::{Value, parse_plain_scalar};

/// The hint for a string where a number is expected. `None` if the string does not resemble a number.
pub(crate) fn number_hint(text: &str) -> Option<String> {
    if let Some(hint) = variable_hint(text).or_else(|| comma_hint(text)) {
        return Some(hint);
    }
    if !matches!(parse_plain_scalar(text), Value::Text(_) | Value::Null) {
        return Some("remove the quotes".to_owned());
    }

    // Try again without currencies, percent signs, and spaces or apostrophes between the digits.
    let bare = text.trim_matches(|c: char| c.is_whitespace() || "$€£¥%".contains(c));
    let bare = bare.strip_suffix("USD").or_else(|| bare.strip_suffix("EUR")).unwrap_or(bare);
    let digits: String = bare.chars().filter(|c| !c.is_whitespace() && *c != '\'').collect();
    match digits.parse::<f64>() {
        Ok(number) if number.is_finite() && number.abs() < 1e18 => Some(format!("write `{number}`")),
        _ => comma_hint(&digits),
    }
}

/// The hint for a number with a comma, such as `0,5` or `1,000`, with or without a unit. `None` for any other text.
pub(crate) fn comma_hint(text: &str) -> Option<String> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic() || c == ' ');
    let (whole, rest) = number.split_once(',')?;
    if !number.split([',', '.']).all(is_digits) {
        return None;
    }

    // The comma is a decimal point in `0,5`, separates thousands in `1,000,000`, and may be either in `1,000`.
    let grouped = text.replace(',', "");
    let decimal = text.replace('.', "").replace(',', ".");
    let may_be_decimal = is_digits(rest);
    let may_be_grouped = is_digits(whole) && whole != "0" && (rest.len() == 3 || !may_be_decimal);
    Some(match (may_be_decimal, may_be_grouped) {
        (true, true) => format!(
            "write `{decimal}` if the comma is a decimal point, or `{grouped}` if it separates thousands"
        ),
        (true, false) => format!("write `{decimal}`, with a decimal point"),
        _ => format!("write `{grouped}`, without commas"),
    })
}

/// Whether `text` consists of one or more ASCII digits.
pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The hint for a shell variable such as `${NAME}` or `$NAME`, which Ostler does not expand. `None` if there is none.
pub(crate) fn variable_hint(text: &str) -> Option<String> {
    let is_name = |rest: &str| rest.starts_with(|c: char| c.is_ascii_uppercase());
    let advice = match text.strip_prefix('$') {
        Some(rest) if rest.starts_with("HOME/") || rest.starts_with("{HOME}/") => "write `~/` in a path",
        Some(rest) if is_name(rest) => "write the value itself",
        _ if text.contains("${") => "write the value itself",
        _ => return None,
    };
    Some(format!("Ostler does not expand variables: {advice}, or run `envsubst` on the file first"))
}
