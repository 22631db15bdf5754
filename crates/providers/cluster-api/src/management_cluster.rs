//! A client for the Cluster API management cluster, which finds and reads MachineDeployments, MachineSets and Machines.
//!
//! A *group* is a MachineDeployment, or a MachineSet that no MachineDeployment owns.
//!
//! Each of Ostler's pools scales one group. The `offering` in this file is the id of that pool, and `template` is the
//! pool's setting that names its group.

use crate::group::Group;
use crate::owners::{owns, required_labels};
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::{Client, ResourceExt, discovery};
use ostler_config::{ClusterApiConfig, ClusterApiTemplate};
use ostler_kube_client::{Connection, KubeError, Permission, require_permissions};
use ostler_model::{Access, FailureClass, OfferingId};
use ostler_provider::ProviderError;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The error code for a pool whose group does not exist.
pub(crate) const MISSING_GROUP: &str = "OSTLER-P641";

pub const MACHINE_DEPLOYMENT: &str = "MachineDeployment";
pub const MACHINE_SET: &str = "MachineSet";

/// The API group of OpenShift's Machine API. An OpenShift cluster is always its own management cluster.
pub const OPENSHIFT: &str = "machine.openshift.io";

/// The error code for an API group or a kind that the cluster does not serve.
const UNKNOWN_KIND: &str = "OSTLER-P643";

/// How long a discovered API version is cached. An upgrade of Cluster API can change the version.
const DISCOVERY_TTL: Duration = Duration::from_secs(600);

/// One of the two size limits that Cluster Autoscaler's annotations set on a group.
#[derive(Debug, Clone, Copy)]
pub enum SizeLimit {
    Min,
    Max,
}

/// A connection to one namespace of the management cluster.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct ManagementCluster {
    /// The discovered resource of each kind, and when it was discovered. Discovery takes several requests, and launches
    /// poll often.
    pub(crate) kinds: Arc<Mutex<BTreeMap<String, (Instant, ApiResource)>>>,
    pub client: Client,
    pub(crate) api_group: String,
    pub namespace: String,
    /// If set, groups of other workload clusters in the namespace are ignored.
    pub(crate) cluster: Option<String>,
}

/// The error for a failed request. `what` describes the request, as in "list the Machines".
pub(crate) fn request_error(what: &str, error: &kube::Error) -> ProviderError {
    let error = KubeError::new(what, error, "the permissions in docs/providers/cluster-api.md");
    ProviderError::new(error.cause.class(), "OSTLER-P642", error.message)
}

/// The permanent error for a misconfigured pool.
pub(crate) fn invalid_pool(offering: &OfferingId, reason: &str) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P640", format!("pool {offering}: {reason}"))
}

impl ManagementCluster {
    /// Creates the client without making any request.
    pub fn open(config: &ClusterApiConfig, access: Access) -> Result<Self, ProviderError> {
        let connection = Connection::new(&config.connection, access);
        let unusable =
            |error: KubeError| ProviderError::new(error.cause.class(), "OSTLER-P645", error.message);
        let client_config = connection.config().map_err(unusable)?;
        let client = connection.client().map_err(unusable)?;
        Ok(Self {
            kinds: Arc::default(),
            client,
            api_group: config.api_group.clone(),
            namespace: config.namespace.clone().unwrap_or(client_config.default_namespace),
            cluster: config.cluster.clone(),
        })
    }

    /// The API resource for the kind `name`, from the cache or by discovery.
    async fn kind(&self, name: &str) -> Result<ApiResource, ProviderError> {
        let cached = self.kinds.lock().get(name).filter(|(at, _)| at.elapsed() < DISCOVERY_TTL).cloned();
        if let Some((_, kind)) = cached {
            return Ok(kind);
        }
        let kind = self.discover(name).await?;
        self.kinds.lock().insert(name.to_owned(), (Instant::now(), kind.clone()));
        Ok(kind)
    }

    async fn discover(&self, kind: &str) -> Result<ApiResource, ProviderError> {
        let found = match discovery::group(&self.client, &self.api_group).await {
            Ok(group) => group.recommended_kind(kind),
            Err(kube::Error::Discovery(_)) => None,
            Err(error) => {
                return Err(request_error(&format!("find the version of {}", self.api_group), &error));
            }
        };
        found.map(|(kind, _)| kind).ok_or_else(|| {
            let message = format!(
                "the management cluster has no {kind} of {}; is Cluster API installed there, and is `kubeconfig` the one of the management \
                 cluster?",
                self.api_group
            );
            ProviderError::new(FailureClass::Permanent, UNKNOWN_KIND, message)
        })
    }

