//! The settings of the `nodeclaims` provider, which creates NodeClaims for Karpenter to launch.
//!
//! A pool may originate from a Karpenter NodePool ([`NodePoolOrigin`]). Either `ostler init` has converted it once, or
//! it is *followed*: with `follow_node_pools`, it is converted again whenever the NodePool changes. To *renew* a node
//! is to replace it with a new one.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, PoolTemplate, ProviderSettings, read_template, type_and_site};
use crate::kubernetes::KubeConnection;
use crate::reader::settings::settings;
use crate::requirements::PriceConfig;
use ostler_model::kube::Taint;
use ostler_model::{Labels, ProviderId};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use std::path::Path;

settings! {
    /// Creates a NodeClaim for each node, which the Karpenter of the cluster launches. `docs/providers/karpenter.md`
    /// shows how.
    struct NodeClaimsConfig("providers.NAME (type: nodeclaims)") {
        /// How to reach the API server.
        connection: KubeConnection = flat;
        /// Identifies the NodeClaims of this Ostler installation, as the label `ostler.dev/site`. Set it if several
        /// installations use the same cluster.
        site: String = ("the provider's name");
        /// The sources of instance types and prices.
        prices: PriceConfig = flat;
    }

    /// The contents of a pool's NodeClaims, in addition to its labels, taints and `instance_type`.
    struct NodeClaimsTemplate("workloads.NAME.pools.POOL.template (provider type: nodeclaims)") {
        /// The node class, such as an EC2NodeClass, that holds the cloud's launch settings.
        node_class: NodeClass = required;
        /// Requirements on the machine, written as in a NodePool.
        requirements: Vec<Json> = ("none");
        /// The NodePool from which the pool was converted.
        node_pool: Option<NodePoolOrigin> = ("none");
        /// How long Karpenter waits for the drain of a node before it terminates the machine, such as `1h`.
        termination_grace_period: Option<String> = ("never");
        /// Annotations of each node.
        annotations: Labels = ("none");
        /// Taints of each node.
        taints: Vec<Taint> = ("the pool's");
        /// Taints that a node starts with and loses before it accepts pods.
        startup_taints: Vec<Taint> = ("the pool's");
    }

    /// The Karpenter NodePool from which a pool was converted. `ostler init` writes this section. Ostler warns while
    /// Karpenter scales the NodePool too.
    struct NodePoolOrigin("workloads.NAME.pools.POOL.template.node_pool (provider type: nodeclaims)") {
        /// The `metadata.name` of the NodePool.
        name: String = required;
        /// The NodePool's annotation `karpenter.sh/nodepool-hash` at the time of the conversion, so that Ostler can
        /// warn of later changes.
        hash: Option<String> = ("none");
        /// The NodePool's annotation `karpenter.sh/nodepool-hash-version` at the time of the conversion.
        hash_version: Option<String> = ("none");
        /// Replace the nodes whose image or node class has changed.
        renew_drifted: bool = true;
        /// `follow_node_pools` sets this. Nodes that the pool no longer allows then stay until Karpenter reports their
        /// drift.
        followed: bool = false;
        /// `follow_node_pools` sets this to the time of the NodePool's last change. Older nodes that have drifted from
        /// the NodePool are replaced.
        changed_at: Option<String> = ("none");
    }

    /// Refers to a node class, such as `{group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}`.
    #[derive(PartialOrd, Ord, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    struct NodeClass("workloads.NAME.pools.POOL.template.node_class (provider type: nodeclaims)") {
        /// The API group of the node class.
        group: String = required;
        /// The kind of the node class.
        kind: String = required;
        /// The name of the node class.
        name: String = required;
    }
}

impl NodeClaimsTemplate {
    /// Reads the template of a pool.
    ///
    /// # Errors
    /// A description of each setting that is unknown, missing or invalid.
    pub fn from_json(template: &Json) -> Result<Self, String> {
        read_template(template)
    }
}

/// The provider's identity, which must not change while it has machines, is based on its `site` label.
impl ProviderSettings for NodeClaimsConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("nodeclaims {} {:?}", self.site, self.connection)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        type_and_site("nodeclaims", &self.site)
    }

    fn listing_properties(&self) -> ListingProperties {
        ListingProperties::KUBERNETES
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        pool.template.check_section::<NodeClaimsTemplate>();
    }

    fn prices(&self) -> Option<&PriceConfig> {
        Some(&self.prices)
    }
}
