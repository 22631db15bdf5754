//! The provider contract on top of the number of replicas.

use crate::book::{ADOPTED, id, is_deleted, is_new, token};
use crate::group::Group;
use crate::place::{MISSING, Place};
use async_trait::async_trait;
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{Connection, annotations, created_at};
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, NodeKind};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, Problem, Provider, ProviderError, ServedPool, tags,
};
use serde_json::json;
use std::fmt;
use std::sync::{PoisonError, RwLock};
use std::time::{Duration, Instant};

/// How long a call waits for Cluster API. It is repeated.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);

/// Which machines to scale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterApiConfig {
    /// Tells the machines of several Ostlers apart.
    pub site: String,
    /// The management cluster.
    pub connection: Connection,
    /// `None`: that of the kubeconfig's context, or of Ostler's own pod.
    pub namespace: Option<String>,
    /// Only MachineDeployments and MachineSets of this cluster.
    pub cluster: Option<String>,
    /// The API group; OpenShift has one of its own.
    pub api_group: String,
}

/// Machines of Cluster API.
pub struct ClusterApiProvider {
    site: String,
    place: Place,
    pools: RwLock<Vec<ServedPool>>,
    /// Cluster API deletes any machine that is marked. If two were marked for one lower number of replicas, it could
    /// take the one that is not counted yet, and the other would stay.
    terminating: tokio::sync::Mutex<()>,
}

impl fmt::Debug for ClusterApiProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterApiProvider").field("site", &self.site).finish_non_exhaustive()
    }
}

impl ClusterApiProvider {
    /// Prepares the connection. Needs a Tokio runtime. Nothing is requested yet.
    ///
    /// # Errors
    /// `OSTLER-P645` if there is no way to connect.
    pub fn open(config: ClusterApiConfig) -> Result<Self, ProviderError> {
        let place = Place::open(&config)?;
        Ok(Self { site: config.site, place, pools: RwLock::default(), terminating: Default::default() })
    }

