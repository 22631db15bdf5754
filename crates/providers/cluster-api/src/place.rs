//! Where MachineDeployments and MachineSets are found.

use crate::group::Group;
use crate::owners::{owns, required_labels};
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::{Client, ResourceExt, discovery};
use ostler_config::{ClusterApiConfig, ClusterApiTemplate};
use ostler_kube_client::{Connection, KubeError, Permission, require};
use ostler_model::{Access, FailureClass, OfferingId};
use ostler_provider::ProviderError;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A pool has no MachineDeployment, and so no machines.
pub(crate) const MISSING: &str = "OSTLER-P641";

pub const MACHINE_DEPLOYMENT: &str = "MachineDeployment";
pub const MACHINE_SET: &str = "MachineSet";

/// The API group of OpenShift, whose clusters always manage themselves.
pub const OPENSHIFT: &str = "machine.openshift.io";

/// The API group, or a kind of it, is not there.
const NO_KIND: &str = "OSTLER-P643";

/// How long the version of an API is remembered. Upgrades of Cluster API change it.
const KIND_KEPT: Duration = Duration::from_secs(600);

/// Where the groups are.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct Place {
    /// Launches look often, and asking for the version of an API takes several requests.
    pub(crate) kinds: Arc<Mutex<BTreeMap<String, (Instant, ApiResource)>>>,
    pub client: Client,
    pub(crate) api_group: String,
    pub namespace: String,
    pub(crate) cluster: Option<String>,
}

pub(crate) fn failed(what: &str, error: &kube::Error) -> ProviderError {
    let error = KubeError::new(what, error, "the permissions in docs/providers/cluster-api.md");
    ProviderError::new(error.cause.class(), "OSTLER-P642", error.message)
}

pub(crate) fn invalid(pool: &OfferingId, why: &str) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P640", format!("pool {pool}: {why}"))
}

impl Place {
    pub fn open(config: &ClusterApiConfig, access: Access) -> Result<Self, ProviderError> {
        let connection = Connection::new(&config.connection, access);
        let found = connection.config().and_then(|found| Ok((found, connection.client()?)));
        let (found, client) =
            found.map_err(|error| ProviderError::new(error.cause.class(), "OSTLER-P645", error.message))?;
        Ok(Self {
            kinds: Arc::default(),
            client,
            api_group: config.api_group.clone(),
            namespace: config.namespace.clone().unwrap_or(found.default_namespace),
            cluster: config.cluster.clone(),
        })
    }

    async fn kind(&self, name: &str) -> Result<ApiResource, ProviderError> {
        let kinds = || self.kinds.lock();
        let known = kinds().get(name).filter(|(at, _)| at.elapsed() < KIND_KEPT).cloned();
        if let Some((_, kind)) = known {
            return Ok(kind);
        }
        let kind = self.discover(name).await?;
        kinds().insert(name.to_owned(), (Instant::now(), kind.clone()));
        Ok(kind)
    }

    async fn discover(&self, kind: &str) -> Result<ApiResource, ProviderError> {
        let found = match discovery::group(&self.client, &self.api_group).await {
            Ok(group) => group.recommended_kind(kind),
            Err(kube::Error::Discovery(_)) => None,
            Err(error) => return Err(failed(&format!("find the version of {}", self.api_group), &error)),
        };
        found.map(|(kind, _)| kind).ok_or_else(|| {
            let message = format!(
                "the management cluster has no {kind} of {}; is Cluster API installed there, and is `kubeconfig` the one of the management \
                 cluster?",
                self.api_group
            );
            ProviderError::new(FailureClass::Permanent, NO_KIND, message)
        })
    }

