//! Records as they are stored: JSON with the number of the format in front.

use crate::error::WireError;
use ostler_lifecycle::Instance;
use ostler_model::InstanceId;
use ostler_planner::Memory;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The format of stored records, memories and recordings.
pub(crate) const FORMAT: u32 = 1;

#[derive(Serialize)]
struct Envelope<T> {
    format: u32,
    #[serde(flatten)]
    body: T,
}

/// One record as text.
pub fn record_to_text(instance: &Instance) -> String {
    to_text(instance)
}

/// One record from its text.
///
/// # Errors
/// [`WireError`] if it is of another format or damaged. Only this record is lost by it: its machine is found
/// again in the provider's listing.
pub fn record_from_text(text: &str) -> Result<Instance, WireError> {
    from_text("the record", text)
}

/// The planner's memory as text.
pub fn memory_to_text(memory: &Memory) -> String {
    if memory.polars.target.is_none() {
        return to_text(memory);
    }
    // Someone may go back to a release that refuses a request under both of its names.
    let mut fields = serde_json::to_value(memory).expect("our words have text keys only");
    if let Some(target) = fields["target"].as_object_mut() {
        target.remove("wish");
    }
    to_text(&fields)
}

/// The planner's memory from its text.
///
/// # Errors
/// [`WireError`] if it is of another format or damaged.
pub fn memory_from_text(text: &str) -> Result<Memory, WireError> {
    from_text("the planner's memory", text)
}

/// What a store holds of one workload.
#[derive(Debug)]
pub struct Restored {
    /// The records that can be read.
    pub instances: Vec<Instance>,
    /// The stored memory, or a new one.
    pub memory: Memory,
    /// What was left out, with the id of the record. The memory has none.
    pub unreadable: Vec<(Option<InstanceId>, WireError)>,
}

/// Reads the records and the memory of a workload. A memory that is missing or cannot be read begins anew with `seed`.
pub fn restore(records: &[(InstanceId, String)], memory: Option<&str>, seed: u64) -> Restored {
    let mut restored = Restored {
        instances: Vec::new(),
        memory: Memory { seed, ..Memory::default() },
        unreadable: Vec::new(),
    };

    match memory.map(memory_from_text) {
        Some(Ok(memory)) => restored.memory = memory,
        Some(Err(error)) => restored.unreadable.push((None, error)),
        None => {}
    }
    for (id, text) in records {
        match record_from_text(text) {
            Ok(instance) => {
                restored.memory.serial = restored.memory.serial.max(instance.serial());
                restored.instances.push(instance);
            }
            Err(error) => restored.unreadable.push((Some(id.clone()), error)),
        }
    }
    restored
}

fn to_text<T: Serialize>(body: &T) -> String {
    serde_json::to_string(&Envelope { format: FORMAT, body }).expect("our words have text keys only")
}

/// Reads `T` from JSON that says it has this format.
pub(crate) fn from_text<T: DeserializeOwned>(what: &'static str, text: &str) -> Result<T, WireError> {
    let unreadable = |e: serde_json::Error| WireError::Unreadable { what, reason: e.to_string() };
    let mut value: Value = serde_json::from_str(text).map_err(unreadable)?;
    match value.get("format").and_then(Value::as_u64) {
        Some(format) if format == u64::from(FORMAT) => {
            upgrade(&mut value);
            serde_json::from_value(value).map_err(unreadable)
        }
        Some(format) => {
            let found = u32::try_from(format).unwrap_or(u32::MAX);
            Err(WireError::OtherFormat { what, found, known: FORMAT })
        }
        None => Err(WireError::Unreadable { what, reason: "it has no \"format\"".to_owned() }),
    }
}

/// Brings what earlier releases wrote into today's form.
fn upgrade(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(upgrade),
        Value::Object(map) => {
            move_price(map);
            name_kind(map);
            move_known_pools(map);
            mark_group_members(map);
            map.values_mut().for_each(upgrade);
        }
        _ => {}
    }
}

/// The price of a Kubernetes pool was written into the pool's `node`.
fn move_price(pool: &mut Map<String, Value>) {
    // In a map of pools, `node` may be the name of a pool.
    let node =
        pool.get_mut("node").and_then(Value::as_object_mut).filter(|node| !node.contains_key("provider"));
    let price = node.and_then(|node| node.remove("price"));
    pool.extend(price.map(|price| ("price".to_owned(), price)));
}

/// Only Kubernetes remembered its pools, in its own part of the memory.
fn move_known_pools(memory: &mut Map<String, Value>) {
    // A pool may be called `kube` too, but it has no neighbour that is a number.
    if !memory.get("serial").is_some_and(Value::is_u64) {
        return;
    }
    let pools = memory.get_mut("kube").and_then(Value::as_object_mut).and_then(|kube| kube.remove("pools"));
    if let Some(pools) = pools {
        memory.entry("known_pools").or_insert(pools);
    }
}

