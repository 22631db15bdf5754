//! Keeps the nodes of Auto Scaling groups for as long as Cluster Autoscaler runs.

use crate::clients::kubernetes::connection;
use crate::run::sources::within;
use ostler_config::{Configuration, DeploymentName, KubernetesConfig, OfferingConfig, WorkloadKind};
use ostler_kube_client::Connection;
use ostler_migrate::common::handover::Predecessor;
use ostler_model::{CloudInstance, Failure, FailureClass, Millis, OfferingId, ProviderId, WorkloadId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};

/// The listing waits for this answer.
const READ_WITHIN: Millis = Millis::secs(5);
const WHY_HELD: &str = "Cluster Autoscaler still manages its group";

/// Those of the workloads that name one.
#[derive(Debug, Default)]
pub(crate) struct ClusterAutoscalers(Mutex<BTreeMap<WorkloadId, Known>>);

#[derive(Debug, Clone)]
struct Known {
    settings: (Connection, DeploymentName),
    deployment: Predecessor,
    /// Why the nodes are kept, for people. `None` once it is known to be stopped.
    warning: Option<String>,
}

impl ClusterAutoscalers {
    /// Forbids the removal of those of a provider's machines that Cluster Autoscaler still manages.
    pub(crate) async fn hold(
        &self,
        config: &Configuration,
        provider: &ProviderId,
        machines: &mut [CloudInstance],
    ) {
        let mut named = BTreeSet::new();
        for workload in config.workloads.iter().filter(|workload| !workload.policy.is_shadow()) {
            let WorkloadKind::Kubernetes(kind) = &workload.kind else { continue };
            let Some(name) = &kind.cluster_autoscaler else { continue };
            named.insert(&workload.id);

            let is_group =
                |one: &&OfferingConfig| one.offering.pool.provider == *provider && group(one).is_some();
            let groups: BTreeSet<&OfferingId> =
                workload.offerings.iter().filter(is_group).map(|one| &one.offering.id).collect();
            if groups.is_empty() || !self.may_run(&workload.id, kind, name).await {
                continue;
            }

            for machine in
                machines.iter_mut().filter(|one| one.workload == workload.id && groups.contains(&one.pool))
            {
                machine.cannot_end.get_or_insert_with(|| WHY_HELD.to_owned());
            }
        }
        self.0.lock().retain(|workload, _| named.contains(workload));
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.0.lock().values().filter_map(|known| known.warning.clone()).collect()
    }

    /// If the Deployment cannot be read, it stays stopped if it was, and otherwise counts as running.
    async fn may_run(&self, workload: &WorkloadId, kind: &KubernetesConfig, name: &DeploymentName) -> bool {
        let settings = (connection(&kind.connection), name.clone());
        let before = self.0.lock().get(workload).filter(|known| known.settings == settings).cloned();
        let was_stopped = before.as_ref().is_some_and(|known| known.warning.is_none());

        let new = || Predecessor::new(&settings.0, &name.namespace, &name.name).ok();
        let Some(deployment) = before.map(|known| known.deployment).or_else(new) else { return true };
        let read = async {
            deployment
                .has_replicas()
                .await
                .map_err(|error| Failure::new(FailureClass::Transient, error.message))
        };

        let title = format!("Cluster Autoscaler ({}/{})", name.namespace, name.name);
        let consequence = "so Ostler removes no node of an Auto Scaling group";
        let warning = match within(READ_WITHIN, read).await {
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

        let may_run = warning.is_some();
        self.0.lock().insert(workload.clone(), Known { settings, deployment, warning });
        may_run
    }
}

/// The name of the Auto Scaling group from which the offering's machines come.
pub(super) fn group(offering: &OfferingConfig) -> Option<&str> {
    offering.template["auto_scaling_group"].as_str()
}

/// Undoes [`ClusterAutoscalers::hold`] in a copy of a listing.
pub(super) fn release(machine: &mut CloudInstance) {
    machine.cannot_end.take_if(|why| why == WHY_HELD);
}
