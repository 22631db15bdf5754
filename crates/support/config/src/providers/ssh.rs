//! The settings of the `ssh` provider, which starts workers on a fixed list of hosts over SSH.
//!
//! A "machine" here is one worker on one host. The "store" is the SQLite file with Ostler's state.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::install::{InstallTemplate, LoginConfig};
use super::interface::{ListingProperties, PoolTemplate, ProviderSection, ProviderSettings, type_and_site};
use crate::reader::settings::settings;
use crate::service::DAY;
use ostler_model::{Millis, ProviderId};
use std::path::{Path, PathBuf};
use std::sync::Arc;

settings! {
    /// Uses hosts of your own. Ostler logs in to them over SSH, and uses each for one machine at a time. See
    /// `docs/providers/ssh.md`.
    struct SshConfig("providers.NAME (type: ssh)") {
        /// The hosts, as `HOST`, `USER@HOST` or `HOST:PORT`. The first ones are used first.
        hosts: Vec<Arc<str>> = required;
        /// SSH settings for connecting to the hosts.
        login: LoginConfig = flat;
        /// How long programs on a host may take to stop after SIGTERM before they get SIGKILL.
        stop_grace: Millis [0..=DAY] = "10s";
        /// Identifies the machines of this Ostler installation. Set it if several installations share hosts.
        site: String = ("the provider's name");
        /// Directory for logs, SSH host keys, and the records of hosts and launches, which must survive a restart.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
    }

    /// Which hosts a pool may use, and the commands that install and start its workers.
    struct SshTemplate("workloads.NAME.pools.POOL.template (provider type: ssh)") {
        /// The hosts that this pool may use, from the provider's `hosts`.
        hosts: Option<Vec<Arc<str>>> = ("all");
        /// If no host is free, a pool preempts a machine of the pool with the lowest priority below its own.
        priority: u32 = 0;
        /// Files to copy and commands to run on a host to start a worker.
        install: InstallTemplate = flat;
    }
}

/// The provider's identity, which must not change while it has machines, is its `site`: the name that marks the
/// machines of this installation of Ostler.
impl ProviderSettings for SshConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("ssh {}", self.site)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        type_and_site("ssh", &self.site)
    }

    fn listing_properties(&self) -> ListingProperties {
        // Make the cautious assumptions: other clusters may share the hosts, and a list may be incomplete.
        ListingProperties::CLOUD
    }

    fn fill_defaults(&mut self, section: &ProviderSection<'_>) {
        section.fill_state_dir(&mut self.state_dir);
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        pool.template.check_section::<SshTemplate>();
    }
}
