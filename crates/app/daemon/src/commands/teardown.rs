//! The safety checks of `ostler down`, the command that terminates all of Ostler's machines.
//!
//! With a wrong kubeconfig context or address, the command would terminate machines without draining them in their real
//! cluster. So it first identifies the clusters that the configuration points at, and compares them with the store, the
//! Leases and the machines. A cluster that no longer exists passes, so that its machines can still be terminated.
//! Nothing in this module changes a cluster.
//!
//! A cluster is identified by its *session*: Ray's session name, or the id of a Kubernetes cluster. The store, the
//! database with Ostler's records of its machines, has the session that Ostler last saw.

use crate::clients::connections::Connections;
use crate::clients::kubernetes;
use crate::clock::duration;
use crate::commands::inventory::Inventory;
use crate::error::DaemonError;
use crate::run::store_writer::decode_records;
use crate::timeouts::{observe_once, with_timeout};
use ostler_config::{Configuration, WorkloadConfig, WorkloadKind};
use ostler_model::{Failure, FailureClass, Millis, WorkloadId, WorkloadState};
use ostler_planner::{HoldReason, Vocabulary, plan};
use ostler_store::Store;
use ostler_workload::Workload;
use ostler_workload_kubernetes::{Config, identify};
use ostler_workload_ray::probe_former_head;
use std::fmt::Display;
use std::time::{Duration, Instant};

/// How long to wait for the registration of a dead Ostler to expire in Ray's GCS, which takes up to 20 seconds.
const REGISTRATION_EXPIRY: Duration = Duration::from_secs(25);
/// The wait between two observations of a cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A cluster counts as gone only after this many requests in a row have got no response.
const ATTEMPTS: u32 = 4;
/// The timeout for finding the Leases in a cluster, and waiting until those of dead Ostler processes have expired.
const LEASES_TIMEOUT: Millis = Millis::secs(60);

/// A reason why `ostler down` should stop. Each variant holds the message for the user.
#[derive(Debug)]
pub enum Objection {
    /// The store belongs to another cluster.
    OtherCluster(String),
    /// A provider reports that its machines have joined another cluster.
    NodesElsewhere(String),
    /// Another Ostler is running in the cluster.
    OtherOstler(String),
    /// The cluster exists, but a check could not be completed.
    Unchecked(String),
}

/// The Ray and Kubernetes clusters that `ostler down` is about to empty. Polars has no cluster that could be checked.
#[derive(Debug)]
pub struct TeardownTargets {
    clusters: Vec<TargetCluster>,
}

/// The cluster of one workload.
#[derive(Debug)]
struct TargetCluster {
    workload: WorkloadId,
    /// A description for messages, for example `the Ray cluster at head:6379`.
    name: String,
    /// `None` for a Ray cluster.
    kubernetes: Option<KubernetesTarget>,
}

/// How to reach a Kubernetes cluster, and what it has said about its identity.
#[derive(Debug)]
struct KubernetesTarget {
    config: Config,
    /// The name of the Lease in the configuration, if it has one.
    lease: Option<String>,
    /// The cluster's id. `Ok(None)` if the cluster did not respond, and an error if it responded without an id.
    id: Result<Option<String>, Failure>,
    /// The timeout of one request for the id.
    timeout: Duration,
}

impl TeardownTargets {
    /// Finds the clusters of a configuration, and asks each Kubernetes cluster for its id.
    pub async fn find(configuration: &Configuration) -> Self {
        let mut clusters = Vec::new();
        for workload in &configuration.workloads {
            clusters.extend(TargetCluster::identify(workload, configuration.deadlines.observe).await);
        }
        Self { clusters }
    }

    /// A sentence for each workload that tells the user which cluster it points at.
    pub fn descriptions(&self) -> impl Iterator<Item = String> {
        self.clusters.iter().map(|target| format!("Workload {} is {}.", target.workload, target.name))
    }

