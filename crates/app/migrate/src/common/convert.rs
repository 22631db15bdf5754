//! The result and error types of the converters behind `ostler init`, and helpers that translate Kubernetes values
//! (taints, durations, fractions) into the notation of `ostler.yaml`.

use ostler_kube_client::fields::{name, text};
use ostler_model::kube::duration;
use serde_json::Value;

/// A configuration that was made from Kubernetes objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Converted {
    /// The text of `ostler.yaml`, which has the notes as comments.
    pub text: String,
    /// One message for each setting that was left out or only approximated.
    pub notes: Vec<String>,
}

impl Converted {
    /// Assembles the file from its header comment, the notes as comments, and the YAML of the settings.
    pub fn new(header: &str, notes: &[String], settings: &str) -> Self {
        // Notes contain object names. A line break in a name would end the YAML comment.
        let is_break = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
        let notes: Vec<String> = notes.iter().map(|note| note.replace(is_break, " ")).collect();
        let title = if notes.is_empty() { "" } else { "#\n# Not converted, or not exactly:\n" };
        let list: String = notes.iter().flat_map(|note| ["# - ", note, "\n"]).collect();
        Self { text: [header, title, &list, settings].concat(), notes }
    }
}

/// The error for a Kubernetes object that cannot be converted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidObject {
    /// The index of the object in the converter's input.
    pub object: usize,
    /// The invalid field, as a JSON pointer.
    pub field: String,
    /// A message that names the object, the field and the problem.
    pub message: String,
}

impl InvalidObject {
    /// `problem` is a phrase that follows the field's name, such as "must be a list".
    pub fn new(index: usize, object: &Value, field: &str, problem: &str) -> Self {
        let kind = object["kind"].as_str().unwrap_or("object");
        let path = field.trim_start_matches('/').replace('/', ".").replace("~1", "/");
        let subject = format!("{kind} {}", name(object));
        let message = format!("{}: {path} {problem}", subject.trim_end());
        Self { object: index, field: field.to_owned(), message }
    }
}

/// Formats a taint from a Kubernetes object as `KEY=VALUE:Effect`, or as `KEY:Effect` if it has no value.
pub fn taint_text(taint: &Value) -> String {
    let field = |key: &str| if taint[key].is_null() { String::new() } else { text(&taint[key]) };
    let value = if field("value").is_empty() { String::new() } else { format!("={}", field("value")) };
    format!("{}{value}:{}", field("key"), field("effect"))
}

/// Converts text to a JSON number if it is a whole number, and otherwise to a JSON string.
pub fn number(text: &str) -> Value {
    text.parse::<u64>().map_or_else(|_| text.into(), Value::from)
}

/// Parses a Go duration, such as `1h30m`, and rounds it up to whole seconds.
///
/// # Errors
/// The duration is invalid or ambiguous. The message is a phrase that follows the name of the field.
pub fn parse_seconds(text: &str) -> Result<u64, String> {
    if let Some(nanos) = duration::parse_nanos(text) {
        return Ok(u64::try_from(nanos.div_ceil(1_000_000_000)).unwrap_or(u64::MAX));
    }

    let unit = text.trim_matches(|c: char| c.is_ascii_digit() || c == '.');
    Err(match unit {
        "" if !text.is_empty() => {
            format!("is `{text}`, which may mean `{text}s` or `{text}m`; write the unit")
        }
        "M" => {
            format!("is `{text}`, which may mean minutes or months; write `m` for minutes, or `h` for hours")
        }
        _ => format!("is `{text}`, which is not a duration such as `30s`, `10m` or `720h`"),
    })
}

/// Parses a fraction such as `0.5`, and rounds it down to a whole percentage.
///
/// # Errors
/// The text is not a number from 0 to 1. The message is a phrase that follows the name of the field.
pub fn parse_percent(text: &str) -> Result<u64, String> {
    match text.parse::<f64>() {
        // The small addend corrects floating-point error: 0.29 * 100 is slightly less than 29.
        Ok(share @ 0.0..=1.0) => Ok((share * 100.0 + 1e-9) as u64),
        _ => Err(format!("is `{text}`, but must be a share from 0 to 1, such as `0.5` for 50%")),
    }
}

