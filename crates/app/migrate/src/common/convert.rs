//! What the converters of `ostler init` share: their results, and how they write values.

use ostler_kube_client::fields::{name, text};
use serde_json::Value;

/// A configuration that was made from Kubernetes objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Converted {
    /// The text of `ostler.yaml`, which has the notes as comments.
    pub text: String,
    /// What was not converted, or not exactly.
    pub notes: Vec<String>,
}

impl Converted {
    /// Puts the notes between the comments at the top and the settings.
    pub fn new(header: &str, notes: &[String], settings: &str) -> Self {
        // A name with a line break must not end its comment.
        let is_break = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
        let notes: Vec<String> = notes.iter().map(|note| note.replace(is_break, " ")).collect();
        let title = if notes.is_empty() { "" } else { "#\n# Not converted, or not exactly:\n" };
        let list: String = notes.iter().flat_map(|note| ["# - ", note, "\n"]).collect();
        Self { text: [header, title, &list, settings].concat(), notes }
    }
}

/// An object that cannot be converted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid {
    /// Its place among the objects that the converter was given.
    pub object: usize,
    /// The field, as a JSON pointer.
    pub field: String,
    /// The object, the field and what is wrong with it.
    pub message: String,
}

impl Invalid {
    /// `problem` continues a sentence that begins with the field's name.
    pub fn new((object, value): (usize, &Value), field: &str, problem: &str) -> Self {
        let kind = value["kind"].as_str().unwrap_or("object");
        let path = field.trim_start_matches('/').replace('/', ".").replace("~1", "/");
        let subject = format!("{kind} {}", name(value));
        Self { object, field: field.to_owned(), message: format!("{}: {path} {problem}", subject.trim_end()) }
    }
}

/// `KEY=VALUE:Effect`, from a taint in an object.
pub fn taint_text(taint: &Value) -> String {
    let field = |key: &str| if taint[key].is_null() { String::new() } else { text(&taint[key]) };
    let value = if field("value").is_empty() { String::new() } else { format!("={}", field("value")) };
    format!("{}{value}:{}", field("key"), field("effect"))
}

/// A whole number is written without quotes.
pub fn number(text: &str) -> Value {
    text.parse::<u64>().map_or_else(|_| text.into(), Value::from)
}

/// Reads a share such as `0.5`, and rounds it down to percent.
///
/// # Errors
/// It is invalid. The text continues a sentence that begins with the name of the field.
pub fn percent(text: &str) -> Result<u64, String> {
    match text.parse::<f64>() {
        Ok(share @ 0.0..=1.0) => Ok((share * 100.0 + 1e-9) as u64),
        _ => Err(format!("is `{text}`, but must be a share from 0 to 1, such as `0.5` for 50%")),
    }
}

/// A duration as `ostler.yaml` has it, in its largest whole unit.
pub fn duration(seconds: u64) -> Value {
    let units = [(3600, "h"), (60, "min")];
    let (size, unit) =
        units.into_iter().find(|(size, _)| seconds > 0 && seconds.is_multiple_of(*size)).unwrap_or((1, "s"));
    format!("{}{unit}", seconds / size).into()
}
