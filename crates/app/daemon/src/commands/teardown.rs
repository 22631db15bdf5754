//! Which clusters `ostler down` is about to empty, and what speaks against that. Nothing here changes a cluster.

use crate::clients::connections::Connections;
use crate::clients::kubernetes;
use crate::clock::duration;
use crate::commands::inventory::Inventory;
use crate::error::DaemonError;
use crate::run::sources::{first_look, within};
use crate::run::store_writer::decode;
use ostler_config::{Configuration, WorkloadConfig, WorkloadKind};
use ostler_model::{Failure, FailureClass, Millis, WorkloadId, WorkloadState};
use ostler_planner::{HoldReason, Vocabulary, plan};
use ostler_store::Store;
use ostler_workload::Workload;
use ostler_workload_kubernetes::{Config, identify};
use ostler_workload_ray::ask_former_head;
use std::fmt::Display;
use std::time::{Duration, Instant};

/// The signature of an Ostler that has died counts in Ray's GCS for up to 20 seconds.
const SIGNATURE_FADES: Duration = Duration::from_secs(25);
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);
/// A cluster counts as gone only after so many requests in a row have got no answer.
const ATTEMPTS: u32 = 4;
/// For finding the Leases and waiting until those of dead Ostlers have run out.
const LEASES_WITHIN: Millis = Millis::secs(60);

/// Why `ostler down` should not go on.
#[derive(Debug)]
pub enum Objection {
    /// The store knows another cluster.
    OtherCluster(String),
    /// The provider says that its machines have joined another cluster.
    NodesElsewhere(String),
    /// Who is at work in the cluster.
    OtherOstler(String),
    /// The cluster exists, but one of these checks could not be made.
    Unchecked(String),
}

/// The Ray and Kubernetes clusters of a configuration. Polars has no cluster that could be asked.
#[derive(Debug)]
pub struct Targets {
    clusters: Vec<Target>,
}

#[derive(Debug)]
struct Target {
    workload: WorkloadId,
    /// For example `the Ray cluster at head:6379`.
    name: String,
    kubernetes: Option<Kubernetes>,
}

#[derive(Debug)]
struct Kubernetes {
    config: Config,
    /// The Lease that the configuration names.
    lease: Option<String>,
    /// `None` if the cluster does not answer, and an error if it answers with something else.
    id: Result<Option<String>, Failure>,
    /// How long one request for the id may take.
    deadline: Duration,
}

impl Targets {
    /// Asks each Kubernetes cluster for its id.
    pub async fn find(configuration: &Configuration) -> Self {
        let mut clusters = Vec::new();
        for workload in &configuration.workloads {
            clusters.extend(Target::find(workload, configuration.deadlines.observe).await);
        }
        Self { clusters }
    }

    /// One line for each cluster.
    pub fn names(&self) -> impl Iterator<Item = String> {
        self.clusters.iter().map(|target| format!("Workload {} is {}.", target.workload, target.name))
    }

    /// Has a Kubernetes cluster answered without telling its id? All other checks need that id.
    pub fn unidentified(&self) -> Option<Objection> {
        self.clusters.iter().find_map(|target| {
            let failure = target.kubernetes.as_ref()?.id.as_ref().err()?;
            Some(target.is_unchecked(failure))
        })
    }

    /// Drops the Leases of clusters that do not answer. Nobody can hold a Lease in a cluster that is gone.
    pub fn drop_unreachable_leases(&self, configuration: &mut Configuration) {
        for workload in &mut configuration.workloads {
            let target = self.clusters.iter().find(|target| target.workload == workload.id);
            if let Some(Kubernetes { id: Ok(None), .. }) =
                target.and_then(|target| target.kubernetes.as_ref())
                && let WorkloadKind::Kubernetes(kind) = &mut workload.kind
            {
                kind.lease = None;
            }
        }
    }

