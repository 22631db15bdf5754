//! Writes JSON values as readable YAML: short values on one line and without needless quotes, as in `{CPU: 1, memory:
//! 8Gi}`. Used for generated configurations, and for generated scenarios (input files of the simulator).

use crate::reader::yaml::{Value, parse_plain_scalar};
use serde_json::Value as Json;

/// An object or a list is split over several lines if it would be wider than this.
const MAX_WIDTH: usize = 110;

/// Appends the entries of `object` to `text`, each on a new line that is indented by `indent` spaces. Used by
/// `ostler init`.
pub fn write_settings(text: &mut String, object: &Json, indent: usize) {
    for (key, value) in object.as_object().into_iter().flatten() {
        let line = format_inline(value, quote_for_any_parser);
        text.push_str(&" ".repeat(indent));
        text.push_str(&quote_for_any_parser(key));

        let is_long = indent + key.len() + line.len() > MAX_WIDTH;
        // `pools` and `offerings` always get a line for each entry, however short they are.
        if value.is_object() && (is_long || key == "pools" || key == "offerings") {
            text.push_str(":\n");
            write_settings(text, value, indent + 2);
        } else if is_long && let Some(items) = value.as_array() {
            text.push_str(":\n");
            for item in items {
                text.push_str(&format!(
                    "{}- {}\n",
                    " ".repeat(indent),
                    format_inline(item, quote_for_any_parser)
                ));
            }
        } else {
            text.push_str(&format!(": {line}\n"));
        }
    }
}

/// Formats a value for a scenario file, on one line in YAML's flow style.
pub fn to_flow_yaml(value: &Json) -> String {
    format_inline(value, quote_if_needed)
}

/// Formats a value in flow style. `quote` formats each key and string.
fn format_inline(value: &Json, quote: fn(&str) -> String) -> String {
    match value {
        Json::Object(map) => {
            let entries: Vec<String> = map
                .iter()
                .map(|(key, value)| format!("{}: {}", quote(key), format_inline(value, quote)))
                .collect();
            format!("{{{}}}", entries.join(", "))
        }
        Json::Array(items) => {
            let items: Vec<String> = items.iter().map(|item| format_inline(item, quote)).collect();
            format!("[{}]", items.join(", "))
        }
        Json::String(text) => quote(text),
        other => other.to_string(),
    }
}

/// Quotes a string if it has special characters, or if Ostler would otherwise read it as another type, as with `yes`.
fn quote_if_needed(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "_-./%=:".contains(c);
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(is_safe)
        && !text.ends_with(':');
    match parse_plain_scalar(text) {
        Value::Text(_) if is_plain => text.to_owned(),
        _ => Json::from(text).to_string(),
    }
}

/// Quotes a string unless every YAML parser reads it as a string. Helm parses configurations too, with its own rules.
fn quote_for_any_parser(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic()) && text.chars().all(is_safe);
    let is_keyword = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"]
        .contains(&text.to_ascii_lowercase().as_str());
    if is_plain && !is_keyword { text.to_owned() } else { Json::from(text).to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_read_as_people_write_them() {
        let value =
            json!({ "cpu": "500m", "gpu": 1, "zones": ["a", "b: c", "yes", "010", ""], "price": 0.5 });
        let text = r#"{cpu: 500m, gpu: 1, price: 0.5, zones: [a, "b: c", "yes", "010", ""]}"#;
        assert_eq!(to_flow_yaml(&value), text);
    }
}
