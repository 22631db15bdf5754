//! The contract in front of the API server.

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

/// The namespace of the leases of nodes.
pub(crate) const LEASES: &str = "kube-node-lease";
/// Nodes in one answer of a listing, without what they say of themselves; an answer is a megabyte at the most.
const PAGE: u32 = 500;

/// Simulated nodes of one site, see the [crate]. Needs a Tokio runtime; its kubelet ends when it is dropped, and
/// all nodes stay.
pub struct KwokProvider {
    client: Client,
    site: String,
    /// It ends with the provider. A read-only provider has none.
    _kubelet: Option<Kubelet>,
}

impl fmt::Debug for KwokProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KwokProvider").field("site", &self.site).finish_non_exhaustive()
    }
}

impl KwokProvider {
    /// Connects to the cluster, and starts the kubelet of the site. `site` tells the nodes of several providers in one cluster apart.
    ///
    /// # Errors
    /// `OSTLER-P201` if the site cannot be the value of a label, `OSTLER-P202` if there is no connection.
    pub fn open(site: String, config: &KwokConfig, access: Access) -> Result<Self, ProviderError> {
        let unusable = |why: &dyn fmt::Display| {
            ProviderError::new(FailureClass::Permanent, "OSTLER-P202", why.to_string())
        };
        let site = checked(site)?;
        let connection = Connection::new(&config.connection, access);
        let client = connection.client().map_err(|why| unusable(&why))?;
        let kubelet = access.may_write().then(|| Kubelet::start_apart(&site, connection));
        let kubelet = kubelet.transpose().map_err(|why| unusable(&why))?;
        Ok(Self { client, site, _kubelet: kubelet })
    }

    /// With a client that is there.
    ///
    /// # Errors
    /// `OSTLER-P201` the site cannot be the value of a label.
    pub fn with_client(site: impl Into<String>, client: Client) -> Result<Self, ProviderError> {
        let site = checked(site.into())?;
        let kubelet = Kubelet::start(&site, client.clone());
        Ok(Self { client, site, _kubelet: Some(kubelet) })
    }

    /// Makes a node that no Ostler launched, with a kubelet as the others have; the answer is its id.
    ///
    /// # Errors
    /// `OSTLER-P201` if it cannot be made so, and as [`launch`](Provider::launch).
    pub async fn add_node(&self, spec: NodeSpec) -> Result<CloudId, ProviderError> {
        let node = spec.object(&self.site, node::now())?;
        let name = node.name_any();
        self.nodes()
            .create(&PostParams::default(), &node)
            .await
            .map_err(|why| failed(&format!("create node {name}"), &why))?;
        Ok(CloudId::new(node::id_of(&self.site, &name)))
    }

    fn nodes(&self) -> Api<Node> {
        Api::all(self.client.clone())
    }
    fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.client.clone(), LEASES)
    }

    fn read(&self, node: &PartialObjectMeta<Node>) -> Option<Result<CloudInstance, String>> {
        let name = node.name_any();
        let skip = |why: String| format!("node {name}: {why}");
        let tagged = match tags::read(&self.site, node.annotations())? {
            Ok(tagged) => tagged,
            Err(why) => return Some(Err(skip(why))),
        };
        let behaviour = node::behaviour(&node.metadata);
        let ending = node::annotated(&node.metadata, node::ENDED, None);
        let booting = node::now().0 < behaviour.asked_at.saturating_add(behaviour.boot.0);
        let phase = match (ending || node.metadata.deletion_timestamp.is_some(), booting) {
            (true, _) => CloudPhase::Stopping,
            (false, true) => CloudPhase::Pending,
            (false, false) => CloudPhase::Running,
        };
        let created_at = node.metadata.creation_timestamp.as_ref().map(node::moment);
        Some(Ok(CloudInstance {
            id: CloudId::new(node::id_of(&self.site, &name)),
            workload: tagged.workload,
            pool: tagged.pool,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase,
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: Some(name.clone()),
            outdated: None,
            cannot_end: None,
            created_at,
            address: node::host_address(&name),
        }))
    }
}

