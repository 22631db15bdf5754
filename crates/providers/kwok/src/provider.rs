//! Implements [`Provider`] for simulated nodes. A launch creates a Node object, and a termination annotates it so that
//! the simulated kubelet deletes it. The nodes resemble those of KWOK (Kubernetes WithOut Kubelet), but need no KWOK
//! controller.
//!
//! A *site* is a name that marks the nodes of one provider, so that several providers can share a cluster. Each node
//! has its site in a label, and has annotations (the *tags*) that link it to its launch.

use crate::kubelet::Kubelet;
use crate::node::{self, NodeSpec};
use async_trait::async_trait;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams, PartialObjectMeta, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use ostler_config::KwokConfig;
use ostler_kube_client::{Connection, KubeError, is_label_value};
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::{Capabilities, LaunchSpec, Listing, Provider, ProviderError, tags};
use std::fmt;

/// The namespace in which Kubernetes keeps the Leases of nodes.
pub(crate) const LEASE_NAMESPACE: &str = "kube-node-lease";
/// The page size for listing nodes. Only metadata is listed, so a page has at most about a megabyte.
const PAGE_SIZE: u32 = 500;

/// The provider for the simulated nodes of one site, as described in the [crate] documentation. Needs a Tokio runtime.
///
/// Dropping the provider stops its simulated kubelet, but leaves the nodes in place.
pub struct KwokProvider {
    client: Client,
    site: String,
    /// Held only to keep the kubelet running. `None` for a read-only provider.
    _kubelet: Option<Kubelet>,
}

impl fmt::Debug for KwokProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KwokProvider").field("site", &self.site).finish_non_exhaustive()
    }
}

impl KwokProvider {
    /// Creates the provider and, unless `access` is read-only, starts the simulated kubelet on its own thread.
    ///
    /// # Errors
    /// `OSTLER-P201` if the site is not a valid label value, `OSTLER-P202` if the client or the kubelet cannot be
    /// created.
    pub fn open(site: String, config: &KwokConfig, access: Access) -> Result<Self, ProviderError> {
        let site = validate_site(site)?;
        let connection = Connection::new(&config.connection, access);
        let client = connection.client().map_err(startup_error)?;
        let kubelet = if access.may_write() {
            Some(Kubelet::start_on_own_thread(&site, connection).map_err(startup_error)?)
        } else {
            None
        };
        Ok(Self { client, site, _kubelet: kubelet })
    }

    /// Creates the provider from an existing client, and starts the simulated kubelet on the current runtime.
    ///
    /// # Errors
    /// `OSTLER-P201` if the site is not a valid label value.
    pub fn with_client(site: impl Into<String>, client: Client) -> Result<Self, ProviderError> {
        let site = validate_site(site.into())?;
        let kubelet = Kubelet::start(&site, client.clone());
        Ok(Self { client, site, _kubelet: Some(kubelet) })
    }

    /// Creates a simulated node that belongs to no launch, and returns its id. The site's kubelet serves it too.
    ///
    /// # Errors
    /// `OSTLER-P201` if a taint is invalid, `OSTLER-P205` if the request fails.
    pub async fn add_node(&self, spec: NodeSpec) -> Result<CloudId, ProviderError> {
        let node = spec.into_node(&self.site, node::now())?;
        let name = node.name_any();
        self.nodes()
            .create(&PostParams::default(), &node)
            .await
            .map_err(|error| api_error(&format!("create node {name}"), &error))?;
        Ok(CloudId::new(node::provider_id(&self.site, &name)))
    }

    fn nodes(&self) -> Api<Node> {
        Api::all(self.client.clone())
    }

    fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.client.clone(), LEASE_NAMESPACE)
    }

    /// Reads a node. Returns `None` if it does not exist.
    async fn get_node(&self, name: &str) -> Result<Option<Node>, ProviderError> {
        self.nodes().get_opt(name).await.map_err(|error| api_error(&format!("read node {name}"), &error))
    }

    /// Describes a node as a machine. Returns `None` if it has no tags of this site, and `Some(Err)` if they are
    /// damaged.
    fn to_machine(&self, node: &PartialObjectMeta<Node>) -> Option<Result<CloudInstance, String>> {
        let name = node.name_any();
        let tagged = match tags::read(&self.site, node.annotations())? {
            Ok(tagged) => tagged,
            Err(reason) => return Some(Err(format!("node {name}: {reason}"))),
        };

        // The listing has no node status, so derive the phase from the simulated boot time.
        let timings = node::behaviour(&node.metadata);
        let phase =
            if node::is_termination_requested(&node.metadata) || node.metadata.deletion_timestamp.is_some() {
                CloudPhase::Stopping
            } else if node::now().0 < timings.launched_at.saturating_add(timings.boot.0) {
                CloudPhase::Pending
            } else {
                CloudPhase::Running
            };

        Some(Ok(CloudInstance {
            id: CloudId::new(node::provider_id(&self.site, &name)),
            workload: tagged.workload,
            offering: tagged.offering,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: Some(name.clone()),
            outdated: None,
            termination_blocker: None,
            created_at: node.metadata.creation_timestamp.as_ref().map(node::from_kube_time),
            address: node::host_address(&name),
        }))
    }
}

