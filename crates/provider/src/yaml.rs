//! Writes configurations for `ostler init` as people do: short values on one line, without needless quotes.

use serde_json::Value;

/// A line is at most this long, if it can be broken.
const WIDTH: usize = 110;

/// Writes the entries of an object, each on lines of its own.
pub fn write(text: &mut String, object: &Value, indent: usize) {
    for (key, value) in object.as_object().into_iter().flatten() {
        let line = flow(value);
        text.push_str(&" ".repeat(indent));
        text.push_str(&scalar(key));
        let is_long = indent + key.len() + line.len() > WIDTH;
        if value.is_object() && (is_long || key == "pools" || key == "offerings") {
            text.push_str(":\n");
            write(text, value, indent + 2);
        } else if let Some(items) = value.as_array().filter(|_| is_long) {
            text.push_str(":\n");
            text.extend(items.iter().map(|item| format!("{}- {}\n", " ".repeat(indent), flow(item))));
        } else {
            text.push_str(&format!(": {line}\n"));
        }
    }
}

fn flow(value: &Value) -> String {
    match value {
        Value::Object(object) => {
            let entries: Vec<_> =
                object.iter().map(|(key, value)| format!("{}: {}", scalar(key), flow(value))).collect();
            format!("{{{}}}", entries.join(", "))
        }
        Value::Array(values) => format!("[{}]", values.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::String(text) => scalar(text),
        other => other.to_string(),
    }
}

/// Quoted, unless it can only be read as a text.
fn scalar(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic()) && text.chars().all(is_plain);
    let is_special = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"]
        .contains(&text.to_ascii_lowercase().as_str());
    if is_word && !is_special { text.to_owned() } else { Value::from(text).to_string() }
}
