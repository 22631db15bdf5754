//! Machines from the user's own command or webhook.

use crate::connect::{Opened, own_dir, variables};
use ostler_config::{CallsConfig, Command, WebhookConfig};
use ostler_model::Access;
use ostler_provider_exec::{Backend, CommandConfig, ExecConfig, ExecProvider, TokenSource};
use std::sync::Arc;

pub(crate) fn command(config: &ostler_config::ExecConfig, access: Access) -> Opened {
    let argv = match config.command.clone() {
        Command::Words(words) => words,
        // The operation becomes the script's first argument.
        Command::Shell(text) => {
            vec!["/bin/sh".to_owned(), "-c".to_owned(), format!("{text} \"$@\""), "sh".to_owned()]
        }
    };
    let (working_dir, environment) = (config.working_dir.clone(), variables(&config.environment));
    open(&config.calls, Backend::Command(CommandConfig { argv, working_dir, environment }), access)
}

pub(crate) fn webhook(config: &WebhookConfig, access: Access) -> Opened {
    let token = match (&config.token_file, &config.token_variable) {
        (Some(file), _) => TokenSource::File(file.clone()),
        (None, Some(name)) => TokenSource::Variable(name.clone()),
        (None, None) => TokenSource::None,
    };
    let (url, ca_file) = (config.url.0.clone(), config.ca_file.clone());
    open(&config.calls, Backend::Webhook(ostler_provider_exec::WebhookConfig { url, token, ca_file }), access)
}

fn open(calls: &CallsConfig, backend: Backend, access: Access) -> Opened {
    let opened = ExecProvider::open(ExecConfig {
        site: calls.site.clone(),
        backend,
        state_dir: own_dir(&calls.state_dir, access),
        timeout: calls.timeout,
        appears_within: calls.appears_within,
        gone_within: calls.gone_within,
    });
    Ok(Arc::new(opened?))
}
