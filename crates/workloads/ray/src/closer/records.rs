//! The records of closed nodes. They are kept in the key-value store of Ray's GCS, so they last exactly as long as the
//! nodes do, whatever happens to Ostler and its store.

use crate::config::Config;
use crate::connection::GcsClient;
use crate::handshake::{kv_get, kv_put};
use ostler_model::{ClosingState, NodeId, Quantity};
use ostler_workload::WorkloadError;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

const NAMESPACE: &[u8] = b"ostler";
/// The value is a JSON object by node id, such as `{"4f…": {"cpus": 16.0, "left": 4.0}}`.
const KEY: &[u8] = b"closed_nodes";

pub(crate) type Records = BTreeMap<NodeId, Record>;

/// A node that Ostler has closed. The record is written before the node is resized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    /// The node's full number of CPUs.
    pub(super) cpus: Quantity,
    /// The CPUs that the node had after Ostler's last resize. `None` once the node has been reopened.
    pub(crate) left: Option<Quantity>,
}

impl Record {
    pub(super) const fn state(self) -> ClosingState {
        if self.left.is_some() { ClosingState::Closed } else { ClosingState::Reopened }
    }

    /// Whether the node has fewer CPUs than it started with.
    pub(super) fn lacks_cpus(self) -> bool {
        self.left.is_some_and(|left| left < self.cpus)
    }

    /// Whether somebody else has resized the closed node to `current` CPUs. Without a resize, a node never grows. One
    /// that has its full size has merely been reopened.
    pub(super) fn is_overridden_by(self, current: Quantity) -> bool {
        self.left.is_some_and(|left| left < current && current != self.cpus)
    }
}

pub(crate) async fn load(config: &Config, gcs_client: &GcsClient) -> Result<Records, WorkloadError> {
    Ok(parse(&kv_get(config, gcs_client, KEY, NAMESPACE).await?))
}

pub(super) async fn save(
    config: &Config,
    gcs_client: &GcsClient,
    records: &Records,
) -> Result<(), WorkloadError> {
    let mut object = Map::new();
    for (node, Record { cpus, left }) in records {
        object.insert(node.to_string(), json!({"cpus": cpus.to_f64(), "left": left.map(Quantity::to_f64)}));
    }
    kv_put(config, gcs_client, KEY, NAMESPACE, Value::Object(object).to_string().as_bytes()).await
}

/// Reads the stored value. Any program in the cluster can write to the store, so invalid entries are left out.
fn parse(stored: &[u8]) -> Records {
    let object: Map<String, Value> = serde_json::from_slice(stored).unwrap_or_default();
    let mut records = Records::new();
    for (node, entry) in object {
        let amount = |name: &str| entry[name].as_f64().and_then(Quantity::from_f64);
        if let Some(cpus) = amount("cpus")
            && cpus > Quantity::ZERO
        {
            records.insert(NodeId::new(node), Record { cpus, left: amount("left") });
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_entries_are_left_out() {
        let records =
            parse(br#"{"0a": {"cpus": 16, "left": 4.5}, "0b": {"cpus": -1}, "0c": 7, "0d": {"cpus": 2}}"#);
        let states: Vec<_> = records.iter().map(|(node, record)| (node.as_str(), record.state())).collect();
        assert_eq!(states, [("0a", ClosingState::Closed), ("0d", ClosingState::Reopened)]);
        assert_eq!(parse(b"[not JSON"), Records::new());
    }
}
