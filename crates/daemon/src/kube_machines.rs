//! Providers whose machines are objects of a Kubernetes cluster.

use crate::connect::Opened;
use crate::kubernetes::connection;
use ostler_config::{ClusterApiConfig, NodeClaimsConfig, PodsConfig};
use ostler_provider_cluster_api::ClusterApiProvider;
use ostler_provider_nodeclaims::NodeClaimsProvider;
use ostler_provider_pods::PodsProvider;
use std::sync::Arc;
use std::time::Duration;

/// Shorter than the default of `deadlines.launch`.
const LAUNCH_PATIENCE: Duration = Duration::from_secs(45);

pub(crate) fn pods(config: &PodsConfig) -> Opened {
    let opened = PodsProvider::open(ostler_provider_pods::PodsConfig {
        site: config.site.clone(),
        connection: connection(&config.connection),
        namespace: config.namespace.clone(),
        start_timeout: config.start_timeout,
    });
    Ok(Arc::new(opened?))
}

pub(crate) fn nodeclaims(config: &NodeClaimsConfig) -> Opened {
    let opened = NodeClaimsProvider::open(ostler_provider_nodeclaims::NodeClaimsConfig {
        site: config.site.clone(),
        connection: connection(&config.connection),
        patience: LAUNCH_PATIENCE,
    });
    Ok(Arc::new(opened?))
}

pub(crate) fn cluster_api(config: &ClusterApiConfig) -> Opened {
    let opened = ClusterApiProvider::open(ostler_provider_cluster_api::ClusterApiConfig {
        site: config.site.clone(),
        connection: connection(&config.connection),
        namespace: config.namespace.clone(),
        cluster: config.cluster.clone(),
        api_group: config.api_group.clone(),
    });
    Ok(Arc::new(opened?))
}
