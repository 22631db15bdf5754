//! Reasons in Japanese: the template for a reason's code, filled with the reason's serialized fields.
//!
//! `reasons.txt` holds the templates, and describes their syntax.

#[cfg(test)]
mod tests;

use ostler_model::{Failure, Millis, OfferingId, Quantity, Timestamp};
use ostler_planner::{Reason, Vocabulary};
use ostler_scaling::decision::Unfit;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::HashMap;
use std::sync::LazyLock;

/// Pools that are named for one reason, and reasons that are listed. The rest are counted.
const LISTED_MAX: usize = 5;

/// Template and advice, by key and by the kind of workload if the line is for only one.
type Lines = HashMap<(&'static str, &'static str), (&'static str, &'static str)>;

static LINES: LazyLock<Lines> = LazyLock::new(|| {
    let lines = include_str!("reasons.txt").lines().filter(|line| !line.starts_with('#'));
    let parts = |text: &'static str, by| text.split_once(by).unwrap_or((text, ""));
    lines
        .filter_map(|line| line.split_once(" = "))
        .map(|(key, text)| (parts(key, "@"), parts(text, " | ")))
        .collect()
});

/// `None` if a template is missing.
pub(crate) fn reason(reason: &Reason, words: Vocabulary, now: Timestamp) -> Option<String> {
    Writer { words, now }.line(reason.code(), &serde_json::to_value(reason).ok()?)
}

/// What to do about a reason with this code.
pub(crate) fn advice(code: &str) -> Option<&'static str> {
    LINES.get(&(code, "")).map(|(_, advice)| *advice).filter(|advice| !advice.is_empty())
}

/// A value of an enum whose lines begin with `group.`.
pub(crate) fn variant(group: &str, value: &impl Serialize, words: Vocabulary) -> Option<String> {
    Writer { words, now: Timestamp(0) }.variant(group, &serde_json::to_value(value).ok()?)
}

/// The line with this key, as the users of a workload say it.
pub(crate) fn word(key: &str, words: Vocabulary) -> Option<&'static str> {
    let kind = match words {
        Vocabulary::Ray => "ray",
        Vocabulary::Kubernetes => "kubernetes",
        Vocabulary::Polars => "polars",
    };
    LINES.get(&(key, kind)).or_else(|| LINES.get(&(key, ""))).map(|(text, _)| *text)
}

pub(crate) fn span(length: Millis) -> String {
    let unit = |part| match part {
        "s" => "秒",
        "min" => "分",
        "h" => "時間",
        "d" => "日",
        number => number,
    };
    crate::words::span(length).split(' ').map(unit).collect::<Vec<_>>().join(" ")
}

/// The message is the provider's own, and is quoted as it is.
pub(crate) fn failure(failure: &Failure) -> Option<String> {
    let mut details = vec![variant("class", &failure.class, Vocabulary::Ray)?];
    if let Some(scope) = &failure.scope {
        details.extend(scope.quota.clone());
        details.extend(scope.labels.iter().map(|(key, value)| format!("{key}={value}")));
    }
    Some(format!("{}({})", failure.message, details.join("、")))
}

/// Pools with the same reason share it, and those that would do but for a limit come first.
pub(crate) fn unfits(why: &[(OfferingId, Unfit)], words: Vocabulary) -> Option<Vec<String>> {
    let mut groups: Vec<(bool, String, Vec<&str>)> = Vec::new();
    for one in why {
        let text = variant("unfit", &one.1, words)?;
        match groups.iter_mut().find(|(_, known, _)| *known == text) {
            Some((.., pools)) => pools.push(one.0.as_str()),
            None => groups.push((!would_fit(one, words), text, vec![one.0.as_str()])),
        }
    }
    groups.sort_by_key(|(never, ..)| *never);
    let more = |count: usize| (count > LISTED_MAX).then(|| format!("ほか {} 件", count - LISTED_MAX));
    let line = |(_, text, pools): &(bool, String, Vec<&str>)| {
        let names = pools.iter().take(LISTED_MAX).map(|name| (*name).to_owned()).chain(more(pools.len()));
        format!("{}: {text}", names.collect::<Vec<_>>().join("、"))
    };
    Some(groups.iter().take(LISTED_MAX).map(line).chain(more(groups.len())).collect())
}

pub(crate) fn verdict(why: &[(OfferingId, Unfit)], words: Vocabulary) -> Option<String> {
    let key = match why {
        [] => "verdict.no_pool",
        _ if why.iter().any(|one| would_fit(one, words)) => "verdict.waiting",
        _ => "verdict.never",
    };
    Writer { words, now: Timestamp(0) }.line(key, &Value::Null)
}

/// Whether the planner judges this like a backoff, which passes.
fn would_fit(one: &(OfferingId, Unfit), words: Vocabulary) -> bool {
    words.verdict(std::slice::from_ref(one)) == words.verdict(&[(one.0.clone(), Unfit::BackingOff)])
}

struct Writer {
    words: Vocabulary,
    now: Timestamp,
}

impl Writer {
    fn line(&self, key: &str, fields: &Value) -> Option<String> {
        // Every second part stands in brackets.
        let parts = word(key, self.words)?.split(['[', ']']).enumerate();
        let part = |(n, part): (usize, &str)| match n % 2 {
            0 => self.filled(part, fields, false),
            _ => Some(self.filled(part, fields, true).unwrap_or_default()),
        };
        parts.map(part).collect()
    }

    fn filled(&self, template: &str, fields: &Value, is_optional: bool) -> Option<String> {
        let part = |(n, part): (usize, &str)| match part.strip_prefix('=') {
            _ if n % 2 == 0 => Some(part.to_owned()),
            Some(key) => self.line(key, fields),
            None => {
                let (path, format) = part.split_once(':').unwrap_or((part, ""));
                let value = fields.pointer(&format!("/{}", path.replace('.', "/")))?;
                let is_empty = value.is_null()
                    || *value == 0
                    || *value == ""
                    || value.as_array().is_some_and(Vec::is_empty);
                if is_optional && is_empty { None } else { self.value(value, format, fields) }
            }
        };
        template.split(['{', '}']).enumerate().map(part).collect()
    }

    fn value(&self, value: &Value, format: &str, fields: &Value) -> Option<String> {
        let whole_seconds = |length: Millis| span(Millis::secs(length.0.div_ceil(1000)));
        match format {
            "" => plain(value),
            "span" => Some(span(Millis(value.as_u64()?))),
            "left" => Some(whole_seconds(Timestamp(value.as_u64()?).since(self.now))),
            "passed" => Some(whole_seconds(self.now.since(Timestamp(value.as_u64()?)))),
            "amount" => {
                Some(self.words.amount(fields["resource"].as_str()?, Quantity::deserialize(value).ok()?))
            }
            "failure" => failure(&Failure::deserialize(value).ok()?),
            "unfits" => {
                let why = Vec::<(OfferingId, Unfit)>::deserialize(value).ok()?;
                Some([vec![verdict(&why, self.words)?], unfits(&why, self.words)?].concat().join("。"))
            }
            group => self.variant(group, value),
        }
    }

    fn variant(&self, group: &str, value: &Value) -> Option<String> {
        let (name, fields) = match value {
            Value::String(name) => (name, &Value::Null),
            value => value.as_object()?.iter().next()?,
        };
        let key = format!("{group}.{name}");
        if fields.is_object() {
            self.line(&key, fields)
        } else {
            self.line(&key, &Value::Array(vec![fields.clone()]))
        }
    }
}

fn plain(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Array(items) => Some(items.iter().map(plain).collect::<Option<Vec<_>>>()?.join("、")),
        _ => None,
    }
}