    fn pools(&self) -> Vec<ServedPool> {
        self.pools.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn group(&self, pool: &ServedPool) -> Result<Group, ProviderError> {
        self.place.group(&pool.pool, &pool.template).await
    }

    /// All machines of a pool, apart from those that a launch is about to take.
    fn machines(&self, pool: &ServedPool, group: &Group, listing: &mut Listing) {
        for machine in &group.machines {
            if is_new(machine) && !group.older.contains(&machine.name_any()) {
                continue;
            }
            let launched_for =
                match token(machine).and_then(|_| tags::read(&self.site, machine.annotations())) {
                    Some(Ok(tagged)) => Some(tagged.launched_for),
                    Some(Err(reason)) => {
                        listing.skipped.push(format!("machine {}: {reason}", machine.name_any()));
                        continue;
                    }
                    None => None,
                };
            let ends = is_deleted(machine) || group.book.is_ending(&machine.name_any());
            listing.instances.push(CloudInstance {
                id: id(machine),
                workload: pool.workload.clone(),
                pool: pool.pool.clone(),
                launched_for,
                kind: NodeKind::Worker,
                phase: match machine.data["status"]["phase"].as_str() {
                    _ if ends => CloudPhase::Stopping,
                    Some("Running") => CloudPhase::Running,
                    _ => CloudPhase::Pending,
                },
                notice: None,
                slice: None,
                created_at: created_at(machine),
                address: machine.data["status"]["nodeRef"]["name"].as_str().unwrap_or_default().to_owned(),
            });
        }
    }

    /// One step of a launch. `None`: look again.
    async fn advance(
        &self,
        group: &Group,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<Option<CloudId>, ProviderError> {
        if let Some(ended) = group.book.ended(token) {
            return Ok(Some(ended.clone()));
        }
        if let Some(machine) =
            group.machines.iter().find(|machine| crate::book::token(machine) == Some(token.as_str()))
        {
            return Ok(Some(id(machine)));
        }
        let mut new = group.machines.iter().filter(|machine| is_new(machine));
        if group.book.is_asked(token) {
            let Some(machine) = new.next() else { return Ok(None) };
            let taken =
                group.annotate(machine, json!(annotations(tags::write(&self.site, spec, token)?))).await?;
            return Ok(taken.then(|| id(machine)));
        }
        for machine in new.filter(|machine| group.older.contains(&machine.name_any())) {
            // It is no answer to this launch.
            if !group.annotate(machine, json!({ (ADOPTED): "true" })).await? {
                return Ok(None);
            }
        }
        // Raised now, the number of replicas would be as before, and the machines that should go would stay.
        if !group.book.awaits_ends() {
            self.ask(group, spec, token).await?;
        }
        Ok(None)
    }

    async fn ask(&self, group: &Group, spec: &LaunchSpec, token: &LaunchToken) -> Result<(), ProviderError> {
        let replicas = group.replicas() + 1;
        if let Some(max) = group.bound("max")?.filter(|max| replicas > *max) {
            let message = format!(
                "pool {}: {} is at its maximum of {max} machines",
                spec.pool,
                group.object.name_any()
            );
            return Err(ProviderError::new(FailureClass::Quota, "OSTLER-P646", message));
        }
        let mut book = group.book.clone();
        book.ask(token, group.now);
        group.scale(replicas, &book).await.map(drop)
    }

    /// One step of a termination. `false`: look again.
    async fn end(&self, group: &Group, machine: &DynamicObject) -> Result<bool, ProviderError> {
        if is_deleted(machine) || group.book.is_ending(&machine.name_any()) {
            return Ok(true);
        }
        // Lowered now, the number of replicas would be as before, and this machine would stay.
        if group.book.awaits_machines() {
            return Ok(false);
        }
        // Marked now, this machine could go in place of the previous one.
        if group.book.awaits_ends() {
            return Ok(false);
        }
        let replicas = group.replicas().saturating_sub(1);
        if let Some(min) = group.bound("min")?.filter(|min| replicas < *min) {
            let message = format!(
                "{} is at its minimum of {min} machines; lower its annotation to remove more",
                group.object.name_any()
            );
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P647", message));
        }
        let mut book = group.book.clone();
        book.end(machine, group.now);
        Ok(group.choose(machine).await? && group.scale(replicas, &book).await?)
    }
}

fn late(what: &str) -> ProviderError {
    let message =
        format!("{what}: Cluster API has not finished yet. If this persists, see the log of its controllers");
    ProviderError::new(FailureClass::Transient, "OSTLER-P648", message)
}

#[async_trait]
impl Provider for ClusterApiProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            answers_within: Millis(PATIENCE.as_millis() as u64 + 10_000),
            // Cluster API drains the node before it ends the machine.
            gone_within: Millis::secs(600),
            ..Capabilities::default()
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        *self.pools.write().unwrap_or_else(PoisonError::into_inner) = pools.to_vec();
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let mut listing = Listing::default();
        for pool in self.pools() {
            match self.group(&pool).await {
                Ok(group) => {
                    self.machines(&pool, &group, &mut listing);
                    match group.bound("min") {
                        Ok(min) => {
                            let min = min.and_then(|min| u32::try_from(min).ok()).filter(|min| *min > 0);
                            listing.minimums.extend(min.map(|min| ((pool.workload, pool.pool), min)));
                        }
                        Err(error) => listing.warnings.push(error.to_string()),
                    }
                }
                Err(error) if error.code == MISSING => listing.warnings.push(error.to_string()),
                Err(error) => return Err(error),
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        tags::write(&self.site, spec, token)?;
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            let group = self.place.group(&spec.pool, &spec.template).await?;
            if let Some(id) = self.advance(&group, spec, token).await? {
                return Ok(id);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(late(&format!("pool {}: create a machine", spec.pool)))
    }

    async fn terminate(&self, machine: &CloudId) -> Result<(), ProviderError> {
        let is_it = |one: &&DynamicObject| id(one) == *machine || one.name_any() == machine.as_str();
        let deadline = Instant::now() + PATIENCE;
        let _turn = self.terminating.lock().await;
        for pool in self.pools() {
            loop {
                let group = match self.group(&pool).await {
                    Err(error) if error.code == MISSING => break,
                    group => group?,
                };
                let Some(found) = group.machines.iter().find(is_it) else { break };
                if self.end(&group, found).await? {
                    return Ok(());
                }
                if Instant::now() >= deadline {
                    return Err(late(&format!("delete machine {machine}")));
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        let mut problems = Vec::new();
        for pool in pools {
            let found =
                self.group(pool).await.and_then(|group| Ok((group.bound("min")?, group.bound("max")?)));
            if let Err(error) = found {
                problems.push(Problem { pool: Some(pool.pool.clone()), error });
            }
        }
        problems
    }

    fn details(&self, _: &CloudId) -> Option<String> {
        let Place { namespace, api_group, .. } = &self.place;
        Some(format!("kubectl --namespace {namespace} get machines.{api_group} --output wide"))
    }
}
