//! Renders the planner's reasons in Japanese.
//!
//! A reason is serialized to JSON, and its fields are substituted into the template for its code. `reasons.txt` holds
//! the templates, and describes their syntax. A function returns `None` if a template or field is missing, and the
//! caller then falls back to English.
//!
//! A [`Vocabulary`] selects the terms of Ray, Kubernetes or Polars. An *offering* is one kind of machine that a pool
//! can launch, and an [`Unfit`] is the reason why an offering cannot run some pending demand.

#[cfg(test)]
mod tests;

use ostler_model::{Failure, Millis, OfferingId, Quantity, Timestamp};
use ostler_planner::{Reason, Vocabulary};
use ostler_scaling::decision::Unfit;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::HashMap;
use std::sync::LazyLock;

/// The maximum number of pools named for one reason, and of reasons listed. Any others are only counted.
const LISTED_MAX: usize = 5;

/// One line of `reasons.txt`.
struct Translation {
    template: &'static str,
    /// What the user can do about the reason. Empty if there is no advice.
    advice: &'static str,
}

/// The lines of `reasons.txt`, by key and workload kind. The kind is empty if the line applies to all workloads.
static TRANSLATIONS: LazyLock<HashMap<(&'static str, &'static str), Translation>> = LazyLock::new(|| {
    let mut translations = HashMap::new();
    for line in include_str!("reasons.txt").lines().filter(|line| !line.starts_with('#')) {
        let Some((key, text)) = line.split_once(" = ") else { continue };
        let key_and_kind = key.split_once('@').unwrap_or((key, ""));
        let (template, advice) = text.split_once(" | ").unwrap_or((text, ""));
        translations.insert(key_and_kind, Translation { template, advice });
    }
    translations
});

/// The sentence for a reason.
pub(crate) fn reason(reason: &Reason, vocabulary: Vocabulary, now: Timestamp) -> Option<String> {
    Renderer { vocabulary, now }.render(reason.code(), &serde_json::to_value(reason).ok()?)
}

/// The advice for the reason with `code`, if it has any.
pub(crate) fn advice(code: &str) -> Option<&'static str> {
    TRANSLATIONS.get(&(code, "")).map(|translation| translation.advice).filter(|advice| !advice.is_empty())
}

/// Renders an enum value with the template `GROUP.VARIANT`.
pub(crate) fn variant(group: &str, value: &impl Serialize, vocabulary: Vocabulary) -> Option<String> {
    Renderer { vocabulary, now: Timestamp(0) }.render_variant(group, &serde_json::to_value(value).ok()?)
}

/// The template for `key`. A template for the workload's kind takes precedence over the general one.
pub(crate) fn template(key: &str, vocabulary: Vocabulary) -> Option<&'static str> {
    let kind = match vocabulary {
        Vocabulary::Ray => "ray",
        Vocabulary::Kubernetes => "kubernetes",
        Vocabulary::Polars => "polars",
    };
    let translation = TRANSLATIONS.get(&(key, kind)).or_else(|| TRANSLATIONS.get(&(key, "")))?;
    Some(translation.template)
}

/// Formats a duration as in English, but with Japanese units.
pub(crate) fn duration(length: Millis) -> String {
    let translate_unit = |part| match part {
        "s" => "秒",
        "min" => "分",
        "h" => "時間",
        "d" => "日",
        number => number,
    };
    crate::humanize::format_duration(length).split(' ').map(translate_unit).collect::<Vec<_>>().join(" ")
}

/// Describes a failure. Only its class is translated, and the provider's message is quoted unchanged.
pub(crate) fn failure(failure: &Failure) -> Option<String> {
    let mut details = vec![variant("class", &failure.class, Vocabulary::Ray)?];
    if let Some(scope) = &failure.scope {
        details.extend(scope.quota.clone());
        details.extend(scope.labels.iter().map(|(key, value)| format!("{key}={value}")));
    }
    Some(format!("{}({})", failure.message, details.join("、")))
}

/// The offerings that some demand does not fit for the same reason.
struct RejectionGroup<'a> {
    reason: String,
    is_permanent: bool,
    offerings: Vec<&'a str>,
}

/// Describes why some demand fits no offering, with one line for each distinct reason.
/// Temporary reasons, such as a limit or a backoff, come first.
pub(crate) fn rejection_reasons(
    reasons: &[(OfferingId, Unfit)],
    vocabulary: Vocabulary,
) -> Option<Vec<String>> {
    let mut groups: Vec<RejectionGroup<'_>> = Vec::new();
    for entry @ (offering, unfit) in reasons {
        let reason = variant("unfit", unfit, vocabulary)?;
        match groups.iter_mut().find(|group| group.reason == reason) {
            Some(group) => group.offerings.push(offering.as_str()),
            None => groups.push(RejectionGroup {
                reason,
                is_permanent: !is_temporary(entry, vocabulary),
                offerings: vec![offering.as_str()],
            }),
        }
    }
    groups.sort_by_key(|group| group.is_permanent);

    let mut lines = Vec::new();
    for RejectionGroup { reason, offerings, .. } in groups.iter().take(LISTED_MAX) {
        let mut names: Vec<String> =
            offerings.iter().take(LISTED_MAX).map(|name| (*name).to_owned()).collect();
        names.extend(omitted_note(offerings.len()));
        lines.push(format!("{}: {reason}", names.join("、")));
    }
    lines.extend(omitted_note(groups.len()));
    Some(lines)
}

