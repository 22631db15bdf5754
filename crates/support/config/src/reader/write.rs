//! Writes YAML as people do: short values on one line, without needless quotes, as in `{CPU: 1, memory: 8Gi}`.

use crate::reader::yaml::{Value, resolve};
use serde_json::Value as Json;

/// A line is at most this long, if it can be broken.
const WIDTH: usize = 110;

/// Writes the entries of an object for `ostler init`, each on lines of its own.
pub fn write_settings(text: &mut String, object: &Json, indent: usize) {
    for (key, value) in object.as_object().into_iter().flatten() {
        let line = one_line(value, portable_word);
        text.push_str(&" ".repeat(indent));
        text.push_str(&portable_word(key));
        let is_long = indent + key.len() + line.len() > WIDTH;
        if value.is_object() && (is_long || key == "pools" || key == "offerings") {
            text.push_str(":\n");
            write_settings(text, value, indent + 2);
        } else if let Some(items) = value.as_array().filter(|_| is_long) {
            text.push_str(":\n");
            text.extend(
                items
                    .iter()
                    .map(|item| format!("{}- {}\n", " ".repeat(indent), one_line(item, portable_word))),
            );
        } else {
            text.push_str(&format!(": {line}\n"));
        }
    }
}

/// A value of a scenario, on one line.
pub fn flow(value: &Json) -> String {
    one_line(value, word)
}

fn one_line(value: &Json, word: fn(&str) -> String) -> String {
    match value {
        Json::Object(map) => {
            let entry = |(key, value): (&String, &Json)| format!("{}: {}", word(key), one_line(value, word));
            format!("{{{}}}", map.iter().map(entry).collect::<Vec<_>>().join(", "))
        }
        Json::Array(items) => {
            format!("[{}]", items.iter().map(|item| one_line(item, word)).collect::<Vec<_>>().join(", "))
        }
        Json::String(text) => word(text),
        other => other.to_string(),
    }
}

/// In quotes only if it would mean something else without them.
fn word(text: &str) -> String {
    let fits = |c: char| c.is_ascii_alphanumeric() || "_-./%=:".contains(c);
    let plain = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(fits)
        && !text.ends_with(':');
    match resolve(text) {
        Value::Text(_) if plain => text.to_owned(),
        _ => Json::from(text).to_string(),
    }
}

/// Helm reads configurations too, so a word is quoted unless every parser of YAML takes it for a text.
fn portable_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic()) && text.chars().all(is_plain);
    let is_special = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"]
        .contains(&text.to_ascii_lowercase().as_str());
    if is_word && !is_special { text.to_owned() } else { Json::from(text).to_string() }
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
        assert_eq!(flow(&value), text);
    }
}