    fn api(&self, kind: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.namespace, kind)
    }

    /// Reads a pool's group and its Machines. The template names the group or has a selector for it. By default, the
    /// group is the MachineDeployment with the pool's name.
    pub(crate) async fn group(
        &self,
        offering: &OfferingId,
        template: &Value,
    ) -> Result<Group, ProviderError> {
        let template = Option::<ClusterApiTemplate>::deserialize(template);
        let template = template
            .map_err(|error| invalid_pool(offering, &format!("template: {error}")))?
            .unwrap_or_default();

        // Find the group by its selector or by its name.
        let kind = if template.machine_set.is_some() { MACHINE_SET } else { MACHINE_DEPLOYMENT };
        let (kind, object) = match (&template.selector, template.machine_set.or(template.machine_deployment))
        {
            (Some(selector), None) => self.select(offering, selector).await?,
            (None, name) => {
                let name = name.unwrap_or_else(|| offering.to_string());
                let found = self.api(&self.kind(kind).await?).get_opt(&name).await;
                let found = found.map_err(|error| request_error(&format!("read {kind} {name}"), &error))?;
                let found = found.filter(|object| self.belongs_to_cluster(object));
                (kind, found.ok_or_else(|| self.missing_group_error(offering, &format!("{kind} {name}")))?)
            }
            _ => return Err(invalid_pool(offering, "template: `selector` and a name cannot both be set")),
        };
        let group_api = self.api(&self.kind(kind).await?);
        let machine_api = self.api(&self.kind("Machine").await?);

        // The group's labels narrow down the listing, and the owner references then decide which Machines belong to it.
        let labels: Vec<_> = required_labels(&object).map(|(key, value)| format!("{key}={value}")).collect();
        if labels.is_empty() {
            return Err(invalid_pool(
                offering,
                &format!("{} has no `selector.matchLabels`", object.name_any()),
            ));
        }

        // List the Machines before the MachineSets, so that the set of every listed Machine is found.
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
        Ok(Group { kind, object, machines, management: self.clone(), group_api, machine_api })
    }

    /// Checks the permissions to patch the group and its Machines. Reading the group has already tested the rest.
    pub(crate) async fn check_permissions(&self, group: &Group) -> Result<(), ProviderError> {
        let plural = group.group_api.resource_url().rsplit('/').next().unwrap_or_default();
        let required = [plural, "machines"]
            .map(|kind| Permission::new("patch", &self.api_group, kind, Some(&self.namespace)));
        let allowed =
            require_permissions(&self.client, required.into(), "docs/providers/cluster-api.md").await;
        allowed.map_err(|error| ProviderError::new(error.cause.class(), "OSTLER-P642", error.message))
    }

    /// Finds the one group that matches `selector`, and returns it with its kind.
    async fn select(
        &self,
        offering: &OfferingId,
        selector: &str,
    ) -> Result<(&'static str, DynamicObject), ProviderError> {
        let mut found = self.groups(selector).await?.into_iter();
        match (found.next(), found.next()) {
            (Some(group), None) => Ok(group),
            (None, _) => Err(self.missing_group_error(
                offering,
                &format!("MachineDeployment or MachineSet with `{selector}`"),
            )),
            (Some((_, first)), Some((_, second))) => {
                let first = first.name_any();
                let second = second.name_any();
                Err(invalid_pool(
                    offering,
                    &format!("{first} and {second} both have `{selector}`; use one pool for each"),
                ))
            }
        }
    }

    /// The configured cluster's groups that match the label `selector`, each with its kind.
    pub async fn groups(&self, selector: &str) -> Result<Vec<(&'static str, DynamicObject)>, ProviderError> {
        let mut found = Vec::new();
        for name in [MACHINE_DEPLOYMENT, MACHINE_SET] {
            let listed = match self.list(name, selector).await {
                // OpenShift has no MachineDeployments.
                Err(error) if error.code == UNKNOWN_KIND && name == MACHINE_DEPLOYMENT => continue,
                listed => listed?,
            };
            let standalone = listed.into_iter().filter(|object| {
                object.owner_references().iter().all(|owner| owner.kind != MACHINE_DEPLOYMENT)
                    && self.belongs_to_cluster(object)
            });
            found.extend(standalone.map(|object| (name, object)));
        }
        Ok(found)
    }

    /// The objects of `kind` in the namespace that match the label `selector`.
    pub async fn list(&self, kind: &str, selector: &str) -> Result<Vec<DynamicObject>, ProviderError> {
        let listed = self.api(&self.kind(kind).await?).list(&ListParams::default().labels(selector)).await;
        Ok(listed.map_err(|error| request_error(&format!("list the {kind}s"), &error))?.items)
    }

    /// Whether `object` belongs to the configured cluster, or none is configured. OpenShift names the cluster in a
    /// label instead of `spec.clusterName`.
    fn belongs_to_cluster(&self, object: &DynamicObject) -> bool {
        let in_label = |name: &str| object.labels().get(&format!("{}/{name}", self.api_group));
        let labels = || in_label("cluster-name").or_else(|| in_label("cluster-api-cluster"));
        let cluster = object.data["spec"]["clusterName"].as_str().or_else(|| labels().map(String::as_str));
        self.cluster.is_none() || cluster == self.cluster.as_deref()
    }

    /// A group's size limit from Cluster Autoscaler's annotations. `None` if the annotation is missing.
    pub fn size_limit(&self, group: &DynamicObject, limit: SizeLimit) -> Result<Option<u64>, ProviderError> {
        let which = match limit {
            SizeLimit::Min => "min",
            SizeLimit::Max => "max",
        };
        let key = format!("{}/cluster-api-autoscaler-node-group-{which}-size", self.api_group);
        let Some(text) = group.annotations().get(&key) else { return Ok(None) };
        text.trim().parse().map(Some).map_err(|_| {
            let message = format!("{}: annotation {key} is {text:?}; set it to a number", group.name_any());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P644", message)
        })
    }

    fn missing_group_error(&self, offering: &OfferingId, what: &str) -> ProviderError {
        let cluster =
            self.cluster.as_ref().map(|cluster| format!(" for cluster {cluster}")).unwrap_or_default();
        let message = format!(
            "pool {offering}: there is no {what} in namespace {}{cluster}; correct `template`",
            self.namespace
        );
        ProviderError::new(FailureClass::Permanent, MISSING_GROUP, message)
    }
}
