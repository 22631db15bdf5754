//! The timings of a simulated node. They are stored as JSON in an annotation of the Node, where the simulated kubelet
//! reads them.

use ostler_model::Millis;
use serde::{Deserialize, Deserializer, Serialize, de};

/// How a simulated node behaves. Durations are serialized as text, such as `500ms`, `2s` or `1m30s`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Behaviour {
    /// The time from the launch until the node is ready.
    #[serde(with = "duration_text")]
    pub boot: Millis,
    /// The time from the end of the boot until the startup taints are removed.
    #[serde(with = "duration_text")]
    pub startup: Millis,
    /// How long a deleted pod takes to stop. The pod's grace period limits this.
    #[serde(with = "duration_text")]
    pub stop: Millis,
    /// Simulates a node that registers, but never becomes ready.
    pub never_ready: bool,
    /// The keys of the taints that are removed after [`startup`](Self::startup).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub startup_keys: Vec<String>,
    /// When the node was launched, in milliseconds since the Unix epoch. The Node's `creationTimestamp` has only whole
    /// seconds, and is used if this is 0.
    #[serde(rename = "asked_at")]
    pub launched_at: u64,
}

impl Default for Behaviour {
    fn default() -> Self {
        Self {
            boot: Millis::secs(1),
            startup: Millis(0),
            stop: Millis::secs(1),
            never_ready: false,
            startup_keys: Vec::new(),
            launched_at: 0,
        }
    }
}

/// Parses a duration such as `1m30s`. Returns `None` if the text is invalid.
pub(crate) fn parse_duration(text: &str) -> Option<Millis> {
    let duration = humantime::parse_duration(text).ok()?;
    u64::try_from(duration.as_millis()).ok().map(Millis)
}

/// Serializes [`Millis`] as text with a unit, for `#[serde(with)]`.
mod duration_text {
    use super::{Deserialize, Deserializer, Millis, de, parse_duration};
    use serde::Serializer;

    pub(super) fn serialize<S: Serializer>(duration: &Millis, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}ms", duration.0))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Millis, D::Error> {
        let text = String::deserialize(deserializer)?;
        parse_duration(&text).ok_or_else(|| {
            de::Error::custom(format!(
                "{text:?} is not a valid duration. Write one like `500ms`, `2s` or `1m30s`"
            ))
        })
    }
}