/// "And N more", for a list of `count` items. `None` if all of them are listed.
fn omitted_note(count: usize) -> Option<String> {
    (count > LISTED_MAX).then(|| format!("ほか {} 件", count - LISTED_MAX))
}

/// Summarizes whether demand that fits no offering is only waiting for capacity, or can never run.
pub(crate) fn verdict(reasons: &[(OfferingId, Unfit)], vocabulary: Vocabulary) -> Option<String> {
    let key = if reasons.is_empty() {
        "verdict.no_pool"
    } else if reasons.iter().any(|entry| is_temporary(entry, vocabulary)) {
        "verdict.waiting"
    } else {
        "verdict.never"
    };
    Renderer { vocabulary, now: Timestamp(0) }.render(key, &Value::Null)
}

/// Whether an offering rejects demand only temporarily. That is the case if the English verdict equals that for a
/// backoff, so both languages always agree.
fn is_temporary(entry: &(OfferingId, Unfit), vocabulary: Vocabulary) -> bool {
    vocabulary.unplaced_status(std::slice::from_ref(entry))
        == vocabulary.unplaced_status(&[(entry.0.clone(), Unfit::BackingOff)])
}

/// Substitutes JSON fields into the templates of `reasons.txt`.
struct Renderer {
    vocabulary: Vocabulary,
    /// The reference time for the formats `left` and `passed`.
    now: Timestamp,
}

impl Renderer {
    /// Renders the template for `key`.
    fn render(&self, key: &str, fields: &Value) -> Option<String> {
        let mut text = String::new();
        // Every second section is in square brackets, and is omitted if it cannot be filled in.
        for (index, section) in template(key, self.vocabulary)?.split(['[', ']']).enumerate() {
            let is_optional = index % 2 == 1;
            match self.render_section(section, fields, is_optional) {
                Some(rendered) => text += &rendered,
                None if is_optional => {}
                None => return None,
            }
        }
        Some(text)
    }

    /// Fills in the placeholders of one section. In an optional section, an empty or zero field counts as missing.
    fn render_section(&self, section: &str, fields: &Value, is_optional: bool) -> Option<String> {
        let mut text = String::new();
        // The parts alternate between literal text and a placeholder, which is `{=KEY}` or `{PATH:FORMAT}`.
        for (index, part) in section.split(['{', '}']).enumerate() {
            if index % 2 == 0 {
                text += part;
            } else if let Some(key) = part.strip_prefix('=') {
                text += &self.render(key, fields)?;
            } else {
                let (path, format) = part.split_once(':').unwrap_or((part, ""));
                let value = fields.pointer(&format!("/{}", path.replace('.', "/")))?;
                if is_optional && is_empty(value) {
                    return None;
                }
                text += &self.render_value(value, format, fields)?;
            }
        }
        Some(text)
    }

    /// Renders one of the `fields` in the `format` that its placeholder names.
    fn render_value(&self, value: &Value, format: &str, fields: &Value) -> Option<String> {
        let whole_seconds = |length: Millis| duration(Millis::secs(length.0.div_ceil(1000)));
        match format {
            "" => plain_text(value),
            "span" => Some(duration(Millis(value.as_u64()?))),
            "left" => Some(whole_seconds(Timestamp(value.as_u64()?).since(self.now))),
            "passed" => Some(whole_seconds(self.now.since(Timestamp(value.as_u64()?)))),
            "amount" => {
                Some(self.vocabulary.amount(fields["resource"].as_str()?, Quantity::deserialize(value).ok()?))
            }
            "failure" => failure(&Failure::deserialize(value).ok()?),
            "unfits" => {
                let reasons = Vec::<(OfferingId, Unfit)>::deserialize(value).ok()?;
                let mut sentences = vec![verdict(&reasons, self.vocabulary)?];
                sentences.extend(rejection_reasons(&reasons, self.vocabulary)?);
                Some(sentences.join("。"))
            }
            group => self.render_variant(group, value),
        }
    }

    /// Renders an externally tagged enum value with the template `GROUP.VARIANT`.
    fn render_variant(&self, group: &str, value: &Value) -> Option<String> {
        let (name, fields) = match value {
            Value::String(name) => (name, &Value::Null),
            value => value.as_object()?.iter().next()?,
        };
        let key = format!("{group}.{name}");
        if fields.is_object() {
            self.render(&key, fields)
        } else {
            // Wrap an unnamed field in an array, so that the template can refer to it as `{0}`.
            self.render(&key, &Value::Array(vec![fields.clone()]))
        }
    }
}

/// Whether a JSON value is null, zero, an empty string or an empty list.
fn is_empty(value: &Value) -> bool {
    value.is_null() || *value == 0 || *value == "" || value.as_array().is_some_and(Vec::is_empty)
}

/// Renders a string, a number, or a list of those.
fn plain_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Array(items) => Some(items.iter().map(plain_text).collect::<Option<Vec<_>>>()?.join("、")),
        _ => None,
    }
}