#[async_trait]
impl Provider for KwokProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            // Nothing needs to be installed on a node.
            joins_by_itself: true,
            // A termination removes exactly the node that it names.
            chooses_victims: false,
            responds_within: Millis::secs(10),
            appears_within: Millis(0),
            // A terminated node stays listed until the kubelet gets to it. The kubelet may be busy deleting the pods of
            // many other terminated nodes.
            gone_within: Millis::secs(30),
            // The user's tags are visible as annotations.
            shows_tags: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let mut listing = Listing::default();
        let mut params =
            ListParams::default().labels(&format!("{}={}", node::SITE_LABEL, self.site)).limit(PAGE_SIZE);
        loop {
            let page = self
                .nodes()
                .list_metadata(&params)
                .await
                .map_err(|error| api_error("list the simulated nodes", &error))?;
            for node in &page.items {
                match self.to_machine(node) {
                    Some(Ok(machine)) => listing.instances.push(machine),
                    Some(Err(error)) => listing.skipped.push(error),
                    None => {}
                }
            }
            match page.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => params = params.continue_token(&token),
                None => break,
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let template = node::parse_template(spec.offering.as_str(), &spec.template)?;
        let new_node =
            NodeSpec::from_launch(&self.site, spec, token, &template)?.into_node(&self.site, node::now())?;
        let name = new_node.name_any();
        let id = CloudId::new(node::provider_id(&self.site, &name));

        // The simulated kubelet creates a Lease for each node, and keeps it for an hour after deleting the node. So a
        // Lease proves that an earlier call has created the node, and a late retry must not create it again.
        let lease = self.leases().get_opt(&name).await;
        let lease = lease.map_err(|error| api_error(&format!("read the Lease of node {name}"), &error))?;
        if lease.is_some() {
            return Ok(id);
        }

        // A template can simulate a pool that refuses launches.
        if let Some(class) = template.refuse {
            let message =
                format!("pool {}: launches are refused, as its template says (`refuse`)", spec.offering);
            return Err(ProviderError::new(class, "OSTLER-P203", message));
        }

        match self.nodes().create(&PostParams::default(), &new_node).await {
            Ok(_) => Ok(id),
            Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => {
                // If the node has been deleted in the meantime, assume that an earlier call had created it.
                let Some(existing) = self.get_node(&name).await? else { return Ok(id) };
                if existing.annotations().get(tags::TOKEN).map(String::as_str) == Some(token.as_str()) {
                    return Ok(id);
                }
                let message =
                    format!("node {name} already exists and is not Ostler's. Remove it, or rename the pool");
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P204", message))
            }
            Err(error) => Err(api_error(&format!("create node {name}"), &error)),
        }
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let Some(name) = node::name_from_provider_id(&self.site, id.as_str()) else { return Ok(()) };
        // No node can have an invalid name, and the API server would reject the request.
        if name.len() > 253 || name.contains(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c)) {
            return Ok(());
        }
        let Some(node) = self.get_node(name).await? else { return Ok(()) };
        if node.labels().get(node::SITE_LABEL) != Some(&self.site)
            || node::is_termination_requested(&node.metadata)
        {
            return Ok(());
        }

        // The simulated kubelet sees the annotation and deletes the node.
        let patch =
            serde_json::json!({ "metadata": { "annotations": { (node::TERMINATE_ANNOTATION): "true" } } });
        match self.nodes().patch(name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            Err(error) => Err(api_error(&format!("terminate node {name}"), &error)),
        }
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let name = node::name_from_provider_id(&self.site, id.as_str())?;
        Some(format!("simulated: kubectl describe node {name}"))
    }
}

/// Returns `site` if it is valid as a label value.
fn validate_site(site: String) -> Result<String, ProviderError> {
    if is_label_value(&site) {
        return Ok(site);
    }
    let message = format!("site {site:?} is not valid as the value of a label");
    Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P201", message))
}

fn startup_error(error: impl fmt::Display) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P202", error.to_string())
}

/// Converts the failure of an API request. `action` describes the request, for example "create node x".
pub(crate) fn api_error(action: &str, error: &kube::Error) -> ProviderError {
    let error = KubeError::new(action, error, "all verbs on nodes, pods and leases");
    ProviderError::new(error.cause.class(), "OSTLER-P205", error.message)
}
