//! Machines that are Slurm jobs.

use crate::clients::connect::variables;
use ostler_config::{Command, SlurmConfig};
use ostler_provider::Provider;
use ostler_provider_slurm::{SlurmProvider, Template};
use std::sync::Arc;

pub(crate) fn provider(config: &SlurmConfig) -> Arc<dyn Provider> {
    let command = config.command.clone().map(|command| match command {
        Command::Shell(text) => ostler_provider_slurm::Command::Shell(text),
        Command::Words(words) => ostler_provider_slurm::Command::Words(words),
    });
    Arc::new(SlurmProvider::new(ostler_provider_slurm::SlurmConfig {
        site: config.site.clone(),
        template: Template {
            command,
            partitions: config.partitions.clone(),
            options: config.options.iter().map(ToString::to_string).collect(),
            environment: variables(&config.environment),
        },
        working_dir: config.working_dir.clone(),
        conf_file: config.conf_file.clone(),
        end_notice: config.end_notice,
        timeout: config.timeout,
        gone_within: config.gone_within,
    }))
}
