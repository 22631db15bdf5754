//! A recorded pass: the snapshot and the plan that was made of it.

use crate::error::WireError;
use crate::record::{FORMAT, from_text};
use ostler_model::Offering;
use ostler_planner::{Memory, Plan, Snapshot};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// One pass. `ostler plan` makes the same plan of it again, byte for byte.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recording {
    /// The number of the format.
    pub format: u32,
    /// What the plan was made of.
    pub snapshot: Snapshot,
    /// The plan; absent if planning failed.
    pub plan: Option<Plan>,
}

impl Recording {
    /// The format that this version writes and reads.
    pub const FORMAT: u32 = FORMAT;

    /// Records a pass.
    pub fn new(snapshot: Snapshot, plan: Option<Plan>) -> Self {
        Self { format: Self::FORMAT, snapshot, plan }
    }

    /// Bytes at the start of a text that tell whether it is a recording.
    pub const START_BYTES: u64 = 64;

    /// Does a text begin as every recording does, of this format or another?
    pub fn begins(start: &[u8]) -> bool {
        let rest = start.strip_prefix(b"{\n  \"format\": ").unwrap_or_default();
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        digits > 0 && rest[digits..].starts_with(b",\n  \"snapshot\": {")
    }

    /// As text, for a file: JSON over several lines, one line break at the end.
    pub fn to_text(&self) -> String {
        pretty(self)
    }

    /// From a file's text.
    ///
    /// # Errors
    /// [`WireError`] if it is of another format or damaged.
    pub fn from_text(text: &str) -> Result<Self, WireError> {
        from_text("the recording", text)
    }

    /// The plan alone as text, as `ostler plan --format json` prints it.
    pub fn plan_text(plan: &Plan) -> String {
        let has_node_field = |one: &Offering| one.node.is_some() || !one.pool.is_plain();
        let is_kubernetes = |memory: &&Memory| memory.known_offerings.values().any(has_node_field);
        let Some(memory) = plan.memory.as_ref().filter(is_kubernetes) else { return pretty(plan) };
        // Earlier releases printed the known pools under `kube`, and the first one each price in the pool's `node`.
        let mut fields = serde_json::to_value(plan).expect("our words have text keys only");
        let mut pools = fields["memory"]["known_pools"].clone();
        for pool in pools.as_object_mut().into_iter().flat_map(Map::values_mut) {
            let price = pool.get("price").cloned().unwrap_or(0.into());
            if let Some(node) = pool.get_mut("node").and_then(Value::as_object_mut) {
                node.insert("price".to_owned(), price);
            }
        }
        fields["memory"]["kube"] = serde_json::to_value(&memory.kube).expect("our words have text keys only");
        fields["memory"]["kube"]["pools"] = pools;
        pretty(&fields)
    }
}

fn pretty<T: Serialize>(value: &T) -> String {
    let mut text = serde_json::to_string_pretty(value).expect("our words have text keys only");
    text.push('\n');
    text
}
