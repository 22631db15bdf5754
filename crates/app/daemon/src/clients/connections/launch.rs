//! What a launch needs to know of its pool, its provider and its workload.

use super::Connections;
use ostler_config::OfferingConfig;
use ostler_model::{InstanceId, NodeKind, OfferingId, WorkloadId};
use ostler_provider::{LaunchSpec, Provider, Taints};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a launch needs beside its record.
#[derive(Debug, Clone)]
pub(crate) struct LaunchContext {
    pub(crate) provider: Arc<dyn Provider>,
    pub(crate) pool: OfferingConfig,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) name_variable: Option<&'static str>,
}

impl LaunchContext {
    /// What the provider is asked for.
    pub(crate) fn spec(&self, instance: InstanceId, attempt: u32) -> LaunchSpec {
        let pool = &self.pool.offering;
        let mut environment = self.environment.clone();
        environment.extend(self.name_variable.map(|name| (name.to_owned(), instance.to_string())));
        let taints = match &pool.node {
            Some(node) => Taints { permanent: node.taints.clone(), startup: node.startup_taints.clone() },
            None => Taints::default(),
        };

        LaunchSpec {
            workload: pool.pool.workload.clone(),
            pool: pool.id.clone(),
            instance,
            attempt,
            kind: NodeKind::Worker,
            instance_type: pool.instance_type.clone(),
            resources: pool.resources.clone(),
            labels: pool.labels.clone(),
            taints,
            tags: self.pool.tags.clone(),
            template: self.pool.template.clone(),
            environment,
        }
    }
}

impl Connections {
    pub(crate) fn launch_context(
        &self,
        workload: &WorkloadId,
        offering: &OfferingId,
    ) -> Option<LaunchContext> {
        let parts = self.parts.lock();
        let configured = parts.pool(workload, offering)?.clone();
        let provider = parts.providers.get(&configured.offering.pool.provider)?.clone();
        let connected = parts.workloads.get(workload)?;
        let (mut environment, name_variable) = (connected.environment.clone(), connected.name_variable);
        environment.extend(connected.workload.variables());
        Some(LaunchContext { provider, pool: configured, environment, name_variable })
    }
}