/// Formats a duration for `ostler.yaml` in the largest unit that divides it: 7200 is `2h`, and 5400 is `90min`.
pub fn format_duration(seconds: u64) -> Value {
    let units = [(3600, "h"), (60, "min")];
    let (size, unit) =
        units.into_iter().find(|(size, _)| seconds > 0 && seconds.is_multiple_of(*size)).unwrap_or((1, "s"));
    format!("{}{unit}", seconds / size).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::kube::quantity::parse_amount;

    #[test]
    fn ambiguous_values_are_refused_with_both_readings() {
        assert_eq!(
            [parse_amount("cpu", "1k"), parse_amount("memory", "1.5Mi"), parse_amount("memory", "0")],
            [Ok(1e3), Ok(1_572_864.0), Ok(0.0)]
        );
        for (text, one, other) in
            [("16", "16 bytes", "16Gi"), ("500m", "0.5 bytes", "500Mi"), ("16GB", "`16G`", "`16Gi`")]
        {
            let error = parse_amount("memory", text).expect_err(text);
            assert!(error.contains(one) && error.contains(other), "{error}");
        }
        assert!(["", "-1", "NaN", "inf", "4 cores"].iter().all(|text| parse_amount("cpu", text).is_err()));

        assert_eq!(
            ["1h30m", "0s", "0", "1.5h", "720h0m0s"].map(parse_seconds),
            [5400, 0, 0, 5400, 2_592_000].map(Ok)
        );
        assert!(parse_seconds("5M").expect_err("two readings").contains("minutes or months"));
        assert!(parse_seconds("30").expect_err("two readings").contains("`30s` or `30m`"));
        assert!(["", "h", "30d", "1h30", "-1h", "Never"].iter().all(|text| parse_seconds(text).is_err()));
    }

    #[test]
    fn durations_that_converters_accept() {
        for (text, expected) in [
            ("0", 0),
            ("0s", 0),
            ("0h0m0s", 0),
            ("1h30m", 5400),
            ("30m1h", 5400),
            ("1.5h", 5400),
            ("1.1h", 3960),
            (".5m", 30),
            ("5.s", 5),
            ("010m", 600),
            ("720h0m0s", 2_592_000),
            ("1ms", 1),
            ("0.0001ms", 1),
            ("1500ms", 2),
            ("500ms500ms", 1),
            ("2m0.5s", 121),
            ("2562047h47m16s", 9_223_372_036),
            ("1000000000000h", 3_600_000_000_000_000),
            ("99999999999999999999999999h", u64::MAX),
        ] {
            assert_eq!(parse_seconds(text), Ok(expected), "{text}");
        }
        for text in ["Never", "00", "1d", "1H", "1h 30m", "1.2.3s", ".s", "1e3s", "-0s", "1min", " 1s"] {
            assert!(parse_seconds(text).is_err(), "{text}");
        }
    }

    #[test]
    fn quantities_that_converters_accept() {
        for (text, expected) in [
            ("0", 0.0),
            ("-0", 0.0),
            ("0m", 0.0),
            ("+4", 4.0),
            ("1.14", 1.14),
            (".5", 0.5),
            ("5.", 5.0),
            ("500m", 0.5),
            ("1e3", 1e3),
            ("1E3", 1e3),
            ("12e-3", 0.012),
            ("1e3k", 1e6),
            ("0.5Gi", 536_870_912.0),
            ("2G", 2e9),
            ("34359738369", 34_359_738_369.0),
            ("1Ei", 1_152_921_504_606_846_976.0),
            ("100E", 1e20),
        ] {
            assert_eq!(parse_amount("cpu", text), Ok(expected), "{text}");
        }
        for text in ["Gi", "1e", "1K", "1gi", "1GiB", "1 Gi", "1,5", "0x1", "-1m", "1.2.3"] {
            assert!(parse_amount("cpu", text).is_err(), "{text}");
        }
    }
}
