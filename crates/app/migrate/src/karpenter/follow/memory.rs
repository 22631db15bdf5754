//! The last good settings of each NodePool. They are stored, so that they outlast a restart.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

const FORMAT: u32 = 1;

/// What a follower must not forget.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Memory(pub(super) BTreeMap<String, Good>);

/// The last good settings of one NodePool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Good {
    pub(super) pool: Value,
    pub(super) budgets: Vec<Value>,
    /// The NodePool's `spec.template`, from which nodes can drift.
    pub(super) template: Value,
    /// Whether the node class could be read.
    pub(super) has_class: bool,
    /// As of the last good list.
    pub(super) state: State,
    /// When Ostler last saw the template change. It has not if this is `None`, so following alone renews no node.
    pub(super) changed_at: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    WithKarpenter,
    HandedOver,
    Deleted,
}

#[derive(Deserialize)]
struct Stored {
    format: u32,
    #[serde(default)]
    node_pools: Value,
}

impl Memory {
    /// # Errors
    /// The text is damaged, or of a newer release.
    pub fn read(text: &str) -> Result<Self, String> {
        let stored: Stored = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if stored.format != FORMAT {
            return Err(format!("it has format {}, which this release does not know", stored.format));
        }

        let all: BTreeMap<String, Good> =
            serde_json::from_value(stored.node_pools).map_err(|error| error.to_string())?;
        match all.iter().find(|(_, good)| !good.pool["template"]["node_pool"].is_object()) {
            Some((name, _)) => Err(format!("pool {name} has no template")),
            None => Ok(Self(all)),
        }
    }

    pub fn text(&self) -> String {
        serde_json::json!({"format": FORMAT, "node_pools": self.0}).to_string()
    }
}
