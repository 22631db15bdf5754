//! The settings of the `process` provider, which runs each machine as a process group on Ostler's own host.
//!
//! The provider finds its machines through records in `state_dir`. That directory is therefore its identity, which must
//! not change while it has machines, and it needs no `site` tag to mark them. The *store* is the SQLite file with
//! Ostler's own state.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, PoolTemplate, ProviderSection, ProviderSettings};
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::{Command, Environment};
use crate::service::DAY;
use ostler_model::{Millis, ProviderId};
use serde::Deserialize;
use serde_json::{Value as Json, json};
use std::path::{Path, PathBuf};

settings! {
    /// Starts each machine as a group of processes on this host.
    struct ProcessConfig("providers.NAME (type: process)") {
        /// The command that starts a machine: a text for `/bin/sh -c`, or a list of words to run without a shell. It
        /// must stay in the foreground for as long as the machine lives.
        command: Option<Command> = ("each pool sets its own in its `template`");
        /// The user that machines run as, so that their work cannot read Ostler's store and secrets. Ostler must run as
        /// root for this.
        user: Option<String> = ("the user that Ostler runs as");
        /// Environment variables for each machine. From Ostler's own environment, a machine gets only `HOME`, `LANG`,
        /// `LC_ALL`, `LC_CTYPE`, `LD_LIBRARY_PATH`, `LOGNAME`, `PATH`, `SHELL`, `TMPDIR`, `TZ` and `USER`.
        environment: Environment = ("none");
        /// How long a machine may take to stop after SIGTERM before it gets SIGKILL.
        stop_grace: Millis [0..=DAY] = "10s";
        /// Directory for the records and logs of the machines.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
        /// Maximum number of machines, regardless of the pools' `max`.
        max_machines: u32 [0..=100_000] = 64;
    }

    /// Settings of a pool whose provider has `type: process`. In a Ray cluster file they belong in `node_config`.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct ProcessTemplate("workloads.NAME.pools.POOL.template (provider type: process)") {
        /// The command that starts a machine of this pool.
        command: Option<Command> = ("the provider's");
        /// Environment variables to add to those of the provider.
        environment: Environment = ("none");
    }
}

impl ProviderSettings for ProcessConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        None
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("process {}", self.state_dir.display())
    }

    fn stored_identity(&self, _: &ProviderId, store: &Path) -> String {
        // By default the directory is named `STORE-NAME`, and it may be moved or renamed together with the store. So
        // only the part after `STORE-` identifies it.
        let store = store.file_stem().unwrap_or_default().to_string_lossy();
        let name = self.state_dir.file_name().unwrap_or_default().to_string_lossy();
        let suffix = name.strip_prefix(&format!("{store}-")).unwrap_or(&name);
        format!("`type: process` and a `state_dir` that ends with {suffix}")
    }

    fn listing_properties(&self) -> ListingProperties {
        // The state directory is locked, so no other Ostler shares the machines. `/proc` shows every process, so the
        // list is never incomplete.
        ListingProperties {
            may_be_shared: false,
            may_be_incomplete: false,
            are_found_by_pool: false,
            are_reachable_from_other_hosts: false,
        }
    }

    fn fill_defaults(&mut self, section: &ProviderSection<'_>) {
        // An invalid command has already been reported. A placeholder keeps each pool from reporting it as missing too.
        if self.command.is_none() && section.cursor.key("command").is_set() {
            self.command = Some(Command::Words(Vec::new()));
        }
        section.fill_state_dir(&mut self.state_dir);
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        pool.template.check_section::<ProcessTemplate>();
        let command = pool.template.key("command");
        if !command.is_set() && self.command.is_none() && pool.may_launch {
            let hint = "set it here or in the provider, to say what starts a machine";
            pool.cursor.error_at_key(Code::MissingKey, format!("{command} is required"), hint);
        }
    }

    fn launch_hash_input(&self, template: Json) -> Json {
        json!({ "provider": self.hashed_settings(), "template": template })
    }
}

impl ProcessConfig {
    /// The provider settings that go into the launch hash, whose change makes running machines outdated. `user` is
    /// included only if it is set.
    pub(crate) fn hashed_settings(&self) -> Json {
        let command = self.command.as_ref().map(Command::to_json);
        let mut settings = json!({ "command": command, "environment": self.environment.0 });
        if let Some(user) = &self.user {
            settings["user"] = json!(user);
        }
        settings
    }
}
