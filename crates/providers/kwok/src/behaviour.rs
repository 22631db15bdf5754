//! How a simulated node behaves. The node carries this as an annotation, from which its kubelet reads it.

use ostler_model::Millis;
use serde::{Deserialize, Deserializer, Serialize, de};

/// How a simulated node behaves. Spans are texts: `500ms`, `2s`, `1m30s`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Behaviour {
    /// From the launch until the node is ready.
    #[serde(with = "span")]
    pub boot: Millis,
    /// From ready until its startup taints are gone.
    #[serde(with = "span")]
    pub startup: Millis,
    /// How long a pod takes to end, its grace period at most.
    #[serde(with = "span")]
    pub stop: Millis,
    /// It never becomes ready.
    pub never_ready: bool,
    /// Taints that go when [`startup`](Self::startup) is over.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub startup_keys: Vec<String>,
    /// When it was asked for, in milliseconds since 1970; the API server rounds to seconds.
    pub asked_at: u64,
}

impl Default for Behaviour {
    fn default() -> Self {
        Self {
            boot: Millis::secs(1),
            startup: Millis(0),
            stop: Millis::secs(1),
            never_ready: false,
            startup_keys: Vec::new(),
            asked_at: 0,
        }
    }
}

/// `1m30s`; `None` if it is no span of time.
pub(crate) fn parse_span(text: &str) -> Option<Millis> {
    let span = humantime::parse_duration(text).ok()?;
    u64::try_from(span.as_millis()).ok().map(Millis)
}

mod span {
    use super::{Deserialize, Deserializer, Millis, de, parse_span};
    use serde::Serializer;

    pub(super) fn serialize<S: Serializer>(span: &Millis, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&format_args!("{}ms", span.0))
    }
    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Millis, D::Error> {
        let text = String::deserialize(from)?;
        parse_span(&text).ok_or_else(|| {
            de::Error::custom(format!(
                "{text:?} is not a valid duration. Write one like `500ms`, `2s` or `1m30s`"
            ))
        })
    }
}
