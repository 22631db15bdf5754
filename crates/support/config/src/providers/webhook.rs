//! The settings of the `webhook` provider, which calls a user's HTTP endpoint to list, launch and terminate machines.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::custom::{CallsConfig, Url};
use super::interface::{ListingProperties, ProviderSection, ProviderSettings, Trial, type_and_site};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use ostler_model::ProviderId;
use std::path::{Path, PathBuf};

settings! {
    /// Your own HTTP endpoint lists, launches and terminates machines. `docs/providers/custom.md` shows how to write
    /// one.
    struct WebhookConfig("providers.NAME (type: webhook)") {
        /// The base URL of the webhook. Ostler sends `POST` requests to `URL/list`, `URL/launch` and `URL/terminate`.
        url: Url = required;
        /// File with the token that Ostler sends to the webhook.
        token_file: Option<PathBuf> = ("no token");
        /// Environment variable with the token that Ostler sends, instead of `token_file`.
        token_variable: Option<String> = ("no token");
        /// PEM file with the authorities that may have signed the endpoint's certificate.
        ca_file: Option<PathBuf> = ("those that the system trusts");
        /// The settings that are shared with the `exec` provider.
        calls: CallsConfig = flat;
    }
}

/// The provider's identity, which must not change while it has machines, is its `site`: the tag that marks the machines
/// of this installation of Ostler.
impl ProviderSettings for WebhookConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.calls.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("webhook {}", self.calls.site)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        type_and_site("webhook", &self.calls.site)
    }

    fn listing_properties(&self) -> ListingProperties {
        // Assume the worst of the endpoint: other clusters may share its account, and its list may be incomplete.
        ListingProperties::CLOUD
    }

    fn fill_defaults(&mut self, section: &ProviderSection<'_>) {
        section.fill_state_dir(&mut self.calls.state_dir);
    }

    fn check(&self, cursor: &Cursor<'_>) {
        if self.token_file.is_some() && self.token_variable.is_some() {
            let message = format!("{cursor}: `token_file` and `token_variable` exclude each other");
            cursor.error_at_key(Code::Conflict, message, "keep one of them");
        }
        if self.url.is_unencrypted_remote() {
            let message = format!("{cursor}: the token and the secrets of machines are sent unencrypted");
            cursor.key("url").warning(Code::Unencrypted, message, "use `https://`");
        }
    }

    /// Prepares for a trial, in which `ostler check --live --launch` launches a real machine to test the endpoint.
    /// Another `site` hides that machine from a running Ostler.
    fn isolate_for_trial(&mut self, trial: &Trial<'_>) -> bool {
        self.calls.site.push_str("-check");
        // The trial opens the provider a second time, to simulate a restart. A webhook must work without its state
        // directory after a restart, so it then gets a new one.
        self.calls.state_dir = trial.scratch.join(if trial.is_restarted { "restarted" } else { "webhook" });
        true
    }
}
