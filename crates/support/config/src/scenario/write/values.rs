//! Formats resources, durations, prices and time windows for a generated scenario file of the simulator, in the units
//! that a user would write.

use ostler_model::calendar::{DAYS, Window};
use ostler_model::{Millis, Price, Quantity, Resources};
use serde_json::{Value as Json, json};

/// Converts resources to a JSON object such as `{"cpu": 4, "memory": "8Gi"}`.
pub fn resources_to_json(resources: &Resources) -> Json {
    Json::Object(
        resources.iter().map(|(name, amount)| (name.to_string(), quantity_to_json(name, amount))).collect(),
    )
}

/// Formats a duration in the largest unit that divides it evenly: two hours are `2h`, and 90 minutes are `90min`.
pub fn format_duration(duration: Millis) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1)];
    for (unit, millis) in units {
        if duration.0 > 0 && duration.0.is_multiple_of(millis) {
            return format!("{}{unit}", duration.0 / millis);
        }
    }
    "0s".to_owned()
}

/// Converts the amount of the resource `name` to a JSON number. Bytes become a string such as `8Gi`, with the largest
/// binary unit that divides them evenly, if there is one.
fn quantity_to_json(name: &str, amount: Quantity) -> Json {
    let is_bytes = name.contains("memory") || name == "ephemeral-storage";
    let bytes = amount.as_ten_thousandths() / 10_000;
    if is_bytes && bytes > 0 {
        for (unit, size) in [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)] {
            if bytes % size == 0 {
                return json!(format!("{}{unit}", bytes / size));
            }
        }
    }
    // A `Quantity` is a fixed-point number. Parsing its decimal text gives `4` rather than `4.0`.
    serde_json::from_str(&amount.to_string()).unwrap_or_default()
}

/// Formats a timeout as a duration, or as `never` if there is none.
pub(super) fn format_timeout(timeout: Option<Millis>) -> String {
    match timeout {
        None | Some(Millis::NEVER) => "never".to_owned(),
        Some(timeout) => format_duration(timeout),
    }
}

/// Converts a price, which counts millionths, to a JSON number in whole currency units, by way of its decimal text.
pub(super) fn price_to_json(price: Price) -> Json {
    serde_json::from_str(&price.to_string()).unwrap_or_default()
}

/// Adds the settings of a time window to the section of a disruption budget or a schedule entry.
pub(super) fn add_window(section: &mut Json, window: &Window) {
    let Window { days, from, duration, zone, cron } = window;
    if let Some(cron) = cron {
        section["schedule"] = cron.as_str().into();
    } else {
        let minutes = from.0 / 60_000;
        section["days"] = days.iter().filter_map(|day| DAYS.get(usize::from(*day))).copied().collect();
        section["from"] = json!(format!("{:02}:{:02}", minutes / 60, minutes % 60));
    }
    section["lasts"] = json!(format_duration(*duration));
    section["time_zone"] = json!(zone);
}

/// Removes the entries of an object that are null, or an empty string, list or object. Nested objects are not changed.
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
