//! The file format of a recorded planning pass, which lets `ostler plan` reproduce a decision offline.

use crate::error::WireError;
use crate::record::{FORMAT, from_text};
use ostler_planner::{Memory, Plan, Snapshot};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The input and output of one planning pass. `ostler plan` computes the same plan from the snapshot, byte for byte.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recording {
    /// The format number. See [`Recording::FORMAT`].
    pub format: u32,
    /// The planner's input.
    pub snapshot: Snapshot,
    /// The planner's output. `None` if planning failed.
    pub plan: Option<Plan>,
}

impl Recording {
    /// The format that this version writes and reads.
    pub const FORMAT: u32 = FORMAT;

    /// A recording in the current format.
    pub fn new(snapshot: Snapshot, plan: Option<Plan>) -> Self {
        Self { format: Self::FORMAT, snapshot, plan }
    }

    /// The number of leading bytes that identify a recording, or a [delta](crate::RecordingDelta) and its base.
    pub const PREFIX_BYTES: u64 = 512;

    /// Whether `start` is the beginning of a whole recording, of any format number.
    pub fn has_recording_prefix(start: &[u8]) -> bool {
        let rest = start.strip_prefix(b"{\n  \"format\": ").unwrap_or_default();
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        digits > 0 && rest[digits..].starts_with(b",\n  \"snapshot\": {")
    }

    /// Serializes the recording as indented JSON with a trailing newline.
    pub fn to_text(&self) -> String {
        to_pretty_json(self)
    }

    /// Parses the text of a recording.
    ///
    /// # Errors
    /// If the text is damaged or has another format.
    pub fn from_text(text: &str) -> Result<Self, WireError> {
        from_text("the recording", text)
    }

    /// Serializes a plan as `ostler plan --format json` prints it.
    pub fn plan_text(plan: &Plan) -> String {
        // `memory` is the state that the planner carries over to its next pass.
        let Some(memory) = &plan.memory else { return to_pretty_json(plan) };
        if !has_kubernetes_offerings(memory) {
            return to_pretty_json(plan);
        }

        // Keep the output compatible with earlier releases, which printed the known offerings under `kube.pools`.
        // The first release also printed each offering's price as `node.price`.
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
        to_pretty_json(&fields)
    }
}

/// Whether the planner knows an offering (a kind of machine) that has a Kubernetes node template, or whose pool can
/// have several offerings.
fn has_kubernetes_offerings(memory: &Memory) -> bool {
    memory.known_offerings.values().any(|offering| offering.node.is_some() || !offering.pool.is_plain())
}

fn to_pretty_json<T: Serialize>(value: &T) -> String {
    let mut text = serde_json::to_string_pretty(value).expect("our words have text keys only");
    text.push('\n');
    text
}
