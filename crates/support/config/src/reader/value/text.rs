//! Setting types that are written as one string: those with a syntax of their own, such as addresses, and enums.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, format_alternatives, suggest};
use crate::reader::yaml;
use serde_json::{Value as Json, json};
use std::net::SocketAddr;

/// A type that is parsed from a string. The `text_values!` macro implements [`Value`](super::Value) for it.
pub(crate) trait Text: Sized {
    /// What messages call the type, such as "taint".
    const NAME: &'static str;
    /// A valid value. It is shown in hints, and replaces an invalid value so that reading can continue.
    const EXAMPLE: &'static str;
    /// Returns the JSON schema of the type.
    const SCHEMA: fn() -> Json = || json!({ "type": "string" });

    /// Returns `None` if `text` is invalid.
    fn parse(text: &str) -> Option<Self>;

    /// A hint if the value is written in the syntax of another program, such as a taint as in a Kubernetes manifest.
    fn foreign_syntax_hint(_value: &Json) -> Option<String> {
        None
    }
}

/// Implements [`Value`](super::Value) for types that implement [`Text`].
macro_rules! text_values {
    ($($type:ty)+) => {$(
        impl $crate::reader::value::Value for $type {
            fn description() -> String {
                use $crate::reader::value::Text;
                let article = if Self::NAME.starts_with(['a', 'e', 'i', 'o']) { "an" } else { "a" };
                format!("{article} {} such as `{}`", Self::NAME, Self::EXAMPLE)
            }
            fn schema(_: $crate::reader::settings::Range) -> serde_json::Value {
                <Self as $crate::reader::value::Text>::SCHEMA()
            }
            fn read(cursor: &$crate::reader::cursor::Cursor<'_>) -> Option<Self> {
                use $crate::reader::value::Text;
                if let Some(hint) = cursor.node.and_then(|node| Self::foreign_syntax_hint(&node.to_json())) {
                    return cursor.mismatch("text", &hint);
                }

                let text = cursor.scalar()?;
                let parsed = Self::parse(&text);
                if parsed.is_none() {
                    let message = format!("{cursor}: `{text}` is not a valid {}", Self::NAME);
                    let hint = format!("write it like `{}`", Self::EXAMPLE);
                    cursor.error($crate::reader::diagnostic::Code::BadForm, message, hint);
                }
                parsed
            }
            fn fallback(_: &$crate::reader::cursor::Cursor<'_>) -> Self {
                <Self as $crate::reader::value::Text>::parse(Self::EXAMPLE).expect("the example is valid")
            }
        }
    )+};
}
pub(crate) use text_values;

text_values! { SocketAddr Address }

impl Text for SocketAddr {
    const NAME: &'static str = "address with a port";
    const EXAMPLE: &'static str = "127.0.0.1:4001";
    const SCHEMA: fn() -> Json = || json!({ "type": "string", "pattern": ":[0-9]+$" });
    fn parse(text: &str) -> Option<Self> {
        text.replace("localhost:", "127.0.0.1:").parse().ok()
    }
}

/// An address to connect to, as `HOST:PORT`. The host is a name, an IPv4 address, or an IPv6 address in brackets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address(pub String);

impl Text for Address {
    const NAME: &'static str = "address with a port";
    const EXAMPLE: &'static str = "127.0.0.1:6379";
    const SCHEMA: fn() -> Json = SocketAddr::SCHEMA;
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let is_ipv6 = host.starts_with('[') && host.ends_with(']');
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        let is_valid =
            !host.is_empty() && (is_ipv6 || host.chars().all(is_allowed)) && port.parse::<u16>().is_ok();
        is_valid.then(|| Self(text.to_owned()))
    }
}

/// Implements [`Value`](super::Value) for enums. Each entry is `Type: [("name", value), …];`, and the first value is
/// the fallback.
macro_rules! choices {
    ($($type:ty: $choices:expr;)+) => {$(
        impl $crate::reader::value::Value for $type {
            fn description() -> String {
                $crate::reader::diagnostic::format_alternatives(&$choices.map(|(name, _)| name))
            }
            fn schema(_: $crate::reader::settings::Range) -> serde_json::Value {
                serde_json::json!({ "enum": $choices.map(|(name, _)| name) })
            }
            fn read(cursor: &$crate::reader::cursor::Cursor<'_>) -> Option<Self> {
                $crate::reader::value::read_choice(cursor, &$choices)
            }
            fn fallback(_: &$crate::reader::cursor::Cursor<'_>) -> Self {
                $choices[0].1
            }
        }
    )+};
}
pub(crate) use choices;

/// Reads one of the names in `choices`, and returns its value. Any other value is reported, and gives `None`.
pub(crate) fn read_choice<T: Copy>(cursor: &Cursor<'_>, choices: &[(&'static str, T)]) -> Option<T> {
    let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
    let yaml::Value::Text(text) = cursor.value()? else {
        return cursor.mismatch(&format_alternatives(&names), "");
    };

    let found = choices.iter().find(|(name, _)| name == text).map(|(_, value)| *value);
    if found.is_none() {
        cursor.error(
            Code::UnknownChoice,
            format!("{cursor}: `{text}` is not a valid value"),
            suggest(text, names),
        );
    }
    found
}
