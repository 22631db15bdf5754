//! Providers whose machines Ostler logs in to.

use crate::clients::connect::own_dir;
use ostler_config::{LoginConfig, RayNodesConfig, SshConfig};
use ostler_install::{HostKeys, Login};
use ostler_model::Access;
use ostler_provider::ProviderError;
use ostler_provider_ray::RayNodesProvider;
use ostler_provider_ssh::SshProvider;

pub(crate) fn ssh_provider(config: &SshConfig, access: Access) -> Result<SshProvider, ProviderError> {
    SshProvider::open(ostler_provider_ssh::SshConfig {
        site: config.site.clone(),
        hosts: config.hosts.iter().map(ToString::to_string).collect(),
        login: login(&config.login, HostKeys::Known(config.state_dir.join("known_hosts"))),
        stop_grace: config.stop_grace,
        state_dir: config.state_dir.clone(),
        access,
    })
}

pub(crate) fn ray_provider(
    config: &RayNodesConfig,
    lists_rays_workers: bool,
    access: Access,
) -> Result<RayNodesProvider, ProviderError> {
    let provider = config.provider.0.clone();
    let joins_by_itself = provider["disable_node_updaters"] == true;
    RayNodesProvider::open(ostler_provider_ray::RayNodesConfig {
        site: config.site.clone(),
        cluster_name: config.cluster_name.clone(),
        python: config.python.clone(),
        environment: crate::clients::connect::variables(&config.environment),
        login: (!joins_by_itself).then(|| login(&config.login, HostKeys::Any)),
        state_dir: own_dir(&config.state_dir, access),
        timeout: config.timeout,
        appears_within: config.appears_within,
        gone_within: config.gone_within,
        lists_rays_workers,
        provider,
        access,
    })
}

fn login(config: &LoginConfig, host_keys: HostKeys) -> Login {
    Login {
        user: config.user.clone(),
        key_file: config.key_file.clone(),
        proxy_command: config.proxy_command.clone(),
        host_keys,
    }
}
