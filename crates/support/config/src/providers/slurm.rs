//! The settings of the `slurm` provider, which runs each machine as a Slurm job.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{
    ListingProperties, PoolTemplate, ProviderSection, ProviderSettings, Trial, type_and_site,
};
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::{Command, Environment};
use crate::service::DAY;
use ostler_model::{Millis, ProviderId};
use serde::Deserialize;
use serde_json::{Value as Json, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;

settings! {
    /// Submits a Slurm job for each machine. `docs/providers/slurm.md` shows how.
    struct SlurmConfig("providers.NAME (type: slurm)") {
        /// The command that a job runs: a text for `/bin/sh`, or a list of words to run without a shell. It must stay
        /// in the foreground for as long as the machine lives.
        command: Option<Command> = ("each pool sets its own in its `template`");
        /// Partitions in order of preference. A job starts in the first one with room.
        partitions: Vec<String> = ("the cluster's default partition");
        /// More options of `sbatch`, such as `[--account=physics, --time=8:00:00]`.
        options: Vec<Arc<str>> = ("none");
        /// Environment variables for each job. From Ostler's own environment, a job gets only the variables that a
        /// login sets.
        environment: Environment = ("none");
        /// Directory that jobs run in. Their output goes there, too. It must exist on all nodes.
        working_dir: PathBuf = ("the directory of this file");
        /// How long before its time limit a job is replaced, at most a quarter of the limit. Allow for the time that
        /// the new job waits in the queue.
        end_notice: Millis [0..=DAY] = "15min";
        /// Identifies the jobs of this Ostler installation. Set it if several installations use the same account.
        site: String = ("the provider's name");
        /// The `slurm.conf` of the cluster.
        conf_file: Option<PathBuf> = ("`$SLURM_CONF` or the system's");
        /// How long one of Slurm's commands may take.
        timeout: Millis [100..=DAY] = "30s";
        /// How long a cancelled job may take to end.
        gone_within: Millis [0..=DAY] = "5min";
    }

    /// Settings of a pool whose provider has `type: slurm`.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct SlurmTemplate("workloads.NAME.pools.POOL.template (provider type: slurm)") {
        /// The command that a job of this pool runs.
        command: Option<Command> = ("the provider's");
        /// Partitions in order of preference.
        partitions: Vec<String> = ("the provider's");
        /// Options of `sbatch` to add to those of the provider. If an option appears twice, the last one counts.
        options: Vec<Arc<str>> = ("none");
        /// Environment variables to add to those of the provider.
        environment: Environment = ("none");
    }
}

/// The provider's identity, which must not change while it has machines, is based on its `site`: the name that marks
/// the jobs of this installation of Ostler.
impl ProviderSettings for SlurmConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("slurm {} {:?}", self.site, self.conf_file)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        type_and_site("slurm", &self.site)
    }

    fn listing_properties(&self) -> ListingProperties {
        // Make the cautious assumptions: other clusters may share the account, and a list may be incomplete.
        ListingProperties::CLOUD
    }

    fn fill_defaults(&mut self, section: &ProviderSection<'_>) {
        section.fill_working_dir(&mut self.working_dir);
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        let template = pool.template;
        template.check_section::<SlurmTemplate>();
        let command = template.key("command");
        if !command.is_set() && self.command.is_none() && pool.may_launch {
            let hint = "set it here or in the provider, to say what a job runs";
            pool.cursor.error_at_key(Code::MissingKey, format!("{command} is required"), hint);
        }
    }

    /// The settings whose change makes running jobs outdated.
    fn launch_hash_input(&self, template: Json) -> Json {
        let provider = json!({
            "command": self.command.as_ref().map(Command::to_json),
            "partitions": self.partitions,
            "options": self.options,
            "environment": self.environment.0,
        });
        json!({ "provider": provider, "template": template })
    }

    /// Prepares for a trial, in which `ostler check --live --launch` submits a real job. Another `site` hides that job
    /// from a running Ostler.
    fn isolate_for_trial(&mut self, _: &Trial<'_>) -> bool {
        self.site.push_str("-check");
        true
    }
}
