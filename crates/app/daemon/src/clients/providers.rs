//! Creates a provider of any type from its settings.

mod external_grpc;

use crate::clients::connections::Providers;
use ostler_config::{Configuration, ProcessConfig, ProviderConfig};
use ostler_model::{Access, ProviderId};
use ostler_provider::Provider;
use ostler_provider_aws::AwsProvider;
use ostler_provider_cluster_api::ClusterApiProvider;
use ostler_provider_exec::ExecProvider;
use ostler_provider_kuberay::KubeRayProvider;
use ostler_provider_kwok::KwokProvider;
use ostler_provider_nodeclaims::NodeClaimsProvider;
use ostler_provider_pods::PodsProvider;
use ostler_provider_process::{LocalProvider, LocalReader};
use ostler_provider_ray::RayNodesProvider;
use ostler_provider_slurm::SlurmProvider;
use ostler_provider_ssh::SshProvider;
use std::any::Any;
use std::error::Error;
use std::sync::Arc;

/// A provider, or what is wrong with its settings.
type Opened = Result<Arc<dyn Provider>, Box<dyn Error>>;

/// Creates the provider `id`. Those in `running` may own state that it has to take over.
pub(super) fn open(
    all: &Configuration,
    id: &ProviderId,
    config: &ProviderConfig,
    running: &Providers,
    access: Access,
) -> Opened {
    Ok(match config.clone() {
        ProviderConfig::Aws(config) => Arc::new(AwsProvider::open(config, access)?),
        ProviderConfig::ClusterApi(config) => Arc::new(ClusterApiProvider::open(config, access)?),
        ProviderConfig::Exec(config) => Arc::new(ExecProvider::command(&config, access)?),
        ProviderConfig::ExternalGrpc(config) => external_grpc::open(all, id, config, running, access)?,
        ProviderConfig::KubeRay(config) => Arc::new(KubeRayProvider::open(config, access)?),
        // The provider's name tells the nodes of two providers in one cluster apart.
        ProviderConfig::Kwok(config) => Arc::new(KwokProvider::open(id.to_string(), &config, access)?),
        ProviderConfig::NodeClaims(config) => Arc::new(NodeClaimsProvider::open(config, access)?),
        ProviderConfig::Pods(config) => Arc::new(PodsProvider::open(config, access)?),
        ProviderConfig::Process(config) => open_process(config, running, access)?,
        ProviderConfig::Ray(config) => {
            // Where machines need no proof of ownership, those of another autoscaler must stay out of sight.
            let lists_rays_workers = !all.chosen_sites.contains(id);
            Arc::new(RayNodesProvider::open(config, lists_rays_workers, access)?)
        }
        // It needs no `access`, because it writes only to launch and to terminate.
        ProviderConfig::Slurm(config) => Arc::new(SlurmProvider::new(config)),
        ProviderConfig::Ssh(config) => Arc::new(SshProvider::open(config, access)?),
        ProviderConfig::Webhook(config) => Arc::new(ExecProvider::webhook(&config, access)?),
    })
}

/// A state directory has one owner. If that is a running provider of ours, it goes on with the new settings.
fn open_process(config: ProcessConfig, running: &Providers, access: Access) -> Opened {
    if !access.may_write() {
        return Ok(Arc::new(LocalReader::new(&config)));
    }

    for provider in of_type::<LocalProvider>(running) {
        if let Some(provider) = provider.reconfigured(config.clone()) {
            return Ok(Arc::new(provider));
        }
    }
    Ok(Arc::new(LocalProvider::open(config)?))
}

/// The running providers of one type.
fn of_type<P: Provider>(running: &Providers) -> impl Iterator<Item = &P> {
    running.values().filter_map(|provider| (&**provider as &dyn Any).downcast_ref())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::connections::LaunchContext;
    use crate::configuration::reload::tests::configuration;
    use ostler_config::Command;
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

        let provider =
            Arc::new(ExecProvider::command(&config, Access::ReadWrite).expect("a good configuration"));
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