    /// Objects if a Kubernetes cluster has responded without giving its id, which all other checks need.
    pub fn check_ids(&self) -> Option<Objection> {
        for target in &self.clusters {
            if let Some(KubernetesTarget { id: Err(failure), .. }) = &target.kubernetes {
                return Some(target.unchecked_objection(failure));
            }
        }
        None
    }

    /// Removes the Leases of clusters that did not respond from the configuration. A Lease in a cluster that is gone
    /// can never be acquired.
    pub fn drop_unreachable_leases(&self, configuration: &mut Configuration) {
        for workload in &mut configuration.workloads {
            let Some(target) = self.clusters.iter().find(|target| target.workload == workload.id) else {
                continue;
            };
            if let Some(KubernetesTarget { id: Ok(None), .. }) = &target.kubernetes
                && let WorkloadKind::Kubernetes(kind) = &mut workload.kind
            {
                kind.lease = None;
            }
        }
    }

    /// Objects if the store has machines of a different Kubernetes cluster than the one that the workload points at.
    pub fn check_store(&self, store: &dyn Store) -> Option<Objection> {
        for target in &self.clusters {
            let Some(id) = target.cluster_id() else { continue };
            let Ok(stored) = store.load(&target.workload) else { continue };
            let (records, memory) = decode_records(&target.workload, &stored);

            // `cloud` is the provider's id of a record's machine, and `memory` is the planner's stored state.
            let has_machines = records.iter().any(|record| record.state().cloud_id().is_some());
            let is_other_cluster = !memory.session.is_empty() && memory.session != *id;
            if has_machines && is_other_cluster {
                return Some(target.other_cluster_objection(&memory.session));
            }
        }
        None
    }

    /// Objects if a running Ostler holds a Lease in one of the Kubernetes clusters, other than the configured Lease.
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a request fails in a cluster that has just responded.
    pub async fn check_leases(&self) -> Result<Option<Objection>, DaemonError> {
        let mut unchecked = None;
        for target in &self.clusters {
            let Some(KubernetesTarget { config, lease, id: Ok(Some(_)), .. }) = &target.kubernetes else {
                continue;
            };
            match with_timeout(LEASES_TIMEOUT, identify::find_running_ostler(config, lease.as_deref())).await
            {
                Ok(None) => {}
                Ok(Some(holder)) => return Ok(Some(target.other_ostler_objection(&holder))),
                // Keep going after a missing permission, because a running Ostler elsewhere is the more important
                // finding.
                Err(failure) if failure.class == FailureClass::Denied => {
                    unchecked = Some(target.unchecked_objection(&failure));
                }
                Err(failure) => {
                    return Err(DaemonError::Unusable(format!("workload {}: {failure}", target.workload)));
                }
            }
        }
        Ok(unchecked)
    }

    /// Observes each cluster whose workload has machines. Objects if another Ostler is scaling it, or if the planner
    /// finds that the machines belong to another cluster. Another Ostler takes precedence; otherwise the first
    /// objection is returned.
    pub async fn check_machines(
        &self,
        inventory: &Inventory,
        connections: &Connections,
    ) -> Option<Objection> {
        let mut objections = Vec::new();
        for target in self.clusters.iter().filter(|target| target.has_machines(inventory)) {
            // A Kubernetes cluster without an id cannot be compared with anything.
            if target.kubernetes.is_some() && target.cluster_id().is_none() {
                objections.extend(target.check_still_unreachable().await);
                continue;
            }

            let Some(client) = connections.workload(&target.workload) else { continue };
            let state = match observe_without_dead_ostlers(&*client.workload).await {
                Ok(state) => state,
                // The cluster exists, because it has given its id or has refused the request.
                Err(failure) if target.cluster_id().is_some() || is_refusal(&failure) => {
                    objections.push(target.unchecked_objection(&failure));
                    continue;
                }
                // The cluster is gone, and it must still be possible to terminate its machines.
                Err(_) => continue,
            };
            if let Some(other) = other_ostler(&state) {
                return Some(target.other_ostler_objection(other));
            }
            objections.extend(target.check_with_planner(inventory, state).await);
        }
        objections.into_iter().next()
    }
}

