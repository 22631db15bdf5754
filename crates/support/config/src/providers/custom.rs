//! The settings that the `exec` and `webhook` providers share, and the type of URL settings. Both providers call the
//! user's own code to list, launch and terminate machines. The "store" is the SQLite file with Ostler's state.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::settings::settings;
use crate::reader::value::{Text, text_values};
use crate::service::DAY;
use ostler_model::Millis;
use std::net::IpAddr;
use std::path::PathBuf;

settings! {
    /// Settings of both the `exec` and the `webhook` provider.
    struct CallsConfig("") {
        /// A tag value that identifies the machines of this Ostler installation. Set it if several installations use
        /// the same account.
        site: String = ("the provider's name");
        /// Directory for logs, and for the records of launches, which prevent a duplicate launch after a restart.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
        /// How long a `list`, `launch` or `terminate` call may take. A command that takes longer is killed.
        timeout: Millis [100..=DAY] = "60s";
        /// How long a launched machine may be missing from the result of `list`. After that, it counts as lost and is
        /// replaced.
        appears_within: Millis [0..=DAY] = "10s";
        /// How long a terminated machine may stay in the result of `list`.
        gone_within: Millis [0..=DAY] = "5min";
    }
}

/// An HTTP or HTTPS URL without credentials, a query, a fragment or a trailing slash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url(pub String);

text_values! { Url }

impl Text for Url {
    const NAME: &'static str = "URL";
    const EXAMPLE: &'static str = "https://machines.example.com/ostler";
    const SCHEMA: fn() -> serde_json::Value =
        || serde_json::json!({ "type": "string", "pattern": "^https?://" });
    fn parse(text: &str) -> Option<Self> {
        let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))?;
        // `@` is rejected because a password in a URL would appear in messages.
        let is_allowed = |c: char| c.is_ascii_graphic() && !"@?#\"<>\\^`{|}".contains(c);
        let is_valid = !rest.starts_with(['/', ':']) && !rest.is_empty() && rest.chars().all(is_allowed);
        is_valid.then(|| Self(text.trim_end_matches('/').to_owned()))
    }
}

impl Url {
    /// Whether requests would cross the network unencrypted: the scheme is `http`, and the host is not a loopback
    /// address.
    pub(crate) fn is_unencrypted_remote(&self) -> bool {
        let Some(rest) = self.0.strip_prefix("http://") else { return false };
        let authority = rest.split('/').next().unwrap_or_default();
        let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
        host != "localhost" && !address.is_ok_and(|address| address.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_host_needs_no_encryption() {
        let exposed = |text| Url::parse(text).map(|url| url.is_unencrypted_remote());
        for text in ["https://a.example/x/", "http://127.0.0.1:8100", "http://[::1]:1/a", "http://localhost/"]
        {
            assert_eq!(exposed(text), Some(false), "{text}");
        }
        for text in ["http://machines.svc:80/a", "http://10.0.0.1", "http://localhost.example"] {
            assert_eq!(exposed(text), Some(true), "{text}");
        }
        for text in
            ["a.example", "http://", "https:///x", "https://me:secret@a.example", "ftp://a", "https://a b"]
        {
            assert_eq!(exposed(text), None, "{text}");
        }
    }
}