#[async_trait]
impl Provider for KwokProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            answers_within: Millis::secs(10),
            appears_within: Millis(0),
            // Its pods go first, many at a time.
            gone_within: Millis::secs(30),
            shows_tags: true,
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let mut listing = Listing::default();
        let mut params = ListParams::default().labels(&format!("{}={}", node::SITE, self.site)).limit(PAGE);
        loop {
            let page = self
                .nodes()
                .list_metadata(&params)
                .await
                .map_err(|why| failed("list the simulated nodes", &why))?;
            for node in &page.items {
                match self.read(node) {
                    Some(Ok(machine)) => listing.instances.push(machine),
                    Some(Err(why)) => listing.skipped.push(why),
                    None => {}
                }
            }
            match page.metadata.continue_.filter(|more| !more.is_empty()) {
                Some(more) => params = params.continue_token(&more),
                None => break,
            }
        }
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let template = node::read_template(spec.pool.as_str(), &spec.template)?;
        let wanted =
            NodeSpec::of_launch(&self.site, spec, token, &template)?.object(&self.site, node::now())?;
        let name = wanted.name_any();
        let id = CloudId::new(node::id_of(&self.site, &name));
        // A lease says that the node has been there, or is.
        if self
            .leases()
            .get_opt(&name)
            .await
            .map_err(|why| failed(&format!("read the Lease of node {name}"), &why))?
            .is_some()
        {
            return Ok(id);
        }
        if let Some(refusal) = template.refuse {
            let message =
                format!("pool {}: launches are refused, as its template says (`refuse`)", spec.pool);
            return Err(ProviderError::new(refusal, "OSTLER-P203", message));
        }
        match self.nodes().create(&PostParams::default(), &wanted).await {
            Ok(_) => Ok(id),
            Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => {
                let there = self
                    .nodes()
                    .get_opt(&name)
                    .await
                    .map_err(|why| failed(&format!("read node {name}"), &why))?;
                let ours = |node: &Node| {
                    node.annotations().get(tags::TOKEN).map(String::as_str) == Some(token.as_str())
                };
                // Gone already is gone after it was there.
                if there.is_none_or(|node| ours(&node)) {
                    return Ok(id);
                }
                let message =
                    format!("node {name} already exists and is not Ostler's. Remove it, or rename the pool");
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P204", message))
            }
            Err(why) => Err(failed(&format!("create node {name}"), &why)),
        }
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let Some(name) = node::name_in(&self.site, id.as_str()) else { return Ok(()) };
        // What was never a name is refused by the API server, and is no machine.
        if name.len() > 253 || name.contains(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c)) {
            return Ok(());
        }
        let Some(node) =
            self.nodes().get_opt(name).await.map_err(|why| failed(&format!("read node {name}"), &why))?
        else {
            return Ok(());
        };
        if node.labels().get(node::SITE) != Some(&self.site)
            || node::annotated(&node.metadata, node::ENDED, None)
        {
            return Ok(());
        }
        let patch = serde_json::json!({ "metadata": { "annotations": { (node::ENDED): "true" } } });
        match self.nodes().patch(name, &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            Err(why) => Err(failed(&format!("terminate node {name}"), &why)),
        }
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        let name = node::name_in(&self.site, id.as_str())?;
        Some(format!("simulated: kubectl describe node {name}"))
    }
}

fn checked(site: String) -> Result<String, ProviderError> {
    if is_label_value(&site) {
        return Ok(site);
    }
    let message = format!("site {site:?} is not valid as the value of a label");
    Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P201", message))
}

pub(crate) fn failed(what: &str, error: &kube::Error) -> ProviderError {
    let error = KubeError::new(what, error, "all verbs on nodes, pods and leases");
    ProviderError::new(error.cause.class(), "OSTLER-P205", error.message)
}
