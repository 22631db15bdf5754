//! Numbers as people write them elsewhere, and what to write instead.

/// What to do about a text that stands where a number belongs; `None` if it does not look like one.
pub(crate) fn number_hint(text: &str) -> Option<String> {
    if let Some(hint) = variable_hint(text).or_else(|| comma_hint(text)) {
        return Some(hint);
    }
    if !matches!(
        crate::reader::yaml::resolve(text),
        crate::reader::yaml::Value::Text(_) | crate::reader::yaml::Value::Null
    ) {
        return Some("remove the quotes".to_owned());
    }
    let bare = text.trim_matches(|c: char| c.is_whitespace() || "$€£¥%".contains(c));
    let bare = bare.strip_suffix("USD").or_else(|| bare.strip_suffix("EUR")).unwrap_or(bare);
    let digits: String = bare.chars().filter(|c| !c.is_whitespace() && *c != '\'').collect();
    let number = digits.parse::<f64>().ok().filter(|number| number.is_finite() && number.abs() < 1e18);
    number.map(|number| format!("write `{number}`")).or_else(|| comma_hint(&digits))
}

/// For `0,5` and `1,000`, with or without a unit.
pub(crate) fn comma_hint(text: &str) -> Option<String> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic() || c == ' ');
    let (whole, rest) = number.split_once(',')?;
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if !number.split([',', '.']).all(is_digits) {
        return None;
    }
    let (grouped, decimal) = (text.replace(',', ""), text.replace('.', "").replace(',', "."));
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

/// For `${NAME}` and `$NAME`, which only a shell would replace.
pub(crate) fn variable_hint(text: &str) -> Option<String> {
    let is_name = |rest: &str| rest.starts_with(|c: char| c.is_ascii_uppercase());
    let instead = match text.strip_prefix('$') {
        Some(rest) if rest.starts_with("HOME/") || rest.starts_with("{HOME}/") => "write `~/` in a path",
        Some(rest) if is_name(rest) => "write the value itself",
        _ if text.contains("${") => "write the value itself",
        _ => return None,
    };
    Some(format!("Ostler does not expand variables: {instead}, or run `envsubst` on the file first"))
}
