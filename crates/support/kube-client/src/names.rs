//! Converts Ostler's identifiers and settings to valid Kubernetes names, annotations and taints.

use k8s_openapi::api::core::v1::Taint;
use ostler_model::kube::label_value;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// The maximum length of a DNS label. The name of a machine's object may become a host name.
const NAME_LENGTH_MAX: usize = 63;

/// The name of the object that is created for a launch token, the idempotency key of a machine's launch. Dots become
/// hyphens. If the result is not a valid DNS label, it is shortened and gets a hash of the token, so that it stays
/// unique.
pub fn object_name(token: &str) -> String {
    let name = token.replace('.', "-");
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.len() <= NAME_LENGTH_MAX && name.chars().all(is_allowed) && has_alphanumeric_ends(&name) {
        return name;
    }

    let hash: String = Sha256::digest(token).iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    let name: String = name.to_ascii_lowercase().chars().filter(|c| is_allowed(*c)).take(40).collect();
    match name.trim_matches('-') {
        "" => format!("ostler-{hash}"),
        name => format!("{name}-{hash}"),
    }
}

/// Whether a text is a valid label value and is not empty.
pub fn is_label_value(text: &str) -> bool {
    !text.is_empty() && label_value(text) == text
}

/// Converts machine tags to annotations. A key with a domain prefix is kept. Any other key is sanitized like a label
/// value, which allows the same characters.
pub fn tags_to_annotations(tags: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let name = |tag: String| if tag.contains('/') { tag } else { label_value(&tag) };
    tags.into_iter().map(|(tag, value)| (name(tag), value)).collect()
}

/// Parses a taint in the form `KEY=VALUE:Effect` or `KEY:Effect`.
pub fn parse_taint(text: &str) -> Option<Taint> {
    let (name, effect) = text.rsplit_once(':')?;
    let (key, value) = name.split_once('=').unwrap_or((name, ""));
    let is_known = ["NoSchedule", "PreferNoSchedule", "NoExecute"].contains(&effect);
    (is_known && !key.is_empty()).then(|| Taint {
        key: key.to_owned(),
        value: Some(value.to_owned()).filter(|value| !value.is_empty()),
        effect: effect.to_owned(),
        time_added: None,
    })
}

fn has_alphanumeric_ends(text: &str) -> bool {
    let is_alphanumeric = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    is_alphanumeric(text.chars().next()) && is_alphanumeric(text.chars().next_back())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_valid_and_unique() {
        assert_eq!(object_name("i-4a5f712e-12.1"), "i-4a5f712e-12-1");
        let invalid_tokens =
            ["Émile.1", "emile.1 ", "-", "", &"a".repeat(64), &format!("{}b", "a".repeat(63))];
        let names: std::collections::BTreeSet<_> =
            invalid_tokens.iter().map(|token| object_name(token)).collect();
        assert_eq!(names.len(), invalid_tokens.len());
        assert!(names.iter().all(|name| is_label_value(name) && *name == name.to_lowercase()), "{names:?}");
    }

    #[test]
    fn label_values_are_valid() {
        assert_eq!(label_value("gpu/spot"), "gpu.spot");
        assert!(!is_label_value("gpu/spot") && !is_label_value("") && !is_label_value("a-"));
    }
}
