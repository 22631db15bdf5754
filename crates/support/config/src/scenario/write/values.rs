//! Amounts, durations and windows as people write them.

use ostler_model::calendar::{DAYS, Window};
use ostler_model::{Millis, Price, Quantity, Resources};
use serde_json::{Value as Json, json};

/// An amount as people write it.
pub fn write_resources(resources: &Resources) -> Json {
    let entry = |(name, amount): (&std::sync::Arc<str>, Quantity)| (name.to_string(), quantity(name, amount));
    Json::Object(resources.iter().map(entry).collect())
}

/// A duration in the largest unit that leaves nothing over.
pub fn write_span(span: Millis) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1)];
    let unit = units.iter().find(|(_, each)| span.0 > 0 && span.0.is_multiple_of(*each));
    unit.map_or_else(|| "0s".to_owned(), |(unit, each)| format!("{}{unit}", span.0 / each))
}

fn quantity(name: &str, amount: Quantity) -> Json {
    let bytes = amount.as_ten_thousandths() / 10_000;
    let is_bytes = name.contains("memory") || name == "ephemeral-storage";
    let units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let whole = units.iter().find(|(_, each)| is_bytes && bytes > 0 && bytes % each == 0);
    match whole {
        Some((unit, each)) => json!(format!("{}{unit}", bytes / each)),
        None => serde_json::from_str(&amount.to_string()).unwrap_or_default(),
    }
}

/// A timeout, or `never`.
pub(super) fn span_or_never(span: Option<Millis>) -> String {
    match span {
        None | Some(Millis::NEVER) => "never".to_owned(),
        Some(span) => write_span(span),
    }
}

pub(super) fn price(price: Price) -> Json {
    serde_json::from_str(&price.to_string()).unwrap_or_default()
}

/// Adds the settings of a window to a budget, or to an entry of a schedule.
pub(super) fn add_window(section: &mut Json, window: &Window) {
    let Window { days, from, lasts, zone } = window;
    let minutes = from.0 / 60_000;
    section["days"] = days.iter().filter_map(|day| DAYS.get(usize::from(*day))).copied().collect();
    section["from"] = json!(format!("{:02}:{:02}", minutes / 60, minutes % 60));
    section["lasts"] = json!(write_span(*lasts));
    section["time_zone"] = json!(zone);
}

/// Leaves out nulls, and empty texts, lists and sections.
pub(super) fn without_empty(section: Json) -> Json {
    let is_set = |(_, value): &(String, Json)| match value {
        Json::Null => false,
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(map) => !map.is_empty(),
        _ => true,
    };
    match section {
        Json::Object(map) => Json::Object(map.into_iter().filter(is_set).collect()),
        other => other,
    }
}