    /// Does the store have machines in another Kubernetes cluster?
    pub fn against_store(&self, store: &dyn Store) -> Option<Objection> {
        self.clusters.iter().find_map(|target| {
            let id = target.cluster_id()?;
            let (records, memory) = decode(&target.workload, &store.load(&target.workload).ok()?);
            let has_machines = records.iter().any(|record| record.state().cloud().is_some());
            let is_other = !memory.session.is_empty() && memory.session != *id;
            (has_machines && is_other).then(|| target.is_not(&memory.session))
        })
    }

    /// Does an Ostler lead in a Kubernetes cluster by a Lease that the configuration does not name?
    ///
    /// # Errors
    /// [`DaemonError::Unusable`] if a cluster that has just answered cannot be asked.
    pub async fn against_leases(&self) -> Result<Option<Objection>, DaemonError> {
        let mut unchecked = None;
        for target in &self.clusters {
            let Some(Kubernetes { config, lease, id: Ok(Some(_)), .. }) = &target.kubernetes else {
                continue;
            };
            match within(LEASES_WITHIN, identify::live_ostler(config, lease.as_deref())).await {
                Ok(None) => {}
                Ok(Some(holder)) => return Ok(Some(target.is_taken(&holder))),
                Err(failure) if failure.class == FailureClass::Denied => {
                    unchecked = Some(target.is_unchecked(&failure));
                }
                Err(failure) => {
                    return Err(DaemonError::Unusable(format!("workload {}: {failure}", target.workload)));
                }
            }
        }
        Ok(unchecked)
    }

    /// Observes each cluster that has machines at stake, and asks the planner whether they belong to it.
    pub async fn against_machines(
        &self,
        inventory: &Inventory,
        connections: &Connections,
    ) -> Option<Objection> {
        let mut objections = Vec::new();
        for target in self.clusters.iter().filter(|target| target.has_machines(inventory)) {
            if target.kubernetes.is_some() && target.cluster_id().is_none() {
                objections.extend(target.against_late_answer().await);
                continue;
            }

            let Some(connected) = connections.workload(&target.workload) else { continue };
            let state = match observe(&*connected.workload).await {
                Ok(state) => state,
                Err(failure) if target.cluster_id().is_some() || is_refusal(&failure) => {
                    objections.push(target.is_unchecked(&failure));
                    continue;
                }
                // The machines of a cluster that is gone must still be able to end.
                Err(_) => continue,
            };
            if let Some(other) = other_ostler(&state) {
                return Some(target.is_taken(other));
            }
            objections.extend(target.disputes(inventory, state).await);
        }
        objections.into_iter().next()
    }
}

/// Returns whether a failed observation proves that the cluster exists.
pub fn is_refusal(failure: &Failure) -> bool {
    matches!(failure.class, FailureClass::Denied | FailureClass::Throttled)
}

async fn look_with_retries(workload: &dyn Workload) -> Result<WorkloadState, Failure> {
    for _ in 1..ATTEMPTS {
        match first_look(workload).await {
            Err(failure) if failure.class == FailureClass::Transient => {
                tokio::time::sleep(BETWEEN_LOOKS).await
            }
            result => return result,
        }
    }
    first_look(workload).await
}

/// Waits until the signature of an Ostler that has died has faded.
async fn observe(workload: &dyn Workload) -> Result<WorkloadState, Failure> {
    let begun = Instant::now();
    loop {
        let state = look_with_retries(workload).await?;
        if other_ostler(&state).is_none() || begun.elapsed() > SIGNATURE_FADES {
            return Ok(state);
        }
        tokio::time::sleep(BETWEEN_LOOKS).await;
    }
}

fn other_ostler(state: &WorkloadState) -> Option<&str> {
    state
        .other_autoscaler
        .as_ref()
        .map(|other| other.name.as_str())
        .filter(|name| name.starts_with("Ostler "))
}

