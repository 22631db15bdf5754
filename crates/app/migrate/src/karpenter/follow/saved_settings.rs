//! The last valid settings of each NodePool, and the JSON format in which they are stored across restarts.
//!
//! With `follow_node_pools`, Ostler "follows" Karpenter's NodePools: it converts each to a pool whenever it changes. If
//! a conversion fails, or the NodePool is deleted, the pool keeps the settings that are saved here.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The version of the stored format.
const FORMAT: u32 = 1;

/// The last valid settings of each NodePool, by its name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SavedSettings(pub(super) BTreeMap<String, ValidSettings>);

/// The result of the last successful conversion of one NodePool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ValidSettings {
    /// The pool's section of the configuration.
    pub(super) pool: Value,
    /// The pool's entries in `scale_down.budgets`.
    pub(super) budgets: Vec<Value>,
    /// The NodePool's `spec.template`, from which nodes can drift.
    pub(super) template: Value,
    /// Whether the node class could be read.
    pub(super) has_class: bool,
    /// The NodePool's state in the last successful listing.
    pub(super) state: State,
    /// When Ostler last saw the template change, or else first saw the NodePool handed over, in RFC 3339. Drifted nodes
    /// from before that time are replaced.
    pub(super) changed_at: Option<String>,
}

/// Which autoscaler scales a NodePool, if it still exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    WithKarpenter,
    /// `ostler handover` has transferred the NodePool to Ostler.
    HandedOver,
    Deleted,
}

/// The stored document. The pools are parsed only after the format has been checked.
#[derive(Deserialize)]
struct Stored {
    format: u32,
    #[serde(default)]
    node_pools: Value,
}

impl SavedSettings {
    /// Parses the stored JSON.
    ///
    /// # Errors
    /// The text is damaged, or was written by a newer release.
    pub fn parse(text: &str) -> Result<Self, String> {
        let stored: Stored = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if stored.format != FORMAT {
            return Err(format!("it has format {}, which this release does not know", stored.format));
        }

        let pools: BTreeMap<String, ValidSettings> =
            serde_json::from_value(stored.node_pools).map_err(|error| error.to_string())?;
        match pools.iter().find(|(_, settings)| !settings.pool["template"]["node_pool"].is_object()) {
            Some((name, _)) => Err(format!("pool {name} has no template")),
            None => Ok(Self(pools)),
        }
    }

    /// Serializes the settings for storage.
    pub fn to_json(&self) -> String {
        serde_json::json!({"format": FORMAT, "node_pools": self.0}).to_string()
    }
}
