//! The settings of the `exec` provider, which runs a user's command to list, launch and terminate machines.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::custom::CallsConfig;
use super::interface::{ListingProperties, ProviderSection, ProviderSettings, Trial, type_and_site};
use crate::reader::settings::settings;
use crate::reader::value::{Command, Environment};
use ostler_model::ProviderId;
use std::path::{Path, PathBuf};

settings! {
    /// Your own command lists, launches and terminates machines. `docs/providers/custom.md` shows how to write one.
    struct ExecConfig("providers.NAME (type: exec)") {
        /// The command: a text for `/bin/sh`, or a list of words to run without a shell. Its last argument is `list`,
        /// `launch` or `terminate`.
        command: Command = required;
        /// Directory to run the command in.
        working_dir: PathBuf = ("the directory of this file");
        /// Environment variables to add to Ostler's own.
        environment: Environment = ("none");
        /// The settings that are shared with the `webhook` provider.
        calls: CallsConfig = flat;
    }
}

/// The provider's identity, which must not change while it has machines, is its `site`: the tag that marks the machines
/// of this installation of Ostler.
impl ProviderSettings for ExecConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.calls.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("exec {}", self.calls.site)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        type_and_site("exec", &self.calls.site)
    }

    fn listing_properties(&self) -> ListingProperties {
        // Assume the worst of the command: other clusters may share its account, and its list may be incomplete.
        ListingProperties::CLOUD
    }

    fn fill_defaults(&mut self, section: &ProviderSection<'_>) {
        section.fill_working_dir(&mut self.working_dir);
        section.fill_state_dir(&mut self.calls.state_dir);
    }

    /// Prepares for a trial, in which `ostler check --live --launch` launches a real machine to test the command.
    /// Another `site` hides that machine from a running Ostler.
    fn isolate_for_trial(&mut self, trial: &Trial<'_>) -> bool {
        self.calls.site.push_str("-check");
        // The trial opens the provider a second time, to simulate a restart. A command may rely on its state directory
        // after a restart, so it gets the same one both times.
        self.calls.state_dir = trial.scratch.join("command");
        true
    }
}
