//! The stored form of instance records ([`Instance`], Ostler's state of one machine) and of [`Memory`], the planner's
//! state between passes. Both are JSON with an additional `format` field.
//!
//! Reading also upgrades the field layouts of earlier releases, which share the same format number.

use crate::error::WireError;
use ostler_lifecycle::Instance;
use ostler_model::InstanceId;
use ostler_planner::Memory;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The format number of instance records, the planner's state, and recorded passes.
pub(crate) const FORMAT: u32 = 1;

/// Adds the format number to the fields of `body`.
#[derive(Serialize)]
struct Envelope<T> {
    format: u32,
    #[serde(flatten)]
    body: T,
}

/// Serializes an instance record for the store.
pub fn record_to_text(instance: &Instance) -> String {
    to_text(instance)
}

/// Parses a stored instance record.
///
/// # Errors
/// If the text is damaged or has another format. Only this record is lost, and its machine is rediscovered in the
/// provider's listing.
pub fn record_from_text(text: &str) -> Result<Instance, WireError> {
    from_text("the record", text)
}

/// Serializes the planner's state for the store.
pub fn memory_to_text(memory: &Memory) -> String {
    if memory.polars.target.is_none() {
        return to_text(memory);
    }
    // The number of workers that a Polars scheduler has requested is serialized both as `request` and under its old
    // name `wish`. Store only one of them, because some earlier releases reject both together, and a downgrade must
    // work.
    let mut fields = serde_json::to_value(memory).expect("our words have text keys only");
    if let Some(target) = fields["target"].as_object_mut() {
        target.remove("wish");
    }
    to_text(&fields)
}

/// Parses the planner's stored state.
///
/// # Errors
/// If the text is damaged or has another format.
pub fn memory_from_text(text: &str) -> Result<Memory, WireError> {
    from_text("the planner's memory", text)
}

/// The decoded state of one workload, as returned by [`restore`].
#[derive(Debug)]
pub struct Restored {
    /// The instance records that could be decoded.
    pub instances: Vec<Instance>,
    /// The planner's stored state, or a fresh one if it is missing or damaged.
    pub memory: Memory,
    /// The decoding errors, each with the id of its record, or with `None` for the planner's state.
    pub unreadable: Vec<(Option<InstanceId>, WireError)>,
}

/// Decodes the stored state of a workload (a cluster that Ostler scales), skipping damaged records. `seed` is the
/// random number that makes new instance ids unique; it is used only if the planner's state is missing or damaged.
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
                // Records are numbered serially, and `serial` is the latest number. Even if the planner's state was
                // lost, new records must not reuse one.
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

/// Checks the format number of `text`, upgrades old field layouts, and parses it. `what` names the data in errors.
pub(crate) fn from_text<T: DeserializeOwned>(what: &'static str, text: &str) -> Result<T, WireError> {
    let unreadable = |error: serde_json::Error| WireError::Unreadable { what, reason: error.to_string() };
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

/// Recursively rewrites JSON from earlier releases to the current layout.
///
/// Every step is tried on every object, so each must recognize its own kind of object by the fields.
fn upgrade(value: &mut Value) {
    match value {
        Value::Array(items) => {
            for item in items {
                upgrade(item);
            }
        }
        Value::Object(object) => {
            move_price(object);
            add_workload_kind(object);
            move_known_pools(object);
            mark_group_members(object);
            for field in object.values_mut() {
                upgrade(field);
            }
        }
        _ => {}
    }
}

/// Moves the price of a Kubernetes offering (one kind of machine) from `node.price`, where release 0.1.0 stored it, to
/// `price`.
fn move_price(offering: &mut Map<String, Value>) {
    let Some(Value::Object(node)) = offering.get_mut("node") else { return };
    // With a `provider`, this is a pool that the user has named `node`, in a map of pools.
    if node.contains_key("provider") {
        return;
    }
    if let Some(price) = node.remove("price") {
        offering.insert("price".to_owned(), price);
    }
}

/// Moves `kube.pools` in the planner's state to `known_pools`, which all kinds of workload share.
fn move_known_pools(memory: &mut Map<String, Value>) {
    // A user may name a pool `kube`, but only the planner's state has a numeric `serial` next to that key.
    if !memory.get("serial").is_some_and(Value::is_u64) {
        return;
    }
    let Some(Value::Object(kube)) = memory.get_mut("kube") else { return };
    if let Some(pools) = kube.remove("pools") {
        memory.entry("known_pools").or_insert(pools);
    }
}

/// Derives a policy's `kind` from `scoring`, where earlier releases encoded it, and flattens the `kube` settings.
fn add_workload_kind(policy: &mut Map<String, Value>) {
    // A user may name a label `scoring`, but only a policy has an object `timeouts` next to that key.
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

/// Sets `in_named_group` on the machines of `exclusive_pools`. Machines in a group that the configuration names, such
/// as an Auto Scaling group, need no other proof that they belong to this cluster. Recorded planner inputs of release
/// 0.2.0 list the pools of such groups, whereas the current layout marks each machine.
fn mark_group_members(snapshot: &mut Map<String, Value>) {
    let ownership = snapshot.get_mut("policy").and_then(|policy| policy.get_mut("ownership"));
    let Some(Value::Object(ownership)) = ownership else { return };
    let Some(Value::Array(pools)) = ownership.remove("exclusive_pools") else { return };
    let Some(Value::Object(listings)) = snapshot.get_mut("listings") else { return };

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
    fn records_and_memory_round_trip() {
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
            is_scale_down: false,
            reply_may_be_lost: false,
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
