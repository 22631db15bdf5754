//! The provider contract on top of the API server.

use crate::state::{Trouble, ended_for, has_ended, machine, trouble};
use crate::template::{Source, pod};
use async_trait::async_trait;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DynamicObject};
use ostler_config::PodsConfig;
use ostler_kube_client::{Connection, KubeError, Machines, Permission, is_label_value, object_name, require};
use ostler_model::{
    Access, CloudId, CloudInstance, FailureClass, LaunchToken, Millis, OfferingId, WorkloadId, counted,
};
use ostler_provider::{Capabilities, LaunchSpec, Listing, Problem, Provider, ProviderError, ServedPool};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// Pods that have ended are kept this long, for their logs.
const KEPT: Millis = Millis::secs(3600);
/// Ended pods to delete with one listing.
const DELETED_MAX: usize = 20;

/// Machines that are pods of one namespace.
pub struct PodsProvider {
    config: PodsConfig,
    namespace: String,
    client: kube::Client,
    kind: ApiResource,
    pods: Machines,
    /// From the last listing.
    troubles: Mutex<BTreeMap<CloudId, Stuck>>,
}

#[derive(Debug, Clone)]
struct Stuck {
    workload: WorkloadId,
    pool: OfferingId,
    trouble: Trouble,
}

impl fmt::Debug for PodsProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodsProvider").field("config", &self.config).finish_non_exhaustive()
    }
}

impl PodsProvider {
    /// Prepares the connection. Needs a Tokio runtime. Nothing is requested yet.
    ///
    /// # Errors
    /// `OSTLER-P601` if the site is invalid, `OSTLER-P602` if there is no way to connect.
    pub fn open(config: PodsConfig, access: Access) -> Result<Self, ProviderError> {
        if !is_label_value(&config.site) {
            let message = format!("`site` {:?} is not valid as the value of a label", config.site);
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P601", message));
        }
        let unusable =
            |error: KubeError| ProviderError::new(error.cause.class(), "OSTLER-P602", error.message);
        let connection = Connection::new(&config.connection, access);
        let found = connection.config().map_err(unusable)?;
        let client = connection.client().map_err(unusable)?;
        let namespace = config.namespace.clone().unwrap_or(found.default_namespace);
        let kind = ApiResource::erase::<Pod>(&());
        let pods = Machines::new(client.clone(), kind.clone(), Some(&namespace), &config.site);
        Ok(Self { config, namespace, client, kind, pods, troubles: Mutex::default() })
    }

    fn failed(&self, what: &str, error: &kube::Error) -> ProviderError {
        let what = format!("{what} in namespace {}", self.namespace);
        let error = KubeError::new(&what, error, "the permissions in docs/guides/polars.md");
        ProviderError::new(error.cause.class(), "OSTLER-P605", error.message)
    }

    /// A pool with a pod that does not start gets no other pods: those would not start either.
    fn refusal(&self, spec: &LaunchSpec) -> Option<ProviderError> {
        let troubles = self.troubles.lock();
        let of_pool =
            |(_, stuck): &(&CloudId, &Stuck)| stuck.workload == spec.workload && stuck.pool == spec.pool;
        let (id, stuck) = troubles.iter().find(of_pool)?;
        let message = format!("pool {}: pod {id} does not start: {}", spec.pool, stuck.trouble.reason);
        Some(ProviderError::new(stuck.trouble.class, "OSTLER-P606", message))
    }

    async fn pod(
        &self,
        id: &CloudId,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<DynamicObject, ProviderError> {
        let template = match Source::read(spec.pool.as_str(), &spec.template)? {
            Source::Pod(template) => template,
            Source::Deployment(name) => self.deployment(&spec.pool, &name).await?["template"].take(),
        };
        pod(&self.kind, &self.config.site, id, spec, token, &template)
    }

    /// The `spec` of a Deployment, with all fields of it that the cluster knows.
    async fn deployment(&self, pool: &OfferingId, name: &str) -> Result<Value, ProviderError> {
        let kind = ApiResource::erase::<Deployment>(&());
        let deployments: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &self.namespace, &kind);
        let found = deployments.get_opt(name).await;
        let found = found.map_err(|error| self.failed(&format!("read Deployment {name}"), &error))?;
        found.map(|mut deployment| deployment.data["spec"].take()).ok_or_else(|| {
            let message = format!(
                "pool {pool}: there is no Deployment {name} in namespace {}; create it with `replicas: 0`, or correct \
                 `template.deployment`",
                self.namespace
            );
            ProviderError::new(FailureClass::Permanent, "OSTLER-P603", message)
        })
    }