impl Target {
    async fn find(workload: &WorkloadConfig, limit: Millis) -> Option<Self> {
        let (name, kubernetes) = match &workload.kind {
            WorkloadKind::Polars(..) => return None,
            WorkloadKind::Ray(ray) => (format!("the Ray cluster at {}", ray.address), None),
            WorkloadKind::Kubernetes(kind) => {
                let config = kubernetes::client(workload, kind);
                // A kubeconfig that cannot be used is reported when the workload is connected.
                let address = identify::address(&config).ok()?;
                let deadline = duration(limit);
                let id = identify::cluster_id(&config, ATTEMPTS, deadline).await.map_err(Into::into);
                let context = config.connection.context_name().map(|name| format!("context {name}, "));
                let answer = match &id {
                    Ok(Some(id)) => format!("id {id}"),
                    Ok(None) => "no answer".to_owned(),
                    Err(_) => "id unknown".to_owned(),
                };
                let name =
                    format!("the Kubernetes cluster at {address} ({}{answer})", context.unwrap_or_default());
                let lease = kind.lease.as_ref().map(|lease| lease.name.clone());
                (name, Some(Kubernetes { config, lease, id, deadline }))
            }
        };
        Some(Self { workload: workload.id.clone(), name, kubernetes })
    }

    fn cluster_id(&self) -> Option<&String> {
        self.kubernetes.as_ref()?.id.as_ref().ok()?.as_ref()
    }

    /// Asks a silent cluster once more. If it is back, the checks that were skipped must be made after all.
    async fn against_late_answer(&self) -> Option<Objection> {
        let Kubernetes { config, deadline, .. } = self.kubernetes.as_ref()?;
        match identify::cluster_id(config, 1, *deadline).await {
            Ok(None) => None,
            _ => Some(self.is_unchecked(&"it did not answer at first, but does now")),
        }
    }

    fn has_machines(&self, inventory: &Inventory) -> bool {
        inventory.launched().any(|machine| machine.workload == self.workload)
            || inventory
                .records()
                .any(|(workload, one)| *workload == self.workload && one.state().cloud().is_some())
    }

    /// Plans a shutdown whose deadline is far away, and throws the plan away.
    async fn disputes(&self, inventory: &Inventory, state: WorkloadState) -> Option<Objection> {
        let mut snapshot = inventory.snapshot(&self.workload, state)?;
        snapshot.policy.shutdown = Some(snapshot.now + Millis::NEVER);
        if let Some(Ok(state)) = snapshot.state.as_mut().map(|observed| &mut observed.result)
            && let Some(head) = &snapshot.memory.identity.head
            && snapshot.memory.session != state.session
        {
            state.former_head = Some(ask_former_head(&head.raylet).await);
        }

        match plan(&snapshot).report.hold? {
            HoldReason::OtherCluster { former, .. } => Some(self.is_not(&former)),
            why @ HoldReason::NodesElsewhere { .. } => {
                let why = why.text(Vocabulary::of(&snapshot.policy), snapshot.now);
                Some(Objection::NodesElsewhere(format!(
                    "workload {}: {why}. {}",
                    self.workload,
                    self.remedy()
                )))
            }
            _ => None,
        }
    }

    fn is_not(&self, former: &str) -> Objection {
        let Self { workload, name, .. } = self;
        let remedy = self.remedy();
        Objection::OtherCluster(format!(
            "workload {workload} leads to {name}, but the store belongs to another cluster ({former}). {remedy}, or pass \
             this cluster's store with --store"
        ))
    }

    fn is_unchecked(&self, cause: &dyn Display) -> Objection {
        Objection::Unchecked(format!("cannot check what runs in {}: {cause}", self.name))
    }

    fn is_taken(&self, holder: &str) -> Objection {
        let remedy = self.remedy();
        Objection::OtherOstler(format!("{holder}, in {}. Is that the wrong cluster? {remedy}", self.name))
    }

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
    use ostler_workload::{Capabilities, DrainAnswer, DrainRequest, Published, WorkloadError};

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

        async fn drain(&self, _: &NodeId, _: &DrainRequest) -> Result<DrainAnswer, WorkloadError> {
            panic!("nothing may be changed")
        }

        async fn publish(&self, _: &Published) -> Result<(), WorkloadError> {
            panic!("nothing may be changed")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_that_takes_long_to_list_is_not_taken_for_gone() {
        assert!(observe(&LargeCluster).await.is_ok());
    }
}
