//! What the converters of `ostler init` share: their results, and how Kubernetes writes amounts and durations.

use ostler_model::kube::quantity::{NANO, suffix};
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

/// An object's name; empty if it has none.
pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// A string without its quotes, or any other value as JSON.
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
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

/// Reads an amount of a resource: `4`, `500m`, `16Gi`.
///
/// # Errors
/// It is invalid or ambiguous. The text continues a sentence that begins with the name of the field.
pub fn quantity(resource: &str, text: &str) -> Result<f64, String> {
    const MIB: f64 = 1024.0 * 1024.0;
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[digits.len()..];
    let factor = suffix(unit).map(|nanos| nanos as f64 / NANO as f64);
    let amount = digits.parse::<f64>().ok().filter(|amount| amount.is_finite() && *amount >= 0.0);
    let is_bytes = matches!(resource, "memory" | "ephemeral-storage");
    match (amount, factor, unit.strip_suffix('B').filter(|prefix| matches!(*prefix, "M" | "G" | "T"))) {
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

/// Reads a duration as Go writes it, such as `1h30m`, and rounds it up to seconds.
///
/// # Errors
/// It is invalid or ambiguous. The text continues a sentence that begins with the name of the field.
pub fn seconds(text: &str) -> Result<u64, String> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let numbers = text.split(|c| !is_number(c)).filter(|part| !part.is_empty());
    let units: Vec<&str> = text.split(is_number).filter(|part| !part.is_empty()).collect();
    let part = |(number, unit): (&str, &&str)| {
        let (_, factor) = [("ms", 0.001), ("s", 1.0), ("m", 60.0), ("h", 3600.0)]
            .into_iter()
            .find(|(name, _)| name == unit)?;
        Some(number.parse::<f64>().ok()? * factor)
    };
    let is_whole = text.starts_with(is_number) && !text.ends_with(is_number);
    match (numbers.zip(&units).map(part).sum::<Option<f64>>().filter(|_| is_whole || text == "0"), &units[..])
    {
        (Some(total), _) => Ok(total.ceil() as u64),
        (None, []) if !text.is_empty() => {
            Err(format!("is `{text}`, which may mean `{text}s` or `{text}m`; write the unit"))
        }
        (None, ["M"]) => Err(format!(
            "is `{text}`, which may mean minutes or months; write `m` for minutes, or `h` for hours"
        )),
        (None, _) => Err(format!("is `{text}`, which is not a duration such as `30s`, `10m` or `720h`")),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_values_are_refused_with_both_readings() {
        assert_eq!(
            [quantity("cpu", "1k"), quantity("memory", "1.5Mi"), quantity("memory", "0")],
            [Ok(1e3), Ok(1_572_864.0), Ok(0.0)]
        );
        for (text, one, other) in
            [("16", "16 bytes", "16Gi"), ("500m", "0.5 bytes", "500Mi"), ("16GB", "`16G`", "`16Gi`")]
        {
            let error = quantity("memory", text).expect_err(text);
            assert!(error.contains(one) && error.contains(other), "{error}");
        }
        assert!(["", "-1", "NaN", "inf", "4 cores"].iter().all(|text| quantity("cpu", text).is_err()));

        assert_eq!(
            ["1h30m", "0s", "0", "1.5h", "720h0m0s"].map(seconds),
            [5400, 0, 0, 5400, 2_592_000].map(Ok)
        );
        assert!(seconds("5M").expect_err("two readings").contains("minutes or months"));
        assert!(seconds("30").expect_err("two readings").contains("`30s` or `30m`"));
        assert!(["", "h", "30d", "1h30", "-1h", "Never"].iter().all(|text| seconds(text).is_err()));
    }
}