/// Whether a cluster has denied or throttled a request, which proves that the cluster exists.
pub fn is_refusal(failure: &Failure) -> bool {
    matches!(failure.class, FailureClass::Denied | FailureClass::Throttled)
}

/// Observes a workload, with up to [`ATTEMPTS`] attempts while the failures are transient.
async fn observe_with_retries(workload: &dyn Workload) -> Result<WorkloadState, Failure> {
    for _ in 1..ATTEMPTS {
        match observe_once(workload).await {
            Err(failure) if failure.class == FailureClass::Transient => {
                tokio::time::sleep(POLL_INTERVAL).await
            }
            result => return result,
        }
    }
    observe_once(workload).await
}

/// Observes a workload. If another Ostler is registered as its autoscaler, waits up to [`REGISTRATION_EXPIRY`] for that
/// registration to expire, so that the result names another Ostler only if that one is still running.
async fn observe_without_dead_ostlers(workload: &dyn Workload) -> Result<WorkloadState, Failure> {
    let start = Instant::now();
    loop {
        let state = observe_with_retries(workload).await?;
        if other_ostler(&state).is_none() || start.elapsed() > REGISTRATION_EXPIRY {
            return Ok(state);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The name of the other autoscaler that is registered in a cluster, if that autoscaler is an Ostler.
fn other_ostler(state: &WorkloadState) -> Option<&str> {
    let name = state.other_autoscaler.as_ref()?.name.as_str();
    name.starts_with("Ostler ").then_some(name)
}

impl TargetCluster {
    /// Describes the cluster of a workload, and asks a Kubernetes cluster for its id. `None` for Polars, and for a
    /// kubeconfig that cannot be used, which is reported later when the workload's client is created.
    async fn identify(workload: &WorkloadConfig, request_timeout: Millis) -> Option<Self> {
        let kind = match &workload.kind {
            WorkloadKind::Polars(..) => return None,
            WorkloadKind::Ray(ray) => {
                let name = format!("the Ray cluster at {}", ray.address);
                return Some(Self { workload: workload.id.clone(), name, kubernetes: None });
            }
            WorkloadKind::Kubernetes(kind) => kind,
        };

        let config = kubernetes::client_config(workload, kind);
        let address = identify::address(&config).ok()?;
        let timeout = duration(request_timeout);
        let id = identify::cluster_id(&config, ATTEMPTS, timeout).await.map_err(Into::into);

        let context = config.connection.context_name().map(|name| format!("context {name}, "));
        let id_text = match &id {
            Ok(Some(id)) => format!("id {id}"),
            Ok(None) => "no answer".to_owned(),
            Err(_) => "id unknown".to_owned(),
        };
        let name = format!("the Kubernetes cluster at {address} ({}{id_text})", context.unwrap_or_default());
        let lease = kind.lease.as_ref().map(|lease| lease.name.clone());
        Some(Self {
            workload: workload.id.clone(),
            name,
            kubernetes: Some(KubernetesTarget { config, lease, id, timeout }),
        })
    }

    /// The id of a Kubernetes cluster. `None` for Ray, and if the cluster has not given its id.
    fn cluster_id(&self) -> Option<&String> {
        self.kubernetes.as_ref()?.id.as_ref().ok()?.as_ref()
    }

    /// Asks an unreachable Kubernetes cluster once more. Objects if it responds now, because the other checks have
    /// skipped it.
    async fn check_still_unreachable(&self) -> Option<Objection> {
        let KubernetesTarget { config, timeout, .. } = self.kubernetes.as_ref()?;
        match identify::cluster_id(config, 1, *timeout).await {
            Ok(None) => None,
            _ => Some(self.unchecked_objection(&"it did not answer at first, but does now")),
        }
    }

    /// Whether the workload has a machine to terminate, according to a provider's listing or to the store.
    fn has_machines(&self, inventory: &Inventory) -> bool {
        inventory.launched_machines().any(|machine| machine.workload == self.workload)
            || inventory
                .records()
                .any(|(workload, record)| *workload == self.workload && record.state().cloud_id().is_some())
    }

    /// Objects if the planner would pause a shutdown because the machines belong to another cluster. To find that out,
    /// it plans a shutdown whose deadline is far away, and discards the plan.
    async fn check_with_planner(&self, inventory: &Inventory, state: WorkloadState) -> Option<Objection> {
        let mut snapshot = inventory.snapshot(&self.workload, state)?;
        snapshot.policy.shutdown = Some(snapshot.now + Millis::NEVER);

        // A Ray cluster also gets a new session when it is restarted. The planner tells that from a second cluster by
        // whether the previous head node is still running.
        if let Some(Ok(state)) = snapshot.state.as_mut().map(|observed| &mut observed.result)
            && let Some(head) = &snapshot.memory.identity.head
            && snapshot.memory.session != state.session
        {
            state.former_head = Some(probe_former_head(&head.raylet).await);
        }

        // `hold` is the reason why the planner would not scale the workload, if it has one.
        match plan(&snapshot).report.hold? {
            HoldReason::OtherCluster { former, .. } => Some(self.other_cluster_objection(&former)),
            why @ HoldReason::NodesElsewhere { .. } => {
                let why = why.text(Vocabulary::from_policy(&snapshot.policy), snapshot.now);
                Some(Objection::NodesElsewhere(format!(
                    "workload {}: {why}. {}",
                    self.workload,
                    self.remedy()
                )))
            }
            _ => None,
        }
    }

    /// The objection that the store belongs to the cluster whose id or session is `former`.
    fn other_cluster_objection(&self, former: &str) -> Objection {
        let Self { workload, name, .. } = self;
        let remedy = self.remedy();
        Objection::OtherCluster(format!(
            "workload {workload} leads to {name}, but the store belongs to another cluster ({former}). {remedy}, or pass \
             this cluster's store with --store"
        ))
    }

    fn unchecked_objection(&self, cause: &dyn Display) -> Objection {
        Objection::Unchecked(format!("cannot check what runs in {}: {cause}", self.name))
    }

    fn other_ostler_objection(&self, holder: &str) -> Objection {
        let remedy = self.remedy();
        Objection::OtherOstler(format!("{holder}, in {}. Is that the wrong cluster? {remedy}", self.name))
    }

    /// Tells the user how to point the workload at the right cluster.
    const fn remedy(&self) -> &'static str {
        match self.kubernetes {
            Some(_) => "Switch with `kubectl config use-context NAME` or the workload's `context`",
            None => "Correct the workload's `address`",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::NodeId;
    use ostler_workload::{Capabilities, DrainRequest, DrainResponse, StatusUpdate, WorkloadError};

    /// A workload whose observation takes 90 seconds.
    #[derive(Debug)]
    struct LargeCluster;

    #[async_trait::async_trait]
    impl Workload for LargeCluster {
        fn capabilities(&self) -> Capabilities {
            Capabilities { undrain: true, rejects_busy_drain: true }
        }

        async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
            tokio::time::sleep(Duration::from_secs(90)).await;
            Ok(WorkloadState::default())
        }

        async fn drain(&self, _: &NodeId, _: &DrainRequest) -> Result<DrainResponse, WorkloadError> {
            panic!("nothing may be changed")
        }

        async fn publish(&self, _: &StatusUpdate) -> Result<(), WorkloadError> {
            panic!("nothing may be changed")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_that_is_slow_to_list_does_not_count_as_gone() {
        assert!(observe_without_dead_ostlers(&LargeCluster).await.is_ok());
    }
}
