//! Computes launch hashes. A launch hash identifies the settings from which a machine was created. A machine whose hash
//! differs from that of the current configuration is outdated, and may be replaced. The result must therefore be the
//! same on every host and in every release.

use serde_json::Value;
use sha2::{Digest, Sha256};
use std::fmt::Write;

/// The SHA-256 of the canonical text of `settings`, as 32 hex digits. It is truncated to 128 bits because machines
/// carry it as a tag, and tags are short.
pub(crate) fn launch_hash(settings: &Value) -> String {
    let mut text = String::new();
    write_canonical(settings, &mut text);
    let digest = Sha256::digest(text.as_bytes());

    let mut hex = String::new();
    for byte in &digest[..16] {
        write!(hex, "{byte:02x}").expect("a String takes every text");
    }
    hex
}

/// Appends a canonical form of `value`: sorted keys, no spaces, and a comma after every element. Keys are sorted here
/// because the order of `serde_json`'s maps depends on a Cargo feature that any crate may enable.
fn write_canonical(value: &Value, text: &mut String) {
    match value {
        Value::Object(map) => {
            let mut entries: Vec<_> = map.iter().collect();
            entries.sort_by_key(|entry| entry.0);
            text.push('{');
            for (key, value) in entries {
                text.push_str(&Value::from(key.as_str()).to_string());
                text.push(':');
                write_canonical(value, text);
                text.push(',');
            }
            text.push('}');
        }
        Value::Array(items) => {
            text.push('[');
            for item in items {
                write_canonical(item, text);
                text.push(',');
            }
            text.push(']');
        }
        scalar => text.push_str(&scalar.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_hash_is_stable_and_blind_to_the_order_of_keys_only() {
        let hash = launch_hash(&json!({"a": 1, "b": [true, null, "x"]}));
        assert_eq!(hash, "789d459d6c0115cb329e9f1ecc0c3926");
        assert_eq!(hash, launch_hash(&json!({"b": [true, null, "x"], "a": 1})));
        for other in [
            json!({"a": 1, "b": [null, true, "x"]}),
            json!({"a": 1}),
            json!({"a": "1", "b": [true, null, "x"]}),
        ] {
            assert_ne!(hash, launch_hash(&other));
        }
    }
}
