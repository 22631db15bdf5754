//! Builds the [`LaunchSpec`] that a provider receives, from the configuration of an offering and of its workload.
//!
//! An offering is one kind of machine that a pool can launch. An instance record is Ostler's stored state of one
//! machine, and exists before the machine is launched.

use super::Connections;
use ostler_config::OfferingConfig;
use ostler_model::{InstanceId, NodeKind, OfferingId, WorkloadId};
use ostler_provider::{LaunchSpec, Provider, Taints};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Everything that is needed to launch or install a machine of one offering, apart from its instance record.
#[derive(Debug, Clone)]
pub(crate) struct LaunchContext {
    /// The offering's provider. Calls to it bypass the rate limits and timeouts of its `ProviderClient`.
    pub(crate) provider: Arc<dyn Provider>,
    pub(crate) config: OfferingConfig,
    /// The environment variables that a machine needs to join the workload. They may hold secrets.
    pub(crate) environment: BTreeMap<String, String>,
    /// The environment variable that is set to the id of the instance record, if the workload names its workers so.
    pub(crate) name_variable: Option<&'static str>,
}

impl LaunchContext {
    /// Describes the machine for one attempt to launch the instance record `instance`.
    pub(crate) fn launch_spec(&self, instance: InstanceId, attempt: u32) -> LaunchSpec {
        let offering = &self.config.offering;
        let mut environment = self.environment.clone();
        if let Some(variable) = self.name_variable {
            environment.insert(variable.to_owned(), instance.to_string());
        }

        // Only offerings for Kubernetes describe a node, and so have taints.
        let taints = match &offering.node {
            Some(node) => Taints { permanent: node.taints.clone(), startup: node.startup_taints.clone() },
            None => Taints::default(),
        };

        LaunchSpec {
            workload: offering.pool.workload.clone(),
            offering: offering.id.clone(),
            instance,
            attempt,
            kind: NodeKind::Worker,
            instance_type: offering.instance_type.clone(),
            resources: offering.resources.clone(),
            labels: offering.labels.clone(),
            taints,
            tags: self.config.tags.clone(),
            template: self.config.template.clone(),
            environment,
        }
    }
}

impl Connections {
    /// The launch context of an offering. `None` if the offering, its provider or its workload is not configured.
    pub(crate) fn launch_context(
        &self,
        workload: &WorkloadId,
        offering: &OfferingId,
    ) -> Option<LaunchContext> {
        let inner = self.inner.lock();
        let config = inner.offering(workload, offering)?;
        let provider = inner.providers.get(&config.offering.pool.provider)?.clone();
        let client = inner.workloads.get(workload)?;

        let mut environment = client.environment.clone();
        environment.extend(client.workload.join_variables());
        Some(LaunchContext { provider, config, environment, name_variable: client.name_variable })
    }
}