    fn api(&self, kind: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.namespace, kind)
    }

    /// Reads the group of a pool.
    pub(crate) async fn group(&self, pool: &OfferingId, template: &Value) -> Result<Group, ProviderError> {
        let template = Option::<ClusterApiTemplate>::deserialize(template);
        let template =
            template.map_err(|error| invalid(pool, &format!("template: {error}")))?.unwrap_or_default();
        let kind = if template.machine_set.is_some() { MACHINE_SET } else { MACHINE_DEPLOYMENT };
        let (kind, object) = match (&template.selector, template.machine_set.or(template.machine_deployment))
        {
            (Some(selector), None) => self.select(pool, selector).await?,
            (None, name) => {
                let name = name.unwrap_or_else(|| pool.to_string());
                let found = self.api(&self.kind(kind).await?).get_opt(&name).await;
                let found = found.map_err(|error| failed(&format!("read {kind} {name}"), &error))?;
                let found = found.filter(|object| self.is_of_cluster(object));
                (kind, found.ok_or_else(|| self.missing(pool, &format!("{kind} {name}")))?)
            }
            _ => return Err(invalid(pool, "template: `selector` and a name cannot both be set")),
        };
        let groups = self.api(&self.kind(kind).await?);
        let all_machines = self.api(&self.kind("Machine").await?);
        let labels: Vec<_> = required_labels(&object).map(|(key, value)| format!("{key}={value}")).collect();
        if labels.is_empty() {
            return Err(invalid(pool, &format!("{} has no `selector.matchLabels`", object.name_any())));
        }
        // The machines are read first, so that the MachineSet of each of them is found.
        let selector = labels.join(",");
        let mut machines = self.list("Machine", &selector).await?;
        if kind == MACHINE_SET {
            machines.retain(|machine| owns(&object, machine));
        } else {
            let mut sets = self.list(MACHINE_SET, &selector).await?;
            sets.retain(|set| owns(&object, set));
            machines.retain(|machine| sets.iter().any(|set| owns(set, machine)));
        }
        machines.sort_by_key(|machine| machine.creation_timestamp());
        Ok(Group { object, machines, place: self.clone(), groups, all_machines })
    }

    /// Reading the group has shown the permissions to read. This asks for those to write.
    pub(crate) async fn check_permissions(&self, group: &Group) -> Result<(), ProviderError> {
        let plural = group.groups.resource_url().rsplit('/').next().unwrap_or_default();
        let wanted = [plural, "machines"]
            .map(|kind| Permission::new("patch", &self.api_group, kind, Some(&self.namespace)));
        let allowed = require(&self.client, wanted.into(), "docs/providers/cluster-api.md").await;
        allowed.map_err(|error| ProviderError::new(error.cause.class(), "OSTLER-P642", error.message))
    }

    async fn select(
        &self,
        pool: &OfferingId,
        selector: &str,
    ) -> Result<(&'static str, DynamicObject), ProviderError> {
        let mut found = self.groups(selector).await?.into_iter();
        match (found.next(), found.next()) {
            (Some(group), None) => Ok(group),
            (None, _) => {
                Err(self.missing(pool, &format!("MachineDeployment or MachineSet with `{selector}`")))
            }
            (Some((_, one)), Some((_, other))) => {
                let (one, other) = (one.name_any(), other.name_any());
                Err(invalid(
                    pool,
                    &format!("{one} and {other} both have `{selector}`; use one pool for each"),
                ))
            }
        }
    }

    /// All MachineDeployments, and all MachineSets that belong to none, with their kind.
    pub async fn groups(&self, selector: &str) -> Result<Vec<(&'static str, DynamicObject)>, ProviderError> {
        let mut found = Vec::new();
        for name in [MACHINE_DEPLOYMENT, MACHINE_SET] {
            let listed = match self.list(name, selector).await {
                // OpenShift has no MachineDeployments.
                Err(error) if error.code == NO_KIND && name == MACHINE_DEPLOYMENT => continue,
                listed => listed?,
            };
            let own = listed.into_iter().filter(|object| {
                object.owner_references().iter().all(|owner| owner.kind != MACHINE_DEPLOYMENT)
                    && self.is_of_cluster(object)
            });
            found.extend(own.map(|object| (name, object)));
        }
        Ok(found)
    }

    pub async fn list(&self, kind: &str, selector: &str) -> Result<Vec<DynamicObject>, ProviderError> {
        let listed = self.api(&self.kind(kind).await?).list(&ListParams::default().labels(selector)).await;
        Ok(listed.map_err(|error| failed(&format!("list the {kind}s"), &error))?.items)
    }

    /// OpenShift has the cluster in a label.
    fn is_of_cluster(&self, object: &DynamicObject) -> bool {
        let in_label = |name: &str| object.labels().get(&format!("{}/{name}", self.api_group));
        let labels = || in_label("cluster-name").or_else(|| in_label("cluster-api-cluster"));
        let cluster = object.data["spec"]["clusterName"].as_str().or_else(|| labels().map(String::as_str));
        self.cluster.is_none() || cluster == self.cluster.as_deref()
    }

    /// `min` or `max` of a group.
    pub fn bound(&self, group: &DynamicObject, which: &str) -> Result<Option<u64>, ProviderError> {
        let key = format!("{}/cluster-api-autoscaler-node-group-{which}-size", self.api_group);
        let Some(text) = group.annotations().get(&key) else { return Ok(None) };
        text.trim().parse().map(Some).map_err(|_| {
            let message = format!("{}: annotation {key} is {text:?}; set it to a number", group.name_any());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P644", message)
        })
    }

    fn missing(&self, pool: &OfferingId, what: &str) -> ProviderError {
        let cluster =
            self.cluster.as_ref().map(|cluster| format!(" for cluster {cluster}")).unwrap_or_default();
        let message = format!(
            "pool {pool}: there is no {what} in namespace {}{cluster}; correct `template`",
            self.namespace
        );
        ProviderError::new(FailureClass::Permanent, MISSING, message)
    }
}
