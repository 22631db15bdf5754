//! The settings of the `kwok` provider, which creates fake Node objects without machines. A pool's `template` says how
//! its nodes behave. Scenarios, the input files of Ostler's simulator, use the same template.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, PoolTemplate, ProviderSettings, read_template};
use super::nodeclaims::NodeClaimsTemplate;
use crate::kubernetes::KubeConnection;
use crate::reader::settings::settings;
use crate::requirements::PriceConfig;
use ostler_model::kube::Taint;
use ostler_model::{FailureClass, Millis, ProviderId};
use serde_json::Value as Json;
use std::path::Path;

settings! {
    /// Simulates nodes, to try things out: Node objects in a cluster, without machines.
    struct KwokConfig("providers.NAME (type: kwok)") {
        /// How to reach the API server.
        connection: KubeConnection = flat;
        /// The sources of instance types and prices.
        prices: PriceConfig = flat;
    }

    /// How simulated nodes behave.
    struct KwokTemplate("workloads.NAME.pools.POOL.template (provider type: kwok)") {
        /// Time from the launch until the node is ready.
        boot: Millis = "1s";
        /// Time from when the node is ready until its startup taints are removed.
        startup: Millis = "0s";
        /// How long pods take to stop, at most their grace period.
        stop: Millis = "1s";
        /// The allocatable resources that a node reports, where they differ from the pool's `resources`, such as `{cpu:
        /// 3900m}`.
        allocatable: Json = ("the pool's `resources`");
        /// Taints of each node.
        taints: Vec<Taint> = ("the pool's");
        /// Taints that a node has until `startup` has passed.
        startup_taints: Vec<Taint> = ("the pool's");
        /// Nodes never become ready.
        never_ready: bool = false;
        /// Launches fail with this error.
        refuse: Option<FailureClass> = ("launches succeed");
    }
}

impl KwokTemplate {
    /// Reads the template of a pool.
    ///
    /// # Errors
    /// A description of each setting that is unknown, missing or invalid.
    pub fn from_json(template: &Json) -> Result<Self, String> {
        read_template(template)
    }
}

/// This provider has no `site` tag to mark the machines of one installation. Its identity, which must not change while
/// it has machines, is based on its name instead.
impl ProviderSettings for KwokConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        None
    }

    fn identity(&self, name: &ProviderId) -> String {
        format!("{name} {:?}", self.connection)
    }

    fn stored_identity(&self, name: &ProviderId, _: &Path) -> String {
        format!("`type: kwok` and the name {name}")
    }

    fn listing_properties(&self) -> ListingProperties {
        ListingProperties { are_reachable_from_other_hosts: false, ..ListingProperties::KUBERNETES }
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        // A scenario also accepts a `nodeclaims` template, so that a real Karpenter pool can be simulated unchanged.
        if pool.cursor.file.is_scenario() && pool.template.key("node_class").is_set() {
            pool.template.check_section::<NodeClaimsTemplate>();
        } else {
            pool.template.check_section::<KwokTemplate>();
        }
    }

    fn prices(&self) -> Option<&PriceConfig> {
        Some(&self.prices)
    }
}
