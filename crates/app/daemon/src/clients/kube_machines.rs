//! Providers whose machines are objects of a Kubernetes cluster.

use crate::clients::connect::Opened;
use crate::clients::kubernetes::connection;
use ostler_config::{ClusterApiConfig, NodeClaimsConfig, PodsConfig};
use ostler_model::Access;
use ostler_provider_cluster_api::ClusterApiProvider;
use ostler_provider_nodeclaims::NodeClaimsProvider;
use ostler_provider_pods::PodsProvider;
use std::sync::Arc;
use std::time::Duration;

/// Shorter than the default of `deadlines.launch`.
const LAUNCH_PATIENCE: Duration = Duration::from_secs(45);

pub(crate) fn pods(config: &PodsConfig, access: Access) -> Opened {
    let opened = PodsProvider::open(ostler_provider_pods::PodsConfig {
        site: config.site.clone(),
        connection: connection(&config.connection).with(access),
        namespace: config.namespace.clone(),
        start_timeout: config.start_timeout,
    });
    Ok(Arc::new(opened?))
}

pub(crate) fn nodeclaims(config: &NodeClaimsConfig, access: Access) -> Opened {
    let opened = NodeClaimsProvider::open(ostler_provider_nodeclaims::NodeClaimsConfig {
        site: config.site.clone(),
        connection: connection(&config.connection).with(access),
        patience: LAUNCH_PATIENCE,
    });
    Ok(Arc::new(opened?))
}

pub(crate) fn cluster_api(config: &ClusterApiConfig, access: Access) -> Opened {
    let opened = ClusterApiProvider::open(ostler_provider_cluster_api::ClusterApiConfig {
        site: config.site.clone(),
        connection: connection(&config.connection).with(access),
        namespace: config.namespace.clone(),
        cluster: config.cluster.clone(),
        api_group: config.api_group.clone(),
    });
    Ok(Arc::new(opened?))
}
