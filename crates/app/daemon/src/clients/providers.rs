//! Creates a provider, the client of a service that launches and terminates machines, from its settings. A new type of
//! provider is added to [`open`].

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
use ostler_provider_nodeclaims::{KarpenterCaches, NodeClaimsProvider};
use ostler_provider_pods::PodsProvider;
use ostler_provider_process::{LocalProvider, LocalReader};
use ostler_provider_ray::RayNodesProvider;
use ostler_provider_slurm::SlurmProvider;
use ostler_provider_ssh::SshProvider;
use std::any::Any;
use std::error::Error;
use std::sync::Arc;

/// A new provider, or the reason why its settings cannot be used.
type OpenResult = Result<Arc<dyn Provider>, Box<dyn Error>>;

/// Creates the provider `id` from its `settings`. During a reload, `running` holds the current providers, which may own
/// state that the new one has to take over.
pub(super) fn open(
    configuration: &Configuration,
    id: &ProviderId,
    settings: &ProviderConfig,
    running: &Providers,
    access: Access,
    karpenter_caches: &KarpenterCaches,
) -> OpenResult {
    Ok(match settings.clone() {
        ProviderConfig::Aws(config) => Arc::new(AwsProvider::open(config, access)?),
        ProviderConfig::ClusterApi(config) => Arc::new(ClusterApiProvider::open(config, access)?),
        ProviderConfig::Exec(config) => Arc::new(ExecProvider::command(&config, access)?),
        ProviderConfig::ExternalGrpc(config) => {
            external_grpc::open(configuration, id, config, running, access)?
        }
        ProviderConfig::KubeRay(config) => Arc::new(KubeRayProvider::open(config, access)?),
        // The provider's name distinguishes the nodes of two KWOK providers in one cluster.
        ProviderConfig::Kwok(config) => Arc::new(KwokProvider::open(id.to_string(), &config, access)?),
        ProviderConfig::NodeClaims(config) => {
            Arc::new(NodeClaimsProvider::open(config, access, karpenter_caches)?)
        }
        ProviderConfig::Pods(config) => Arc::new(PodsProvider::open(config, access)?),
        ProviderConfig::Process(config) => open_process(config, running, access)?,
        ProviderConfig::Ray(config) => {
            // The `site` is the name with which a provider tags its machines. If the user has chosen one, Ostler
            // manages every listed machine without further proof of ownership. The workers of Ray's own autoscaler must
            // then not be listed, or Ostler would treat them as its own.
            let lists_rays_workers = !configuration.providers_with_custom_site.contains(id);
            Arc::new(RayNodesProvider::open(config, lists_rays_workers, access)?)
        }
        // Slurm needs no `access`: it writes only to launch and to terminate, which `ReadOnlyProvider` blocks.
        ProviderConfig::Slurm(config) => Arc::new(SlurmProvider::new(config)),
        ProviderConfig::Ssh(config) => Arc::new(SshProvider::open(config, access)?),
        ProviderConfig::Webhook(config) => Arc::new(ExecProvider::webhook(&config, access)?),
    })
}

/// Creates a provider of type `process`. Its state directory can have only one owner, so if a running provider owns the
/// directory, the new one is derived from it. A read-only provider reads the directory without owning it.
fn open_process(config: ProcessConfig, running: &Providers, access: Access) -> OpenResult {
    if !access.may_write() {
        return Ok(Arc::new(LocalReader::new(&config)));
    }

    for provider in running_of_type::<LocalProvider>(running) {
        if let Some(provider) = provider.reconfigured(config.clone()) {
            return Ok(Arc::new(provider));
        }
    }
    Ok(Arc::new(LocalProvider::open(config)?))
}

/// The running providers of the concrete type `P`.
fn running_of_type<P: Provider>(running: &Providers) -> impl Iterator<Item = &P> {
    running.values().filter_map(|provider| (&**provider as &dyn Any).downcast_ref())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::connections::LaunchContext;
    use crate::configuration::reload::tests::configuration;
    use ostler_config::Command;
    use serde_json::Value;

    /// The first code block in `language` of a Markdown text.
    fn first_block<'a>(text: &'a str, language: &str) -> &'a str {
        text.split("```").find_map(|block| block.strip_prefix(language)).expect("a block")
    }

    #[tokio::test]
    async fn the_launch_request_of_a_kubernetes_pool_is_that_of_the_manual() {
        let page = include_str!("../../../../../docs/providers/custom.md");
        let (_, section) = page.split_once("## Kubernetes nodes").expect("the section");
        let dir = tempfile::tempdir().expect("a directory");
        let mut example = configuration(first_block(section, "yaml"));
        let Some(ProviderConfig::Exec(mut config)) = example.providers.remove("mine") else {
            panic!("no command")
        };
        config.command = Command::Shell(r#"cat >request; echo '{"id": "vm"}'; :"#.to_owned());
        config.working_dir = dir.path().into();
        config.calls.state_dir = dir.path().join("state");

        let provider =
            Arc::new(ExecProvider::command(&config, Access::ReadWrite).expect("a good configuration"));
        let config = example.workloads[0].offerings[0].clone();
        let context =
            LaunchContext { provider, config, environment: Default::default(), name_variable: None };
        context.provider.launch(&context.launch_spec("i".into(), 1), &"i.1".into()).await.expect("a machine");

        let sent = std::fs::read(dir.path().join("request")).expect("a request");
        let sent: Value = serde_json::from_slice(&sent).expect("JSON");
        let documented: Value = serde_json::from_str(first_block(section, "json")).expect("JSON");
        for (key, value) in documented.as_object().expect("an object") {
            assert_eq!(sent[key], *value, "{key}");
        }
    }
}
