//! Implements [`Provider`] by creating, listing and deleting bare pods in one Kubernetes namespace.
//!
//! The `site` is the name of this installation of Ostler, which its pods carry in a label. A pool is identified by its
//! `workload` (the Ray or Polars cluster) and its `offering` (the kind of pod).

use crate::state::{StartFailure, has_finished, start_failure, time_since_finished, to_machine};
use crate::template::{TemplateSource, build_pod};
use async_trait::async_trait;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DynamicObject};
use ostler_config::PodsConfig;
use ostler_kube_client::{
    Connection, KubeError, Machines, Permission, is_label_value, object_name, require_permissions,
};
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis, OfferingId, WorkloadId, pluralize};
use ostler_provider::{Capabilities, CheckFailure, LaunchSpec, Listing, Provider, ProviderError, ServedPool};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// How long a finished pod is kept, so that users can read its logs.
const FINISHED_POD_RETENTION: Millis = Millis::secs(3600);
/// The maximum number of finished pods that one listing deletes.
const DELETIONS_PER_LISTING_MAX: usize = 20;

/// The provider whose machines are the pods of one namespace.
pub struct PodsProvider {
    config: PodsConfig,
    namespace: String,
    client: kube::Client,
    /// Describes the kind Pod. Pods are handled as untyped JSON, so that every field of a user's template is preserved.
    pod_resource: ApiResource,
    /// Access to the pods whose site label names this installation of Ostler.
    pods: Machines,
    /// The pods that had failed to start within `start_timeout`, as of the last listing.
    stuck_pods: Mutex<BTreeMap<CloudId, StuckPod>>,
}

/// A pod that does not start, and the pool to which it belongs.
#[derive(Debug, Clone)]
struct StuckPod {
    workload: WorkloadId,
    offering: OfferingId,
    failure: StartFailure,
}

impl fmt::Debug for PodsProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodsProvider").field("config", &self.config).finish_non_exhaustive()
    }
}

impl PodsProvider {
    /// Creates the provider without sending any request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P601` if the site is invalid, `OSTLER-P602` if the connection settings are unusable.
    pub fn open(config: PodsConfig, access: Access) -> Result<Self, ProviderError> {
        if !is_label_value(&config.site) {
            let message = format!("`site` {:?} is not valid as the value of a label", config.site);
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P601", message));
        }

        let connection_error =
            |error: KubeError| ProviderError::new(error.cause.class(), "OSTLER-P602", error.message);
        let connection = Connection::new(&config.connection, access);
        let kube_config = connection.config().map_err(connection_error)?;
        let client = connection.client().map_err(connection_error)?;

        let namespace = config.namespace.clone().unwrap_or(kube_config.default_namespace);
        let pod_resource = ApiResource::erase::<Pod>(&());
        let pods = Machines::new(client.clone(), pod_resource.clone(), Some(&namespace), &config.site);
        Ok(Self { config, namespace, client, pod_resource, pods, stuck_pods: Mutex::default() })
    }

    /// Converts the failure of an API request. `action` describes the request, for example "list the pods".
    fn api_error(&self, action: &str, error: &kube::Error) -> ProviderError {
        let action = format!("{action} in namespace {}", self.namespace);
        let error = KubeError::new(&action, error, "the permissions in docs/guides/polars.md");
        ProviderError::new(error.cause.class(), "OSTLER-P605", error.message)
    }

    /// Fails if the launch's pool has a pod that does not start, since another pod would not start either.
    fn check_no_stuck_pod(&self, spec: &LaunchSpec) -> Result<(), ProviderError> {
        for (id, stuck) in self.stuck_pods.lock().iter() {
            if stuck.workload == spec.workload && stuck.offering == spec.offering {
                let message =
                    format!("pool {}: pod {id} does not start: {}", spec.offering, stuck.failure.reason);
                return Err(ProviderError::new(stuck.failure.class, "OSTLER-P606", message));
            }
        }
        Ok(())
    }

    /// Builds the pod for a launch. Reads the pool's Deployment if the template refers to one.
    async fn pod_for_launch(
        &self,
        id: &CloudId,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<DynamicObject, ProviderError> {
        let template = match TemplateSource::parse(spec.offering.as_str(), &spec.template)? {
            TemplateSource::Pod(template) => template,
            TemplateSource::Deployment(name) => {
                self.deployment_spec(&spec.offering, &name).await?["template"].take()
            }
        };
        build_pod(&self.pod_resource, &self.config.site, id, spec, token, &template)
    }

    /// Reads the `spec` of a Deployment as untyped JSON, which keeps fields that are newer than Ostler's API types.
    async fn deployment_spec(&self, offering: &OfferingId, name: &str) -> Result<Value, ProviderError> {
        let resource = ApiResource::erase::<Deployment>(&());
        let deployments: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &self.namespace, &resource);
        match deployments.get_opt(name).await {
            Ok(Some(mut deployment)) => Ok(deployment.data["spec"].take()),
            Ok(None) => {
                let message = format!(
                    "pool {offering}: there is no Deployment {name} in namespace {}; create it with `replicas: 0`, or correct \
                     `template.deployment`",
                    self.namespace
                );
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P603", message))
            }
            Err(error) => Err(self.api_error(&format!("read Deployment {name}"), &error)),
        }
    }

