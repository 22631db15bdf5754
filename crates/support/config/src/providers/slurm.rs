//! Machines that are Slurm jobs.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::{Command, Environment};
use crate::service::DAY;
use ostler_model::Millis;
use serde_json::{Value as Json, json};
use std::path::PathBuf;
use std::sync::Arc;

settings! {
    /// Submits a Slurm job for each machine. `docs/providers/slurm.md` shows how.
    struct SlurmConfig("providers.NAME (type: slurm)") {
        /// What a job runs: a text for `/bin/sh`, or a list of words to run without a shell. It must stay in the foreground
        /// for as long as the machine lives.
        command: Option<Command> = ("each pool sets its own in its `template`");
        /// Partitions in order of preference. A job starts in the first one with room.
        partitions: Vec<String> = ("the cluster's default partition");
        /// More options of `sbatch`, such as `[--account=physics, --time=8:00:00]`.
        options: Vec<Arc<str>> = ("none");
        /// Environment variables for each job. From Ostler's own environment it gets only what a login would give it.
        environment: Environment = ("none");
        /// Directory that jobs run in. Their output goes there, too. It must exist on all nodes.
        working_dir: PathBuf = ("the directory of this file");
        /// How long before its time limit a job is replaced, at most a quarter of the limit. Allow for the time that the
        /// new job waits in the queue.
        end_notice: Millis [0..=DAY] = "15min";
        /// Marks the jobs of this Ostler. Set it if several of them use the same account.
        site: String = ("the provider's name");
        /// The `slurm.conf` of the cluster.
        conf_file: Option<PathBuf> = ("`$SLURM_CONF` or the system's");
        /// How long one of Slurm's commands may take.
        timeout: Millis [100..=DAY] = "30s";
        /// How long a cancelled job may take to end.
        gone_within: Millis [0..=DAY] = "5min";
    }

    /// Settings of a pool whose provider has `type: slurm`.
    struct SlurmTemplate("workloads.NAME.pools.POOL.template (provider type: slurm)") {
        /// What a job of this pool runs.
        command: Option<Command> = ("the provider's");
        /// Partitions in order of preference.
        partitions: Vec<String> = ("the provider's");
        /// Options of `sbatch` to add to those of the provider. If an option appears twice, the last one counts.
        options: Vec<Arc<str>> = ("none");
        /// Environment variables to add to those of the provider.
        environment: Environment = ("none");
    }
}

pub(crate) fn provider(config: SlurmConfig, at: &Cursor<'_>) -> SlurmConfig {
    let working_dir = Some(config.working_dir).filter(|dir| !dir.as_os_str().is_empty());
    SlurmConfig { working_dir: working_dir.unwrap_or_else(|| at.file.resolve(".")), ..config }
}

/// A pool that may launch machines needs a command, its own or the provider's.
pub(crate) fn check_template(config: &SlurmConfig, template: &Cursor<'_>, pool: &Cursor<'_>, max: u32) {
    template.section::<SlurmTemplate>(None);
    let command = template.key("command");
    if !command.is_set() && config.command.is_none() && max > 0 {
        let hint = "set it here or in the provider, to say what a job runs";
        pool.file.error(Code::MissingKey, pool.key_at, format!("{command} is required"), hint);
    }
}

/// What in a provider determines what its machines are.
pub(crate) fn parts(config: &SlurmConfig) -> Json {
    let command = config.command.as_ref().map(Command::to_json);
    json!({
        "command": command, "partitions": config.partitions, "options": config.options, "environment": config.environment.0
    })
}