/// The kind of a workload was one of the values of its policy's `scoring`.
fn name_kind(policy: &mut Map<String, Value>) {
    // A label may be called `scoring` too, but its neighbours are text.
    if !policy.get("timeouts").is_some_and(Value::is_object) {
        return;
    }
    let kind = match policy.get("scoring").and_then(Value::as_str) {
        Some("target") => "polars",
        Some("kubernetes") => "kubernetes",
        Some(_) if !policy.contains_key("kind") => "ray",
        _ => return,
    };
    policy.insert("kind".to_owned(), kind.into());
    if let Some(Value::Object(settings)) = policy.remove("kube") {
        policy.extend(settings);
    }
}

/// The snapshots of release 0.2.0 name the pools that need no proof of ownership, and not their machines.
fn mark_group_members(snapshot: &mut Map<String, Value>) {
    let ownership = snapshot.get_mut("policy").and_then(|policy| policy.get_mut("ownership"));
    let pools =
        ownership.and_then(Value::as_object_mut).and_then(|ownership| ownership.remove("exclusive_pools"));
    let (Some(Value::Array(pools)), Some(Value::Object(listings))) = (pools, snapshot.get_mut("listings"))
    else {
        return;
    };
    let lists = listings.values_mut().filter_map(|listing| listing.pointer_mut("/result/Ok")?.as_array_mut());
    for machine in lists.flatten().filter_map(Value::as_object_mut) {
        if machine.get("pool").is_some_and(|pool| pools.contains(pool)) {
            machine.insert("in_named_group".to_owned(), true.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{LaunchCause, ScaleRequest, Target, Timestamp};

    #[test]
    fn records_come_back_as_they_were() {
        let record = Instance::queued("i-1".into(), 1, "cpu".into(), LaunchCause::Gang, Timestamp(5));
        let text = record_to_text(&record);
        assert_eq!(record_from_text(&text).ok(), Some(record));
        let memory = Memory { seed: u64::MAX, serial: 7, ..Memory::default() };
        assert_eq!(memory_from_text(&memory_to_text(&memory)).ok(), Some(memory));
    }

    #[test]
    fn a_stored_request_has_one_name() {
        let target = Target {
            request: ScaleRequest::default(),
            seq: 1,
            accepted_at: Timestamp(5),
            fewer: false,
            is_in_doubt: false,
        };
        let mut memory = Memory::default();
        memory.polars.target = Some(target);
        let text = memory_to_text(&memory);
        assert!(text.contains("\"request\"") && !text.contains("\"wish\""), "{text}");
        assert_eq!(memory_from_text(&text).ok(), Some(memory));
    }

    #[test]
    fn prices_written_by_0_1_0_are_kept() {
        let pools = r#"{"format":1,"pools":[{"node":{"price":7,"taints":[]}},{"node":null},{"node":{}}]}"#;
        let read: Value = from_text("the pools", pools).expect("it is of this format");
        assert_eq!(
            read["pools"],
            serde_json::json!([{"price":7,"node":{"taints":[]}},{"node":null},{"node":{}}])
        );
    }

    #[test]
    fn machines_that_needed_no_proof_in_0_2_0_still_need_none() {
        let snapshot = serde_json::json!({
            "format": 1,
            "policy": {"ownership": {"exclusive_pools": ["group"]}},
            "listings": {"aws": {"result": {"Ok": [{"pool": "group"}, {"pool": "plain"}]}}},
        });
        let read: Value = from_text("the snapshot", &snapshot.to_string()).expect("it is of this format");
        assert_eq!(
            read["listings"]["aws"]["result"]["Ok"],
            serde_json::json!([{"pool": "group", "in_named_group": true}, {"pool": "plain"}])
        );
    }

    #[test]
    fn users_names_are_not_taken_for_old_fields() {
        let pools = serde_json::json!({"node": {"provider": "p", "price": 7, "labels": {"scoring": "high"}}});
        let text = serde_json::json!({"format": 1, "pools": pools}).to_string();
        let read: Value = from_text("the pools", &text).expect("it is of this format");
        assert_eq!(read["pools"], pools);
    }

    #[test]
    fn another_format_is_named() {
        let error = record_from_text(r#"{"format":9}"#).expect_err("another format");
        assert!(error.to_string().contains("format 9"), "{error}");
        assert!(record_from_text("{").expect_err("broken").to_string().ends_with("[OSTLER-W001]"));
    }
}