    /// Deletes the pods that finished more than [`FINISHED_POD_RETENTION`] ago.
    async fn delete_expired_pods(&self, finished: &[DynamicObject]) {
        let expired = finished.iter().filter(|pod| time_since_finished(pod) > FINISHED_POD_RETENTION);
        for pod in expired.take(DELETIONS_PER_LISTING_MAX) {
            // The next listing retries a failed deletion.
            let _ = self.pods.delete(&pod.name_any()).await;
        }
    }

    /// Checks that a launch in this pool would succeed, with a server-side dry run of creating its pod.
    async fn check_pool(&self, served: &ServedPool) -> Result<(), ProviderError> {
        let pod = self
            .pod_for_launch(&"ostler-check".into(), &served.dry_run_spec(), &"ostler-check".into())
            .await?;
        let accepted = self.pods.create_dry_run(&pod).await;
        accepted
            .map_err(|error| self.api_error(&format!("create pods of pool {}", served.offering), &error))?;

        // A Deployment may only serve as a template: Ostler would not count the pods that it runs itself.
        if let TemplateSource::Deployment(name) =
            TemplateSource::parse(served.offering.as_str(), &served.template)?
        {
            let replicas =
                self.deployment_spec(&served.offering, &name).await?["replicas"].as_u64().unwrap_or(1);
            if replicas > 0 {
                let pods = pluralize(replicas, "pod");
                let message = format!(
                    "pool {}: Deployment {name} runs {pods} itself, which Ostler does not count; run `kubectl scale \
                     --namespace {} deployment {name} --replicas=0`",
                    served.offering, self.namespace
                );
                return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P608", message));
            }
        }
        Ok(())
    }

    /// Checks that Ostler has the RBAC permissions that this provider needs in its namespace.
    async fn check_permissions(&self, uses_deployments: bool) -> Result<(), ProviderError> {
        let permission =
            |verb, group, resource| Permission::new(verb, group, resource, Some(self.namespace.as_str()));
        let mut required: Vec<_> =
            ["get", "list", "create", "delete"].map(|verb| permission(verb, "", "pods")).into();
        required.extend(["get", "create"].map(|verb| permission(verb, "", "events")));
        if uses_deployments {
            required.push(permission("get", "apps", "deployments"));
        }
        let allowed = require_permissions(&self.client, required, "docs/guides/polars.md").await;
        allowed.map_err(|error| ProviderError::new(error.cause.class(), "OSTLER-P605", error.message))
    }
}

#[async_trait]
impl Provider for PodsProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            responds_within: Millis::secs(20),
            appears_within: Millis(0),
            // This allows for the pod's termination grace period, which is 30 s unless the template sets another.
            gone_within: Millis::secs(300),
            shows_tags: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let pods = self.pods.list().await.map_err(|error| self.api_error("list the pods", &error))?;
        let (finished, unfinished): (Vec<_>, Vec<_>) = pods.into_iter().partition(has_finished);

        let mut listing = Listing::default();
        let mut stuck_pods = BTreeMap::new();
        for pod in &unfinished {
            let failure = start_failure(pod, self.config.start_timeout);
            match to_machine(&self.config.site, pod, failure.as_ref()) {
                Some(Ok(machine)) => {
                    if let Some(failure) = failure {
                        let stuck = StuckPod {
                            workload: machine.workload.clone(),
                            offering: machine.offering.clone(),
                            failure,
                        };
                        stuck_pods.insert(machine.id.clone(), stuck);
                    }
                    listing.instances.push(machine);
                }
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));

        *self.stuck_pods.lock() = stuck_pods;
        self.delete_expired_pods(&finished).await;
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        // The pod's name follows from the token, so a retried launch finds the pod of the first call.
        let name = object_name(token.as_str());
        let id = CloudId::from(name.as_str());
        let action = format!("create pod {name}");
        if self.pods.was_created(&name).await.map_err(|error| self.api_error(&action, &error))? {
            return Ok(id);
        }

        self.check_no_stuck_pod(spec)?;
        let pod = self.pod_for_launch(&id, spec, token).await?;
        match self.pods.create(pod).await {
            Ok(true) => Ok(id),
            Ok(false) => {
                let message = format!("pod {name} exists already, and is not Ostler's; delete it");
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P607", message))
            }
            Err(error) => Err(self.api_error(&action, &error)),
        }
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.pods
            .delete(id.as_str())
            .await
            .map_err(|error| self.api_error(&format!("delete pod {id}"), &error))
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        let uses_deployments = pools.iter().any(|pool| {
            matches!(
                TemplateSource::parse(pool.offering.as_str(), &pool.template),
                Ok(TemplateSource::Deployment(_))
            )
        });
        if let Err(error) = self.check_permissions(uses_deployments).await {
            return vec![CheckFailure { offering: None, error }];
        }
        CheckFailure::from_pool_checks(pools.iter().map(|pool| (pool, self.check_pool(pool)))).await
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let failure = match self.stuck_pods.lock().get(id) {
            Some(stuck) => format!("; {}", stuck.failure.reason),
            None => String::new(),
        };
        Some(format!("kubectl --namespace {} logs {id}{failure}", self.namespace))
    }
}
