//! Keeps Ostler from removing the nodes of Auto Scaling groups while Cluster Autoscaler still manages them.
//!
//! A workload's configuration can name Cluster Autoscaler's Deployment. Each time a provider lists its machines, that
//! Deployment is read. As long as it has replicas, the groups' machines are marked as not removable before the planner
//! sees them.

use crate::clients::kubernetes::read_only_connection;
use crate::timeouts::with_timeout;
use ostler_config::{Configuration, DeploymentName, KubernetesConfig, OfferingConfig, WorkloadKind};
use ostler_kube_client::Connection;
use ostler_migrate::common::handover::PreviousAutoscaler;
use ostler_model::{CloudInstance, Failure, FailureClass, Millis, OfferingId, ProviderId, WorkloadId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};

/// The timeout for reading the Deployment. It is short, because the provider's listing waits for the result.
const READ_TIMEOUT: Millis = Millis::secs(5);
/// The reason that is given for a machine that must not be removed.
const PROTECTION_REASON: &str = "Cluster Autoscaler still manages its group";

/// The last known state of Cluster Autoscaler, for each workload that names its Deployment.
#[derive(Debug, Default)]
pub(crate) struct ClusterAutoscalers(Mutex<BTreeMap<WorkloadId, AutoscalerState>>);

/// The result of the last read of one Cluster Autoscaler's Deployment.
#[derive(Debug, Clone)]
struct AutoscalerState {
    /// The cluster and the name of the Deployment. If a reload changes either, this state no longer applies.
    connection: Connection,
    name: DeploymentName,
    /// The client that reads the Deployment.
    deployment: PreviousAutoscaler,
    /// The warning that tells users why no node is removed. `None` if Cluster Autoscaler is known to be stopped.
    warning: Option<String>,
}

impl ClusterAutoscalers {
    /// Marks the machines in a provider's listing that Cluster Autoscaler may still manage as not removable.
    pub(crate) async fn protect_machines(
        &self,
        config: &Configuration,
        provider: &ProviderId,
        machines: &mut [CloudInstance],
    ) {
        let mut workloads_with_autoscaler = BTreeSet::new();
        for workload in config.workloads.iter().filter(|workload| !workload.policy.is_shadow()) {
            let WorkloadKind::Kubernetes(kind) = &workload.kind else { continue };
            let Some(name) = &kind.cluster_autoscaler else { continue };
            workloads_with_autoscaler.insert(&workload.id);

            // Only the offerings (kinds of machine) that are backed by an Auto Scaling group are at stake.
            let group_offerings: BTreeSet<&OfferingId> = workload
                .offerings
                .iter()
                .filter(|configured| configured.offering.pool.provider == *provider)
                .filter(|configured| auto_scaling_group(configured).is_some())
                .map(|configured| &configured.offering.id)
                .collect();
            if group_offerings.is_empty() || !self.may_be_running(&workload.id, kind, name).await {
                continue;
            }

            for machine in machines.iter_mut() {
                if machine.workload == workload.id && group_offerings.contains(&machine.offering) {
                    machine.termination_blocker.get_or_insert_with(|| PROTECTION_REASON.to_owned());
                }
            }
        }

        // Drop the state, and so the warning, of workloads that no longer name a Deployment.
        self.0.lock().retain(|workload, _| workloads_with_autoscaler.contains(workload));
    }

    /// A warning for each Cluster Autoscaler that may be running, for `ostler status`.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.0.lock().values().filter_map(|state| state.warning.clone()).collect()
    }

    /// Reads the Deployment, updates the workload's warning, and returns whether Cluster Autoscaler may be running. If
    /// the Deployment cannot be read, it counts as running, unless it was last known to be stopped.
    async fn may_be_running(
        &self,
        workload: &WorkloadId,
        kind: &KubernetesConfig,
        name: &DeploymentName,
    ) -> bool {
        let connection = read_only_connection(&kind.connection);
        let previous = self
            .0
            .lock()
            .get(workload)
            .filter(|state| state.connection == connection && state.name == *name)
            .cloned();
        let was_stopped = previous.as_ref().is_some_and(|state| state.warning.is_none());

        let deployment = match previous {
            Some(state) => state.deployment,
            None => match PreviousAutoscaler::new(&connection, &name.namespace, &name.name) {
                Ok(deployment) => deployment,
                Err(_) => return true,
            },
        };
        let has_replicas = async {
            deployment
                .has_replicas()
                .await
                .map_err(|error| Failure::new(FailureClass::Transient, error.message))
        };

        let title = format!("Cluster Autoscaler ({}/{})", name.namespace, name.name);
        let consequence = "so Ostler removes no node of an Auto Scaling group";
        let warning = match with_timeout(READ_TIMEOUT, has_replicas).await {
            Ok(false) => None,
            Err(_) if was_stopped => None,
            Ok(true) => Some(format!(
                "{title} runs, {consequence}. Run `ostler handover --from-cluster-autoscaler`. If GitOps manages it, set its \
                 replicas to 0 there too [OSTLER-P639]"
            )),
            Err(failure) => {
                Some(format!("{title} may run, {consequence}: {} [OSTLER-P639]", failure.message))
            }
        };

        let may_be_running = warning.is_some();
        self.0.lock().insert(
            workload.clone(),
            AutoscalerState { connection, name: name.clone(), deployment, warning },
        );
        may_be_running
    }
}

/// The name of the Auto Scaling group that provides an offering's machines, if one does.
pub(super) fn auto_scaling_group(offering: &OfferingConfig) -> Option<&str> {
    offering.template["auto_scaling_group"].as_str()
}

/// Undoes [`ClusterAutoscalers::protect_machines`] for one machine, to simulate that Cluster Autoscaler has stopped.
pub(super) fn remove_protection(machine: &mut CloudInstance) {
    if machine.termination_blocker.as_deref() == Some(PROTECTION_REASON) {
        machine.termination_blocker = None;
    }
}
