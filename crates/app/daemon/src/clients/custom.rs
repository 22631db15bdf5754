//! Machines from the user's own command or webhook.

use crate::clients::connect::{Opened, own_dir, variables};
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::connections::LaunchContext;
    use crate::configuration::reload::tests::configuration;
    use ostler_config::ProviderConfig;
    use serde_json::Value;

    fn first_block<'a>(text: &'a str, language: &str) -> &'a str {
        text.split("```").find_map(|block| block.strip_prefix(language)).expect("a block")
    }

    #[tokio::test]
    async fn the_launch_request_of_a_kubernetes_pool_is_that_of_the_manual() {
        let page = include_str!("../../../../../docs/providers/custom.md");
        let (_, section) = page.split_once("## Kubernetes nodes").expect("the section");
        let dir = tempfile::tempdir().expect("a directory");
        let mut all = configuration(first_block(section, "yaml"));
        let Some(ProviderConfig::Exec(mut config)) = all.providers.remove("mine") else {
            panic!("no command")
        };
        config.command = Command::Shell(r#"cat >request; echo '{"id": "vm"}'; :"#.to_owned());
        config.working_dir = dir.path().into();
        config.calls.state_dir = dir.path().join("state");

        let provider = command(&config, Access::ReadWrite).expect("a good configuration");
        let pool = all.workloads[0].offerings[0].clone();
        let context = LaunchContext { provider, pool, environment: Default::default(), name_variable: None };
        context.provider.launch(&context.spec("i".into(), 1), &"i.1".into()).await.expect("a machine");

        let sent = std::fs::read(dir.path().join("request")).expect("a request");
        let sent: Value = serde_json::from_slice(&sent).expect("JSON");
        let documented: Value = serde_json::from_str(first_block(section, "json")).expect("JSON");
        for (key, value) in documented.as_object().expect("an object") {
            assert_eq!(sent[key], *value, "{key}");
        }
    }
}
