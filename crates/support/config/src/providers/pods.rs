//! The settings of the `pods` provider, which runs each worker as a Kubernetes pod.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, PoolTemplate, ProviderSettings, type_and_site};
use crate::kubernetes::KubeConnection;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::service::DAY;
use ostler_model::{Millis, ProviderId};
use serde::Deserialize;
use serde_json::Value as Json;
use std::path::Path;

settings! {
    /// Creates a pod for each machine, in a Kubernetes cluster. `docs/guides/polars.md` shows how.
    struct PodsConfig("providers.NAME (type: pods)") {
        /// How to reach the API server.
        connection: KubeConnection = flat;
        /// The namespace of the pods.
        namespace: Option<String> = ("the one of the context, or of Ostler's own pod");
        /// Identifies the pods of this Ostler installation, as the label `ostler.dev/site`. Set it if several
        /// installations use the same namespace.
        site: String = ("the provider's name");
        /// How long a pod may take to start. After that, Ostler tries other pools.
        start_timeout: Millis [0..=DAY] = "3min";
    }

    /// The pod template of a pool. Set either `deployment` or `pod`.
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct PodsTemplate("workloads.NAME.pools.POOL.template (provider type: pods)") {
        /// Use the pod template of this Deployment. Keep the Deployment itself at 0 replicas.
        deployment: Option<String> = ("`pod` is set");
        /// A pod template: `metadata` with labels and annotations, and the `spec` of the pod.
        pod: Option<Json> = ("`deployment` is set");
    }
}

/// The provider's identity, which must not change while it has machines, is based on its `site` label.
impl ProviderSettings for PodsConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("pods {} {:?} {:?}", self.site, self.namespace, self.connection)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        type_and_site("pods", &self.site)
    }

    fn listing_properties(&self) -> ListingProperties {
        // The workers of several Polars or Ray clusters may be in one namespace.
        ListingProperties { may_be_shared: true, ..ListingProperties::KUBERNETES }
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        let template = pool.template;
        template.check_section::<PodsTemplate>();

        let deployment = template.key("deployment");
        let pod = template.key("pod");
        if deployment.is_set() && pod.is_set() {
            let message = format!("{template}: `deployment` and `pod` cannot both be set");
            pod.error(Code::Conflict, message, "remove one of them");
        } else if !deployment.is_set() && !pod.is_set() && pool.may_launch {
            let message = format!("{template}: `deployment` or `pod` is required");
            let hint = "`deployment` names a Deployment whose pod template is used";
            pool.cursor.error_at_key(Code::MissingKey, message, hint);
        }
    }
}
