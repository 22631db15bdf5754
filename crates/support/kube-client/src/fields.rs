//! Reads the fields of objects that have no Rust type, such as NodePools.

use ostler_model::kube::quantity::{NANO, suffix};
use serde_json::Value;

/// An object's name; empty if it has none.
pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// A string without its quotes, or any other value as JSON.
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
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

    #[test]
    fn durations_that_converters_accept() {
        for (text, expected) in [
            ("0", 0),
            ("0s", 0),
            ("0h0m0s", 0),
            ("1h30m", 5400),
            ("30m1h", 5400),
            ("1.5h", 5400),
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
            assert_eq!(seconds(text), Ok(expected), "{text}");
        }
        for text in ["Never", "00", "1d", "1H", "1h 30m", "1.2.3s", ".s", "1e3s", "-0s", "1min", " 1s"] {
            assert!(seconds(text).is_err(), "{text}");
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
            assert_eq!(quantity("cpu", text), Ok(expected), "{text}");
        }
        for text in ["Gi", "1e", "1K", "1gi", "1GiB", "1 Gi", "1,5", "0x1", "-1m", "1.2.3"] {
            assert!(quantity("cpu", text).is_err(), "{text}");
        }
    }
}