    async fn delete_old(&self, ended: &[DynamicObject]) {
        for pod in ended.iter().filter(|pod| ended_for(pod) > KEPT).take(DELETED_MAX) {
            let _ = self.pods.delete(&pod.name_any()).await; // tried again with the next listing
        }
    }

    /// Everything that a launch in this pool would run into.
    async fn try_out(&self, pool: &ServedPool) -> Result<(), ProviderError> {
        let pod = self.pod(&"ostler-check".into(), &pool.trial(), &"ostler-check".into()).await?;
        let accepted = self.pods.try_out(&pod).await;
        accepted.map_err(|error| self.failed(&format!("create pods of pool {}", pool.pool), &error))?;
        if let Source::Deployment(name) = Source::read(pool.pool.as_str(), &pool.template)? {
            let replicas = self.deployment(&pool.pool, &name).await?["replicas"].as_u64().unwrap_or(1);
            if replicas > 0 {
                let pods = counted(replicas, "pod");
                let message = format!(
                    "pool {}: Deployment {name} runs {pods} itself, which Ostler does not count; run `kubectl scale \
                     --namespace {} deployment {name} --replicas=0`",
                    pool.pool, self.namespace
                );
                return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P608", message));
            }
        }
        Ok(())
    }

    async fn check_permissions(&self, uses_deployments: bool) -> Result<(), ProviderError> {
        let needs =
            |verb, group, resource| Permission::new(verb, group, resource, Some(self.namespace.as_str()));
        let mut wanted: Vec<_> =
            ["get", "list", "create", "delete"].map(|verb| needs(verb, "", "pods")).into();
        wanted.extend(["get", "create"].map(|verb| needs(verb, "", "events")));
        if uses_deployments {
            wanted.push(needs("get", "apps", "deployments"));
        }
        let allowed = require(&self.client, wanted, "docs/guides/polars.md").await;
        allowed.map_err(|error| ProviderError::new(error.cause.class(), "OSTLER-P605", error.message))
    }
}

#[async_trait]
impl Provider for PodsProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            answers_within: Millis::secs(20),
            appears_within: Millis(0),
            // Containers have their grace period, which is 30 s unless the template says otherwise.
            gone_within: Millis::secs(300),
            shows_tags: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let pods = self.pods.list().await.map_err(|error| self.failed("list the pods", &error))?;
        let (ended, pods): (Vec<_>, Vec<_>) = pods.into_iter().partition(has_ended);
        let mut listing = Listing::default();
        let mut troubles = BTreeMap::new();
        for pod in &pods {
            let trouble = trouble(pod, self.config.start_timeout);
            match machine(&self.config.site, pod, trouble.as_ref()) {
                Some(Ok(machine)) => {
                    troubles.extend(trouble.map(|trouble| stuck(&machine, trouble)));
                    listing.instances.push(machine);
                }
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        *self.troubles.lock() = troubles;
        self.delete_old(&ended).await;
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let name = object_name(token.as_str());
        let id = CloudId::from(name.as_str());
        let what = format!("create pod {name}");
        if self.pods.was_created(&name).await.map_err(|error| self.failed(&what, &error))? {
            return Ok(id);
        }
        if let Some(refusal) = self.refusal(spec) {
            return Err(refusal);
        }
        let pod = self.pod(&id, spec, token).await?;
        match self.pods.create(pod).await {
            Ok(true) => Ok(id),
            Ok(false) => {
                let message = format!("pod {name} exists already, and is not Ostler's; delete it");
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P607", message))
            }
            Err(error) => Err(self.failed(&what, &error)),
        }
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.pods.delete(id.as_str()).await.map_err(|error| self.failed(&format!("delete pod {id}"), &error))
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<Problem> {
        let source = |pool: &ServedPool| Source::read(pool.pool.as_str(), &pool.template);
        let uses_deployments = pools.iter().any(|pool| matches!(source(pool), Ok(Source::Deployment(_))));
        if let Err(error) = self.check_permissions(uses_deployments).await {
            return vec![Problem { pool: None, error }];
        }
        Problem::of_pools(pools.iter().map(|pool| (pool, self.try_out(pool)))).await
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let trouble = self.troubles.lock().get(id).map(|stuck| format!("; {}", stuck.trouble.reason));
        let trouble = trouble.unwrap_or_default();
        Some(format!("kubectl --namespace {} logs {id}{trouble}", self.namespace))
    }
}

fn stuck(machine: &CloudInstance, trouble: Trouble) -> (CloudId, Stuck) {
    (machine.id.clone(), Stuck { workload: machine.workload.clone(), pool: machine.pool.clone(), trouble })
}
